//! Validation of PodCertificateRequests, and of the projected volumes for which nodes create them.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::PodCertificateProjection;
use serde_json::Value;
use xebec_model::certificates::pod_certificate::{
    DECISIONS, DEFAULT_EXPIRATION_SECONDS, ISSUED, KEY_TYPES, chain, decision, verify_proof,
};
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::names;
use xebec_model::value::{entries, is_unset, list, number, text};

use crate::checks::{local_path, one_of, required_name};

/// Minimum lifetime of a certificate, in seconds.
const MIN_LIFETIME_SECONDS: i64 = 3600;
/// Maximum lifetime of a certificate, except for Kubernetes' own signers.
const MAX_LIFETIME_SECONDS: i64 = 91 * 24 * 3600;
/// Minimum distance of the refresh time from the start and the end of validity, in seconds.
const REFRESH_MARGIN_SECONDS: i64 = 600;
/// Maximum total size of the annotations passed to the signer, in bytes.
const MAX_ANNOTATION_BYTES: usize = 256 << 10;
/// The timestamp fields of the status.
const TIME_FIELDS: [&str; 3] = ["notBefore", "beginRefreshAt", "notAfter"];
const OMITTED: &str = "<value omitted>";

/// Validates a request, in addition to the per-field rules in the kind table.
pub fn validate(request: &Value) -> FieldErrors {
    let (mut errors, path) = (FieldErrors::new(), FieldPath::new("spec"));
    let signer = text(request, "/spec/signerName").unwrap_or_default();
    signer_and_lifetime(signer, number(request, "/spec/maxExpirationSeconds"), &path, &mut errors);
    let user_annotations = entries(request, "/spec/unverifiedUserAnnotations");
    let user_annotations = user_annotations.map(|(key, value)| (key.as_str(), value.as_str().unwrap_or_default()));
    annotations(user_annotations, &path.child("unverifiedUserAnnotations"), &mut errors);
    let uid = text(request, "/spec/podUID").unwrap_or_default();
    let invalid = match verify_proof(&public_key(request), uid, &bytes(request, "/spec/proofOfPossession")) {
        Some(true) => None,
        Some(false) => Some(("proofOfPossession", "must be a signature of spec.podUID made with the key".to_owned())),
        None => Some(("pkixPublicKey", format!("must be a PKIX public key of one of {}", KEY_TYPES.join(", ")))),
    };
    errors.extend(invalid.map(|(field, detail)| FieldError::invalid(&path.child(field), OMITTED, detail)));
    errors
}

/// Validates a `podCertificate` volume projection.
pub(super) fn projection(source: &PodCertificateProjection, path: &FieldPath, errors: &mut FieldErrors) {
    signer_and_lifetime(&source.signer_name, source.max_expiration_seconds.map(i64::from), path, errors);
    one_of(errors, &path.child("keyType"), Some(&source.key_type), &KEY_TYPES);
    let user_annotations = source.user_annotations.iter().flat_map(BTreeMap::iter);
    annotations(
        user_annotations.map(|(key, value)| (key.as_str(), value.as_str())),
        &path.child("userAnnotations"),
        errors,
    );
    let files = [
        ("credentialBundlePath", &source.credential_bundle_path),
        ("keyPath", &source.key_path),
        ("certificateChainPath", &source.certificate_chain_path),
    ];
    let named: Vec<_> = files.into_iter().filter_map(|(field, file)| Some((field, file.as_deref()?))).collect();
    errors.require(!named.is_empty(), || {
        FieldError::required(path, "specify at least one of credentialBundlePath, keyPath and certificateChainPath")
    });
    for (index, (field, file)) in named.iter().enumerate() {
        local_path(errors, &path.child(field), file);
        let is_new = named[..index].iter().all(|(_, other)| other != file);
        errors.require(is_new, || FieldError::duplicate(&path.child(field), *file));
    }
}

/// Checks the signer name and the requested lifetime.
fn signer_and_lifetime(signer: &str, seconds: Option<i64>, path: &FieldPath, errors: &mut FieldErrors) {
    required_name(errors, &path.child("signerName"), signer, names::signer);
    let domain = signer.split('/').next().unwrap_or_default();
    let longest = if domain == "kubernetes.io" || domain.ends_with(".kubernetes.io") {
        DEFAULT_EXPIRATION_SECONDS
    } else {
        MAX_LIFETIME_SECONDS
    };
    if let Some(seconds) = seconds.filter(|seconds| !(MIN_LIFETIME_SECONDS..=longest).contains(seconds)) {
        let detail = format!("must be in the range [{MIN_LIFETIME_SECONDS}, {longest}]");
        errors.push(FieldError::invalid(&path.child("maxExpirationSeconds"), seconds, detail));
    }
}

fn annotations<'a>(entries: impl Iterator<Item = (&'a str, &'a str)>, path: &FieldPath, errors: &mut FieldErrors) {
    let mut total = 0;
    for (key, value) in entries {
        total += key.len() + value.len();
        let prefixed =
            if key.contains('/') { Ok(()) } else { Err("must be prefixed with a domain, such as acme.io/foo".into()) };
        let checked = prefixed.and_then(|()| names::qualified_name(&key.to_ascii_lowercase()));
        errors.extend(checked.err().map(|detail| FieldError::invalid(path, key, detail)));
    }
    errors.require(total <= MAX_ANNOTATION_BYTES, || FieldError::too_long(path, MAX_ANNOTATION_BYTES));
}

fn public_key(request: &Value) -> Vec<u8> {
    bytes(request, "/spec/pkixPublicKey")
}

fn bytes(request: &Value, pointer: &str) -> Vec<u8> {
    text(request, pointer).and_then(|encoded| STANDARD.decode(encoded).ok()).unwrap_or_default()
}

/// Validates a status update. The signer decides only once, and only an issued request has status fields other than its
/// condition.
pub fn validate_update(new: &Value, old: &Value) -> FieldErrors {
    let (mut errors, path) = (FieldErrors::new(), FieldPath::new("status"));
    if new["status"] == old["status"] {
        return errors;
    }
    if decision(old).is_some() {
        errors.push(FieldError::forbidden(&path, "is immutable once the request is issued, denied or failed"));
        return errors;
    }
    conditions(new, &path.child("conditions"), &mut errors);
    if decision(new).is_some_and(|(state, _)| state == ISSUED) {
        issued(new, &path, &mut errors);
        return errors;
    }
    let set = TIME_FIELDS.into_iter().chain(["certificateChain"]).filter(|field| !is_unset(&new["status"][field]));
    errors.extend(
        set.map(|field| FieldError::forbidden(&path.child(field), "may only be set with the Issued condition")),
    );
    errors
}

fn conditions(request: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    let entries = list(request, "/status/conditions");
    errors.require(entries.len() <= 1, || FieldError::too_many(path, entries.len(), 1));
    for (index, condition) in entries.iter().enumerate() {
        for (field, supported) in [("type", &DECISIONS[..]), ("status", &["True"])] {
            let value = condition[field].as_str().unwrap_or_default();
            one_of(errors, &path.index(index).child(field), Some(value), supported);
        }
    }
}

/// Checks that the certificate is for the requested key, and that the status matches its validity period.
fn issued(request: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    let at = path.child("certificateChain");
    let chain = match chain(text(request, "/status/certificateChain").unwrap_or_default()) {
        Ok(chain) => chain,
        Err(detail) => return errors.push(FieldError::invalid(&at, OMITTED, detail)),
    };
    let Ok((_, leaf)) = x509_parser::parse_x509_certificate(&chain[0]) else { return };
    errors.require(leaf.public_key().raw == public_key(request), || {
        FieldError::invalid(&at, OMITTED, "leaf certificate was not issued to the requested public key")
    });
    let (start, end) = (leaf.validity().not_before.timestamp(), leaf.validity().not_after.timestamp());
    let longest = number(request, "/spec/maxExpirationSeconds").unwrap_or(DEFAULT_EXPIRATION_SECONDS);
    errors.require((MIN_LIFETIME_SECONDS..=longest).contains(&(end - start)), || {
        let detail = format!(
            "leaf certificate must be valid for {MIN_LIFETIME_SECONDS} to {longest} seconds, not {}",
            end - start
        );
        FieldError::invalid(&at, OMITTED, detail)
    });
    let allowed = [
        (start..=start, "must be the leaf certificate's NotBefore"),
        (
            start + REFRESH_MARGIN_SECONDS..=end - REFRESH_MARGIN_SECONDS,
            "must be at least 10 minutes after notBefore and before notAfter",
        ),
        (end..=end, "must be the leaf certificate's NotAfter"),
    ];
    for (field, (range, detail)) in TIME_FIELDS.into_iter().zip(allowed) {
        let reported = &request["status"][field];
        let time = reported.as_str().and_then(|time| time.parse::<Timestamp>().ok());
        errors.require(time.is_some_and(|time| range.contains(&time.as_second())), || {
            FieldError::invalid(&path.child(field), reported.clone(), detail)
        });
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const KEY: &str = "MCowBQYDK2VwAyEAgA6AyhV9IzwOiPBQ9Ar+hksIlqVepGHU/DPbCwfH9sg=";
    /// A certificate for that key, valid for two hours from the start of 2030.
    const LEAF: &str = "\
-----BEGIN CERTIFICATE-----\n\
MIHHMHugAwIBAgIBATAFBgMrZXAwDjEMMAoGA1UEAxMDd2ViMB4XDTMwMDEwMTAw\n\
MDAwMFoXDTMwMDEwMTAyMDAwMFowDjEMMAoGA1UEAxMDd2ViMCowBQYDK2VwAyEA\n\
gA6AyhV9IzwOiPBQ9Ar+hksIlqVepGHU/DPbCwfH9sgwBQYDK2VwA0EAxRWA9BZ3\n\
puG1R148ljvkB+YFISWfQF04ucDcGaC2BTnYIns1pCgpM7kol+LyBhiEf6M7LyCS\n\
ni7PDxCKcxtOBQ==\n\
-----END CERTIFICATE-----\n\
";

    fn issued_request() -> Value {
        json!({"spec": {"pkixPublicKey": KEY, "maxExpirationSeconds": 7200}, "status": {
            "conditions": [{"type": "Issued", "status": "True"}], "certificateChain": LEAF,
            "notBefore": "2030-01-01T00:00:00Z", "beginRefreshAt": "2030-01-01T01:50:00Z", "notAfter": "2030-01-01T02:00:00Z",
        }})
    }

    /// Returns the rejected fields when a pending request is issued with `patch` applied.
    fn rejected_fields(patch: &Value) -> Vec<String> {
        let mut new = issued_request();
        json_patch::merge(&mut new, patch);
        validate_update(&new, &json!({})).iter().map(|error| error.path.as_str().to_owned()).collect()
    }

    #[test]
    fn certificate_must_match_requested_key_and_lifetime() {
        assert_eq!(rejected_fields(&json!({})), [""; 0]);
        for spec in [json!({"pkixPublicKey": "AAAA"}), json!({"maxExpirationSeconds": 7199})] {
            assert_eq!(rejected_fields(&json!({ "spec": spec })), ["status.certificateChain"]);
        }
        let invalid = [
            ("certificateChain", json!("none")),
            ("certificateChain", json!(format!("{LEAF}{}", LEAF.replace("CERTIFICATE", "PRIVATE KEY")))),
            ("notBefore", json!("2030-01-01T00:00:01Z")),
            ("beginRefreshAt", json!("2030-01-01T00:09:59Z")),
            ("beginRefreshAt", json!("2030-01-01T01:50:01Z")),
            ("notAfter", Value::Null),
        ];
        for (field, value) in invalid {
            assert_eq!(rejected_fields(&json!({"status": {field: value}})), [format!("status.{field}")]);
        }
    }

    #[test]
    fn decision_is_single_and_immutable() {
        let [issued, denied] = ["Issued", "Denied"].map(|state| json!({"type": state, "status": "True"}));
        assert_eq!(rejected_fields(&json!({"status": {"conditions": [issued, denied]}})), ["status.conditions"]);
        assert_eq!(
            rejected_fields(&json!({"status": {"conditions": [denied]}})).len(),
            4,
            "a denied request may not have certificate fields"
        );
        let denial = json!({"status": {"conditions": [denied]}});
        assert!(validate_update(&denial, &json!({})).is_empty());
        assert!(validate_update(&denial, &denial).is_empty());
        assert!(!validate_update(&issued_request(), &denial).is_empty());
    }
}
