//! Each rule as a table: nodes `a1`, `a2` in zone a, `b1` in zone b, `x` in none; some pods; and which nodes take the next one.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};
use xebec_api::Object;
use xebec_api::scheduler_profiles::Profile;
use xebec_scheduler::{Candidate, Decision};

use crate::world::{bound, merge, node, pod, refusal, schedule, snapshot, takers, with};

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
    assert_eq!(takers(&nodes(), pods, &pod("new", "web", "", spec.clone())), expect, "{spec}");
}

fn term(key: &str, app: &str) -> Value {
    json!({"topologyKey": key, "labelSelector": {"matchLabels": {"app": app}}})
}

fn required(kind: &str, terms: Value) -> Value {
    json!({"affinity": {kind: {"requiredDuringSchedulingIgnoredDuringExecution": terms}}})
}

fn spread(constraint: Value) -> Value {
    let mut one = json!({"maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule", "topologyKey": "zone",
        "labelSelector": {"matchLabels": {"app": "web"}}});
    merge(&mut one, constraint);
    json!({"topologySpreadConstraints": [one]})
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
fn users_of_a_pods_own() {
    let can = |it: bool| json!({"status": {"runtimeHandlers": [{"name": "", "features": {"userNamespaces": it}}]}});
    let nodes =
        [node("old", json!({}), json!({})), node("not", json!({}), can(false)), node("can", json!({}), can(true))];
    let takers = |host_users: Value| takers(&nodes, &[], &pod("new", "web", "", json!({"hostUsers": host_users})));
    assert_eq!(takers(json!(false)), ["can"]);
    assert_eq!(takers(json!(true)), ["old", "not", "can"]);
}

/// As a DaemonSet makes its pods.
#[test]
fn a_pod_that_is_for_one_node() {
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
        refusal(&placed(&big, cores("2"))),
        "0/4 nodes are available: 1 Insufficient cpu, 3 node(s) didn't match Pod's node affinity/selector. \
         preemption: 0/4 nodes are available: 1 No preemption victims found for incoming pod, \
         3 Preemption is not helpful for scheduling."
    );
    let apart = required("podAntiAffinity", json!([term("zone", "db")]));
    let near = [pod("db", "db", "a2", json!({}))];
    assert!(refusal(&placed(&near, apart.clone())).contains("1 node(s) didn't match pod anti-affinity rules"));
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
    // The first of a group begins where it likes, if the node has the label at all.
    check(&db, near(json!([term("zone", "web")])), &["a1", "a2", "b1"]);
    let second = [pod("web", "web", "b1", json!({}))];
    check(&second, near(json!([term("zone", "web")])), &["b1"]);
    // Who is not of the group does not begin it.
    check(&[], near(json!([term("zone", "db")])), &[]);
}

#[test]
fn pod_anti_affinity() {
    let apart = |terms: Value| required("podAntiAffinity", terms);
    let db = [pod("db", "db", "a1", json!({}))];
    check(&db, apart(json!([term("zone", "db")])), &["b1", "x"]);
    check(&db, apart(json!([term("kubernetes.io/hostname", "db")])), &["a2", "b1", "x"]);
    check(&db, apart(json!([term("zone", "web")])), &["a1", "a2", "b1", "x"]);
    // What a placed pod wants holds against the new one.
    let loner = [pod("db", "db", "a1", apart(json!([term("zone", "web")])))];
    check(&loner, json!({}), &["b1", "x"]);
    let other = [pod("db", "db", "a1", apart(json!([term("zone", "cache")])))];
    check(&other, json!({}), &["a1", "a2", "b1", "x"]);
}

#[test]
fn namespaces_of_terms() {
    let elsewhere = with(&pod("db", "db", "a1", json!({})), json!({"metadata": {"namespace": "store"}}));
    let asks = |more: Value| {
        let mut one = term("zone", "db");
        merge(&mut one, more);
        let asking = pod("new", "web", "", required("podAntiAffinity", json!([one])));
        let mut snapshot = snapshot(&nodes()[..1], std::slice::from_ref(&elsewhere));
        let labels = [("team".to_owned(), "red".to_owned())].into();
        snapshot.apply_namespace("store", Some(&labels));
        refusal(&schedule(&mut snapshot, &asking)).contains("1 node(s) didn't match pod anti-affinity rules")
    };
    assert!(!asks(json!({})), "a term is about the pod's own namespace");
    assert!(asks(json!({"namespaces": ["store"]})));
    assert!(asks(json!({"namespaceSelector": {}})));
    assert!(asks(json!({"namespaceSelector": {"matchLabels": {"team": "red"}}})));
    assert!(!asks(json!({"namespaceSelector": {"matchLabels": {"team": "blue"}}})));
}

#[test]
fn label_keys_of_terms() {
    let labelled = |name: &str, on: &str, revision: &str| {
        with(&pod(name, "web", on, json!({})), json!({"metadata": {"labels": {"revision": revision}}}))
    };
    let mut new = labelled("new", "", "2");
    let old = [labelled("old", "a1", "1")];
    let mut one = term("zone", "web");
    one["matchLabelKeys"] = json!(["revision"]);
    new = with(&new, json!({"spec": required("podAntiAffinity", json!([one.clone()]))}));
    assert_eq!(takers(&nodes(), &old, &new), ["a1", "a2", "b1", "x"], "the old revision is another application");
    one["matchLabelKeys"] = json!(null);
    one["mismatchLabelKeys"] = json!(["revision"]);
    new = with(&new, json!({"spec": required("podAntiAffinity", json!([one]))}));
    assert_eq!(takers(&nodes(), &old, &new), ["b1", "x"], "and now only it is meant");
}

#[test]
fn topology_spread() {
    let one = [pod("web", "web", "a1", json!({}))];
    check(&one, spread(json!({})), &["b1"]);
    check(&one, spread(json!({"maxSkew": 2})), &["a1", "a2", "b1"]);
    check(&one, spread(json!({"whenUnsatisfiable": "ScheduleAnyway"})), &["a1", "a2", "b1", "x"]);
    check(&one, spread(json!({"labelSelector": {"matchLabels": {"app": "db"}}})), &["a1", "a2", "b1"]);
    // With fewer zones than wanted, the last counts as empty.
    let both = [one[0].clone(), pod("web-2", "web", "b1", json!({}))];
    check(&both, spread(json!({})), &["a1", "a2", "b1"]);
    check(&both, spread(json!({"minDomains": 3})), &[]);
    // Who is being deleted does not count.
    let deleted = [with(&one[0], json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}}))];
    check(&deleted, spread(json!({})), &["a1", "a2", "b1"]);
}

#[test]
fn nodes_that_count_for_spreading() {
    let one = [pod("web", "web", "a1", json!({}))];
    let mut here = spread(json!({}));
    here["nodeSelector"] = json!({"zone": "a"});
    check(&one, here.clone(), &["a1", "a2"]);
    here["topologySpreadConstraints"][0]["nodeAffinityPolicy"] = json!("Ignore");
    check(&one, here, &[]);
    let mut tainted = nodes();
    tainted[2] = with(&tainted[2], json!({"spec": {"taints": [{"key": "busy", "effect": "NoSchedule"}]}}));
    let asking = |more: Value| takers(&tainted, &one, &pod("new", "web", "", spread(more)));
    assert_eq!(asking(json!({})), [""; 0], "only the tainted zone has room for one more");
    assert_eq!(asking(json!({"nodeTaintsPolicy": "Honor"})), ["a1", "a2"]);
}

#[test]
fn host_ports() {
    let port = |address: &str, port: i32, protocol: &str| {
        let one = json!({"containerPort": 1, "hostPort": port, "hostIP": address, "protocol": protocol});
        json!({"containers": [{"name": "main", "ports": [one]}]})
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

/// The node that a pod prefers.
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
    // What a placed pod would like counts as well.
    let fond = json!({"weight": 1, "podAffinityTerm": term("zone", "web")});
    assert_eq!(preferred(&[pod("db", "db", "b1", prefers("podAffinity", fond))], json!({})), "b1");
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
fn nodes_are_filled_one_after_the_other_if_that_is_wanted() {
    let asking = json!({"containers": [{"name": "main", "resources": {"requests": {"cpu": "1", "memory": "2Gi"}}}]});
    let nodes = ["n1", "n2", "n3"].map(|name| node(name, json!({}), json!({})));
    let mut snapshot = snapshot(&nodes, &[pod("old", "db", "n2", asking.clone())]);
    let profile = Arc::new(Profile::filling());
    let got: Vec<String> = (0..5)
        .map(|number| {
            let pod = pod(&format!("web-{number}"), "web", "", asking.clone());
            let filling = Candidate { profile: &profile, ..Candidate::new(&pod).unwrap() };
            bound(&snapshot.schedule(&[filling]).remove(0))
        })
        .collect();
    assert_eq!(got, ["n2", "n2", "n2", "n1", "n1"]);
    assert_eq!(bound(&schedule(&mut snapshot, &pod("last", "web", "", asking))), "n3");
}

#[test]
fn pods_of_a_service_are_rather_spread_over_zones() {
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
    assert_eq!(chosen(None), "a2", "green and blue have nothing to do with each other");
    let door = BTreeMap::from([("role".to_owned(), "front".to_owned())]);
    assert_eq!(chosen(Some(&door)), "b1", "both are behind one door");
}

#[test]
fn every_reason_is_told_in_kubernetes_words() {
    let mut all = nodes();
    all[3] = with(&all[3], json!({"spec": {"taints": [{"key": "own", "value": "yes", "effect": "NoSchedule"}]}}));
    let db = [pod("db", "db", "a1", json!({}))];
    let mut spec = required("podAntiAffinity", json!([term("kubernetes.io/hostname", "db")]));
    spec["nodeSelector"] = json!({"zone": "a"});
    spec["containers"] = json!([{"name": "main", "resources": {"requests": {"cpu": "3"}}}]);
    let big = json!({"containers": [{"name": "main", "resources": {"requests": {"cpu": "2"}}}]});
    let placed = [db[0].clone(), pod("big", "big", "a2", big)];
    let told = refusal(&schedule(&mut snapshot(&all, &placed), &pod("new", "web", "", spec)));
    assert_eq!(
        told,
        "0/4 nodes are available: 1 Insufficient cpu, 1 node(s) didn't match Pod's node affinity/selector, \
         1 node(s) didn't match pod anti-affinity rules, 1 node(s) had untolerated taint {own: yes}. \
         preemption: 0/4 nodes are available: 2 No preemption victims found for incoming pod, \
         2 Preemption is not helpful for scheduling."
    );
}

/// While a pod is resized it counts with the most of what it asks for and what it has.
#[test]
fn a_resized_pod_takes_more_at_once_and_less_when_its_node_says_so() {
    let cores = |cpu: &str| json!({"requests": {"cpu": cpu}});
    let asking = |cpu: &str| json!({"containers": [{"name": "main", "resources": cores(cpu)}]});
    let mut snapshot = snapshot(&nodes()[..1], &[]);
    let mut is_room_beside = |asks: &str, has: &str| {
        let status = json!({"status": {"containerStatuses": [{"name": "main", "resources": cores(has)}]}});
        let resized = with(&pod("old", "db", "a1", asking(asks)), status);
        snapshot.apply_pod(resized.meta(), resized.pod().unwrap());
        let decision = schedule(&mut snapshot, &pod("new", "web", "", asking("2")));
        snapshot.remove_pod("new");
        matches!(decision, Decision::Bind { .. })
    };
    let steps = [("1", "1"), ("3", "1"), ("3", "3"), ("1", "3"), ("1", "1")];
    assert_eq!(steps.map(|(asks, has)| is_room_beside(asks, has)), [true, false, false, false, true]);
}
