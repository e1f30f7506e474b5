//! Validates a value against its structural schema. The messages match those of Kubernetes.

use serde_json::Value;
use xebec_model::cel::string_formats;
use xebec_model::field::{FieldError, FieldErrors};

use super::structural::{Bound, CountLimits, JsonType, ListType, Structural, ValueValidations, is_whole};
use crate::schema::Path;

/// Returns all validation errors of an object.
pub(super) fn validate(root: &Structural, object: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    Validator { errors: &mut errors }.value(root, object, &Path::Root);
    errors
}

struct Validator<'a> {
    errors: &'a mut FieldErrors,
}

impl Validator<'_> {
    fn value(&mut self, schema: &Structural, value: &Value, path: &Path<'_>) {
        if value.is_null() && schema.nullable {
            return;
        }
        if let Some(expected) = wrong_type(schema, value) {
            let (at, found) = (path.field_path(), type_of(value));
            let detail = format!("{at} in body must be of type {expected}: \"{found}\"");
            return self.errors.push(FieldError::type_invalid(&at, found, detail));
        }
        self.children(schema, value, path);
        self.rules(&schema.rules, value, path);
        self.list(&schema.list, value, path);
        if schema.embedded {
            self.embedded(value, path);
        }
    }

    fn children(&mut self, schema: &Structural, value: &Value, path: &Path<'_>) {
        for (name, value) in value.as_object().into_iter().flatten() {
            if schema.forbids_fields {
                self.reject(path, name.as_str(), "have no properties");
            } else if let Some(field) = schema.field(name) {
                self.value(field, value, &Path::Key(path, name));
            }
        }
        let Some(item) = &schema.items else { return };
        for (index, value) in value.as_array().into_iter().flatten().enumerate() {
            self.value(item, value, &Path::Index(path, index));
        }
    }

    fn rules(&mut self, rules: &ValueValidations, value: &Value, path: &Path<'_>) {
        if let Some(allowed) = rules.enum_values.as_ref().filter(|allowed| !allowed.contains(value)) {
            let allowed: Vec<String> =
                allowed.iter().map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned)).collect();
            let allowed: Vec<&str> = allowed.iter().map(String::as_str).collect();
            self.errors.push(FieldError::not_supported(&path.field_path(), value.clone(), &allowed));
        }
        match value {
            Value::String(text) => self.text(rules, text, path),
            Value::Number(_) => self.number(rules, value, path),
            Value::Array(items) => self.count(rules.items, items.len(), path, "items"),
            Value::Object(fields) => {
                for name in rules.required.iter().filter(|name| !fields.contains_key(*name)) {
                    self.errors.push(FieldError::required(&Path::Key(path, name).field_path(), ""));
                }
                self.count(rules.properties, fields.len(), path, "properties");
            }
            Value::Null | Value::Bool(_) => {}
        }
        if !value.is_null() {
            self.junctors(rules, value, path);
        }
    }

    /// Adds an error of the form "`path` in body should …".
    fn reject(&mut self, path: &Path<'_>, value: impl Into<Value>, requirement: &str) {
        let at = path.field_path();
        let detail = format!("{at} in body should {requirement}");
        self.errors.push(FieldError::invalid(&at, value, detail));
    }

    fn text(&mut self, rules: &ValueValidations, text: &str, path: &Path<'_>) {
        let length = text.chars().count();
        if let Some(min) = rules.length.min.filter(|min| length < *min) {
            self.reject(path, text, &format!("be at least {min} chars long"));
        }
        if let Some(max) = rules.length.max.filter(|max| length > *max) {
            self.errors.push(FieldError::too_long(&path.field_path(), max));
        }
        if let Some(pattern) = rules.pattern.as_ref().filter(|pattern| !pattern.is_match(text)) {
            self.reject(path, text, &format!("match '{}'", pattern.as_str()));
        }
        if let Some(name) = rules.format.as_deref().filter(|name| !string_formats::string_matches(name, text)) {
            let at = path.field_path();
            let detail = format!("{at} in body must be of type {name}: \"{text}\"");
            self.errors.push(FieldError::invalid(&at, text, detail));
        }
    }

    fn number(&mut self, rules: &ValueValidations, value: &Value, path: &Path<'_>) {
        let number = value.as_f64().unwrap_or_default();
        if let Some(Bound { limit, exclusive }) = rules.minimum {
            let out_of_range = if exclusive { number <= limit } else { number < limit };
            let or_equal = if exclusive { "" } else { " or equal to" };
            if out_of_range {
                self.reject(path, value.clone(), &format!("be greater than{or_equal} {limit}"));
            }
        }
        if let Some(Bound { limit, exclusive }) = rules.maximum {
            let out_of_range = if exclusive { number >= limit } else { number > limit };
            let or_equal = if exclusive { "" } else { " or equal to" };
            if out_of_range {
                self.reject(path, value.clone(), &format!("be less than{or_equal} {limit}"));
            }
        }
        if let Some(step) = rules.multiple_of.filter(|step| !is_multiple(number, *step)) {
            self.reject(path, value.clone(), &format!("be a multiple of {step}"));
        }
        if let Some(name) = rules.format.as_deref().filter(|name| !string_formats::number_fits(name, value)) {
            self.reject(path, value.clone(), &format!("be a number of type {name}"));
        }
    }

    fn count(&mut self, range: CountLimits, count: usize, path: &Path<'_>, noun: &str) {
        if let Some(min) = range.min.filter(|min| count < *min) {
            self.reject(path, count, &format!("have at least {min} {noun}"));
        }
        if let Some(max) = range.max.filter(|max| count > *max) {
            self.errors.push(FieldError::too_many(&path.field_path(), count, max));
        }
    }

    fn junctors(&mut self, rules: &ValueValidations, value: &Value, path: &Path<'_>) {
        let fits = |schema: &&Structural| is_valid(schema, value, path);
        let (any_of_matches, one_of_matches) =
            (rules.any_of.iter().filter(fits).count(), rules.one_of.iter().filter(fits).count());
        let found = if one_of_matches == 0 { "none valid" } else { "more than one valid" };
        let checks = [
            (rules.all_of.iter().all(|schema| fits(&schema)), "must validate all the schemas (allOf)".to_owned()),
            (rules.any_of.is_empty() || any_of_matches > 0, "must validate at least one schema (anyOf)".to_owned()),
            (
                rules.one_of.is_empty() || one_of_matches == 1,
                format!("must validate one and only one schema (oneOf). Found {found}"),
            ),
            (!rules.not.as_deref().is_some_and(|not| fits(&not)), "must not validate the schema (not)".to_owned()),
        ];
        for (_, detail) in checks.iter().filter(|(satisfied, _)| !satisfied) {
            let at = path.field_path();
            let detail = format!("\"{at}\" {detail}");
            self.errors.push(FieldError::invalid(&at, value.clone(), detail));
        }
    }

    fn list(&mut self, list_type: &ListType, value: &Value, path: &Path<'_>) {
        let Some(items) = value.as_array() else { return };
        let mut seen = std::collections::BTreeSet::new();
        for (index, item) in items.iter().enumerate() {
            let identity = match list_type {
                ListType::Atomic => return,
                ListType::Set => item.clone(),
                ListType::Map(keys) => keys.iter().map(|key| (key.clone(), item[key].clone())).collect(),
            };
            if !seen.insert(identity.to_string()) {
                self.errors.push(FieldError::duplicate(&Path::Index(path, index).field_path(), identity));
            }
        }
    }

    /// An embedded resource must have `apiVersion` and `kind`.
    fn embedded(&mut self, value: &Value, path: &Path<'_>) {
        for name in ["apiVersion", "kind"] {
            if value.get(name).and_then(Value::as_str).is_none_or(str::is_empty) {
                self.errors.push(FieldError::required(&Path::Key(path, name).field_path(), "must not be empty"));
            }
        }
    }
}

/// Allows for rounding if the step is fractional: 0.3 / 0.1 is not exactly 3.
fn is_multiple(number: f64, step: f64) -> bool {
    let factor = number / step;
    let tolerance = if step.fract() == 0.0 { 0.0 } else { factor.abs() * 1e-9 };
    (factor - factor.round()).abs() <= tolerance
}

/// Whether a value is valid against `schema`.
fn is_valid(schema: &Structural, value: &Value, path: &Path<'_>) -> bool {
    let mut errors = FieldErrors::new();
    Validator { errors: &mut errors }.value(schema, value, path);
    errors.is_empty()
}

/// Returns the expected type if the value has a different one.
fn wrong_type(schema: &Structural, value: &Value) -> Option<&'static str> {
    if schema.int_or_string {
        return (!value.is_string() && !is_whole(value)).then_some("integer or string");
    }
    schema.ty.filter(|json_type| !json_type.matches(value)).map(JsonType::as_str)
}

/// Returns the JSON type name used in error messages.
pub(super) fn type_of(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) if is_whole(value) => "integer",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}
