//! The schema information that a strategic merge patch needs.
//!
//! A [`PatchSchema`] is a position in the schema that follows the merge from field to field. Anything that the schema
//! does not cover merges as in RFC 7386: objects field by field, lists as a whole.

use crate::kind::Kind;
use crate::schema::{self, MergeRule, Schema};

/// A position in a schema.
#[derive(Clone, Copy, Debug)]
pub struct PatchSchema<'a> {
    schema: &'a Schema,
    /// `None` if the value is schemaless.
    node: Option<SchemaNode<'a>>,
}

#[derive(Clone, Copy, Debug)]
enum SchemaNode<'a> {
    Object(schema::TypeId),
    /// A map, with the type of its values.
    Map(&'a schema::ValueType),
}

/// How a field is merged.
#[derive(Debug)]
pub enum FieldMerge<'a> {
    /// As an ordinary value with this schema.
    Plain(PatchSchema<'a>),
    /// As a list of objects identified by `key`.
    List {
        /// The merge key.
        key: &'a str,
        /// The schema of an item.
        item: PatchSchema<'a>,
    },
    /// As an unordered list of scalars, to which a patch adds.
    Set,
}

impl PatchSchema<'static> {
    /// Returns the root schema of a kind.
    pub fn of_kind(kind: &Kind) -> Self {
        let schema = schema::builtin();
        let node = schema.of_kind(kind.group, kind.version, kind.kind).map(SchemaNode::Object);
        Self { schema, node }
    }
}

impl<'a> PatchSchema<'a> {
    fn at(self, shape: &'a schema::ValueType) -> Self {
        let node = match shape {
            schema::ValueType::Object(id) => Some(SchemaNode::Object(*id)),
            schema::ValueType::Map(item) => Some(SchemaNode::Map(item)),
            _ => None,
        };
        Self { node, ..self }
    }

    /// Returns how the named field is merged.
    pub fn field(self, name: &str) -> FieldMerge<'a> {
        let plain = FieldMerge::Plain(Self { node: None, ..self });
        let field = match self.node {
            Some(SchemaNode::Object(id)) => self.schema.get(id).field(name),
            Some(SchemaNode::Map(item)) => return FieldMerge::Plain(self.at(item)),
            None => None,
        };
        let Some(field) = field else { return plain };
        match (&field.merge, &field.shape) {
            (MergeRule::Key(key), schema::ValueType::List(item)) => FieldMerge::List { key, item: self.at(item) },
            (MergeRule::Set, schema::ValueType::List(_)) => FieldMerge::Set,
            (_, shape) => FieldMerge::Plain(self.at(shape)),
        }
    }
}
