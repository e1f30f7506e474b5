//! Checks whether this machine can be a node or a master, and names the remedy if it cannot.
//!
//! `xebec check`, `xebec install` and `xebec dev` print the findings; the agent's `HostMonitor` keeps its node NotReady
//! while one fails. Kernel features are tested by using them in throwaway namespaces, so it does not matter whether
//! they are modules or built in. An inconclusive test is a warning, never a failure: a false alarm would evict the pods
//! of a working node.

mod cgroups;
mod clock;
mod kernel;
mod masters;
mod monitor;
mod overlay;
mod ports;
mod ranges;

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

pub use clock::clock;
pub use masters::{known_masters, masters};
pub(crate) use monitor::HostMonitor;
use nix::errno::Errno;
use nix::sched::{CloneFlags, unshare};
pub use ports::{node_ports, tcp_port};
pub use ranges::{has_joined, joined_ranges, ranges};
use serde::Serialize;
use xebec_node_host::layout::Layout;
use xebec_node_network::NetworkScope;
use xebec_node_network::cni::CniConfig;

use crate::config::AgentConfig;

/// Timeout for a kernel feature probe, which may have to load kernel modules from a slow disk.
const PROBE_TIMEOUT: Duration = Duration::from_secs(120);

/// The outcome of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    Passed,
    /// Something will not work, or could not be tested; pods can run.
    Warning,
    /// The machine cannot run as a node or master.
    Failed,
}

/// The result of one check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// What was checked, such as `cgroups`.
    pub check: &'static str,
    pub status: Status,
    /// What was found.
    pub message: String,
    /// How to fix the problem; empty if the check passed.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub remedy: String,
}

impl Finding {
    fn passed(check: &'static str, message: impl Into<String>) -> Finding {
        Finding { check, status: Status::Passed, message: message.into(), remedy: String::new() }
    }

    /// Creates a failure with its remedy.
    pub fn failed(check: &'static str, message: impl Into<String>, remedy: impl Into<String>) -> Finding {
        Finding { check, status: Status::Failed, message: message.into(), remedy: remedy.into() }
    }

    fn untested(check: &'static str, reason: impl std::fmt::Display) -> Finding {
        Finding::failed(check, format!("could not be tested: {reason}"), "run `xebec check` again").into_warning()
    }

    /// Downgrades a failure to a warning.
    #[must_use]
    pub fn into_warning(self) -> Finding {
        Finding { status: self.status.min(Status::Warning), ..self }
    }

    pub fn is_failure(&self) -> bool {
        self.status == Status::Failed
    }
}

/// Checks what pods require of the machine: binaries, cgroups, overlayfs and the kernel's network features. `path` is
/// where the agent will look for binaries.
pub async fn node(config: &AgentConfig, path: &[PathBuf]) -> Vec<Finding> {
    [file_checks(config, path), kernel_probes(config, path).await].concat()
}

/// Returns the directories in this process's `PATH`.
pub fn search_path() -> Vec<PathBuf> {
    std::env::split_paths(&std::env::var_os("PATH").unwrap_or_else(|| "/bin:/usr/bin".into())).collect()
}

/// Runs the checks that only read a few files.
fn file_checks(config: &AgentConfig, path: &[PathBuf]) -> Vec<Finding> {
    let mut findings = vec![binaries(config, path)];
    findings.extend(cgroups::check(Path::new("/sys/fs/cgroup"), config.whole_cpus || config.numa_memory.is_some()));
    findings
}

/// Runs the checks that exercise kernel features.
async fn kernel_probes(config: &AgentConfig, path: &[PathBuf]) -> Vec<Finding> {
    if !nix::unistd::geteuid().is_root() {
        return vec![Finding::failed(PRIVILEGES, "a node and its checks require root", "use sudo")];
    }
    // An external containerd stores its snapshots elsewhere.
    let snapshots =
        config.containerd_address.is_none().then(|| Layout::new(&config.data_dir).containerd().join("root"));
    let (mut findings, network) = tokio::join!(
        overlay::check(snapshots),
        kernel::check(network_scope(config), find_executable(Path::new("nft"), path))
    );
    findings.extend(network);
    findings.dedup();
    findings
}

const PRIVILEGES: &str = "privileges";

fn network_scope(config: &AgentConfig) -> NetworkScope {
    CniConfig::managed_parts(config.cni.as_ref())
}

fn binaries(config: &AgentConfig, path: &[PathBuf]) -> Finding {
    let is_managed = config.containerd_address.is_none();
    let needed: Vec<&PathBuf> =
        is_managed.then_some(&config.containerd_binary).into_iter().chain([&config.runtime]).collect();
    let names = |binaries: &[&PathBuf]| binaries.iter().map(|name| name.display().to_string()).collect::<Vec<_>>();
    let missing: Vec<&PathBuf> = needed.iter().copied().filter(|name| find_executable(name, path).is_none()).collect();
    if missing.is_empty() {
        return Finding::passed("programs", format!("found {}", names(&needed).join(", ")));
    }
    let message = format!("not found: {}", names(&missing).join(", "));
    let finding = Finding::failed("programs", message, "install the packages containerd and runc");
    // An external containerd looks for the runtime in its own PATH.
    if is_managed { finding } else { finding.into_warning() }
}

fn find_executable(name: &Path, dirs: &[PathBuf]) -> Option<PathBuf> {
    let is_executable =
        |path: &PathBuf| path.metadata().is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0);
    let relative = (name.components().count() > 1).then(|| name.to_owned());
    relative.into_iter().chain(dirs.iter().map(|dir| dir.join(name))).find(is_executable)
}

/// Runs a probe on its own thread in new namespaces, which are destroyed when the thread exits.
async fn run_isolated(
    check: &'static str,
    namespaces: CloneFlags,
    probe: impl FnOnce() -> Vec<Finding> + Send + 'static,
) -> Vec<Finding> {
    let (sender, result) = tokio::sync::oneshot::channel();
    let spawned = std::thread::Builder::new().name("host-check".to_owned()).spawn(move || {
        let findings = match unshare(namespaces) {
            Ok(()) => probe(),
            Err(Errno::EPERM) => {
                let remedy = "run as root with all capabilities; a container must be privileged";
                vec![Finding::failed(PRIVILEGES, "this process is not permitted to create namespaces", remedy)]
            }
            Err(Errno::EINVAL) => {
                vec![Finding::failed(
                    check,
                    "the kernel does not support namespaces",
                    "use a kernel with CONFIG_NET_NS",
                )]
            }
            Err(errno) => vec![Finding::untested(check, errno)],
        };
        drop(sender.send(findings));
    });
    if let Err(error) = spawned {
        return vec![Finding::untested(check, error)];
    }
    let findings = tokio::time::timeout(PROBE_TIMEOUT, result).await.ok().and_then(Result::ok);
    findings.unwrap_or_else(|| vec![Finding::untested(check, "the probe did not finish")])
}

#[cfg(test)]
mod tests {
    use xebec_test_support::machine::Need;
    use xebec_test_support::skip;

    use super::*;

    #[tokio::test]
    async fn probes_pass_on_the_test_host_and_leave_no_files() {
        let directory = tempfile::tempdir().unwrap();
        let config = AgentConfig { data_dir: directory.path().join("not/yet/there"), ..AgentConfig::default() };
        let findings = kernel_probes(&config, &search_path()).await;
        let found: Vec<(&str, Status)> = findings.iter().map(|finding| (finding.check, finding.status)).collect();
        let expected = if skip::unless(Need::Mounts) {
            vec![(PRIVILEGES, Status::Failed)]
        } else if skip::unless(Need::Pods) {
            return;
        } else {
            ["overlayfs", "veth", "vxlan", "nftables"].map(|check| (check, Status::Passed)).to_vec()
        };
        assert_eq!(found, expected, "{findings:#?}");
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0);
    }

    #[test]
    fn missing_runtime_is_only_a_warning_with_an_external_containerd() {
        let config =
            AgentConfig { containerd_binary: "sh".into(), runtime: "/no/crun".into(), ..AgentConfig::default() };
        let finding = binaries(&config, &search_path());
        assert_eq!((finding.status, finding.message.as_str()), (Status::Failed, "not found: /no/crun"));
        assert_eq!(
            binaries(&AgentConfig { containerd_address: Some("/c.sock".into()), ..config }, &[]).status,
            Status::Warning
        );
    }
}
