//! Parses the AdmissionReview that a webhook returns. Pure functions over JSON.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use xebec_model::{Reason, Status, value};

/// The API group of AdmissionReview.
pub(super) const GROUP: &str = "admission.k8s.io";
/// Warnings are truncated to this many bytes.
const MAX_WARNING_BYTES: usize = 256;

/// The response of an admission webhook.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct AdmissionResponse {
    pub(super) allowed: bool,
    /// The reason for a denial, as a partial Status.
    pub(crate) result: Value,
    /// A serialized JSON patch.
    pub(crate) patch: Option<Vec<u8>>,
    pub(super) warnings: Vec<String>,
    /// Audit annotations. The keys are not yet prefixed with the webhook's name.
    pub(super) annotations: Vec<(String, String)>,
}

/// Parses and validates the response to the review with this version and UID.
pub(crate) fn read(review: &Value, version: &str, uid: &str) -> Result<AdmissionResponse, String> {
    let expected = (format!("{GROUP}/{version}"), "AdmissionReview");
    let found =
        (value::text(review, "/apiVersion").unwrap_or_default(), value::text(review, "/kind").unwrap_or_default());
    let is_untyped_v1beta1 = version == "v1beta1" && found == ("", "");
    if found != (expected.0.as_str(), expected.1) && !is_untyped_v1beta1 {
        let (version, kind) = expected;
        return Err(format!("expected webhook response of {version}, Kind={kind}, got {}, Kind={}", found.0, found.1));
    }
    let Some(response) = review.get("response").filter(|response| response.is_object()) else {
        return Err("webhook response was absent".to_owned());
    };
    let echoed = value::text(response, "/uid").unwrap_or_default();
    if version == "v1" && echoed != uid {
        return Err(format!("expected response.uid=\"{uid}\", got \"{echoed}\""));
    }
    let Some(allowed) = response.get("allowed").unwrap_or(&Value::Bool(false)).as_bool() else {
        return Err("response.allowed must be true or false".to_owned());
    };
    Ok(AdmissionResponse {
        allowed,
        result: response.get("status").cloned().unwrap_or_default(),
        patch: patch(response, version)?,
        warnings: value::list(response, "/warnings").iter().filter_map(Value::as_str).map(truncate_warning).collect(),
        annotations: value::entries(response, "/auditAnnotations")
            .filter_map(|(key, text)| Some((key.clone(), text.as_str()?.to_owned())))
            .collect(),
    })
}

fn truncate_warning(warning: &str) -> String {
    warning[..warning.floor_char_boundary(MAX_WARNING_BYTES)].to_owned()
}

fn patch(response: &Value, version: &str) -> Result<Option<Vec<u8>>, String> {
    let kind = value::text(response, "/patchType");
    let Some(encoded) = value::text(response, "/patch") else {
        return match kind {
            Some(_) if version == "v1" => Err("webhook returned response.patchType but not response.patch".to_owned()),
            _ => Ok(None),
        };
    };
    match kind {
        Some("JSONPatch") => {}
        None if version == "v1beta1" => {}
        None => return Err("webhook returned response.patch but not response.patchType".to_owned()),
        Some(other) => return Err(format!("webhook returned invalid response.patchType of {other:?}")),
    }
    let decoded = STANDARD.decode(encoded).map_err(|error| format!("response.patch is not base64: {error}"))?;
    Ok(Some(decoded))
}

/// Builds the error that the client receives for a denial. The status code is always an error code, whatever the
/// webhook returned.
pub(crate) fn denial(name: &str, result: &Value) -> Status {
    let text = |pointer: &str| value::text(result, pointer);
    let denied = format!("admission webhook \"{name}\" denied the request");
    let message = match text("/message").or(text("/reason")) {
        Some(explanation) => format!("{denied}: {explanation}"),
        None => format!("{denied} without explanation"),
    };
    let code = value::number(result, "/code").and_then(|code| u16::try_from(code).ok());
    let code = code.filter(|code| (400..600).contains(code)).unwrap_or(Reason::BadRequest.code());
    let mut as_status = json!({"kind": "Status", "status": "Failure", "code": code, "message": message});
    for field in ["reason", "details"] {
        if let Some(provided) = result.get(field) {
            as_status[field] = provided.clone();
        }
    }
    Status::from_json(&as_status).unwrap_or_else(|| Status::bad_request(message))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn review(version: &str, response: Value) -> Value {
        json!({"apiVersion": format!("{GROUP}/{version}"), "kind": "AdmissionReview", "response": response})
    }

    #[test]
    fn response_is_validated_against_request() {
        let patch = STANDARD.encode("[]");
        let cases = [
            ("v1", review("v1", json!({"uid": "u", "allowed": true})), Ok(true)),
            ("v1", review("v1", json!({"uid": "u", "allowed": false})), Ok(false)),
            ("v1", review("v1", json!({"uid": "u"})), Ok(false)),
            ("v1", review("v1", json!({"allowed": true})), Err("expected response.uid")),
            ("v1", review("v1beta1", json!({"uid": "u", "allowed": true})), Err("expected webhook response of")),
            ("v1", review("v1", json!(null)), Err("webhook response was absent")),
            ("v1", review("v1", json!({"uid": "u", "allowed": "yes"})), Err("must be true or false")),
            ("v1", review("v1", json!({"uid": "u", "patchType": "JSONPatch"})), Err("but not response.patch")),
            ("v1", review("v1", json!({"uid": "u", "patch": patch})), Err("but not response.patchType")),
            (
                "v1",
                review("v1", json!({"uid": "u", "patch": patch, "patchType": "Diff"})),
                Err("invalid response.patchType"),
            ),
            ("v1", review("v1", json!({"uid": "u", "patch": "*", "patchType": "JSONPatch"})), Err("is not base64")),
            ("v1beta1", review("v1beta1", json!({"allowed": true, "patch": patch})), Ok(true)),
            ("v1beta1", json!({"response": {"allowed": true}}), Ok(true)),
        ];
        for (version, review, expect) in cases {
            match (read(&review, version, "u"), expect) {
                (Ok(response), Ok(allowed)) => assert_eq!(response.allowed, allowed, "{review}"),
                (Err(error), Err(expected_text)) => assert!(error.contains(expected_text), "{review}: {error}"),
                (found, _) => panic!("{review}: {found:?}"),
            }
        }
    }

    #[test]
    fn denial_always_has_error_status_code() {
        let summarize = |result: Value| {
            let status = denial("w", &result);
            (status.code, status.message.replace("admission webhook \"w\" denied the request", "-"))
        };
        assert_eq!(summarize(json!(null)), (400, "- without explanation".to_owned()));
        assert_eq!(summarize(json!({"code": 200, "message": "no"})), (400, "-: no".to_owned()));
        assert_eq!(
            summarize(json!({"code": 429, "reason": "TooManyRequests"})),
            (429, "-: TooManyRequests".to_owned())
        );
        assert_eq!(summarize(json!({"code": 70_000, "message": "no"})).0, 400);
        assert_eq!(denial("w", &json!({"reason": "Forbidden"})).reason, Reason::Forbidden);
    }
}
