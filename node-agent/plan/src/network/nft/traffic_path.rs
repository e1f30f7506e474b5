//! The paths by which traffic reaches a Service. Each has its own endpoint set, because traffic policies restrict some
//! to this node's endpoints.

use std::net::IpAddr;

use ipnetwork::IpNetwork;
use xebec_model::networking::family::Family;

use super::{EXTERNAL_MARK_OFFSET, Networks};
use crate::network::service::{Endpoint, Port, Service};

/// A class of Service traffic with its own endpoint set.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TrafficPath {
    /// Traffic to any of the Service's addresses and node ports.
    All,
    /// Traffic to the cluster IP with `internalTrafficPolicy: Local`; uses only local endpoints.
    InternalLocal,
    /// Traffic to node ports and external addresses, when the cluster IP has a separate path.
    External,
    /// Traffic from outside the cluster to node ports and external addresses with `externalTrafficPolicy: Local`; uses
    /// only local endpoints.
    ExternalLocal,
}

/// The node's network configuration for one IP family.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeNetwork {
    /// The cluster's pod and Service CIDRs.
    pub networks: Networks,
    /// This node's pod CIDR.
    pub subnet: Option<IpNetwork>,
    /// This node's address, which its host-network pods use.
    pub node: Option<IpAddr>,
}

impl NodeNetwork {
    pub fn family(&self) -> Family {
        Family::of(self.networks.cluster.ip())
    }

    pub(super) fn is_of_family(&self, address: IpAddr) -> bool {
        Family::of(address) == self.family()
    }

    /// Whether the endpoint is on this node.
    pub fn is_local(&self, endpoint: &Endpoint) -> bool {
        let Endpoint { address, .. } = endpoint;
        self.subnet.is_some_and(|subnet| subnet.contains(*address)) || self.node == Some(*address)
    }

    /// Whether a Service may claim this external address. Pod and Service CIDRs are excluded, and so is loopback, which
    /// the node uses for local traffic.
    fn may_claim(&self, address: IpAddr) -> bool {
        let Networks { cluster, services } = &self.networks;
        let is_claimable = !address.is_loopback() && !address.is_unspecified() && self.is_of_family(address);
        is_claimable && !cluster.contains(address) && !services.iter().any(|range| range.contains(address))
    }
}

impl TrafficPath {
    /// Returns all paths of a Service.
    pub(super) fn paths(service: &Service) -> impl Iterator<Item = TrafficPath> {
        let base_paths: &[TrafficPath] = match service {
            Service { left_to_others: true, .. } => &[],
            Service { internal_local: true, .. } => &[TrafficPath::InternalLocal, TrafficPath::External],
            _ => &[TrafficPath::All],
        };
        base_paths.iter().copied().chain(service.external_local.then_some(TrafficPath::ExternalLocal))
    }

    /// Whether this path uses the endpoint.
    pub(super) fn uses_endpoint(
        self,
        service: &Service,
        port: &Port,
        endpoint: &Endpoint,
        node_network: &NodeNetwork,
    ) -> bool {
        let is_eligible = match self {
            TrafficPath::All | TrafficPath::External => !service.far.contains(&(port.key(), endpoint.address)),
            TrafficPath::InternalLocal | TrafficPath::ExternalLocal => node_network.is_local(endpoint),
        };
        is_eligible && node_network.is_of_family(endpoint.address)
    }

    /// Whether this path includes node ports and external addresses.
    pub(super) fn has_external(self) -> bool {
        self != TrafficPath::InternalLocal
    }

    /// Returns the addresses at which this path reaches the port.
    pub(super) fn addresses(self, service: &Service, port: &Port, node_network: &NodeNetwork) -> Vec<IpAddr> {
        let cluster_ip = service
            .address(node_network.family())
            .filter(|_| matches!(self, TrafficPath::All | TrafficPath::InternalLocal));
        let is_ours = |address: &&IpAddr| {
            node_network.may_claim(**address) && !service.lost.contains(&(**address, port.protocol, port.port))
        };
        let external = service.external.iter().filter(|_| self.has_external()).filter(is_ours);
        cluster_ip.into_iter().chain(external.copied()).collect()
    }

    /// Returns the mark of the path's first endpoint, relative to the base mark.
    pub(super) fn first_mark(self) -> u32 {
        if self == TrafficPath::ExternalLocal { EXTERNAL_MARK_OFFSET } else { 0 }
    }
}
