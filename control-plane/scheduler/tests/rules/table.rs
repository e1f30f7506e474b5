//! Table tests for each rule: given the nodes `a1` and `a2` in zone a, `b1` in zone b and `x` in no zone, and some
//! pods, which nodes accept the next pod.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};
use xebec_model::Object;
use xebec_scheduler::profiles::Profile;
use xebec_scheduler::{Candidate, Decision};

use crate::fixtures::{bound, failure_message, feasible_nodes, merge, node, pod, schedule, snapshot, with};

fn nodes() -> Vec<Object> {
    let zone = |zone: &str| json!({"zone": zone});
    let none = json!({});
    vec![
        node("a1", zone("a"), none.clone()),
        node("a2", zone("a"), none.clone()),
        node("b1", zone("b"), none.clone()),
        node("x", none.clone(), none),
    ]
}

fn check(pods: &[Object], spec: Value, expect: &[&str]) {
    assert_eq!(feasible_nodes(&nodes(), pods, &pod("new", "web", "", spec.clone())), expect, "{spec}");
}

fn term(key: &str, app: &str) -> Value {
    json!({"topologyKey": key, "labelSelector": {"matchLabels": {"app": app}}})
}

fn required(kind: &str, terms: Value) -> Value {
    json!({"affinity": {kind: {"requiredDuringSchedulingIgnoredDuringExecution": terms}}})
}

fn spread(constraint: Value) -> Value {
    let mut spread_constraint = json!({"maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule", "topologyKey": "zone",
        "labelSelector": {"matchLabels": {"app": "web"}}});
    merge(&mut spread_constraint, constraint);
    json!({"topologySpreadConstraints": [spread_constraint]})
}

#[test]
fn node_affinity() {
    let affinity = |term: Value| required("nodeAffinity", json!({"nodeSelectorTerms": [term]}));
    let name = |operator: &str| {
        affinity(json!({"matchFields": [{"key": "metadata.name", "operator": operator, "values": ["a2"]}]}))
    };
    check(&[], name("In"), &["a2"]);
    check(&[], name("NotIn"), &["a1", "b1", "x"]);
    let zone = |operator: &str, values: Value| {
        affinity(json!({"matchExpressions": [{"key": "zone", "operator": operator, "values": values}]}))
    };
    check(&[], zone("In", json!(["b", "c"])), &["b1"]);
    check(&[], zone("DoesNotExist", json!([])), &["x"]);
    check(&[], json!({"nodeSelector": {"zone": "a"}}), &["a1", "a2"]);
}

#[test]
fn user_namespaces_require_node_support() {
    let node_status = |supported: bool| json!({"status": {"runtimeHandlers": [{"name": "", "features": {"userNamespaces": supported}}]}});
    let nodes = [
        node("old", json!({}), json!({})),
        node("not", json!({}), node_status(false)),
        node("can", json!({}), node_status(true)),
    ];
    let takers =
        |host_users: Value| feasible_nodes(&nodes, &[], &pod("new", "web", "", json!({"hostUsers": host_users})));
    assert_eq!(takers(json!(false)), ["can"]);
    assert_eq!(takers(json!(true)), ["old", "not", "can"]);
}

/// The pod is pinned by node affinity, as DaemonSet pods are.
#[test]
fn pinned_pod_is_evaluated_only_on_its_node() {
    let for_a1 = |spec: Value| {
        let name = json!({"key": "metadata.name", "operator": "In", "values": ["a1"]});
        let mut all = required("nodeAffinity", json!({"nodeSelectorTerms": [{"matchFields": [name]}]}));
        merge(&mut all, spec);
        pod("new", "web", "", all)
    };
    let placed = |pods: &[Object], spec: Value| schedule(&mut snapshot(&nodes(), pods), &for_a1(spec));
    let cores = |cpu: &str| json!({"containers": [{"name": "main", "resources": {"requests": {"cpu": cpu}}}]});
    let big = [pod("big", "big", "a1", cores("3"))];
    assert_eq!(bound(&placed(&big, cores("1"))), "a1");
    assert_eq!(
        failure_message(&placed(&big, cores("2"))),
        "0/4 nodes are available: 1 Insufficient cpu, 3 node(s) didn't match Pod's node affinity/selector. \
         preemption: 0/4 nodes are available: 1 No preemption victims found for incoming pod, \
         3 Preemption is not helpful for scheduling."
    );
    let apart = required("podAntiAffinity", json!([term("zone", "db")]));
    let near = [pod("db", "db", "a2", json!({}))];
    assert!(failure_message(&placed(&near, apart.clone())).contains("1 node(s) didn't match pod anti-affinity rules"));
    assert_eq!(bound(&placed(&[pod("db", "db", "b1", json!({}))], apart)), "a1");
    let low = [with(&big[0], json!({"spec": {"priority": -1}}))];
    let taken = placed(&low, cores("2"));
    assert!(matches!(&taken, Decision::Preempt { node, victims, .. } if **node == *"a1" && victims.len() == 1));
}

#[test]
fn pod_affinity() {
    let near = |terms: Value| required("podAffinity", terms);
    let db = [pod("db", "db", "a1", json!({}))];
    check(&db, near(json!([term("zone", "db")])), &["a1", "a2"]);
    check(&db, near(json!([term("kubernetes.io/hostname", "db")])), &["a1"]);
    check(&db, near(json!([term("zone", "cache")])), &[]);
    check(&db, near(json!([term("zone", "db"), term("zone", "cache")])), &[]);
    // The first pod of a group may go to any node that has the topology key.
    check(&db, near(json!([term("zone", "web")])), &["a1", "a2", "b1"]);
    let second = [pod("web", "web", "b1", json!({}))];
    check(&second, near(json!([term("zone", "web")])), &["b1"]);
    // A pod that does not match its own term cannot be the first.
    check(&[], near(json!([term("zone", "db")])), &[]);
}

#[test]
fn pod_anti_affinity() {
    let apart = |terms: Value| required("podAntiAffinity", terms);
    let db = [pod("db", "db", "a1", json!({}))];
    check(&db, apart(json!([term("zone", "db")])), &["b1", "x"]);
    check(&db, apart(json!([term("kubernetes.io/hostname", "db")])), &["a2", "b1", "x"]);
    check(&db, apart(json!([term("zone", "web")])), &["a1", "a2", "b1", "x"]);
    // An existing pod's anti-affinity applies to the new pod.
    let anti_affine_pod = [pod("db", "db", "a1", apart(json!([term("zone", "web")])))];
    check(&anti_affine_pod, json!({}), &["b1", "x"]);
    let other = [pod("db", "db", "a1", apart(json!([term("zone", "cache")])))];
    check(&other, json!({}), &["a1", "a2", "b1", "x"]);
}

#[test]
fn namespaces_of_terms() {
    let elsewhere = with(&pod("db", "db", "a1", json!({})), json!({"metadata": {"namespace": "store"}}));
    let is_rejected_with = |more: Value| {
        let mut db_term = term("zone", "db");
        merge(&mut db_term, more);
        let new_pod = pod("new", "web", "", required("podAntiAffinity", json!([db_term])));
        let mut snapshot = snapshot(&nodes()[..1], std::slice::from_ref(&elsewhere));
        let labels = [("team".to_owned(), "red".to_owned())].into();
        snapshot.apply_namespace("store", Some(&labels));
        failure_message(&schedule(&mut snapshot, &new_pod)).contains("1 node(s) didn't match pod anti-affinity rules")
    };
    assert!(!is_rejected_with(json!({})), "by default a term selects only the pod's own namespace");
    assert!(is_rejected_with(json!({"namespaces": ["store"]})));
    assert!(is_rejected_with(json!({"namespaceSelector": {}})));
    assert!(is_rejected_with(json!({"namespaceSelector": {"matchLabels": {"team": "red"}}})));
    assert!(!is_rejected_with(json!({"namespaceSelector": {"matchLabels": {"team": "blue"}}})));
}

#[test]
fn label_keys_of_terms() {
    let labelled = |name: &str, on: &str, revision: &str| {
        with(&pod(name, "web", on, json!({})), json!({"metadata": {"labels": {"revision": revision}}}))
    };
    let mut new = labelled("new", "", "2");
    let old = [labelled("old", "a1", "1")];
    let mut web_term = term("zone", "web");
    web_term["matchLabelKeys"] = json!(["revision"]);
    new = with(&new, json!({"spec": required("podAntiAffinity", json!([web_term.clone()]))}));
    assert_eq!(
        feasible_nodes(&nodes(), &old, &new),
        ["a1", "a2", "b1", "x"],
        "matchLabelKeys excludes the old revision"
    );
    web_term["matchLabelKeys"] = json!(null);
    web_term["mismatchLabelKeys"] = json!(["revision"]);
    new = with(&new, json!({"spec": required("podAntiAffinity", json!([web_term]))}));
    assert_eq!(feasible_nodes(&nodes(), &old, &new), ["b1", "x"], "mismatchLabelKeys selects only the old revision");
}

#[test]
fn topology_spread() {
    let one_pod = [pod("web", "web", "a1", json!({}))];
    check(&one_pod, spread(json!({})), &["b1"]);
    check(&one_pod, spread(json!({"maxSkew": 2})), &["a1", "a2", "b1"]);
    check(&one_pod, spread(json!({"whenUnsatisfiable": "ScheduleAnyway"})), &["a1", "a2", "b1", "x"]);
    check(&one_pod, spread(json!({"labelSelector": {"matchLabels": {"app": "db"}}})), &["a1", "a2", "b1"]);
    // With fewer zones than `minDomains`, the global minimum is zero.
    let both = [one_pod[0].clone(), pod("web-2", "web", "b1", json!({}))];
    check(&both, spread(json!({})), &["a1", "a2", "b1"]);
    check(&both, spread(json!({"minDomains": 3})), &[]);
    // A terminating pod does not count.
    let deleted = [with(&one_pod[0], json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}}))];
    check(&deleted, spread(json!({})), &["a1", "a2", "b1"]);
}

#[test]
fn nodes_that_count_for_spreading() {
    let one_pod = [pod("web", "web", "a1", json!({}))];
    let mut here = spread(json!({}));
    here["nodeSelector"] = json!({"zone": "a"});
    check(&one_pod, here.clone(), &["a1", "a2"]);
    here["topologySpreadConstraints"][0]["nodeAffinityPolicy"] = json!("Ignore");
    check(&one_pod, here, &[]);
    let mut tainted = nodes();
    tainted[2] = with(&tainted[2], json!({"spec": {"taints": [{"key": "busy", "effect": "NoSchedule"}]}}));
    let feasible_with = |more: Value| feasible_nodes(&tainted, &one_pod, &pod("new", "web", "", spread(more)));
    assert_eq!(feasible_with(json!({})), [""; 0], "only the tainted zone has room for one more");
    assert_eq!(feasible_with(json!({"nodeTaintsPolicy": "Honor"})), ["a1", "a2"]);
}

#[test]
fn host_ports() {
    let port = |address: &str, port: i32, protocol: &str| {
        let container_port = json!({"containerPort": 1, "hostPort": port, "hostIP": address, "protocol": protocol});
        json!({"containers": [{"name": "main", "ports": [container_port]}]})
    };
    let taken = [pod("door", "door", "a1", port("10.0.0.1", 80, "TCP"))];
    check(&taken, port("", 80, "TCP"), &["a2", "b1", "x"]);
    check(&taken, port("10.0.0.1", 80, "TCP"), &["a2", "b1", "x"]);
    check(&taken, port("10.0.0.2", 80, "TCP"), &["a1", "a2", "b1", "x"]);
    check(&taken, port("", 80, "UDP"), &["a1", "a2", "b1", "x"]);
    check(&taken, port("", 81, "TCP"), &["a1", "a2", "b1", "x"]);
    let taken = [pod("door", "door", "a1", port("2001:db8::1", 80, "TCP"))];
    check(&taken, port("2001:DB8:0::1", 80, "TCP"), &["a2", "b1", "x"]);
}

#[test]
fn overhead_counts() {
    let half = json!({"containers": [{"name": "main", "resources": {"requests": {"cpu": "2"}}}]});
    let taken = [pod("half", "half", "a1", half.clone())];
    check(&taken, half.clone(), &["a1", "a2", "b1", "x"]);
    let mut more = half;
    more["overhead"] = json!({"cpu": "100m"});
    check(&taken, more, &["a2", "b1", "x"]);
}

/// Returns the node that a pod is bound to.
fn preferred(pods: &[Object], spec: Value) -> String {
    bound(&schedule(&mut snapshot(&nodes(), pods), &pod("new", "web", "", spec)))
}

#[test]
fn preferences() {
    let prefers = |kind: &str, term: Value| json!({"affinity": {kind: {"preferredDuringSchedulingIgnoredDuringExecution": [term]}}});
    let zone = json!({"matchExpressions": [{"key": "zone", "operator": "In", "values": ["b"]}]});
    assert_eq!(preferred(&[], json!({})), "a1");
    assert_eq!(preferred(&[], prefers("nodeAffinity", json!({"weight": 1, "preference": zone}))), "b1");
    let db = [pod("db", "db", "b1", json!({}))];
    let near = json!({"weight": 1, "podAffinityTerm": term("zone", "db")});
    assert_eq!(preferred(&db, prefers("podAffinity", near.clone())), "b1");
    let crowded = [pod("db", "db", "a1", json!({}))];
    assert_eq!(preferred(&crowded, prefers("podAntiAffinity", near)), "b1");
    // The preferences of existing pods count too.
    let preferred_term = json!({"weight": 1, "podAffinityTerm": term("zone", "web")});
    assert_eq!(preferred(&[pod("db", "db", "b1", prefers("podAffinity", preferred_term))], json!({})), "b1");
    let web = [pod("web", "web", "a2", json!({}))];
    assert_eq!(preferred(&web, spread(json!({"whenUnsatisfiable": "ScheduleAnyway"}))), "b1");
}

#[test]
fn a_node_that_has_the_image_is_preferred() {
    let mut all = nodes();
    let image = json!({"names": ["docker.io/library/shop:1"], "sizeBytes": 900_000_000});
    all[2] = with(&all[2], json!({"status": {"images": [image]}}));
    let runs = |image: &str| {
        let spec = json!({"containers": [{"name": "main", "image": image}]});
        bound(&schedule(&mut snapshot(&all, &[]), &pod("new", "web", "", spec)))
    };
    assert_eq!((runs("shop:1").as_str(), runs("shop:2").as_str()), ("b1", "a1"));
}

#[test]
fn bin_packing_profile_fills_nodes_one_at_a_time() {
    let requesting_spec =
        json!({"containers": [{"name": "main", "resources": {"requests": {"cpu": "1", "memory": "2Gi"}}}]});
    let nodes = ["n1", "n2", "n3"].map(|name| node(name, json!({}), json!({})));
    let mut snapshot = snapshot(&nodes, &[pod("old", "db", "n2", requesting_spec.clone())]);
    let profile = Arc::new(Profile::bin_packing());
    let got: Vec<String> = (0..5)
        .map(|number| {
            let pod = pod(&format!("web-{number}"), "web", "", requesting_spec.clone());
            let filling = Candidate { profile: &profile, ..Candidate::new(&pod).unwrap() };
            bound(&snapshot.schedule(&[filling]).remove(0))
        })
        .collect();
    assert_eq!(got, ["n2", "n2", "n2", "n1", "n1"]);
    assert_eq!(bound(&schedule(&mut snapshot, &pod("last", "web", "", requesting_spec))), "n3");
}

#[test]
fn pods_of_a_service_prefer_different_zones() {
    let zone = |name: &str, zone: &str| node(name, json!({"topology.kubernetes.io/zone": zone}), json!({}));
    let nodes = [zone("a1", "a"), zone("a2", "a"), zone("b1", "b")];
    let front = |name: &str, on: &str| {
        with(&pod(name, name, on, json!({})), json!({"metadata": {"labels": {"role": "front"}}}))
    };
    let busy = json!({"containers": [{"name": "main", "resources": {"requests": {"cpu": "1", "memory": "2Gi"}}}]});
    let placed = [front("blue", "a1"), pod("busy", "busy", "b1", busy)];
    let chosen = |selector: Option<&BTreeMap<String, String>>| {
        let mut snapshot = snapshot(&nodes, &placed);
        snapshot.apply_service("shop", "door", selector);
        bound(&schedule(&mut snapshot, &front("green", "")))
    };
    assert_eq!(chosen(None), "a2", "without a Service, green and blue are unrelated");
    let service_selector = BTreeMap::from([("role".to_owned(), "front".to_owned())]);
    assert_eq!(chosen(Some(&service_selector)), "b1", "both are behind the same Service");
}

#[test]
fn failure_reasons_use_kube_scheduler_wording() {
    let mut all = nodes();
    all[3] = with(&all[3], json!({"spec": {"taints": [{"key": "own", "value": "yes", "effect": "NoSchedule"}]}}));
    let db = [pod("db", "db", "a1", json!({}))];
    let mut spec = required("podAntiAffinity", json!([term("kubernetes.io/hostname", "db")]));
    spec["nodeSelector"] = json!({"zone": "a"});
    spec["containers"] = json!([{"name": "main", "resources": {"requests": {"cpu": "3"}}}]);
    let big = json!({"containers": [{"name": "main", "resources": {"requests": {"cpu": "2"}}}]});
    let placed = [db[0].clone(), pod("big", "big", "a2", big)];
    let message = failure_message(&schedule(&mut snapshot(&all, &placed), &pod("new", "web", "", spec)));
    assert_eq!(
        message,
        "0/4 nodes are available: 1 Insufficient cpu, 1 node(s) didn't match Pod's node affinity/selector, \
         1 node(s) didn't match pod anti-affinity rules, 1 node(s) had untolerated taint {own: yes}. \
         preemption: 0/4 nodes are available: 2 No preemption victims found for incoming pod, \
         2 Preemption is not helpful for scheduling."
    );
}

/// During a resize, a pod counts with the larger of its requested and its actual resources.
#[test]
fn resize_up_counts_immediately_and_resize_down_once_reported() {
    let cores = |cpu: &str| json!({"requests": {"cpu": cpu}});
    let requesting_cpu = |cpu: &str| json!({"containers": [{"name": "main", "resources": cores(cpu)}]});
    let mut snapshot = snapshot(&nodes()[..1], &[]);
    let mut fits_beside = |requested: &str, actual: &str| {
        let status = json!({"status": {"containerStatuses": [{"name": "main", "resources": cores(actual)}]}});
        let resized = with(&pod("old", "db", "a1", requesting_cpu(requested)), status);
        snapshot.apply_pod(resized.meta(), resized.pod().unwrap());
        let decision = schedule(&mut snapshot, &pod("new", "web", "", requesting_cpu("2")));
        snapshot.remove_pod("new");
        matches!(decision, Decision::Bind { .. })
    };
    let steps = [("1", "1"), ("3", "1"), ("3", "3"), ("1", "3"), ("1", "1")];
    assert_eq!(steps.map(|(requested, actual)| fits_beside(requested, actual)), [true, false, false, false, true]);
}
