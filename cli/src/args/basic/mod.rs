//! Arguments of the commands that create, display, modify and delete objects.

pub(super) mod changes;
pub(super) mod create;
pub(super) mod create_network;
pub(super) mod create_rbac;
pub(super) mod objects;
pub(super) mod set;
pub(super) mod workloads;
pub(super) mod writes;
