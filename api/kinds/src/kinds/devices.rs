//! The `resource.k8s.io` group (dynamic resource allocation): available devices, claims and their allocations.

use serde_json::{Value, json};
use xebec_model::field::FieldPath;
use xebec_model::kinds::Subresource;
use xebec_model::value::{self, list, text};
use xebec_model::{FieldErrors, kinds as descriptors};

use crate::checks::rule;
use crate::checks::rule::FieldRule;
use crate::columns::{Column, cells};
use crate::kind::{Kind, Strategy};
use crate::validation;
use crate::validation::devices::{CLAIM_RULES, CLAIM_TEMPLATE_RULES, CLASS_RULES, SLICE_RULES};

pub static DEVICE_CLASS: Kind = Kind {
    shown_deleted: true,
    generation: true,
    rules: CLASS_RULES,
    strategy: &ClassStrategy,
    ..Kind::new(&descriptors::DEVICE_CLASS)
};

pub static RESOURCE_CLAIM: Kind = Kind {
    shown_deleted: true,
    columns: &[
        Column::NAME,
        Column::text("State", "Whether the claim is pending, allocated, reserved or deleted.", |o, _| json!(state(o))),
        Column::AGE,
    ],
    rules: CLAIM_RULES,
    strategy: &ClaimStrategy,
    ..Kind::new(&descriptors::RESOURCE_CLAIM)
};

pub static RESOURCE_CLAIM_TEMPLATE: Kind = Kind {
    shown_deleted: true,
    rules: CLAIM_TEMPLATE_RULES,
    strategy: &ClaimTemplateStrategy,
    ..Kind::new(&descriptors::RESOURCE_CLAIM_TEMPLATE)
};

pub static RESOURCE_SLICE: Kind = Kind {
    shown_deleted: true,
    generation: true,
    columns: &[
        Column::NAME,
        Column::text("Node", "The node that has the devices.", |o, _| cells::or_unset(o, "/spec/nodeName")),
        Column::text("Driver", "The DRA driver that manages the devices.", |o, _| cells::plain(o, "/spec/driver")),
        Column::text("Pool", "The pool that the devices belong to.", |o, _| cells::plain(o, "/spec/pool/name")),
        Column::AGE,
    ],
    selectable: |o| {
        vec![
            ("spec.nodeName", text(o, "/spec/nodeName").unwrap_or_default().to_owned()),
            ("spec.driver", text(o, "/spec/driver").unwrap_or_default().to_owned()),
        ]
    },
    rules: SLICE_RULES,
    strategy: &SliceStrategy,
    ..Kind::new(&descriptors::RESOURCE_SLICE)
};

fn state(claim: &Value) -> String {
    let mut states = Vec::new();
    if text(claim, "/metadata/deletionTimestamp").is_some() {
        states.push("deleted");
    }
    match claim.pointer("/status/allocation") {
        None if states.is_empty() => states.push("pending"),
        None => {}
        Some(_) => states.push("allocated"),
    }
    if !list(claim, "/status/reservedFor").is_empty() {
        states.push("reserved");
    }
    states.join(",")
}

struct ClassStrategy;

impl Strategy for ClassStrategy {
    fn validate(&self, class: &Value) -> FieldErrors {
        validation::devices::class(class)
    }
}

struct ClaimStrategy;

impl Strategy for ClaimStrategy {
    fn default(&self, claim: &mut Value) {
        value::child(claim, "spec").into_iter().for_each(claim_defaults);
    }

    fn validate(&self, claim: &Value) -> FieldErrors {
        validate_device_requests(claim, "/spec/devices", "spec.devices")
    }

    fn prepare_status_update(&self, new: &mut Value, old: &Value) {
        validation::devices::drop_deallocated_devices(new, old);
    }

    fn validate_part_update(&self, _part: Subresource, new: &Value, old: &Value) -> FieldErrors {
        validation::devices::status(new, old)
    }
}

fn validate_device_requests(object: &Value, devices: &str, path: &str) -> FieldErrors {
    let devices = object.pointer(devices).unwrap_or(&Value::Null);
    validation::devices::claim(devices, &FieldPath::new(path))
}

/// Validation rules for the claim metadata in a template.
const TEMPLATE_METADATA: &[FieldRule] = &[FieldRule::labels("spec.metadata.labels")];

struct ClaimTemplateStrategy;

impl Strategy for ClaimTemplateStrategy {
    fn default(&self, template: &mut Value) {
        let spec = value::child(template, "spec").and_then(|spec| value::child(spec, "spec"));
        spec.into_iter().for_each(claim_defaults);
    }

    fn validate(&self, template: &Value) -> FieldErrors {
        let mut errors = validate_device_requests(template, "/spec/spec/devices", "spec.spec.devices");
        rule::check(TEMPLATE_METADATA, template, &mut errors);
        errors
    }
}

/// A request defaults to exactly one device.
fn claim_defaults(spec: &mut Value) {
    let Some(devices) = value::child(spec, "devices") else { return };
    for request in value::items(devices, "requests") {
        value::existing(request, "exactly").into_iter().for_each(exact_defaults);
        value::items(request, "firstAvailable").for_each(exact_defaults);
    }
}

fn exact_defaults(request: &mut Value) {
    value::fill(request, "allocationMode", "ExactCount");
    if request["allocationMode"] == "ExactCount" {
        value::fill_number(request, "count", 1);
    }
    for toleration in value::items(request, "tolerations") {
        value::fill(toleration, "operator", "Equal");
    }
}

struct SliceStrategy;

impl Strategy for SliceStrategy {
    fn validate(&self, slice: &Value) -> FieldErrors {
        validation::devices::slice(slice)
    }
}
