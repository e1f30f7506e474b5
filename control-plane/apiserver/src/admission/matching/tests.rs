//! Table tests for matching rules and selectors against requests.

use serde_json::{Value, json};
use xebec_kinds::Catalogue;

use super::{MatchCriteria, MatchRequest};
use crate::admission::Operation;

/// Matches a request written as `CREATE apps/v1/deployments/scale web/x`. `core` is the core group; the name of a
/// cluster-scoped object has no slash.
fn match_request(criteria: &MatchCriteria, request: &str, object: Option<Value>, old: Option<Value>) -> Option<String> {
    let words: Vec<&str> = request.split(' ').collect();
    let operation = match words[0] {
        "CREATE" => Operation::Create,
        "UPDATE" => Operation::Update,
        "DELETE" => Operation::Delete,
        other => panic!("unknown operation {other}"),
    };
    let path: Vec<&str> = words[1].split('/').collect();
    let group = if path[0] == "core" { "" } else { path[0] };
    let (namespace, name) = match words[2].split_once('/') {
        Some((namespace, name)) => (Some(namespace), name),
        None => (None, words[2]),
    };
    let subject = MatchRequest {
        operation,
        kind: xebec_kinds::find(group, path[1], path[2]).expect("a built-in kind"),
        subresource: path.get(3).copied().unwrap_or_default(),
        namespace,
        name,
        object: object.as_ref(),
        old: old.as_ref(),
        namespaces: &|namespace| [("team".to_owned(), namespace.to_owned())].into(),
        catalogue: &Catalogue::default(),
    };
    criteria.matches(&subject).map(xebec_kinds::Kind::api_version)
}

fn rule(operations: &str, group: &str, version: &str, resource: &str, scope: &str) -> Value {
    json!({
        "operations": operations.split(',').collect::<Vec<_>>(), "apiGroups": [group], "apiVersions": [version],
        "resources": resource.split(',').collect::<Vec<_>>(), "scope": scope,
    })
}

#[test]
fn rule_matches_operations_groups_versions_resources_and_scope() {
    let pod = ("CREATE", "", "v1", "pods", "*");
    let table = [
        (pod, "CREATE core/v1/pods web/x", true),
        (pod, "UPDATE core/v1/pods web/x", false),
        (pod, "CREATE core/v1/pods/binding web/x", false),
        (pod, "CREATE core/v1/services web/x", false),
        (("CREATE,UPDATE", "", "v1", "pods", "*"), "UPDATE core/v1/pods web/x", true),
        (("*", "*", "*", "*", "*"), "DELETE apps/v1/deployments web/x", true),
        (("*", "*", "*", "*", "*"), "UPDATE apps/v1/deployments/scale web/x", false),
        (("*", "*", "*", "*/*", "*"), "UPDATE apps/v1/deployments/scale web/x", true),
        (("*", "*", "*", "*/*", "*"), "UPDATE apps/v1/deployments web/x", true),
        (("*", "", "v1", "pods/*", "*"), "UPDATE core/v1/pods web/x", true),
        (("*", "", "v1", "pods/*", "*"), "UPDATE core/v1/pods/status web/x", true),
        (("*", "", "v1", "pods/*", "*"), "UPDATE core/v1/nodes/status x", false),
        (("*", "*", "*", "*/scale", "*"), "UPDATE apps/v1/deployments/scale web/x", true),
        (("*", "*", "*", "*/scale", "*"), "UPDATE apps/v1/deployments web/x", false),
        (("*", "*", "*", "pods,services", "*"), "CREATE core/v1/services web/x", true),
        (("*", "apps", "*", "*", "*"), "CREATE core/v1/services web/x", false),
        (("*", "*", "*", "*", "Namespaced"), "CREATE core/v1/pods web/x", true),
        (("*", "*", "*", "*", "Namespaced"), "CREATE core/v1/nodes x", false),
        (("*", "*", "*", "*", "Namespaced"), "CREATE core/v1/namespaces x", false),
        (("*", "*", "*", "*", "Cluster"), "CREATE core/v1/namespaces x", true),
        (("*", "*", "*", "*", "Cluster"), "CREATE core/v1/pods web/x", false),
    ];
    for ((operations, group, version, resource, scope), request, is_match) in table {
        let rule = rule(operations, group, version, resource, scope);
        let criteria = MatchCriteria::of_webhook(&json!({"rules": [rule]})).unwrap();
        assert_eq!(match_request(&criteria, request, None, None).is_some(), is_match, "{rule} and {request}");
    }
}

#[test]
fn equivalent_version_matches_unless_the_match_policy_is_exact() {
    let only_v1 = |policy: &str| {
        let webhook =
            json!({"rules": [rule("*", "autoscaling", "v1", "horizontalpodautoscalers", "*")], "matchPolicy": policy});
        MatchCriteria::of_webhook(&webhook).unwrap()
    };
    let newer = "CREATE autoscaling/v2/horizontalpodautoscalers web/x";
    assert_eq!(match_request(&only_v1("Equivalent"), newer, None, None).as_deref(), Some("autoscaling/v1"));
    assert_eq!(match_request(&only_v1("Exact"), newer, None, None), None);
    let both = json!({"rules": [rule("*", "*", "*", "horizontalpodautoscalers", "*")]});
    assert_eq!(
        match_request(&MatchCriteria::of_webhook(&both).unwrap(), newer, None, None).as_deref(),
        Some("autoscaling/v2")
    );
    let events = json!({"rules": [rule("*", "events.k8s.io", "*", "events", "*")]});
    let criteria = MatchCriteria::of_webhook(&events).unwrap();
    assert_eq!(
        match_request(&criteria, "CREATE core/v1/events web/x", None, None).as_deref(),
        Some("events.k8s.io/v1")
    );
}

fn labelled(name: &str, team: &str) -> Option<Value> {
    Some(json!({"metadata": {"name": name, "labels": {"team": team}}}))
}

#[test]
fn namespace_selector_matches_the_namespace_labels() {
    let rule = rule("*", "*", "*", "*/*", "*");
    let webhook = json!({"rules": [rule], "namespaceSelector": {"matchLabels": {"team": "web"}}});
    let criteria = MatchCriteria::of_webhook(&webhook).unwrap();
    let is_match = |request, object, old| match_request(&criteria, request, object, old).is_some();
    assert!(is_match("CREATE core/v1/pods web/x", None, None));
    assert!(!is_match("CREATE core/v1/pods shop/x", None, None));
    assert!(is_match("CREATE core/v1/nodes x", labelled("x", "shop"), None), "cluster-scoped objects are never exempt");
    assert!(
        is_match("CREATE core/v1/namespaces x", labelled("x", "web"), None),
        "a Namespace is matched by its own labels"
    );
    assert!(
        !is_match("UPDATE core/v1/namespaces x", labelled("x", "shop"), labelled("x", "web")),
        "an update uses the new labels"
    );
    assert!(is_match("DELETE core/v1/namespaces x", None, labelled("x", "web")), "a deletion uses the old labels");
}

#[test]
fn object_selector_matches_the_old_or_the_new_object() {
    let webhook =
        json!({"rules": [rule("*", "*", "*", "*/*", "*")], "objectSelector": {"matchLabels": {"team": "web"}}});
    let criteria = MatchCriteria::of_webhook(&webhook).unwrap();
    let is_match = |request, object, old| match_request(&criteria, request, object, old).is_some();
    assert!(is_match("CREATE core/v1/pods a/x", labelled("x", "web"), None));
    assert!(!is_match("CREATE core/v1/pods a/x", labelled("x", "shop"), None));
    assert!(is_match("UPDATE core/v1/pods a/x", labelled("x", "shop"), labelled("x", "web")));
    assert!(is_match("DELETE core/v1/pods a/x", None, labelled("x", "web")));
    assert!(
        !is_match("CREATE core/v1/pods/exec a/x", Some(json!({"command": ["ls"]})), None),
        "options have no labels"
    );
}

#[test]
fn policy_supports_resource_names_and_exclusions_and_matches_all_without_rules() {
    let everything = MatchCriteria::of_policy(&json!({})).unwrap();
    assert!(match_request(&everything, "DELETE core/v1/pods/eviction a/x", None, None).is_some());
    let mut named = rule("*", "", "v1", "configmaps", "*");
    named["resourceNames"] = json!(["settings"]);
    let policy = json!({"resourceRules": [rule("*", "", "v1", "*", "*")], "excludeResourceRules": [named]});
    let criteria = MatchCriteria::of_policy(&policy).unwrap();
    assert!(match_request(&criteria, "UPDATE core/v1/configmaps a/x", None, None).is_some());
    assert!(match_request(&criteria, "UPDATE core/v1/configmaps a/settings", None, None).is_none());
    assert!(
        match_request(&MatchCriteria::of_webhook(&json!({})).unwrap(), "CREATE core/v1/pods a/x", None, None).is_none()
    );
}
