//! Nodes, services and their endpoints, as the nodes' rules and names need them.
//!
//! A service's state is composed of the Service and its EndpointSlices. A change of the Service tells the whole of it, a change of a
//! slice only who came and who went.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::ServiceSpec;
use serde::de::DeserializeOwned;
use xebec_api::Object;
use xebec_api::corefile::CONFIG_MAPS;
use xebec_api::endpoint_slice::EndpointFacts;
use xebec_api::family::Family;
use xebec_api::node::{NodeFacts, WIREGUARD_KEYS};
use xebec_proto::v1::network_change::Change as Item;
use xebec_proto::v1::{
    EndpointName, EndpointsChange, NameRule, NameRules, NetworkNode, NetworkPort, NetworkService, PortEndpoints,
    ServiceName,
};

use super::counts::Counts;
use super::endpoints::{self, Endpoints, NONE, SliceEndpoints};
use super::exposure;
use super::{ObjectChange, Stored};

const SERVICE_NAME: &str = "kubernetes.io/service-name";
/// What Kubernetes takes when ClientIP affinity names no time.
const AFFINITY_SECONDS: u32 = 10_800;

/// Namespace and name.
type Key = (String, String);

/// A slice's service, its endpoints, and the pods behind them.
#[derive(Default)]
struct Slice {
    service: Option<Key>,
    part: SliceEndpoints,
    pods: BTreeSet<Key>,
}

impl Slice {
    /// What it adds to that service.
    fn part_of(&self, service: &Key) -> &SliceEndpoints {
        if self.service.as_ref() == Some(service) { &self.part } else { &NONE }
    }
}

#[derive(Default)]
struct Composed {
    /// The Service's part: everything but endpoints. Absent when there is none.
    service: Option<NetworkService>,
    endpoints: Endpoints,
}

impl Composed {
    fn whole(&self) -> Option<NetworkService> {
        let mut service = self.service.clone()?;
        let is_local = is_local(&service);
        for port in &mut service.ports {
            [port.endpoints, port.leaving] = self.endpoints.of(&(port.name.clone(), port.protocol.clone()), is_local);
        }
        service.names = self.endpoints.names().filter(|name| is_told(&service, name)).collect();
        service.hints = self.endpoints.hints().collect();
        Some(service)
    }
}

/// See the module's documentation.
#[derive(Default)]
pub(super) struct Network {
    nodes: BTreeMap<String, NetworkNode>,
    services: BTreeMap<Key, Composed>,
    /// Those of a service. What is in them is read from their facts, not kept twice.
    slices: BTreeMap<Key, Object>,
    /// In how many slices a pod is an endpoint that gets traffic.
    serving: Counts<Key>,
    /// What people have set for names, by ConfigMap.
    name_rules: BTreeMap<Key, BTreeMap<String, String>>,
}

impl Network {
    /// Whether the pod gets traffic through any service.
    pub(super) fn serves(&self, pod: &Key) -> bool {
        self.serving.contains(pod)
    }

    #[cfg(test)]
    pub(super) fn services_is_empty(&self) -> bool {
        self.services.is_empty() && self.slices.is_empty() && self.serving.is_empty()
    }

    pub(super) fn node_count(&self) -> usize {
        self.nodes.len()
    }

    /// The whole state.
    pub(super) fn all(&self) -> Vec<Item> {
        let nodes = self.nodes.values().cloned().map(Item::Node);
        let services = self.services.values().filter_map(Composed::whole).map(Item::Service);
        let name_rules = (!self.name_rules.is_empty()).then(|| self.all_name_rules());
        nodes.chain(services).chain(name_rules).collect()
    }

    fn all_name_rules(&self) -> Item {
        let rules = self.name_rules.values().flatten();
        let rule = |(key, text): (&String, &String)| NameRule { key: key.clone(), text: text.clone() };
        Item::NameRules(NameRules { rules: rules.map(rule).collect() })
    }

    /// Most are not about names.
    pub(super) fn config_map(&mut self, change: &ObjectChange) -> Option<Item> {
        let key = change.key();
        if !CONFIG_MAPS.contains(&(key.0.as_str(), key.1.as_str())) {
            return None;
        }
        let data =
            change.current.as_ref().and_then(decode::<k8s_openapi::api::core::v1::ConfigMap>).and_then(|map| map.data);
        let before = match data.clone() {
            Some(data) => self.name_rules.insert(key, data),
            None => self.name_rules.remove(&key),
        };
        (before != data).then(|| self.all_name_rules())
    }

    /// A service with all its endpoints.
    pub(super) fn whole_service(&self, name: &ServiceName) -> Option<NetworkService> {
        self.services.get(&(name.namespace.clone(), name.name.clone()))?.whole()
    }

    pub(super) fn node(&mut self, change: &ObjectChange) -> Option<Item> {
        let Some(node) = change.current.as_ref().and_then(|at| at.object.node()) else {
            return self.nodes.remove(&*change.object.name).map(|node| Item::NodeRemoved(node.name));
        };
        let keys = change.current.as_ref().and_then(|at| at.object.meta().annotations.get(WIREGUARD_KEYS)).cloned();
        let node = network_node(&change.object.name, node, keys.unwrap_or_default());
        let known = self.nodes.insert(node.name.clone(), node.clone());
        // Who joins changes several times before it has addresses for pods. Until then nobody has a use for it, and there may be thousands.
        let is_of_use = |node: &NetworkNode| !(node.pod_cidr.is_empty() && node.pod_cidr_v6.is_empty());
        let is_news = known.as_ref() != Some(&node) && (is_of_use(&node) || known.as_ref().is_some_and(is_of_use));
        is_news.then_some(Item::Node(node))
    }

    pub(super) fn service(&mut self, change: &ObjectChange) -> Option<Item> {
        let key = change.key();
        let service = change.current.as_ref().and_then(|at| {
            let facts = at.object.service()?;
            Some(exposure::add(network_service(&key, &facts.spec)?, at.object.meta(), facts))
        });
        let composed = self.services.entry(key.clone()).or_default();
        let before = std::mem::replace(&mut composed.service, service);
        let item = if before == composed.service {
            None
        } else {
            composed.whole().map(Item::Service).or_else(|| before?.name.map(Item::ServiceRemoved))
        };
        self.forget_if_empty(&key);
        item
    }

    /// At most two services change: the one that the slice belonged to, and the one that it belongs to. Gives the pods that were or are in
    /// it, too.
    pub(super) fn slice(&mut self, change: &ObjectChange) -> (Vec<Item>, BTreeSet<Key>) {
        let key = change.key();
        let current = change.current.as_ref().map(|at| &at.object);
        let after = current.and_then(read_slice).unwrap_or_default();
        let before = self.slices.remove(&key).as_ref().and_then(read_slice).unwrap_or_default();
        self.count_serving(&before, &after);
        let services: BTreeSet<&Key> = before.service.iter().chain(&after.service).collect();
        let item = |service: &Key| self.endpoints(service, before.part_of(service), after.part_of(service));
        let items = services.into_iter().filter_map(item).collect();
        self.slices.extend(current.filter(|_| after.service.is_some()).map(|slice| (key, slice.clone())));
        (items, before.pods.into_iter().chain(after.pods).collect())
    }

    fn count_serving(&mut self, before: &Slice, after: &Slice) {
        for pod in &after.pods {
            self.serving.add(pod);
        }
        for pod in &before.pods {
            self.serving.remove(pod);
        }
    }

    /// One slice of the service has changed.
    fn endpoints(&mut self, key: &Key, before: &SliceEndpoints, after: &SliceEndpoints) -> Option<Item> {
        let composed = self.services.entry(key.clone()).or_default();
        let is_local = composed.service.as_ref().is_some_and(is_local);
        let changed = composed.endpoints.replace(before, after, is_local);
        let item = composed.service.as_ref().and_then(|service| endpoints_change(service, changed));
        self.forget_if_empty(key);
        item
    }

    fn forget_if_empty(&mut self, key: &Key) {
        if self.services.get(key).is_some_and(|composed| composed.service.is_none() && composed.endpoints.is_empty()) {
            self.services.remove(key);
        }
    }
}

/// Whether somebody is led to endpoints of the same node only.
fn is_local(service: &NetworkService) -> bool {
    service.internal_local || service.external_local
}

/// What of it the nodes are told.
fn endpoints_change(service: &NetworkService, mut change: EndpointsChange) -> Option<Item> {
    let has = |changed: &PortEndpoints| {
        service.ports.iter().any(|port| (&port.name, &port.protocol) == (&changed.name, &changed.protocol))
    };
    change.ports.retain(has);
    change.names_added.retain(|name| is_told(service, name));
    change.names_removed.retain(|name| is_told(service, name));
    if change == EndpointsChange::default() {
        return None;
    }
    Some(Item::Endpoints(EndpointsChange { service: service.name.clone(), ..change }))
}

/// Whether nodes need the name. Endpoints behind an address are called by their own ones, which their ports tell, unless they have
/// a host name.
fn is_told(service: &NetworkService, name: &EndpointName) -> bool {
    let has_address = !(service.cluster_ip.is_empty() && service.cluster_ip_v6.is_empty());
    service.external_name.is_empty() && (!has_address || !name.hostname.is_empty())
}

pub(super) fn decode<T: DeserializeOwned>(at: &Stored) -> Option<T> {
    let meta = at.object.meta();
    let report =
        |error: &_| tracing::error!(kind = meta.kind, name = meta.name, %error, "a stored object cannot be decoded");
    at.object.decode().inspect_err(report).ok()
}

fn network_node(name: &str, node: &NodeFacts, keys: String) -> NetworkNode {
    NetworkNode {
        name: name.to_owned(),
        address: node.internal_ip.clone().unwrap_or_default(),
        pod_cidr: pod_cidr(node, Family::V4),
        wireguard_keys: Some(keys),
        pod_cidr_v6: pod_cidr(node, Family::V6),
        zone: node.zone.clone().unwrap_or_default(),
        external_addresses: node.external_ips.to_vec(),
    }
}

fn pod_cidr(node: &NodeFacts, family: Family) -> String {
    node.pod_cidr(family).map(|range| range.to_string()).unwrap_or_default()
}

/// A Service that is only a name elsewhere is none for the nodes.
fn network_service((namespace, name): &Key, spec: &ServiceSpec) -> Option<NetworkService> {
    if spec.type_.as_deref() == Some("ExternalName") {
        let name = Some(ServiceName { namespace: namespace.clone(), name: name.clone() });
        let external_name = spec.external_name.clone().unwrap_or_default();
        return Some(NetworkService { name, external_name, ..NetworkService::default() });
    }
    let port = |port: &k8s_openapi::api::core::v1::ServicePort| NetworkPort {
        name: port.name.clone().unwrap_or_default(),
        protocol: port.protocol.clone().unwrap_or_else(|| "TCP".to_owned()),
        port: number(Some(port.port)),
        node_port: number(port.node_port),
        ..NetworkPort::default()
    };
    Some(NetworkService {
        name: Some(ServiceName { namespace: namespace.clone(), name: name.clone() }),
        cluster_ip: cluster_ip(spec, Family::V4),
        cluster_ip_v6: cluster_ip(spec, Family::V6),
        ipv6_first: spec.cluster_ip.as_deref().map(Family::of_text) == Some(Family::V6),
        ports: spec.ports.iter().flatten().map(port).collect(),
        affinity_seconds: affinity_seconds(spec),
        ..NetworkService::default()
    })
}

fn cluster_ip(spec: &ServiceSpec, family: Family) -> String {
    let mut all = spec.cluster_ip.iter().chain(spec.cluster_ips.iter().flatten()).filter(|address| *address != "None");
    all.find(|address| Family::of_text(address) == family).cloned().unwrap_or_default()
}

fn affinity_seconds(spec: &ServiceSpec) -> u32 {
    if spec.session_affinity.as_deref() != Some("ClientIP") {
        return 0;
    }
    let client_ip = spec.session_affinity_config.as_ref().and_then(|config| config.client_ip.as_ref());
    client_ip.and_then(|config| config.timeout_seconds).map_or(AFFINITY_SECONDS, |seconds| number(Some(seconds)))
}

/// `None` if nodes are to hear nothing of it.
fn read_slice(slice: &Object) -> Option<Slice> {
    let (meta, facts) = (slice.meta(), slice.endpoint_slice()?);
    let namespace = meta.namespace.clone().unwrap_or_default();
    let service = meta.labels.get(SERVICE_NAME).map(|name| (namespace.clone(), name.clone()));
    if service.is_none() || Family::named(&facts.address_type).is_none() {
        return None;
    }
    let ready: Vec<EndpointFacts<'_>> = facts.endpoints().filter(|endpoint| endpoint.is_ready).collect();
    let leaving: Vec<EndpointFacts<'_>> = facts.endpoints().filter(|endpoint| endpoint.is_leaving).collect();
    let names = ready.iter().map(|endpoint| (endpoint.address.to_owned(), endpoint.hostname.to_owned()));
    let hints = ready.iter().flat_map(endpoints::hints).collect();
    let mut part = SliceEndpoints { names: names.collect(), hints, ..SliceEndpoints::default() };
    for port in &facts.ports {
        let name = port.name.clone().unwrap_or_default();
        let protocol = port.protocol.clone().unwrap_or_else(|| "TCP".to_owned());
        let at_port = |endpoint: &EndpointFacts<'_>| (endpoint.address.to_owned(), number(port.port));
        let key = (name, protocol);
        if !leaving.is_empty() {
            part.leaving.entry(key.clone()).or_default().extend(leaving.iter().map(at_port));
        }
        part.ports.entry(key).or_default().extend(ready.iter().map(at_port));
    }
    let pods = ready.iter().filter_map(|endpoint| pod_behind(endpoint, &namespace)).collect();
    Some(Slice { service, part, pods })
}

fn pod_behind(endpoint: &EndpointFacts<'_>, namespace: &str) -> Option<Key> {
    let namespace = if endpoint.namespace.is_empty() { namespace } else { endpoint.namespace };
    let is_named = endpoint.is_pod && !endpoint.name.is_empty();
    is_named.then(|| (namespace.to_owned(), endpoint.name.to_owned()))
}

fn number(value: Option<i32>) -> u32 {
    value.and_then(|value| u32::try_from(value).ok()).unwrap_or(0)
}
