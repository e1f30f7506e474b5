//! Checks whether this machine can be a node or a master, and names the remedy if it cannot.
//!
//! `xebec check`, `xebec install` and `xebec dev` print the findings; the agent's `HostMonitor` keeps its node NotReady while one fails.
//! Kernel features are tested by using them in throwaway namespaces, so it does not matter whether they are modules or built in. A test that
//! gives no answer is a warning, never a failure: a false alarm would evict the pods of a working node.

mod cgroups;
mod clock;
mod kernel;
mod masters;
mod monitor;
mod overlay;
mod ports;

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::errno::Errno;
use nix::sched::{CloneFlags, unshare};
use serde::Serialize;

pub use clock::clock;
pub use masters::{known_masters, masters};
pub(crate) use monitor::HostMonitor;
pub use ports::{node_ports, tcp_port};

use crate::cni::CniConfig;
use crate::config::{AgentConfig, Layout};
use crate::network::Makes;

/// For a trial, which may have to load kernel modules from a slow disk.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(120);

/// How a check has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    /// Nothing is wrong.
    Passed,
    /// Something will not work, or could not be tested; pods can run.
    Warning,
    /// The machine cannot do its job.
    Failed,
}

/// The result of one check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// What was checked, such as `cgroups`.
    pub check: &'static str,
    /// How it ended.
    pub status: Status,
    /// What was found.
    pub message: String,
    /// What to do about it; empty if it passed.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub remedy: String,
}

impl Finding {
    fn passed(check: &'static str, message: impl Into<String>) -> Finding {
        Finding { check, status: Status::Passed, message: message.into(), remedy: String::new() }
    }

    /// A failure, with its remedy.
    pub fn failed(check: &'static str, message: impl Into<String>, remedy: impl Into<String>) -> Finding {
        Finding { check, status: Status::Failed, message: message.into(), remedy: remedy.into() }
    }

    fn untested(check: &'static str, why: impl std::fmt::Display) -> Finding {
        Finding::failed(check, format!("could not be tested: {why}"), "repeat `xebec check`").tolerated()
    }

    /// The same as a warning, if it is a failure.
    #[must_use]
    pub fn tolerated(self) -> Finding {
        Finding { status: self.status.min(Status::Warning), ..self }
    }

    /// Whether the machine cannot do its job.
    pub fn is_failure(&self) -> bool {
        self.status == Status::Failed
    }
}

/// What pods need of the machine: programs, cgroups, overlayfs and the kernel's network features. `path` is where the agent will look for
/// programs.
pub async fn node(config: &AgentConfig, path: &[PathBuf]) -> Vec<Finding> {
    [inspections(config, path), trials(config, path).await].concat()
}

/// Where this process looks for programs.
pub fn own_path() -> Vec<PathBuf> {
    std::env::split_paths(&std::env::var_os("PATH").unwrap_or_else(|| "/bin:/usr/bin".into())).collect()
}

/// The checks that only read a few files.
fn inspections(config: &AgentConfig, path: &[PathBuf]) -> Vec<Finding> {
    let mut findings = vec![programs(config, path)];
    findings.extend(cgroups::check(Path::new("/sys/fs/cgroup"), config.whole_cpus || config.numa_memory.is_some()));
    findings
}

/// The checks that use the kernel's features.
async fn trials(config: &AgentConfig, path: &[PathBuf]) -> Vec<Finding> {
    if !nix::unistd::geteuid().is_root() {
        return vec![Finding::failed(PRIVILEGES, "a node needs root, and so do its checks", "use sudo")];
    }
    // Somebody else's containerd keeps its snapshots elsewhere.
    let snapshots =
        config.containerd_address.is_none().then(|| Layout::new(&config.data_dir).containerd().join("root"));
    let (mut findings, network) =
        tokio::join!(overlay::check(snapshots), kernel::check(makes(config), find_program(Path::new("nft"), path)));
    findings.extend(network);
    findings.dedup();
    findings
}

const PRIVILEGES: &str = "privileges";

fn makes(config: &AgentConfig) -> Makes {
    CniConfig::beside(config.cni.as_ref())
}

fn programs(config: &AgentConfig, path: &[PathBuf]) -> Finding {
    let is_own = config.containerd_address.is_none();
    let needed: Vec<&PathBuf> =
        is_own.then_some(&config.containerd_binary).into_iter().chain([&config.runtime]).collect();
    let names = |programs: &[&PathBuf]| programs.iter().map(|name| name.display().to_string()).collect::<Vec<_>>();
    let missing: Vec<&PathBuf> = needed.iter().copied().filter(|name| find_program(name, path).is_none()).collect();
    if missing.is_empty() {
        return Finding::passed("programs", format!("found {}", names(&needed).join(", ")));
    }
    let message = format!("not found: {}", names(&missing).join(", "));
    let finding = Finding::failed("programs", message, "install the packages containerd and runc");
    // Another containerd looks for the runtime in its own PATH.
    if is_own { finding } else { finding.tolerated() }
}

fn find_program(name: &Path, folders: &[PathBuf]) -> Option<PathBuf> {
    let is_program =
        |path: &PathBuf| path.metadata().is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0);
    let relative = (name.components().count() > 1).then(|| name.to_owned());
    relative.into_iter().chain(folders.iter().map(|folder| folder.join(name))).find(is_program)
}

/// Runs a trial on a thread of its own in new namespaces, which vanish with the thread.
async fn isolated(
    check: &'static str,
    namespaces: CloneFlags,
    trial: impl FnOnce() -> Vec<Finding> + Send + 'static,
) -> Vec<Finding> {
    let (sender, result) = tokio::sync::oneshot::channel();
    let spawned = std::thread::Builder::new().name("host-check".to_owned()).spawn(move || {
        let findings = match unshare(namespaces) {
            Ok(()) => trial(),
            Err(Errno::EPERM) => {
                let remedy = "run as root with all capabilities; a container must be privileged";
                vec![Finding::failed(PRIVILEGES, "this process may not create namespaces", remedy)]
            }
            Err(Errno::EINVAL) => {
                vec![Finding::failed(check, "the kernel has no namespaces", "use a kernel with CONFIG_NET_NS")]
            }
            Err(errno) => vec![Finding::untested(check, errno)],
        };
        drop(sender.send(findings));
    });
    if let Err(error) = spawned {
        return vec![Finding::untested(check, error)];
    }
    let findings = tokio::time::timeout(TRIAL_TIMEOUT, result).await.ok().and_then(Result::ok);
    findings.unwrap_or_else(|| vec![Finding::untested(check, "the trial did not end")])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_machine_that_runs_the_tests_passes_and_keeps_no_trace() {
        let directory = tempfile::tempdir().unwrap();
        let config = AgentConfig { data_dir: directory.path().join("not/yet/there"), ..AgentConfig::default() };
        let findings = trials(&config, &own_path()).await;
        let found: Vec<(&str, Status)> = findings.iter().map(|finding| (finding.check, finding.status)).collect();
        let expected = match nix::unistd::geteuid().is_root() {
            true => ["overlayfs", "veth", "vxlan", "nftables"].map(|check| (check, Status::Passed)).to_vec(),
            false => vec![(PRIVILEGES, Status::Failed)],
        };
        assert_eq!(found, expected, "{findings:#?}");
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0);
    }

    #[test]
    fn a_missing_runtime_fails_unless_another_containerd_runs_it() {
        let config =
            AgentConfig { containerd_binary: "sh".into(), runtime: "/no/crun".into(), ..AgentConfig::default() };
        let finding = programs(&config, &own_path());
        assert_eq!((finding.status, finding.message.as_str()), (Status::Failed, "not found: /no/crun"));
        assert_eq!(
            programs(&AgentConfig { containerd_address: Some("/c.sock".into()), ..config }, &[]).status,
            Status::Warning
        );
    }
}
