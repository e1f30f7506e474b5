//! The annotations with which a safe rollout shows that it has taken a change back.

use serde_json::Value;

/// Turns safe rollouts on. The others mean nothing without it.
pub const SAFE_ROLLOUT: &str = "xebec.dev/safe-rollout";
/// Holds the cause, until the workload is repaired.
pub const ROLLED_BACK: &str = "xebec.dev/rolled-back";
/// Set while the failed `helm upgrade` still runs. `status.observedGeneration` stays behind meanwhile, because helm 3
/// reads no condition, and would take the old pods for its own.
pub const HELM_WAITS: &str = "xebec.dev/helm-waits";
/// How long a template must serve to be healthy. A pod without a readiness probe is ready for a moment before it crashes.
pub const STABLE_SECONDS: i64 = 10;

/// Returns why the workload does not run what was last asked for.
pub fn cause(workload: &Value) -> Option<&str> {
    let annotations = &workload["metadata"]["annotations"];
    annotations[ROLLED_BACK].as_str().filter(|_| annotations[SAFE_ROLLOUT] == "true")
}
