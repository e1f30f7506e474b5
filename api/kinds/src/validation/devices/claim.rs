//! Validation of the device requests in a claim or claim template.

use std::collections::BTreeSet;

use serde_json::Value;
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::names;
use xebec_model::value::{list, number, text};

use super::{MAX_ITEMS, check_length, configuration, full_attribute_name, selectors, taint};
use crate::checks::{Unique, named, one_of, required_name};

/// Maximum number of alternatives in a request.
const MAX_ALTERNATIVES: usize = 8;
/// Maximum number of tolerations in a request.
const MAX_TOLERATIONS: usize = 16;
const INVALID_REFERENCE_MESSAGE: &str =
    "must be the name of a request in the claim or the name of a request and a subrequest separated by '/'";

/// The names by which a claim references its requests: `gpu`, or `gpu/large` for an alternative.
pub(super) struct RequestNames(BTreeSet<String>);

impl RequestNames {
    /// Collects the names from a claim's `devices`.
    pub(super) fn of(devices: &Value) -> Self {
        let mut names = BTreeSet::new();
        for request in list(devices, "/requests") {
            let name = text(request, "/name").unwrap_or_default();
            names.insert(name.to_owned());
            let alternatives = list(request, "/firstAvailable").iter().filter_map(|item| text(item, "/name"));
            names.extend(alternatives.map(|alternative| format!("{name}/{alternative}")));
        }
        Self(names)
    }

    /// Checks that `name` references a request.
    pub(super) fn check(&self, name: &str, path: &FieldPath, errors: &mut FieldErrors) {
        errors.require(self.0.contains(name), || FieldError::invalid(path, name, INVALID_REFERENCE_MESSAGE));
    }

    /// Checks that each name references a request and appears only once.
    pub(super) fn check_all(&self, names: &[Value], path: &FieldPath, errors: &mut FieldErrors) {
        if !check_length(names, MAX_ITEMS, path, errors) {
            return;
        }
        let mut seen = Unique::default();
        for (index, name) in names.iter().enumerate() {
            let (path, name) = (path.index(index), name.as_str().unwrap_or_default());
            self.check(name, &path, errors);
            seen.add(errors, &path, name);
        }
    }
}

/// Validates a claim's `devices`, located at `path`.
pub fn claim(devices: &Value, path: &FieldPath) -> FieldErrors {
    let mut errors = FieldErrors::new();
    let part = |field: &str| list(devices, &format!("/{field}"));
    let parts = ["requests", "constraints", "config"];
    if !parts.map(|field| check_length(part(field), MAX_ITEMS, &path.child(field), &mut errors)).contains(&false) {
        requests(part("requests"), &path.child("requests"), &mut errors);
        let names = RequestNames::of(devices);
        for (index, item) in part("constraints").iter().enumerate() {
            constraint(item, &names, &path.child("constraints").index(index), &mut errors);
        }
        for (index, item) in part("config").iter().enumerate() {
            let path = path.child("config").index(index);
            names.check_all(list(item, "/requests"), &path.child("requests"), &mut errors);
            configuration(item, &path, &mut errors);
        }
    }
    errors
}

fn requests(requests: &[Value], path: &FieldPath, errors: &mut FieldErrors) {
    let mut names = Unique::default();
    for (index, item) in requests.iter().enumerate() {
        let path = path.index(index);
        name(item, &path, &mut names, errors);
        request(item, &path, errors);
    }
}

/// Checks that a request or alternative has a unique, valid name.
fn name(request: &Value, path: &FieldPath, names: &mut Unique, errors: &mut FieldErrors) {
    let (path, name) = (path.child("name"), text(request, "/name").unwrap_or_default());
    required_name(errors, &path, name, names::dns_label);
    names.add(errors, &path, name);
}

fn request(request: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    let (exactly, first) = (request.get("exactly"), list(request, "/firstAvailable"));
    let message = "exactly one of `exactly` or `firstAvailable` is required";
    match (exactly, first) {
        (None, []) => errors.push(FieldError::required(path, message)),
        (Some(item), []) => devices(item, &path.child("exactly"), errors),
        (None, alternatives) => {
            let path = path.child("firstAvailable");
            if !check_length(alternatives, MAX_ALTERNATIVES, &path, errors) {
                return;
            }
            let mut names = Unique::default();
            for (index, item) in alternatives.iter().enumerate() {
                let path = path.index(index);
                name(item, &path, &mut names, errors);
                devices(item, &path, errors);
            }
        }
        (Some(_), _) => {
            errors.push(FieldError::invalid(path, Value::Null, format!("{message}, but multiple fields are set")));
        }
    }
}

fn devices(request: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    let class = text(request, "/deviceClassName").unwrap_or_default();
    required_name(errors, &path.child("deviceClassName"), class, names::dns_subdomain);
    let mode = text(request, "/allocationMode");
    one_of(errors, &path.child("allocationMode"), mode, &["All", "ExactCount"]);
    match (mode, number(request, "/count").unwrap_or_default()) {
        (Some("All"), count) if count != 0 => {
            let detail = "must not be specified when allocationMode is 'All'";
            errors.push(FieldError::invalid(&path.child("count"), count, detail));
        }
        (Some("ExactCount"), count) if count < 1 => {
            errors.push(FieldError::invalid(&path.child("count"), count, "must be greater than zero"));
        }
        _ => {}
    }
    selectors(list(request, "/selectors"), &path.child("selectors"), errors);
    let (tolerations, path) = (list(request, "/tolerations"), path.child("tolerations"));
    if check_length(tolerations, MAX_TOLERATIONS, &path, errors) {
        tolerations.iter().enumerate().for_each(|(index, item)| toleration(item, &path.index(index), errors));
    }
}

fn toleration(toleration: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    taint(toleration, path, errors);
    let operator = text(toleration, "/operator");
    one_of(errors, &path.child("operator"), operator, &["Equal", "Exists"]);
    let value = text(toleration, "/value").filter(|_| operator == Some("Exists"));
    errors.extend(
        value.map(|value| FieldError::invalid(&path.child("value"), value, "must be empty for operator `Exists`")),
    );
}

fn constraint(constraint: &Value, names: &RequestNames, path: &FieldPath, errors: &mut FieldErrors) {
    names.check_all(list(constraint, "/requests"), &path.child("requests"), errors);
    let fields = ["matchAttribute", "distinctAttribute"];
    let set: Vec<(&str, &str)> =
        fields.into_iter().filter_map(|field| Some((field, constraint.get(field)?.as_str()?))).collect();
    let message = "exactly one of `matchAttribute` or `distinctAttribute` is required";
    match set.as_slice() {
        [(field, attribute)] => named(errors, &path.child(field), attribute, full_attribute_name),
        [] => errors.push(FieldError::required(path, message)),
        _ => errors.push(FieldError::invalid(path, Value::Null, format!("{message}, but multiple fields are set"))),
    }
}
