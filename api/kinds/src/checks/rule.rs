//! Declarative single-field validation: each entry of the kind table lists the rules for its fields.
//!
//! A rule is a field path and a constraint. Checks that involve several fields are code in the kind's own validation
//! module.

use serde_json::Value;
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::names::{self, NameResult};
use xebec_model::quantity::Quantity;
use xebec_model::selectors::LabelSelector;
use xebec_model::value::is_unset;

use super::{Unique, named};
use crate::walk::{self, Position};

/// A constraint on the field at a path.
#[derive(Clone, Copy)]
pub struct FieldRule {
    path: &'static str,
    constraint: Constraint,
}

#[derive(Clone, Copy)]
enum Constraint {
    Required,
    OneOf(&'static [&'static str]),
    InRange(i64, i64),
    Name(fn(&str) -> NameResult),
    Quantity,
    Selector,
    MaxItems(usize),
    MaxLength(usize),
    Labels,
    HeaderName,
    Forbidden(&'static str),
    UniqueBy(&'static [&'static str]),
    Immutable,
}

impl FieldRule {
    const fn new(path: &'static str, constraint: Constraint) -> Self {
        Self { path, constraint }
    }

    /// The field must be set and not empty.
    pub const fn required(at: &'static str) -> Self {
        Self::new(at, Constraint::Required)
    }

    /// The string, if set, must be one of `allowed`.
    pub const fn one_of(at: &'static str, allowed: &'static [&'static str]) -> Self {
        Self::new(at, Constraint::OneOf(allowed))
    }

    /// The number, if set, must be at least `min`.
    pub const fn at_least(at: &'static str, min: i64) -> Self {
        Self::new(at, Constraint::InRange(min, i64::MAX))
    }

    /// The number, if set, must be in the inclusive range.
    pub const fn within(at: &'static str, min: i64, max: i64) -> Self {
        Self::new(at, Constraint::InRange(min, max))
    }

    /// The string, if set, must pass the name validator.
    pub const fn named(at: &'static str, rule: fn(&str) -> NameResult) -> Self {
        Self::new(at, Constraint::Name(rule))
    }

    /// The quantity, if set, must be valid and not negative.
    pub const fn amount(at: &'static str) -> Self {
        Self::new(at, Constraint::Quantity)
    }

    /// The label selector, if set, must be valid.
    pub const fn selector(at: &'static str) -> Self {
        Self::new(at, Constraint::Selector)
    }

    /// The list must have at most `max` items.
    pub const fn max_items(at: &'static str, max: usize) -> Self {
        Self::new(at, Constraint::MaxItems(max))
    }

    /// The string, if set, must be at most `max` bytes long.
    pub const fn max_length(at: &'static str, max: usize) -> Self {
        Self::new(at, Constraint::MaxLength(max))
    }

    /// The map, if set, must have valid label keys and values.
    pub const fn labels(at: &'static str) -> Self {
        Self::new(at, Constraint::Labels)
    }

    /// The string must be a valid HTTP header name.
    pub const fn header(at: &'static str) -> Self {
        Self::new(at, Constraint::HeaderName)
    }

    /// The field is forbidden; `detail` is the error detail.
    pub const fn forbidden(at: &'static str, detail: &'static str) -> Self {
        Self::new(at, Constraint::Forbidden(detail))
    }

    /// List items must be unique by `fields`, or by their whole value if `fields` is empty.
    pub const fn distinct(at: &'static str, fields: &'static [&'static str]) -> Self {
        Self::new(at, Constraint::UniqueBy(fields))
    }

    /// The field is immutable. The path must not go through a list.
    pub const fn immutable(at: &'static str) -> Self {
        Self::new(at, Constraint::Immutable)
    }
}

/// Validates an object against `rules`.
pub fn check(rules: &[FieldRule], object: &Value, errors: &mut FieldErrors) {
    check_at(rules, object, &FieldPath::default(), errors);
}

/// Validates an object that is embedded in another at path `at`.
pub fn check_at(rules: &[FieldRule], part: &Value, at: &FieldPath, errors: &mut FieldErrors) {
    let empty_path = FieldPath::default();
    for rule in rules {
        walk::visit(part, rule.path, &Position::Start(at), &mut |position, value| {
            let mut field_errors = FieldErrors::new();
            rule.constraint.check(&empty_path, value, &mut field_errors);
            errors.extend(
                field_errors.into_iter().map(|error| FieldError { path: position.path().join(&error.path), ..error }),
            );
        });
    }
}

/// Validates an update against the immutability rules.
pub fn check_update(rules: &[FieldRule], new: &Value, old: &Value, errors: &mut FieldErrors) {
    for rule in rules.iter().filter(|rule| matches!(rule.constraint, Constraint::Immutable)) {
        let pointer = format!("/{}", rule.path.replace('.', "/"));
        let (before, after) = (old.pointer(&pointer), new.pointer(&pointer));
        errors.require(before == after, || {
            FieldError::immutable(&FieldPath::new(rule.path), after.cloned().unwrap_or_default())
        });
    }
}

impl Constraint {
    fn check(self, path: &FieldPath, value: &Value, errors: &mut FieldErrors) {
        match self {
            Self::Required => errors.require(!is_empty(value), || FieldError::required(path, "")),
            Self::OneOf(allowed) => super::one_of(errors, path, non_empty_str(value), allowed),
            Self::InRange(min, max) => within(errors, path, value, (min, max)),
            Self::Name(rule) => non_empty_str(value).into_iter().for_each(|text| named(errors, path, text, rule)),
            Self::Quantity => amount(errors, path, value),
            Self::Selector => selector(errors, path, value),
            Self::MaxItems(max) => {
                let count = value.as_array().map_or(0, Vec::len);
                errors.require(count <= max, || FieldError::too_many(path, count, max));
            }
            Self::MaxLength(max) => {
                let fits = non_empty_str(value).is_none_or(|text| text.len() <= max);
                errors.require(fits, || FieldError::too_long(path, max));
            }
            Self::Labels => labels(errors, path, value),
            Self::HeaderName => named(errors, path, value.as_str().unwrap_or_default(), names::header),
            Self::Forbidden(detail) => errors.require(value.is_null(), || FieldError::forbidden(path, detail)),
            Self::UniqueBy(fields) => check_unique(errors, path, value, fields),
            Self::Immutable => {}
        }
    }
}

fn labels(errors: &mut FieldErrors, path: &FieldPath, value: &Value) {
    for (key, value) in value.as_object().into_iter().flatten() {
        named(errors, path, key, names::qualified_name);
        named(errors, path, value.as_str().unwrap_or_default(), names::label_value);
    }
}

fn check_unique(errors: &mut FieldErrors, path: &FieldPath, value: &Value, fields: &[&str]) {
    let mut seen = Unique::default();
    for (index, item) in value.as_array().into_iter().flatten().enumerate() {
        let to_text =
            |value: Option<&Value>| value.map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned));
        let path = path.index(index);
        match fields {
            [] => seen.add(errors, &path, to_text(Some(item)).unwrap_or_default()),
            [field] => seen.add(errors, &path.child(field), to_text(item.get(*field)).unwrap_or_default()),
            several => {
                let quoted: Vec<String> =
                    several.iter().map(|field| to_text(item.get(*field)).unwrap_or_default()).collect();
                seen.add(errors, &path, format!("{{{}}}", quoted.join(", ")));
            }
        }
    }
}

fn non_empty_str(value: &Value) -> Option<&str> {
    value.as_str().filter(|text| !text.is_empty())
}

fn is_empty(value: &Value) -> bool {
    is_unset(value) || value.as_array().is_some_and(Vec::is_empty)
}

fn within(errors: &mut FieldErrors, path: &FieldPath, value: &Value, (min, max): (i64, i64)) {
    let Some(number) = value.as_i64().filter(|number| !(min..=max).contains(number)) else { return };
    let detail = match max {
        i64::MAX => format!("must be greater than or equal to {min}"),
        max => format!("must be between {min} and {max}, inclusive"),
    };
    errors.push(FieldError::invalid(path, number, detail));
}

fn amount(errors: &mut FieldErrors, path: &FieldPath, value: &Value) {
    let Some(text) = non_empty_str(value) else { return };
    match Quantity::parse(text) {
        Ok(amount) if amount.is_negative() => {
            errors.push(FieldError::invalid(path, text, "must be greater than or equal to 0"));
        }
        Ok(_) => {}
        Err(error) => errors.push(FieldError::invalid(path, text, error.to_string())),
    }
}

fn selector(errors: &mut FieldErrors, path: &FieldPath, value: &Value) {
    if value.is_null() {
        return;
    }
    if let Err(error) = LabelSelector::from_json(value) {
        errors.push(FieldError::invalid(path, value.clone(), error.to_string()));
    }
}
