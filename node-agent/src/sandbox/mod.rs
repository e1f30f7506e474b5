//! A pod's sandbox: namespaces pinned by bind mounts, without a pause container.
//!
//! A short-lived thread unshares new namespaces and bind-mounts them to files. They live as long as the mounts do,
//! across any restart of the agent, containerd and containers. A reboot unpins them.

pub mod init;
pub(crate) mod netns;
mod user_namespaces;

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use xebec_node_host::files;
use xebec_node_host::namespace_pins::{IPC, NET, UTS, is_pinned};
use xebec_node_plan::pod::pid_namespace::ProcessNamespace;
use xebec_node_plan::sandbox::sysctls::Sysctl;
use xebec_node_plan::sandbox::user_range::UserRange;

pub use crate::compat::deprecated_sandbox_aliases::*;
use crate::containerd::{NamespacePaths, PodUserNamespace};

/// An error creating or removing a sandbox.
#[derive(Debug, thiserror::Error)]
pub enum SandboxError {
    /// A file operation failed.
    #[error("cannot {operation} {path}")]
    File {
        /// The operation, as a verb phrase.
        operation: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// The kernel refused new namespaces.
    #[error("cannot create namespaces")]
    Namespaces(#[source] io::Error),
}

/// The namespaces that a pod does not share with the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PodNamespaces {
    /// Network and UTS namespaces; false with `hostNetwork`.
    pub network: bool,
    /// IPC namespace; false with `hostIPC`.
    pub ipc: bool,
    /// User namespace, which then owns the other namespaces.
    pub users: bool,
}

impl PodNamespaces {
    fn kinds(self) -> Vec<(&'static str, CloneFlags)> {
        let network =
            [(NET, CloneFlags::CLONE_NEWNET), (UTS, CloneFlags::CLONE_NEWUTS)].into_iter().filter(|_| self.network);
        let ipc = [(IPC, CloneFlags::CLONE_NEWIPC)].into_iter().filter(|_| self.ipc);
        network.chain(ipc).collect()
    }

    /// Returns the paths at which the namespaces are pinned. Each container has its own PID namespace.
    pub fn paths(self, directory: &Path) -> NamespacePaths {
        NamespacePaths {
            net: self.network.then(|| directory.join(NET)),
            uts: self.network.then(|| directory.join(UTS)),
            ipc: self.ipc.then(|| directory.join(IPC)),
            processes: ProcessNamespace::Own,
            users: self.users.then(|| {
                let range = user_namespaces::allocated_range(directory);
                PodUserNamespace { range, namespace: directory.join(range.file_name()) }
            }),
        }
    }

    /// Whether all of them are pinned.
    pub fn are_pinned(self, directory: &Path) -> bool {
        let users = self.paths(directory).users;
        self.kinds().iter().all(|(name, _)| is_pinned(&directory.join(name)))
            && users.is_none_or(|users| is_pinned(&users.namespace))
    }
}

/// Creates and pins the namespaces, unless they are already pinned. Blocking.
pub fn pin(
    directory: &Path,
    namespaces: PodNamespaces,
    hostname: &str,
    sysctls: &[Sysctl],
) -> Result<(), SandboxError> {
    if namespaces.are_pinned(directory) {
        return Ok(());
    }
    unpin(directory)?;
    let failed = |source| SandboxError::File { operation: "create", path: directory.to_owned(), source };
    std::fs::create_dir_all(directory).map_err(failed)?;
    let (directory, hostname, sysctls) = (directory.to_owned(), hostname.to_owned(), sysctls.to_vec());
    let thread = std::thread::spawn(move || pin_on_this_thread(&directory, namespaces, &hostname, &sysctls));
    thread.join().unwrap_or_else(|_| Err(SandboxError::Namespaces(io::Error::other("the thread died"))))
}

/// Must run on a dedicated thread, since it changes the thread's namespaces.
fn pin_on_this_thread(
    directory: &Path,
    namespaces: PodNamespaces,
    hostname: &str,
    sysctls: &[Sysctl],
) -> Result<(), SandboxError> {
    let range = namespaces
        .users
        .then(|| user_namespaces::allocate_range(directory))
        .transpose()
        .map_err(SandboxError::Namespaces)?;
    let kinds = namespaces.kinds();
    let entered = match range {
        Some(range) => user_namespaces::enter(range, &directory.join(range.file_name()), &kinds),
        None => unshare(kinds.iter().map(|(_, flag)| *flag).collect()).map_err(io::Error::from),
    };
    entered.map_err(SandboxError::Namespaces)?;
    if namespaces.network {
        nix::unistd::sethostname(hostname).map_err(|error| SandboxError::Namespaces(error.into()))?;
    }
    sysctls.iter().try_for_each(|sysctl| set_sysctl(sysctl, range))?;
    for (name, _) in kinds {
        let (pin, namespace) = (directory.join(name), format!("/proc/thread-self/ns/{name}"));
        let pinned = pin_namespace(Path::new(&namespace), &pin);
        pinned.map_err(|source| SandboxError::File { operation: "pin a namespace at", path: pin, source })?;
    }
    Ok(())
}

fn pin_namespace(namespace: &Path, pin: &Path) -> io::Result<()> {
    File::create(pin)?;
    Ok(mount(Some(namespace), pin, None::<&str>, MsFlags::MS_BIND, None::<&str>)?)
}

/// Sets a sysctl in this thread's namespaces, which may be owned by the pod's user namespace.
fn set_sysctl(sysctl: &Sysctl, range: Option<UserRange>) -> Result<(), SandboxError> {
    let path = Path::new("/proc/sys").join(&sysctl.path);
    let write = || std::fs::write(&path, &sysctl.value);
    let written = match range.filter(|_| sysctl.is_ipc()) {
        Some(range) => user_namespaces::as_root(range, write).flatten(),
        None => write(),
    };
    match written {
        Err(source) if sysctl.asked => Err(SandboxError::File { operation: "set", path, source }),
        Err(error) => {
            tracing::debug!(%error, path = %path.display(), "failed to set a default pod sysctl; skipping it");
            Ok(())
        }
        Ok(()) => Ok(()),
    }
}

/// Unpins the namespaces; each is destroyed when its last process exits. Blocking.
pub fn unpin(directory: &Path) -> Result<(), SandboxError> {
    let path = netns::path(directory);
    netns::remove(&path).map_err(|source| SandboxError::File { operation: "remove", path, source })?;
    let users = user_namespaces::ranges(directory).into_iter().map(UserRange::file_name);
    for name in [NET, UTS, IPC].map(str::to_owned).into_iter().chain(users) {
        let path = directory.join(name);
        if is_pinned(&path) {
            let unmounted = umount2(&path, MntFlags::MNT_DETACH);
            unmounted.map_err(|error| SandboxError::File {
                operation: "unmount",
                path: path.clone(),
                source: error.into(),
            })?;
        }
        files::remove(&path).map_err(|source| SandboxError::File { operation: "remove", path, source })?;
    }
    Ok(())
}

/// Restores missing pins from a process that is still in the namespaces. Returns each pin with its result. Blocking.
pub(crate) fn repin(directory: &Path, namespaces: PodNamespaces, pid: u32) -> Vec<(PathBuf, io::Result<()>)> {
    let users = namespaces.paths(directory).users.map(|users| ("user", users.namespace));
    let pins = namespaces.kinds().into_iter().map(|(name, _)| (name, directory.join(name))).chain(users);
    let repin = |name: &str, pin: &Path| {
        if shares_agent_namespace(pid, name) {
            return Err(io::Error::other("the container has left the pod's namespace"));
        }
        std::fs::create_dir_all(directory)?;
        pin_namespace(Path::new(&format!("/proc/{pid}/ns/{name}")), pin)
    };
    pins.filter(|(_, pin)| !is_pinned(pin)).map(|(name, pin)| (pin.clone(), repin(name, &pin))).collect()
}

/// Whether a process is in a container of this pod; only those have files of the pod's directory mounted. A recorded
/// PID may have been reused.
pub(crate) fn is_process_of(pid: u32, uid: &str) -> bool {
    let mounts = std::fs::read(format!("/proc/{pid}/mountinfo")).unwrap_or_default();
    String::from_utf8_lossy(&mounts).contains(&format!("/{uid}/etc/")) && !shares_agent_namespace(pid, "mnt")
}

/// Whether a process shares a namespace with the agent.
fn shares_agent_namespace(pid: u32, name: &str) -> bool {
    std::fs::read_link(format!("/proc/{pid}/ns/{name}")).ok()
        == std::fs::read_link(format!("/proc/self/ns/{name}")).ok()
}
