//! A pod's sandbox: namespaces pinned by bind mounts, without a pause container.
//!
//! A short-lived thread leaves the node's namespaces and binds its own to files; they live as long as the mounts do, through
//! any restart of agent, containerd and containers. A restart of the machine unpins them.

pub mod init;
pub(crate) mod netns;
mod users;

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use nix::sys::statfs::{NSFS_MAGIC, statfs};
use xebec_node_plan::pod::processes::ProcessNamespace;
use xebec_node_plan::sysctls::Sysctl;
use xebec_node_plan::user_range::UserRange;

use crate::containerd::{NamespacePaths, PodUsers};
use crate::files;

/// A sandbox cannot be made or taken down.
#[derive(Debug, thiserror::Error)]
pub enum SandboxError {
    /// A file of it cannot be used.
    #[error("cannot {operation} {path}")]
    File {
        /// What was attempted.
        operation: &'static str,
        /// On which file.
        path: PathBuf,
        /// Why not.
        #[source]
        source: io::Error,
    },
    /// The kernel refused new namespaces.
    #[error("cannot make namespaces")]
    Namespaces(#[source] io::Error),
}

/// Which namespaces a pod has of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OwnNamespaces {
    /// Network and host name; not of a pod that shares the node's network.
    pub network: bool,
    /// Inter-process communication; not of a pod that shares the node's.
    pub ipc: bool,
    /// Users, to whom the others belong then.
    pub users: bool,
}

const NET: &str = "net";
const UTS: &str = "uts";
const IPC: &str = "ipc";

impl OwnNamespaces {
    fn kinds(self) -> Vec<(&'static str, CloneFlags)> {
        let network =
            [(NET, CloneFlags::CLONE_NEWNET), (UTS, CloneFlags::CLONE_NEWUTS)].into_iter().filter(|_| self.network);
        let ipc = [(IPC, CloneFlags::CLONE_NEWIPC)].into_iter().filter(|_| self.ipc);
        network.chain(ipc).collect()
    }

    /// Where the namespaces are pinned; processes have one a container.
    pub fn paths(self, directory: &Path) -> NamespacePaths {
        NamespacePaths {
            net: self.network.then(|| directory.join(NET)),
            uts: self.network.then(|| directory.join(UTS)),
            ipc: self.ipc.then(|| directory.join(IPC)),
            processes: ProcessNamespace::Own,
            users: self.users.then(|| {
                let range = users::given(directory);
                PodUsers { range, namespace: directory.join(range.file()) }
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

/// Makes and pins namespaces; those that are pinned already are kept. Blocking.
pub fn pin(directory: &Path, own: OwnNamespaces, hostname: &str, sysctls: &[Sysctl]) -> Result<(), SandboxError> {
    if own.are_pinned(directory) {
        return Ok(());
    }
    unpin(directory)?;
    let failed = |source| SandboxError::File { operation: "create", path: directory.to_owned(), source };
    std::fs::create_dir_all(directory).map_err(failed)?;
    let (directory, hostname, sysctls) = (directory.to_owned(), hostname.to_owned(), sysctls.to_vec());
    let thread = std::thread::spawn(move || pin_here(&directory, own, &hostname, &sysctls));
    thread.join().unwrap_or_else(|_| Err(SandboxError::Namespaces(io::Error::other("the thread died"))))
}

/// Runs on a thread of its own, which is not used for anything else.
fn pin_here(directory: &Path, own: OwnNamespaces, hostname: &str, sysctls: &[Sysctl]) -> Result<(), SandboxError> {
    let range = own.users.then(|| users::give(directory)).transpose().map_err(SandboxError::Namespaces)?;
    let kinds = own.kinds();
    let entered = match range {
        Some(range) => users::enter(range, &directory.join(range.file()), &kinds),
        None => unshare(kinds.iter().map(|(_, flag)| *flag).collect()).map_err(io::Error::from),
    };
    entered.map_err(SandboxError::Namespaces)?;
    if own.network {
        nix::unistd::sethostname(hostname).map_err(|error| SandboxError::Namespaces(error.into()))?;
    }
    sysctls.iter().try_for_each(|sysctl| set(sysctl, range))?;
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

/// Sets a parameter in the namespaces of this thread, which may belong to users of the pod's own.
fn set(sysctl: &Sysctl, range: Option<UserRange>) -> Result<(), SandboxError> {
    let path = Path::new("/proc/sys").join(&sysctl.path);
    let write = || std::fs::write(&path, &sysctl.value);
    let written = match range.filter(|_| sysctl.is_of_ipc()) {
        Some(range) => users::as_root(range, write).flatten(),
        None => write(),
    };
    match written {
        Err(source) if sysctl.asked => Err(SandboxError::File { operation: "set", path, source }),
        Err(error) => {
            tracing::debug!(%error, path = %path.display(), "a parameter that pods usually get is not to be had here");
            Ok(())
        }
        Ok(()) => Ok(()),
    }
}

/// Lets the pinned namespaces go; they end with the last process in them. Blocking.
pub fn unpin(directory: &Path) -> Result<(), SandboxError> {
    let path = netns::path(directory);
    netns::remove(&path).map_err(|source| SandboxError::File { operation: "remove", path, source })?;
    let users = users::ranges(directory).into_iter().map(UserRange::file);
    for name in [NET, UTS, IPC].map(str::to_owned).into_iter().chain(users) {
        let path = directory.join(name);
        if is_pinned(&path) {
            let gone = umount2(&path, MntFlags::MNT_DETACH);
            gone.map_err(|error| SandboxError::File {
                operation: "unmount",
                path: path.clone(),
                source: error.into(),
            })?;
        }
        files::remove(&path).map_err(|source| SandboxError::File { operation: "remove", path, source })?;
    }
    Ok(())
}

/// Pins the namespaces whose pins are gone, from a process that is still in them. Returns each pin with the outcome. Blocking.
pub(crate) fn repin(directory: &Path, own: OwnNamespaces, pid: u32) -> Vec<(PathBuf, io::Result<()>)> {
    let users = own.paths(directory).users.map(|users| ("user", users.namespace));
    let pins = own.kinds().into_iter().map(|(name, _)| (name, directory.join(name))).chain(users);
    let repin = |name: &str, pin: &Path| {
        if is_in_own_namespace(pid, name) {
            return Err(io::Error::other("the container has left the pod's namespace"));
        }
        std::fs::create_dir_all(directory)?;
        pin_namespace(Path::new(&format!("/proc/{pid}/ns/{name}")), pin)
    };
    pins.filter(|(_, pin)| !is_pinned(pin)).map(|(name, pin)| (pin.clone(), repin(name, &pin))).collect()
}

/// Whether a process is in a container of this pod: only those have files of the pod's directory mounted. A recorded pid may be another
/// process's by now.
pub(crate) fn is_process_of(pid: u32, uid: &str) -> bool {
    let mounts = std::fs::read(format!("/proc/{pid}/mountinfo")).unwrap_or_default();
    String::from_utf8_lossy(&mounts).contains(&format!("/{uid}/etc/")) && !is_in_own_namespace(pid, "mnt")
}

/// Whether a process shares a namespace with the agent.
fn is_in_own_namespace(pid: u32, name: &str) -> bool {
    std::fs::read_link(format!("/proc/{pid}/ns/{name}")).ok()
        == std::fs::read_link(format!("/proc/self/ns/{name}")).ok()
}

fn is_pinned(path: &Path) -> bool {
    statfs(path).is_ok_and(|stat| stat.filesystem_type() == NSFS_MAGIC)
}
