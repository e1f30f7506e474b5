//! Decides the next action for a CertificateSigningRequest, as a pure function of the request and the time.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use xebec_apiserver::authn::csr::Signer;
use xebec_model::meta::conditions;
use xebec_model::value::text;

/// How long a request is retained after it was signed, was denied or failed. `PENDING_RETENTION` applies to all other
/// requests.
const FINISHED_RETENTION: SignedDuration = SignedDuration::from_hours(1);
const PENDING_RETENTION: SignedDuration = SignedDuration::from_hours(24);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CsrAction {
    /// Nothing to do for this long.
    Wait(Duration),
    /// The request awaits approval. That of an authorized node is approved automatically.
    AutoApprove,
    /// The request is approved and names a built-in signer.
    Sign(Signer),
    /// The request's retention period has expired.
    Remove,
}

/// Returns the action that is due for `request` at `now`.
pub(super) fn next_action(request: &Value, now: Timestamp) -> CsrAction {
    let has = |condition: &str| conditions::find(request, condition).is_some_and(|found| found["status"] == "True");
    let signer = Signer::parse(text(request, "/spec/signerName").unwrap_or_default());
    let is_signed = text(request, "/status/certificate").is_some();
    let is_finished = is_signed || has("Denied") || has("Failed");
    let end = last_update(request)
        .checked_add(if is_finished { FINISHED_RETENTION } else { PENDING_RETENTION })
        .unwrap_or(Timestamp::MAX);
    if now >= end {
        return CsrAction::Remove;
    }
    let remaining = Duration::try_from(end.duration_since(now)).unwrap_or_default();
    match (is_finished, has("Approved"), signer) {
        (false, true, Some(signer)) => CsrAction::Sign(signer),
        (false, false, Some(Signer::KubeletClient)) => CsrAction::AutoApprove,
        _ => CsrAction::Wait(remaining),
    }
}

/// Returns the time of the request's last condition update, or of its creation.
fn last_update(request: &Value) -> Timestamp {
    let updates = request.pointer("/status/conditions").and_then(Value::as_array).into_iter().flatten();
    let updates = updates.filter_map(|condition| text(condition, "/lastUpdateTime")?.parse().ok());
    let created = text(request, "/metadata/creationTimestamp").and_then(|at| at.parse().ok());
    updates.chain(created).max().unwrap_or(Timestamp::UNIX_EPOCH)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn check(signer: &str, conditions: &[&str], certificate: &str, hours: i64, expect: CsrAction) {
        let created = "2030-01-01T00:00:00Z";
        let conditions: Vec<Value> =
            conditions.iter().map(|name| json!({"type": name, "status": "True", "lastUpdateTime": created})).collect();
        let request = json!({
            "metadata": {"creationTimestamp": created}, "spec": {"signerName": signer},
            "status": {"conditions": conditions, "certificate": certificate},
        });
        let now = created.parse::<Timestamp>().unwrap() + SignedDuration::from_hours(hours);
        assert_eq!(next_action(&request, now), expect);
    }

    const CLIENT: &str = "kubernetes.io/kube-apiserver-client";
    const KUBELET: &str = "kubernetes.io/kube-apiserver-client-kubelet";

    fn hours(hours: u64) -> CsrAction {
        CsrAction::Wait(Duration::from_secs(hours * 3600))
    }

    #[test]
    fn approved_requests_are_signed_only_for_built_in_signers() {
        check(CLIENT, &["Approved"], "", 0, CsrAction::Sign(Signer::Client));
        check("example.com/own", &["Approved"], "", 0, hours(24));
        check("kubernetes.io/legacy-unknown", &["Approved"], "", 0, hours(24));
        check(CLIENT, &["Approved", "Denied"], "", 0, hours(1));
        check(CLIENT, &[], "", 0, hours(24));
        check(KUBELET, &[], "", 0, CsrAction::AutoApprove);
    }

    #[test]
    fn finished_requests_are_retained_for_an_hour_and_pending_ones_for_a_day() {
        check(CLIENT, &["Approved"], "c", 0, hours(1));
        check(CLIENT, &["Approved"], "c", 1, CsrAction::Remove);
        check(CLIENT, &["Approved", "Failed"], "", 1, CsrAction::Remove);
        check(CLIENT, &[], "", 23, hours(1));
        check(CLIENT, &[], "", 24, CsrAction::Remove);
    }
}
