//! IngressClass: selects the controller for a class of Ingresses.

use jiff::Timestamp;
use serde_json::{Value, json};
use xebec_model::value::text;
use xebec_model::{FieldErrors, kinds as descriptors, names};

use crate::checks::rule::FieldRule;
use crate::columns::{Column, cells};
use crate::defaults::FieldDefault;
use crate::kind::{Kind, Strategy};
use crate::validation;

pub static INGRESS_CLASS: Kind = Kind {
    generation: true,
    columns: &[
        Column::NAME,
        Column::text("Controller", "The controller that implements the class.", |o, _| {
            cells::plain(o, "/spec/controller")
        }),
        Column::text("Parameters", "The object with additional configuration for the controller.", parameters),
        Column::AGE,
    ],
    defaults: &[FieldDefault::text("spec.parameters.scope", "Cluster")],
    rules: &[
        FieldRule::required("spec.controller"),
        FieldRule::named("spec.controller", names::prefixed_path),
        FieldRule::required("spec.parameters.kind"),
        FieldRule::named("spec.parameters.kind", names::path_segment),
        FieldRule::required("spec.parameters.name"),
        FieldRule::named("spec.parameters.name", names::path_segment),
        FieldRule::named("spec.parameters.apiGroup", names::dns_subdomain),
        FieldRule::named("spec.parameters.namespace", names::dns_label),
        FieldRule::one_of("spec.parameters.scope", &["Cluster", "Namespace"]),
        FieldRule::immutable("spec.controller"),
    ],
    strategy: &IngressClassStrategy,
    ..Kind::new(&descriptors::INGRESS_CLASS)
};

/// Formats the parameters reference, such as `IngressParameters.example.com/external`.
fn parameters(class: &Value, _: Timestamp) -> Value {
    let Some(reference) = class.pointer("/spec/parameters") else { return json!("<none>") };
    let group = text(reference, "/apiGroup").map(|group| format!(".{group}")).unwrap_or_default();
    let part = |pointer| text(reference, pointer).unwrap_or_default();
    json!(format!("{}{group}/{}", part("/kind"), part("/name")))
}

struct IngressClassStrategy;

impl Strategy for IngressClassStrategy {
    fn validate(&self, class: &Value) -> FieldErrors {
        validation::networking::ingress::class(class)
    }
}
