//! CEL validation rules of custom resources (`x-kubernetes-validations`).
//!
//! ```text
//!  schema ──declare──▶ type of self ──compile──▶ rules, or field errors    (when the CRD is written)
//!  object ──convert──▶ values ────────run──────▶ field errors              (on each write of an object)
//! ```
//!
//! A rule that references `oldSelf` is a transition rule. It runs only where an old value can be correlated by field
//! names and list keys. Other rules are ratcheted: an unchanged value is accepted even if it now violates them.

mod compile;
mod convert;
mod cost;
mod declare;
mod run;

use std::sync::Arc;

pub(super) use compile::{SchemaContext, compile};
pub(super) use cost::max_size;
use declare::{NodeRole, declare};
pub(super) use run::run;
use xebec_model::cel::{Expression, Field, ObjectType, Type};

use crate::custom::structural::Structural;

/// The compiled rules of one schema node.
#[derive(Clone, Debug, Default)]
pub(super) struct CompiledRules {
    pub(super) rules: Vec<Arc<ValidationRule>>,
    /// Whether this node or any descendant has rules.
    pub(super) has_rules: bool,
    /// Maximum size of a value.
    max_size: Option<u64>,
}

#[derive(Debug)]
pub(super) struct ValidationRule {
    expression: Expression,
    message: Option<String>,
    message_expression: Option<Expression>,
    reason: RuleReason,
    /// The rule's `fieldPath`: the field reported in errors, relative to the rule's location.
    field: Option<String>,
    /// Whether the rule references `oldSelf`.
    transition: bool,
    /// Whether `oldSelf` is optional, so that the rule also runs without an old value.
    optional_old: bool,
}

/// The field error type reported when a rule fails.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum RuleReason {
    #[default]
    Invalid,
    Forbidden,
    Required,
    Duplicate,
}

impl RuleReason {
    const ALL: [(&str, Self); 4] = [
        ("FieldValueInvalid", Self::Invalid),
        ("FieldValueForbidden", Self::Forbidden),
        ("FieldValueRequired", Self::Required),
        ("FieldValueDuplicate", Self::Duplicate),
    ];
}

/// Returns the type of a whole object, for expressions that can access all metadata.
pub(super) fn object_type(root: &Structural, metadata: Type) -> Type {
    let Some(Type::Object(declared)) = declare(root, NodeRole::Object) else { return Type::Dyn };
    let mut fields = declared.fields.clone();
    fields.insert("metadata".to_owned(), Field::new(metadata));
    Type::Object(Arc::new(ObjectType { name: declared.name.clone(), fields }))
}

/// Escapes a field name for use in CEL, or returns `None` if that is impossible. Reserved words are wrapped in double
/// underscores, and characters not allowed in identifiers are spelled out.
pub fn escape(name: &str) -> Option<String> {
    if matches!(name, "true" | "false") || xebec_cel::RESERVED.contains(&name) {
        return Some(format!("__{name}__"));
    }
    let escaped = name
        .replace("__", "__underscores__")
        .replace('.', "__dot__")
        .replace('-', "__dash__")
        .replace('/', "__slash__");
    let has_valid_chars = escaped.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    let has_valid_start = !escaped.starts_with(|first: char| first.is_ascii_digit());
    (has_valid_chars && has_valid_start && !escaped.is_empty()).then_some(escaped)
}

#[cfg(test)]
mod tests {
    use super::escape;

    #[test]
    fn field_names_are_escaped_like_kubernetes() {
        for (name, escaped) in [
            ("replicas", "replicas"),
            ("namespace", "__namespace__"),
            ("foo-bar", "foo__dash__bar"),
            ("a.b/c", "a__dot__b__slash__c"),
            ("x__y", "x__underscores__y"),
        ] {
            assert_eq!(escape(name).as_deref(), Some(escaped));
        }
        assert_eq!(escape("1a"), None);
        assert_eq!(escape("a b"), None);
    }
}
