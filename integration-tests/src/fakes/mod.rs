//! Fake servers that stand in for services outside the cluster.

pub mod registry;
pub mod upstream_dns;
