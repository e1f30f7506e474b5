//! Exposes the private decoders of the node's network to the targets in `fuzz/`. Not a stable interface.

pub use xebec_node_network::fuzzing::{conntrack_dump, dns_reply};
