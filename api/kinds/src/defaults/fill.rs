//! Declarative field defaults, listed in the rows of the kind table.

use serde_json::{Value, json};
use xebec_model::value;

use crate::walk;

/// The default of one field. Only `spec` is created if missing; other parent structs are defaulted only if the client
/// sent them.
#[derive(Clone, Copy, Debug)]
pub struct FieldDefault {
    at: &'static str,
    default_value: DefaultValue,
}

#[derive(Clone, Copy, Debug)]
enum DefaultValue {
    Text(&'static str),
    Number(i64),
    Flag(bool),
    EmptyObject,
}

impl FieldDefault {
    /// A string default.
    pub const fn text(at: &'static str, text: &'static str) -> Self {
        Self { at, default_value: DefaultValue::Text(text) }
    }

    /// An integer default. An explicit zero counts as set.
    pub const fn number(at: &'static str, number: i64) -> Self {
        Self { at, default_value: DefaultValue::Number(number) }
    }

    /// A boolean default.
    pub const fn flag(at: &'static str, flag: bool) -> Self {
        Self { at, default_value: DefaultValue::Flag(flag) }
    }

    /// Defaults to an empty struct.
    pub const fn structure(at: &'static str) -> Self {
        Self { at, default_value: DefaultValue::EmptyObject }
    }
}

/// Applies `defaults` to the fields that are not set.
pub fn fill(defaults: &[FieldDefault], object: &mut Value) {
    for FieldDefault { at, default_value } in defaults {
        walk::visit_mut(object, at, &mut |parent, field| match default_value {
            DefaultValue::Text(text) => value::fill(parent, field, *text),
            DefaultValue::Number(number) => value::fill(parent, field, *number),
            DefaultValue::Flag(flag) => value::fill(parent, field, *flag),
            DefaultValue::EmptyObject => value::fill(parent, field, json!({})),
        });
    }
}
