//! The rules of a PodCertificateRequest, and of the volumes for which nodes make one.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::PodCertificateProjection;
use serde_json::Value;

use super::{local_path, one_of, required_name};
use crate::field::{FieldError, FieldErrors, FieldPath};
use crate::names;
use crate::pod_certificate::{DECISIONS, ISSUED, KEY_TYPES, USUAL_SECONDS, chain, decision, proves};
use crate::value::{entries, is_unset, list, number, text};

/// The shortest life of a certificate, in seconds.
const SHORTEST: i64 = 3600;
/// The longest, but for the signers of Kubernetes.
const LONGEST: i64 = 91 * 24 * 3600;
/// So long after its begin and before its end it is not renewed.
const MARGIN: i64 = 600;
/// The most bytes of what a pod tells its signer.
const TOLD: usize = 256 << 10;
/// The times in a status.
const TIMES: [&str; 3] = ["notBefore", "beginRefreshAt", "notAfter"];
const OMITTED: &str = "<value omitted>";

/// What is wrong with a request, apart from its row's rules.
pub fn validate(request: &Value) -> FieldErrors {
    let (mut errors, path) = (FieldErrors::new(), FieldPath::new("spec"));
    let signer = text(request, "/spec/signerName").unwrap_or_default();
    asked(signer, number(request, "/spec/maxExpirationSeconds"), &path, &mut errors);
    let told = entries(request, "/spec/unverifiedUserAnnotations");
    let told = told.map(|(key, value)| (key.as_str(), value.as_str().unwrap_or_default()));
    annotations(told, &path.child("unverifiedUserAnnotations"), &mut errors);
    let uid = text(request, "/spec/podUID").unwrap_or_default();
    let wrong = match proves(&public_key(request), uid, &bytes(request, "/spec/proofOfPossession")) {
        Some(true) => None,
        Some(false) => Some(("proofOfPossession", "must be spec.podUID, signed with the key".to_owned())),
        None => Some(("pkixPublicKey", format!("must be a PKIX public key of one of {}", KEY_TYPES.join(", ")))),
    };
    errors.extend(wrong.map(|(field, why)| FieldError::invalid(&path.child(field), OMITTED, why)));
    errors
}

/// What is wrong with a volume's source.
pub(super) fn projection(source: &PodCertificateProjection, path: &FieldPath, errors: &mut FieldErrors) {
    asked(&source.signer_name, source.max_expiration_seconds.map(i64::from), path, errors);
    one_of(errors, &path.child("keyType"), Some(&source.key_type), &KEY_TYPES);
    let told = source.user_annotations.iter().flat_map(BTreeMap::iter);
    annotations(told.map(|(key, value)| (key.as_str(), value.as_str())), &path.child("userAnnotations"), errors);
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

/// Of whom, and for how long.
fn asked(signer: &str, seconds: Option<i64>, path: &FieldPath, errors: &mut FieldErrors) {
    required_name(errors, &path.child("signerName"), signer, names::signer);
    let domain = signer.split('/').next().unwrap_or_default();
    let longest = if domain == "kubernetes.io" || domain.ends_with(".kubernetes.io") { USUAL_SECONDS } else { LONGEST };
    if let Some(seconds) = seconds.filter(|seconds| !(SHORTEST..=longest).contains(seconds)) {
        let why = format!("must be in the range [{SHORTEST}, {longest}]");
        errors.push(FieldError::invalid(&path.child("maxExpirationSeconds"), seconds, why));
    }
}

fn annotations<'a>(all: impl Iterator<Item = (&'a str, &'a str)>, path: &FieldPath, errors: &mut FieldErrors) {
    let mut total = 0;
    for (key, value) in all {
        total += key.len() + value.len();
        let prefixed =
            if key.contains('/') { Ok(()) } else { Err("must begin with a domain, as acme.io/foo does".into()) };
        let checked = prefixed.and_then(|()| names::qualified_name(&key.to_ascii_lowercase()));
        errors.extend(checked.err().map(|why| FieldError::invalid(path, key, why)));
    }
    errors.require(total <= TOLD, || FieldError::too_long(path, TOLD));
}

fn public_key(request: &Value) -> Vec<u8> {
    bytes(request, "/spec/pkixPublicKey")
}

fn bytes(request: &Value, pointer: &str) -> Vec<u8> {
    text(request, pointer).and_then(|encoded| STANDARD.decode(encoded).ok()).unwrap_or_default()
}

/// A signer decides once, and only a request that is issued has more than that in its status.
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
    let set = TIMES.into_iter().chain(["certificateChain"]).filter(|field| !is_unset(&new["status"][field]));
    errors.extend(set.map(|field| FieldError::forbidden(&path.child(field), "needs the condition Issued")));
    errors
}

fn conditions(request: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    let all = list(request, "/status/conditions");
    errors.require(all.len() <= 1, || FieldError::too_many(path, all.len(), 1));
    for (index, condition) in all.iter().enumerate() {
        for (field, supported) in [("type", &DECISIONS[..]), ("status", &["True"])] {
            let value = condition[field].as_str().unwrap_or_default();
            one_of(errors, &path.index(index).child(field), Some(value), supported);
        }
    }
}

/// The certificate is for the key that has asked, and the status says truly how long it lives.
fn issued(request: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    let at = path.child("certificateChain");
    let chain = match chain(text(request, "/status/certificateChain").unwrap_or_default()) {
        Ok(chain) => chain,
        Err(why) => return errors.push(FieldError::invalid(&at, OMITTED, why)),
    };
    let Ok((_, leaf)) = x509_parser::parse_x509_certificate(&chain[0]) else { return };
    errors.require(leaf.public_key().raw == public_key(request), || {
        FieldError::invalid(&at, OMITTED, "leaf certificate was not issued to the requested public key")
    });
    let (begin, end) = (leaf.validity().not_before.timestamp(), leaf.validity().not_after.timestamp());
    let longest = number(request, "/spec/maxExpirationSeconds").unwrap_or(USUAL_SECONDS);
    errors.require((SHORTEST..=longest).contains(&(end - begin)), || {
        let why = format!("leaf certificate must live for {SHORTEST} to {longest} seconds, not for {}", end - begin);
        FieldError::invalid(&at, OMITTED, why)
    });
    let allowed = [
        (begin..=begin, "must be the leaf certificate's NotBefore"),
        (begin + MARGIN..=end - MARGIN, "must be at least 10 minutes after notBefore and before notAfter"),
        (end..=end, "must be the leaf certificate's NotAfter"),
    ];
    for (field, (range, why)) in TIMES.into_iter().zip(allowed) {
        let told = &request["status"][field];
        let time = told.as_str().and_then(|time| time.parse::<Timestamp>().ok());
        errors.require(time.is_some_and(|time| range.contains(&time.as_second())), || {
            FieldError::invalid(&path.child(field), told.clone(), why)
        });
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const KEY: &str = "MCowBQYDK2VwAyEAgA6AyhV9IzwOiPBQ9Ar+hksIlqVepGHU/DPbCwfH9sg=";
    /// For that key, from 2030 on for two hours.
    const LEAF: &str = "\
-----BEGIN CERTIFICATE-----\n\
MIHHMHugAwIBAgIBATAFBgMrZXAwDjEMMAoGA1UEAxMDd2ViMB4XDTMwMDEwMTAw\n\
MDAwMFoXDTMwMDEwMTAyMDAwMFowDjEMMAoGA1UEAxMDd2ViMCowBQYDK2VwAyEA\n\
gA6AyhV9IzwOiPBQ9Ar+hksIlqVepGHU/DPbCwfH9sgwBQYDK2VwA0EAxRWA9BZ3\n\
puG1R148ljvkB+YFISWfQF04ucDcGaC2BTnYIns1pCgpM7kol+LyBhiEf6M7LyCS\n\
ni7PDxCKcxtOBQ==\n\
-----END CERTIFICATE-----\n\
";

    fn granted() -> Value {
        json!({"spec": {"pkixPublicKey": KEY, "maxExpirationSeconds": 7200}, "status": {
            "conditions": [{"type": "Issued", "status": "True"}], "certificateChain": LEAF,
            "notBefore": "2030-01-01T00:00:00Z", "beginRefreshAt": "2030-01-01T01:50:00Z", "notAfter": "2030-01-01T02:00:00Z",
        }})
    }

    /// The fields that are refused if a pending request is granted so.
    fn refused(patch: &Value) -> Vec<String> {
        let mut new = granted();
        json_patch::merge(&mut new, patch);
        validate_update(&new, &json!({})).iter().map(|error| error.path.as_str().to_owned()).collect()
    }

    #[test]
    fn a_certificate_is_for_the_key_and_the_time_that_were_asked_for() {
        assert_eq!(refused(&json!({})), [""; 0]);
        for spec in [json!({"pkixPublicKey": "AAAA"}), json!({"maxExpirationSeconds": 7199})] {
            assert_eq!(refused(&json!({ "spec": spec })), ["status.certificateChain"]);
        }
        let wrong = [
            ("certificateChain", json!("none")),
            ("certificateChain", json!(format!("{LEAF}{}", LEAF.replace("CERTIFICATE", "PRIVATE KEY")))),
            ("notBefore", json!("2030-01-01T00:00:01Z")),
            ("beginRefreshAt", json!("2030-01-01T00:09:59Z")),
            ("beginRefreshAt", json!("2030-01-01T01:50:01Z")),
            ("notAfter", Value::Null),
        ];
        for (field, value) in wrong {
            assert_eq!(refused(&json!({"status": {field: value}})), [format!("status.{field}")]);
        }
    }

    #[test]
    fn a_signer_decides_once() {
        let [issued, denied] = ["Issued", "Denied"].map(|state| json!({"type": state, "status": "True"}));
        assert_eq!(refused(&json!({"status": {"conditions": [issued, denied]}})), ["status.conditions"]);
        assert_eq!(refused(&json!({"status": {"conditions": [denied]}})).len(), 4, "it has a certificate");
        let denial = json!({"status": {"conditions": [denied]}});
        assert!(validate_update(&denial, &json!({})).is_empty());
        assert!(validate_update(&denial, &denial).is_empty());
        assert!(!validate_update(&granted(), &denial).is_empty());
    }
}
