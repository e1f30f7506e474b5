//! The building blocks of validation: checks of single values, and declarative field rules ([`rule`]).
//!
//! Each check appends its errors and continues, so that a client gets all errors at once.

pub mod rule;

use k8s_openapi::api::core::v1::{Container, PodSpec};
use serde::de::DeserializeOwned;
use serde_json::Value;
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::names::NameResult;

/// Decodes the object to `T` and runs `check` on it.
pub fn typed<T: DeserializeOwned>(object: &Value, check: impl FnOnce(&T, &mut FieldErrors)) -> FieldErrors {
    let mut errors = FieldErrors::new();
    match T::deserialize(object) {
        Ok(typed) => check(&typed, &mut errors),
        Err(error) => errors.push(FieldError::type_invalid(&FieldPath::default(), Value::Null, error.to_string())),
    }
    errors
}

/// Returns a pod's regular and init containers with their field paths. Ephemeral containers have a different type and
/// are excluded.
pub fn containers_at<'a>(spec: &'a PodSpec, path: &FieldPath) -> impl Iterator<Item = (FieldPath, &'a Container)> {
    let lists = [("containers", Some(&spec.containers)), ("initContainers", spec.init_containers.as_ref())];
    lists.into_iter().flat_map(move |(field, list)| {
        let path = path.child(field);
        list.into_iter().flatten().enumerate().map(move |(index, container)| (path.index(index), container))
    })
}

/// Checks `text` against a name rule.
pub fn named(errors: &mut FieldErrors, path: &FieldPath, text: &str, rule: fn(&str) -> NameResult) {
    if let Err(detail) = rule(text) {
        errors.push(FieldError::invalid(path, text, detail));
    }
}

/// Checks that `text` is not empty and satisfies a name rule.
pub fn required_name(errors: &mut FieldErrors, path: &FieldPath, text: &str, rule: fn(&str) -> NameResult) {
    if required(errors, path, text) {
        named(errors, path, text, rule);
    }
}

/// Checks that `text` is not empty, and returns whether it is set.
pub fn required(errors: &mut FieldErrors, path: &FieldPath, text: &str) -> bool {
    errors.require(!text.is_empty(), || FieldError::required(path, ""));
    !text.is_empty()
}

/// Checks that `text`, if set, is one of the supported values.
pub fn one_of(errors: &mut FieldErrors, path: &FieldPath, text: Option<&str>, supported: &[&str]) {
    if let Some(text) = text.filter(|text| !supported.contains(text)) {
        errors.push(FieldError::not_supported(path, text, supported));
    }
}

/// Checks that `number`, if set, is not negative.
pub fn not_negative(errors: &mut FieldErrors, path: &FieldPath, number: Option<i64>) {
    at_least(errors, path, number, 0);
}

/// Checks that `number`, if set, is a valid user or group ID. The kernel's range is twice as large; for an ID beyond
/// it, a node would fall back to the image's user, which may be root.
pub fn user_id(errors: &mut FieldErrors, path: &FieldPath, number: Option<i64>) {
    if let Some(number) = number.filter(|n| !(0..=i64::from(i32::MAX)).contains(n)) {
        errors.push(FieldError::invalid(path, number, format!("must be between 0 and {}, inclusive", i32::MAX)));
    }
}

/// Checks that `number`, if set, is at least `min`.
pub fn at_least(errors: &mut FieldErrors, path: &FieldPath, number: Option<i64>, min: i64) {
    if let Some(number) = number.filter(|n| *n < min) {
        errors.push(FieldError::invalid(path, number, format!("must be greater than or equal to {min}")));
    }
}

/// Checks that `number` is a valid port.
pub fn port(errors: &mut FieldErrors, path: &FieldPath, number: i32) {
    if let Err(detail) = xebec_model::names::port_number(number.into()) {
        errors.push(FieldError::invalid(path, number, detail));
    }
}

/// Checks that a path is relative and stays within its volume.
pub fn local_path(errors: &mut FieldErrors, path: &FieldPath, text: &str) {
    errors.require(!text.starts_with('/'), || FieldError::invalid(path, text, "must be a relative path"));
    no_backsteps(errors, path, text);
}

/// Checks that a path has no `..` component.
pub fn no_backsteps(errors: &mut FieldErrors, path: &FieldPath, text: &str) {
    let has_backstep = text.split('/').any(|part| part == "..");
    errors.require(!has_backstep, || FieldError::invalid(path, text, "must not contain '..'"));
}

/// The values seen so far in a list whose items must be unique.
#[derive(Debug, Default)]
pub struct Unique(std::collections::BTreeSet<String>);

impl Unique {
    /// Adds a value, reporting an error if it is a duplicate.
    pub fn add(&mut self, errors: &mut FieldErrors, path: &FieldPath, text: impl Into<String>) {
        let text = text.into();
        if !self.0.insert(text.clone()) {
            errors.push(FieldError::duplicate(path, text));
        }
    }

    /// Whether the value has been added.
    pub fn contains(&self, text: &str) -> bool {
        self.0.contains(text)
    }
}
