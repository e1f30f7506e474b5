//! Writes the agent's nftables tables and their standby copies, restores them after changes by other processes, and
//! opens host firewalls to pod traffic.

mod drift;
pub(crate) mod fingerprint;
pub(crate) mod firewall;
pub(crate) mod foreign_rules;
pub(crate) mod generation;
mod messages;
pub(crate) mod ruleset;
pub(crate) mod standby;
pub(crate) mod standby_pipes;
pub(crate) mod tables;
