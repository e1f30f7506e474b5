//! Services, EndpointSlices and Ingress classes, and the addresses and ports of a cluster.

pub mod addresses;
pub mod endpoint_slice;
pub mod family;
pub mod ingress_class;
pub mod reserved_ports;
pub mod service;
pub mod service_cidr;
