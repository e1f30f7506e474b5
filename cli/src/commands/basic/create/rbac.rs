//! Builds roles and bindings from flags.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use serde_json::{Map, Value, json};

use crate::args::{CreateBinding, CreateClusterRole, PolicyRuleArguments, Subjects};
use crate::client::Kinds;
use crate::commands::basic::run::pairs;

const GROUP: &str = "rbac.authorization.k8s.io";

/// Returns a role without rules, because resolving resources needs the cluster ([`rules`]).
pub(super) fn role(kind: &str, name: &str) -> Value {
    json!({ "apiVersion": format!("{GROUP}/v1"), "kind": kind, "metadata": { "name": name }, "rules": [] })
}

pub(super) fn cluster_role(flags: &CreateClusterRole) -> Result<Value> {
    let mut role = role("ClusterRole", &flags.name);
    if let Some(labels) = &flags.aggregation_rule {
        let labels = pairs(&labels.split(',').map(str::to_owned).collect::<Vec<_>>()).context("--aggregation-rule")?;
        role["aggregationRule"] = json!({ "clusterRoleSelectors": [{ "matchLabels": labels }] });
        return Ok(role);
    }
    ensure!(!flags.rule.verb.is_empty(), "at least one verb must be specified: --verb=get,list");
    if !flags.paths.is_empty() {
        role["rules"] = json!([{ "verbs": verbs(&flags.rule), "nonResourceURLs": flags.paths }]);
    }
    Ok(role)
}

/// Returns one rule per API group of the resources.
pub(super) fn rules(rule: &PolicyRuleArguments, kinds: &Kinds) -> Result<Value> {
    ensure!(!rule.verb.is_empty(), "at least one verb must be specified: --verb=get,list");
    ensure!(!rule.resource.is_empty(), "at least one resource must be specified: --resource=pods,deployments.apps");
    let mut groups: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for word in &rule.resource {
        let (word, subresource) =
            word.split_once('/').map_or((word.as_str(), None), |(word, subresource)| (word, Some(subresource)));
        let (group, plural) = match word {
            "*" => ("*".to_owned(), "*".to_owned()),
            word => kinds.find(word).map(|kind| (kind.group.clone(), kind.plural.clone()))?,
        };
        let resource = subresource.map_or_else(|| plural.clone(), |subresource| format!("{plural}/{subresource}"));
        let known = groups.entry(group).or_default();
        if !known.contains(&resource) {
            known.push(resource);
        }
    }
    let to_rule = |(group, resources): (String, Vec<String>)| {
        let mut policy_rule = json!({ "verbs": verbs(rule), "apiGroups": [group], "resources": resources });
        if !rule.resource_name.is_empty() {
            policy_rule["resourceNames"] = json!(rule.resource_name);
        }
        policy_rule
    };
    Ok(groups.into_iter().map(to_rule).collect())
}

/// `*` makes all other verbs redundant.
fn verbs(rule: &PolicyRuleArguments) -> Vec<&str> {
    if rule.verb.iter().any(|verb| verb == "*") { vec!["*"] } else { rule.verb.iter().map(String::as_str).collect() }
}

pub(super) fn binding(kind: &str, flags: &CreateBinding) -> Result<Value> {
    let (role_kind, role) = match (&flags.clusterrole, &flags.role) {
        (Some(role), _) => ("ClusterRole", role),
        (None, Some(role)) if kind == "RoleBinding" => ("Role", role),
        _ => anyhow::bail!(
            "a role must be specified: --clusterrole=NAME{}",
            if kind == "RoleBinding" { " or --role=NAME" } else { "" }
        ),
    };
    Ok(json!({
        "apiVersion": format!("{GROUP}/v1"), "kind": kind, "metadata": { "name": flags.name },
        "roleRef": { "apiGroup": GROUP, "kind": role_kind, "name": role }, "subjects": subjects(&flags.subjects)?,
    }))
}

/// Converts the subject flags to a binding's `subjects`.
pub(in crate::commands) fn subjects(flags: &Subjects) -> Result<Vec<Value>> {
    let named = |kind: &'static str| move |name: &String| json!({ "apiGroup": GROUP, "kind": kind, "name": name });
    let mut subjects: Vec<Value> = flags.user.iter().map(named("User")).collect();
    subjects.extend(flags.group.iter().map(named("Group")));
    for account in &flags.serviceaccount {
        let parts = account.split_once(':').filter(|(namespace, name)| !namespace.is_empty() && !name.is_empty());
        let (namespace, name) =
            parts.with_context(|| format!("serviceaccount must be <namespace>:<name>: {account:?}"))?;
        subjects.push(Value::Object(Map::from_iter([
            ("kind".to_owned(), json!("ServiceAccount")),
            ("name".to_owned(), json!(name)),
            ("namespace".to_owned(), json!(namespace)),
        ])));
    }
    Ok(subjects)
}

/// Appends `more` to the existing subjects, skipping duplicates.
pub(in crate::commands) fn merge_subjects(known: &Value, more: &[Value]) -> Value {
    let mut subjects = known.as_array().cloned().unwrap_or_default();
    for subject in more {
        let is_same =
            |known: &Value| ["kind", "name", "namespace"].iter().all(|field| known[*field] == subject[*field]);
        if !subjects.iter().any(is_same) {
            subjects.push(subject.clone());
        }
    }
    Value::Array(subjects)
}

#[cfg(test)]
mod tests {
    use xebec_proto::v1::Kind;

    use super::super::objects::tests::object_for;
    use super::*;

    #[test]
    fn role_has_a_rule_for_each_group() {
        let kind =
            |group: &str, plural: &str| Kind { group: group.to_owned(), plural: plural.to_owned(), ..Kind::default() };
        let kinds = Kinds::from(vec![kind("", "pods"), kind("apps", "deployments")]);
        let words = |text: &str| -> Vec<String> { text.split(',').map(str::to_owned).collect() };
        let rule = PolicyRuleArguments {
            verb: words("get,list"),
            resource: words("pods,pods/log,deployments.apps"),
            resource_name: words("web"),
        };
        let expected = json!([
            {"verbs": ["get", "list"], "apiGroups": [""], "resources": ["pods", "pods/log"], "resourceNames": ["web"]},
            {"verbs": ["get", "list"], "apiGroups": ["apps"], "resources": ["deployments"], "resourceNames": ["web"]},
        ]);
        assert_eq!(rules(&rule, &kinds).expect("known kinds"), expected);
        assert!(rules(&PolicyRuleArguments { resource: words("nope"), ..rule }, &kinds).is_err());
    }

    #[test]
    fn binding_names_its_role_and_its_subjects() {
        let binding = object_for(
            "xebec create rolebinding b --clusterrole=admin --user=jane --group=dev --serviceaccount=shop:till",
        );
        let binding = binding.unwrap();
        assert_eq!(binding["roleRef"], json!({"apiGroup": GROUP, "kind": "ClusterRole", "name": "admin"}));
        let subject = |kind: &str, name: &str| json!({"apiGroup": GROUP, "kind": kind, "name": name});
        let account = json!({"kind": "ServiceAccount", "name": "till", "namespace": "shop"});
        assert_eq!(binding["subjects"], json!([subject("User", "jane"), subject("Group", "dev"), account]));
        for wrong in ["clusterrolebinding b --role=r", "rolebinding b", "rolebinding b --role=r --serviceaccount=till"]
        {
            assert!(object_for(&format!("xebec create {wrong}")).is_err(), "{wrong}");
        }
    }

    #[test]
    fn cluster_role_supports_non_resource_urls_and_aggregation() {
        let role = object_for("xebec create clusterrole r --verb=get --non-resource-url=/healthz,/logs/*").unwrap();
        assert_eq!(role["rules"], json!([{"verbs": ["get"], "nonResourceURLs": ["/healthz", "/logs/*"]}]));
        let role = object_for("xebec create clusterrole r --aggregation-rule=a=b").unwrap();
        assert_eq!(role["aggregationRule"], json!({"clusterRoleSelectors": [{"matchLabels": {"a": "b"}}]}));
        assert!(object_for("xebec create clusterrole r").is_err());
    }
}
