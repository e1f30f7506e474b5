//! Validation of a CertificateSigningRequest.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::names;
use xebec_model::value::{self, list, text};

use crate::checks::{Unique, named};

/// The allowed key usages.
pub const USAGES: [&str; 23] = [
    "any",
    "cert sign",
    "client auth",
    "code signing",
    "content commitment",
    "crl sign",
    "data encipherment",
    "decipher only",
    "digital signature",
    "email protection",
    "encipher only",
    "ipsec end system",
    "ipsec tunnel",
    "ipsec user",
    "key agreement",
    "key encipherment",
    "microsoft sgc",
    "netscape sgc",
    "ocsp signing",
    "s/mime",
    "server auth",
    "signing",
    "timestamping",
];

const DECISIONS: [&str; 2] = ["Approved", "Denied"];

/// Validates a request, in addition to the per-field rules in the kind table.
pub fn validate(request: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    let path = FieldPath::new("spec");
    let encoded = text(request, "/spec/request").unwrap_or_default();
    errors.require(encoded.is_empty() || is_request(encoded), || {
        let detail = "must be a PEM block of type CERTIFICATE REQUEST";
        FieldError::invalid(&path.child("request"), encoded, detail)
    });
    if let Some(signer) = text(request, "/spec/signerName") {
        named(&mut errors, &path.child("signerName"), signer, names::prefixed_path);
    }
    conditions(request, &mut errors);
    errors
}

fn is_request(encoded: &str) -> bool {
    let decoded = STANDARD.decode(encoded).unwrap_or_default();
    let text = String::from_utf8_lossy(&decoded);
    let pem_headers = ["-----BEGIN CERTIFICATE REQUEST-----", "-----BEGIN NEW CERTIFICATE REQUEST-----"];
    pem_headers.iter().any(|line| text.trim_start().starts_with(line)) && text.contains("CERTIFICATE REQUEST-----\n")
}

fn conditions(request: &Value, errors: &mut FieldErrors) {
    let path = FieldPath::new("status.conditions");
    let (mut types, entries) = (Unique::default(), list(request, "/status/conditions"));
    for (index, condition) in entries.iter().enumerate() {
        let path = path.index(index);
        let name = text(condition, "/type").unwrap_or_default();
        errors.require(!name.is_empty(), || FieldError::required(&path.child("type"), ""));
        types.add(errors, &path.child("type"), name);
        let decided = DECISIONS.contains(&name) || name == "Failed";
        let status = text(condition, "/status").unwrap_or_default();
        errors.require(!decided || status == "True", || {
            FieldError::not_supported(&path.child("status"), status, &["True"])
        });
    }
    let both = DECISIONS.iter().all(|name| types.contains(name));
    errors.require(!both, || {
        FieldError::invalid(&path, Value::Null, "Approved and Denied conditions are mutually exclusive")
    });
}

/// Approved, Denied and Failed conditions cannot be removed, and an issued certificate cannot be changed.
pub fn validate_update(new: &Value, old: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    let path = FieldPath::new("status");
    let has = |request: &Value, name: &str| xebec_model::meta::conditions::find(request, name).is_some();
    for name in ["Approved", "Denied", "Failed"] {
        errors.require(!has(old, name) || has(new, name), || {
            let detail = format!("updates may not remove a condition of type \"{name}\"");
            FieldError::forbidden(&path.child("conditions"), detail)
        });
    }
    let certificate = text(old, "/status/certificate");
    errors.require(certificate.is_none() || certificate == text(new, "/status/certificate"), || {
        let detail = "updates may not change a certificate that was issued";
        FieldError::forbidden(&path.child("certificate"), detail)
    });
    errors
}

/// Restores the old Approved and Denied conditions, because a status update may not change them.
pub fn keep_decisions(new: &mut Value, old: &Value) {
    let is_decision = |condition: &&Value| text(condition, "/type").is_some_and(|name| DECISIONS.contains(&name));
    let before = list(old, "/status/conditions").iter().filter(is_decision);
    let others = list(new, "/status/conditions").iter().filter(|condition| !is_decision(condition));
    let merged: Vec<Value> = before.chain(others).cloned().collect();
    if let Some(status) = value::child(new, "status").filter(|_| !merged.is_empty()) {
        status["conditions"] = json!(merged);
    }
}
