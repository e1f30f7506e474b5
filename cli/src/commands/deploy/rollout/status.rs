//! Computes the status of a rollout, with kubectl's messages.

use anyhow::{Result, bail, ensure};
use serde_json::Value;
use xebec_model::meta::conditions;
use xebec_model::workloads::rollback;

/// Returns the status message, and whether the rollout is complete.
pub(crate) fn rollout_status(resource: &str, object: &Value) -> Result<(String, bool)> {
    if let Some(cause) = rollback::cause(object) {
        bail!("the rollout of {} failed and was rolled back: {cause}", object["metadata"]["name"]);
    }
    match resource {
        "deployments" => deployment(object),
        "daemonsets" => daemon_set(object),
        "statefulsets" => stateful_set(object),
        other => bail!("no status viewer has been implemented for {other}"),
    }
}

/// A safe rollout is still rolled back if a pod fails in its first seconds.
pub(crate) fn is_on_probation(object: &Value, pods: &[Value], now: jiff::Timestamp) -> bool {
    let mut ready =
        pods.iter().filter_map(|pod| conditions::find(pod, "Ready")?["lastTransitionTime"].as_str()?.parse().ok());
    object["metadata"]["annotations"][rollback::SAFE_ROLLOUT] == "true"
        && ready.any(|since| now.duration_since(since).as_secs().abs() < rollback::STABLE_SECONDS)
}

fn number(value: &Value) -> i64 {
    value.as_i64().unwrap_or_default()
}

fn is_observed(object: &Value) -> bool {
    number(&object["metadata"]["generation"]) <= number(&object["status"]["observedGeneration"])
}

fn deployment(object: &Value) -> Result<(String, bool)> {
    let (name, status) = (&object["metadata"]["name"], &object["status"]);
    if !is_observed(object) {
        return Ok(("Waiting for deployment spec update to be observed...".to_owned(), false));
    }
    let conditions = status["conditions"].as_array().map(Vec::as_slice).unwrap_or_default();
    let is_past_deadline =
        |condition: &Value| condition["type"] == "Progressing" && condition["reason"] == "ProgressDeadlineExceeded";
    ensure!(!conditions.iter().any(is_past_deadline), "deployment {name} exceeded its progress deadline");
    let wanted = object["spec"]["replicas"].as_i64().unwrap_or(1);
    let [updated, total, available] =
        ["updatedReplicas", "replicas", "availableReplicas"].map(|field| number(&status[field]));
    let waiting = if updated < wanted {
        format!("{updated} out of {wanted} new replicas have been updated...")
    } else if total > updated {
        format!("{} old replicas are pending termination...", total - updated)
    } else if available < updated {
        format!("{available} of {updated} updated replicas are available...")
    } else {
        return Ok((format!("deployment {name} successfully rolled out"), true));
    };
    Ok((format!("Waiting for deployment {name} rollout to finish: {waiting}"), false))
}

fn daemon_set(object: &Value) -> Result<(String, bool)> {
    let (name, status) = (&object["metadata"]["name"], &object["status"]);
    ensure_rolling_update(object)?;
    if !is_observed(object) {
        return Ok(("Waiting for daemon set spec update to be observed...".to_owned(), false));
    }
    let fields = ["desiredNumberScheduled", "updatedNumberScheduled", "numberAvailable"];
    let [wanted, updated, available] = fields.map(|field| number(&status[field]));
    let waiting = if updated < wanted {
        format!("{updated} out of {wanted} new pods have been updated...")
    } else if available < wanted {
        format!("{available} of {wanted} updated pods are available...")
    } else {
        return Ok((format!("daemon set {name} successfully rolled out"), true));
    };
    Ok((format!("Waiting for daemon set {name} rollout to finish: {waiting}"), false))
}

fn stateful_set(object: &Value) -> Result<(String, bool)> {
    let status = &object["status"];
    ensure_rolling_update(object)?;
    if !is_observed(object) || number(&status["observedGeneration"]) == 0 {
        return Ok(("Waiting for statefulset spec update to be observed...".to_owned(), false));
    }
    let wanted = object["spec"]["replicas"].as_i64().unwrap_or(1);
    let [ready, updated, current] =
        ["readyReplicas", "updatedReplicas", "currentReplicas"].map(|field| number(&status[field]));
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    if ready < wanted {
        return Ok((format!("Waiting for {} pods to be ready...", wanted - ready), false));
    }
    let partition = &object["spec"]["updateStrategy"]["rollingUpdate"]["partition"];
    if let Some(partition) = partition.as_i64() {
        let (wanted, done) = (wanted - partition, updated >= wanted - partition);
        return Ok(match done {
            true => (format!("partitioned roll out complete: {updated} new pods have been updated..."), true),
            false => {
                let waiting = format!("{updated} out of {wanted} new pods have been updated...");
                (format!("Waiting for partitioned roll out to finish: {waiting}"), false)
            }
        });
    }
    if status["updateRevision"] != status["currentRevision"] {
        let revision = text(&status["updateRevision"]);
        let message =
            format!("waiting for statefulset rolling update to complete {updated} pods at revision {revision}...");
        return Ok((message, false));
    }
    let revision = text(&status["currentRevision"]);
    Ok((format!("statefulset rolling update complete {current} pods at revision {revision}..."), true))
}

fn ensure_rolling_update(object: &Value) -> Result<()> {
    let strategy = object["spec"]["updateStrategy"]["type"].as_str().unwrap_or("RollingUpdate");
    ensure!(strategy == "RollingUpdate", "rollout status is only available for RollingUpdate strategy type");
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn check(resource: &str, status: Value, expected: &str, done: bool) {
        let object = json!({"metadata": {"name": "web", "generation": 2}, "spec": {"replicas": 3}, "status": status});
        assert_eq!(rollout_status(resource, &object).expect("a rollout status"), (expected.to_owned(), done));
    }

    #[test]
    fn deployment_status_matches_kubectl() {
        let status = |total: u8, updated: u8, available: u8| json!({"observedGeneration": 2, "replicas": total, "updatedReplicas": updated, "availableReplicas": available});
        let check = |status, expected, done| check("deployments", status, expected, done);
        check(json!({"observedGeneration": 1}), "Waiting for deployment spec update to be observed...", false);
        check(
            status(4, 1, 3),
            "Waiting for deployment \"web\" rollout to finish: 1 out of 3 new replicas have been updated...",
            false,
        );
        check(
            status(4, 3, 3),
            "Waiting for deployment \"web\" rollout to finish: 1 old replicas are pending termination...",
            false,
        );
        check(
            status(3, 3, 2),
            "Waiting for deployment \"web\" rollout to finish: 2 of 3 updated replicas are available...",
            false,
        );
        check(status(3, 3, 3), "deployment \"web\" successfully rolled out", true);
    }

    #[test]
    fn exceeded_progress_deadline_is_an_error() {
        let condition = json!({"type": "Progressing", "reason": "ProgressDeadlineExceeded"});
        let late = json!({"metadata": {"name": "web"}, "status": {"conditions": [condition]}});
        let error = rollout_status("deployments", &late).unwrap_err().to_string();
        assert_eq!(error, "deployment \"web\" exceeded its progress deadline");
    }

    #[test]
    fn daemon_set_and_stateful_set_status_match_kubectl() {
        let daemons = json!({"observedGeneration": 2, "desiredNumberScheduled": 2, "updatedNumberScheduled": 2, "numberAvailable": 2});
        check("daemonsets", daemons, "daemon set \"web\" successfully rolled out", true);
        let set = json!({"observedGeneration": 2, "readyReplicas": 2});
        check("statefulsets", set, "Waiting for 1 pods to be ready...", false);
        assert!(rollout_status("pods", &json!({})).is_err());
    }
}
