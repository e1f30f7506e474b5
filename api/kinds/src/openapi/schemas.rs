//! Generates the schemas of a document: the types that its operations reference, and all types that those contain.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};

use super::group_version_kind;
use crate::kind::Kind;
use crate::schema::{self, ApplyRule, Descriptions, Field, MergeRule, Schema, Type, TypeId, ValueType};

const META_V1_PREFIX: &str = "io.k8s.apimachinery.pkg.apis.meta.v1";

/// Collects the referenced types while operations are generated.
pub(super) struct Schemas {
    schema: &'static Schema,
    descriptions: Descriptions,
    generated: Map<String, Value>,
    pending: Vec<TypeId>,
}

impl Schemas {
    pub(super) fn new() -> Self {
        Self {
            schema: schema::builtin(),
            descriptions: Descriptions::builtin(),
            generated: Map::new(),
            pending: Vec::new(),
        }
    }

    /// Returns a reference to the type of a kind, or `None` if it is not in the schema.
    pub(super) fn of(&mut self, kind: &Kind) -> Option<Value> {
        match kind.custom {
            Some(custom) => Some(self.custom(kind, &custom.openapi)),
            None => self.kind(kind.group, kind.version, kind.kind),
        }
    }

    /// Adds the schema of a custom resource, including the fields common to all objects, and returns a reference to it.
    fn custom(&mut self, kind: &Kind, openapi: &Value) -> Value {
        let name = name(kind);
        if !self.generated.contains_key(&name) {
            let mut schema = openapi.clone();
            self.embedded(&mut schema);
            self.add_object_fields(&mut schema);
            schema["x-kubernetes-group-version-kind"] = json!([group_version_kind(kind)]);
            self.generated.insert(name.clone(), schema);
        }
        reference(&name)
    }

    /// Adds `apiVersion`, `kind` and `metadata` to an object schema.
    fn add_object_fields(&mut self, schema: &mut Value) {
        let sample_type = self.schema.of_kind("", "v1", "ConfigMap").map(|id| self.schema.get(id));
        let fields = ["apiVersion", "kind", "metadata"].into_iter().filter_map(|name| sample_type?.field(name));
        for field in fields {
            schema["properties"][field.name.as_ref()] = self.property(field);
        }
    }

    /// Adds the common object fields to embedded resources at any depth.
    fn embedded(&mut self, schema: &mut Value) {
        let Some(members) = schema.as_object_mut() else { return };
        let properties = members.get_mut("properties").and_then(Value::as_object_mut).into_iter().flatten();
        properties.for_each(|(_, child)| self.embedded(child));
        for inner in ["items", "additionalProperties"] {
            members.get_mut(inner).into_iter().for_each(|child| self.embedded(child));
        }
        if members.get("x-kubernetes-embedded-resource") == Some(&Value::Bool(true)) {
            self.add_object_fields(schema);
            let declared = schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str);
            let required: BTreeSet<&str> = declared.chain(["apiVersion", "kind"]).collect();
            schema["required"] = json!(required);
        }
    }

    /// Returns a reference to the type with this group, version and kind, or `None` if it is not in the schema.
    pub(super) fn kind(&mut self, group: &str, version: &str, kind: &str) -> Option<Value> {
        self.schema.of_kind(group, version, kind).map(|id| self.reference_to(id))
    }

    /// Returns a reference to a `meta/v1` type.
    pub(super) fn meta(&mut self, name: &str) -> Option<Value> {
        self.schema.named(&format!("{META_V1_PREFIX}.{name}")).map(|id| self.reference_to(id))
    }

    /// Returns a reference to the list type of a kind.
    pub(super) fn list(&mut self, kind: &Kind) -> Option<Value> {
        let item = self.of(kind)?;
        let name = match self.schema.of_kind(kind.group, kind.version, kind.kind) {
            Some(id) => format!("{}List", self.schema.get(id).name),
            None => format!("{}List", name(kind)),
        };
        if !self.generated.contains_key(&name) {
            let list = list_schema(kind, &item, self.meta("ListMeta"));
            self.generated.insert(name.clone(), list);
        }
        Some(reference(&name))
    }

    /// Returns all referenced schemas, including nested ones.
    pub(super) fn finish(mut self) -> Map<String, Value> {
        while let Some(id) = self.pending.pop() {
            let type_def = self.schema.get(id);
            if !self.generated.contains_key(type_def.name.as_ref()) {
                let schema = self.structure(type_def);
                self.generated.insert(type_def.name.to_string(), schema);
            }
        }
        self.generated
    }

    fn reference_to(&mut self, id: TypeId) -> Value {
        self.pending.push(id);
        reference(&self.schema.get(id).name)
    }

    fn structure(&mut self, type_def: &Type) -> Value {
        let mut out = json!({"type": "object"});
        describe(&mut out, &self.descriptions.of(type_def.line));
        let properties: Map<String, Value> =
            type_def.fields.iter().map(|field| (field.name.to_string(), self.property(field))).collect();
        if !properties.is_empty() {
            out["properties"] = properties.into();
        }
        let required: Vec<&str> =
            type_def.fields.iter().filter(|f| f.required && f.name != "metadata").map(|f| f.name.as_ref()).collect();
        if !required.is_empty() {
            out["required"] = json!(required);
        }
        if type_def.atomic {
            out["x-kubernetes-map-type"] = json!("atomic");
        }
        if let Some(resource) = &type_def.resource {
            let (group, version) = (&resource.group, &resource.version);
            out["x-kubernetes-group-version-kind"] =
                json!([{"group": group, "version": version, "kind": type_def.short_name()}]);
        }
        out
    }

    fn property(&mut self, field: &Field) -> Value {
        let mut out = self.shape(&field.shape);
        // A `$ref` may not have sibling keywords.
        if out.get("$ref").is_some() {
            out = json!({"allOf": [out]});
        }
        describe(&mut out, &self.descriptions.of(field.line));
        if let Some(default) = &field.default {
            out["default"] = default.clone();
        }
        apply_extensions(&mut out, field);
        merge_extensions(&mut out, field);
        out
    }

    fn shape(&mut self, shape: &ValueType) -> Value {
        match shape {
            ValueType::String => json!({"type": "string"}),
            ValueType::Bool => json!({"type": "boolean"}),
            ValueType::Int32 => json!({"type": "integer", "format": "int32"}),
            ValueType::Int64 => json!({"type": "integer", "format": "int64"}),
            ValueType::Double => json!({"type": "number", "format": "double"}),
            ValueType::Bytes => json!({"type": "string", "format": "byte"}),
            ValueType::Time | ValueType::MicroTime | ValueType::Quantity | ValueType::IntOrString => {
                self.value_type(shape)
            }
            ValueType::Any => json!({"x-kubernetes-preserve-unknown-fields": true}),
            ValueType::Object(id) => self.reference_to(*id),
            ValueType::List(item) => json!({"type": "array", "items": self.shape(item)}),
            ValueType::Map(item) => json!({"type": "object", "additionalProperties": self.shape(item)}),
            ValueType::Either(first, second) => json!({"oneOf": [self.shape(first), self.shape(second)]}),
        }
    }

    /// Returns a reference to a named scalar type, which `explain` shows by name.
    fn value_type(&mut self, shape: &ValueType) -> Value {
        let (name, schema) = match shape {
            ValueType::Time => (format!("{META_V1_PREFIX}.Time"), json!({"type": "string", "format": "date-time"})),
            ValueType::MicroTime => {
                (format!("{META_V1_PREFIX}.MicroTime"), json!({"type": "string", "format": "date-time"}))
            }
            ValueType::Quantity => (
                "io.k8s.apimachinery.pkg.api.resource.Quantity".to_owned(),
                json!({"oneOf": [{"type": "string"}, {"type": "number"}]}),
            ),
            _ => (
                "io.k8s.apimachinery.pkg.util.intstr.IntOrString".to_owned(),
                json!({"format": "int-or-string", "oneOf": [{"type": "integer"}, {"type": "string"}]}),
            ),
        };
        let out = reference(&name);
        self.generated.insert(name, schema);
        out
    }
}

/// Returns the names of a custom resource's own types.
pub(super) fn names(kind: &Kind) -> [String; 2] {
    let name = name(kind);
    [format!("{name}List"), name]
}

/// Returns the type name of a custom resource: reversed group, version and kind, such as `com.example.v1.Widget`.
fn name(kind: &Kind) -> String {
    let mut parts: Vec<&str> = kind.group.rsplit('.').collect();
    parts.extend([kind.version, kind.kind]);
    parts.join(".")
}

fn reference(name: &str) -> Value {
    json!({"$ref": format!("#/components/schemas/{name}")})
}

fn describe(schema: &mut Value, description: &str) {
    if !description.is_empty() {
        schema["description"] = description.into();
    }
}

fn list_schema(kind: &Kind, item: &Value, metadata: Option<Value>) -> Value {
    let text = json!({"type": "string"});
    let properties = BTreeMap::from([
        ("apiVersion", text.clone()),
        ("kind", text),
        ("metadata", json!({"allOf": metadata.into_iter().collect::<Vec<_>>()})),
        ("items", json!({"type": "array", "items": item})),
    ]);
    let mut gvk = group_version_kind(kind);
    gvk["kind"] = kind.list_kind().into();
    json!({
        "description": format!("{} is a list of {} objects.", kind.list_kind(), kind.kind),
        "type": "object", "required": ["items"], "properties": properties,
        "x-kubernetes-group-version-kind": [gvk],
    })
}

/// Adds the extensions for server-side apply.
fn apply_extensions(out: &mut Value, field: &Field) {
    let is_list = matches!(field.shape, ValueType::List(_));
    match &field.apply {
        ApplyRule::Natural if is_list => out["x-kubernetes-list-type"] = json!("atomic"),
        ApplyRule::Natural => {}
        ApplyRule::Atomic => {
            out[if is_list { "x-kubernetes-list-type" } else { "x-kubernetes-map-type" }] = json!("atomic")
        }
        ApplyRule::Set => out["x-kubernetes-list-type"] = json!("set"),
        ApplyRule::Map(keys) => {
            out["x-kubernetes-list-type"] = json!("map");
            out["x-kubernetes-list-map-keys"] = json!(keys);
        }
    }
}

/// Adds the extensions for strategic merge patch.
fn merge_extensions(out: &mut Value, field: &Field) {
    let merges = field.merge != MergeRule::Natural;
    let strategy = match (merges, field.retain_keys) {
        (true, true) => "merge,retainKeys",
        (true, false) => "merge",
        (false, true) => "retainKeys",
        (false, false) => return,
    };
    out["x-kubernetes-patch-strategy"] = json!(strategy);
    if let MergeRule::Key(key) = &field.merge {
        out["x-kubernetes-patch-merge-key"] = json!(key);
    }
}
