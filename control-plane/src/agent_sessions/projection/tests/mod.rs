//! Tests of the projection: which updates each node receives when objects change.

use std::collections::BTreeMap;

use expect_test::{Expect, expect};
use serde_json::{Value, json};
use xebec_model::Object;
use xebec_proto::v1::{Endpoint, EndpointName, NameRule, NetworkPolicy, PolicyRule, PortEndpoints};

use super::*;

mod agent;
mod device_claims;
mod dual_stack;
mod endpoints;
mod pods;
mod policies;
mod settings;
mod trust_bundles;
mod volumes;

/// A fake [`Lookup`] with the names and revisions of existing objects.
#[derive(Default)]
struct FakeLookup(BTreeMap<String, u64>);

impl Lookup for FakeLookup {
    fn reference(&self, key: &RefKey) -> Option<(u64, Bytes)> {
        self.0.get(&key.name).map(|revision| (*revision, Bytes::from_static(b"{}")))
    }

    fn volume(&self, node: &str, claim: &RefKey) -> Option<ClaimedVolume> {
        self.0.get(&claim.name).map(|_| ClaimedVolume {
            claim: claim.name.clone(),
            refusal: format!("asked for {node}"),
            ..ClaimedVolume::default()
        })
    }

    fn node(&self, name: &str) -> Option<Object> {
        Object::from_value(json!({"metadata": {"name": name, "labels": {"host": name}}})).ok()
    }

    fn handler(&self, class: &str) -> Option<String> {
        self.0.get(class).map(|revision| format!("{class}-{revision}"))
    }
}

struct Applied(u64);

impl Acknowledged for Applied {
    fn by_all(&self, generation: u64) -> bool {
        self.0 >= generation
    }
}

struct Scenario {
    projection: Projection,
    store: FakeLookup,
    revision: u64,
}

fn scenario() -> Scenario {
    Scenario { projection: Projection::default(), store: FakeLookup::default(), revision: 0 }
}

impl Scenario {
    fn put_at(&mut self, now: Millis, value: Value) -> Vec<Outgoing> {
        self.revision += 1;
        let object = Object::from_value(value).unwrap();
        let meta = object.meta().clone();
        let built_in = xebec_kinds::kinds::find_api_version(&meta.api_version, &meta.kind);
        let resource = built_in.map_or(Resource::CLUSTER_POLICIES, Resource::from);
        let change = ObjectChange {
            object: ObjectRef::new(resource, meta.namespace.as_deref().unwrap_or_default(), &meta.name),
            current: Some(Stored { object, revision: self.revision }),
            revision: self.revision,
        };
        self.projection.apply(&change, now, &self.store)
    }

    fn put(&mut self, value: Value, expect: Expect) {
        let outgoing = self.put_at(0, value);
        expect.assert_eq(&lines(&outgoing));
    }

    fn delete_at(&mut self, now: Millis, resource: Resource, name: &str) -> Vec<Outgoing> {
        self.revision += 1;
        let namespace = if resource == Resource::CLUSTER_POLICIES { "" } else { "shop" };
        let object = ObjectRef::new(resource, namespace, name);
        let change = ObjectChange { object, current: None, revision: self.revision };
        self.projection.apply(&change, now, &self.store)
    }

    fn delete(&mut self, resource: Resource, name: &str, expect: Expect) {
        let outgoing = self.delete_at(0, resource, name);
        expect.assert_eq(&lines(&outgoing));
    }

    fn release(&mut self, now: Millis, applied: u64, expect: Expect) {
        let outgoing = self.projection.release(now, &Applied(applied), &self.store);
        expect.assert_eq(&lines(&outgoing));
    }
}

fn lines(outgoing: &[Outgoing]) -> String {
    let line = |outgoing: &Outgoing| {
        let to = match &outgoing.to {
            Recipient::One(node) => node.as_str(),
            Recipient::All => "all",
        };
        format!("{to}: {}\n", describe(&outgoing.message))
    };
    outgoing.iter().map(line).collect()
}

fn describe(message: &Message) -> String {
    match message {
        Message::PodAssigned(assigned) => {
            let pod: Value = serde_json::from_slice(&assigned.pod_json).unwrap();
            let references: Vec<String> =
                assigned.references.iter().map(|r| format!("{} {}@{}", r.kind, r.name, r.revision)).collect();
            let terminating = if pod["metadata"]["deletionTimestamp"].is_null() { "" } else { " terminating" };
            let volumes: String =
                assigned.volumes.iter().map(|volume| format!(" with {} {}", volume.claim, volume.refusal)).collect();
            let handler = assigned.runtime_handler.iter().map(|handler| format!(" in {handler}")).collect::<String>();
            let claims: String = assigned.device_claims.iter().map(claim).collect();
            let (name, revision) = (&pod["metadata"]["name"], assigned.revision);
            let mismatch = if assigned.means_other_nodes { " for other nodes" } else { "" };
            format!("assigned {name}@{revision}{terminating} {references:?}{volumes}{handler}{claims}{mismatch}")
        }
        Message::PodRemoved(removed) => format!("removed {} {}", removed.name, removed.uid),
        Message::ReferenceChanged(changed) => {
            let reference = changed.reference.as_ref().unwrap();
            format!("{} {}@{} {} bytes", reference.kind, reference.name, reference.revision, reference.json.len())
        }
        Message::NetworkChange(change) => format!("network {} {}", change.generation, item(change)),
        Message::RemoveVolume(volume) => format!("remove volume {}", volume.name),
        Message::StorageDrivers(drivers) => format!("{} storage drivers", drivers.drivers_json.len()),
        Message::SyncComplete(complete) => format!("sync complete {}", complete.revision),
        other => format!("{other:?}"),
    }
}

fn claim(claim: &DeviceClaim) -> String {
    let DeviceClaim { name, uid, owner_uid, allocated, drivers, reserved } = claim;
    let allocation = if *allocated { format!(" from {drivers:?}") } else { " without devices".to_owned() };
    let owner = if owner_uid.is_empty() { String::new() } else { format!(" of {owner_uid}") };
    format!(" claims {name} {uid}{owner}{allocation}{}", if *reserved { ", reserved" } else { "" })
}

fn item(change: &NetworkChange) -> String {
    match change.change.as_ref().unwrap() {
        NetworkItem::Node(node) => {
            let keys = node.wireguard_keys.as_deref().filter(|keys| !keys.is_empty());
            let keys = keys.map(|keys| format!(" keys {keys}")).unwrap_or_default();
            format!("node {} {} {}{}{keys}", node.name, node.address, node.pod_cidr, and_ipv6(&node.pod_cidr_v6))
        }
        NetworkItem::NodeRemoved(name) => format!("node {name} removed"),
        NetworkItem::Service(service) => {
            let port = |port: &xebec_proto::v1::NetworkPort| {
                let ready = port.endpoints.iter().map(|e| format!("{}:{}", e.address, e.port));
                let leaving = port.leaving.iter().map(|e| format!("{}:{} leaving", e.address, e.port));
                format!("{}/{} {}", port.port, port.protocol, ready.chain(leaving).collect::<Vec<_>>().join(","))
            };
            let ports: Vec<String> = service.ports.iter().map(port).collect();
            let (sticky, names) = (service.affinity_seconds, named(' ', &service.names));
            let (name, external_name) = (&service.name.as_ref().unwrap().name, &service.external_name);
            let left = if service.left_to_others { " left to others" } else { "" };
            let addresses = service.cluster_ip.clone() + &and_ipv6(&service.cluster_ip_v6);
            format!("service {name} {addresses}{external_name} sticky {sticky} {ports:?}{names}{left}")
        }
        NetworkItem::Endpoints(change) => {
            let signed = |sign: char, endpoints: &[Endpoint]| {
                endpoints.iter().map(|e| format!(" {sign}{}:{}", e.address, e.port)).collect::<String>()
            };
            let port = |port: &PortEndpoints| {
                let leaving = signed('+', &port.leaving_added) + &signed('-', &port.leaving_removed);
                let leaving = if leaving.is_empty() { leaving } else { format!(" leaving{leaving}") };
                let ready = signed('+', &port.added) + &signed('-', &port.removed);
                format!(" {}/{}{ready}{leaving}", port.name, port.protocol)
            };
            let ports: String = change.ports.iter().map(port).collect();
            let names = named('+', &change.names_added) + &named('-', &change.names_removed);
            format!("endpoints of {}{ports}{names}", change.service.as_ref().unwrap().name)
        }
        NetworkItem::NameRules(rules) => {
            let rule = |rule: &NameRule| format!(" {}={:?}", rule.key, rule.text);
            format!("name rules{}", rules.rules.iter().map(rule).collect::<String>())
        }
        NetworkItem::ServiceRemoved(name) => format!("service {} removed", name.name),
        NetworkItem::Policy(policy) => describe_policy(policy),
        NetworkItem::ClusterPolicy(cluster) => {
            let tier = if cluster.baseline { "baseline" } else { "admin" };
            format!("{tier} {} {}", cluster.priority, describe_policy(cluster.policy.as_ref().unwrap()))
        }
        NetworkItem::PolicyRemoved(name) => format!("policy {} removed", name.name),
        NetworkItem::PolicyPods(change) | NetworkItem::ClusterPolicyPods(change) => {
            let added: Vec<&str> = change.added.iter().map(|pod| pod.uid.as_str()).collect();
            format!("policy {} for {added:?} not {:?}", change.policy.as_ref().unwrap().name, change.removed)
        }
        NetworkItem::PolicyPeers(change) | NetworkItem::ClusterPolicyPeers(change) => {
            let (added, removed) = (&change.added, &change.removed);
            format!("peers of {} {} +{added:?} -{removed:?}", change.policy.as_ref().unwrap().name, change.rule)
        }
        NetworkItem::Announced(announced) => format!("announced {:?}", announced.addresses),
        NetworkItem::Settings(settings) => {
            let services: String = settings.service_cidrs.iter().map(|range| format!(" services {range}")).collect();
            format!("settings {:?}{services}", settings.encryption)
        }
        NetworkItem::SnapshotComplete(_) => "snapshot complete".to_owned(),
    }
}

fn describe_policy(policy: &NetworkPolicy) -> String {
    let pods: Vec<&str> = policy.pods.iter().map(|pod| pod.uid.as_str()).collect();
    let peers = |rules: &[PolicyRule]| rules.iter().map(|rule| rule.addresses.join(",")).collect::<Vec<_>>();
    let (from, to) = (peers(&policy.ingress_rules), peers(&policy.egress_rules));
    format!("policy {} for {pods:?} from {from:?} to {to:?}", policy.name.as_ref().unwrap().name)
}

/// Formats the IPv6 address of a dual-stack object, if there is one.
fn and_ipv6(second: &str) -> String {
    if second.is_empty() { String::new() } else { format!(" and {second}") }
}

fn named(sign: char, names: &[EndpointName]) -> String {
    names.iter().map(|name| format!(" {sign}{:?}={}", name.hostname, name.address)).collect()
}

fn pod(name: &str, node: &str, uid: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": "shop", "uid": uid},
        "spec": {"nodeName": node, "containers": [{"name": "c", "envFrom": [{"configMapRef": {"name": "settings"}}]}],
            "volumes": [{"name": "v", "secret": {"secretName": "key"}}]}})
}

fn with(mut value: Value, pointer: &str, new: Value) -> Value {
    let (parent, field) = pointer.rsplit_once('/').unwrap();
    value.pointer_mut(parent).unwrap()[field] = new;
    value
}

fn slice(pods: &[(&str, bool)]) -> Value {
    let endpoint = |(index, (pod, ready)): (usize, &(&str, bool))| {
        json!({"addresses": [format!("10.42.0.{}", index + 2)], "conditions": {"ready": ready},
            "targetRef": {"kind": "Pod", "name": pod, "namespace": "shop"}})
    };
    let endpoints: Vec<Value> = pods.iter().enumerate().map(endpoint).collect();
    json!({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4", "endpoints": endpoints,
        "metadata": {"name": "till-1", "namespace": "shop", "labels": {"kubernetes.io/service-name": "till"}},
        "ports": [{"name": "http", "protocol": "TCP", "port": 8080}]})
}

fn service() -> Value {
    json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "till", "namespace": "shop"},
        "spec": {"clusterIP": "10.43.0.9", "sessionAffinity": "ClientIP",
            "ports": [{"name": "http", "port": 80, "protocol": "TCP"}]}})
}

#[test]
fn assignment_flags_a_pod_whose_selector_excludes_the_node() {
    let mut scenario = scenario();
    let selecting = |name: &str| with(pod(name, "n1", name), "/spec/nodeSelector", json!({"host": name}));
    scenario.put(
        selecting("n1"),
        expect![[r#"
        n1: assigned "n1"@1 []
    "#]],
    );
    scenario.put(
        selecting("n2"),
        expect![[r#"
        n1: assigned "n2"@2 [] for other nodes
    "#]],
    );
}

#[test]
fn full_sync_sends_pods_then_network_then_completion() {
    let mut scenario = scenario();
    scenario.put_at(0, pod("a", "n1", "u1"));
    scenario.put_at(0, pod("b", "n2", "u2"));
    scenario.put_at(0, service());
    scenario.put_at(
        0,
        json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"}, "spec": {"podCIDR": "10.42.1.0/24"},
            "status": {"addresses": [{"type": "Hostname", "address": "n1"}, {"type": "InternalIP", "address": "192.0.2.1"}]}}),
    );
    scenario.projection.advance(9);
    let messages = scenario.projection.sync("n1", &scenario.store);
    let text: String = messages.iter().map(|message| describe(message) + "\n").collect();
    expect![[r#"
        0 storage drivers
        assigned "a"@1 []
        network 9 node n1 192.0.2.1 10.42.1.0/24
        network 9 service till 10.43.0.9 sticky 10800 ["80/TCP "]
        network 9 settings ""
        network 9 announced []
        network 9 snapshot complete
        sync complete 9
    "#]]
    .assert_eq(&text);
}

/// A resource is identified by group and plural, so a same-named object of another group must have no effect.
#[test]
fn same_named_resources_of_other_groups_are_ignored() {
    let mut scenario = scenario();
    scenario.put_at(0, pod("a", "n1", "u1"));
    scenario.put_at(0, service());
    scenario.put_at(0, slice(&[("a", true)]));
    let before = scenario.projection.sync("n1", &scenario.store);
    let core = ["pods", "nodes", "services", "secrets", "configmaps", "endpointslices"];
    for (plural, name) in
        core.into_iter().flat_map(|plural| ["a", "n1", "till", "till-1", "key", "settings"].map(|n| (plural, n)))
    {
        let object = ObjectRef::new(Resource { group: "mesh.example", plural }, "shop", name);
        let current = Object::from_value(with(pod(name, "n2", "u9"), "/apiVersion", json!("mesh.example/v1"))).unwrap();
        for current in [Some(Stored { object: current, revision: 3 }), None] {
            let change = ObjectChange { object: object.clone(), current, revision: 3 };
            assert_eq!(scenario.projection.apply(&change, 0, &scenario.store), [], "{object}");
        }
    }
    assert_eq!(scenario.projection.sync("n1", &scenario.store), before);
}
