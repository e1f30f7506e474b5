//! Validation of Services, EndpointSlices, Ingresses, NetworkPolicies and ServiceCIDRs.

pub mod endpoint_slice;
pub mod ingress;
pub mod network;
pub mod service;
