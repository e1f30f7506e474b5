//! Runs a real cluster on simulated hosts of one machine: starts it, joins nodes by token, injects faults and recovers
//! from them.

mod daemon;
pub mod dev_cluster;
mod faults;
mod master;
mod worker;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
pub use daemon::Daemon;
pub use master::Master;
use serde_json::Value;
pub use worker::{EVICTION_THRESHOLDS, Worker, without_registries};

use crate::artifacts::{Artifacts, workspace};
use crate::cleanup;
use crate::cli::Client;
pub use crate::compat::deprecated_cluster_aliases::*;
use crate::hosts::process::Process;
use crate::hosts::record;
use crate::hosts::record::{ProcessIdentity, RunRecord};
use crate::hosts::{self, ClusterPlan};
use crate::images::{self, Image};
use crate::wait;

/// Timeout for a master to start serving. On a loaded two-core machine a debug build needs a few seconds.
pub const START_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for workers to import the preloaded images, which are large.
const IMAGE_IMPORT_TIMEOUT: Duration = Duration::from_secs(300);
/// How long a process may take to exit gracefully.
const STOP_TIMEOUT: Duration = Duration::from_secs(15);

/// A test cluster: masters, workers, and the binaries that they run.
pub struct Cluster {
    /// The names, addresses and directory of the hosts.
    pub plan: ClusterPlan,
    /// m1, m2, ...
    pub masters: Vec<Master>,
    /// w1, w2, ...
    pub workers: Vec<Worker>,
    artifacts: Artifacts,
    images: Vec<Image>,
    /// The kubelet directory path, if workers are isolated. Each worker mounts its own directory at this path.
    kubelet: Option<PathBuf>,
    has_api_address: bool,
}

impl Cluster {
    /// Removes the leftovers of an earlier run, then creates the hosts. Starts no process.
    pub fn prepare(plan: ClusterPlan, artifacts: Artifacts) -> Result<Cluster> {
        ensure!(
            nix::unistd::geteuid().is_root(),
            "creating test hosts requires root, for network namespaces, mounts and containerd"
        );
        cleanup::ensure_not_in_use(&plan)?;
        cleanup::remove_everything(&plan)?;
        let directory = plan.directory();
        std::fs::create_dir_all(&directory).with_context(|| format!("create {}", directory.display()))?;
        let own_pid = i32::try_from(std::process::id()).context("convert the ID of this process")?;
        RunRecord { owner: ProcessIdentity::of(own_pid), processes: Vec::new() }.save(&directory)?;
        hosts::build(&plan).context("create the hosts")?;
        Ok(Cluster {
            plan,
            masters: Vec::new(),
            workers: Vec::new(),
            artifacts,
            images: Vec::new(),
            kubelet: None,
            has_api_address: false,
        })
    }

    /// Prepares a second cluster that uses the same binaries.
    pub fn prepare_another(&self, plan: ClusterPlan) -> Result<Cluster> {
        Cluster::prepare(plan, self.artifacts.clone())
    }

    /// Sets additional images for workers that join from now on.
    pub fn preload_images(&mut self, images: Vec<Image>) {
        self.images = images;
    }

    /// Gives each worker that joins from now on its own host name and its own kubelet directory at the same path, as on
    /// separate machines.
    pub fn isolate_workers(&mut self) {
        self.kubelet = Some(self.plan.directory().join("kubelet"));
    }

    /// Returns the kubelet directory path, if workers are isolated.
    pub fn kubelet_directory(&self) -> Option<&std::path::Path> {
        self.kubelet.as_deref()
    }

    /// Gives the cluster a virtual address, through which all machines join. All kubeconfigs then lead to the leader.
    pub fn use_api_address(&mut self) {
        self.has_api_address = true;
    }

    /// Adds a master. The first one initializes the cluster; the others join it.
    pub fn add_master(&mut self) -> Result<()> {
        let index = u8::try_from(self.masters.len() + 1).context("too many masters")?;
        let token = if index == 1 { None } else { Some(self.token("server")?) };
        let mut master = Master::new(&self.plan, index);
        if self.has_api_address && index == 1 {
            master.set_variable("XEBEC_API_ADDRESS", &self.plan.api_address().to_string());
        }
        master.start(&self.artifacts.xebec, self.first_api(), token.as_deref())?;
        self.record(master.process()?)?;
        self.masters.push(master);
        let voters = self.masters.len();
        wait::until(&format!("m{index} to be a voter"), START_TIMEOUT, || {
            self.check_running()?;
            let seen = self.voters()?;
            ensure!(seen == voters, "{seen} of {voters} masters are voters");
            Ok(())
        })
    }

    /// Joins a worker, with the images of the sample shop in its import directory.
    pub fn add_worker(&mut self) -> Result<()> {
        self.add_worker_with(&[])
    }

    /// Like `add_worker`, with additional environment variables for the agent.
    pub fn add_worker_with(&mut self, env: &[(&'static str, String)]) -> Result<()> {
        let index = u8::try_from(self.workers.len() + 1).context("too many workers")?;
        let token = self.token("agent")?;
        let mut worker = Worker::new(&self.plan, index);
        self.kubelet.iter().for_each(|kubelet| worker.isolate(kubelet));
        self.save_images(&worker)?;
        worker.start(&self.artifacts.xebec, &self.apis(), Some(&token), env)?;
        self.record(worker.process()?)?;
        self.workers.push(worker);
        Ok(())
    }

    /// Adds all planned masters and workers in sequence, then waits until all nodes are Ready and have the preloaded
    /// images.
    pub fn add_all(&mut self) -> Result<()> {
        (0..self.plan.masters).try_for_each(|_| self.add_master())?;
        (0..self.plan.workers).try_for_each(|_| self.add_worker())?;
        self.wait_until_nodes_are_ready(START_TIMEOUT)?;
        self.allow_ingress_proxy()?;
        if self.images.is_empty() { Ok(()) } else { self.wait_until_images_are_imported() }
    }

    /// Labels all registered workers so that they may run the Ingress proxy, as an administrator would.
    pub fn allow_ingress_proxy(&self) -> Result<()> {
        let client = self.client();
        // Releases without this ConfigMap need no label, and the oldest has no `label` command.
        let config_maps = client.list(&["configmaps", "-n", "kube-system"])?;
        if !self.workers.is_empty() && config_maps.iter().any(|map| map["metadata"]["name"] == "xebec-security") {
            client.run(&["label", "nodes", "--all", "--overwrite", "node-restriction.kubernetes.io/ingress=true"])?;
        }
        Ok(())
    }

    fn wait_until_images_are_imported(&mut self) -> Result<()> {
        let client = self.client();
        wait::until("all nodes to have the images", IMAGE_IMPORT_TIMEOUT, || {
            self.check_running()?;
            for node in client.list(&["nodes"])? {
                let names = self.images.iter().map(|image| image.name.as_str());
                let missing: Vec<&str> = names.filter(|name| !has_image(&node, name)).collect();
                ensure!(missing.is_empty(), "{} lacks {}", node["metadata"]["name"], missing.join(", "));
            }
            Ok(())
        })
    }

    /// Waits until every worker's node is Ready.
    pub fn wait_until_nodes_are_ready(&mut self, timeout: Duration) -> Result<()> {
        let client = self.client();
        let workers = self.workers.len();
        wait::until("all nodes to be ready", timeout, || {
            self.check_running()?;
            let ready = client.list(&["nodes"])?.iter().filter(|node| crate::shop::is_ready(node)).count();
            ensure!(ready == workers, "{ready} of {workers} nodes are ready");
            Ok(())
        })
    }

    /// Creates a join token as the administrator.
    pub fn token(&self, role: &str) -> Result<String> {
        Ok(self.client().run(&["token", "create", "--role", role])?.trim().to_owned())
    }

    /// Returns a CLI client with administrator credentials that can use every master.
    pub fn client(&self) -> Client {
        let home = self.plan.directory().display().to_string();
        Client::new(&self.artifacts.xebec, &self.kubeconfig()).with_env("HOME", &home)
    }

    /// Returns the administrator's kubeconfig, which points to the first master. Use `client_of` for another master.
    pub fn kubeconfig(&self) -> PathBuf {
        self.plan.directory().join("m1").join("admin.kubeconfig")
    }

    /// Returns an administrator's CLI client that uses only the `index`-th master. It has no home directory in which to
    /// cache the other masters' addresses.
    pub fn client_of(&self, index: u8) -> Client {
        let directory = self.plan.directory().join(format!("m{index}"));
        Client::new(&self.artifacts.xebec, &directory.join("admin.kubeconfig")).with_env("HOME", "/dev/null")
    }

    /// Returns the path of the binary under test.
    pub fn binary(&self) -> &std::path::Path {
        &self.artifacts.xebec
    }

    /// Fails, quoting the end of its log, if a process has exited unexpectedly.
    pub fn check_running(&mut self) -> Result<()> {
        self.masters.iter_mut().try_for_each(|master| master.check_running())?;
        self.workers.iter_mut().try_for_each(|worker| worker.check_running())
    }

    /// Stops every process gracefully and removes everything that the cluster created on the machine.
    pub fn stop(mut self) -> Result<()> {
        self.workers.iter_mut().try_for_each(|worker| worker.stop(STOP_TIMEOUT))?;
        self.masters.iter_mut().rev().try_for_each(|master| master.stop(STOP_TIMEOUT))?;
        cleanup::remove_everything(&self.plan)
    }

    /// Stops the cluster after a test and returns the test's result. Saves the logs if the test failed.
    pub fn finish(self, result: Result<()>, log: &dyn Fn(&str)) -> Result<()> {
        if result.is_ok() {
            return self.stop();
        }
        self.save_logs_and_stop(log);
        result
    }

    /// Saves the logs and stops everything, regardless of earlier errors. Reports progress through `log`.
    pub fn save_logs_and_stop(self, log: &dyn Fn(&str)) {
        wait::resume();
        let logs = workspace().join("target").join(format!("{}-logs", self.plan.prefix));
        match record::save_logs(&self.plan.directory(), &logs) {
            Ok(()) => log(&format!("stopping the cluster; master and agent logs are in {}", logs.display())),
            Err(error) => log(&format!("stopping the cluster; failed to save the logs: {error:#}")),
        }
        if let Err(error) = self.stop() {
            log(&format!("failed to stop the cluster completely: {error:#}; run `cargo xtask down` to retry"));
        }
    }

    /// Records a process so that `cargo xtask down` can stop it.
    fn record(&self, process: &Process) -> Result<()> {
        let directory = self.plan.directory();
        let mut record = RunRecord::load(&directory)?;
        record.processes.retain(ProcessIdentity::is_running);
        record.processes.extend(ProcessIdentity::of(process.pid()));
        record.save(&directory)
    }

    fn first_api(&self) -> Option<String> {
        self.apis().into_iter().next()
    }

    fn apis(&self) -> Vec<String> {
        if self.has_api_address {
            return vec![format!("https://{}", SocketAddr::new(self.plan.api_address(), master::API_PORT))];
        }
        self.masters.iter().map(Master::api).collect()
    }

    fn voters(&self) -> Result<usize> {
        let output = self.client().run(&["cluster", "members", "-o", "json"])?;
        let members: Value = serde_json::from_str(&output).context("parse the member list as JSON")?;
        let members = members["members"].as_array().context("the output has no member list")?;
        Ok(members.iter().filter(|member| member["voter"] == true).count())
    }

    fn save_images(&self, worker: &Worker) -> Result<()> {
        let dir = worker.images();
        if let Some(till) = &self.artifacts.till {
            images::till(till)?.save(&dir)?;
        }
        images::busybox()?.save(&dir)?;
        if !self.images.is_empty() {
            images::save(&self.images, &dir, "offered")?;
        }
        Ok(())
    }
}

/// Whether the node's status lists an image with this name.
fn has_image(node: &Value, name: &str) -> bool {
    let images = node["status"]["images"].as_array().into_iter().flatten();
    images.flat_map(|image| image["names"].as_array().into_iter().flatten()).any(|known| known == name)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn has_image_checks_node_status() {
        let node = json!({"status": {"images": [{"names": ["a:1", "a:2"]}, {"sizeBytes": 3}]}});
        assert_eq!(["a:2", "b:1"].map(|name| has_image(&node, name)), [true, false]);
        assert!(!has_image(&json!({}), "a:1"));
    }
}
