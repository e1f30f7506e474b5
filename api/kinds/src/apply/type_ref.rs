//! Tracks the current schema type during a traversal, and the merge strategy of values of that type.

use serde_json::{Map, Value};

use super::element::Element;
use crate::kind::Kind;
use crate::schema::{self, ApplyRule, Schema, Text, Type, TypeId, ValueType};

/// A type in a schema, with the apply rule of the field that holds it.
#[derive(Clone, Copy, Debug)]
pub struct TypeRef<'a> {
    schema: &'a Schema,
    shape: SchemaNode<'a>,
    rule: &'a ApplyRule,
}

#[derive(Clone, Copy, Debug)]
enum SchemaNode<'a> {
    /// The type of a field or an item.
    Shape(&'a ValueType),
    Root(TypeId),
    /// No schema: objects are granular and lists are atomic.
    Schemaless,
}

/// The merge strategy of a value, which determines how its ownership is tracked.
#[derive(Debug)]
pub(super) enum MergeStrategy<'a> {
    /// Atomic: owned as a whole.
    Atomic,
    /// An object, owned field by field.
    Fields(Fields<'a>),
    /// A set, owned value by value.
    Set,
    /// A keyed list, owned item by item.
    KeyedList(KeyedList<'a>),
}

/// An object, owned field by field.
#[derive(Clone, Copy, Debug)]
pub(super) enum Fields<'a> {
    /// A struct. Its fields are defined by the schema, so the struct itself is only owned if it is empty.
    Struct(TypeRef<'a>, &'a Type),
    /// A map. Each entry is owned in its own right, in addition to its contents.
    Map(TypeRef<'a>),
}

/// A list whose items are identified by keys.
#[derive(Clone, Copy, Debug)]
pub(super) struct KeyedList<'a> {
    pub(super) item: TypeRef<'a>,
    keys: &'a [Text],
}

impl<'a> TypeRef<'a> {
    /// Returns a reference to a root type of the schema.
    pub fn new(schema: &'a Schema, type_id: TypeId) -> Self {
        Self { schema, shape: SchemaNode::Root(type_id), rule: &ApplyRule::Natural }
    }

    /// Returns the type of a kind. A kind that is not in the schema is treated as schemaless.
    pub fn of_kind(kind: &Kind) -> TypeRef<'static> {
        if let Some(custom) = kind.custom {
            return TypeRef::new(&custom.schema, custom.root);
        }
        Self::of(kind.group, kind.version, kind.kind)
    }

    /// Returns the type of a built-in kind, including those that are not in the kind table, such as Binding.
    pub fn of(group: &str, version: &str, kind: &str) -> TypeRef<'static> {
        let schema = schema::builtin();
        let shape = schema.of_kind(group, version, kind).map_or(SchemaNode::Schemaless, SchemaNode::Root);
        TypeRef { schema, shape, rule: &ApplyRule::Natural }
    }

    fn with_shape(self, shape: &'a ValueType) -> Self {
        Self { shape: SchemaNode::Shape(shape), rule: &ApplyRule::Natural, ..self }
    }

    fn schemaless(self) -> Self {
        Self { shape: SchemaNode::Schemaless, rule: &ApplyRule::Natural, ..self }
    }

    /// Returns the merge strategy for `value`.
    pub(super) fn merge_strategy(self, value: &Value) -> MergeStrategy<'a> {
        let shape = match self.shape {
            _ if *self.rule == ApplyRule::Atomic => return MergeStrategy::Atomic,
            SchemaNode::Root(type_id) => return self.struct_strategy(type_id, value),
            SchemaNode::Schemaless => &ValueType::Any,
            SchemaNode::Shape(shape) => shape,
        };
        match (shape, value, self.rule) {
            (ValueType::Object(type_id), _, _) => self.struct_strategy(*type_id, value),
            (ValueType::Map(item), Value::Object(_), _) => MergeStrategy::Fields(Fields::Map(self.with_shape(item))),
            (ValueType::Any, Value::Object(_), _) => MergeStrategy::Fields(Fields::Map(self.schemaless())),
            (ValueType::Either(first, second), _, _) => {
                self.with_shape(if value.is_object() { first } else { second }).merge_strategy(value)
            }
            (ValueType::List(_), Value::Array(_), ApplyRule::Set) => MergeStrategy::Set,
            (ValueType::List(item), Value::Array(_), ApplyRule::Map(keys)) => {
                MergeStrategy::KeyedList(KeyedList { item: self.with_shape(item), keys })
            }
            _ => MergeStrategy::Atomic,
        }
    }

    fn struct_strategy(self, struct_type: TypeId, value: &Value) -> MergeStrategy<'a> {
        let struct_type = self.schema.get(struct_type);
        if struct_type.atomic || !value.is_object() {
            MergeStrategy::Atomic
        } else {
            MergeStrategy::Fields(Fields::Struct(self, struct_type))
        }
    }

    fn struct_type(self) -> Option<&'a Type> {
        match self.shape {
            SchemaNode::Root(type_id) => Some(self.schema.get(type_id)),
            SchemaNode::Shape(ValueType::Object(type_id)) => Some(self.schema.get(*type_id)),
            _ => None,
        }
    }
}

impl<'a> Fields<'a> {
    /// Returns the type of a field.
    pub(super) fn field(self, name: &str) -> TypeRef<'a> {
        match self {
            Self::Map(item) => item,
            Self::Struct(type_ref, struct_type) => struct_type.field(name).map_or_else(
                || type_ref.schemaless(),
                |field| TypeRef { shape: SchemaNode::Shape(&field.shape), rule: &field.apply, ..type_ref },
            ),
        }
    }

    /// Whether the schema defines this field, as opposed to a user-chosen map key.
    pub(super) fn is_declared(self, field: &str) -> bool {
        matches!(self, Self::Struct(_, struct_type) if struct_type.field(field).is_some())
    }
}

impl KeyedList<'_> {
    /// Returns the path element that identifies `item`. An omitted key takes its default. A required key without a
    /// default must be present; the error is the name of the missing key.
    pub(super) fn element(self, item: &Value) -> Result<Element, String> {
        let mut keys = Map::new();
        for key in self.keys {
            let field = self.item.struct_type().and_then(|struct_type| struct_type.field(key));
            let found = item.get(key.as_ref()).filter(|value| !value.is_null()).cloned();
            match found.or_else(|| field.and_then(|field| field.default.clone())) {
                Some(value) => drop(keys.insert(key.to_string(), value)),
                None if field.is_some_and(|field| !field.required) => {}
                None => return Err(key.to_string()),
            }
        }
        Ok(Element::key(keys))
    }
}
