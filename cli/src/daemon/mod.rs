//! The long-running commands: settings in, a running master or agent, an orderly end on SIGTERM or Ctrl-C.

mod address_change;
pub(crate) mod admin;
pub(crate) mod agent;
pub(crate) mod dev;
pub(crate) mod dns_standby;
pub(crate) mod host;
pub(crate) mod ingress;
mod kubelet_options;
pub(crate) mod log;
mod machine_state;
pub(crate) mod notify;
pub(crate) mod own_master;
pub(crate) mod server;
mod signals;
pub(crate) mod snapshots;
