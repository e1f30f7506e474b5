//! Integration tests of the kinds: objects go in as a client writes them and come out as a client reads them.

mod acted_on;
mod apply;
mod crd_schemas;
mod crd_validation_rules;
mod decode;
mod defaults;
mod every_kind;
mod generator;
mod invalid_objects;
mod openapi;
mod patch_properties;
mod patches;
mod protobuf;
mod resizes;
mod schema;
mod selectors;
mod single_fields;
mod tables;
mod updates;
mod validation;

use serde_json::Value;
use xebec_kinds::{Kind, resolve};

/// Resolves a kind by name, plural or short name.
fn kind(kind_name: &str) -> &'static Kind {
    resolve(kind_name).expect("a known kind")
}

/// Parses a YAML manifest.
fn yaml(text: &str) -> Value {
    xebec_model::encoding::decode::yaml(text.as_bytes()).expect("well-formed YAML")
}

/// Parses a manifest and applies its defaults.
fn defaulted(kind_name: &str, text: &str) -> Value {
    let mut object = yaml(text);
    object["metadata"]["namespace"] = match kind(kind_name).is_namespaced() {
        true => "default".into(),
        false => Value::Null,
    };
    let unknown = kind(kind_name).check_schema(&object).expect("a well-typed manifest");
    assert_eq!(unknown, [], "unknown fields");
    kind(kind_name).apply_defaults(&mut object);
    object
}

/// Returns the validation errors of the defaulted object, one per line.
fn errors(kind_name: &str, text: &str) -> String {
    let object = defaulted(kind_name, text);
    let lines: Vec<String> = kind(kind_name).validate_create(&object).iter().map(ToString::to_string).collect();
    lines.join("\n")
}
