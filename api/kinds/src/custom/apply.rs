//! Converts a structural schema to the schema used by server-side apply: which lists are keyed and which values are
//! atomic. Scalar types are not distinguished; validation checks them.

use super::structural::{ListType, Structural};
use crate::schema::{self, ApplyRule, Field, MergeRule, Schema, Type, TypeId, ValueType};

/// Returns the apply schema and its root type.
pub(super) fn schema(root: &Structural) -> (Schema, TypeId) {
    let mut builder = Builder { schema: Schema::default() };
    let meta = schema::builtin().named(schema::OBJECT_META).map(|id| builder.schema.import(schema::builtin(), id));
    let mut fields = builder.fields(root, "");
    fields.retain(|field| field.name != "metadata");
    for name in ["apiVersion", "kind"] {
        if fields.iter().all(|field| field.name != name) {
            fields.push(plain_field(name, ValueType::Any));
        }
    }
    fields.extend(meta.map(|id| plain_field("metadata", ValueType::Object(id))));
    let id = builder.push("object", fields, false);
    (builder.schema, id)
}

struct Builder {
    schema: Schema,
}

impl Builder {
    fn push(&mut self, name: &str, fields: Vec<Field>, atomic: bool) -> TypeId {
        self.schema.push(Type { name: name.to_owned().into(), resource: None, atomic, fields, line: 0 })
    }

    fn fields(&mut self, schema: &Structural, path: &str) -> Vec<Field> {
        let field = |(name, field): (&String, &Structural)| {
            let path = format!("{path}.{name}");
            let apply = match &field.list {
                _ if field.atomic => ApplyRule::Atomic,
                ListType::Atomic => ApplyRule::Natural,
                ListType::Set => ApplyRule::Set,
                ListType::Map(keys) => ApplyRule::Map(keys.iter().map(|key| key.clone().into()).collect()),
            };
            let required = schema.rules.required.contains(name);
            Field { apply, required, default: field.default.clone(), ..plain_field(name, self.shape(field, &path)) }
        };
        schema.properties.iter().map(field).collect()
    }

    fn shape(&mut self, schema: &Structural, path: &str) -> ValueType {
        if let Some(item) = &schema.items {
            return ValueType::List(Box::new(self.shape(item, &format!("{path}[]"))));
        }
        if let Some(inner) = schema.additional.as_ref().filter(|_| schema.properties.is_empty()) {
            return ValueType::Map(Box::new(self.shape(inner, &format!("{path}{{}}"))));
        }
        if schema.properties.is_empty() {
            return ValueType::Any;
        }
        let fields = self.fields(schema, path);
        ValueType::Object(self.push(path, fields, schema.atomic))
    }
}

fn plain_field(name: &str, shape: ValueType) -> Field {
    Field {
        name: name.to_owned().into(),
        shape,
        tags: Vec::new(),
        required: false,
        zero_is_unset: false,
        always: false,
        wrapped: false,
        apply: ApplyRule::Natural,
        merge: MergeRule::Natural,
        retain_keys: false,
        default: None,
        line: 0,
    }
}
