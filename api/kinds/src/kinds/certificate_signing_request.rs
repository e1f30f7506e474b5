//! CertificateSigningRequest: a request for a signed certificate.

use jiff::Timestamp;
use serde_json::{Value, json};
use xebec_model::kinds::Subresource;
use xebec_model::meta::conditions;
use xebec_model::value::{self, list, number, text};
use xebec_model::{FieldErrors, kinds as descriptors, names};

use crate::checks::rule::FieldRule;
use crate::columns::{Column, age, cells};
use crate::kind::{Kind, Strategy};
use crate::validation;

pub static CERTIFICATE_SIGNING_REQUEST: Kind = Kind {
    name_rule: names::path_segment,
    columns: &[
        Column::NAME,
        Column::AGE,
        Column::text("SignerName", "The requested signer.", |o, _| cells::plain(o, "/spec/signerName")),
        Column::text("Requestor", "The user who created the request.", |o, _| cells::plain(o, "/spec/username")),
        Column::text("RequestedDuration", "The requested validity of the certificate.", requested_duration),
        Column::text("Condition", "Whether the request is pending, approved, denied, failed or issued.", |o, _| {
            json!(condition(o))
        }),
    ],
    selectable: |o| vec![("spec.signerName", text(o, "/spec/signerName").unwrap_or_default().to_owned())],
    rules: &[
        FieldRule::required("spec.request"),
        FieldRule::required("spec.signerName"),
        FieldRule::required("spec.usages"),
        FieldRule::one_of("spec.usages[]", &validation::certificate::USAGES),
        FieldRule::at_least("spec.expirationSeconds", 600),
        FieldRule::immutable("spec"),
    ],
    strategy: &CertificateStrategy,
    ..Kind::new(&descriptors::CERTIFICATE_SIGNING_REQUEST)
};

fn requested_duration(request: &Value, _: Timestamp) -> Value {
    match number(request, "/spec/expirationSeconds") {
        Some(seconds) => json!(age::human(seconds)),
        None => json!("<none>"),
    }
}

fn condition(request: &Value) -> String {
    let is = |condition| conditions::find(request, condition).is_some();
    let decision = match (is("Denied"), is("Approved")) {
        (true, _) => "Denied",
        (false, true) => "Approved",
        (false, false) => "Pending",
    };
    let failed = if is("Failed") { ",Failed" } else { "" };
    let issued = if text(request, "/status/certificate").is_some() { ",Issued" } else { "" };
    format!("{decision}{failed}{issued}")
}

/// The approval subresource changes only the conditions; the rest of the status belongs to the signer.
struct CertificateStrategy;

impl Strategy for CertificateStrategy {
    fn take_part(&self, subresource: Subresource, request: &mut Value, proposed: &Value) {
        if subresource != Subresource::Approval {
            return;
        }
        if let Some(status) = value::child(request, "status") {
            status["conditions"] = json!(list(proposed, "/status/conditions"));
        }
    }

    fn prepare_status_update(&self, new: &mut Value, old: &Value) {
        validation::certificate::keep_decisions(new, old);
    }

    fn validate(&self, request: &Value) -> FieldErrors {
        validation::certificate::validate(request)
    }

    fn validate_update(&self, new: &Value, old: &Value) -> FieldErrors {
        validation::certificate::validate_update(new, old)
    }
}
