//! PodCertificateRequest: a node asks a signer for a certificate of one of its pods.

use std::time::Duration;

use serde_json::{Value, json};

use super::{Kind, Scope, Strategy, Subresource};
use crate::defaults::Fill;
use crate::pod_certificate::{USUAL_SECONDS, decision};
use crate::table::{Column, cells};
use crate::validation::rule::Rule;
use crate::value::text;
use crate::{FieldErrors, names, validation};

/// The most bytes of a uid.
const UID: usize = 128;
/// The most bytes of a key and of a signature, in base64.
const KEY: usize = 10 << 10;

/// PodCertificateRequest.
pub static POD_CERTIFICATE_REQUEST: Kind = Kind {
    group: "certificates.k8s.io",
    version: "v1beta1",
    kind: "PodCertificateRequest",
    plural: "podcertificaterequests",
    singular: "podcertificaterequest",
    scope: Scope::Namespaced,
    subresources: &[Subresource::Status],
    needs_version: true,
    // By then its node has the certificate, or has asked anew.
    time_to_live: Some(Duration::from_secs(1800)),
    columns: &[
        Column::NAME,
        Column::text("PodName", "For whom.", |o, _| cells::plain(o, "/spec/podName")),
        Column::text("ServiceAccountName", "The pod's account.", |o, _| cells::plain(o, "/spec/serviceAccountName")),
        Column::text("NodeName", "Who asks.", |o, _| cells::plain(o, "/spec/nodeName")),
        Column::text("SignerName", "Who is to sign.", |o, _| cells::plain(o, "/spec/signerName")),
        Column::text("State", "What became of it.", |o, _| json!(decision(o).map_or("Pending", |(state, _)| state))),
        Column::text("UnverifiedUserAnnotations", "What the pod tells the signer.", |o, _| {
            cells::map(o, "/spec/unverifiedUserAnnotations")
        })
        .wide(),
    ],
    selectable,
    defaults: &[Fill::number("spec.maxExpirationSeconds", USUAL_SECONDS)],
    rules: &[
        Rule::required("spec.podName"),
        Rule::named("spec.podName", names::dns_subdomain),
        Rule::required("spec.podUID"),
        Rule::no_longer("spec.podUID", UID),
        Rule::required("spec.serviceAccountName"),
        Rule::named("spec.serviceAccountName", names::dns_subdomain),
        Rule::required("spec.serviceAccountUID"),
        Rule::no_longer("spec.serviceAccountUID", UID),
        Rule::required("spec.nodeName"),
        Rule::named("spec.nodeName", names::dns_subdomain),
        Rule::required("spec.nodeUID"),
        Rule::no_longer("spec.nodeUID", UID),
        Rule::no_longer("spec.pkixPublicKey", KEY),
        Rule::no_longer("spec.proofOfPossession", KEY),
        Rule::no_longer("status.certificateChain", 100 << 10),
        Rule::immutable("spec"),
    ],
    strategy: &PodCertificateStrategy,
    ..Kind::BASE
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
