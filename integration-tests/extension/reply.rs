//! HTTP responses. All are JSON, except the plain text reply to a probe.

use serde_json::{Value, json};

/// A status code and a body.
pub(crate) struct Reply {
    pub(crate) code: u16,
    pub(crate) content_type: &'static str,
    pub(crate) body: String,
}

impl Reply {
    pub(crate) fn text(text: &str) -> Reply {
        Reply { code: 200, content_type: "text/plain", body: text.to_owned() }
    }

    pub(crate) fn json(value: &Value) -> Reply {
        Reply { code: 200, content_type: "application/json", body: value.to_string() }
    }

    /// Returns a Kubernetes `Status` failure.
    pub(crate) fn status(code: u16, reason: &str, message: &str) -> Reply {
        let status = json!({
            "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure", "message": message, "reason": reason, "code": code});
        Reply { code, ..Reply::json(&status) }
    }
}
