//! The user-facing roles, to be bound in a namespace. `view` reads everything except Secrets, `edit` also writes, and
//! `admin` also grants roles within the namespace. Each aggregates the ClusterRoles that are labelled for it.

use serde_json::{Value, json};

use super::super::rbac::GROUP;
use super::{AUTHORIZATION, READ, WRITE, role, rule};
use crate::authz::cluster;

const AGGREGATE_LABEL_PREFIX: &str = "rbac.authorization.k8s.io/aggregate-to-";

/// Returns the three roles with their rules already aggregated, each after its source roles. This leaves nothing for
/// the aggregation controller to do, which has no permissions until its own role exists.
pub(super) fn roles() -> Vec<Value> {
    let (view, edit, admin) = (view(), edit(), admin());
    let edits: Vec<Value> = edit.iter().chain(&view).cloned().collect();
    let admin_rules: Vec<Value> = edits.iter().chain(&admin).cloned().collect();
    vec![
        source_role("view", &view),
        aggregated_role("view", &view, Some("edit")),
        source_role("edit", &edit),
        aggregated_role("edit", &edits, Some("admin")),
        source_role("admin", &admin),
        aggregated_role("admin", &admin_rules, None),
    ]
}

fn aggregated_role(name: &str, rules: &[Value], aggregates_to: Option<&str>) -> Value {
    let mut aggregated = role(name, rules);
    let selector = json!({"matchLabels": {format!("{AGGREGATE_LABEL_PREFIX}{name}"): "true"}});
    aggregated["aggregationRule"] = json!({"clusterRoleSelectors": [selector]});
    if let Some(other) = aggregates_to {
        aggregated["metadata"]["labels"][format!("{AGGREGATE_LABEL_PREFIX}{other}")] = json!("true");
    }
    aggregated
}

fn source_role(target: &str, rules: &[Value]) -> Value {
    let mut source = role(&format!("system:aggregate-to-{target}"), rules);
    source["metadata"]["labels"][format!("{AGGREGATE_LABEL_PREFIX}{target}")] = json!("true");
    source
}

/// The resources and subresources that `view` can read, by API group.
const READABLE: [(&str, &[&str]); 10] = [
    (
        "",
        &[
            "bindings",
            "configmaps",
            "endpoints",
            "events",
            "limitranges",
            "namespaces",
            "namespaces/status",
            "persistentvolumeclaims",
            "persistentvolumeclaims/status",
            "pods",
            "pods/log",
            "pods/status",
            "replicationcontrollers",
            "replicationcontrollers/scale",
            "replicationcontrollers/status",
            "resourcequotas",
            "resourcequotas/status",
            "serviceaccounts",
            "services",
            "services/status",
        ],
    ),
    (
        "apps",
        &[
            "controllerrevisions",
            "daemonsets",
            "daemonsets/status",
            "deployments",
            "deployments/scale",
            "deployments/status",
            "replicasets",
            "replicasets/scale",
            "replicasets/status",
            "statefulsets",
            "statefulsets/scale",
            "statefulsets/status",
        ],
    ),
    ("autoscaling", &["horizontalpodautoscalers", "horizontalpodautoscalers/status"]),
    ("batch", &["cronjobs", "cronjobs/status", "jobs", "jobs/status"]),
    ("discovery.k8s.io", &["endpointslices"]),
    ("events.k8s.io", &["events"]),
    ("networking.k8s.io", &["ingresses", "ingresses/status", "networkpolicies"]),
    ("policy", &["poddisruptionbudgets", "poddisruptionbudgets/status"]),
    ("resource.k8s.io", &["resourceclaims", "resourceclaims/status", "resourceclaimtemplates"]),
    (cluster::METRICS_GROUP, &["pods"]),
];

/// The resources that `edit` can write, by API group. Endpoints are excluded: by editing them, a user could reach pods
/// that network policies protect.
const WRITABLE: [(&str, &[&str]); 8] = [
    (
        "",
        &[
            "configmaps",
            "events",
            "persistentvolumeclaims",
            "pods",
            "replicationcontrollers",
            "replicationcontrollers/scale",
            "serviceaccounts",
            "services",
        ],
    ),
    (
        "apps",
        &[
            "daemonsets",
            "deployments",
            "deployments/scale",
            "replicasets",
            "replicasets/scale",
            "statefulsets",
            "statefulsets/scale",
        ],
    ),
    ("autoscaling", &["horizontalpodautoscalers"]),
    ("batch", &["cronjobs", "jobs"]),
    ("events.k8s.io", &["events"]),
    ("networking.k8s.io", &["ingresses", "networkpolicies"]),
    ("policy", &["poddisruptionbudgets"]),
    ("resource.k8s.io", &["resourceclaims", "resourceclaimtemplates"]),
];

fn view() -> Vec<Value> {
    READABLE.iter().map(|(group, resources)| rule(group, resources, &READ)).collect()
}

/// A user who can create pods can run them as any ServiceAccount in the namespace, so `edit` may also impersonate those
/// accounts.
fn edit() -> Vec<Value> {
    let writable = WRITABLE.iter().map(|(group, resources)| rule(group, resources, &WRITE));
    let rest = [
        rule("", &["secrets"], &[&READ[..], &WRITE].concat()),
        rule("", &["pods/exec", "pods/attach", "pods/portforward"], &["get", "create"]),
        rule("", &["pods/proxy", "services/proxy"], &[&["get"], &WRITE[..4]].concat()),
        rule("", &["pods/eviction", "serviceaccounts/token"], &["create"]),
        rule("", &["serviceaccounts"], &["impersonate"]),
        rule("coordination.k8s.io", &["leases"], &[&READ[..], &WRITE].concat()),
    ];
    writable.chain(rest).collect()
}

fn admin() -> Vec<Value> {
    vec![
        rule(GROUP, &["roles", "rolebindings"], &[&READ[..], &WRITE].concat()),
        rule(AUTHORIZATION, &["localsubjectaccessreviews"], &["create"]),
    ]
}
