//! Derives the CEL type of `self` from a schema.

use std::collections::BTreeMap;
use std::sync::Arc;

use xebec_model::cel::{Field, ObjectType, Size, Type};

use super::escape;
use crate::custom::structural::{self, Structural};

/// Whether a schema node describes a whole resource or a nested value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum NodeRole {
    /// The root object or an embedded resource, which has `apiVersion`, `kind` and `metadata`.
    Object,
    Nested,
}

/// Returns the CEL type of a schema node, or `None` if it is untyped and so not accessible to rules.
pub(super) fn declare(schema: &Structural, root: NodeRole) -> Option<Type> {
    if schema.int_or_string {
        return Some(Type::Dyn);
    }
    let cel_type = match schema.ty? {
        structural::JsonType::Object => object(schema, root)?,
        structural::JsonType::Array => Type::list(declare(schema.items.as_deref()?, NodeRole::Nested)?),
        structural::JsonType::Boolean => Type::Bool,
        structural::JsonType::Integer => Type::Int,
        structural::JsonType::Number => Type::Double,
        structural::JsonType::String => string_type(schema),
    };
    let scalar = !matches!(cel_type, Type::Object(_) | Type::List(_) | Type::Map(..));
    // A nullable scalar must be comparable with null.
    Some(if schema.nullable && scalar { Type::Dyn } else { cel_type })
}

/// Returns the size bounds of a schema node.
pub(super) fn size(schema: &Structural) -> Size {
    let items = schema.items.as_deref().or(schema.additional.as_deref());
    Size { most: schema.cel.max_size, items: items.map(|items| Arc::new(size(items))) }
}

fn string_type(schema: &Structural) -> Type {
    match schema.rules.format.as_deref() {
        Some("byte") => Type::Bytes,
        Some("duration") => Type::Duration,
        Some("date" | "date-time" | "datetime") => Type::Timestamp,
        _ => Type::String,
    }
}

fn object(schema: &Structural, root: NodeRole) -> Option<Type> {
    if let Some(values) = schema.additional.as_ref().filter(|_| schema.properties.is_empty()) {
        return Some(Type::map(declare(values, NodeRole::Nested)?));
    }
    let mut fields = BTreeMap::new();
    for (name, field) in &schema.properties {
        if let (Some(name), Some(field_type)) = (escape(name), declare(field, NodeRole::Nested)) {
            fields.insert(name, Field { of: field_type, size: size(field) });
        }
    }
    if root == NodeRole::Object || schema.embedded {
        for name in ["apiVersion", "kind"] {
            fields.insert(name.to_owned(), Field::new(Type::String));
        }
        let metadata = Type::object("metadata", [("name", Type::String), ("generateName", Type::String)]);
        fields.insert("metadata".to_owned(), Field::new(metadata));
    }
    Some(Type::Object(Arc::new(ObjectType { name: "object".to_owned(), fields })))
}
