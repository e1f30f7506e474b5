//! Starts a whole control plane and measures its processes.
//!
//! Kubernetes has its defaults, except for what would hold it back: it has no client rate limit that binds, no limit
//! on requests in flight and no leader election, and its components are exempt from authorization.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use xebec_integration_tests::command;

use super::Plan;
use crate::api::administrator::wait_for_default_service_account;
use crate::api::rig::{Candidate, Cluster, ServerKind};
use crate::nodes::CLUSTER_CIDR;
use crate::rig::{Process, Usage};

const APISERVER: &str = "kube-apiserver";
const APISERVER_FLAGS: [&str; 3] =
    ["--enable-priority-and-fairness=false", "--max-requests-inflight=0", "--max-mutating-requests-inflight=0"];
const COMPONENT_FLAGS: [&str; 4] =
    ["--kube-api-qps=100000", "--kube-api-burst=100000", "--leader-elect=false", "--secure-port=0"];
const CONTROLLER_FLAGS: [&str; 3] = ["--allocate-node-cidrs", "--cluster-cidr", CLUSTER_CIDR];

/// The control plane to measure.
#[derive(Clone, Copy, Debug)]
pub(super) enum Implementation<'a> {
    Xebec { binary: &'a Path },
    Kubernetes { bin: &'a Path, etcd: &'a Path },
}

impl Implementation<'_> {
    pub(super) fn name(self) -> &'static str {
        match self {
            Implementation::Xebec { .. } => "Xebec",
            Implementation::Kubernetes { .. } => "Kubernetes",
        }
    }

    /// Asks the binaries for their versions.
    pub(super) fn version(self) -> Result<String> {
        match self {
            Implementation::Xebec { binary } => version(binary),
            Implementation::Kubernetes { bin, etcd } => {
                Ok(format!("{}, {}", version(&bin.join(APISERVER))?, version(etcd)?.replace(" Version:", "")))
            }
        }
    }

    fn candidate(self, plan: &Plan) -> Candidate {
        let program = match self {
            Implementation::Xebec { binary } => ServerKind::Xebec {
                path: binary.to_owned(),
                masters: plan.masters.get(),
                flags: vec![format!("--cluster-cidr={CLUSTER_CIDR}")],
            },
            Implementation::Kubernetes { bin, etcd } => {
                ServerKind::Kubernetes { apiserver: bin.join(APISERVER), etcd: etcd.to_owned() }
            }
        };
        Candidate { name: self.name().to_owned(), program }
    }
}

/// Returns the first line that the binary prints for `--version`.
pub(super) fn version(binary: &Path) -> Result<String> {
    let output = command::run(&binary.display().to_string(), &["--version"])?;
    Ok(output.lines().next().with_context(|| format!("{} printed no version", binary.display()))?.to_owned())
}

/// A running control plane. Dropping it stops its processes and deletes its data.
pub(super) struct ControlPlane {
    /// The controller manager and the scheduler. Xebec's masters have theirs built in.
    components: Vec<Process>,
    pub(super) cluster: Cluster,
    /// The administrator's. Logs are written beside it.
    pub(super) kubeconfig: PathBuf,
}

impl ControlPlane {
    /// Returns once pods can be created.
    pub(super) async fn start(implementation: Implementation<'_>, plan: &Plan) -> Result<ControlPlane> {
        let candidate = implementation.candidate(plan);
        let cluster = Cluster::start_with_apiserver_flags(&candidate, &APISERVER_FLAGS, &plan.dir).await?;
        let kubeconfig = cluster.write_kubeconfig()?;
        let mut components = Vec::new();
        // Started after the API server, because they would poll for it only once a second.
        if let Implementation::Kubernetes { bin, .. } = implementation {
            components.push(start_component(bin, "kube-controller-manager", &CONTROLLER_FLAGS, &kubeconfig)?);
            components.push(start_component(bin, "kube-scheduler", &[], &kubeconfig)?);
        }
        let control_plane = ControlPlane { components, cluster, kubeconfig };
        let connection = control_plane.cluster.connect(0).await?;
        wait_for_default_service_account(&connection).await.with_context(|| control_plane.log_tails())?;
        Ok(control_plane)
    }

    /// Returns the combined resource usage of all its processes.
    pub(super) fn usage(&self) -> Result<Usage> {
        self.components.iter().map(Process::usage).chain([self.cluster.usage()]).sum()
    }

    pub(super) fn reset_peaks(&self) -> Result<()> {
        self.components.iter().try_for_each(Process::reset_peak)?;
        self.cluster.reset_peaks()
    }

    /// Returns the last lines of every log, for an error message: the logs are deleted with the data.
    pub(super) fn log_tails(&self) -> String {
        const LINES: usize = 4;
        let entries = self.kubeconfig.parent().and_then(|dir| dir.read_dir().ok()).into_iter().flatten().flatten();
        let mut tails = String::from("the logs end with:");
        for log in entries.filter(|entry| entry.path().extension().is_some_and(|extension| extension == "log")) {
            let text = std::fs::read_to_string(log.path()).unwrap_or_default();
            let lines: Vec<&str> = text.lines().collect();
            for line in &lines[lines.len().saturating_sub(LINES)..] {
                tails.push_str(&format!("\n{}: {line}", log.file_name().display()));
            }
        }
        tails
    }
}

fn start_component(bin: &Path, name: &str, flags: &[&str], kubeconfig: &Path) -> Result<Process> {
    let mut command = Command::new(bin.join(name));
    command.arg("--kubeconfig").arg(kubeconfig).args(COMPONENT_FLAGS).args(flags);
    Process::start(&command, &kubeconfig.with_file_name(format!("{name}.log")))
}
