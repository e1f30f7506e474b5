//! Formats RBAC rules as a table: one row per resource, with all verbs allowed on it.

use std::collections::BTreeMap;

use serde_json::Value;
use xebec_model::value::list;

/// A resource in a group, optionally limited to one name, or a non-resource URL.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct RuleTarget<'a> {
    group: &'a str,
    resource: &'a str,
    name: &'a str,
    path: &'a str,
}

/// Converts a SelfSubjectRulesReview status to rows, in kubectl's columns and sorted like kubectl by the formatted
/// verbs.
pub(super) fn rows(status: &Value) -> Vec<Vec<String>> {
    let mut verbs_of: BTreeMap<RuleTarget<'_>, Vec<&str>> = BTreeMap::new();
    for rule in list(status, "/resourceRules").iter().chain(list(status, "/nonResourceRules")) {
        for target in resources(rule).into_iter().chain(paths(rule)) {
            let known = verbs_of.entry(target).or_default();
            let more: Vec<&str> = texts(&rule["verbs"]).filter(|verb| !known.contains(verb)).collect();
            known.extend(more);
        }
    }
    let mut all_rules: Vec<_> =
        verbs_of.into_iter().map(|(target, verbs)| (format!("[{}]", verbs.join(" ")), target)).collect();
    all_rules.sort();
    all_rules.into_iter().map(|(verbs, target)| row(target, verbs)).collect()
}

/// Whether `rules` together allow everything that `rule` allows.
pub(super) fn covers(rules: &[Value], rule: &Value) -> bool {
    let mut targets = resources(rule).into_iter().chain(paths(rule));
    targets.all(|target| texts(&rule["verbs"]).all(|verb| rules.iter().any(|known| allows(known, target, verb))))
}

fn allows(rule: &Value, target: RuleTarget<'_>, verb: &str) -> bool {
    let allows = |field: &str, wanted: &str| texts(&rule[field]).any(|word| word == wanted || word == "*");
    if !allows("verbs", verb) {
        return false;
    }
    if !target.path.is_empty() {
        return allows("nonResourceURLs", target.path);
    }
    let names = &rule["resourceNames"];
    let name_matches = list(names, "").is_empty() || texts(names).any(|name| name == target.name);
    name_matches && allows("apiGroups", target.group) && allows("resources", target.resource)
}

fn row(target: RuleTarget<'_>, verbs: String) -> Vec<String> {
    let (path, name) = (format!("[{}]", target.path), format!("[{}]", target.name));
    vec![qualified(target.resource, target.group), path, name, verbs]
}

/// Expands a rule into every combination of group, resource and resource name.
fn resources(rule: &Value) -> Vec<RuleTarget<'_>> {
    let names: Vec<&str> = texts(&rule["resourceNames"]).collect();
    let names = if names.is_empty() { vec![""] } else { names };
    let mut targets = Vec::new();
    for group in texts(&rule["apiGroups"]) {
        for resource in texts(&rule["resources"]) {
            targets.extend(names.iter().map(|name| RuleTarget { group, resource, name, path: "" }));
        }
    }
    targets
}

fn paths(rule: &Value) -> impl Iterator<Item = RuleTarget<'_>> {
    texts(&rule["nonResourceURLs"]).map(|path| RuleTarget { path, ..RuleTarget::default() })
}

/// Formats a name such as `deployments.apps/scale`.
fn qualified(resource: &str, group: &str) -> String {
    match (resource.split_once('/'), group) {
        (_, "") => resource.to_owned(),
        (Some((plural, part)), group) => format!("{plural}.{group}/{part}"),
        (None, group) => format!("{resource}.{group}"),
    }
}

/// Formats a list as Go does: `[a b]`.
pub(super) fn bracketed(values: &[Value]) -> String {
    format!("[{}]", values.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(" "))
}

fn texts(value: &Value) -> impl Iterator<Item = &str> {
    list(value, "").iter().filter_map(Value::as_str)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn verbs_of_a_resource_are_merged_into_one_row() {
        let status = json!({
            "resourceRules": [
                {"verbs": ["get", "list"], "apiGroups": ["", "apps"], "resources": ["pods", "deployments/scale"]},
                {"verbs": ["list", "delete"], "apiGroups": [""], "resources": ["pods"]},
                {"verbs": ["get"], "apiGroups": [""], "resources": ["secrets"], "resourceNames": ["a", "b"]},
            ],
            "nonResourceRules": [{"verbs": ["get"], "nonResourceURLs": ["/healthz", "/version"]}],
        });
        let found: Vec<String> = rows(&status).iter().map(|row| row.join("|")).collect();
        let expected = [
            "pods|[]|[]|[get list delete]",
            "deployments/scale|[]|[]|[get list]",
            "deployments.apps/scale|[]|[]|[get list]",
            "pods.apps|[]|[]|[get list]",
            "|[/healthz]|[]|[get]",
            "|[/version]|[]|[get]",
            "secrets|[]|[a]|[get]",
            "secrets|[]|[b]|[get]",
        ];
        assert_eq!(found, expected);
    }

    #[test]
    fn no_rules_yield_no_rows() {
        assert!(rows(&Value::Null).is_empty());
    }
}
