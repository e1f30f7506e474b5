//! The lifecycle of ResourceClaims, from creation to deletion.

use serde_json::Value;

use super::support::crash::assert_crash_consistent;
use super::*;

const PROTECTION: &str = "resource.kubernetes.io/delete-protection";

/// Returns a pod with one resource claim; `overrides` is merged into it.
fn pod_with_claim(name: &str, source: &str, source_name: &str, overrides: Value) -> Value {
    let pod = pod(name, "train", json!({"spec": {"resourceClaims": [{"name": "gpu", source: source_name}]}}));
    with(pod, overrides)
}

fn template() -> Value {
    let metadata = json!({"labels": {"team": "ml"}});
    let spec = json!({"devices": {"requests": [{"name": "one", "exactly": {"deviceClassName": "gpu"}}]}});
    json!({"apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaimTemplate",
        "metadata": {"name": "one-gpu", "namespace": "default"}, "spec": {"metadata": metadata, "spec": spec}})
}

/// Returns an allocated claim that is reserved for these pods.
fn allocated(users: &[(&str, &str)]) -> Value {
    let user = |(name, uid): &(&str, &str)| json!({"resource": "pods", "name": name, "uid": uid});
    let users: Vec<Value> = users.iter().map(user).collect();
    json!({"apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaim",
        "metadata": {"name": "shared", "namespace": "default", "finalizers": [PROTECTION]},
        "status": {"allocation": {"devices": {}}, "reservedFor": users}})
}

fn claims(cluster: &Cluster) -> Vec<&Value> {
    cluster.all(Resource::DEVICE_CLAIMS)
}

fn pod_ref(name: &str) -> ObjectRef {
    ObjectRef::new(Resource::PODS, "default", name)
}

#[test]
fn claim_is_created_from_the_template_and_deleted_when_the_pod_ends() {
    let trainer = pod_with_claim("trainer", "resourceClaimTemplateName", "one-gpu", json!({}));
    let mut cluster = Cluster::of([trainer]);
    let output = cluster.describe_reconcile(Controller::DeviceClaim, &pod_ref("trainer"));
    assert!(output.contains("Warning FailedResourceClaimCreation: PodResourceClaim gpu: "), "{output}");
    cluster.settle();
    assert!(claims(&cluster).is_empty());

    cluster.create(template()).unwrap();
    cluster.settle();
    let [claim] = claims(&cluster)[..] else { panic!("{:?}", claims(&cluster)) };
    assert_eq!(claim["metadata"]["annotations"]["resource.kubernetes.io/pod-claim-name"], "gpu");
    assert_eq!(claim["metadata"]["labels"], json!({"team": "ml"}));
    assert_eq!(claim["metadata"]["ownerReferences"][0]["name"], "trainer");
    assert_eq!(claim["spec"], template()["spec"]["spec"]);
    let name = claim["metadata"]["name"].clone();
    let statuses = &cluster.get(&pod_ref("trainer")).unwrap()["status"]["resourceClaimStatuses"];
    assert_eq!(*statuses, json!([{"name": "gpu", "resourceClaimName": name}]));

    cluster.edit(&pod_ref("trainer"), json!({"status": {"phase": "Succeeded"}}));
    cluster.settle();
    assert!(claims(&cluster).is_empty(), "the claim is deleted although the terminated pod still exists");
}

#[test]
fn created_claim_is_recorded_in_the_pod_status() {
    let uid = json!({"metadata": {"uid": "uid-of-trainer"}});
    let trainer = pod_with_claim("trainer", "resourceClaimTemplateName", "one-gpu", uid);
    check(
        &Cluster::of([template(), trainer]),
        Controller::DeviceClaim,
        &pod_ref("trainer"),
        expect![[r#"
            create resourceclaims.resource.k8s.io/default/trainer-gpu-gp2hd {"metadata":{"annotations":{"resource.kubernetes.io/pod-claim-name":"gpu"},"labels":{"team":"ml"}},"spec":{"devices":{"requests":[{"exactly":{"deviceClassName":"gpu"},"name":"one"}]}}}
            and then patch status pods/default/trainer@3 {"status":{"resourceClaimStatuses":[{"name":"gpu","resourceClaimName":"trainer-gpu-gp2hd"}]}}
        "#]],
    );
}

#[test]
fn claim_lifecycle_resumes_after_leader_changes() {
    let uid = json!({"metadata": {"uid": "uid-of-trainer"}});
    let objects = || vec![template(), pod_with_claim("trainer", "resourceClaimTemplateName", "one-gpu", uid.clone())];
    let actions = assert_crash_consistent(&[Resource::DEVICE_CLAIMS, Resource::PODS], &objects, &|cluster| {
        cluster.settle();
        let claim = reference(claims(cluster)[0]);
        let status = allocated(&[("trainer", "uid-of-trainer")])["status"].clone();
        cluster.edit(&claim, json!({"metadata": {"finalizers": [PROTECTION]}, "status": status}));
        cluster.edit(&pod_ref("trainer"), json!({"spec": {"nodeName": "n1"}}));
        cluster.settle();
        assert!(claims(cluster)[0]["status"]["allocation"].is_object());
        cluster.edit(&pod_ref("trainer"), json!({"status": {"phase": "Succeeded"}}));
        cluster.settle();
        assert!(claims(cluster).is_empty());
    });
    expect![[r#"
        create resourceclaims.resource.k8s.io/default/trainer-gpu-gp2hd
        patch status pods/default/trainer
        patch status resourceclaims.resource.k8s.io/default/trainer-gpu-gp2hd
        delete resourceclaims.resource.k8s.io/default/trainer-gpu-gp2hd
    "#]]
    .assert_eq(&actions);
}

#[test]
fn claim_is_deallocated_when_the_last_pod_ends() {
    let on_n1 = |uid: &str| json!({"metadata": {"uid": uid}, "spec": {"nodeName": "n1"}});
    let [first, second] =
        ["first", "second"].map(|name| pod_with_claim(name, "resourceClaimName", "shared", on_n1(name)));
    let mut cluster = Cluster::of([first, second, allocated(&[("first", "first"), ("gone", "gone")])]);
    cluster.settle();
    let users = |cluster: &Cluster| -> Vec<Value> {
        let users = claims(cluster)[0]["status"]["reservedFor"].as_array().cloned().unwrap_or_default();
        users.into_iter().map(|user| user["name"].clone()).collect()
    };
    assert_eq!(users(&cluster), ["first", "second"], "the deleted pod is removed and the running pod is added");
    cluster.edit(&pod_ref("first"), json!({"status": {"phase": "Failed"}}));
    cluster.settle();
    assert_eq!(users(&cluster), ["second"]);
    cluster.remove(&pod_ref("second"));
    cluster.settle();
    let claim = claims(&cluster)[0];
    assert!(claim["status"].get("allocation").is_none(), "{claim}");
    assert!(claim["metadata"].get("finalizers").is_none(), "{claim}");
}

#[test]
fn claim_deletion_waits_for_its_pod() {
    let scheduled = json!({"metadata": {"uid": "first"}, "spec": {"nodeName": "n1"}});
    let pod = pod_with_claim("first", "resourceClaimName", "shared", scheduled);
    let deleted = with(allocated(&[("first", "first")]), json!({"metadata": {"deletionTimestamp": START}}));
    let mut cluster = Cluster::of([pod, deleted]);
    cluster.settle();
    assert_eq!(claims(&cluster).len(), 1);
    cluster.remove(&pod_ref("first"));
    cluster.settle();
    assert!(claims(&cluster).is_empty());
}
