//! Which devices pods get for their claims, and on which nodes.

use serde_json::{Value, json};
use xebec_api::Object;
use xebec_api::fit::DeviceNeed;
use xebec_scheduler::{Candidate, Decision, Demand, DeviceClaimant, Devices, Effect, Grant, PodDeviceClaim, Snapshot};

use crate::world::{node, pod, refusal, snapshot};

/// The driver of all devices here.
pub(crate) const DRIVER: &str = "gpu.example.com";

/// Nodes, and the devices that they have.
pub(crate) struct Cluster {
    pub(crate) snapshot: Snapshot,
    pub(crate) devices: Devices,
}

/// A claim of the namespace `shop` that people made.
pub(crate) fn claimed(name: &str) -> PodDeviceClaim {
    PodDeviceClaim { claim: ("shop".into(), name.into()), is_own: false }
}

/// The devices of an allocation, in their order, each behind its request.
fn given(grant: &Grant) -> String {
    let allocation = json!(grant.allocation);
    let results = allocation["devices"]["results"].as_array().cloned().unwrap_or_default();
    let word = |result: &Value, field: &str| result[field].as_str().unwrap().to_owned();
    results.iter().map(|one| format!(" {}={}", word(one, "request"), word(one, "device"))).collect()
}

impl Cluster {
    /// With these nodes, and the class `gpu` of all devices.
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

    /// A slice of a pool that is named for its place; `spec` says where that is, and what is there.
    pub(crate) fn slice(&mut self, name: &str, pool: &str, spec: Value) -> Effect {
        let mut whole = json!({"driver": DRIVER, "pool": {"name": pool, "generation": 1, "resourceSliceCount": 1}});
        crate::world::merge(&mut whole, spec);
        self.devices.apply_slice(name, Some(&object("ResourceSlice", name, json!({ "spec": whole })))).unwrap()
    }

    /// A claim of the namespace `shop`.
    pub(crate) fn claim(&mut self, name: &str, devices: Value, status: Value) -> Effect {
        let claim = object("ResourceClaim", name, json!({"spec": {"devices": devices}, "status": status}));
        self.devices.apply_claim(&claimed(name).claim, Some(&claim)).unwrap()
    }

    /// Where a pod with these claims goes, and what they get there, whatever was chosen for them before.
    fn check(&mut self, uid: &str, claims: &[&str], expect: &str) -> Vec<Grant> {
        let claims: Vec<PodDeviceClaim> = claims.iter().map(|name| claimed(name)).collect();
        let claimant = DeviceClaimant { uid, claims: &claims };
        self.devices.give_up(uid, claims.iter().map(|one| &one.claim));
        let needs = match self.devices.search(claimant, &self.snapshot) {
            Ok(needs) => needs,
            Err(why) => {
                assert_eq!(why, expect);
                return Vec::new();
            }
        };
        let object = pod(uid, "train", "", json!({}));
        let demand = Demand { devices: needs.into(), ..Demand::default() };
        let decision =
            self.snapshot.schedule(&[Candidate { demand: &demand, ..Candidate::new(&object).unwrap() }]).remove(0);
        let Decision::Bind { node } = &decision else {
            assert_eq!(refusal(&decision).split(" preemption: ").next().unwrap(), expect);
            return Vec::new();
        };
        let grants = self.devices.allocate(claimant, self.snapshot.named(node).unwrap()).unwrap();
        let found: String = grants.iter().map(given).collect();
        assert_eq!(format!("{node}{found}"), expect);
        grants
    }
}

fn object(kind: &str, name: &str, more: Value) -> Object {
    let metadata = json!({"name": name, "namespace": "shop", "uid": format!("uid-of-{name}")});
    let mut object = json!({"apiVersion": "resource.k8s.io/v1", "kind": kind, "metadata": metadata});
    crate::world::merge(&mut object, more);
    Object::from_value(object).unwrap()
}

fn of_node(node: &str, devices: &[&str]) -> Value {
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
    cluster.slice("s1", "n1", of_node("n1", &["a"]));
    cluster.slice("s2", "n2", of_node("n2", &["b"]));
    for name in ["one", "two", "three"] {
        cluster.claim(name, one_gpu(), json!({}));
    }
    let mut grants = cluster.check("p1", &["one"], "n1 gpu=a");
    cluster.check("p2", &["two"], "n2 gpu=b");
    cluster.check("p3", &["three"], NONE_LEFT);
    cluster.check("p4", &["one"], "resource claim shop/one is in the process of being allocated");
    // The claim shows its device, and later that it has it no longer.
    let status = json!({"allocation": grants.remove(0).allocation, "reservedFor": [{"uid": "p1"}]});
    assert_eq!(cluster.claim("one", one_gpu(), status), Effect::None);
    cluster.check("p3", &["three"], NONE_LEFT);
    cluster.check("p4", &["one"], "n1");
    assert_eq!(cluster.claim("one", one_gpu(), json!({})), Effect::DeviceFree);
    cluster.check("p3", &["three"], "n1 gpu=a");
}

#[test]
fn what_was_chosen_and_not_written_is_free_again() {
    let mut cluster = Cluster::new(&["n1", "n2"]);
    cluster.slice("s1", "n1", of_node("n1", &["a"]));
    cluster.claim("one", one_gpu(), json!({}));
    cluster.claim("two", one_gpu(), json!({}));
    cluster.check("p1", &["one"], "n1 gpu=a");
    cluster.check("p2", &["two"], NONE_LEFT);
    let one = claimed("one").claim;
    assert_eq!(cluster.devices.give_up("p2", [&one].into_iter()), Effect::None, "it was not chosen for this pod");
    assert_eq!(cluster.devices.give_up("p1", [&one].into_iter()), Effect::DeviceFree);
    cluster.check("p2", &["two"], "n1 gpu=a");
}

#[test]
fn what_cannot_be_served_anywhere_says_why() {
    let mut cluster = Cluster::new(&["n1"]);
    cluster.slice("s1", "n1", of_node("n1", &["a"]));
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
fn only_the_newest_and_whole_description_of_a_pool_counts() {
    let mut cluster = Cluster::new(&["n1"]);
    let none = "0/1 nodes are available: 1 cannot allocate all claims.";
    let generation = |number: u8, slices: u8, device: &str| {
        let mut spec = of_node("n1", &[device]);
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
fn devices_of_the_network_are_had_where_their_slice_says() {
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
    let all = json!({"requests": [{"name": "gpu", "exactly": {"deviceClassName": "gpu", "allocationMode": "All"}}]});
    cluster.claim("all", all, json!({}));
    let grants = cluster.check("p", &["all"], "n1 gpu=b");
    assert_eq!(json!(grants[0].allocation)["nodeSelector"], Value::Null);
}

#[test]
fn the_first_alternative_that_can_be_had_is_taken_with_its_configuration() {
    let mut cluster = Cluster::new(&["n1"]);
    cluster.slice("s1", "n1", of_node("n1", &["a", "b", "c"]));
    let choice = |name: &str, count: u8| json!({"name": name, "deviceClassName": "gpu", "count": count});
    let config =
        |request: &str| json!({"requests": [request], "opaque": {"driver": DRIVER, "parameters": {"for": request}}});
    let devices = json!({"requests": [{"name": "gpu", "firstAvailable": [choice("many", 4), choice("some", 2)]}],
        "config": [config("gpu/many"), config("gpu/some"), config("gpu")]});
    cluster.claim("one", devices, json!({}));
    let grants = cluster.check("p", &["one"], "n1 gpu/some=a gpu/some=b");
    let allocation = json!(grants[0].allocation);
    let told = allocation["devices"]["config"].as_array().unwrap();
    let told: Vec<String> = told.iter().map(|one| format!("{}{}", one["source"], one["requests"])).collect();
    assert_eq!(
        told,
        [r#""FromClass"["gpu/some"]"#, r#""FromClaim"["gpu/some"]"#, r#""FromClaim"["gpu"]"#],
        "{allocation}"
    );
    let here = json!({"key": "metadata.name", "operator": "In", "values": ["n1"]});
    assert_eq!(allocation["nodeSelector"], json!({"nodeSelectorTerms": [{"matchFields": [here]}]}));
}

#[test]
fn who_watches_over_devices_leaves_them_to_others() {
    let mut cluster = Cluster::new(&["n1"]);
    cluster.slice("s1", "n1", of_node("n1", &["a"]));
    let all = json!({"deviceClassName": "gpu", "allocationMode": "All", "adminAccess": true});
    cluster.claim("one", one_gpu(), json!({}));
    cluster.claim("monitor", json!({"requests": [{"name": "all", "exactly": all}]}), json!({}));
    cluster.check("p", &["one"], "n1 gpu=a");
    let grants = cluster.check("watcher", &["monitor"], "n1 all=a");
    assert_eq!(json!(grants[0].allocation)["devices"]["results"][0]["adminAccess"], true);
}

/// Twenty devices, and two more that have the same `id`.
fn hard_to_find() -> Value {
    let request = |name: &str, count: u8| json!({"name": name, "exactly": {"deviceClassName": "gpu", "count": count}});
    let alike = json!({"requests": ["few"], "matchAttribute": format!("{DRIVER}/id")});
    json!({"requests": [request("many", 20), request("few", 2)], "constraints": [alike]})
}

/// A node with sixty devices, so many of them with an `id` of their own. If all are, it is in vain whichever twenty are taken first.
fn many_devices(node: &str, different: u8) -> Value {
    let device =
        |number: u8| json!({"name": format!("d{number}"), "attributes": {"id": {"int": number.min(different)}}});
    json!({"nodeName": node, "devices": (0..60).map(device).collect::<Vec<_>>()})
}

#[test]
fn a_search_that_would_take_too_long_is_given_up() {
    let mut cluster = Cluster::new(&["n1"]);
    cluster.slice("s1", "n1", many_devices("n1", 60));
    cluster.claim("hard", hard_to_find(), json!({}));
    cluster.check("p", &["hard"], "0/1 nodes are available: 1 timed out trying to allocate devices.");
    assert_eq!(cluster.devices.take_left(), Effect::None, "it would take as long again");
}

#[test]
fn one_look_searches_few_nodes_for_long_and_the_next_goes_on() {
    let nodes = ["n1", "n2", "n3", "n4", "n5", "n6"];
    let mut cluster = Cluster::new(&nodes);
    for node in nodes {
        cluster.slice(node, node, many_devices(node, if node == "n6" { 0 } else { 60 }));
    }
    cluster.claim("hard", hard_to_find(), json!({}));
    cluster.check("p", &["hard"], "0/6 nodes are available: 6 timed out trying to allocate devices.");
    assert_eq!(cluster.devices.take_left(), Effect::DeviceFree);
    let claims = [claimed("hard")];
    let needs = cluster.devices.needs(DeviceClaimant { uid: "p", claims: &claims }, &cluster.snapshot).unwrap();
    let [DeviceNeed::Free { nodes, unknown }] = &needs[..] else { panic!("{needs:?}") };
    assert_eq!((nodes.len(), unknown.len()), (1, 5));
    assert_eq!(cluster.devices.take_left(), Effect::None);
}

/// The nodes that have devices for all of the claims.
pub(crate) fn free(cluster: &mut Cluster, claims: &[PodDeviceClaim]) -> Vec<String> {
    let needs = cluster.devices.needs(DeviceClaimant { uid: "p", claims }, &cluster.snapshot).unwrap();
    let nodes = needs.into_iter().flat_map(|need| match need {
        DeviceNeed::Free { nodes, unknown } if unknown.is_empty() => nodes.to_vec(),
        other => panic!("{other:?}"),
    });
    nodes.map(|name| name.to_string()).collect()
}
