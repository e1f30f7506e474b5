//! Removes what agents leave on a machine after they exit: pods and their containers, containerd, the network, cgroups
//! and mounts.
//!
//! What belongs to Xebec is decided in `xebec_node_plan::node::uninstall`. Everything here is idempotent.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::errno::Errno;
use nix::sys::signal::{self, kill};
use nix::unistd::Pid;
use tokio::time::Instant;
use xebec_node_host::layout::Layout;
use xebec_node_network::NetworkError;
use xebec_node_network::cni;
pub use xebec_node_plan::node::uninstall::Installation;
use xebec_node_plan::node::uninstall::{Process, Signal, signals};
use xebec_proto::task;

pub use crate::compat::deprecated_uninstall_aliases::*;
use crate::config::AgentConfig;
use crate::containerd::uninstall::{remove_profile, remove_shared_dirs, remove_sockets};
use crate::containerd::{Containerd, OWN_ROOTS, RuntimeError, Settings};
use crate::linux::removal::remove_tree;
use crate::logs::{self, VAR_LOG};
use crate::resources::cgroups::Cgroups;
use crate::resources::devices;
use crate::sandbox::netns;
use crate::shutdown::logind;
use crate::volumes::csi;
use crate::volumes::csi::CsiError;
use crate::volumes::{VolumeError, unexpose_all, unmount_below};

/// Longer than daemons, pods and containerd together may take to exit.
const PROCESS_EXIT_TIMEOUT: Duration = Duration::from_secs(60);
/// A cgroup stays busy briefly after its last process has exited.
const CGROUP_REMOVAL_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval between checks for what remains.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Something could not be removed.
#[derive(Debug, thiserror::Error)]
pub enum UninstallError {
    /// Processes that are stuck in the kernel.
    #[error("these processes did not exit: {0:?}")]
    Processes(Vec<i32>),
    /// Cleaning up an external containerd failed.
    #[error("cannot delete Xebec's resources in the containerd at {address}")]
    Containerd {
        /// Its socket.
        address: PathBuf,
        #[source]
        source: RuntimeError,
    },
    #[error("cannot remove the pod network")]
    Network(#[from] NetworkError),
    #[error(transparent)]
    Mount(#[from] VolumeError),
    /// A CSI volume could not be unmounted.
    #[error(transparent)]
    Storage(#[from] CsiError),
    /// A file, directory or cgroup could not be removed.
    #[error("cannot remove {path}")]
    Remove {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
}

/// Removes everything of Xebec's except files. `containerd` is the socket of an external containerd, if agents used
/// one.
pub async fn uninstall(marks: &Installation, containerd: Option<&Path>) -> Result<(), UninstallError> {
    terminate_processes(marks).await?;
    if let Some(address) = containerd {
        let result = clean_external_containerd(address).await;
        result.map_err(|source| UninstallError::Containerd { address: address.to_owned(), source })?;
    }
    logind::remove_drop_in().map_err(cannot_remove(Path::new(logind::DROP_IN)))?;
    remove_traces(marks, true).await?;
    netns::remove_directory();
    remove_profile();
    Ok(())
}

/// Stops what outlives this agent: its pods, with their network, cgroups and mounts. Files remain, so that the next
/// agent runs the same pods again, as after a reboot. No other agent may be running on this machine.
pub async fn stop_pods(config: &AgentConfig) -> Result<(), UninstallError> {
    let (data_dirs, root_cgroup) = (vec![config.data_dir.clone()], config.root_cgroup.clone());
    let marks = Installation { programs: Vec::new(), data_dirs, root_cgroup };
    terminate_processes(&marks).await?;
    remove_traces(&marks, config.show_logs).await
}

/// Removes what remains once all processes have exited. `has_var_log_links` is whether logs may be exposed in
/// `/var/log`.
async fn remove_traces(marks: &Installation, has_var_log_links: bool) -> Result<(), UninstallError> {
    for data_dir in &marks.data_dirs {
        cni::disconnect_all(data_dir).await;
    }
    xebec_node_network::uninstall::remove().await?;
    remove_cgroups(&marks.root_cgroup).await?;
    let data_dirs = marks.data_dirs.clone();
    let cleared = task::spawn_blocking(move || {
        if has_var_log_links {
            logs::remove_var_log_links(Path::new(VAR_LOG)).map_err(cannot_remove(Path::new(VAR_LOG)))?;
        }
        data_dirs.iter().try_for_each(|path| clear(path))?;
        remove_directory(Path::new(OWN_ROOTS))
    });
    cleared.await.expect("the cleanup task neither panics nor is cancelled")?;
    for data_dir in &marks.data_dirs {
        csi::logout_iscsi_targets(data_dir).await?;
    }
    // If no agent ran its own containerd, the shared files belong to another installation.
    if marks.data_dirs.iter().any(|data_dir| Layout::new(data_dir).containerd().is_dir()) {
        remove_shared_dirs();
    }
    Ok(())
}

/// Removes a directory and its contents, unmounting anything inside. If it is a mount point itself, it is emptied and
/// remains. Blocking.
pub fn remove_directory(path: &Path) -> Result<(), UninstallError> {
    unmount_below(path)?;
    match remove_tree(path) {
        Err(source) if source.kind() != ErrorKind::ResourceBusy => Err(cannot_remove(path)(source)),
        _ => Ok(()),
    }
}

fn cannot_remove(path: &Path) -> impl FnOnce(io::Error) -> UninstallError {
    move |source| UninstallError::Remove { path: path.to_owned(), source }
}

async fn terminate_processes(marks: &Installation) -> Result<(), UninstallError> {
    let start = Instant::now();
    let mut signalled: BTreeMap<i32, Instant> = BTreeMap::new();
    loop {
        let found = processes().map_err(cannot_remove(Path::new("/proc")))?;
        let since = signalled.iter().map(|(pid, signalled_at)| (*pid, signalled_at.elapsed())).collect();
        let Some(due_signals) = signals(&found, marks, &since) else { return Ok(()) };
        if start.elapsed() > PROCESS_EXIT_TIMEOUT {
            return Err(UninstallError::Processes(signalled.into_keys().filter(|pid| is_alive(*pid)).collect()));
        }
        for (pid, signal) in due_signals {
            send(pid, signal);
            signalled.entry(pid).or_insert_with(Instant::now);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn is_alive(pid: i32) -> bool {
    kill(Pid::from_raw(pid), None).is_ok()
}

fn send(pid: i32, signal: Signal) {
    let signal = match signal {
        Signal::Terminate => signal::Signal::SIGTERM,
        Signal::Kill => signal::Signal::SIGKILL,
    };
    match kill(Pid::from_raw(pid), signal) {
        Ok(()) | Err(Errno::ESRCH) => {}
        Err(error) => tracing::warn!(pid, %error, "failed to signal process"),
    }
}

fn processes() -> io::Result<Vec<Process>> {
    let mount_namespace = std::fs::read_link("/proc/self/ns/mnt")?;
    let entries = std::fs::read_dir("/proc")?.flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    Ok(pids.filter_map(|pid| process(pid, &mount_namespace)).collect())
}

/// Returns `None` if the process has exited, even if it is still a zombie.
fn process(pid: i32, mount_namespace: &Path) -> Option<Process> {
    let proc_path = |name: &str| PathBuf::from(format!("/proc/{pid}/{name}"));
    let read =
        |name: &str| std::fs::read(proc_path(name)).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).ok();
    if read("stat")?.rsplit_once(") ")?.1.starts_with(['Z', 'X']) {
        return None;
    }
    let executable = std::fs::read_link(proc_path("exe")).unwrap_or_default().display().to_string();
    Some(Process {
        pid,
        // The kernel appends this to the path of an executable that has been replaced.
        program: executable.trim_end_matches(" (deleted)").into(),
        command: read("cmdline")?.split_terminator('\0').map(str::to_owned).collect(),
        cgroups: read("cgroup")?.lines().filter_map(|line| line.splitn(3, ':').nth(2)).map(str::to_owned).collect(),
        shares_files: std::fs::read_link(proc_path("ns/mnt")).is_ok_and(|other| other == mount_namespace),
    })
}

async fn clean_external_containerd(address: &Path) -> Result<(), RuntimeError> {
    if !address.exists() {
        return Ok(()); // containerd has already been removed.
    }
    let config = AgentConfig::default();
    // These settings only matter for creating containers.
    let settings = Settings::from_layout(&Layout::new(&config.data_dir), config.runtime);
    Containerd::connect(address, settings).await?.delete_namespace().await
}

async fn remove_cgroups(root: &str) -> Result<(), UninstallError> {
    let (cgroups, start) = (Cgroups::new(root), Instant::now());
    loop {
        cgroups.pods().iter().for_each(|uid| cgroups.remove_pod(uid));
        match cgroups.remove_root() {
            Err(source) if start.elapsed() > CGROUP_REMOVAL_TIMEOUT => {
                return Err(cannot_remove(Path::new(root))(source));
            }
            Err(_) => tokio::time::sleep(POLL_INTERVAL).await,
            Ok(()) => return Ok(()),
        }
    }
}

/// Removes the mounts and sockets in a data directory, leaving only files.
fn clear(data_dir: &Path) -> Result<(), UninstallError> {
    let layout = Layout::new(data_dir);
    remove_sockets(&layout.containerd()).map_err(cannot_remove(&layout.containerd()))?;
    xebec_node_network::dns_standby::clear(data_dir).map_err(cannot_remove(data_dir))?;
    xebec_node_network::StandbyLease::clear(data_dir).map_err(cannot_remove(data_dir))?;
    unexpose_all(&layout.pods())?;
    netns::sweep(&layout.pods(), |_| false).map_err(cannot_remove(Path::new("/run/netns")))?;
    csi::clear(data_dir)?;
    devices::clear(data_dir).map_err(cannot_remove(data_dir))?;
    mount_directories(&layout).iter().try_for_each(|directory| unmount_below(directory).map_err(UninstallError::Mount))
}

/// Returns the directories in which an agent and its pods create mounts. Foreign mounts may exist next to these, and
/// anywhere in a master's directory.
fn mount_directories(layout: &Layout) -> Vec<PathBuf> {
    let is_agent_data_dir = layout.pods().exists() || layout.containerd().exists();
    if is_agent_data_dir {
        vec![layout.pods(), layout.nfs(), layout.local_volumes(), layout.containerd()]
    } else {
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;
    use std::process::{Command, Stdio};

    use nix::sys::wait::{Id, WaitPidFlag, waitid};

    use super::*;

    #[test]
    fn processes_are_listed_with_their_command_and_zombies_are_not() {
        let mut child = Command::new("sleep").arg("60").stdin(Stdio::null()).spawn().unwrap();
        let pid = i32::try_from(child.id()).unwrap();
        let found = processes().unwrap().into_iter().find(|process| process.pid == pid);
        child.kill().unwrap();
        // The child is now a zombie.
        waitid(Id::Pid(Pid::from_raw(pid)), WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT).unwrap();
        let is_listed = processes().unwrap().iter().any(|process| process.pid == pid);
        child.wait().unwrap();
        let found = found.unwrap();
        assert_eq!(found.command, ["sleep", "60"]);
        assert!(found.shares_files && found.program.is_absolute() && !found.cgroups.is_empty(), "{found:?}");
        assert!(!is_listed);
    }

    #[test]
    fn foreign_mounts_in_a_master_directory_are_left_alone() {
        let directory = tempfile::tempdir().unwrap();
        let layout = Layout::new(directory.path());
        std::fs::create_dir_all(layout.local_volumes().join("photos")).unwrap();
        assert!(mount_directories(&layout).is_empty());
        std::fs::create_dir(layout.pods()).unwrap();
        assert_eq!(
            mount_directories(&layout),
            [layout.pods(), layout.nfs(), layout.local_volumes(), layout.containerd()]
        );
    }

    #[tokio::test]
    async fn missing_external_containerd_is_not_an_error() {
        let directory = tempfile::tempdir().unwrap();
        clean_external_containerd(&directory.path().join("containerd.sock")).await.unwrap();
    }

    #[tokio::test]
    async fn only_processes_of_the_given_data_directory_are_terminated() {
        let directory = tempfile::tempdir().unwrap();
        let socket = |data_dir: &Path| data_dir.join("containerd/c.sock").display().to_string();
        // `sh` retains the words after the script as its arguments, so its command line looks like a shim's.
        let shim = |data_dir: &Path| {
            let words = ["-c", "read line", "-namespace", "xebec", "-address", &socket(data_dir)];
            Command::new("sh").args(words).stdin(Stdio::piped()).spawn().unwrap()
        };
        let (mut own_shim, mut other) = (shim(directory.path()), shim(&directory.path().with_extension("other")));
        // `wait` would close stdin, and the script would exit by itself.
        let input = own_shim.stdin.take();
        let waiting = std::thread::spawn(move || own_shim.wait().unwrap());
        let (data_dirs, root_cgroup) = (vec![directory.path().to_owned()], "xebec-test-none".to_owned());
        terminate_processes(&Installation { data_dirs, root_cgroup, programs: Vec::new() }).await.unwrap();
        assert_eq!(waiting.join().unwrap().signal(), Some(9));
        drop(input);
        assert!(other.try_wait().unwrap().is_none(), "an unrelated process keeps running");
        other.kill().and_then(|()| other.wait()).unwrap();
    }
}
