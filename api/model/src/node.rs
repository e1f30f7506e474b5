//! The Node fields needed on every change, decoded once for the controllers, the scheduler and delivery to nodes.

use std::net::Ipv6Addr;

use ipnetwork::IpNetwork;
use k8s_openapi::api::core::v1::{NodeSpec, NodeStatus, Taint};

use crate::fit::Resources;
use crate::networking::family::Family;
use crate::pod_resources;
use crate::{Meta, storage};

/// The annotation with the node's WireGuard public keys.
pub const WIREGUARD_KEYS: &str = "xebec.dev/wireguard-keys";
/// The annotation with the external addresses configured on the node's agent. Other addresses belong to other
/// components, such as a cloud controller.
pub const EXTERNAL_IPS: &str = "xebec.dev/external-ips";
/// The condition that reports whether traffic to other nodes is encrypted. It is absent if encryption is not enabled.
pub const NETWORK_ENCRYPTED: &str = "NetworkEncrypted";

/// The status of the Ready condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// The node reports that it can run pods.
    Ready,
    /// The node reports that it cannot run pods.
    NotReady,
    /// The node has not reported yet, or not since it was [`Readiness::Unknown`].
    Unsaid,
    /// The node has stopped sending heartbeats.
    Unknown,
}

/// The frequently read fields of a Node.
#[derive(Clone, Debug, PartialEq)]
pub struct NodeInfo {
    pub readiness: Readiness,
    /// The pod CIDRs, at most one per IP family.
    pub pod_cidrs: Box<[IpNetwork]>,
    pub zone: Option<String>,
    /// The directory in which the node creates local-path volumes.
    pub local_path: Option<Box<str>>,
    pub taints: Vec<Taint>,
    /// Whether the node is cordoned.
    pub unschedulable: bool,
    /// Conditions other than Ready that are True, such as `DiskPressure`.
    pub troubles: Vec<String>,
    /// The total resources available to pods.
    pub allocatable: Resources,
    /// The node's images with their sizes in bytes, sorted.
    pub images: Box<[(crate::fit::images::ImageKey, i64)]>,
    /// The address that other nodes use.
    pub internal_ip: Option<String>,
    /// The internal IPv6 address of a dual-stack node.
    pub internal_ip_v6: Option<String>,
    /// The external addresses, if they differ from the internal ones.
    pub external_ips: Box<[String]>,
    /// Volumes that the agent is or may be using. They must stay attached.
    pub volumes_in_use: Box<[String]>,
    /// Whether the default runtime supports user namespaces.
    pub user_namespaces: bool,
    /// The agent version, which is reported as the kubelet version.
    pub agent_version: Option<Box<str>>,
}

impl NodeInfo {
    /// Returns the pod CIDR of an IP family.
    pub fn pod_cidr(&self, family: Family) -> Option<IpNetwork> {
        self.pod_cidrs.iter().copied().find(|range| Family::of(range.ip()) == family)
    }

    /// Returns the internal addresses, at most one per IP family.
    pub fn internal_ips(&self) -> impl Iterator<Item = &str> {
        self.internal_ip.iter().chain(&self.internal_ip_v6).map(String::as_str)
    }

    /// Returns the internal and external addresses.
    pub fn all_ips(&self) -> impl Iterator<Item = &str> {
        self.internal_ips().chain(self.external_ips.iter().map(String::as_str))
    }

    /// Returns the external address of an IP family, falling back to the internal one.
    pub fn public_ip(&self, family: Family) -> Option<&str> {
        let external = self.external_ips.iter().map(String::as_str);
        external.chain(self.internal_ips()).find(|address| Family::of_text(address) == family)
    }

    /// Whether the node has a NoExecute taint.
    pub fn has_no_execute_taint(&self) -> bool {
        self.taints.iter().any(|taint| taint.effect == "NoExecute")
    }

    pub(crate) fn new(meta: &Meta, spec: Option<NodeSpec>, status: Option<NodeStatus>) -> Self {
        let (spec, status) = (spec.unwrap_or_default(), status.unwrap_or_default());
        let internal_ip = addresses(&status, "InternalIP").next().map(str::to_owned);
        Self {
            images: crate::fit::images::on_node(status.images.as_deref().unwrap_or_default()),
            user_namespaces: user_namespaces(&status),
            agent_version: agent_version(&status),
            readiness: readiness(&status),
            troubles: problem_conditions(&status),
            allocatable: allocatable(&status),
            internal_ip_v6: second_address(&status, internal_ip.as_deref()),
            internal_ip,
            external_ips: addresses(&status, "ExternalIP").map(str::to_owned).collect(),
            local_path: meta.annotations.get(storage::LOCAL_PATH_DIRECTORY).map(|path| path.as_str().into()),
            volumes_in_use: status.volumes_in_use.unwrap_or_default().into(),
            pod_cidrs: pod_cidrs(&spec),
            taints: spec.taints.unwrap_or_default(),
            unschedulable: spec.unschedulable.unwrap_or(false),
            zone: meta.labels.get("topology.kubernetes.io/zone").cloned(),
        }
    }
}

fn allocatable(status: &NodeStatus) -> Resources {
    let list = status.allocatable.as_ref().or(status.capacity.as_ref());
    list.map(|list| Resources::of(&pod_resources::read(list))).unwrap_or_default()
}

/// The default runtime handler has an empty name.
fn user_namespaces(status: &NodeStatus) -> bool {
    let default_handler =
        status.runtime_handlers.iter().flatten().find(|handler| handler.name.as_deref().is_none_or(str::is_empty));
    default_handler.and_then(|handler| handler.features.as_ref()?.user_namespaces) == Some(true)
}

fn agent_version(status: &NodeStatus) -> Option<Box<str>> {
    let version = &status.node_info.as_ref()?.kubelet_version;
    (!version.is_empty()).then(|| version.as_str().into())
}

fn addresses<'a>(status: &'a NodeStatus, kind: &'a str) -> impl Iterator<Item = &'a str> {
    let matching = status.addresses.iter().flatten().filter(move |address| address.type_ == kind);
    matching.map(|address| address.address.as_str())
}

/// Returns the first internal IPv6 address, if `first` is IPv4.
fn second_address(status: &NodeStatus, first: Option<&str>) -> Option<String> {
    first.filter(|first| Family::of_text(first) == Family::V4)?;
    addresses(status, "InternalIP").find(|address| address.parse::<Ipv6Addr>().is_ok()).map(str::to_owned)
}

/// `podCIDRs` starts with `podCIDR`, unless an old client wrote only the latter.
fn pod_cidrs(spec: &NodeSpec) -> Box<[IpNetwork]> {
    let texts = spec.pod_cidr.iter().chain(spec.pod_cidrs.iter().flatten());
    let mut ranges: Vec<IpNetwork> = Vec::new();
    for range in texts.filter_map(|text| text.parse::<IpNetwork>().ok()) {
        if ranges.iter().all(|other| other.is_ipv4() != range.is_ipv4()) {
            ranges.push(range);
        }
    }
    ranges.into()
}

fn readiness(status: &NodeStatus) -> Readiness {
    let ready = status.conditions.iter().flatten().find(|c| c.type_ == "Ready");
    match ready.map(|c| c.status.as_str()) {
        Some("True") => Readiness::Ready,
        Some("Unknown") => Readiness::Unknown,
        Some(_) => Readiness::NotReady,
        None => Readiness::Unsaid,
    }
}

fn problem_conditions(status: &NodeStatus) -> Vec<String> {
    let present = status.conditions.iter().flatten().filter(|c| c.type_ != "Ready" && c.status == "True");
    present.map(|c| c.type_.clone()).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::Object;
    use crate::networking::family::Family;

    #[test]
    fn node_has_one_cidr_and_address_per_family() {
        let check = |ranges: &[&str], addresses: &[&str], expect: ([Option<&str>; 2], &[&str])| {
            let addresses: Vec<_> = addresses.iter().map(|ip| json!({"type": "InternalIP", "address": ip})).collect();
            let spec = json!({"podCIDR": ranges.first(), "podCIDRs": ranges});
            let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"}, "spec": spec,
                "status": {"addresses": addresses}});
            let object = Object::from_value(node).unwrap();
            let node = object.node().unwrap();
            let found = Family::ALL.map(|family| node.pod_cidr(family).map(|range| range.to_string()));
            assert_eq!(found.each_ref().map(Option::as_deref), expect.0);
            assert_eq!(node.internal_ips().collect::<Vec<_>>(), expect.1);
        };
        check(&[], &[], ([None, None], &[]));
        check(&["10.42.1.0/24"], &["192.0.2.1", "192.0.2.9"], ([Some("10.42.1.0/24"), None], &["192.0.2.1"]));
        let both = ["192.0.2.1", "2001:db8::1", "2001:db8::2"];
        check(&["10.42.1.0/24", "fd00::/64"], &both, ([Some("10.42.1.0/24"), Some("fd00::/64")], &both[..2]));
        check(&["fd00::/64"], &both[1..], ([None, Some("fd00::/64")], &["2001:db8::1"]));
    }

    #[test]
    fn public_ip_prefers_external_address() {
        let check = |external: &[&str], expect: [&str; 2]| {
            let address_of = |kind: &'static str| move |address: &&str| json!({"type": kind, "address": *address});
            let internal = ["10.0.0.1", "2001:db8::1"];
            let addresses: Vec<_> = internal
                .iter()
                .map(address_of("InternalIP"))
                .chain(external.iter().map(address_of("ExternalIP")))
                .collect();
            let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"},
                "status": {"addresses": addresses}});
            let object = Object::from_value(node).unwrap();
            let node = object.node().unwrap();
            assert_eq!(Family::ALL.map(|family| node.public_ip(family)), expect.map(Some), "{external:?}");
            assert_eq!(node.all_ips().count(), internal.len() + external.len());
        };
        check(&[], ["10.0.0.1", "2001:db8::1"]);
        check(&["198.51.100.1"], ["198.51.100.1", "2001:db8::1"]);
        check(&["2001:db8:9::1", "198.51.100.1"], ["198.51.100.1", "2001:db8:9::1"]);
    }
}
