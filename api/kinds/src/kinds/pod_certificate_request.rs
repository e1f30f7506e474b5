//! PodCertificateRequest: a node's request to a signer for a pod certificate.

use std::time::Duration;

use serde_json::{Value, json};
use xebec_model::certificates::pod_certificate::{DEFAULT_EXPIRATION_SECONDS, decision};
use xebec_model::value::text;
use xebec_model::{FieldErrors, kinds as descriptors, names};

use crate::checks::rule::FieldRule;
use crate::columns::{Column, cells};
use crate::defaults::FieldDefault;
use crate::kind::{Kind, Strategy};
use crate::validation;

/// Maximum length of a UID, in bytes.
const MAX_UID_LEN: usize = 128;
/// Maximum length of a base64-encoded key or signature.
const MAX_KEY_LEN: usize = 10 << 10;

pub static POD_CERTIFICATE_REQUEST: Kind = Kind {
    needs_version: true,
    // By then the node has the certificate or has sent a new request.
    time_to_live: Some(Duration::from_secs(1800)),
    columns: &[
        Column::NAME,
        Column::text("PodName", "The pod that the certificate is for.", |o, _| cells::plain(o, "/spec/podName")),
        Column::text("ServiceAccountName", "The service account of the pod.", |o, _| {
            cells::plain(o, "/spec/serviceAccountName")
        }),
        Column::text("NodeName", "The node that created the request.", |o, _| cells::plain(o, "/spec/nodeName")),
        Column::text("SignerName", "The requested signer.", |o, _| cells::plain(o, "/spec/signerName")),
        Column::text("State", "The state of the request.", |o, _| {
            json!(decision(o).map_or("Pending", |(state, _)| state))
        }),
        Column::text("UnverifiedUserAnnotations", "Annotations that the pod passes to the signer.", |o, _| {
            cells::map(o, "/spec/unverifiedUserAnnotations")
        })
        .wide(),
    ],
    selectable,
    defaults: &[FieldDefault::number("spec.maxExpirationSeconds", DEFAULT_EXPIRATION_SECONDS)],
    rules: &[
        FieldRule::required("spec.podName"),
        FieldRule::named("spec.podName", names::dns_subdomain),
        FieldRule::required("spec.podUID"),
        FieldRule::max_length("spec.podUID", MAX_UID_LEN),
        FieldRule::required("spec.serviceAccountName"),
        FieldRule::named("spec.serviceAccountName", names::dns_subdomain),
        FieldRule::required("spec.serviceAccountUID"),
        FieldRule::max_length("spec.serviceAccountUID", MAX_UID_LEN),
        FieldRule::required("spec.nodeName"),
        FieldRule::named("spec.nodeName", names::dns_subdomain),
        FieldRule::required("spec.nodeUID"),
        FieldRule::max_length("spec.nodeUID", MAX_UID_LEN),
        FieldRule::max_length("spec.pkixPublicKey", MAX_KEY_LEN),
        FieldRule::max_length("spec.proofOfPossession", MAX_KEY_LEN),
        FieldRule::max_length("status.certificateChain", 100 << 10),
        FieldRule::immutable("spec"),
    ],
    strategy: &PodCertificateStrategy,
    ..Kind::new(&descriptors::POD_CERTIFICATE_REQUEST)
};

fn selectable(request: &Value) -> Vec<(&'static str, String)> {
    let field = |pointer: &str| text(request, pointer).unwrap_or_default().to_owned();
    vec![
        ("spec.signerName", field("/spec/signerName")),
        ("spec.podName", field("/spec/podName")),
        ("spec.nodeName", field("/spec/nodeName")),
    ]
}

struct PodCertificateStrategy;

impl Strategy for PodCertificateStrategy {
    fn validate(&self, request: &Value) -> FieldErrors {
        validation::pod_certificate::validate(request)
    }

    fn validate_update(&self, new: &Value, old: &Value) -> FieldErrors {
        validation::pod_certificate::validate_update(new, old)
    }
}
