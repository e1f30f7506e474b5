//! Manages the Services of Gateways that cannot share all their ports with others. Each Service port forwards to a
//! dedicated port on the proxy pods. If the node ports are free, the nodes forward there too; otherwise the Gateway is
//! reachable only at the Service's cluster IP.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use xebec_gateway::ports::{Exposure, GATEWAY_ANNOTATION, NAMESPACE, Port, TargetPort};
use xebec_gateway::{Transport, ports};

use crate::action::Action;
use crate::network::proxy;
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry};

/// The first dedicated pod port. Lower ports are reserved for the proxy's shared listeners.
const FIRST_POD_PORT: u16 = 10_000;

/// Returns the reference to a Gateway's Service.
pub(super) fn reference(gateway: &Entry) -> ObjectRef {
    ObjectRef::new(Resource::SERVICES, NAMESPACE, &ports::service_name(&gateway.meta().uid))
}

/// Returns the proxy pod ports that a Gateway's Service targets; empty for any other Service.
pub(super) fn target_ports(service: &Entry) -> Vec<TargetPort> {
    service.object.service().map(|info| ports::target_ports(service.meta(), &info.spec)).unwrap_or_default()
}

/// Creates and updates the Services that Gateways need, and deletes those that are no longer needed.
pub(super) fn reconcile_services(
    state: &ClusterState,
    gateways: &BTreeMap<&ObjectRef, (&Entry, Exposure)>,
) -> Vec<Action> {
    let current: Vec<(&Entry, Vec<TargetPort>)> = state
        .in_namespace(Resource::SERVICES, NAMESPACE)
        .map(|service| (service, target_ports(service)))
        .filter(|(_, targets)| !targets.is_empty())
        .collect();
    let mut taken: BTreeSet<u16> =
        current.iter().flat_map(|(_, targets)| targets).map(|target| target.pod_port).collect();
    let (mut actions, mut needed, policy) = (Vec::new(), BTreeSet::new(), proxy::ip_family_policy(state));
    for (gateway, reach) in gateways.values().filter(|(_, reach)| !reach.own.is_empty()) {
        let service = reference(gateway);
        let targets = current.iter().find(|(entry, _)| entry.reference == service);
        let ports = ports(reach, targets.map_or(&[][..], |(_, targets)| targets.as_slice()), &mut taken);
        actions.extend(match targets {
            None => Some(create(&service, gateway, reach, &ports, policy)),
            Some((entry, targets)) => update(entry, reach, targets, &ports, policy),
        });
        needed.insert(service);
    }
    let unused = current.iter().filter(|(entry, _)| !needed.contains(&entry.reference));
    actions.extend(unused.filter_map(|(entry, _)| remove(entry)));
    actions
}

/// Assigns a pod port to each of the Gateway's ports: the current one, or else a free one.
fn ports(reach: &Exposure, current: &[TargetPort], taken: &mut BTreeSet<u16>) -> BTreeMap<Port, u16> {
    let assigned = |port: Port| current.iter().find(|target| target.port == port).map(|target| target.pod_port);
    let mut pod_port = |port: Port| {
        let chosen = assigned(port).or_else(|| (FIRST_POD_PORT..=u16::MAX).find(|port| !taken.contains(port)))?;
        taken.insert(chosen);
        Some((port, chosen))
    };
    reach.own.iter().filter_map(|port| pod_port(*port)).collect()
}

fn create(service: &ObjectRef, gateway: &Entry, reach: &Exposure, ports: &BTreeMap<Port, u16>, policy: &str) -> Action {
    let gateway_name = format!("{}/{}", gateway.reference.namespace, gateway.reference.name);
    let mut spec = json!({
        "type": service_type(reach), "selector": proxy::labels(), "ports": service_ports(ports), "ipFamilyPolicy": policy,
    });
    if reach.obstacle.is_none() {
        // Every node runs a proxy, and the proxy must see the client's source IP.
        spec["externalTrafficPolicy"] = json!("Local");
        spec["allocateLoadBalancerNodePorts"] = json!(false);
    }
    let metadata =
        json!({"name": &*service.name, "namespace": NAMESPACE, "annotations": {GATEWAY_ANNOTATION: gateway_name}});
    let object = json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec});
    Action::Create { resource: Resource::SERVICES, namespace: NAMESPACE.to_owned(), object }
}

fn update(
    service: &Entry,
    reach: &Exposure,
    current: &[TargetPort],
    ports: &BTreeMap<Port, u16>,
    policy: &str,
) -> Option<Action> {
    let spec = service.object.service().map(|info| &info.spec);
    if spec.and_then(|spec| spec.type_.as_deref()) != Some(service_type(reach)) {
        // The next reconcile recreates it.
        return remove(service);
    }
    let current: BTreeMap<Port, u16> = current.iter().map(|target| (target.port, target.pod_port)).collect();
    let is_current = current == *ports && spec.and_then(|spec| spec.ip_family_policy.as_deref()) == Some(policy);
    let patch = json!({"spec": {"ports": service_ports(ports), "ipFamilyPolicy": policy}});
    (!is_current).then(|| Action::Patch { target: service.exact_target(), status: false, patch })
}

fn service_type(reach: &Exposure) -> &'static str {
    if reach.obstacle.is_none() { "LoadBalancer" } else { "ClusterIP" }
}

fn service_ports(ports: &BTreeMap<Port, u16>) -> Value {
    let port = |(Port { number, transport }, pod_port): (&Port, &u16)| {
        let name = match transport {
            Transport::Tcp => format!("port-{number}"),
            Transport::Udp => format!("udp-{number}"),
        };
        json!({"name": name, "port": number, "targetPort": pod_port, "protocol": transport.name()})
    };
    ports.iter().map(port).collect()
}

fn remove(service: &Entry) -> Option<Action> {
    let delete = Action::Delete { target: service.uid_target(), grace_seconds: None, propagation: None };
    (!service.is_deleting()).then_some(delete)
}
