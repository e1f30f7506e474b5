//! How workloads replace their pods after a template change, for callers that predict the effect of a change.

use serde_json::Value;
use xebec_model::kinds;

use crate::workloads::deployment;

/// The limits of a rollout, in pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RolloutLimits {
    /// How many pods may exist above the desired number; per node for a DaemonSet.
    pub surge: usize,
    /// How many of the desired pods may be unavailable.
    pub unavailable: usize,
}

impl RolloutLimits {
    /// Returns the limits of a workload in its API form, or `None` if a new template does not affect existing pods.
    pub fn of(workload: &Value) -> Option<Self> {
        let [version, kind] = ["apiVersion", "kind"].map(|field| workload[field].as_str().unwrap_or_default());
        let spec = &workload["spec"];
        let rolls = spec["updateStrategy"]["type"].as_str() != Some("OnDelete");
        match kinds::find_api_version(version, kind)?.resource().as_str() {
            "deployments.apps" => {
                deployment::rollout_limits(spec).map(|[surge, unavailable]| Self { surge, unavailable })
            }
            "statefulsets.apps" if rolls => Some(Self { surge: 0, unavailable: 1 }),
            "daemonsets.apps" if rolls => {
                let surge = &spec["updateStrategy"]["rollingUpdate"]["maxSurge"];
                let no_surge = surge.is_null() || *surge == 0 || *surge == "0%";
                Some(Self { surge: usize::from(!no_surge), unavailable: usize::from(no_surge) })
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn check(kind: &str, spec: Value, expect: Option<(usize, usize)>) {
        let mut workload = json!({"apiVersion": "apps/v1", "kind": kind, "spec": {"selector": {}, "template": {}}});
        let fields = spec.as_object().unwrap().clone();
        workload["spec"].as_object_mut().unwrap().extend(fields);
        assert_eq!(
            RolloutLimits::of(&workload).map(|limits| (limits.surge, limits.unavailable)),
            expect,
            "{kind} {spec}"
        );
    }

    #[test]
    fn limits_follow_workload_kind_and_strategy() {
        check("Deployment", json!({"replicas": 1}), Some((1, 0)));
        check("Deployment", json!({"replicas": 8}), Some((2, 2)));
        let rolling =
            |surge: u8, unavailable: &str| json!({"rollingUpdate": {"maxSurge": surge, "maxUnavailable": unavailable}});
        check("Deployment", json!({"replicas": 3, "strategy": rolling(0, "10%")}), Some((0, 1)));
        check("Deployment", json!({"replicas": 3, "strategy": {"type": "Recreate"}}), Some((0, 3)));
        check("Deployment", json!({"replicas": 3, "paused": true}), None);
        check("StatefulSet", json!({"replicas": 3}), Some((0, 1)));
        check("StatefulSet", json!({"updateStrategy": {"type": "OnDelete"}}), None);
        check("DaemonSet", json!({}), Some((0, 1)));
        check("DaemonSet", json!({"updateStrategy": rolling(1, "0%")}), Some((1, 0)));
        check("ReplicaSet", json!({"replicas": 3}), None);
    }
}
