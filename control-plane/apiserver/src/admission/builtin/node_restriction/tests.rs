//! Tests of the restrictions on writes by the node `n1`.

use serde_json::json;

use super::*;
use crate::testing::{Fixture, target};

fn node(name: &str, labels: Value, spec: Value) -> Value {
    json!({"metadata": {"name": name, "labels": labels}, "spec": spec})
}

fn pod(node: &str, labels: Value) -> Value {
    json!({"metadata": {"name": "p", "labels": labels}, "spec": {"nodeName": node}})
}

fn check_write(resource: &str, old: Option<Value>, new: Value, expect: Result<(), &str>) {
    let found = check(&NodeWrite { node: "n1", resource, new: &new, old: old.as_ref() });
    let found = found.map_err(|error| error.to_string());
    assert_eq!(found.as_ref().map_err(String::as_str), expect.as_ref().map_err(|text| *text), "{old:?} -> {new}");
}

const FOREIGN: Result<(), &str> = Err("node n1 may not write objects of other nodes");

#[test]
fn a_node_registers_itself_with_its_own_labels() {
    let own_labels = json!({"kubernetes.io/hostname": "n1", "node.kubernetes.io/disk": "ssd", "example.com/rack": "7"});
    let tainted = json!({"taints": [{"key": "dedicated", "effect": "NoSchedule"}]});
    check_write("nodes", None, node("n1", own_labels.clone(), tainted), Ok(()));
    check_write("nodes", None, node("n2", own_labels, json!({})), FOREIGN);
    let range = json!({"podCIDR": "10.42.0.0/16"});
    check_write("nodes", None, node("n1", json!({}), range), Err("node n1 may not change spec.podCIDR"));
}

#[test]
fn node_cannot_set_or_remove_reserved_labels() {
    let label = |key: &str| json!({ key: "x" });
    for key in
        ["node-restriction.kubernetes.io/pci", "node-role.kubernetes.io/control-plane", "a.k8s.io/b", "kubernetes.io/x"]
    {
        let message = format!("node n1 may not change the label {key}");
        check_write("nodes", None, node("n1", label(key), json!({})), Err(&message));
        let bare = node("n1", json!({}), json!({}));
        check_write("nodes", Some(bare.clone()), node("n1", label(key), json!({})), Err(&message));
        check_write("nodes", Some(node("n1", label(key), json!({}))), bare, Err(&message));
        let labelled = node("n1", label(key), json!({}));
        check_write("nodes", Some(labelled.clone()), labelled, Ok(()));
    }
}

#[test]
fn node_cannot_change_its_taints_or_pod_cidr() {
    let tainted = node(
        "n1",
        json!({}),
        json!({"taints": [{"key": "node.kubernetes.io/unreachable"}], "podCIDR": "10.42.1.0/24"}),
    );
    let untainted = node("n1", json!({}), json!({"podCIDR": "10.42.1.0/24"}));
    let moved = node(
        "n1",
        json!({}),
        json!({"taints": [{"key": "node.kubernetes.io/unreachable"}], "podCIDR": "10.42.0.0/16"}),
    );
    check_write("nodes", Some(tainted.clone()), tainted.clone(), Ok(()));
    check_write("nodes", Some(tainted.clone()), untainted, Err("node n1 may not change spec.taints"));
    check_write("nodes", Some(tainted), moved, Err("node n1 may not change spec.podCIDR"));
}

#[test]
fn node_cannot_delete_itself_or_set_owner_references() {
    let own_node = node("n1", json!({}), json!({}));
    check_write("nodes", Some(own_node.clone()), Value::Null, Err("node n1 may not delete nodes"));
    let mut owned = own_node.clone();
    owned["metadata"]["ownerReferences"] = json!([{"kind": "Pod", "name": "p", "uid": "u"}]);
    check_write("nodes", Some(own_node), owned.clone(), Err("node n1 may not change metadata.ownerReferences"));
    check_write("nodes", None, owned, Err("node n1 may not change metadata.ownerReferences"));
}

#[test]
fn pod_writes_are_checked_against_the_old_and_the_new_pod() {
    let (own, foreign) = (pod("n1", json!({})), pod("n2", json!({})));
    check_write("pods", None, own.clone(), Err("node n1 may not create pods"));
    check_write("pods", Some(own.clone()), own.clone(), Ok(()));
    check_write("pods", Some(own.clone()), Value::Null, Ok(()));
    check_write("pods", Some(own.clone()), foreign.clone(), FOREIGN);
    check_write("pods", Some(foreign.clone()), own.clone(), FOREIGN);
    check_write("pods", Some(foreign), Value::Null, FOREIGN);
    check_write("pods", Some(own), pod("n1", json!({"app": "x"})), Err("node n1 may not change metadata.labels"));
}

#[test]
fn node_may_only_remove_the_local_path_finalizer_from_volumes() {
    let volume = |finalizers: Value, size: &str| json!({"metadata": {"name": "v", "finalizers": finalizers}, "spec": {"capacity": {"storage": size}}});
    let old = volume(json!(["example.com/backup", LOCAL_PATH]), "1Gi");
    let check = |new: Value, expect: Result<(), &str>| check_write("persistentvolumes", Some(old.clone()), new, expect);
    check(volume(json!(["example.com/backup"]), "1Gi"), Ok(()));
    check(volume(json!([]), "1Gi"), Err("node n1 may not change metadata.finalizers"));
    check(volume(json!(["example.com/backup"]), "2Gi"), Err("node n1 may not change spec"));
    check(Value::Null, Err("node n1 may not delete persistentvolumes"));
}

#[test]
fn node_may_only_update_the_capacity_of_claims() {
    let claim = |phase: &str, size: &str| json!({"spec": {"volumeName": "v"}, "status": {"phase": phase, "capacity": {"storage": size}}});
    let check = |new: Value, expect: Result<(), &str>| {
        check_write("persistentvolumeclaims", Some(claim("Bound", "1Gi")), new, expect);
    };
    check(claim("Bound", "2Gi"), Ok(()));
    check(claim("Lost", "1Gi"), Err("node n1 may not change status.phase"));
    check(Value::Null, Err("node n1 may not delete persistentvolumeclaims"));
}

#[test]
fn node_cannot_write_leases_of_other_nodes() {
    let lease = |name: &str| json!({"metadata": {"name": name}});
    let leases = "leases.coordination.k8s.io";
    check_write(leases, None, lease("n1"), Ok(()));
    check_write(leases, None, lease("n2"), FOREIGN);
}

#[test]
fn a_node_publishes_its_own_devices() {
    let slice = |node: Value| json!({"metadata": {"name": "s"}, "spec": {"nodeName": node, "driver": "d"}});
    let slices = "resourceslices.resource.k8s.io";
    check_write(slices, None, slice(json!("n1")), Ok(()));
    check_write(slices, Some(slice(json!("n1"))), Value::Null, Ok(()));
    check_write(slices, None, slice(json!("n2")), FOREIGN);
    check_write(slices, None, slice(Value::Null), FOREIGN);
    check_write(slices, Some(slice(json!("n2"))), Value::Null, FOREIGN);
}

#[test]
fn node_cannot_change_resource_claim_statuses() {
    let claims = |name: &str| {
        let statuses = json!([{"name": "gpu", "resourceClaimName": name}]);
        json!({"spec": {"nodeName": "n1"}, "status": {"resourceClaimStatuses": statuses}})
    };
    let message = "node n1 may not change status.resourceClaimStatuses";
    check_write("pods", Some(claims("own")), claims("foreign"), Err(message));
}

#[test]
fn node_gets_tokens_only_for_its_pods_and_their_volumes_audiences() {
    let check = |bound: Value, audiences: Value, pod: Option<&Value>, expect: Option<&str>| {
        let request = json!({"spec": {"boundObjectRef": bound, "audiences": audiences}});
        let rejected = check_token("n1", &request, pod, &["driver".to_owned()]).err().map(|error| error.to_string());
        match (rejected, expect) {
            (None, None) => {}
            (Some(rejected), Some(expect)) => assert!(rejected.ends_with(expect), "{rejected}"),
            other => panic!("{other:?}"),
        }
    };
    let volumes = json!([{"projected": {"sources": [{"serviceAccountToken": {"audience": "vault"}}]}}]);
    let pod = json!({"metadata": {"uid": "u"}, "spec": {"nodeName": "n1", "volumes": volumes}});
    let mut foreign = pod.clone();
    foreign["spec"]["nodeName"] = json!("n2");
    let to = |kind: &str, uid: &str| json!({"kind": kind, "name": "p", "uid": uid});
    check(to("Pod", "u"), json!(["vault"]), Some(&pod), None);
    check(to("Pod", "u"), json!([]), Some(&pod), None);
    check(to("Pod", "u"), json!(["vault", "driver"]), Some(&pod), None);
    check(to("Pod", "u"), json!(["bank"]), Some(&pod), Some("for this audience"));
    check(to("Pod", "v"), json!([]), Some(&pod), Some("no such pod"));
    check(to("Pod", "u"), json!([]), None, Some("no such pod"));
    check(to("Pod", ""), json!([]), Some(&pod), Some("uid is missing"));
    check(to("Secret", "u"), json!([]), Some(&pod), Some("not bound to a pod"));
    check(Value::Null, json!([]), Some(&pod), Some("not bound to a pod"));
    check(to("Pod", "u"), json!([]), Some(&foreign), Some("bound to another node"));
}

#[test]
fn node_may_request_node_certificates_only_for_itself() {
    let subject = |name: &str, group: &str| Subject { common_name: name.into(), organizations: vec![group.into()] };
    let check = |signer: &str, subject: &Subject| {
        let checked = check_certificate("n1", &format!("kubernetes.io/{signer}"), Some(subject));
        checked.map_err(|error| error.to_string())
    };
    let rejected = Err("node n1 may request node certificates only for itself, as system:node:n1".to_owned());
    for signer in ["kube-apiserver-client-kubelet", "kubelet-serving"] {
        assert_eq!(check(signer, &subject("system:node:n1", "system:nodes")), Ok(()));
        assert_eq!(check(signer, &subject("system:node:n2", "system:nodes")), rejected);
        assert_eq!(check(signer, &subject("system:node:n1", "team")), rejected);
    }
    assert_eq!(check("kube-apiserver-client", &subject("dev", "team")), Ok(()));
    assert_eq!(check_certificate("n1", "kubernetes.io/kubelet-serving", None), Ok(()));
}

#[test]
fn a_node_may_add_an_exclusion_label_but_not_remove_or_change_it() {
    for key in EXCLUSION_LABELS {
        let (bare, excluded) = (node("n1", json!({}), json!({})), node("n1", json!({ key: "" }), json!({})));
        let message = format!("node n1 may not change the label {key}");
        check_write("nodes", Some(bare.clone()), excluded.clone(), Ok(()));
        check_write("nodes", Some(excluded.clone()), bare, Err(&message));
        check_write("nodes", Some(excluded), node("n1", json!({ key: "false" }), json!({})), Err(&message));
    }
}

#[tokio::test]
async fn a_node_cannot_take_the_hostname_of_another() {
    let fixture = Fixture::new().await;
    let labelled = |name: &str, hostname: &str| node(name, json!({ HOSTNAME: hostname }), json!({}));
    fixture.create(&target("nodes", None, "n2"), labelled("n2", "db")).await.unwrap();
    let plugin = NodeRestriction::new(fixture.cache.clone());
    let allows = |node: &str, old: Option<&str>, hostname: &str| {
        let (old, new) = (old.map(|old| labelled(node, old)), labelled(node, hostname));
        plugin.check_hostname(&NodeWrite { node, resource: "nodes", new: &new, old: old.as_ref() }).is_ok()
    };
    assert!(allows("n1", None, "n1") && allows("n1", Some("n1"), "free") && allows("n2", Some("db"), "n2"));
    assert!(!allows("n1", None, "n2") && !allows("n1", Some("n1"), "db"));
    assert!(!allows("db", None, "db"), "nor by joining under that name");
    assert!(allows("n1", Some("db"), "db"), "an unchanged label is allowed");
}

#[tokio::test]
async fn a_node_cannot_publish_the_wireguard_key_of_another() {
    let fixture = Fixture::new().await;
    let keyed = |name: &str, keys: &str| json!({"metadata": {"name": name, "annotations": { WIREGUARD_KEYS: keys }}});
    fixture.create(&target("nodes", None, "n2"), keyed("n2", "7=QQ== 8=Qg==")).await.unwrap();
    let plugin = NodeRestriction::new(fixture.cache.clone());
    let allows = |node: &str, keys: &str| {
        plugin.check_keys(&NodeWrite { node, resource: "nodes", new: &keyed(node, keys), old: None }).is_ok()
    };
    assert!(allows("n1", "7=Qw== 8=RA==") && allows("n2", "8=Qg== 9=Qw=="));
    assert!(!allows("n1", "8=Qw== 9=Qg=="));
}
