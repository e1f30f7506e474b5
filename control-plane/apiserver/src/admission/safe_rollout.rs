//! The annotations that opt a workload into safe rollouts, and warnings for those that would not protect it.

use std::time::Duration;

use serde_json::Value;
use xebec_kinds::Kind;
use xebec_kinds::kinds::{DAEMON_SET, DEPLOYMENT, REPLICA_SET, STATEFUL_SET};
use xebec_model::value;

pub const ANNOTATION: &str = xebec_model::workloads::rollback::SAFE_ROLLOUT;
const TIMEOUT_ANNOTATION: &str = "xebec.dev/safe-rollout-timeout";
/// The default of `progressDeadlineSeconds`, which only Deployments have.
const DEFAULT_TIMEOUT_SECONDS: u64 = 600;

pub fn kinds() -> [&'static Kind; 3] {
    [&DEPLOYMENT, &STATEFUL_SET, &DAEMON_SET]
}

/// How long a new pod may take to become ready.
pub fn timeout(workload: &Value) -> Duration {
    let deadline = workload["spec"]["progressDeadlineSeconds"].as_u64().unwrap_or(DEFAULT_TIMEOUT_SECONDS);
    annotation(workload, TIMEOUT_ANNOTATION).and_then(parse_timeout).unwrap_or(Duration::from_secs(deadline))
}

fn annotation<'a>(object: &'a Value, name: &str) -> Option<&'a str> {
    object["metadata"]["annotations"][name].as_str()
}

fn parse_timeout(text: &str) -> Option<Duration> {
    text.parse().ok().filter(jiff::SignedDuration::is_positive).map(jiff::SignedDuration::unsigned_abs)
}

pub(super) fn warning(kind: &Kind, object: &Value) -> Option<String> {
    let setting = annotation(object, ANNOTATION);
    let timeout = annotation(object, TIMEOUT_ANNOTATION);
    let spec = &object["spec"];
    if setting.or(timeout).or_else(|| annotation(&spec["template"], ANNOTATION)).is_none() || *kind == REPLICA_SET {
        return None;
    }
    let has_probe =
        value::list(spec, "/template/spec/containers").iter().any(|container| container["readinessProbe"].is_object());
    let problem = match setting {
        Some("false") => return None,
        _ if !kinds().contains(&kind) => "has no effect here; it applies to Deployments, StatefulSets and DaemonSets",
        None => "must be set on the workload's own metadata to turn on safe rollouts",
        Some(text) if text != "true" => "has no effect unless it is \"true\"",
        _ if timeout.is_some_and(|text| parse_timeout(text).is_none()) => {
            return Some(format!("annotation {TIMEOUT_ANNOTATION} is ignored: expected a duration such as 90s or 5m"));
        }
        _ if spec["strategy"]["type"] == "Recreate" => "cannot keep the old pods serving with the Recreate strategy",
        _ if spec["updateStrategy"]["type"] == "OnDelete" => "has no effect with the OnDelete strategy",
        _ if !has_probe && spec["minReadySeconds"].as_u64().unwrap_or(0) == 0 => {
            "needs a readinessProbe or minReadySeconds to keep the old pods serving: a pod that is about to crash counts as ready"
        }
        _ => return None,
    };
    Some(format!("annotation {ANNOTATION} {problem}"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use xebec_kinds::kinds::CONFIG_MAP;

    use super::*;

    #[test]
    fn annotations_that_would_not_protect_are_reported() {
        let workload =
            |annotations: Value, spec: Value| json!({"metadata": {"annotations": annotations}, "spec": spec});
        let on = json!({ANNOTATION: "true"});
        let good = workload(json!({ANNOTATION: "true", TIMEOUT_ANNOTATION: "1m30s"}), json!({"minReadySeconds": 5}));
        assert_eq!(warning(&DEPLOYMENT, &good), None);
        assert_eq!(timeout(&good), Duration::from_secs(90));
        assert!(warning(&CONFIG_MAP, &good).unwrap().contains("no effect here"));
        for (annotations, spec, expected) in [
            (json!({ANNOTATION: "yes"}), json!({}), "unless it is \"true\""),
            (json!({ANNOTATION: "true", TIMEOUT_ANNOTATION: "0s"}), json!({}), "expected a duration"),
            (json!({}), json!({"template": {"metadata": {"annotations": on}}}), "workload's own metadata"),
            (on.clone(), json!({"strategy": {"type": "Recreate"}}), "Recreate"),
            (on, json!({}), "readinessProbe"),
        ] {
            let found = warning(&DEPLOYMENT, &workload(annotations, spec)).unwrap();
            assert!(found.contains(expected), "{found}");
        }
    }
}
