//! OpenAPI v2: all v3 documents merged into one, for older clients.
//!
//! v2 has no `oneOf`, keeps types under `definitions`, lists the request body among the parameters, and puts a
//! response's schema next to its description.
//!
//! The document is joined from separately encoded fragments, so adding or removing a kind only re-encodes that kind.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use super::{document_of, gnostic, schemas};
use crate::kind::Kind;

const V3_TYPES: &str = "#/components/schemas/";
const V2_TYPES: &str = "#/definitions/";

/// The encoding of the document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    Json,
    /// Protobuf, using the messages of [`gnostic`].
    Protobuf,
}

/// The paths and definitions that a set of kinds contributes to the document.
#[derive(Default)]
pub struct SpecFragment {
    paths: Map<String, Value>,
    definitions: Map<String, Value>,
}

/// An encoded fragment, ready to be joined with others.
pub struct EncodedFragment {
    encoding: Encoding,
    paths: Vec<u8>,
    definitions: Vec<u8>,
}

/// The name of [`SpecFragment`] in 0.1.0.
pub type Part = SpecFragment;
/// The name of [`EncodedFragment`] in 0.1.0.
pub type Encoded = EncodedFragment;

impl SpecFragment {
    /// Returns the fragment for the built-in kinds and the types shared by all kinds.
    pub fn builtin() -> Self {
        let mut part = Self::default();
        super::versions()
            .iter()
            .filter_map(|(group, version)| super::document(group, version))
            .for_each(|v3| part.add(v3));
        part
    }

    /// Returns the fragment for these custom resources.
    pub fn custom(kinds: &[&Kind]) -> Self {
        let mut part = Self::default();
        document_of(kinds.iter().copied()).into_iter().for_each(|v3| part.add(v3));
        let own_types: BTreeSet<String> = kinds.iter().flat_map(|kind| schemas::names(kind)).collect();
        part.definitions.retain(|name, _| own_types.contains(name));
        part
    }

    fn add(&mut self, mut v3: Value) {
        for (path, item) in members(v3["paths"].take()) {
            self.paths.insert(path, path_item(item));
        }
        for (name, v3_schema) in members(v3["components"]["schemas"].take()) {
            self.definitions.entry(name).or_insert_with(|| definition(v3_schema));
        }
    }

    pub fn encode(&self, encoding: Encoding) -> EncodedFragment {
        let (paths, definitions) = match encoding {
            Encoding::Json => (json_members(&self.paths), json_members(&self.definitions)),
            Encoding::Protobuf => (gnostic::paths(&self.paths), gnostic::definitions(&self.definitions)),
        };
        EncodedFragment { encoding, paths, definitions }
    }
}

/// Joins the fragments that have this encoding into a document.
pub fn join<'a>(encoding: Encoding, parts: impl IntoIterator<Item = &'a EncodedFragment>) -> Vec<u8> {
    let parts: Vec<&EncodedFragment> = parts.into_iter().filter(|part| part.encoding == encoding).collect();
    let separator: &[u8] = if encoding == Encoding::Json { b"," } else { b"" };
    let joined = |section: fn(&EncodedFragment) -> &[u8]| {
        parts.iter().map(|part| section(part)).filter(|bytes| !bytes.is_empty()).collect::<Vec<_>>().join(separator)
    };
    let (paths, definitions) = (joined(|part| &part.paths), joined(|part| &part.definitions));
    let info = json!({"title": "Kubernetes", "version": "v1.35.0"});
    match encoding {
        Encoding::Json => {
            let head = format!("{{\"swagger\":\"2.0\",\"info\":{info},\"paths\":{{");
            [head.as_bytes(), &paths, b"},\"definitions\":{", &definitions, b"}}"].concat()
        }
        Encoding::Protobuf => gnostic::document(&info, &paths, &definitions),
    }
}

/// Encodes the members of a JSON object, without the enclosing braces.
fn json_members(members: &Map<String, Value>) -> Vec<u8> {
    let members = members.iter().map(|(name, value)| format!("{}:{value}", json!(name)));
    members.collect::<Vec<_>>().join(",").into_bytes()
}

fn members(value: Value) -> Map<String, Value> {
    if let Value::Object(members) = value { members } else { Map::new() }
}

fn items(value: Value) -> Vec<Value> {
    if let Value::Array(items) = value { items } else { Vec::new() }
}

/// Converts the operations of a path and their shared parameters.
fn path_item(item: Value) -> Value {
    let convert = |(key, value): (String, Value)| match key.as_str() {
        "parameters" => (key, items(value).into_iter().map(parameter).collect()),
        _ => (key, operation(value)),
    };
    Value::Object(members(item).into_iter().map(convert).collect())
}

/// `{name, in, schema: {type, …}}` becomes `{name, in, type, …}`.
fn parameter(parameter: Value) -> Value {
    let mut parameter = members(parameter);
    let v3_schema = parameter.remove("schema").map(members).unwrap_or_default();
    parameter.extend(v3_schema);
    parameter.into()
}

fn operation(operation: Value) -> Value {
    let mut operation = members(operation);
    let mut parameters: Vec<Value> =
        operation.remove("parameters").map(items).unwrap_or_default().into_iter().map(parameter).collect();
    if let Some(mut body) = operation.remove("requestBody") {
        let content = members(body["content"].take());
        operation.insert("consumes".into(), content.keys().cloned().collect());
        let body_schema = content.into_iter().next().map(|(_, mut media)| schema(media["schema"].take()));
        parameters.insert(
            0,
            json!({"name": "body", "in": "body", "required": true, "schema": body_schema.unwrap_or_default()}),
        );
    }
    if !parameters.is_empty() {
        operation.insert("parameters".into(), parameters.into());
    }
    operation.insert("produces".into(), json!(["application/json"]));
    let responses = operation.remove("responses").map(members).unwrap_or_default();
    let responses: Map<String, Value> =
        responses.into_iter().map(|(code, v3_response)| (code, response(v3_response))).collect();
    operation.insert("responses".into(), responses.into());
    operation.into()
}

fn response(mut response: Value) -> Value {
    let v3_schema = response["content"]["application/json"]["schema"].take();
    json!({"description": response["description"].take(), "schema": schema(v3_schema)})
}

/// Converts a named type. Objects that preserve unknown fields get no properties, because kubectl would reject the
/// unlisted fields.
fn definition(mut v3_schema: Value) -> Value {
    const KINDS: &str = "x-kubernetes-group-version-kind";
    match v3_schema["x-kubernetes-preserve-unknown-fields"] == true {
        true => json!({"type": "object", KINDS: v3_schema[KINDS].take()}),
        false => schema(v3_schema),
    }
}

/// Converts a schema to the subset that v2 can express, as kubectl interprets it. Nullable values have no type. Objects
/// that preserve unknown fields list no properties, because kubectl would reject the others. Subschemas that only add
/// validations are dropped.
fn schema(v3_schema: Value) -> Value {
    let mut out = Map::new();
    let nullable = v3_schema["nullable"] == true;
    let opaque = nullable || v3_schema["x-kubernetes-preserve-unknown-fields"] == true;
    for (key, value) in members(v3_schema) {
        match key.as_str() {
            "nullable" | "anyOf" | "not" => {}
            "type" if nullable => {}
            "properties" | "items" if opaque => {}
            "$ref" => drop(out.insert(key, reference(&value))),
            "allOf" => {
                let references = items(value).into_iter().filter(|part| part.get("$ref").is_some());
                references.for_each(|part| out.extend(members(schema(part))));
            }
            "oneOf" => out.extend(one_of(&value)),
            "properties" => {
                let properties: Map<_, _> =
                    members(value).into_iter().map(|(name, v3_schema)| (name, schema(v3_schema))).collect();
                out.insert(key, properties.into());
            }
            "items" | "additionalProperties" => drop(out.insert(key, schema(value))),
            _ => drop(out.insert(key, value)),
        }
    }
    out.into()
}

fn reference(to: &Value) -> Value {
    let to = to.as_str().unwrap_or_default();
    json!(to.replacen(V3_TYPES, V2_TYPES, 1))
}

/// A `oneOf` that allows strings becomes `string`, which also accepts numbers. Any other `oneOf` is left untyped.
fn one_of(choices: &Value) -> Option<(String, Value)> {
    let is_text = |choice: &Value| choice["type"] == "string";
    choices.as_array()?.iter().any(is_text).then(|| ("type".to_owned(), json!("string")))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn document() -> Value {
        let bytes = join(Encoding::Json, [&SpecFragment::builtin().encode(Encoding::Json)]);
        serde_json::from_slice(&bytes).expect("the fragments form a valid document")
    }

    /// Collects every `$ref` in a document.
    fn references<'a>(value: &'a Value, found: &mut Vec<&'a str>) {
        match value {
            Value::Object(members) => {
                found.extend(members.get("$ref").and_then(Value::as_str));
                members.values().for_each(|value| references(value, found));
            }
            Value::Array(items) => items.iter().for_each(|value| references(value, found)),
            _ => {}
        }
    }

    #[test]
    fn every_reference_has_a_definition() {
        let document = document();
        let mut found = Vec::new();
        references(&document, &mut found);
        assert!(found.len() > 100);
        for to in found {
            let name = to.strip_prefix(V2_TYPES).unwrap_or_else(|| panic!("{to} is not a v2 reference"));
            assert!(document["definitions"].get(name).is_some(), "{to} has no definition");
        }
    }

    /// Collects the keywords used by schemas and operations, excluding the names of fields, types and paths.
    fn keywords(value: &Value, found: &mut BTreeSet<String>) {
        const NAMES: [&str; 3] = ["properties", "definitions", "paths"];
        for (key, value) in value.as_object().into_iter().flatten() {
            found.insert(key.clone());
            match value.as_object().filter(|_| NAMES.contains(&key.as_str())) {
                Some(named) => named.values().for_each(|value| keywords(value, found)),
                None => keywords(value, found),
            }
        }
        value.as_array().into_iter().flatten().for_each(|value| keywords(value, found));
    }

    #[test]
    fn no_v3_keywords_remain() {
        let mut found = BTreeSet::new();
        keywords(&document(), &mut found);
        assert!(found.contains("definitions") && found.contains("items"), "{found:?}");
        for word in ["oneOf", "allOf", "requestBody", "components", "content"] {
            assert!(!found.contains(word), "{word}");
        }
    }

    #[test]
    fn write_operation_has_body_and_query_parameters() {
        let document = document();
        let patch = &document["paths"]["/api/v1/namespaces/{namespace}/pods/{name}"]["patch"];
        assert_eq!(patch["x-kubernetes-group-version-kind"]["kind"], "Pod");
        assert_eq!(patch["parameters"][0]["in"], "body");
        let names: Vec<_> = patch["parameters"].as_array().unwrap().iter().map(|p| p["name"].clone()).collect();
        assert!(names.contains(&json!("fieldValidation")), "{names:?}");
        assert_eq!(document["definitions"]["io.k8s.apimachinery.pkg.api.resource.Quantity"]["type"], "string");
    }
}
