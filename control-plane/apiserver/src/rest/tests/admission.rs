//! Tests of the defaults and rejections of built-in admission, as clients see them.

use futures::future::join_all;
use serde_json::json;
use xebec_model::{Subresource, quota};

use super::*;
use crate::registry::{DeleteOptions, Patch, PatchKind, WriteOptions};
use crate::request::Annotations;
use crate::testing::{cx, kind, target};

const JSON: (&str, &str) = ("content-type", "application/json");
const PODS: &str = "/api/v1/namespaces/default/pods";

fn pod(name: &str, container: Value) -> String {
    let mut container = container;
    container["name"] = json!("app");
    container["image"] = json!("shop:1");
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": {"containers": [container]}})
        .to_string()
}

async fn forbidden_message(app: &Router, body: String) -> String {
    let (code, response) = call(app, "POST", PODS, &[JSON], body).await;
    assert_eq!(code, 403, "{response}");
    response["message"].as_str().unwrap().to_owned()
}

/// Creates a ResourceQuota and fills in its status, as the quota controller would.
async fn quota(fixture: &Fixture, hard: Value) {
    let target = target("resourcequotas", Some("default"), "q");
    let stored = fixture.create(&target, json!({"spec": {"hard": hard}})).await.unwrap();
    let pods = fixture.cache.list(kind("pods"), Some("default"));
    let pods = pods.iter().map(|pod| (kind("pods"), pod.object.to_value()));
    let body = json!({"status": quota::count(&stored.to_value(), pods.map(|(kind, pod)| (kind.descriptor, pod)))});
    let status = target.subresource(Subresource::Status);
    let patch = Patch { kind: PatchKind::Merge, body };
    fixture.registry.patch(&cx(), &status, &patch, &WriteOptions::default()).await.unwrap();
}

fn used(fixture: &Fixture) -> Value {
    let stored = fixture.cache.get(kind("resourcequotas"), Some("default"), "q").unwrap();
    stored.to_value()["status"]["used"].clone()
}

#[tokio::test]
async fn quota_is_enforced_and_usage_is_reported() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    quota(&fixture, json!({"pods": "1", "requests.cpu": "2"})).await;
    let requests = |cpu: &str| json!({"resources": {"requests": {"cpu": cpu}}});
    assert_eq!(
        forbidden_message(&app, pod("a", json!({}))).await,
        "pods \"a\" is forbidden: failed quota: q: must specify requests.cpu for: app"
    );
    assert_eq!(
        forbidden_message(&app, pod("a", requests("3"))).await,
        "pods \"a\" is forbidden: exceeded quota: q, requested: requests.cpu=3, used: requests.cpu=0, \
         limited: requests.cpu=2"
    );
    assert_eq!(call(&app, "POST", PODS, &[JSON], pod("a", requests("1"))).await.0, 201);
    assert_eq!(used(&fixture), json!({"pods": "1", "requests.cpu": "1"}));
    assert!(
        forbidden_message(&app, pod("b", requests("1")))
            .await
            .contains("requested: pods=1, used: pods=1, limited: pods=1")
    );
    let dry = format!("{PODS}?dryRun=All");
    assert_eq!(call(&app, "POST", &dry, &[JSON], pod("b", requests("1"))).await.0, 403);
    assert_eq!(call(&app, "DELETE", &format!("{PODS}/a"), &[], "").await.0, 200);
    assert_eq!(used(&fixture), json!({"pods": "0", "requests.cpu": "0"}));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quota_is_exact_under_concurrent_writes() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    quota(&fixture, json!({"pods": "5"})).await;
    let create = |number: usize| {
        let app = app.clone();
        async move { call(&app, "POST", PODS, &[JSON], pod(&format!("p{number}"), json!({}))).await.0 }
    };
    let codes = join_all((0..20).map(create)).await;
    assert_eq!(codes.iter().filter(|code| **code == 201).count(), 5, "{codes:?}");
    assert_eq!(used(&fixture), json!({"pods": "5"}));
    let delete = |pod: String| {
        let registry = fixture.registry.clone();
        async move { registry.delete(&cx(), &target("pods", Some("default"), &pod), &DeleteOptions::default()).await }
    };
    let pods = fixture.cache.list(kind("pods"), Some("default"));
    let deleted = join_all(pods.iter().map(|pod| delete(pod.object.meta().name.clone()))).await;
    assert!(deleted.iter().all(Result::is_ok));
    assert_eq!(used(&fixture), json!({"pods": "0"}));
}

#[tokio::test]
async fn quota_without_status_rejects_the_resources_it_limits() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    let target = target("resourcequotas", Some("default"), "q");
    fixture.create(&target, json!({"spec": {"hard": {"pods": "5"}}})).await.unwrap();
    assert!(
        forbidden_message(&app, pod("a", json!({}))).await.contains("status unknown for quota: q, resources: pods")
    );
    fixture.config_map("free", "1").await.unwrap();
}

#[tokio::test]
async fn limit_range_sets_defaults_and_enforces_limits() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    let limits = json!([{"type": "Container", "max": {"cpu": "1"}, "default": {"cpu": "500m"}}]);
    fixture.create(&target("limitranges", Some("default"), "l"), json!({"spec": {"limits": limits}})).await.unwrap();
    let (code, created) = call(&app, "POST", PODS, &[JSON], pod("a", json!({}))).await;
    assert_eq!(code, 201, "{created}");
    assert_eq!(created["spec"]["containers"][0]["resources"]["limits"], json!({"cpu": "500m"}));
    assert!(created["metadata"]["annotations"]["kubernetes.io/limit-ranger"].as_str().unwrap().contains("cpu limit"));
    let over_limit = json!({"resources": {"limits": {"cpu": "2"}}});
    assert!(
        forbidden_message(&app, pod("b", over_limit))
            .await
            .ends_with("maximum cpu usage per Container is 1, but limit is 2")
    );
}

/// A pod's resources are checked only on creation; a claim is checked on every write.
#[tokio::test]
async fn limit_range_checks_pods_on_create_and_claims_on_every_write() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    let merge = ("content-type", "application/merge-patch+json");
    let claims = "/api/v1/namespaces/default/persistentvolumeclaims";
    let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "c"}, "spec": {
        "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "2Gi"}},
    }});
    let over_limit = json!({"resources": {"limits": {"cpu": "2"}}});
    assert_eq!(call(&app, "POST", PODS, &[JSON], pod("a", over_limit)).await.0, 201);
    let (code, created) = call(&app, "POST", claims, &[JSON], claim.to_string()).await;
    assert_eq!((code, &created["metadata"]["finalizers"]), (201, &json!(["kubernetes.io/pvc-protection"])));
    let limits = json!([
        {"type": "Container", "max": {"cpu": "1"}}, {"type": "PersistentVolumeClaim", "max": {"storage": "1Gi"}},
    ]);
    fixture.create(&target("limitranges", Some("default"), "l"), json!({"spec": {"limits": limits}})).await.unwrap();
    let deadline = json!({"spec": {"activeDeadlineSeconds": 60}}).to_string();
    let (code, response) = call(&app, "PATCH", &format!("{PODS}/a"), &[merge], deadline).await;
    assert_eq!(code, 200, "{response}");
    let label = json!({"metadata": {"labels": {"a": "b"}}}).to_string();
    let (code, response) = call(&app, "PATCH", &format!("{claims}/c"), &[merge], label).await;
    assert_eq!(code, 403, "{response}");
    assert!(response["message"].as_str().unwrap().contains("maximum storage usage per PersistentVolumeClaim is 1Gi"));
}

/// A pod that predates a stricter Pod Security level can still be annotated and labeled, but cannot run a different
/// image.
#[tokio::test]
async fn stricter_pod_security_level_allows_metadata_changes_to_existing_pods() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    let merge = ("content-type", "application/merge-patch+json");
    let strategic = ("content-type", "application/strategic-merge-patch+json");
    assert_eq!(call(&app, "POST", PODS, &[JSON], pod("old", json!({}))).await.0, 201);
    let level = json!({"metadata": {"labels": {"pod-security.kubernetes.io/enforce": "restricted"}}}).to_string();
    assert_eq!(call(&app, "PATCH", "/api/v1/namespaces/default", &[merge], level).await.0, 200);
    let old = format!("{PODS}/old");
    for key in ["example.com/note", "container.apparmor.security.beta.kubernetes.io/app"] {
        let note = json!({"metadata": {"annotations": {key: "unconfined"}}}).to_string();
        let (code, response) = call(&app, "PATCH", &old, &[merge], note).await;
        assert_eq!(code, 200, "{response}");
    }
    let image = json!({"spec": {"containers": [{"name": "app", "image": "shop:2"}]}}).to_string();
    let (code, response) = call(&app, "PATCH", &old, &[strategic], image).await;
    assert_eq!(code, 403, "{response}");
    let debugger = json!({"spec": {"ephemeralContainers": [{"name": "debug", "image": "shop:1"}]}}).to_string();
    let (code, response) = call(&app, "PATCH", &format!("{old}/ephemeralcontainers"), &[strategic], debugger).await;
    assert_eq!(code, 403, "{response}");
}

#[tokio::test]
async fn pod_security_rejects_pods_and_warns_about_templates() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    assert_eq!(call(&app, "POST", PODS, &[JSON], pod("old", json!({}))).await.0, 201);
    let labels = json!({"metadata": {"labels": {
        "pod-security.kubernetes.io/enforce": "restricted", "pod-security.kubernetes.io/warn": "restricted",
    }}});
    let merge = ("content-type", "application/merge-patch+json");
    let (response, _) = raw(&app, "PATCH", "/api/v1/namespaces/default", &[merge], labels.to_string()).await;
    let warnings: Vec<&str> =
        response.headers().get_all("warning").iter().map(|value| value.to_str().unwrap()).collect();
    assert!(warnings[0].contains(r#"existing pods in namespace \"default\" violate"#), "{warnings:?}");
    assert!(warnings[1].contains("old: allowPrivilegeEscalation != false"), "{warnings:?}");
    let message = forbidden_message(&app, pod("new", json!({}))).await;
    assert!(
        message.contains("violates PodSecurity \"restricted:latest\": allowPrivilegeEscalation != false"),
        "{message}"
    );
    let template = json!({"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "c", "image": "i"}]}});
    let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "d"},
        "spec": {"selector": {"matchLabels": {"a": "b"}}, "template": template}});
    let uri = "/apis/apps/v1/namespaces/default/deployments";
    let (response, _) = raw(&app, "POST", uri, &[JSON], deployment.to_string()).await;
    assert_eq!(response.status(), 201);
    assert!(response.headers()["warning"].to_str().unwrap().contains("would violate PodSecurity"));
    let wrong = json!({"metadata": {"labels": {"pod-security.kubernetes.io/enforce": "strict"}}});
    assert_eq!(call(&app, "PATCH", "/api/v1/namespaces/default", &[merge], wrong.to_string()).await.0, 422);
}

#[tokio::test]
async fn pod_security_audit_violations_become_audit_annotations() {
    let fixture = Fixture::new().await;
    let labels = json!({"metadata": {"labels": {
        "pod-security.kubernetes.io/audit": "restricted", "pod-security.kubernetes.io/enforce": "baseline",
    }}});
    let merge = ("content-type", "application/merge-patch+json");
    let unaudited = app(&fixture, "jane");
    assert_eq!(call(&unaudited, "PATCH", "/api/v1/namespaces/default", &[merge], labels.to_string()).await.0, 200);
    let annotations = async |body: String, expect: u16| {
        let annotations = Annotations::default();
        let record = annotations.clone();
        let audit_layer = axum::middleware::map_request(move |mut request: Request| {
            request.extensions_mut().insert(record.clone());
            std::future::ready(request)
        });
        let app = app(&fixture, "jane").layer(audit_layer);
        let (response, _) = raw(&app, "POST", PODS, &[JSON], body).await;
        assert_eq!(response.status().as_u16(), expect);
        assert!(!response.headers().contains_key("warning"));
        annotations.all()
    };
    let admitted = annotations(pod("plain", json!({})), 201).await;
    assert_eq!(admitted["pod-security.kubernetes.io/enforce-policy"], "baseline:latest");
    let violations = &admitted["pod-security.kubernetes.io/audit-violations"];
    assert!(violations.starts_with("would violate PodSecurity \"restricted:latest\": allowPrivilegeEscalation"));
    let rejected = annotations(pod("strong", json!({"securityContext": {"privileged": true}})), 403).await;
    assert!(rejected["pod-security.kubernetes.io/audit-violations"].contains("privileged"), "{rejected:?}");
}

#[tokio::test]
async fn priority_and_default_storage_classes_are_resolved() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    fixture.create(&target("priorityclasses", None, "high"), json!({"value": 1000})).await.unwrap();
    let with = |field: &str, value: &str| {
        let mut body: Value = serde_json::from_str(&pod("a", json!({}))).unwrap();
        body["spec"][field] = json!(value);
        body.to_string()
    };
    let (code, created) = call(&app, "POST", PODS, &[JSON], with("priorityClassName", "high")).await;
    assert_eq!((code, &created["spec"]["priority"]), (201, &json!(1000)), "{created}");
    assert!(
        forbidden_message(&app, with("priorityClassName", "low"))
            .await
            .contains("no PriorityClass with name low was found")
    );
    let default = json!({"metadata": {"annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
        "provisioner": "example.com/disk"});
    fixture.create(&target("storageclasses", None, "fast"), default).await.unwrap();
    let claim = json!({"spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}});
    let claimed = fixture.create(&target("persistentvolumeclaims", Some("default"), "c"), claim).await.unwrap();
    assert_eq!(claimed.to_value()["spec"]["storageClassName"], "fast");
}

#[tokio::test]
async fn pod_requires_its_service_account() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    let mut body: Value = serde_json::from_str(&pod("a", json!({}))).unwrap();
    body["spec"]["serviceAccountName"] = json!("missing");
    assert_eq!(
        forbidden_message(&app, body.to_string()).await,
        "pods \"a\" is forbidden: error looking up service account default/missing: serviceaccount \"missing\" not found"
    );
    let (_, created) = call(&app, "POST", PODS, &[JSON], pod("a", json!({}))).await;
    let name = created["spec"]["volumes"][0]["name"].as_str().unwrap();
    assert!(name.starts_with("kube-api-access-") && name.len() == 21, "{name}");
}

#[tokio::test]
async fn runtime_and_ingress_classes_are_looked_up() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    let mut body: Value = serde_json::from_str(&pod("a", json!({}))).unwrap();
    body["spec"]["runtimeClassName"] = json!("vm");
    let missing = forbidden_message(&app, body.to_string()).await;
    assert_eq!(missing, "pods \"a\" is forbidden: pod rejected: RuntimeClass \"vm\" not found");
    let class = json!({"handler": "vm", "overhead": {"podFixed": {"memory": "64Mi"}}});
    fixture.create(&target("runtimeclasses", None, "vm"), class).await.unwrap();
    let (code, created) = call(&app, "POST", PODS, &[JSON], body.to_string()).await;
    assert_eq!((code, &created["spec"]["overhead"]), (201, &json!({"memory": "64Mi"})), "{created}");

    let ingress = async |name: &str, class: Value| {
        let backend = json!({"service": {"name": "till", "port": {"number": 80}}});
        let spec = json!({"ingressClassName": class, "defaultBackend": backend});
        let created =
            fixture.create(&target("ingresses", Some("default"), name), json!({ "spec": spec })).await.unwrap();
        created.to_value()["spec"]["ingressClassName"].clone()
    };
    assert_eq!(ingress("before", Value::Null).await, Value::Null);
    let default = json!({"ingressclass.kubernetes.io/is-default-class": "true"});
    let class = json!({"metadata": {"annotations": default}, "spec": {"controller": "example.com/front"}});
    fixture.create(&target("ingressclasses", None, "front"), class).await.unwrap();
    assert_eq!(ingress("defaulted", Value::Null).await, "front");
    assert_eq!(ingress("explicit", json!("back")).await, "back");
}

#[tokio::test]
async fn claim_expansion_requires_allow_volume_expansion() {
    let fixture = Fixture::new().await;
    let claim = |class: &str, size: &str| json!({"spec": {"accessModes": ["ReadWriteOnce"], "storageClassName": class, "resources": {"requests": {"storage": size}}}});
    for (class, can_grow) in [("elastic", true), ("fixed", false)] {
        let body = json!({"provisioner": "example.com/disk", "allowVolumeExpansion": can_grow});
        fixture.create(&target("storageclasses", None, class), body).await.unwrap();
        let name = target("persistentvolumeclaims", Some("default"), class);
        fixture.create(&name, claim(class, "1Gi")).await.unwrap();
        let bound = Patch { kind: PatchKind::Merge, body: json!({"status": {"phase": "Bound"}}) };
        let status = name.clone().subresource(Subresource::Status);
        fixture.registry.patch(&cx(), &status, &bound, &WriteOptions::default()).await.unwrap();
        fixture.update(&name, claim(class, "1024Mi")).await.unwrap();
        match fixture.update(&name, claim(class, "2Gi")).await {
            Ok(grown) => assert!(can_grow, "{}", grown.to_value()),
            Err(status) => assert!(!can_grow && status.message.contains("must support resize"), "{status}"),
        }
    }
}
