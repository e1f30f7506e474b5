//! Nodes, Services and endpoints, in the form that nodes need for their proxy rules and DNS.
//!
//! A Service's state combines the Service and its EndpointSlices. A change of the Service sends the whole state; a
//! change of a slice sends only the added and removed endpoints.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::ServiceSpec;
use serde::de::DeserializeOwned;
use xebec_corefile::CONFIG_MAPS;
use xebec_model::Object;
use xebec_model::networking::endpoint_slice::EndpointInfo;
use xebec_model::networking::family::Family;
use xebec_model::node::{NodeInfo, WIREGUARD_KEYS};
use xebec_proto::v1::network_change::Change as Item;
use xebec_proto::v1::{
    EndpointName, EndpointsChange, NameRule, NameRules, NetworkNode, NetworkPort, NetworkService, PortEndpoints,
    ServiceName,
};

use super::counts::Counts;
use super::endpoints::{self, EMPTY_SLICE, Endpoints, SliceEndpoints};
use super::{ObjectChange, Stored, exposure};

const SERVICE_NAME: &str = "kubernetes.io/service-name";
/// The Kubernetes default timeout of ClientIP session affinity.
const DEFAULT_AFFINITY_SECONDS: u32 = 10_800;

/// Namespace and name.
type Key = (String, String);

/// A slice's Service, its endpoints, and the pods behind them.
#[derive(Default)]
struct Slice {
    service: Option<Key>,
    endpoints: SliceEndpoints,
    pods: BTreeSet<Key>,
}

impl Slice {
    /// Returns the endpoints that the slice contributes to `service`.
    fn endpoints_for(&self, service: &Key) -> &SliceEndpoints {
        if self.service.as_ref() == Some(service) { &self.endpoints } else { &EMPTY_SLICE }
    }
}

#[derive(Default)]
struct ServiceState {
    /// Everything except endpoints. `None` if the Service does not exist.
    service: Option<NetworkService>,
    endpoints: Endpoints,
}

impl ServiceState {
    fn with_endpoints(&self) -> Option<NetworkService> {
        let mut service = self.service.clone()?;
        let sends_fallback = needs_fallback(&service);
        for port in &mut service.ports {
            [port.endpoints, port.leaving] =
                self.endpoints.for_port(&(port.name.clone(), port.protocol.clone()), sends_fallback);
        }
        service.names = self.endpoints.names().filter(|name| is_name_needed(&service, name)).collect();
        service.hints = self.endpoints.hints().collect();
        Some(service)
    }
}

#[derive(Default)]
pub(super) struct Network {
    nodes: BTreeMap<String, NetworkNode>,
    services: BTreeMap<Key, ServiceState>,
    /// Slices that belong to a Service. Their contents are read from the objects on demand, not stored twice.
    slices: BTreeMap<Key, Object>,
    /// Counts the slices in which each pod is a ready endpoint.
    serving: Counts<Key>,
    /// Custom DNS rules, by ConfigMap.
    dns_rules: BTreeMap<Key, BTreeMap<String, String>>,
}

impl Network {
    /// Whether the pod receives traffic through any Service.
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

    /// Returns the full state.
    pub(super) fn all(&self) -> Vec<Item> {
        let nodes = self.nodes.values().cloned().map(Item::Node);
        let services = self.services.values().filter_map(ServiceState::with_endpoints).map(Item::Service);
        let dns_rules = (!self.dns_rules.is_empty()).then(|| self.dns_rules_item());
        nodes.chain(services).chain(dns_rules).collect()
    }

    fn dns_rules_item(&self) -> Item {
        let rules = self.dns_rules.values().flatten();
        let rule = |(key, text): (&String, &String)| NameRule { key: key.clone(), text: text.clone() };
        Item::NameRules(NameRules { rules: rules.map(rule).collect() })
    }

    /// Ignores all ConfigMaps except those with DNS rules.
    pub(super) fn config_map(&mut self, change: &ObjectChange) -> Option<Item> {
        let key = change.key();
        if !CONFIG_MAPS.contains(&(key.0.as_str(), key.1.as_str())) {
            return None;
        }
        let data =
            change.current.as_ref().and_then(decode::<k8s_openapi::api::core::v1::ConfigMap>).and_then(|map| map.data);
        let before = match data.clone() {
            Some(data) => self.dns_rules.insert(key, data),
            None => self.dns_rules.remove(&key),
        };
        (before != data).then(|| self.dns_rules_item())
    }

    /// Returns a Service with all its endpoints.
    pub(super) fn whole_service(&self, name: &ServiceName) -> Option<NetworkService> {
        self.services.get(&(name.namespace.clone(), name.name.clone()))?.with_endpoints()
    }

    pub(super) fn node(&mut self, change: &ObjectChange) -> Option<Item> {
        let Some(node) = change.current.as_ref().and_then(|stored| stored.object.node()) else {
            return self.nodes.remove(&*change.object.name).map(|node| Item::NodeRemoved(node.name));
        };
        let keys =
            change.current.as_ref().and_then(|stored| stored.object.meta().annotations.get(WIREGUARD_KEYS)).cloned();
        let node = network_node(&change.object.name, node, keys.unwrap_or_default());
        let known = self.nodes.insert(node.name.clone(), node.clone());
        // A joining node changes several times before it has a pod CIDR. Until then other nodes have no use for it, and
        // thousands may be joining.
        let has_pod_cidr = |node: &NetworkNode| !(node.pod_cidr.is_empty() && node.pod_cidr_v6.is_empty());
        let should_send =
            known.as_ref() != Some(&node) && (has_pod_cidr(&node) || known.as_ref().is_some_and(has_pod_cidr));
        should_send.then_some(Item::Node(node))
    }

    pub(super) fn service(&mut self, change: &ObjectChange) -> Option<Item> {
        let key = change.key();
        let service = change.current.as_ref().and_then(|stored| {
            let info = stored.object.service()?;
            Some(exposure::add(network_service(&key, &info.spec)?, stored.object.meta(), info))
        });
        let state = self.services.entry(key.clone()).or_default();
        let before = std::mem::replace(&mut state.service, service);
        let item = if before == state.service {
            None
        } else {
            state.with_endpoints().map(Item::Service).or_else(|| before?.name.map(Item::ServiceRemoved))
        };
        self.forget_if_empty(&key);
        item
    }

    /// Processes a slice change, which affects at most two Services: the old and the new owner. Also returns the pods
    /// that were or are in the slice.
    pub(super) fn slice(&mut self, change: &ObjectChange) -> (Vec<Item>, BTreeSet<Key>) {
        let key = change.key();
        let current = change.current.as_ref().map(|stored| &stored.object);
        let after = current.and_then(read_slice).unwrap_or_default();
        let before = self.slices.remove(&key).as_ref().and_then(read_slice).unwrap_or_default();
        self.count_serving(&before, &after);
        let services: BTreeSet<&Key> = before.service.iter().chain(&after.service).collect();
        let item = |service: &Key| self.endpoints(service, before.endpoints_for(service), after.endpoints_for(service));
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

    /// Processes the change of one slice of a Service.
    fn endpoints(&mut self, key: &Key, before: &SliceEndpoints, after: &SliceEndpoints) -> Option<Item> {
        let state = self.services.entry(key.clone()).or_default();
        let sends_fallback = state.service.as_ref().is_some_and(needs_fallback);
        let changed = state.endpoints.replace(before, after, sends_fallback);
        let item = state.service.as_ref().and_then(|service| endpoints_change(service, changed));
        self.forget_if_empty(key);
        item
    }

    fn forget_if_empty(&mut self, key: &Key) {
        if self.services.get(key).is_some_and(|state| state.service.is_none() && state.endpoints.is_empty()) {
            self.services.remove(key);
        }
    }
}

/// Whether nodes always get the fallback endpoints: for a node-local traffic policy, and for the masters, whose ports
/// stay reserved while they are down.
fn needs_fallback(service: &NetworkService) -> bool {
    let is_api = service.name.as_ref().is_some_and(|name| is_api_service(&name.namespace, &name.name));
    service.internal_local || service.external_local || is_api
}

fn is_api_service(namespace: &str, name: &str) -> bool {
    (namespace, name) == ("default", "kubernetes")
}

/// Reduces an endpoint change to what nodes need.
fn endpoints_change(service: &NetworkService, mut change: EndpointsChange) -> Option<Item> {
    let has_port = |changed: &PortEndpoints| {
        service.ports.iter().any(|port| (&port.name, &port.protocol) == (&changed.name, &changed.protocol))
    };
    change.ports.retain(has_port);
    change.names_added.retain(|name| is_name_needed(service, name));
    change.names_removed.retain(|name| is_name_needed(service, name));
    if change == EndpointsChange::default() {
        return None;
    }
    Some(Item::Endpoints(EndpointsChange { service: service.name.clone(), ..change }))
}

/// Whether nodes need this DNS entry. For a Service with a cluster IP, endpoints without a host name are named after
/// their address, which nodes already get with the ports.
fn is_name_needed(service: &NetworkService, name: &EndpointName) -> bool {
    let has_address = !(service.cluster_ip.is_empty() && service.cluster_ip_v6.is_empty());
    service.external_name.is_empty() && (!has_address || !name.hostname.is_empty())
}

pub(super) fn decode<T: DeserializeOwned>(stored: &Stored) -> Option<T> {
    let meta = stored.object.meta();
    let report = |error: &_| tracing::error!(kind = meta.kind, name = meta.name, %error, "cannot decode stored object");
    stored.object.decode().inspect_err(report).ok()
}

fn network_node(name: &str, node: &NodeInfo, keys: String) -> NetworkNode {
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

fn pod_cidr(node: &NodeInfo, family: Family) -> String {
    node.pod_cidr(family).map(|range| range.to_string()).unwrap_or_default()
}

/// An ExternalName Service has only a DNS name, and no addresses or ports.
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
    client_ip
        .and_then(|config| config.timeout_seconds)
        .map_or(DEFAULT_AFFINITY_SECONDS, |seconds| number(Some(seconds)))
}

/// Returns `None` if the slice is irrelevant to nodes.
fn read_slice(slice: &Object) -> Option<Slice> {
    let (meta, info) = (slice.meta(), slice.endpoint_slice()?);
    let namespace = meta.namespace.clone().unwrap_or_default();
    let service = meta.labels.get(SERVICE_NAME).map(|name| (namespace.clone(), name.clone()));
    if service.is_none() || Family::from_name(&info.address_type).is_none() {
        return None;
    }
    let ready: Vec<EndpointInfo<'_>> = info.endpoints().filter(|endpoint| endpoint.is_ready).collect();
    let is_api = service.as_ref().is_some_and(|(namespace, name)| is_api_service(namespace, name));
    let terminating: Vec<EndpointInfo<'_>> =
        info.endpoints().filter(|endpoint| endpoint.is_leaving || (is_api && !endpoint.is_ready)).collect();
    let names = ready.iter().map(|endpoint| (endpoint.address.to_owned(), endpoint.hostname.to_owned()));
    let hints = ready.iter().flat_map(endpoints::hints).collect();
    let mut endpoints = SliceEndpoints { names: names.collect(), hints, ..SliceEndpoints::default() };
    for port in &info.ports {
        let name = port.name.clone().unwrap_or_default();
        let protocol = port.protocol.clone().unwrap_or_else(|| "TCP".to_owned());
        let at_port = |endpoint: &EndpointInfo<'_>| (endpoint.address.to_owned(), number(port.port));
        let key = (name, protocol);
        if !terminating.is_empty() {
            endpoints.terminating.entry(key.clone()).or_default().extend(terminating.iter().map(at_port));
        }
        endpoints.ports.entry(key).or_default().extend(ready.iter().map(at_port));
    }
    let pods = ready.iter().filter_map(|endpoint| pod_behind(endpoint, &namespace)).collect();
    Some(Slice { service, endpoints, pods })
}

fn pod_behind(endpoint: &EndpointInfo<'_>, namespace: &str) -> Option<Key> {
    let namespace = if endpoint.namespace.is_empty() { namespace } else { endpoint.namespace };
    let is_named = endpoint.is_pod && !endpoint.name.is_empty();
    is_named.then(|| (namespace.to_owned(), endpoint.name.to_owned()))
}

fn number(value: Option<i32>) -> u32 {
    value.and_then(|value| u32::try_from(value).ok()).unwrap_or(0)
}
