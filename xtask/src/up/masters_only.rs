//! What `up` runs where pods cannot: three masters on free loopback ports, which need no privileges.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use xebec_integration_tests::artifacts::{self, Profile, workspace};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::START_TIMEOUT;
use xebec_integration_tests::shop;
use xebec_integration_tests::wait::{self, PermanentError};

use super::child::{self, OwnedChild};
use super::console::Console;
use super::progress::Progress;
use super::signals::Signals;
use super::tour;

const NAMES: [&str; 3] = ["m1", "m2", "m3"];

pub(super) fn run(profile: Profile, missing: &str, once: bool) -> Result<()> {
    eprintln!("Pods cannot run here: this machine lacks {missing}.\nStarting three masters without workers.");
    let _lock = lock_and_clear()?;
    let progress = Progress::start();
    progress.step("building");
    let xebec = artifacts::xebec(profile)?;
    let signals = Signals::catch()?;
    let directory = directory();
    let masters = Masters::start(&xebec, &directory, &progress)
        .with_context(|| format!("the masters did not come up; their logs are in {}", directory.display()))?;
    let client = masters.client(NAMES[0]);
    let console = Console::start(&xebec, client.kubeconfig())?;
    eprintln!("{}", tour::without_workers(&client, &xebec, missing, console.link.trim())?);
    if !once {
        signals.wait();
    }
    drop((console, masters));
    clear()?;
    progress.step("stopped and cleaned up");
    Ok(())
}

/// Removes the data of a killed run. Its processes ended with it.
pub(super) fn down() -> Result<()> {
    if directory().exists() {
        lock_and_clear()?;
    }
    Ok(())
}

fn directory() -> PathBuf {
    workspace().join("target/up")
}

fn lock_and_clear() -> Result<File> {
    // Locking a directory leaves no file that the next user could not open.
    let lock = File::open(workspace()).context("open the workspace")?;
    lock.try_lock().ok().context("`cargo xtask up` is still running in this clone; stop it first")?;
    clear()?;
    Ok(lock)
}

fn clear() -> Result<()> {
    let directory = directory();
    if directory.exists() {
        fs::remove_dir_all(&directory).with_context(|| format!("remove {}", directory.display()))?;
    }
    Ok(())
}

struct Masters<'a> {
    xebec: &'a Path,
    directory: &'a Path,
    processes: Vec<OwnedChild>,
}

impl<'a> Masters<'a> {
    /// Returns once the last master serves the pods of the shop, which is written through the first.
    fn start(xebec: &'a Path, directory: &'a Path, progress: &Progress) -> Result<Masters<'a>> {
        fs::create_dir_all(directory).with_context(|| format!("create {}", directory.display()))?;
        let mut masters = Masters { xebec, directory, processes: Vec::new() };
        for name in NAMES {
            progress.step(&format!("starting master {name}"));
            masters.add(name)?;
        }
        progress.step("applying the shop");
        shop::deploy(&masters.client(NAMES[0]))?;
        wait::until("the shop's pods to be created", START_TIMEOUT, || {
            let pods = shop::server_pods(&masters.client(NAMES[2]))?.len();
            ensure!(pods == shop::REPLICAS, "{pods} exist");
            Ok(())
        })?;
        Ok(masters)
    }

    fn add(&mut self, name: &str) -> Result<()> {
        let first = self.client(NAMES[0]);
        let mut command = child::command(self.xebec);
        command.args(["server", "--name", name, "--data-dir"]).arg(self.directory.join(name));
        command.args(["--listen=127.0.0.1:0", "--peer-listen=127.0.0.1:0", "--advertise-address=127.0.0.1"]);
        if self.processes.is_empty() {
            command.arg("--cluster-init");
        } else {
            let server = first.run(&["config", "view", "--minify", "-o=jsonpath={.clusters[0].cluster.server}"])?;
            let token = first.run(&["token", "create", "--role=server"])?;
            command.args(["--server", server.trim()]).env("XEBEC_TOKEN", token.trim());
        }
        let log = File::create(self.directory.join(format!("{name}.log"))).context("create the log")?;
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        let mut process = OwnedChild(command.spawn().with_context(|| format!("start {name}"))?);
        wait::until(&format!("{name} to be a voter"), START_TIMEOUT, || {
            if let Some(status) = process.0.try_wait()? {
                return Err(PermanentError(format!("{name} exited ({status})")).into());
            }
            let list: Value = serde_json::from_str(&first.run(&["cluster", "members", "-o=json"])?)?;
            let mut members = list["members"].as_array().into_iter().flatten();
            ensure!(members.any(|member| member["name"] == name && member["voter"] == true), "the members are {list}");
            Ok(())
        })?;
        self.processes.push(process);
        Ok(())
    }

    fn client(&self, name: &str) -> Client {
        let kubeconfig = self.directory.join(name).join("admin.kubeconfig");
        Client::new(self.xebec, &kubeconfig).with_env("HOME", &self.directory.display().to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn three_masters_form_one_cluster_that_survives_the_first() {
        let xebec = artifacts::xebec(Profile::Dev).unwrap();
        let directory = tempfile::tempdir().unwrap();
        let mut masters = Masters::start(&xebec, directory.path(), &Progress::start()).unwrap();
        masters.processes.remove(0);
        let pods = wait::until("m2 to answer", START_TIMEOUT, || shop::server_pods(&masters.client("m2"))).unwrap();
        let phases: Vec<&Value> = pods.iter().map(|pod| &pod["status"]["phase"]).collect();
        assert_eq!(phases, ["Pending"; 6]);
    }
}
