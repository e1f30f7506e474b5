//! The structural schema of a custom resource, as a tree.
//!
//! Unlike general JSON Schema, each value has exactly one type, declared in one place. Unknown fields can therefore be
//! detected, and defaults applied, before validation. [`super::read`] builds the tree.

use std::collections::BTreeMap;

use serde_json::Value;
use xebec_model::cel::GoRegex;

use super::cel;

/// One node of a structural schema.
#[derive(Clone, Debug, Default)]
pub(super) struct Structural {
    /// `None` allows any type.
    pub(super) ty: Option<JsonType>,
    /// Accepts an integer or a string, regardless of the type.
    pub(super) int_or_string: bool,
    pub(super) nullable: bool,
    pub(super) properties: BTreeMap<String, Structural>,
    /// The schema of `additionalProperties`; `None` if other fields are not allowed.
    pub(super) additional: Option<Box<Structural>>,
    /// `additionalProperties: false`
    pub(super) forbids_fields: bool,
    /// The schema of list items.
    pub(super) items: Option<Box<Structural>>,
    /// Whether unknown fields are preserved.
    pub(super) preserves_unknown: bool,
    /// Whether this is an embedded resource, with `apiVersion`, `kind` and `metadata`.
    pub(super) embedded: bool,
    pub(super) default: Option<Value>,
    /// How list items are identified.
    pub(super) list: ListType,
    /// Whether server-side apply treats the object as atomic.
    pub(super) atomic: bool,
    /// OpenAPI value validations.
    pub(super) rules: ValueValidations,
    /// CEL validation rules.
    pub(super) cel: cel::CompiledRules,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum JsonType {
    Object,
    Array,
    String,
    Integer,
    Number,
    Boolean,
}

impl JsonType {
    pub(super) const ALL: [Self; 6] =
        [Self::Object, Self::Array, Self::String, Self::Integer, Self::Number, Self::Boolean];

    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::Object => "object",
            Self::Array => "array",
            Self::String => "string",
            Self::Integer => "integer",
            Self::Number => "number",
            Self::Boolean => "boolean",
        }
    }

    pub(super) fn parse(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|json_type| json_type.as_str() == word)
    }

    pub(super) fn matches(self, value: &Value) -> bool {
        match self {
            Self::Object => value.is_object(),
            Self::Array => value.is_array(),
            Self::String => value.is_string(),
            Self::Integer => is_whole(value),
            Self::Number => value.is_number(),
            Self::Boolean => value.is_boolean(),
        }
    }
}

/// Whether the value is a whole number, including `1.0`.
pub(super) fn is_whole(value: &Value) -> bool {
    value.is_i64() || value.is_u64() || value.as_f64().is_some_and(|number| number.fract() == 0.0)
}

/// The `x-kubernetes-list-type` of a list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum ListType {
    /// The list is a single value.
    #[default]
    Atomic,
    /// Items are identified by value.
    Set,
    /// Items are identified by these key fields.
    Map(Vec<String>),
}

/// OpenAPI validations of a value, other than its type.
#[derive(Clone, Debug, Default)]
pub(super) struct ValueValidations {
    pub(super) required: Vec<String>,
    pub(super) enum_values: Option<Vec<Value>>,
    pub(super) pattern: Option<GoRegex>,
    pub(super) format: Option<String>,
    pub(super) minimum: Option<Bound>,
    pub(super) maximum: Option<Bound>,
    pub(super) multiple_of: Option<f64>,
    pub(super) length: CountLimits,
    pub(super) items: CountLimits,
    pub(super) properties: CountLimits,
    pub(super) all_of: Vec<Structural>,
    pub(super) any_of: Vec<Structural>,
    pub(super) one_of: Vec<Structural>,
    pub(super) not: Option<Box<Structural>>,
}

/// A numeric minimum or maximum.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bound {
    pub(super) limit: f64,
    pub(super) exclusive: bool,
}

/// Limits on a length or count.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct CountLimits {
    pub(super) min: Option<usize>,
    pub(super) max: Option<usize>,
}

impl Structural {
    /// Returns the schema of a field, if it is known.
    pub(super) fn field(&self, name: &str) -> Option<&Self> {
        self.properties.get(name).or(self.additional.as_deref())
    }

    /// Whether this node or any descendant has a default.
    pub(super) fn has_defaults(&self) -> bool {
        let inner = self.properties.values().chain(self.additional.as_deref()).chain(self.items.as_deref());
        self.default.is_some() || inner.into_iter().any(Self::has_defaults)
    }
}
