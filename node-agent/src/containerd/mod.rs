//! The only module that uses containerd's types.
//!
//! [`Runtime`] is the container runtime interface for the rest of the agent. [`Containerd`] implements it with
//! containerd's native API (without CRI and CNI, which halves the time and CPU per pod). [`Supervisor`] runs the
//! agent's own containerd.

mod apparmor;
mod artifacts;
mod client;
mod containers;
mod content;
mod exec;
mod fifo;
mod handlers;
mod hardware;
mod image_files;
mod image_mounts;
mod image_volumes;
mod images;
mod imports;
mod layers;
mod options;
mod overlay;
mod retry;
mod runtime;
mod seccomp;
mod selinux;
mod spec;
mod supervisor;
mod tasks;
pub mod uninstall;
mod userns_rootfs;
mod users;

#[cfg(test)]
pub mod fake;

pub(crate) use apparmor::has_apparmor;
pub use client::{Containerd, Settings};
pub use fifo::{Fifo, make_fifo, open_sender};
pub(crate) use image_volumes::copied_bytes;
pub(crate) use retry::retry_timeouts;
pub use runtime::{
    ContainerInfo, ContainerOwner, ContainerSpec, Created, Device, DiskUsage, ExecInput, ExecOutput, ExecSession,
    ExecSpec, Image, Mount, NamespacePaths, PodUserNamespace, RequestedUser, Runtime, RuntimeError, StoredContent,
    TaskExit, TaskState,
};
pub use supervisor::{Supervisor, SupervisorError, socket};
pub(crate) use userns_rootfs::ROOTFS_DIR as OWN_ROOTS;

pub use crate::compat::deprecated_containerd_aliases::*;
