//! The daemon commands. Each resolves its settings into a configuration, starts a master, an agent or the ingress
//! proxy, and shuts it down gracefully on SIGTERM or Ctrl-C.

pub(crate) mod agent;
pub(crate) mod authentication;
pub(crate) mod console;
pub(crate) mod dns_standby;
pub(crate) mod ingress;
mod kubelet_options;
pub(crate) mod log;
pub(crate) mod notify;
pub(crate) mod server;
pub(crate) mod server_options;
pub(crate) mod signals;
pub(crate) mod snapshots;
