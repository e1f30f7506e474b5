//! Network controllers: Service endpoints and addresses, load balancers, Ingresses, Gateways, DNS configuration and
//! cluster network policies.
//!
//! Three of them deal with the ingress proxy: `gateway/` builds on `ingress/`, and both build on `service_lb/`. They
//! find the proxy's objects through `proxy.rs`, and the Gateways that it serves through `gateway_lookup.rs`.

pub(crate) mod cluster_policy;
pub(crate) mod dns_config;
pub(crate) mod endpoint_slice;
pub(crate) mod endpoints;
pub(crate) mod gateway;
mod gateway_lookup;
pub mod ingress;
pub(crate) mod ip_address;
mod proxy;
pub(crate) mod service_cidr;
pub(crate) mod service_lb;
