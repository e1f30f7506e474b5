//! A value in a user-written configuration together with its path, so that warnings can name the field.

use std::cell::RefCell;
use std::fmt;
use std::ops::RangeInclusive;

use serde::de::DeserializeOwned;
use serde_json::Value;
use xebec_model::pod::PodValidator;
use xebec_model::{FieldErrors, FieldPath};

/// The warnings collected for a configuration.
pub(super) type Warnings = RefCell<Vec<String>>;

/// The warning for a field that is accepted but ignored.
pub(super) const NO_EFFECT: &str = "field has no effect";

pub(super) struct ConfigValue<'a> {
    value: &'a Value,
    path: FieldPath,
    warnings: &'a Warnings,
    validator: &'a dyn PodValidator,
}

impl<'a> ConfigValue<'a> {
    pub(super) fn new(
        value: &'a Value,
        path: FieldPath,
        warnings: &'a Warnings,
        validator: &'a dyn PodValidator,
    ) -> Self {
        Self { value, path, warnings, validator }
    }

    /// Adds a warning for this value.
    pub(super) fn warn(&self, message: impl fmt::Display) {
        self.warnings.borrow_mut().push(format!("{}: {message}", self.path));
    }

    /// Warns about every field other than `fields`. `apiVersion` and `kind` are allowed anywhere.
    pub(super) fn allow_fields(&self, fields: &[&str]) {
        let Some(object) = self.value.as_object() else { return self.warn("must be an object") };
        let is_known = |key: &str| fields.contains(&key) || ["apiVersion", "kind"].contains(&key);
        for (key, value) in object.iter().filter(|(key, value)| !is_known(key) && !value.is_null()) {
            ConfigValue { value, path: self.path.child(key), ..*self }.warn(NO_EFFECT);
        }
    }

    /// Warns if a field is missing.
    pub(super) fn require(&self, name: &str) {
        if self.value.is_object() && self.field(name).is_none() {
            self.warnings.borrow_mut().push(format!("{}: must be set", self.path.child(name)));
        }
    }

    /// Returns a field if it is set.
    pub(super) fn field(&self, name: &str) -> Option<ConfigValue<'a>> {
        let value = self.value.get(name).filter(|value| !value.is_null())?;
        Some(ConfigValue { value, path: self.path.child(name), ..*self })
    }

    /// Returns the items of a list field, or nothing if it is not set.
    pub(super) fn list(&self, name: &str) -> Vec<ConfigValue<'a>> {
        let items = self.get(name, Value::as_array, || "a list".to_owned());
        let path = self.path.child(name);
        let item = |(index, value): (usize, &'a Value)| ConfigValue { value, path: path.index(index), ..*self };
        items.into_iter().flatten().enumerate().map(item).collect()
    }

    pub(super) fn texts(&self, name: &str) -> Vec<&'a str> {
        let texts = |value: &'a Value| value.as_array()?.iter().map(Value::as_str).collect::<Option<Vec<&'a str>>>();
        self.get(name, texts, || "a list of strings".to_owned()).unwrap_or_default()
    }

    pub(super) fn text(&self, name: &str) -> Option<&'a str> {
        self.get(name, Value::as_str, || "a string".to_owned())
    }

    pub(super) fn one_of(&self, name: &str, choices: &[&str]) -> Option<&'a str> {
        let known = |value: &'a Value| value.as_str().filter(|word| choices.contains(word));
        self.get(name, known, || format!("one of {}", choices.join(", ")))
    }

    pub(super) fn number(&self, name: &str, allowed: RangeInclusive<i64>) -> Option<i64> {
        let number = |value: &'a Value| value.as_i64().filter(|number| allowed.contains(number));
        self.get(name, number, || format!("a whole number from {} to {}", allowed.start(), allowed.end()))
    }

    pub(super) fn is_true(&self, name: &str) -> bool {
        self.get(name, Value::as_bool, || "true or false".to_owned()).unwrap_or(false)
    }

    /// Converts a field with `read`. If that fails, warns about the expected type.
    fn get<T>(
        &self,
        name: &str,
        read: impl FnOnce(&'a Value) -> Option<T>,
        wanted: impl FnOnce() -> String,
    ) -> Option<T> {
        let field = self.field(name)?;
        let found = read(field.value);
        if found.is_none() {
            field.warn(format_args!("must be {}", wanted()));
        }
        found
    }

    /// Decodes and validates the value as the named core API type. Returns `None` if it is invalid.
    pub(super) fn typed<T: DeserializeOwned>(
        &self,
        name: &str,
        validate: impl FnOnce(&'a dyn PodValidator, &T, &FieldPath, &mut FieldErrors),
    ) -> Option<T> {
        let warn_at = |path: &FieldPath, message: &str| {
            self.warnings.borrow_mut().push(format!("{}: {message}", self.path.join(path)));
        };
        match self.validator.unknown_fields(name, self.value) {
            Ok(unknown) => unknown.iter().for_each(|path| warn_at(path, NO_EFFECT)),
            Err((path, message)) => {
                warn_at(&path, &message);
                return None;
            }
        }
        let typed: T = serde_json::from_value(self.value.clone()).map_err(|error| self.warn(error)).ok()?;
        let mut errors = FieldErrors::new();
        validate(self.validator, &typed, &self.path, &mut errors);
        self.warnings.borrow_mut().extend(errors.iter().map(ToString::to_string));
        errors.is_empty().then_some(typed)
    }
}
