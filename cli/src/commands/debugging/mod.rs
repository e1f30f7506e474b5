//! Troubleshooting and debugging commands: inspect objects and permissions, and connect to containers.

pub(crate) mod attach;
pub(super) mod auth;
pub(crate) mod cp;
pub(crate) mod debug;
pub(crate) mod describe;
pub(crate) mod events;
pub(crate) mod exec;
pub(crate) mod logs;
pub(crate) mod port_forward;
pub(crate) mod proxy;
pub(crate) mod why;
