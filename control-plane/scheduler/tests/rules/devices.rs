//! Device allocation for ResourceClaims: which devices pods get, and on which nodes.

use serde_json::{Value, json};
use xebec_model::Object;
use xebec_model::fit::DeviceRequirement;
use xebec_scheduler::{
    Candidate, ChangeEffect, Decision, DeviceClaimant, Devices, Grant, PodDeviceClaim, PodRequirements, Snapshot,
};

use crate::fixtures::{failure_message, node, pod, snapshot};

/// The driver of all test devices.
pub(crate) const DRIVER: &str = "gpu.example.com";

/// Nodes and their devices.
pub(crate) struct Cluster {
    pub(crate) snapshot: Snapshot,
    pub(crate) devices: Devices,
}

/// Returns a reference to a user-created claim in the namespace `shop`.
pub(crate) fn claim_ref(name: &str) -> PodDeviceClaim {
    PodDeviceClaim { claim: ("shop".into(), name.into()), is_own: false }
}

/// Formats an allocation as `request=device` pairs, in order.
fn format_grant(grant: &Grant) -> String {
    let allocation = json!(grant.allocation);
    let results = allocation["devices"]["results"].as_array().cloned().unwrap_or_default();
    let field_of = |result: &Value, field: &str| result[field].as_str().unwrap().to_owned();
    results.iter().map(|result| format!(" {}={}", field_of(result, "request"), field_of(result, "device"))).collect()
}

impl Cluster {
    /// Returns a cluster with these nodes and a class `gpu` that matches all devices.
    pub(crate) fn new(nodes: &[&str]) -> Cluster {
        let nodes: Vec<Object> = nodes.iter().map(|name| node(name, json!({}), json!({}))).collect();
        let mut cluster = Cluster { snapshot: snapshot(&nodes, &[]), devices: Devices::default() };
        cluster.class("gpu", &format!("device.driver == '{DRIVER}'"));
        cluster
    }

    pub(crate) fn class(&mut self, name: &str, selector: &str) {
        let parameters = json!({"driver": DRIVER, "parameters": {"of": name}});
        let spec = json!({"selectors": [{"cel": {"expression": selector}}], "config": [{"opaque": parameters}]});
        let class = object("DeviceClass", name, json!({ "spec": spec }));
        self.devices.apply_class(name, Some(&class)).unwrap();
    }

    /// Applies a slice of a pool; `spec` holds its node selection and devices.
    pub(crate) fn slice(&mut self, name: &str, pool: &str, spec: Value) -> ChangeEffect {
        let mut full_spec = json!({"driver": DRIVER, "pool": {"name": pool, "generation": 1, "resourceSliceCount": 1}});
        crate::fixtures::merge(&mut full_spec, spec);
        self.devices.apply_slice(name, Some(&object("ResourceSlice", name, json!({ "spec": full_spec })))).unwrap()
    }

    /// Applies a claim in the namespace `shop`.
    pub(crate) fn claim(&mut self, name: &str, devices: Value, status: Value) -> ChangeEffect {
        let claim = object("ResourceClaim", name, json!({"spec": {"devices": devices}, "status": status}));
        self.devices.apply_claim(&claim_ref(name).claim, Some(&claim)).unwrap()
    }

    /// Schedules a pod with these claims, after releasing its pending allocations, and asserts the node and devices.
    fn check(&mut self, uid: &str, claims: &[&str], expect: &str) -> Vec<Grant> {
        let claims: Vec<PodDeviceClaim> = claims.iter().map(|name| claim_ref(name)).collect();
        let claimant = DeviceClaimant { uid, claims: &claims };
        self.devices.release_pending(uid, claims.iter().map(|pod_claim| &pod_claim.claim));
        let requirements = match self.devices.search(claimant, &self.snapshot) {
            Ok(requirements) => requirements,
            Err(message) => {
                assert_eq!(message, expect);
                return Vec::new();
            }
        };
        let object = pod(uid, "train", "", json!({}));
        let demand = PodRequirements { devices: requirements.into(), ..PodRequirements::default() };
        let decision =
            self.snapshot.schedule(&[Candidate { demand: &demand, ..Candidate::new(&object).unwrap() }]).remove(0);
        let Decision::Bind { node } = &decision else {
            assert_eq!(failure_message(&decision).split(" preemption: ").next().unwrap(), expect);
            return Vec::new();
        };
        let grants = self.devices.allocate(claimant, self.snapshot.node_by_name(node).unwrap()).unwrap();
        let found: String = grants.iter().map(format_grant).collect();
        assert_eq!(format!("{node}{found}"), expect);
        grants
    }
}

fn object(kind: &str, name: &str, overrides: Value) -> Object {
    let metadata = json!({"name": name, "namespace": "shop", "uid": format!("uid-of-{name}")});
    let mut object = json!({"apiVersion": "resource.k8s.io/v1", "kind": kind, "metadata": metadata});
    crate::fixtures::merge(&mut object, overrides);
    Object::from_value(object).unwrap()
}

fn node_slice(node: &str, devices: &[&str]) -> Value {
    let devices: Vec<Value> = devices.iter().map(|name| json!({ "name": name })).collect();
    json!({"nodeName": node, "devices": devices})
}

fn one_gpu() -> Value {
    json!({"requests": [{"name": "gpu", "exactly": {"deviceClassName": "gpu"}}]})
}

const NONE_LEFT: &str = "0/2 nodes are available: 2 cannot allocate all claims.";

#[test]
fn each_pod_gets_a_device_of_its_own_until_there_are_none() {
    let mut cluster = Cluster::new(&["n1", "n2"]);
    cluster.slice("s1", "n1", node_slice("n1", &["a"]));
    cluster.slice("s2", "n2", node_slice("n2", &["b"]));
    for name in ["one", "two", "three"] {
        cluster.claim(name, one_gpu(), json!({}));
    }
    let mut grants = cluster.check("p1", &["one"], "n1 gpu=a");
    cluster.check("p2", &["two"], "n2 gpu=b");
    cluster.check("p3", &["three"], NONE_LEFT);
    cluster.check("p4", &["one"], "resource claim shop/one is in the process of being allocated");
    // The claim's status shows the device, and later its deallocation.
    let status = json!({"allocation": grants.remove(0).allocation, "reservedFor": [{"uid": "p1"}]});
    assert_eq!(cluster.claim("one", one_gpu(), status), ChangeEffect::None);
    cluster.check("p3", &["three"], NONE_LEFT);
    cluster.check("p4", &["one"], "n1");
    assert_eq!(cluster.claim("one", one_gpu(), json!({})), ChangeEffect::DeviceFree);
    cluster.check("p3", &["three"], "n1 gpu=a");
}

#[test]
fn released_pending_allocation_frees_its_devices() {
    let mut cluster = Cluster::new(&["n1", "n2"]);
    cluster.slice("s1", "n1", node_slice("n1", &["a"]));
    cluster.claim("one", one_gpu(), json!({}));
    cluster.claim("two", one_gpu(), json!({}));
    cluster.check("p1", &["one"], "n1 gpu=a");
    cluster.check("p2", &["two"], NONE_LEFT);
    let one = claim_ref("one").claim;
    assert_eq!(
        cluster.devices.release_pending("p2", [&one].into_iter()),
        ChangeEffect::None,
        "the allocation belongs to another pod"
    );
    assert_eq!(cluster.devices.release_pending("p1", [&one].into_iter()), ChangeEffect::DeviceFree);
    cluster.check("p2", &["two"], "n1 gpu=a");
}

#[test]
fn unsatisfiable_claims_report_the_reason() {
    let mut cluster = Cluster::new(&["n1"]);
    cluster.slice("s1", "n1", node_slice("n1", &["a"]));
    cluster.check("p", &["gone"], "resourceclaim \"gone\" not found");
    let unknown = json!({"requests": [{"name": "x", "exactly": {"deviceClassName": "tpu"}}]});
    cluster.claim("unknown", unknown, json!({}));
    cluster.check("p", &["unknown"], "request x: device class tpu does not exist");
    let sized = json!({"requests": [{"name": "x", "exactly": {"deviceClassName": "gpu", "capacity": {}}}]});
    cluster.claim("sized", sized, json!({}));
    cluster.check("p", &["sized"], "claim shop/sized, request x: asks for capacity, which is not supported");
    cluster.class("odd", &format!("device.attributes['{DRIVER}'].model == 'a100'"));
    cluster.claim("odd", json!({"requests": [{"name": "x", "exactly": {"deviceClassName": "odd"}}]}), json!({}));
    cluster.check("p", &["odd"], "class odd: selector #0: CEL runtime error: no such key: model");
}

#[test]
fn only_the_latest_complete_pool_generation_is_used() {
    let mut cluster = Cluster::new(&["n1"]);
    let none = "0/1 nodes are available: 1 cannot allocate all claims.";
    let generation = |number: u8, slices: u8, device: &str| {
        let mut spec = node_slice("n1", &[device]);
        spec["pool"] = json!({"generation": number, "resourceSliceCount": slices});
        spec
    };
    cluster.claim("one", one_gpu(), json!({}));
    cluster.slice("old", "n1", generation(1, 1, "a"));
    cluster.slice("new-1", "n1", generation(2, 2, "b"));
    cluster.check("p", &["one"], none);
    cluster.slice("new-2", "n1", generation(2, 2, "c"));
    cluster.check("p", &["one"], "n1 gpu=b");
    cluster.slice("new-2", "n1", generation(2, 2, "b"));
    cluster.check("p", &["one"], none);
}

#[test]
fn network_devices_follow_the_slice_node_selection() {
    let mut cluster = Cluster::new(&["n1", "n2"]);
    let hosts = |name: &str| {
        let expression = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": [name]});
        json!({"nodeSelectorTerms": [{"matchExpressions": [expression]}]})
    };
    cluster.slice("rack", "rack", json!({"nodeSelector": hosts("n2"), "devices": [{"name": "a"}]}));
    cluster.claim("one", one_gpu(), json!({}));
    let grants = cluster.check("p", &["one"], "n2 gpu=a");
    assert_eq!(json!(grants[0].allocation)["nodeSelector"], hosts("n2"));

    let mut cluster = Cluster::new(&["n1", "n2"]);
    let devices = json!([{"name": "a", "nodeName": "n2"}, {"name": "b", "allNodes": true}]);
    cluster.slice("mixed", "mixed", json!({"perDeviceNodeSelection": true, "devices": devices}));
    let all_gpus =
        json!({"requests": [{"name": "gpu", "exactly": {"deviceClassName": "gpu", "allocationMode": "All"}}]});
    cluster.claim("all", all_gpus, json!({}));
    let grants = cluster.check("p", &["all"], "n1 gpu=b");
    assert_eq!(json!(grants[0].allocation)["nodeSelector"], Value::Null);
}

#[test]
fn first_available_subrequest_is_allocated_with_its_configuration() {
    let mut cluster = Cluster::new(&["n1"]);
    cluster.slice("s1", "n1", node_slice("n1", &["a", "b", "c"]));
    let choice = |name: &str, count: u8| json!({"name": name, "deviceClassName": "gpu", "count": count});
    let config =
        |request: &str| json!({"requests": [request], "opaque": {"driver": DRIVER, "parameters": {"for": request}}});
    let devices = json!({"requests": [{"name": "gpu", "firstAvailable": [choice("many", 4), choice("some", 2)]}],
        "config": [config("gpu/many"), config("gpu/some"), config("gpu")]});
    cluster.claim("one", devices, json!({}));
    let grants = cluster.check("p", &["one"], "n1 gpu/some=a gpu/some=b");
    let allocation = json!(grants[0].allocation);
    let configs = allocation["devices"]["config"].as_array().unwrap();
    let configs: Vec<String> =
        configs.iter().map(|entry| format!("{}{}", entry["source"], entry["requests"])).collect();
    assert_eq!(
        configs,
        [r#""FromClass"["gpu/some"]"#, r#""FromClaim"["gpu/some"]"#, r#""FromClaim"["gpu"]"#],
        "{allocation}"
    );
    let node_name = json!({"key": "metadata.name", "operator": "In", "values": ["n1"]});
    assert_eq!(allocation["nodeSelector"], json!({"nodeSelectorTerms": [{"matchFields": [node_name]}]}));
}

#[test]
fn admin_access_shares_allocated_devices() {
    let mut cluster = Cluster::new(&["n1"]);
    cluster.slice("s1", "n1", node_slice("n1", &["a"]));
    let all_gpus = json!({"deviceClassName": "gpu", "allocationMode": "All", "adminAccess": true});
    cluster.claim("one", one_gpu(), json!({}));
    cluster.claim("monitor", json!({"requests": [{"name": "all", "exactly": all_gpus}]}), json!({}));
    cluster.check("p", &["one"], "n1 gpu=a");
    let grants = cluster.check("watcher", &["monitor"], "n1 all=a");
    assert_eq!(json!(grants[0].allocation)["devices"]["results"][0]["adminAccess"], true);
}

/// Requests twenty devices, and two more that have the same `id`.
fn expensive_claim() -> Value {
    let request = |name: &str, count: u8| json!({"name": name, "exactly": {"deviceClassName": "gpu", "count": count}});
    let same_id = json!({"requests": ["few"], "matchAttribute": format!("{DRIVER}/id")});
    json!({"requests": [request("many", 20), request("few", 2)], "constraints": [same_id]})
}

/// Returns a node with sixty devices, of which `different` have a unique `id`. If all do, every choice of the first
/// twenty fails.
fn many_devices(node: &str, different: u8) -> Value {
    let device =
        |number: u8| json!({"name": format!("d{number}"), "attributes": {"id": {"int": number.min(different)}}});
    json!({"nodeName": node, "devices": (0..60).map(device).collect::<Vec<_>>()})
}

#[test]
fn expensive_search_is_abandoned() {
    let mut cluster = Cluster::new(&["n1"]);
    cluster.slice("s1", "n1", many_devices("n1", 60));
    cluster.claim("hard", expensive_claim(), json!({}));
    cluster.check("p", &["hard"], "0/1 nodes are available: 1 timed out trying to allocate devices.");
    assert_eq!(cluster.devices.take_skipped(), ChangeEffect::None, "a retry would take just as long");
}

#[test]
fn one_pass_abandons_few_searches_and_the_next_continues() {
    let nodes = ["n1", "n2", "n3", "n4", "n5", "n6"];
    let mut cluster = Cluster::new(&nodes);
    for node in nodes {
        cluster.slice(node, node, many_devices(node, if node == "n6" { 0 } else { 60 }));
    }
    cluster.claim("hard", expensive_claim(), json!({}));
    cluster.check("p", &["hard"], "0/6 nodes are available: 6 timed out trying to allocate devices.");
    assert_eq!(cluster.devices.take_skipped(), ChangeEffect::DeviceFree);
    let claims = [claim_ref("hard")];
    let requirements = cluster.devices.needs(DeviceClaimant { uid: "p", claims: &claims }, &cluster.snapshot).unwrap();
    let [DeviceRequirement::Free { nodes, unknown }] = &requirements[..] else { panic!("{requirements:?}") };
    assert_eq!((nodes.len(), unknown.len()), (1, 5));
    assert_eq!(cluster.devices.take_skipped(), ChangeEffect::None);
}

/// Returns the nodes on which all claims can be allocated.
pub(crate) fn feasible_nodes(cluster: &mut Cluster, claims: &[PodDeviceClaim]) -> Vec<String> {
    let requirements = cluster.devices.needs(DeviceClaimant { uid: "p", claims }, &cluster.snapshot).unwrap();
    let nodes = requirements.into_iter().flat_map(|requirement| match requirement {
        DeviceRequirement::Free { nodes, unknown } if unknown.is_empty() => nodes.to_vec(),
        other => panic!("{other:?}"),
    });
    nodes.map(|name| name.to_string()).collect()
}
