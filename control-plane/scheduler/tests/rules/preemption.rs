//! Preemption: which pods are evicted for a higher-priority pod, and that none is evicted unnecessarily.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};
use xebec_model::{LabelSelector, Object};
use xebec_scheduler::{Budget, Candidate, ChangeEffect, Decision, Snapshot};

use crate::fixtures::{bound, failure_message, node, pod, schedule, snapshot, with};
use crate::reference::{Cluster, SeededRng, nodes, random_pod};

fn requesting(cpu: &str, priority: i32) -> Value {
    json!({"priority": priority, "containers": [{"name": "main", "resources": {"requests": {"cpu": cpu}}}]})
}

/// Returns a snapshot with these pods and nodes of 4 cores each.
fn cluster_with(names: &[&str], pods: &[Object]) -> Snapshot {
    let nodes: Vec<Object> = names.iter().map(|name| node(name, json!({}), json!({}))).collect();
    snapshot(&nodes, pods)
}

/// Returns the nominated node and the victims.
fn preempted(decision: &Decision) -> (String, Vec<String>) {
    let Decision::Preempt { node, victims, .. } = decision else { panic!("expected preemption: {decision:?}") };
    (node.to_string(), victims.iter().map(|victim| victim.name.clone()).collect())
}

#[test]
fn fewest_and_lowest_priority_pods_are_preempted() {
    let placed = [
        pod("low", "a", "n1", requesting("3", 1)),
        pod("high", "a", "n2", requesting("3", 5)),
        pod("small-1", "a", "n3", requesting("2", 1)),
        pod("small-2", "a", "n3", requesting("2", 1)),
    ];
    let big = |priority: i32| pod("big", "b", "", requesting("3", priority));
    let names = ["n1", "n2", "n3"];
    assert_eq!(preempted(&schedule(&mut cluster_with(&names, &placed), &big(10))), ("n1".into(), vec!["low".into()]));
    let message = failure_message(&schedule(&mut cluster_with(&names, &placed), &big(1)));
    assert!(
        message.ends_with("preemption: 0/3 nodes are available: 3 No preemption victims found for incoming pod."),
        "{message}"
    );
    // For a smaller preemptor, one of the two pods on n3 is enough.
    let smaller = pod("smaller", "b", "", requesting("2", 10));
    let (node, victims) = preempted(&schedule(&mut cluster_with(&["n3"], &placed[2..]), &smaller));
    assert_eq!((node.as_str(), victims.len()), ("n3", 1));
}

#[test]
fn preemption_policy_never_is_reported() {
    let mut spec = requesting("3", 10);
    spec["preemptionPolicy"] = json!("Never");
    let mut cluster = cluster_with(&["n1"], &[pod("low", "a", "n1", requesting("3", 1))]);
    let message = failure_message(&schedule(&mut cluster, &pod("polite", "b", "", spec)));
    assert_eq!(
        message,
        "0/1 nodes are available: 1 Insufficient cpu. preemption: not eligible due to preemptionPolicy=Never."
    );
}

#[test]
fn budgets_are_respected_where_that_is_possible() {
    let placed = [pod("a", "guarded", "n1", requesting("3", 1)), pod("b", "free", "n2", requesting("3", 2))];
    let budget = |disruptions_allowed: i64| {
        let selector = LabelSelector::parse("app=guarded").unwrap();
        let mut cluster = cluster_with(&["n1", "n2"], &placed);
        cluster.apply_budget("shop", "guard", Some(Budget { selector, disruptions_allowed }));
        preempted(&schedule(&mut cluster, &pod("big", "b", "", requesting("3", 10)))).0
    };
    assert_eq!(budget(1), "n1", "the budget allows evicting the lowest-priority pod");
    assert_eq!(budget(0), "n2", "the lowest-priority pod is protected, so another is evicted");
}

#[test]
fn capacity_is_reserved_until_the_victims_are_removed() {
    let mut cluster = cluster_with(&["n1"], &[pod("low", "a", "n1", requesting("3", 1))]);
    let big = pod("big", "b", "", requesting("3", 10));
    assert_eq!(preempted(&schedule(&mut cluster, &big)).1, ["low"]);
    assert_eq!(schedule(&mut cluster, &big), Decision::Wait, "no further victim while the first terminates");
    cluster.remove_pod("low");
    let thief = pod("thief", "c", "", requesting("3", 1));
    assert!(matches!(schedule(&mut cluster, &thief), Decision::Unfit { .. }), "the freed capacity is reserved");
    assert_eq!(bound(&schedule(&mut cluster, &big)), "n1");
}

#[test]
fn spared_victim_is_chosen_again() {
    let mut cluster = cluster_with(&["n1"], &[pod("low", "a", "n1", requesting("3", 1))]);
    let big = pod("big", "b", "", requesting("3", 10));
    preempted(&schedule(&mut cluster, &big));
    cluster.spare_pod("low");
    assert_eq!(preempted(&schedule(&mut cluster, &big)).1, ["low"], "the pod is chosen as a victim again");
}

#[test]
fn new_leader_continues_a_preemption_on_the_nominated_node() {
    let terminating = with(
        &pod("low", "a", "n2", requesting("3", 1)),
        json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}}),
    );
    let placed = [pod("other", "a", "n1", requesting("3", 1)), terminating];
    let big = with(&pod("big", "b", "", requesting("3", 10)), json!({"status": {"nominatedNodeName": "n2"}}));
    assert_eq!(schedule(&mut cluster_with(&["n1", "n2"], &placed), &big), Decision::Wait);
}

#[test]
fn preemptors_in_one_batch_get_different_nodes() {
    let names = ["n1", "n2", "n3"];
    let placed = names.map(|name| pod(&format!("low-{name}"), "a", name, requesting("3", 1)));
    let mut cluster = cluster_with(&names, &placed);
    let waiting = ["x", "y", "z"].map(|name| pod(name, "b", "", requesting("3", 10)));
    let batch = waiting.each_ref().map(|pod| Candidate::new(pod).unwrap());
    let nodes: BTreeSet<String> = cluster.schedule(&batch).iter().map(|decision| preempted(decision).0).collect();
    assert_eq!(nodes.len(), 3);
}

#[test]
fn pinned_pod_reports_the_reasons_of_its_node() {
    let mut cluster = cluster_with(&["n1", "n2", "n3"], &[pod("other", "a", "n2", requesting("3", 10))]);
    let name = json!({"key": "metadata.name", "operator": "In", "values": ["n2"]});
    let only = json!({"nodeSelectorTerms": [{"matchFields": [name]}]});
    let mut spec = requesting("3", 10);
    spec["affinity"] = json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": only}});
    let pinned = pod("own", "b", "", spec);
    let message = "0/3 nodes are available: 1 Insufficient cpu, 2 node(s) didn't match Pod's node affinity/selector. \
                preemption: 0/3 nodes are available: 1 No preemption victims found for incoming pod, \
                2 Preemption is not helpful for scheduling.";
    assert_eq!(failure_message(&schedule(&mut cluster, &pinned)), message);
    cluster.remove_pod("other");
    assert_eq!(bound(&schedule(&mut cluster, &pinned)), "n2");
}

#[test]
fn higher_priority_pod_takes_over_a_reservation_immediately() {
    let mut cluster = cluster_with(&["n1"], &[pod("low", "a", "n1", requesting("2", 1))]);
    assert_eq!(preempted(&schedule(&mut cluster, &pod("big", "b", "", requesting("3", 5)))).1, ["low"]);
    assert_eq!(cluster.take_freed(), ChangeEffect::None);
    let top = pod("top", "c", "", requesting("2", 10));
    assert_eq!(preempted(&schedule(&mut cluster, &top)), ("n1".into(), Vec::new()), "no further victim is needed");
    assert_eq!((cluster.take_freed(), cluster.take_freed()), (ChangeEffect::PodGone, ChangeEffect::None));
    assert_eq!(bound(&schedule(&mut cluster, &top)), "n1", "the pod fits beside the terminating victim");
}

#[test]
fn abandoned_reservation_is_reported_as_freed() {
    let mut cluster = cluster_with(&["n1"], &[pod("low", "a", "n1", requesting("3", 1))]);
    let big = pod("big", "b", "", requesting("3", 10));
    preempted(&schedule(&mut cluster, &big));
    let other = node("n2", json!({}), json!({}));
    cluster.apply_node("n2", &other.meta().labels, other.node().unwrap());
    assert_eq!(bound(&schedule(&mut cluster, &big)), "n2");
    assert_eq!(cluster.take_freed(), ChangeEffect::PodGone);
}

#[test]
fn unbound_pod_loses_its_reservation_without_being_evicted() {
    let mut cluster = cluster_with(&["n1"], &[]);
    let waiting = pod("waiting", "a", "", requesting("3", 1));
    assert_eq!(bound(&schedule(&mut cluster, &waiting)), "n1");
    cluster.keep_reservation("waiting");
    let big = pod("big", "b", "", requesting("3", 10));
    assert_eq!(preempted(&schedule(&mut cluster, &big)), ("n1".into(), Vec::new()));
    assert_eq!(bound(&schedule(&mut cluster, &big)), "n1");
}

/// Fills a cluster with random low-priority pods, then schedules high-priority ones and checks each preemption.
fn check_random_cluster(seed: u64) {
    let mut rng = SeededRng::new(seed);
    let mut cluster = Cluster { nodes: nodes(&mut rng), pods: Vec::new() };
    let mut snapshot = snapshot(&cluster.nodes, &[]);
    for step in 0..60 {
        let priority = i32::from(step > 30) * 10;
        let pod = with(&random_pod(&mut rng, &format!("p{step}")), json!({"spec": {"priority": priority}}));
        let decision = schedule(&mut snapshot, &pod);
        if let Decision::Preempt { node, victims, .. } = &decision {
            let victims: BTreeSet<String> = victims.iter().map(|victim| victim.name.clone()).collect();
            check_victims(&cluster, &pod, node, &victims);
            cluster.pods.retain(|other| !victims.contains(other.metadata.name.as_ref().unwrap()));
            for victim in &victims {
                snapshot.remove_pod(victim);
            }
            assert_eq!(
                bound(&schedule(&mut snapshot, &pod)),
                **node,
                "seed {seed}: the preemptor is bound to its nominated node"
            );
        }
        if let Decision::Bind { node } | Decision::Preempt { node, .. } = decision {
            let placed = with(&pod, json!({"spec": {"nodeName": &*node}}));
            cluster.pods.push(placed.decode().unwrap());
        }
    }
}

/// Asserts that the pod fits without the victims, and that none of them could be spared.
fn check_victims(cluster: &Cluster, pod: &Object, node: &str, victims: &BTreeSet<String>) {
    let pod: Pod = pod.decode().unwrap();
    let name = |other: &Pod| other.metadata.name.clone().unwrap();
    let fits_without = |removed: &BTreeSet<String>| {
        let pods = cluster.pods.iter().filter(|other| !removed.contains(&name(other))).cloned().collect();
        let after = Cluster { nodes: cluster.nodes.clone(), pods };
        after.fits(&pod, after.nodes.iter().find(|candidate| candidate.meta().name == node).unwrap())
    };
    assert!(fits_without(victims), "the pod does not fit even after evicting {victims:?}");
    for victim in victims {
        let mut fewer = victims.clone();
        fewer.remove(victim);
        assert!(!fits_without(&fewer), "{victim} is evicted unnecessarily");
        let spec = cluster.pods.iter().find(|other| name(other) == *victim).unwrap().spec.as_ref().unwrap();
        assert!(spec.priority.unwrap_or(0) < 10, "{victim} does not have a lower priority");
    }
}

#[test]
fn preemption_evicts_only_pods_that_are_needed_for_the_preemptor_to_fit() {
    (0..100).for_each(check_random_cluster);
}
