//! Tests of features that only some kinds have: multiple versions, subresources and disruption budgets. Behavior common
//! to all kinds is tested in `control-plane/tests/masters/contract/lifecycle.rs`.

use serde_json::{Value, json};
use xebec_kinds::{Kind, kinds};

use super::*;

const JSON: (&str, &str) = ("content-type", "application/json");
const MERGE: (&str, &str) = ("content-type", "application/merge-patch+json");

/// Returns one valid object of each kind, shared with the API crate's tests.
fn objects() -> Vec<(&'static Kind, Value)> {
    let all = include_str!("../../../../../api/kinds/tests/kinds/kinds.yaml").split("\n---\n");
    all.map(|text| {
        let object = xebec_model::encoding::decode::yaml(text.as_bytes()).unwrap();
        let (version, kind) = (object["apiVersion"].as_str().unwrap(), object["kind"].as_str().unwrap());
        (kinds::find_api_version(version, kind).unwrap(), object)
    })
    .collect()
}

fn collection(kind: &Kind) -> String {
    let root = if kind.group.is_empty() { "api".to_owned() } else { format!("apis/{}", kind.group) };
    let namespace = if kind.is_namespaced() { "/namespaces/default" } else { "" };
    format!("/{root}/{}{namespace}/{}", kind.version, kind.plural)
}

#[tokio::test]
async fn both_api_versions_serve_the_same_object() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    let sample = |version: &str, kind: &str| {
        objects().into_iter().find(|(k, _)| k.api_version() == version && k.kind == kind).unwrap()
    };
    let (core, event) = sample("v1", "Event");
    let (newer, _) = sample("events.k8s.io/v1", "Event");
    call(&app, "POST", &collection(core), &[JSON], event.to_string()).await;
    let (_, converted) = call(&app, "GET", &format!("{}/e1", collection(newer)), &[], "").await;
    assert_eq!((&converted["note"], &converted["regarding"]["name"]), (&json!("it failed"), &json!("web")));
    let selected = format!("{}?fieldSelector=regarding.name%3Dweb", collection(newer));
    let (_, list) = call(&app, "GET", &selected, &[], "").await;
    assert_eq!(list["items"].as_array().map(Vec::len), Some(1));
    let newest = json!({"metadata": {"name": "e2"}, "regarding": {"namespace": "default", "name": "till"}, "reportingController": "checker"});
    assert_eq!(call(&app, "POST", &collection(newer), &[JSON], newest.to_string()).await.0, 201);
    for (kind, selector) in [
        (core, "involvedObject.name%3Dtill"),
        (newer, "regarding.name%3Dtill"),
        (core, "source%3Dchecker"),
        (newer, "reportingController%3Dchecker"),
    ] {
        let (_, list) = call(&app, "GET", &format!("{}?fieldSelector={selector}", collection(kind)), &[], "").await;
        let items = list["items"].as_array().unwrap();
        assert_eq!((items.len(), &items[0]["metadata"]["name"]), (1, &json!("e2")), "{selector}");
    }

    let (v2, autoscaler) = sample("autoscaling/v2", "HorizontalPodAutoscaler");
    let (v1, _) = sample("autoscaling/v1", "HorizontalPodAutoscaler");
    let (_, created) = call(&app, "POST", &collection(v2), &[JSON], autoscaler.to_string()).await;
    let uri = format!("{}/web", collection(v1));
    let patch = json!({"spec": {"targetCPUUtilizationPercentage": 60}}).to_string();
    let (code, patched) = call(&app, "PATCH", &uri, &[MERGE], patch).await;
    assert_eq!((code, &patched["apiVersion"]), (200, &json!("autoscaling/v1")), "{patched}");
    let (_, after) = call(&app, "GET", &format!("{}/web", collection(v2)), &[], "").await;
    assert_eq!(after["spec"]["metrics"][0]["resource"]["target"]["averageUtilization"], 60);
    assert_eq!(after["spec"]["metrics"][1], created["spec"]["metrics"][0]);
    assert_eq!(after["spec"]["behavior"], created["spec"]["behavior"]);
    assert_eq!(after["metadata"].get("annotations"), None);
}

#[tokio::test]
async fn subresources_change_only_their_own_fields() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    let sample = |kind: &str| objects().into_iter().find(|(k, _)| k.kind == kind).unwrap();
    let (kind, request) = sample("CertificateSigningRequest");
    let uri = format!("{}/ann", collection(kind));
    let (_, mut created) = call(&app, "POST", &collection(kind), &[JSON], request.to_string()).await;
    assert_eq!(created["spec"]["username"], "jane");
    created["status"]["conditions"] = json!([{"type": "Approved", "status": "True", "reason": "ByHand"}]);
    created["metadata"]["labels"] = json!({"a": "b"});
    created["metadata"]["uid"] = json!("");
    let (code, approved) = call(&app, "PUT", &format!("{uri}/approval"), &[JSON], created.to_string()).await;
    assert_eq!((code, &approved["status"]["conditions"][0]["type"]), (200, &json!("Approved")), "{approved}");
    assert_eq!(approved["metadata"]["labels"], json!({"a": "b"}));
    assert_ne!(approved["metadata"]["uid"], "");
    let mut signed = approved.clone();
    signed["status"] = json!({"certificate": "eA==", "conditions": []});
    let (code, signed) = call(&app, "PUT", &format!("{uri}/status"), &[JSON], signed.to_string()).await;
    assert_eq!((code, &signed["status"]["conditions"][0]["type"]), (200, &json!("Approved")), "{signed}");

    let (kind, pod) = sample("Pod");
    let uri = format!("{}/web", collection(kind));
    call(&app, "POST", &collection(kind), &[JSON], pod.to_string()).await;
    let strategic = ("content-type", "application/strategic-merge-patch+json");
    let debug = json!({"spec": {"ephemeralContainers": [{"name": "look", "image": "tools:1"}]}}).to_string();
    let subresource_uri = format!("{uri}/ephemeralcontainers");
    let (code, debugged) = call(&app, "PATCH", &subresource_uri, &[strategic], debug.clone()).await;
    assert_eq!((code, &debugged["spec"]["ephemeralContainers"][0]["name"]), (200, &json!("look")), "{debugged}");
    let other = debug.replace("tools:1", "tools:2");
    let (code, rejected) = call(&app, "PATCH", &subresource_uri, &[strategic], other).await;
    assert_eq!((code, &rejected["reason"]), (422, &json!("Invalid")), "{rejected}");
    let resize =
        json!({"spec": {"containers": [{"name": "app", "resources": {"requests": {"cpu": "1"}}}]}}).to_string();
    let (code, rejected) = call(&app, "PATCH", &format!("{uri}/resize"), &[strategic], resize).await;
    assert!(code == 422 && rejected["message"].as_str().unwrap().contains("QOS"), "{rejected}");
}

#[tokio::test]
async fn eviction_respects_the_disruption_budget() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    let pods = "/api/v1/namespaces/default/pods";
    let pod = json!({"metadata": {"name": "web", "labels": {"app": "web"}}, "spec": {"containers": [{"name": "app", "image": "shop:1"}]}});
    call(&app, "POST", pods, &[JSON], pod.to_string()).await;
    let running =
        json!({"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}).to_string();
    call(&app, "PATCH", &format!("{pods}/web/status"), &[MERGE], running).await;
    let budgets = "/apis/policy/v1/namespaces/default/poddisruptionbudgets";
    let budget =
        json!({"metadata": {"name": "b"}, "spec": {"minAvailable": 1, "selector": {"matchLabels": {"app": "web"}}}});
    call(&app, "POST", budgets, &[JSON], budget.to_string()).await;
    let eviction = format!("{pods}/web/eviction");
    let evict = || call(&app, "POST", &eviction, &[JSON], json!({"metadata": {"name": "web"}}).to_string());
    let (code, rejected) = evict().await;
    assert_eq!((code, &rejected["details"]["causes"][0]["reason"]), (429, &json!("DisruptionBudget")), "{rejected}");
    let allowed = json!({"status": {"observedGeneration": 1, "disruptionsAllowed": 1, "currentHealthy": 2, "desiredHealthy": 1, "expectedPods": 2}});
    call(&app, "PATCH", &format!("{budgets}/b/status"), &[MERGE], allowed.to_string()).await;
    assert_eq!(evict().await.0, 201);
    let (_, budget) = call(&app, "GET", &format!("{budgets}/b"), &[], "").await;
    assert_eq!(
        (&budget["status"]["disruptionsAllowed"], budget["status"]["disruptedPods"].get("web").is_some()),
        (&json!(0), true)
    );
}
