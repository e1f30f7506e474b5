//! Node controllers: unreachable nodes and taint-based eviction, pod CIDR allocation, node Leases, and the garbage
//! collection of pods that no node reports on.

pub(crate) mod ipam;
pub(crate) mod lease;
pub mod lifecycle;
pub(crate) mod pod_gc;
