//! The only place that knows containerd's types.
//!
//! [`Runtime`] is what the rest of the agent asks of a container runtime; [`Containerd`] asks containerd's native API for
//! it (no CRI, no CNI: half the time and CPU per pod). [`Supervisor`] runs a containerd of the agent's own.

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
mod own_root;
mod runtime;
mod seccomp;
mod selinux;
mod spec;
mod supervisor;
mod tasks;
pub mod uninstall;
mod users;

#[cfg(test)]
pub mod fake;

pub(crate) use apparmor::has_apparmor;
pub use client::{Containerd, Settings};
pub use fifo::{Fifo, make_fifo, open_sender};
pub(crate) use image_volumes::copied_bytes;
pub(crate) use own_root::PLACES as OWN_ROOTS;
pub use runtime::{
    ContainerInfo, ContainerSpec, Created, Device, DiskUse, ExecInput, ExecOutput, ExecSession, ExecSpec, Image, Mount,
    NamespacePaths, Owner, PodUsers, Runtime, RuntimeError, StoredContent, TaskEnd, TaskState, UserWish,
};
pub use supervisor::{Supervisor, SupervisorError, socket};
