//! Scenarios for networking: Services, DNS, Ingress, Gateway API, NetworkPolicies, IP families, CNI and encryption.

pub(crate) mod cluster_dns;
pub(crate) mod coredns_parity;
pub(crate) mod dns_during_agent_restart;
pub(crate) mod external_cni;
pub(crate) mod gateway_api;
pub(crate) mod ingress;
pub(crate) mod ip_families;
pub(crate) mod load_balancer_failover;
pub(crate) mod network_policy;
pub(crate) mod policy_matrix;
pub(crate) mod service_cidr;
pub(crate) mod service_load_balancing;
pub(crate) mod service_policies;
pub(crate) mod terminating_endpoints;
pub(crate) mod wireguard;
