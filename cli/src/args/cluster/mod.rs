//! Arguments of the cluster management commands.

pub(super) mod access;
pub(super) mod login;
pub(super) mod masters;
pub(super) mod nodes;
pub(super) mod operators;
pub(super) mod users;
pub(super) mod volumes;
