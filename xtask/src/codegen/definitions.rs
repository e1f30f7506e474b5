//! Reads the JSON definitions of the API types from `k8s-openapi`: names, types, required fields, descriptions and
//! kinds.

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail};
use serde_json::Value;

use super::literal;
use super::sources::SourceFile;

/// The OpenAPI definition of a type.
#[derive(Debug)]
pub(super) struct Definition {
    pub(super) description: String,
    /// `GROUP/VERSION/PLURAL/SCOPE`, for resources and subresources.
    pub(super) kind: Option<String>,
    pub(super) fields: BTreeMap<String, FieldDefinition>,
}

#[derive(Debug)]
pub(super) struct FieldDefinition {
    pub(super) description: String,
    /// The field's type in the table's notation, with fully qualified names.
    pub(super) type_name: String,
    pub(super) required: bool,
}

/// Types that are plain values rather than structs, and their names in the table.
const VALUE_TYPES: &[(&str, &str)] = &[
    ("io.k8s.apimachinery.pkg.api.resource.Quantity", "quantity"),
    ("io.k8s.apimachinery.pkg.util.intstr.IntOrString", "intorstring"),
    ("io.k8s.apimachinery.pkg.apis.meta.v1.Time", "time"),
    ("io.k8s.apimachinery.pkg.apis.meta.v1.MicroTime", "microtime"),
    ("io.k8s.apimachinery.pkg.apis.meta.v1.FieldsV1", "any"),
    ("io.k8s.apimachinery.pkg.apis.meta.v1.Patch", "any"),
    ("io.k8s.apimachinery.pkg.runtime.RawExtension", "any"),
    ("io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSON", "any"),
    ("io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSONSchemaPropsOrBool", SCHEMA_OR_BOOL),
    ("io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSONSchemaPropsOrArray", SCHEMA_OR_LIST),
    ("io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSONSchemaPropsOrStringArray", SCHEMA_OR_STRINGS),
];
const SCHEMA_OR_BOOL: &str = "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSONSchemaProps|bool";
const SCHEMA_OR_LIST: &str = "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSONSchemaProps|[]io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSONSchemaProps";
const SCHEMA_OR_STRINGS: &str = "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSONSchemaProps|[]string";

/// Reads all generally available types, and the alpha and beta types that are served.
pub(super) fn read(sources: &[SourceFile]) -> Result<BTreeMap<String, Definition>> {
    let mut out = BTreeMap::new();
    for source in sources {
        let Some(schema) = literal::schema(&source.text) else { continue };
        let name = quoted_after(&source.text, "fn schema_name() -> ").context("schema has no name")?;
        if !is_served(&source.package, name) || VALUE_TYPES.iter().any(|(value, _)| *value == name) {
            continue;
        }
        let schema = schema.with_context(|| format!("read {name}"))?;
        let definition = definition(&schema, kind(&source.text)).with_context(|| format!("read {name}"))?;
        out.insert(name.to_owned(), definition);
    }
    Ok(out)
}

/// Name prefixes of the alpha and beta types that are served.
const SERVED_PRERELEASE_TYPES: [&str; 4] = [
    "io.k8s.api.admissionregistration.v1beta1.",
    "io.k8s.api.certificates.v1alpha1.ClusterTrustBundle",
    "io.k8s.api.certificates.v1beta1.ClusterTrustBundle",
    "io.k8s.api.certificates.v1beta1.PodCertificateRequest",
];

/// Whether a type is served: the last segment of its package is a stable version or not a version, or the type is
/// listed in `SERVED_PRERELEASE_TYPES`.
fn is_served(package: &str, name: &str) -> bool {
    SERVED_PRERELEASE_TYPES.iter().any(|prefix| name.starts_with(prefix))
        || !package.rsplit('.').next().is_some_and(|last| last.contains("alpha") || last.contains("beta"))
}

fn quoted_after<'a>(text: &'a str, marker: &str) -> Option<&'a str> {
    text.split_once(marker)?.1.split('"').nth(1)
}

fn kind(text: &str) -> Option<String> {
    let constant = |name: &str| quoted_after(text, &format!("const {name}: &'static str = "));
    let (group, version) = (constant("GROUP")?, constant("VERSION")?);
    let plural = constant("URL_PATH_SEGMENT")?;
    let scope = match text.split_once("type Scope = crate::")?.1.split_once(';')?.0 {
        "NamespaceResourceScope" => "namespaced",
        "ClusterResourceScope" => "cluster",
        _ => "part",
    };
    Some(format!("{group}/{version}/{plural}/{scope}"))
}

fn definition(schema: &Value, kind: Option<String>) -> Result<Definition> {
    let required: Vec<&str> = schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    let mut fields = BTreeMap::new();
    for (name, property) in schema["properties"].as_object().into_iter().flatten() {
        let field = FieldDefinition {
            description: text(property, "description"),
            type_name: type_of(property).with_context(|| format!("field {name}"))?,
            required: required.contains(&name.as_str()),
        };
        fields.insert(name.clone(), field);
    }
    Ok(Definition { description: text(schema, "description"), kind, fields })
}

fn text(schema: &Value, key: &str) -> String {
    schema[key].as_str().unwrap_or_default().to_owned()
}

/// Returns the type of a property in the table's notation.
fn type_of(schema: &Value) -> Result<String> {
    if let Some(path) = schema["$ref"].as_str() {
        return Ok(referenced_type_name(path));
    }
    let format = schema["format"].as_str().unwrap_or_default();
    Ok(match (schema["type"].as_str().unwrap_or_default(), format) {
        ("string", "byte") => "bytes".into(),
        ("string", "") => "string".into(),
        ("boolean", _) => "bool".into(),
        ("integer", "int32") => "int32".into(),
        ("integer", _) => "int64".into(),
        ("number", _) => "double".into(),
        ("array", _) => format!("[]{}", type_of(&schema["items"])?),
        ("object", _) if schema["additionalProperties"].is_object() => {
            format!("{{}}{}", type_of(&schema["additionalProperties"])?)
        }
        (other, format) => bail!("unsupported property type {other:?} with format {format:?}"),
    })
}

/// Converts a Rust type path to its OpenAPI name, or to the table's name for a value type.
fn referenced_type_name(path: &str) -> String {
    let name = path.replacen("crate", "io.k8s", 1).replace("::", ".").replace('_', "-");
    VALUE_TYPES.iter().find(|(value, _)| *value == name).map_or(name, |(_, table_name)| (*table_name).to_owned())
}
