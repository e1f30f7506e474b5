//! Computes the desired local APIServices, and the discovery priorities of local groups and versions.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use xebec_kinds::Catalogue;
use xebec_model::meta::conditions;
use xebec_model::value;

/// The label of an APIService that is created and deleted automatically.
pub(super) const AUTOMANAGED_LABEL: &str = "kube-aggregator.kubernetes.io/automanaged";
/// The label value for a CRD's APIService, which is deleted with the CRD.
const MANAGED_FOR_CRD: &str = "true";
/// The label value for a built-in group version.
const MANAGED_ON_START: &str = "onstart";
/// This group has no APIService, as in Kubernetes.
const APIREGISTRATION_GROUP: &str = "apiregistration.k8s.io";
/// The group and version priority of CRDs, which are listed after all built-in groups.
const CRD_PRIORITIES: (i64, i64) = (1_000, 100);

/// The group priorities of Kubernetes. Higher priorities are listed first.
const GROUP_PRIORITIES: [(&str, i64); 20] = [
    ("", 18_000),
    ("apps", 17_800),
    ("events.k8s.io", 17_750),
    ("authentication.k8s.io", 17_700),
    ("authorization.k8s.io", 17_600),
    ("autoscaling", 17_500),
    ("batch", 17_400),
    ("certificates.k8s.io", 17_300),
    ("networking.k8s.io", 17_200),
    ("policy", 17_100),
    ("rbac.authorization.k8s.io", 17_000),
    ("storage.k8s.io", 16_800),
    ("apiextensions.k8s.io", 16_700),
    ("admissionregistration.k8s.io", 16_700),
    ("scheduling.k8s.io", 16_600),
    ("coordination.k8s.io", 16_500),
    ("node.k8s.io", 16_300),
    ("discovery.k8s.io", 16_200),
    ("flowcontrol.apiserver.k8s.io", 16_100),
    ("resource.k8s.io", 15_900),
];

/// The discovery priority of a local group.
pub fn group_priority(group: &str) -> i64 {
    if group == APIREGISTRATION_GROUP {
        return 18_000;
    }
    GROUP_PRIORITIES.iter().find(|(known, _)| *known == group).map_or(CRD_PRIORITIES.0, |(_, priority)| *priority)
}

/// The discovery priority of a local version within its group.
pub fn version_priority(group: &str, version: &str) -> i64 {
    match (group, version) {
        ("", _) => 1,
        ("autoscaling", "v2") => 30,
        _ if group == APIREGISTRATION_GROUP || GROUP_PRIORITIES.iter().any(|(known, _)| *known == group) => 15,
        _ => CRD_PRIORITIES.1,
    }
}

/// A change to make to an APIService.
#[derive(Debug, PartialEq)]
pub(super) enum ApiServiceAction {
    Create(Value),
    /// The object carries the current resource version.
    Update(Value),
    Delete(String),
    /// Local APIServices are always available.
    MarkAvailable(Value),
}

/// Returns the actions that turn `present` into the desired state. `now` is in RFC 3339 format.
pub(super) fn plan(kinds: &Catalogue, present: &[Value], now: &str) -> Vec<ApiServiceAction> {
    let desired = desired(kinds);
    let name = |object: &Value| value::text(object, "/metadata/name").unwrap_or_default().to_owned();
    let names: BTreeSet<String> = present.iter().map(name).collect();
    let absent = desired
        .iter()
        .filter(|(name, _)| !names.contains(*name))
        .map(|(_, object)| ApiServiceAction::Create(object.clone()));
    let changes = present.iter().filter_map(|object| plan_change(&desired, object, &name(object), now));
    absent.chain(changes).collect()
}

fn plan_change(desired: &BTreeMap<String, Value>, object: &Value, name: &str, now: &str) -> Option<ApiServiceAction> {
    let managed = object["metadata"]["labels"][AUTOMANAGED_LABEL].as_str();
    match (managed, desired.get(name)) {
        (Some(MANAGED_FOR_CRD), None) => return Some(ApiServiceAction::Delete(name.to_owned())),
        (Some(_), Some(desired)) if object["spec"] != desired["spec"] => {
            let mut repaired = object.clone();
            repaired["spec"] = desired["spec"].clone();
            return Some(ApiServiceAction::Update(repaired));
        }
        _ => {}
    }
    let is_local = object["spec"].get("service").is_none_or(Value::is_null);
    if !is_local || conditions::is_true(object, "Available") {
        return None;
    }
    let mut marked = object.clone();
    marked["status"] = json!({"conditions": [{
        "type": "Available", "status": "True", "reason": "Local",
        "message": "Local APIServices are always available", "lastTransitionTime": now,
    }]});
    Some(ApiServiceAction::MarkAvailable(marked))
}

/// The desired APIServices by name, one for each served group version.
fn desired(kinds: &Catalogue) -> BTreeMap<String, Value> {
    let custom: BTreeSet<(&str, &str)> = kinds.custom().map(|kind| (kind.group, kind.version)).collect();
    let group_versions: BTreeSet<(&str, &str)> = kinds.kinds().map(|kind| (kind.group, kind.version)).collect();
    let built_in = group_versions.difference(&custom).filter(|(group, _)| *group != APIREGISTRATION_GROUP);
    let built_in = built_in.map(|(group, version)| object(group, version, MANAGED_ON_START));
    let custom = custom.iter().map(|(group, version)| object(group, version, MANAGED_FOR_CRD));
    built_in.chain(custom).collect()
}

fn object(group: &str, version: &str, managed: &str) -> (String, Value) {
    let name = format!("{version}.{group}");
    let mut spec = json!({
        "version": version, "groupPriorityMinimum": group_priority(group),
        "versionPriority": version_priority(group, version),
    });
    if !group.is_empty() {
        spec["group"] = json!(group);
    }
    let object = json!({
        "apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService",
        "metadata": {"name": name, "labels": {AUTOMANAGED_LABEL: managed}}, "spec": spec,
    });
    (name, object)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn definition(versions: &[&str]) -> Value {
        let version = |name: &&str| json!({"name": name, "served": true, "storage": *name == versions[0], "schema": {"openAPIV3Schema": {"type": "object"}}});
        json!({
            "metadata": {"name": "ships.example.com"},
            "spec": {
                "group": "example.com", "scope": "Namespaced", "versions": versions.iter().map(version).collect::<Vec<_>>(),
                "names": {"plural": "ships", "singular": "ship", "kind": "Ship", "listKind": "ShipList"},
            },
            "status": {
                "acceptedNames": {"plural": "ships", "singular": "ship", "kind": "Ship", "listKind": "ShipList"},
                "conditions": [{"type": "Established", "status": "True"}],
            },
        })
    }

    fn created(kinds: &Catalogue) -> Vec<Value> {
        let created = plan(kinds, &[], "now").into_iter().map(|action| match action {
            ApiServiceAction::Create(object) => object,
            other => panic!("{other:?}"),
        });
        created.collect()
    }

    #[test]
    fn every_built_in_group_has_api_service_and_priority() {
        let objects = created(&Catalogue::default());
        let find = |name: &str| objects.iter().find(|object| object["metadata"]["name"] == name);
        assert_eq!(
            find("v1.").unwrap()["spec"],
            json!({"version": "v1", "groupPriorityMinimum": 18_000, "versionPriority": 1})
        );
        assert_eq!(find("v2.autoscaling").unwrap()["spec"]["versionPriority"], 30);
        assert!(find("v1.apiregistration.k8s.io").is_none());
        for object in &objects {
            let group = object["spec"]["group"].as_str().unwrap_or_default();
            assert!(GROUP_PRIORITIES.iter().any(|(known, _)| *known == group), "{group} has no priority");
        }
    }

    #[test]
    fn crd_api_services_follow_served_versions() {
        let mut kinds = Catalogue::default();
        let baseline_count = created(&kinds).len();
        kinds.define(&definition(&["v2", "v1"])).unwrap();
        let mut objects = created(&kinds);
        assert_eq!(objects.len(), baseline_count + 2);
        for object in &mut objects {
            object["status"] = json!({"conditions": [{"type": "Available", "status": "True"}]});
        }
        assert_eq!(plan(&kinds, &objects, "now"), []);
        kinds.define(&definition(&["v2"])).unwrap();
        assert_eq!(plan(&kinds, &objects, "now"), [ApiServiceAction::Delete("v1.example.com".to_owned())]);
    }

    #[test]
    fn local_api_services_are_marked_available_and_edits_reverted() {
        let kinds = Catalogue::default();
        let mut objects = created(&kinds);
        let marked = plan(&kinds, &objects, "now");
        assert_eq!(marked.len(), objects.len());
        assert!(
            marked
                .iter()
                .all(|action| matches!(action, ApiServiceAction::MarkAvailable(object) if conditions::is_true(object, "Available")))
        );
        objects.truncate(1);
        objects[0]["spec"]["groupPriorityMinimum"] = json!(1);
        let actions = plan(&kinds, &objects, "now");
        assert!(actions.iter().any(
            |action| matches!(action, ApiServiceAction::Update(object) if object["spec"]["groupPriorityMinimum"] != 1)
        ));
    }

    #[test]
    fn user_defined_api_service_is_not_modified() {
        let user_defined = json!({
            "metadata": {"name": "v1beta1.metrics.k8s.io"},
            "spec": {"group": "metrics.k8s.io", "version": "v1beta1", "service": {"name": "a", "namespace": "b"}},
        });
        let actions = plan(&Catalogue::default(), &[user_defined], "now");
        assert!(actions.iter().all(|action| matches!(action, ApiServiceAction::Create(_))));
    }
}
