//! Tests of the defaults that admission plugins add to pods.

use serde_json::json;

use super::*;
use crate::registry::SystemEnvironment;

fn admit(plugin: &dyn Admission, plural: &str, object: &mut Value) -> Result<(), Status> {
    admit_with_old(plugin, plural, None, object)
}

/// Runs the plugin on an update of `old`, or on a create if `old` is `None`.
pub(super) fn admit_with_old(
    plugin: &dyn Admission,
    plural: &str,
    old: Option<&Value>,
    object: &mut Value,
) -> Result<(), Status> {
    let user = User::new("jane", []);
    let mut request = AdmissionRequest {
        user: &user,
        operation: if old.is_some() { Operation::Update } else { Operation::Create },
        kind: xebec_kinds::find("", "v1", plural).unwrap(),
        subresource: None,
        namespace: Some("web"),
        name: "x",
        object,
        old,
        warnings: &Warnings::default(),
        annotations: &Annotations::default(),
        environment: &SystemEnvironment,
    };
    plugin.mutate(&mut request)?;
    plugin.validate(&request)
}

#[test]
fn default_tolerations_are_added_unless_already_tolerated() {
    let plugin = DefaultTolerations::new(Duration::from_secs(10));
    let mut pod = json!({"spec": {"tolerations": [{"key": "node.kubernetes.io/not-ready", "operator": "Exists"}]}});
    admit(&plugin, "pods", &mut pod).unwrap();
    assert_eq!(
        pod["spec"]["tolerations"][1],
        json!({"key": "node.kubernetes.io/unreachable", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 10})
    );
    assert_eq!(pod["spec"]["tolerations"].as_array().unwrap().len(), 2);
    let mut everything = json!({"spec": {"tolerations": [{"operator": "Exists"}]}});
    admit(&plugin, "pods", &mut everything).unwrap();
    assert_eq!(everything["spec"]["tolerations"].as_array().unwrap().len(), 1);
}

#[test]
fn toleration_of_ten_seconds_is_marked_unless_the_pod_had_it_by_default() {
    let plugin = DefaultTolerations::new(Duration::from_secs(300));
    let pod = |seconds: u32| {
        let toleration = json!({"key": "node.kubernetes.io/unreachable", "tolerationSeconds": seconds});
        json!({"metadata": {}, "spec": {"tolerations": [toleration]}})
    };
    let mut marked = pod(10);
    marked["metadata"]["annotations"] = json!({"xebec.dev/own-tolerations": "true"});
    for (old, seconds, is_marked) in [
        (None, 10, true),
        (None, 11, false),
        (Some(pod(10)), 10, false),
        (Some(pod(300)), 10, true),
        (Some(marked), 10, true),
    ] {
        let mut new = pod(seconds);
        admit_with_old(&plugin, "pods", old.as_ref(), &mut new).unwrap();
        assert_eq!(new["metadata"]["annotations"]["xebec.dev/own-tolerations"] == "true", is_marked, "{old:?}");
    }
}

#[tokio::test]
async fn admission_defaults_are_restored_when_pod_is_replaced() {
    let cache = crate::testing::Fixture::new().await.cache.clone();
    for plugin in plugins(&cache, Duration::from_secs(10)) {
        if !["DefaultTolerationSeconds", "Priority"].contains(&plugin.name()) {
            continue;
        }
        let mut pod = json!({"spec": {"containers": []}});
        admit(&*plugin, "pods", &mut pod).unwrap();
        let mut replacement = json!({"spec": {"containers": []}});
        assert_ne!(replacement, pod, "{}", plugin.name());
        admit_with_old(&*plugin, "pods", Some(&pod), &mut replacement).unwrap();
        assert_eq!(replacement, pod, "{}", plugin.name());
    }
}

#[tokio::test]
async fn pod_gets_topology_labels_of_its_node() {
    let fixture = crate::testing::Fixture::new().await;
    let node = crate::testing::target("nodes", None, "n1");
    let labels = json!({"topology.kubernetes.io/zone": "a", "disk": "ssd"});
    fixture.create(&node, json!({"metadata": {"labels": labels}})).await.unwrap();
    let plugin = TopologyLabels::new(fixture.cache.clone());
    let mut pod = json!({"metadata": {"labels": {"app": "web"}}, "spec": {"nodeName": "n1"}});
    admit(&plugin, "pods", &mut pod).unwrap();
    assert_eq!(pod["metadata"]["labels"], json!({"app": "web", "topology.kubernetes.io/zone": "a"}));
    for node in [json!(null), json!("gone")] {
        let mut pod = json!({"spec": {"nodeName": node}});
        admit(&plugin, "pods", &mut pod).unwrap();
        assert!(pod.get("metadata").is_none(), "{pod}");
    }
}
