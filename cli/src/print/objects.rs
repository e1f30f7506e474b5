//! Formats objects as JSON, YAML or names.

use anyhow::{Context, Result};
use serde::Serialize;
use serde_json::Value;
use serde_json::ser::{PrettyFormatter, Serializer};
use xebec_proto::v1::Kind;

use super::{kyaml, yaml};
use crate::args::Output;

/// Renders a value as YAML or KYAML, or as JSON for any other `output`.
pub(crate) fn document(value: &Value, output: Output) -> Result<String> {
    match output {
        Output::Yaml => yaml::document(value).context("encode YAML"),
        Output::Kyaml => Ok(kyaml::document(value)),
        _ => json(value).context("encode JSON"),
    }
}

/// Formats JSON as kubectl does.
pub(super) fn json(value: &Value) -> Result<String> {
    let mut text = Vec::new();
    value.serialize(&mut Serializer::with_formatter(&mut text, PrettyFormatter::with_indent(b"    ")))?;
    Ok(xebec_jsonpath::escape_like_go(&String::from_utf8(text)?) + "\n")
}

/// Removes `managedFields`, which is long and rarely of interest.
pub(crate) fn hide_managed_fields(object: &mut Value) {
    if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.remove("managedFields");
    }
}

/// Formats a name such as `pod/web-1` or `deployment.apps/web`.
pub(crate) fn qualified_name(kind: &Kind, name: &str) -> String {
    if kind.group.is_empty() {
        format!("{}/{name}", kind.singular)
    } else {
        format!("{}.{}/{name}", kind.singular, kind.group)
    }
}

/// Like `qualified_name`, from the object's own `apiVersion`, `kind` and name.
pub(crate) fn qualified_name_of(object: &Value) -> String {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let group = text(&object["apiVersion"]).split_once('/').map(|(group, _)| format!(".{group}")).unwrap_or_default();
    format!("{}{group}/{}", text(&object["kind"]).to_lowercase(), name(object))
}

/// Returns `metadata.name`, for messages.
pub(crate) fn name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}
