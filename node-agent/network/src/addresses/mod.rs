//! The addresses that are local to this node: its own, and those that CNI plugins have assigned to its pods.

pub(crate) mod local_addresses;
pub(crate) mod own_addresses;
pub(crate) mod pod_addresses;
