//! Determines which objects a quota covers, from its `scopes` and `scopeSelector`. A scoped quota covers only the
//! objects that its scopes select.

use serde_json::Value;

use crate::kinds::KindDescriptor;
use crate::pod::qos;
use crate::value::{list, text};

/// The fields in which a claim names a VolumeAttributesClass.
const CLAIM_CLASS_POINTERS: [&str; 3] = [
    "/spec/volumeAttributesClassName",
    "/status/currentVolumeAttributesClassName",
    "/status/modifyVolumeStatus/targetVolumeAttributesClassName",
];

/// Whether the quota counts this object.
pub fn covers(quota: &Value, kind: &KindDescriptor, object: &Value) -> bool {
    let simple = list(quota, "/spec/scopes").iter().filter_map(Value::as_str);
    let mut conditions = simple
        .map(ScopeRequirement::simple)
        .chain(list(quota, "/spec/scopeSelector/matchExpressions").iter().map(ScopeRequirement::read));
    conditions.all(|condition| condition.matches(kind, object))
}

struct ScopeRequirement<'a> {
    scope: &'a str,
    operator: &'a str,
    values: &'a [Value],
}

impl<'a> ScopeRequirement<'a> {
    fn simple(scope: &'a str) -> Self {
        Self { scope, operator: "Exists", values: &[] }
    }

    fn read(expression: &'a Value) -> Self {
        let word = |pointer| text(expression, pointer).unwrap_or_default();
        Self { scope: word("/scopeName"), operator: word("/operator"), values: list(expression, "/values") }
    }

    fn matches(&self, kind: &KindDescriptor, object: &Value) -> bool {
        match (kind.group, kind.plural) {
            ("", "pods") => self.matches_pod(object),
            ("", "persistentvolumeclaims") if self.scope == "VolumeAttributesClass" => self.matches_claim(object),
            _ => false,
        }
    }

    /// A claim matches the class that it requests and, until the change is applied, the class that its volume has.
    fn matches_claim(&self, claim: &Value) -> bool {
        let named = CLAIM_CLASS_POINTERS.iter().filter_map(|pointer| text(claim, pointer));
        let named: Vec<&str> = named.collect();
        if named.is_empty() {
            self.matches_value(None)
        } else {
            named.into_iter().any(|class| self.matches_value(Some(class)))
        }
    }

    fn matches_pod(&self, pod: &Value) -> bool {
        let has = |pointer: &str| pod.pointer(pointer).is_some_and(|value| !value.is_null());
        match self.scope {
            "Terminating" => has("/spec/activeDeadlineSeconds"),
            "NotTerminating" => !has("/spec/activeDeadlineSeconds"),
            "BestEffort" => qos::class(pod) == "BestEffort",
            "NotBestEffort" => qos::class(pod) != "BestEffort",
            "PriorityClass" => self.matches_value(text(pod, "/spec/priorityClassName")),
            "CrossNamespacePodAffinity" => crosses_namespaces(pod),
            _ => false,
        }
    }

    fn matches_value(&self, found: Option<&str>) -> bool {
        let is_listed = found.is_some_and(|found| self.values.iter().any(|value| value == found));
        match self.operator {
            "In" => is_listed,
            "NotIn" => !is_listed,
            "Exists" => found.is_some(),
            "DoesNotExist" => found.is_none(),
            _ => false,
        }
    }
}

/// Whether any pod affinity term refers to other namespaces.
fn crosses_namespaces(pod: &Value) -> bool {
    let is_cross_namespace = |term: &Value| {
        !list(term, "/namespaces").is_empty() || term.get("namespaceSelector").is_some_and(|value| !value.is_null())
    };
    ["podAffinity", "podAntiAffinity"].iter().any(|affinity_kind| {
        let terms_in = |list_name: &str| list(pod, &format!("/spec/affinity/{affinity_kind}/{list_name}"));
        let preferred = terms_in("preferredDuringSchedulingIgnoredDuringExecution").iter();
        terms_in("requiredDuringSchedulingIgnoredDuringExecution").iter().any(is_cross_namespace)
            || preferred.filter_map(|weighted| weighted.get("podAffinityTerm")).any(is_cross_namespace)
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn check(quota: Value, pod: Value, expect: bool) {
        let kind = crate::kinds::resolve("pods").unwrap();
        assert_eq!(covers(&json!({ "spec": quota }), kind, &json!({ "spec": pod })), expect, "{quota} {pod}");
    }

    #[test]
    fn scopes_select_pods() {
        check(json!({}), json!({}), true);
        check(json!({"scopes": ["Terminating"]}), json!({"activeDeadlineSeconds": 5}), true);
        check(json!({"scopes": ["NotTerminating"]}), json!({"activeDeadlineSeconds": 5}), false);
        check(json!({"scopes": ["BestEffort"]}), json!({"containers": [{}]}), true);
        check(json!({"scopes": ["BestEffort", "Terminating"]}), json!({"containers": [{}]}), false);
        let cross_namespace = json!({"affinity": {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [
            {"namespaces": ["other"]}]}}});
        check(json!({"scopes": ["CrossNamespacePodAffinity"]}), cross_namespace, true);
    }

    #[test]
    fn scope_selector_matches_priority_class() {
        let by = |operator: &str, values: Value| {
            json!({"scopeSelector": {"matchExpressions": [
                {"scopeName": "PriorityClass", "operator": operator, "values": values}]}})
        };
        let high = json!({"priorityClassName": "high"});
        check(by("In", json!(["high"])), high.clone(), true);
        check(by("NotIn", json!(["high"])), high.clone(), false);
        check(by("Exists", Value::Null), high, true);
        check(by("DoesNotExist", Value::Null), json!({}), true);
    }

    #[test]
    fn scope_selector_matches_current_and_requested_claim_class() {
        let covers = |operator: &str, claim: Value| {
            let values = if operator == "In" { json!(["gold"]) } else { Value::Null };
            let scope = json!({"scopeName": "VolumeAttributesClass", "operator": operator, "values": values});
            let quota = json!({"spec": {"scopeSelector": {"matchExpressions": [scope]}}});
            covers(&quota, crate::kinds::resolve("persistentvolumeclaims").unwrap(), &claim)
        };
        let requesting_claim = json!({"spec": {"volumeAttributesClassName": "gold"}});
        let changes = json!({"spec": {"volumeAttributesClassName": "tin"},
            "status": {"currentVolumeAttributesClassName": "gold"}});
        assert!(covers("In", requesting_claim.clone()) && covers("In", changes) && covers("Exists", requesting_claim));
        assert!(!covers("In", json!({})) && !covers("Exists", json!({})) && covers("DoesNotExist", json!({})));
    }

    #[test]
    fn pod_scopes_exclude_other_kinds() {
        let quota = json!({"spec": {"scopes": ["NotTerminating"]}});
        assert!(!covers(&quota, crate::kinds::resolve("secrets").unwrap(), &json!({})));
    }
}
