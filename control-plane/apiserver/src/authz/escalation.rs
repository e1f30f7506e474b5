//! Privilege escalation prevention: checks whether one set of rules covers another.

use k8s_openapi::api::rbac::v1::PolicyRule;

use super::Attributes;
use super::rules::covers;
use crate::request::User;

/// Describes the first permission in `requested` that `held` does not cover. Each verb, group, resource and name is
/// checked separately, so it does not matter how the permissions are split into rules.
pub fn first_uncovered(held: &[&PolicyRule], requested: &[PolicyRule]) -> Option<String> {
    let placeholder_user = User::new("", []);
    requested.iter().find_map(|rule| uncovered_in_rule(held, rule, &placeholder_user))
}

fn uncovered_in_rule(held: &[&PolicyRule], rule: &PolicyRule, placeholder_user: &User) -> Option<String> {
    rule.verbs.iter().find_map(|verb| {
        let blank = Attributes::blank(placeholder_user, verb);
        uncovered_path(held, rule, blank).or_else(|| uncovered_resource(held, rule, blank))
    })
}

fn uncovered_path(held: &[&PolicyRule], rule: &PolicyRule, blank: Attributes<'_>) -> Option<String> {
    let path = rule.non_resource_urls.iter().flatten().find(|path| {
        let attrs = Attributes { path: Some(path), ..blank };
        !held.iter().any(|held| covers(held, &attrs))
    })?;
    Some(format!("{} {path}", blank.verb))
}

fn uncovered_resource(held: &[&PolicyRule], rule: &PolicyRule, blank: Attributes<'_>) -> Option<String> {
    let names: Vec<Option<&str>> = match rule.resource_names.as_deref() {
        None | Some([]) => vec![None],
        Some(names) => names.iter().map(|name| Some(name.as_str())).collect(),
    };
    for group in rule.api_groups.iter().flatten() {
        for full in rule.resources.iter().flatten() {
            let (resource, subresource) = full.split_once('/').unwrap_or((full, ""));
            let attrs = Attributes { group, resource, subresource, ..blank };
            let is_held = |name| held.iter().any(|held| covers(held, &Attributes { name, ..attrs }));
            if names.iter().any(|name| !is_held(*name)) {
                return Some(format!("{} {full} in group \"{group}\"", blank.verb));
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn check(held: Value, requested: Value, expect: Option<&str>) {
        let held: Vec<PolicyRule> = serde_json::from_value(held).unwrap();
        let requested: Vec<PolicyRule> = serde_json::from_value(requested).unwrap();
        assert_eq!(first_uncovered(&held.iter().collect::<Vec<_>>(), &requested).as_deref(), expect);
    }

    fn pods(verbs: &[&str]) -> Value {
        json!([{"apiGroups": [""], "resources": ["pods"], "verbs": verbs}])
    }

    #[test]
    fn coverage_ignores_how_rules_are_split() {
        let held = json!([
            {"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]},
            {"apiGroups": [""], "resources": ["pods"], "verbs": ["list"]},
        ]);
        check(held, pods(&["get", "list"]), None);
        check(pods(&["get", "list"]), json!([]), None);
    }

    #[test]
    fn uncovered_permission_is_reported() {
        check(pods(&["get"]), pods(&["get", "delete"]), Some("delete pods in group \"\""));
        check(pods(&["get"]), pods(&["*"]), Some("* pods in group \"\""));
        check(json!([]), json!([{"nonResourceURLs": ["/metrics"], "verbs": ["get"]}]), Some("get /metrics"));
    }

    #[test]
    fn resource_names_restrict_and_wildcards_cover() {
        let named = json!([{"apiGroups": [""], "resources": ["pods"], "verbs": ["get"], "resourceNames": ["a"]}]);
        check(pods(&["get"]), named.clone(), None);
        check(named, pods(&["get"]), Some("get pods in group \"\""));
        let wildcard_rules = json!([{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]);
        check(wildcard_rules.clone(), wildcard_rules, None);
        let scale = json!([{"apiGroups": ["apps"], "resources": ["*/scale"], "verbs": ["patch"]}]);
        check(
            scale.clone(),
            json!([{"apiGroups": ["apps"], "resources": ["deployments/scale"], "verbs": ["patch"]}]),
            None,
        );
        check(
            json!([{"apiGroups": ["apps"], "resources": ["deployments/scale"], "verbs": ["patch"]}]),
            scale,
            Some("patch */scale in group \"apps\""),
        );
    }
}
