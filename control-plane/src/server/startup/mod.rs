//! The steps of a master's startup: its identity, the cluster's networks, and its Raft membership, including the check
//! that it still belongs to the cluster.

mod existing_cluster;
pub(super) mod identity;
pub(super) mod ipv6;
pub(super) mod membership;
pub(super) mod membership_check;
pub(super) mod network_settings;
pub(super) mod networks;
pub(super) mod preflight;
pub(super) mod rebuild;
pub(super) mod saved_settings;
pub(super) mod start_wait;
