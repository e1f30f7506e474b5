//! Implements the `crds` field: `x-kubernetes-*` markers in the type definitions of custom resources identify name,
//! label and annotation fields.
//!
//! The file has the format of Go OpenAPI generators: each type by its qualified name, with its properties.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Map, Value};

use super::{FieldSpec, FieldSpecs, NameReference};

/// Type definitions by qualified name.
pub(crate) type Types = BTreeMap<String, Type>;

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Type {
    #[serde(rename = "Schema", alias = "schema")]
    schema: Schema,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Schema {
    properties: BTreeMap<String, Map<String, Value>>,
}

/// The properties that identify a type as a top-level kind.
const OBJECT_PROPERTIES: [&str; 3] = ["apiVersion", "kind", "metadata"];
/// Limit on the nesting of types.
const MAX_DEPTH: usize = 16;

/// Returns the field specs of all types that are kinds.
pub(crate) fn fields(types: &Types) -> FieldSpecs {
    let mut fields = FieldSpecs::default();
    for (name, definition) in types {
        if OBJECT_PROPERTIES.iter().all(|field| definition.schema.properties.contains_key(*field)) {
            let kind = name.rsplit('.').next().unwrap_or(name);
            collect(types, name, &FieldSpec::new("", kind, "", false), &mut Vec::new(), &mut fields);
        }
    }
    fields
}

/// Collects the field specs of the type at path `parent`, nested in the types `ancestors`. Recursive types are cut off
/// where they repeat.
fn collect<'a>(
    types: &'a Types,
    name: &'a str,
    parent: &FieldSpec,
    ancestors: &mut Vec<&'a str>,
    fields: &mut FieldSpecs,
) {
    let is_cut_off = ancestors.len() == MAX_DEPTH || ancestors.contains(&name);
    let Some(definition) = types.get(name).filter(|_| !is_cut_off) else { return };
    ancestors.push(name);
    for (property, markers) in &definition.schema.properties {
        let child = |field: &str| FieldSpec { path: format!("{}/{field}", parent.path), ..parent.clone() };
        let text = |marker: &str| markers.get(marker).and_then(Value::as_str);
        let field = child(property);
        if text("x-kubernetes-annotation").is_some() {
            fields.common_annotations.push(field.clone());
        }
        if text("x-kubernetes-label-selector").is_some() {
            fields.common_labels.push(field.clone());
        }
        if text("x-kubernetes-identity").is_some() {
            fields.name_prefix.push(field.clone());
        }
        if let (Some(_), Some(kind)) =
            (text("x-kubernetes-object-ref-api-version"), text("x-kubernetes-object-ref-kind"))
        {
            let name = text("x-kubernetes-object-ref-name-key").unwrap_or("name");
            fields.name_reference.push(NameReference::new(kind, child(&format!("{property}/{name}"))));
        }
        if let Some(name) = text("$ref") {
            collect(types, name, &field, ancestors, fields);
        }
    }
    ancestors.pop();
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn recursive_type_terminates() {
        let recursive = (0..20).map(|number| (format!("boat{number}"), json!({"$ref": "shop.Boat"})));
        let standard_properties = OBJECT_PROPERTIES.map(|field| (field.to_owned(), json!({})));
        let marked = ("notes".to_owned(), json!({"x-kubernetes-annotation": ""}));
        let properties: Map<String, Value> = recursive.chain(standard_properties).chain([marked]).collect();
        let types = json!({"shop.Boat": {"Schema": {"properties": properties}}});
        let found = fields(&serde_json::from_value(types).unwrap());
        assert_eq!(found.common_annotations, [FieldSpec::new("", "Boat", "/notes", false)]);
    }
}
