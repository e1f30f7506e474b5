//! The FlowSchemas and priority levels that a cluster starts with: the mandatory and suggested objects of Kubernetes.
//! The leader creates missing objects and reverts changes: always for mandatory objects, and for suggested ones while
//! their annotation `apf.kubernetes.io/autoupdate-spec` is `true`.

use serde_json::{Value, json};
use xebec_kinds::kinds::find_api_version;

pub const GROUP: &str = "flowcontrol.apiserver.k8s.io";
const API_VERSION: &str = "flowcontrol.apiserver.k8s.io/v1";
const MANDATORY: [&str; 2] = ["exempt", "catch-all"];
const AUTO_UPDATE: &str = "apf.kubernetes.io/autoupdate-spec";
const ALL_USERS: [&str; 2] = ["system:authenticated", "system:unauthenticated"];

/// Returns the mandatory and suggested priority levels.
pub fn levels() -> Vec<Value> {
    let mut levels = mandatory_levels();
    levels.extend([
        limited("node-high", 40, 25, 64),
        limited("system", 30, 33, 64),
        limited("leader-election", 10, 0, 16),
        limited("workload-high", 40, 50, 128),
        limited("workload-low", 100, 90, 128),
        limited("global-default", 20, 50, 128),
    ]);
    levels
}

/// Returns `current` with its spec reset to `desired`, or `None` if it already matches or may keep its own spec. The
/// number of seats reserved for the exempt level is left to the administrator.
pub fn reset_spec(current: &Value, desired: &Value) -> Option<Value> {
    let name = desired["metadata"]["name"].as_str().unwrap_or_default();
    let is_auto_updated = MANDATORY.contains(&name) || current["metadata"]["annotations"][AUTO_UPDATE] == "true";
    let kind = find_api_version(API_VERSION, desired["kind"].as_str()?)?;
    let mut desired = desired.clone();
    kind.apply_defaults(&mut desired);
    kind.canonicalize(&mut desired);
    let is_same = match desired["spec"]["type"] == "Exempt" {
        true => current["spec"]["type"] == "Exempt",
        false => current["spec"] == desired["spec"],
    };
    if !is_auto_updated || is_same {
        return None;
    }
    let mut object = current.clone();
    object["spec"] = desired["spec"].take();
    Some(object)
}

/// The priority levels that always exist.
pub(super) fn mandatory_levels() -> Vec<Value> {
    let exempt = json!({"type": "Exempt", "exempt": {"nominalConcurrencyShares": 0, "lendablePercent": 0}});
    let catch_all = json!({"type": "Limited", "limited": {
        "nominalConcurrencyShares": 5, "lendablePercent": 0, "limitResponse": {"type": "Reject"},
    }});
    vec![level("exempt", &exempt), level("catch-all", &catch_all)]
}

fn level(name: &str, spec: &Value) -> Value {
    let metadata = json!({"name": name, "annotations": {AUTO_UPDATE: "true"}});
    json!({"apiVersion": API_VERSION, "kind": "PriorityLevelConfiguration", "metadata": metadata, "spec": spec})
}

fn limited(name: &str, shares: u32, lendable: u32, queues: u32) -> Value {
    let hand = if queues == 16 { 4 } else { 6 };
    let queuing = json!({"queues": queues, "handSize": hand, "queueLengthLimit": 50});
    level(
        name,
        &json!({"type": "Limited", "limited": {
            "nominalConcurrencyShares": shares, "lendablePercent": lendable,
            "limitResponse": {"type": "Queue", "queuing": queuing},
        }}),
    )
}

/// Returns the mandatory and suggested FlowSchemas.
pub fn schemas() -> Vec<Value> {
    let mut schemas = mandatory_schemas();
    schemas.extend(system_schemas());
    schemas.extend([
        schema(
            "kube-system-service-accounts",
            900,
            "workload-high",
            "ByNamespace",
            &[all_requests(&[service_accounts("kube-system", "*")])],
        ),
        schema(
            "service-accounts",
            9_000,
            "workload-low",
            "ByUser",
            &[all_requests(&[group("system:serviceaccounts")])],
        ),
        schema("global-default", 9_900, "global-default", "ByUser", &[all_requests(&ALL_USERS.map(group))]),
    ]);
    schemas
}

/// The FlowSchemas that always exist.
pub(super) fn mandatory_schemas() -> Vec<Value> {
    vec![
        schema("exempt", 1, "exempt", "", &[all_requests(&[group("system:masters")])]),
        schema("catch-all", 10_000, "catch-all", "ByUser", &[all_requests(&ALL_USERS.map(group))]),
    ]
}

/// FlowSchemas for system components.
fn system_schemas() -> Vec<Value> {
    let managers = [user("system:kube-controller-manager"), user("system:kube-scheduler")];
    let leases = |verbs: &[&str]| resources(verbs, &["coordination.k8s.io"], &["leases"]);
    let election = ["get", "create", "update"];
    let kube_system = [service_accounts("kube-system", "*")];
    let nodes = [group("system:nodes")];
    let own_state = [resources(&["*"], &[""], &["nodes", "nodes/status"]), leases(&["*"])];
    vec![
        schema(
            "probes",
            2,
            "exempt",
            "",
            &[json!({"subjects": ALL_USERS.map(group), "nonResourceRules": [
                {"verbs": ["get"], "nonResourceURLs": ["/healthz", "/readyz", "/livez"]},
            ]})],
        ),
        schema("system-leader-election", 100, "leader-election", "ByUser", &[rule(&managers, &[leases(&election)])]),
        schema(
            "workload-leader-election",
            200,
            "leader-election",
            "ByUser",
            &[rule(&kube_system, &[leases(&election)])],
        ),
        schema("system-node-high", 400, "node-high", "ByUser", &[rule(&nodes, &own_state)]),
        schema("system-nodes", 500, "system", "ByUser", &[all_requests(&nodes)]),
        schema("kube-controller-manager", 800, "workload-high", "ByNamespace", &[all_requests(&managers[..1])]),
        schema("kube-scheduler", 800, "workload-high", "ByNamespace", &[all_requests(&managers[1..])]),
    ]
}

fn schema(name: &str, precedence: u32, level: &str, distinguisher: &str, rules: &[Value]) -> Value {
    let mut spec = json!({
        "matchingPrecedence": precedence, "priorityLevelConfiguration": {"name": level}, "rules": rules,
    });
    if !distinguisher.is_empty() {
        spec["distinguisherMethod"] = json!({"type": distinguisher});
    }
    let metadata = json!({"name": name, "annotations": {AUTO_UPDATE: "true"}});
    json!({"apiVersion": API_VERSION, "kind": "FlowSchema", "metadata": metadata, "spec": spec})
}

fn user(name: &str) -> Value {
    json!({"kind": "User", "user": {"name": name}})
}

fn group(name: &str) -> Value {
    json!({"kind": "Group", "group": {"name": name}})
}

fn service_accounts(namespace: &str, name: &str) -> Value {
    json!({"kind": "ServiceAccount", "serviceAccount": {"namespace": namespace, "name": name}})
}

fn resources(verbs: &[&str], groups: &[&str], resources: &[&str]) -> Value {
    json!({"verbs": verbs, "apiGroups": groups, "resources": resources, "clusterScope": true, "namespaces": ["*"]})
}

fn rule(subjects: &[Value], resources: &[Value]) -> Value {
    json!({"subjects": subjects, "resourceRules": resources})
}

/// A rule that matches all requests of these subjects.
fn all_requests(subjects: &[Value]) -> Value {
    json!({
        "subjects": subjects, "resourceRules": [resources(&["*"], &["*"], &["*"])],
        "nonResourceRules": [{"verbs": ["*"], "nonResourceURLs": ["*"]}],
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Fixture, target};

    #[tokio::test]
    async fn stored_defaults_need_no_reset() {
        let fixture = Fixture::new().await;
        for object in schemas().into_iter().chain(levels()) {
            let plural = format!("{}s", object["kind"].as_str().unwrap().to_lowercase());
            let target = target(&plural, None, object["metadata"]["name"].as_str().unwrap());
            let current = fixture.create(&target, object.clone()).await.unwrap().to_value();
            assert_eq!(reset_spec(&current, &object), None, "{current}");
        }
    }

    #[test]
    fn changes_are_reverted_unless_auto_update_is_disabled() {
        let changed = |desired: &Value, update: &str| {
            let mut current = desired.clone();
            current["metadata"]["annotations"][AUTO_UPDATE] = json!(update);
            current["spec"]["matchingPrecedence"] = json!(7);
            reset_spec(&current, desired).map(|object| object["spec"]["matchingPrecedence"].clone())
        };
        let [exempt, .., suggested] = &schemas()[..] else { panic!("there are at least two default schemas") };
        assert_eq!(changed(exempt, "false"), Some(json!(1)));
        assert_eq!(changed(suggested, "true"), Some(json!(9_900)));
        assert_eq!(changed(suggested, "false"), None);
    }
}
