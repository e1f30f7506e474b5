//! Parses `openAPIV3Schema` into a structural schema, and reports everything that makes it non-structural.

use serde_json::Value;
use xebec_model::cel::GoRegex;
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::value::{entries, list, text};

use super::cel::{self, SchemaContext};
use super::structural::{Bound, CountLimits, JsonType, ListType, Structural, ValueValidations};

pub(super) fn read(schema: &Value, path: &FieldPath) -> Result<Structural, FieldErrors> {
    let mut parser = SchemaParser { errors: FieldErrors::new(), context: SchemaContext::default() };
    let out = parser.schema(schema, path, NodeKind::Root);
    if parser.errors.is_empty() { Ok(out) } else { Err(parser.errors) }
}

struct SchemaParser {
    errors: FieldErrors,
    /// The current position, as needed to compile CEL rules.
    context: SchemaContext,
}

/// The kind of schema node being parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NodeKind {
    Root,
    Field,
    Item,
    /// Inside `allOf`, `anyOf`, `oneOf` or `not`, which may not specify types.
    Junctor,
}

/// JSON Schema keywords that structural schemas do not support.
const UNSUPPORTED: [&str; 7] =
    ["$ref", "$schema", "id", "definitions", "dependencies", "patternProperties", "additionalItems"];

/// Keywords that are forbidden inside `allOf`, `anyOf`, `oneOf` and `not`.
const FORBIDDEN_IN_JUNCTORS: [&str; 12] = [
    "additionalProperties",
    "default",
    "description",
    "nullable",
    "title",
    "type",
    "x-kubernetes-embedded-resource",
    "x-kubernetes-int-or-string",
    "x-kubernetes-list-map-keys",
    "x-kubernetes-list-type",
    "x-kubernetes-preserve-unknown-fields",
    "x-kubernetes-validations",
];

impl SchemaParser {
    fn schema(&mut self, schema: &Value, path: &FieldPath, level: NodeKind) -> Structural {
        self.check_keywords(schema, path, level);
        let mut out = Structural {
            int_or_string: flag(schema, "x-kubernetes-int-or-string"),
            nullable: flag(schema, "nullable"),
            preserves_unknown: flag(schema, "x-kubernetes-preserve-unknown-fields"),
            embedded: flag(schema, "x-kubernetes-embedded-resource"),
            default: schema.get("default").filter(|value| !value.is_null()).cloned(),
            atomic: text(schema, "/x-kubernetes-map-type") == Some("atomic"),
            ..Structural::default()
        };
        out.ty = self.type_of(schema, &out, path, level);
        self.fields(schema, &mut out, path, level);
        self.items(schema, &mut out, path, level);
        out.list = self.list_type(schema, &out, path);
        out.rules = self.rules(schema, path);
        // Kubernetes checks this only at the root, and published CRDs rely on that.
        if level == NodeKind::Root {
            self.check_junctor_fields(&out, path);
        }
        if level != NodeKind::Junctor {
            self.context.root = level == NodeKind::Root;
            out.cel = cel::compile(schema, &out, path, &mut self.context, &mut self.errors);
        }
        out
    }

    /// Parses a child node that can occur up to `times` times per occurrence of its parent.
    fn with_cardinality<T>(&mut self, times: u64, correlatable: bool, read: impl FnOnce(&mut Self) -> T) -> T {
        let outer_context = self.context;
        self.context.cardinality = outer_context.cardinality.saturating_mul(times);
        self.context.correlatable &= correlatable;
        let out = read(self);
        self.context = SchemaContext { total_cost: self.context.total_cost, ..outer_context };
        out
    }

    fn forbid(&mut self, path: &FieldPath, key: &str, detail: &str) {
        self.errors.push(FieldError::forbidden(&path.child(key), detail));
    }

    fn check_keywords(&mut self, schema: &Value, path: &FieldPath, level: NodeKind) {
        let set = |key: &&&str| schema.get(**key).is_some_and(|value| !is_unset(value));
        for key in UNSUPPORTED.iter().filter(set) {
            self.forbid(path, key, "is not supported");
        }
        if flag(schema, "uniqueItems") {
            self.forbid(path, "uniqueItems", "may not be true; use x-kubernetes-list-type: set");
        }
        if level == NodeKind::Junctor {
            for key in FORBIDDEN_IN_JUNCTORS.iter().filter(set) {
                self.forbid(path, key, "must be undefined to be structural");
            }
        }
    }

    fn type_of(&mut self, schema: &Value, out: &Structural, path: &FieldPath, level: NodeKind) -> Option<JsonType> {
        let at = path.child("type");
        let found = text(schema, "/type");
        let json_type = found.and_then(JsonType::parse);
        match (level, found, json_type) {
            (NodeKind::Junctor, ..) => return None,
            (NodeKind::Root, None, _) if out.preserves_unknown => return Some(JsonType::Object),
            (NodeKind::Root, None, _) => self.errors.push(FieldError::required(&at, "must not be empty at the root")),
            (NodeKind::Root, Some(word), json_type) if json_type != Some(JsonType::Object) => {
                self.errors.push(FieldError::invalid(&at, word, "must be object at the root"));
            }
            (_, None, _) if !out.int_or_string && !out.preserves_unknown => {
                let subject = if level == NodeKind::Item { "array items" } else { "object fields" };
                self.errors.push(FieldError::required(&at, format!("must not be empty for specified {subject}")));
            }
            (_, Some(word), None) => {
                self.errors.push(FieldError::not_supported(&at, word, &JsonType::ALL.map(JsonType::as_str)));
            }
            _ => {}
        }
        // As in Kubernetes, int-or-string accepts both types regardless of `type`. The VolumeSnapshot CRDs set both.
        json_type.filter(|_| !out.int_or_string)
    }

    fn fields(&mut self, schema: &Value, out: &mut Structural, path: &FieldPath, level: NodeKind) {
        let inner = if level == NodeKind::Junctor { NodeKind::Junctor } else { NodeKind::Field };
        for (name, field) in entries(schema, "/properties") {
            let at = path.child("properties").key(name);
            let read = match (level, name.as_str()) {
                (NodeKind::Root, "metadata") => self.metadata(field, &at),
                _ => self.schema(field, &at, inner),
            };
            out.properties.insert(name.clone(), read);
        }
        let at = path.child("additionalProperties");
        match schema.get("additionalProperties") {
            Some(Value::Bool(true)) => out.additional = Some(Box::new(any_value())),
            Some(_) if !out.properties.is_empty() => {
                self.forbid(path, "additionalProperties", "additionalProperties and properties are mutual exclusive");
            }
            Some(Value::Bool(false)) => {
                out.additional = Some(Box::new(any_value()));
                out.forbids_fields = true;
            }
            Some(inner) if inner.is_object() => {
                let times = cel::max_size(schema).unwrap_or(1);
                out.additional = Some(Box::new(
                    self.with_cardinality(times, true, |parser| parser.schema(inner, &at, NodeKind::Field)),
                ));
            }
            _ => {}
        }
        let object = out.ty == Some(JsonType::Object) || out.ty.is_none();
        if out.embedded && !(object && (out.preserves_unknown || !out.properties.is_empty())) {
            let detail = "must be an object with properties, or with x-kubernetes-preserve-unknown-fields";
            self.forbid(path, "x-kubernetes-embedded-resource", detail);
        }
    }

    /// Parses the root `metadata` schema. It is implicit, and only `name` and `generateName` may be restricted further.
    fn metadata(&mut self, schema: &Value, path: &FieldPath) -> Structural {
        for (name, _) in
            entries(schema, "/properties").filter(|(name, _)| !["name", "generateName"].contains(&name.as_str()))
        {
            let detail =
                "must not specify anything other than name and generateName, but metadata is implicitly specified";
            self.errors.push(FieldError::forbidden(&path.child("properties").key(name), detail));
        }
        if schema.get("default").is_some() {
            self.forbid(path, "default", "must not be set in the metadata of the object");
        }
        Structural { preserves_unknown: true, ..self.schema(schema, path, NodeKind::Field) }
    }

    fn items(&mut self, schema: &Value, out: &mut Structural, path: &FieldPath, level: NodeKind) {
        let at = path.child("items");
        let inner = if level == NodeKind::Junctor { NodeKind::Junctor } else { NodeKind::Item };
        match schema.get("items") {
            Some(Value::Array(_)) => {
                self.errors.push(FieldError::forbidden(&at, "items must be a schema object and not an array"))
            }
            Some(item) => {
                let keyed = text(schema, "/x-kubernetes-list-type") == Some("map");
                let times = cel::max_size(schema).unwrap_or(1);
                let mut item = self.with_cardinality(times, keyed, |parser| parser.schema(item, &at, inner));
                if out.preserves_unknown {
                    preserve_unknown_fields(&mut item);
                }
                out.items = Some(Box::new(item));
            }
            None if out.ty == Some(JsonType::Array) => self.errors.push(FieldError::required(&at, "must be specified")),
            None => {}
        }
    }

    fn list_type(&mut self, schema: &Value, out: &Structural, path: &FieldPath) -> ListType {
        let at = path.child("x-kubernetes-list-type");
        let word = text(schema, "/x-kubernetes-list-type");
        let keys: Vec<String> =
            list(schema, "/x-kubernetes-list-map-keys").iter().filter_map(Value::as_str).map(str::to_owned).collect();
        if word.is_some() && out.ty != Some(JsonType::Array) {
            self.errors.push(FieldError::invalid(&at, word.unwrap_or_default(), "must be array to have a list type"));
        }
        if !keys.is_empty() && word != Some("map") {
            self.forbid(path, "x-kubernetes-list-map-keys", "must be empty if x-kubernetes-list-type is not map");
        }
        match word {
            None | Some("atomic") => ListType::Atomic,
            Some("set") => ListType::Set,
            Some("map") => {
                self.map_keys(&keys, out, path);
                ListType::Map(keys)
            }
            Some(word) => {
                self.errors.push(FieldError::not_supported(&at, word, &["atomic", "map", "set"]));
                ListType::Atomic
            }
        }
    }

    /// Checks the keys of a map list: each must be a scalar field that is always present.
    fn map_keys(&mut self, keys: &[String], out: &Structural, path: &FieldPath) {
        let at = path.child("x-kubernetes-list-map-keys");
        if keys.is_empty() {
            self.errors.push(FieldError::required(&at, "must not be empty if x-kubernetes-list-type is map"));
        }
        let Some(item) = &out.items else { return };
        for (index, key) in keys.iter().enumerate() {
            let field = item.properties.get(key);
            let is_scalar = field.is_some_and(|field| !matches!(field.ty, Some(JsonType::Object | JsonType::Array)));
            let always_present =
                item.rules.required.contains(key) || field.is_some_and(|field| field.default.is_some());
            if !is_scalar {
                self.errors.push(FieldError::invalid(
                    &at.index(index),
                    key.as_str(),
                    "must name a scalar property of the items",
                ));
            } else if !always_present {
                let at = path.child("items").child("properties").key(key).child("default");
                self.errors.push(FieldError::required(&at, "this property is in x-kubernetes-list-map-keys, so it must have a default or be a required property"));
            }
        }
    }

    fn rules(&mut self, schema: &Value, path: &FieldPath) -> ValueValidations {
        let number = |key: &str| schema.get(key).and_then(Value::as_f64);
        let bound = |limit: &str, exclusive: &str| {
            number(limit).map(|limit| Bound { limit, exclusive: flag(schema, exclusive) })
        };
        let count = |key: &str| {
            schema.get(key).and_then(Value::as_u64).map(|count| usize::try_from(count).unwrap_or(usize::MAX))
        };
        let range = |min: &str, max: &str| CountLimits { min: count(min), max: count(max) };
        let required_fields = list(schema, "/required").iter().filter_map(Value::as_str);
        let any_of = self.any_of(schema, path);
        let not = schema.get("not").map(|not| Box::new(self.schema(not, &path.child("not"), NodeKind::Junctor)));
        let all_of = self.all_of(schema, path);
        ValueValidations {
            required: required_fields.map(str::to_owned).collect(),
            enum_values: schema.get("enum").and_then(Value::as_array).filter(|values| !values.is_empty()).cloned(),
            pattern: self.pattern(schema, path),
            format: text(schema, "/format").map(str::to_owned),
            minimum: bound("minimum", "exclusiveMinimum"),
            maximum: bound("maximum", "exclusiveMaximum"),
            multiple_of: number("multipleOf").filter(|step| *step != 0.0),
            length: range("minLength", "maxLength"),
            items: range("minItems", "maxItems"),
            properties: range("minProperties", "maxProperties"),
            all_of,
            any_of,
            one_of: self.junctor(schema, "oneOf", path),
            not,
        }
    }

    fn junctor(&mut self, schema: &Value, key: &str, path: &FieldPath) -> Vec<Structural> {
        let at = path.child(key);
        let branches = list(schema, &format!("/{key}")).iter().enumerate();
        branches.map(|(index, inner)| self.schema(inner, &at.index(index), NodeKind::Junctor)).collect()
    }

    /// Parses `anyOf`, which may name types only to allow an integer or a string.
    fn any_of(&mut self, schema: &Value, path: &FieldPath) -> Vec<Structural> {
        if is_int_or_string(schema) {
            return vec![Structural { int_or_string: true, ..Structural::default() }];
        }
        self.junctor(schema, "anyOf", path)
    }

    /// Parses `allOf`, whose entries may restate the int-or-string type.
    fn all_of(&mut self, schema: &Value, path: &FieldPath) -> Vec<Structural> {
        let at = path.child("allOf");
        let is_restated = |inner: &Value| flag(schema, "x-kubernetes-int-or-string") && is_int_or_string(inner);
        let branches = list(schema, "/allOf").iter().enumerate().filter(|(_, inner)| !is_restated(inner));
        branches.map(|(index, inner)| self.schema(inner, &at.index(index), NodeKind::Junctor)).collect()
    }

    fn pattern(&mut self, schema: &Value, path: &FieldPath) -> Option<GoRegex> {
        let pattern = text(schema, "/pattern")?;
        match GoRegex::new(pattern) {
            Ok(regex) => Some(regex),
            Err(error) => {
                let detail = format!("must be a valid regular expression, but isn't: {error}");
                self.errors.push(FieldError::invalid(&path.child("pattern"), pattern, detail));
                None
            }
        }
    }

    /// Checks that `allOf`, `anyOf`, `oneOf` and `not` mention only fields that the schema defines.
    fn check_junctor_fields(&mut self, out: &Structural, path: &FieldPath) {
        let rules = &out.rules;
        let groups = [("allOf", &rules.all_of), ("anyOf", &rules.any_of), ("oneOf", &rules.one_of)];
        let mut missing = FieldErrors::new();
        for (key, junctors) in groups {
            for (index, inner) in junctors.iter().enumerate() {
                check_fields_defined(out, inner, path, &path.child(key).index(index), &mut missing);
            }
        }
        if let Some(not) = &rules.not {
            check_fields_defined(out, not, path, &path.child("not"), &mut missing);
        }
        self.errors.extend(missing);
    }
}

fn check_fields_defined(
    out: &Structural,
    junctor_schema: &Structural,
    schema_path: &FieldPath,
    junctor_path: &FieldPath,
    errors: &mut FieldErrors,
) {
    for (name, inner) in &junctor_schema.properties {
        let (schema_path, junctor_path) =
            (schema_path.child("properties").key(name), junctor_path.child("properties").key(name));
        match out.properties.get(name) {
            Some(field) => check_fields_defined(field, inner, &schema_path, &junctor_path, errors),
            None => errors.push(FieldError::required(&schema_path, format!("because it is defined in {junctor_path}"))),
        }
    }
    if let (Some(items), Some(inner)) = (&out.items, &junctor_schema.items) {
        check_fields_defined(items, inner, &schema_path.child("items"), &junctor_path.child("items"), errors);
    }
}

/// Returns a schema that accepts and preserves any value.
fn any_value() -> Structural {
    Structural { preserves_unknown: true, nullable: true, ..Structural::default() }
}

/// On an array, `x-kubernetes-preserve-unknown-fields` applies to the items.
fn preserve_unknown_fields(item: &mut Structural) {
    item.preserves_unknown = true;
    if let Some(inner) = &mut item.items {
        preserve_unknown_fields(inner);
    }
}

/// Whether a keyword has a value that Kubernetes does not distinguish from an absent one.
fn is_unset(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
        Value::Bool(true) | Value::Number(_) => false,
    }
}

fn flag(schema: &Value, key: &str) -> bool {
    schema.get(key) == Some(&Value::Bool(true))
}

/// Whether `anyOf` only restates the int-or-string type.
fn is_int_or_string(schema: &Value) -> bool {
    let types: Vec<&str> = list(schema, "/anyOf").iter().filter_map(|inner| text(inner, "/type")).collect();
    types == ["integer", "string"]
}
