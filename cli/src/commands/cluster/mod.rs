//! Cluster management commands: masters, nodes, certificates, join tokens, users and snapshots.

pub(super) mod certificate;
pub(super) mod cluster_info;
pub(super) mod cordon;
pub(super) mod drain;
mod master_settings;
pub(crate) mod membership;
pub(super) mod nodes;
pub(crate) mod secrets_encryption;
pub(crate) mod snapshot;
pub(super) mod taint;
pub(crate) mod token;
pub(crate) mod top;
pub(super) mod user;
pub(super) mod volume;
