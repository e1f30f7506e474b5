//! Validation of DeviceClasses, ResourceClaims and ResourceSlices, and their shared parts: selectors, configuration and
//! names.

mod claim;
mod slice;
mod status;

pub use claim::claim;
use serde_json::Value;
pub use slice::{SLICE_RULES, slice};
pub(crate) use status::drop_deallocated_devices;
pub use status::status;
use xebec_model::cel::PER_EXPRESSION_COST_LIMIT;
use xebec_model::cel::devices::DeviceSelector;
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::names::{self, NameResult};
use xebec_model::value::{list, text};

use crate::checks;
use crate::checks::rule::FieldRule;
use crate::checks::{named, required, required_name};

/// Maximum number of requests, constraints and configurations in a claim, and of selectors in a request.
const MAX_ITEMS: usize = 32;
/// Maximum size of an expression or of a driver's parameters, in bytes.
const MAX_TEXT_BYTES: usize = 10 << 10;
/// Maximum length of an attribute or capacity name without its domain, in bytes.
const MAX_ID_LEN: usize = 32;

type NameRule = fn(&str) -> NameResult;

/// Per-field rules of a DeviceClass.
pub const CLASS_RULES: &[FieldRule] = &[FieldRule::named("spec.extendedResourceName", names::qualified_name)];

/// Per-field rules of a ResourceClaim.
pub const CLAIM_RULES: &[FieldRule] = &[FieldRule::immutable("spec")];

/// Per-field rules of a ResourceClaimTemplate.
pub const CLAIM_TEMPLATE_RULES: &[FieldRule] = &[FieldRule::immutable("spec")];

/// Validates a DeviceClass, in addition to [`CLASS_RULES`].
pub fn class(class: &Value) -> FieldErrors {
    let (mut errors, path) = (FieldErrors::new(), FieldPath::new("spec"));
    selectors(list(class, "/spec/selectors"), &path.child("selectors"), &mut errors);
    let (configurations, path) = (list(class, "/spec/config"), path.child("config"));
    if check_length(configurations, MAX_ITEMS, &path, &mut errors) {
        configurations
            .iter()
            .enumerate()
            .for_each(|(index, item)| configuration(item, &path.index(index), &mut errors));
    }
    errors
}

/// Checks the length of a list and returns whether it is within the limit. Callers skip the items of a list that is too
/// long.
fn check_length(items: &[Value], max: usize, path: &FieldPath, errors: &mut FieldErrors) -> bool {
    errors.require(items.len() <= max, || FieldError::too_many(path, items.len(), max));
    items.len() <= max
}

/// Checks that each selector is a valid device expression within the cost limit.
fn selectors(selectors: &[Value], path: &FieldPath, errors: &mut FieldErrors) {
    if !check_length(selectors, MAX_ITEMS, path, errors) {
        return;
    }
    for (index, selector) in selectors.iter().enumerate() {
        let path = path.index(index).child("cel");
        match selector.get("cel") {
            None => errors.push(FieldError::required(&path, "")),
            Some(cel) => expression(text(cel, "/expression").unwrap_or_default(), &path.child("expression"), errors),
        }
    }
}

fn expression(text: &str, path: &FieldPath, errors: &mut FieldErrors) {
    if !required(errors, path, text) {
        return;
    }
    if text.len() > MAX_TEXT_BYTES {
        return errors.push(FieldError::too_long(path, MAX_TEXT_BYTES));
    }
    match DeviceSelector::compile(text) {
        Ok(selector) => errors.require(selector.cost() <= PER_EXPRESSION_COST_LIMIT, || {
            FieldError::forbidden(path, "too complex, exceeds cost limit")
        }),
        Err(error) => errors.push(FieldError::invalid(path, text, format!("compilation failed: {error}"))),
    }
}

/// Checks an opaque device configuration, whose parameters only the driver interprets.
fn configuration(configuration: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    let path = path.child("opaque");
    let Some(opaque) = configuration.get("opaque") else {
        return errors.push(FieldError::required(&path, ""));
    };
    required_name(errors, &path.child("driver"), text(opaque, "/driver").unwrap_or_default(), names::csi_driver);
    let path = path.child("parameters");
    match opaque.get("parameters") {
        None | Some(Value::Null) => errors.push(FieldError::required(&path, "")),
        Some(parameters) if parameters.is_object() => {
            errors.require(parameters.to_string().len() <= MAX_TEXT_BYTES, || {
                FieldError::too_long(&path, MAX_TEXT_BYTES)
            });
        }
        Some(_) => errors.push(FieldError::invalid(&path, "<value omitted>", "must be a valid JSON object")),
    }
}

/// A pool name: DNS subdomains separated by `/`.
fn pool_name(text: &str) -> NameResult {
    if text.len() > 253 {
        return Err("must be no more than 253 bytes".to_owned());
    }
    text.split('/').try_for_each(names::dns_subdomain)
}

/// An attribute or capacity name: a C identifier, prefixed with the defining domain unless that is the driver's.
fn attribute_name(text: &str) -> NameResult {
    let (domain, id) = text.split_once('/').map_or((None, text), |(domain, id)| (Some(domain), id));
    domain.map_or(Ok(()), names::csi_driver)?;
    let has_valid_start = id.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_');
    let is_identifier = has_valid_start && id.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    match is_identifier && id.len() <= MAX_ID_LEN {
        true => Ok(()),
        false => Err(format!("must be a C identifier of at most {MAX_ID_LEN} bytes, such as memorySize")),
    }
}

/// An attribute name that must include its domain, for comparing devices across drivers.
fn full_attribute_name(text: &str) -> NameResult {
    match text.contains('/') {
        true => attribute_name(text),
        false => Err("a fully qualified name must be a domain and a name separated by a slash".to_owned()),
    }
}

/// Checks the driver, pool and device names of a device reference.
fn device_names(device: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    let rules: [(&str, NameRule); 3] =
        [("driver", names::csi_driver), ("pool", pool_name), ("device", names::dns_label)];
    for (field, rule) in rules {
        let name = device.get(field).and_then(Value::as_str).unwrap_or_default();
        required_name(errors, &path.child(field), name, rule);
    }
}

/// Checks a taint or toleration: key and value follow label rules, and the effect, if set, is supported.
fn taint(taint: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    if let Some(key) = text(taint, "/key") {
        named(errors, &path.child("key"), key, names::qualified_name);
    }
    named(errors, &path.child("value"), text(taint, "/value").unwrap_or_default(), names::label_value);
    checks::one_of(errors, &path.child("effect"), text(taint, "/effect"), &["NoExecute", "NoSchedule", "None"]);
}
