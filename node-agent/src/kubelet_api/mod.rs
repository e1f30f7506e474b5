//! The APIs that other software expects of a kubelet: its HTTPS port and the PodResources socket.

pub(crate) mod pod_resources;
pub(crate) mod port;
