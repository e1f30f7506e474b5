//! Thin wrappers around the kernel and the file system: mounts, directory trees, SELinux labels, and what the machine
//! reports about itself. Nothing here knows about pods.

pub(crate) mod drift;
pub(crate) mod huge_pages;
pub(crate) mod idmap;
pub(crate) mod mount_table;
pub(crate) mod removal;
pub mod selinux;
pub mod system;
pub(crate) mod topology;
pub(crate) mod walk;
