//! Tests pods that wait for a node, for free resources, or for pod affinity to be satisfied.

use xebec_apiserver::registry::DeleteOptions;

use super::*;

#[tokio::test]
async fn unschedulable_pod_reports_why_and_is_bound_once_it_fits() {
    let master = Master::start(&["n1", "n2"]).await;
    master.lead(1);
    deploy(&master, 0).await;
    let container = json!({"name": "main", "image": "shop", "resources": {"requests": {"cpu": "3"}}});
    let pod = target("pods", Some("default"), "large");
    master.fixture.create(&pod, json!({"spec": {"containers": [container]}})).await.unwrap();
    let condition_message = |master: &Master| master.objects("pods")[0]["status"]["conditions"][0]["message"].clone();
    let expected = "0/2 nodes are available: 2 Insufficient cpu. preemption: 0/2 nodes are available: \
                2 Preemption is not helpful for scheduling.";
    master.wait_until("the pod reports insufficient CPU", |m| condition_message(m) == expected).await;
    let more_cpu = Patch { kind: PatchKind::Merge, body: json!({"status": {"allocatable": {"cpu": "4"}}}) };
    let status = target("nodes", None, "n2").subresource(xebec_model::Subresource::Status);
    master.fixture.registry.patch(&cx(), &status, &more_cpu, &WriteOptions::default()).await.unwrap();
    master.wait_until("the pod is bound", |master| master.bound() == 1).await;
}

#[tokio::test]
async fn preemptor_is_bound_once_its_victim_is_gone() {
    let master = Master::start(&["n1"]).await;
    master.lead(1);
    deploy(&master, 0).await;
    master.fixture.create(&target("priorityclasses", None, "high"), json!({"value": 1000})).await.unwrap();
    master.run_pod("low", "1500m", json!({})).await;
    master.wait_until("the low-priority pod is bound", |m| m.bound() == 1).await;
    master.run_pod("high", "1500m", json!({"priorityClassName": "high"})).await;
    master.wait_until("a node is nominated", |m| m.pod("high")["status"]["nominatedNodeName"] == "n1").await;
    master.wait_until("the victim is terminating", |m| m.pod("low")["metadata"]["deletionTimestamp"].is_string()).await;
    let low = master.pod("low");
    let conditions = low["status"]["conditions"].as_array().unwrap();
    let disruption = conditions.iter().find(|condition| condition["type"] == "DisruptionTarget").unwrap();
    assert_eq!(disruption["reason"], "PreemptionByScheduler");
    assert_eq!(disruption["observedGeneration"], 1);
    assert_eq!(low["metadata"]["deletionGracePeriodSeconds"], 30, "the victim gets its grace period");
    assert!(master.pod("high")["spec"]["nodeName"].is_null(), "the preemptor waits until the victim is gone");
    let immediately = DeleteOptions { grace_period_seconds: Some(0), ..DeleteOptions::default() };
    master.fixture.registry.delete(&cx(), &target("pods", Some("default"), "low"), &immediately).await.unwrap();
    master.wait_until("the preemptor is bound", |m| m.pod("high")["spec"]["nodeName"] == "n1").await;
    assert!(master.pod("high")["status"]["nominatedNodeName"].is_null());
    let has_event = |m: &Master| m.objects("events").iter().any(|event| event["reason"] == "Preempted");
    master.wait_until("a Preempted event is recorded", has_event).await;
}

pub(super) async fn wait_for_warning(master: &Master, pod: &str, prefix: &str) {
    let is_expected = |event: &Value| {
        let message = event["message"].as_str().unwrap_or_default();
        event["type"] == "Warning" && event["involvedObject"]["name"] == pod && message.starts_with(prefix)
    };
    master.wait_until(prefix, |m| m.objects("events").iter().any(is_expected)).await;
}

/// Creates the policy `keep` and its binding, which deny an operation on a core resource.
pub(super) async fn deny(master: &Master, operation: &str, resource: &str) {
    let rule = json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": [operation], "resources": [resource]});
    let policy = json!({"matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": "false"}]});
    let named = |plural: &str| target(plural, None, "keep");
    master.fixture.create(&named("validatingadmissionpolicies"), json!({ "spec": policy })).await.unwrap();
    let binding = json!({"spec": {"policyName": "keep", "validationActions": ["Deny"]}});
    master.fixture.create(&named("validatingadmissionpolicybindings"), binding).await.unwrap();
}

#[tokio::test]
async fn rejected_status_update_is_reported_in_an_event() {
    let master = Master::start(&["n1"]).await;
    deny(&master, "UPDATE", "pods/status").await;
    master.lead(1);
    master.run_pod("large", "100", json!({})).await;
    wait_for_warning(&master, "large", "status update rejected: ").await;
}

#[tokio::test]
async fn denied_deletion_of_a_victim_is_retried() {
    let master = Master::start(&["n1"]).await;
    master.lead(1);
    deploy(&master, 0).await;
    master.fixture.create(&target("priorityclasses", None, "high"), json!({"value": 1000})).await.unwrap();
    master.run_pod("low", "1500m", json!({})).await;
    master.wait_until("the low-priority pod is bound", |m| m.bound() == 1).await;
    deny(&master, "DELETE", "pods").await;
    master.run_pod("high", "1500m", json!({"priorityClassName": "high"})).await;
    let is_victim = |m: &Master| xebec_model::meta::conditions::is_true(&m.pod("low"), "DisruptionTarget");
    master.wait_until("the victim has the DisruptionTarget condition", is_victim).await;
    wait_for_warning(&master, "high", "preemption on node n1 rejected: ").await;
    assert!(master.pod("low")["metadata"]["deletionTimestamp"].is_null());
    let binding = target("validatingadmissionpolicybindings", None, "keep");
    master.fixture.registry.delete(&cx(), &binding, &DeleteOptions::default()).await.unwrap();
    master.wait_until("the victim is terminating", |m| m.pod("low")["metadata"]["deletionTimestamp"].is_string()).await;
}

#[tokio::test]
async fn rejected_binding_is_reported_in_an_event() {
    let master = Master::start(&["n1"]).await;
    let rule =
        json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods/binding"]});
    let validation = json!({"expression": "false", "message": "the harbour is closed"});
    let policy = json!({"matchConstraints": {"resourceRules": [rule]}, "validations": [validation]});
    let named = |plural: &str| target(plural, None, "closed");
    master.fixture.create(&named("validatingadmissionpolicies"), json!({ "spec": policy })).await.unwrap();
    let binding = json!({"spec": {"policyName": "closed", "validationActions": ["Deny"]}});
    master.fixture.create(&named("validatingadmissionpolicybindings"), binding).await.unwrap();
    master.lead(1);
    master.run_pod("web", "0", json!({})).await;
    let is_rejection = |event: &Value| {
        let message = event["message"].as_str().unwrap_or_default();
        message.starts_with("binding rejected: ") && message.contains("the harbour is closed")
    };
    master.wait_until("an event reports the rejection", |m| m.objects("events").iter().any(is_rejection)).await;
    assert_eq!(master.bound(), 0);
}

#[tokio::test]
async fn deleted_nominated_pod_reserves_no_resources() {
    let master = Master::start(&["n1"]).await;
    master.lead(1);
    master.fixture.create(&target("priorityclasses", None, "high"), json!({"value": 1000})).await.unwrap();
    master.run_pod("low", "1500m", json!({})).await;
    master.wait_until("the low-priority pod is bound", |m| m.bound() == 1).await;
    let high = target("pods", Some("default"), "high");
    let container = json!({"name": "main", "image": "shop", "resources": {"requests": {"cpu": "1500m"}}});
    let body = json!({
        "metadata": {"finalizers": ["example.org/keep"]},
        "spec": {"priorityClassName": "high", "containers": [container]},
    });
    master.fixture.create(&high, body).await.unwrap();
    master.wait_until("a node is nominated", |m| m.pod("high")["status"]["nominatedNodeName"] == "n1").await;
    master.fixture.registry.delete(&cx(), &high, &DeleteOptions::default()).await.unwrap();
    let immediately = DeleteOptions { grace_period_seconds: Some(0), ..DeleteOptions::default() };
    master.fixture.registry.delete(&cx(), &target("pods", Some("default"), "low"), &immediately).await.unwrap();
    master.run_pod("next", "1500m", json!({})).await;
    master.wait_until("another pod is bound to the node", |m| m.pod("next")["spec"]["nodeName"] == "n1").await;
    assert!(master.pod("high")["metadata"]["deletionTimestamp"].is_string(), "the finalizer keeps the deleted pod");
}

#[tokio::test]
async fn pod_with_affinity_is_bound_once_a_matching_pod_is_scheduled() {
    let master = Master::start(&["n1", "n2"]).await;
    for node in ["n1", "n2"] {
        let zone = Patch { kind: PatchKind::Merge, body: json!({"metadata": {"labels": {"zone": node}}}) };
        master
            .fixture
            .registry
            .patch(&cx(), &target("nodes", None, node), &zone, &WriteOptions::default())
            .await
            .unwrap();
    }
    master.lead(1);
    deploy(&master, 0).await;
    let term = json!({"topologyKey": "zone", "labelSelector": {"matchLabels": {"app": "db"}}});
    let affinity = json!({"affinity": {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}});
    master.run_pod("web", "0", affinity).await;
    let condition_message =
        |m: &Master| m.pod("web")["status"]["conditions"][0]["message"].as_str().unwrap_or_default().to_owned();
    let expected = "0/2 nodes are available: 2 node(s) didn't match pod affinity rules.";
    master.wait_until("the pod reports the affinity mismatch", |m| condition_message(m).starts_with(expected)).await;
    let db = json!({"metadata": {"labels": {"app": "db"}}, "spec": {"containers": [{"name": "main", "image": "db"}]}});
    master.fixture.create(&target("pods", Some("default"), "db"), db).await.unwrap();
    master.wait_until("both pods are bound", |m| m.bound() == 2).await;
    assert_eq!(master.pod("web")["spec"]["nodeName"], master.pod("db")["spec"]["nodeName"]);
}

#[tokio::test]
async fn gated_pods_and_pods_of_other_schedulers_are_not_scheduled() {
    let master = Master::start(&["n1"]).await;
    master.lead(1);
    deploy(&master, 0).await;
    master.run_pod("gated", "0", json!({"schedulingGates": [{"name": "example.org/quota"}]})).await;
    master.run_pod("foreign", "0", json!({"schedulerName": "mine"})).await;
    master.run_pod("own", "0", json!({})).await;
    master.wait_until("the pod of the default scheduler is bound", |m| m.pod("own")["spec"]["nodeName"] == "n1").await;
    assert_eq!(master.bound(), 1);
    assert_eq!(master.pod("gated")["status"]["conditions"][0]["reason"], "SchedulingGated");
    assert!(master.pod("foreign")["status"]["conditions"].is_null());
    let profiles = target("configmaps", Some("kube-system"), "xebec-scheduler");
    master.fixture.create(&target("namespaces", None, "kube-system"), json!({})).await.unwrap();
    master.fixture.create(&profiles, json!({"data": {"mine": "MostAllocated"}})).await.unwrap();
    master.wait_until("the pod of the new profile is bound", |m| m.pod("foreign")["spec"]["nodeName"] == "n1").await;
    let remove_gates = Patch { kind: PatchKind::Merge, body: json!({"spec": {"schedulingGates": null}}) };
    let gated = target("pods", Some("default"), "gated");
    master.fixture.registry.patch(&cx(), &gated, &remove_gates, &WriteOptions::default()).await.unwrap();
    master.wait_until("the ungated pod is bound", |m| m.pod("gated")["spec"]["nodeName"] == "n1").await;
}

#[tokio::test]
async fn unschedulable_pods_are_retried_when_the_scheduler_config_changes() {
    let master = Master::start(&["n1"]).await;
    master.lead(1);
    deploy(&master, 0).await;
    master.run_pod("large", "3", json!({})).await;
    let is_unschedulable = |m: &Master| m.pod("large")["status"]["conditions"][0]["reason"] == "Unschedulable";
    master.wait_until("the pod is unschedulable", is_unschedulable).await;
    let document = "apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
profiles: [{plugins: {filter: {disabled: [{name: NodeResourcesFit}]}}}]";
    master.fixture.create(&target("namespaces", None, "kube-system"), json!({})).await.unwrap();
    let profiles = target("configmaps", Some("kube-system"), "xebec-scheduler");
    master.fixture.create(&profiles, json!({"data": {"config.yaml": document}})).await.unwrap();
    master.wait_until("the pod is bound", |m| m.bound() == 1).await;
}
