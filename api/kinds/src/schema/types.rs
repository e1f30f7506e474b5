//! The schema data structures. Types reference each other by ID.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde_json::Value;

/// A string borrowed from the built-in table, or owned and taken from a CRD.
pub type Text = Cow<'static, str>;

/// A set of types, which only reference types of the same schema.
#[derive(Clone, Debug, Default)]
pub struct Schema {
    types: Vec<Type>,
    by_name: BTreeMap<Text, TypeId>,
    by_kind: BTreeMap<(Text, Text, Text), TypeId>,
}

/// The index of a type in its schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TypeId(pub(super) u32);

/// A struct type.
#[derive(Clone, Debug)]
pub struct Type {
    /// The full name, such as `io.k8s.api.core.v1.Pod`.
    pub name: Text,
    /// Where the type is served, if it has its own URL path.
    pub resource: Option<Resource>,
    /// Whether server-side apply treats the type as atomic.
    pub atomic: bool,
    /// Sorted by name.
    pub fields: Vec<Field>,
    /// The line in the table, used to look up the description.
    pub line: usize,
}

/// Where the objects of a type are served.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resource {
    /// The API group; empty for the core group.
    pub group: Text,
    pub version: Text,
    /// The plural resource name.
    pub plural: Text,
    pub scope: ResourceScope,
}

/// The scope of a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResourceScope {
    Cluster,
    Namespaced,
    /// A subresource of another object.
    Part,
}

/// A field of a struct type.
#[derive(Clone, Debug)]
pub struct Field {
    /// The JSON name.
    pub name: Text,
    /// The type of the field's value.
    pub shape: ValueType,
    /// The path of protobuf tags, from the outermost message. It has several if JSON inlines a nested message, and none
    /// if the field is not in protobuf.
    pub tags: Vec<u32>,
    pub required: bool,
    /// Whether the zero value (`""`, `0`, `false`) is equivalent to an absent field.
    pub zero_is_unset: bool,
    /// Whether the field is present even when empty, because clients read it without checking.
    pub always: bool,
    /// Whether protobuf wraps the list in a message.
    pub wrapped: bool,
    /// How server-side apply tracks ownership of the field.
    pub apply: ApplyRule,
    /// How a strategic merge patch merges the field.
    pub merge: MergeRule,
    /// Whether a strategic merge patch names the keys to keep (`$retainKeys`).
    pub retain_keys: bool,
    /// The default published in OpenAPI.
    pub default: Option<Value>,
    /// The line in the table, used to look up the description.
    pub line: usize,
}

/// The type of a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ValueType {
    String,
    Bool,
    Int32,
    Int64,
    Double,
    /// Base64-encoded bytes.
    Bytes,
    /// An RFC 3339 time with second precision.
    Time,
    /// An RFC 3339 time with microsecond precision.
    MicroTime,
    /// A resource quantity, such as `500m`.
    Quantity,
    /// A 32-bit integer or a string, such as a port or a percentage.
    IntOrString,
    /// Any JSON value.
    Any,
    Object(TypeId),
    List(Box<ValueType>),
    /// A map with string keys.
    Map(Box<ValueType>),
    /// The first type if the value is an object, otherwise the second.
    Either(Box<ValueType>, Box<ValueType>),
}

/// How server-side apply tracks ownership of a field.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ApplyRule {
    /// The default for the type: lists are atomic, structs and maps are granular.
    #[default]
    Natural,
    /// The field is owned as a whole.
    Atomic,
    /// A list whose values are owned individually.
    Set,
    /// A list whose items are identified by these key fields.
    Map(Vec<Text>),
}

/// How a strategic merge patch merges a field.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum MergeRule {
    /// As in a JSON merge patch: lists are replaced.
    #[default]
    Natural,
    /// A list whose items are identified by this key field.
    Key(Text),
    /// A list of scalars to which a patch adds.
    Set,
}

impl Schema {
    /// Adds a type. Sorts its fields, because they are looked up by binary search.
    pub(crate) fn push(&mut self, mut type_def: Type) -> TypeId {
        type_def.fields.sort_by(|a, b| a.name.cmp(&b.name));
        let id = TypeId(u32::try_from(self.types.len()).expect("a schema has fewer than 2^32 types"));
        self.by_name.insert(type_def.name.clone(), id);
        if let Some(resource) = &type_def.resource {
            let key = (resource.group.clone(), resource.version.clone(), short(&type_def.name));
            self.by_kind.insert(key, id);
        }
        self.types.push(type_def);
        id
    }

    /// Copies a type from another schema, with all types that it references.
    pub(crate) fn import(&mut self, from: &Self, id: TypeId) -> TypeId {
        let mut type_def = from.get(id).clone();
        if let Some(existing) = self.named(&type_def.name) {
            return existing;
        }
        for field in &mut type_def.fields {
            field.shape = self.import_shape(from, &field.shape);
        }
        self.push(type_def)
    }

    fn import_shape(&mut self, from: &Self, shape: &ValueType) -> ValueType {
        let mut inner = |shape: &ValueType| Box::new(self.import_shape(from, shape));
        match shape {
            ValueType::List(item) => ValueType::List(inner(item)),
            ValueType::Map(item) => ValueType::Map(inner(item)),
            ValueType::Either(first, second) => ValueType::Either(inner(first), inner(second)),
            ValueType::Object(id) => ValueType::Object(self.import(from, *id)),
            plain => plain.clone(),
        }
    }

    /// Returns the type with this ID.
    pub fn get(&self, id: TypeId) -> &Type {
        &self.types[id.0 as usize]
    }

    /// Looks up a type by its full name.
    pub fn named(&self, name: &str) -> Option<TypeId> {
        self.by_name.get(name).copied()
    }

    /// Looks up the type of a kind.
    pub fn of_kind(&self, group: &str, version: &str, kind: &str) -> Option<TypeId> {
        let key = (group.to_owned().into(), version.to_owned().into(), kind.to_owned().into());
        self.by_kind.get(&key).copied()
    }

    /// Iterates over all types with their IDs, sorted by name.
    pub fn types(&self) -> impl Iterator<Item = (TypeId, &Type)> {
        self.by_name.values().map(|id| (*id, self.get(*id)))
    }
}

impl Type {
    /// Looks up a field by name.
    pub fn field(&self, name: &str) -> Option<&Field> {
        // Most names differ in their first byte, which is faster to compare inline than by calling `memcmp`.
        let at = self.fields.binary_search_by(|field| field.name.bytes().cmp(name.bytes())).ok()?;
        self.fields.get(at)
    }

    /// Returns the name without its package. For a resource type, this is the kind.
    pub fn short_name(&self) -> &str {
        self.name.rsplit('.').next().unwrap_or(&self.name)
    }
}

fn short(name: &Text) -> Text {
    match name {
        Cow::Borrowed(name) => Cow::Borrowed(name.rsplit('.').next().unwrap_or(name)),
        Cow::Owned(name) => Cow::Owned(name.rsplit('.').next().unwrap_or(name).to_owned()),
    }
}
