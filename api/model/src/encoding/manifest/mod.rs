//! Parses manifests: multi-document YAML or JSON. Lists are expanded to their items.

pub mod secret;

use std::path::Path;

use serde_json::Value;

use crate::encoding::yaml;
use crate::encoding::yaml::{Reader, YamlError};
use crate::value::text;

/// The file extensions of manifests.
const EXTENSIONS: [&str; 3] = ["yaml", "yml", "json"];

/// One object from a manifest file.
#[derive(Clone, Debug, PartialEq)]
pub struct Manifest {
    /// The object as written.
    pub object: Value,
    /// Where it was read from, for error messages.
    pub origin: String,
}

/// The error for an invalid manifest.
#[derive(Debug, thiserror::Error)]
pub enum ManifestError {
    /// The text is neither YAML nor JSON.
    #[error("{origin}: {reason}")]
    Syntax {
        /// The file name.
        origin: String,
        /// Includes the line and column.
        reason: YamlError,
    },
    /// The document lacks a field that every object needs.
    #[error("{origin}: {field} is needed at the top of every object")]
    Incomplete {
        /// The file name and document number.
        origin: String,
        /// The missing field.
        field: &'static str,
    },
}

impl Manifest {
    /// Checks that the object has an `apiVersion`, a `kind` and a name.
    pub fn new(object: Value, origin: &str) -> Result<Manifest, ManifestError> {
        let missing = |field| ManifestError::Incomplete { origin: origin.to_owned(), field };
        for field in ["apiVersion", "kind"] {
            if object[field].as_str().is_none_or(str::is_empty) {
                return Err(missing(field));
            }
        }
        let metadata = &object["metadata"];
        if ["name", "generateName"].iter().all(|field| metadata[*field].as_str().is_none_or(str::is_empty)) {
            return Err(missing("metadata.name"));
        }
        Ok(Manifest { object, origin: origin.to_owned() })
    }

    pub fn api_version(&self) -> &str {
        text(&self.object, "/apiVersion").unwrap_or_default()
    }

    pub fn kind(&self) -> &str {
        text(&self.object, "/kind").unwrap_or_default()
    }

    pub fn name(&self) -> &str {
        text(&self.object, "/metadata/name").unwrap_or_default()
    }

    pub fn namespace(&self) -> Option<&str> {
        self.object.pointer("/metadata/namespace").and_then(Value::as_str)
    }
}

/// Whether the path has a manifest file extension.
pub fn is_manifest(path: &Path) -> bool {
    path.extension().is_some_and(|extension| EXTENSIONS.iter().any(|known| extension == *known))
}

/// Parses the objects in `text`. Empty documents are skipped.
pub fn parse(text: &str, origin: &str, reader: Reader) -> Result<Vec<Manifest>, ManifestError> {
    parse_with_warnings(text, origin, reader, drop)
}

/// Like [`parse`], and calls `warn` for each repeated key.
pub fn parse_with_warnings(
    text: &str,
    origin: &str,
    reader: Reader,
    mut warn: impl FnMut(String),
) -> Result<Vec<Manifest>, ManifestError> {
    let yaml::Values { documents, duplicates } =
        yaml::values(text, reader).map_err(|reason| ManifestError::Syntax { origin: origin.to_owned(), reason })?;
    for duplicate in duplicates {
        warn(format!("{origin}: {duplicate}; the last value is used"));
    }
    let several = documents.len() > 1;
    let numbered = documents.into_iter().enumerate().filter(|(_, document)| !document.is_null());
    let named = numbered.flat_map(|(index, document)| {
        let origin = if several { format!("{origin}, document {}", index + 1) } else { origin.to_owned() };
        unpack(document).into_iter().map(move |object| Manifest::new(object, &origin))
    });
    named.collect()
}

/// Expands a List to its items.
pub(crate) fn unpack(document: Value) -> Vec<Value> {
    let is_list = document["kind"].as_str().is_some_and(|kind| kind.ends_with("List"));
    match document {
        Value::Object(mut list) if is_list && list.get("items").is_some_and(Value::is_array) => {
            let Some(Value::Array(mut items)) = list.remove("items") else { return Vec::new() };
            // The items of a typed list, as the API returns it, have no type of their own.
            let kind = list.get("kind").and_then(Value::as_str).and_then(|kind| kind.strip_suffix("List"));
            if let Some((kind, version)) = kind.filter(|kind| !kind.is_empty()).zip(list.get("apiVersion")) {
                for item in items.iter_mut().filter_map(Value::as_object_mut) {
                    item.entry("kind").or_insert_with(|| kind.into());
                    item.entry("apiVersion").or_insert_with(|| version.clone());
                }
            }
            items
        }
        document => vec![document],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(text: &str) -> Result<Vec<String>, String> {
        let parsed = parse(text, "file", Reader::Command).map_err(|error| error.to_string())?;
        Ok(parsed.iter().map(|manifest| format!("{}/{}", manifest.kind(), manifest.name())).collect())
    }

    #[test]
    fn parses_documents_lists_and_json() {
        let text = "---\n# nothing\n---\napiVersion: v1\nkind: Pod\nmetadata: {name: a}\n---\n\
                    {\"apiVersion\": \"v1\", \"kind\": \"List\", \"items\": [{\"apiVersion\": \"v1\", \"kind\": \"Pod\", \"metadata\": {\"name\": \"b\"}}]}\n";
        assert_eq!(names(text).unwrap(), ["Pod/a", "Pod/b"]);
        assert_eq!(names("").unwrap(), [""; 0]);
    }

    #[test]
    fn missing_field_is_reported_with_its_origin() {
        assert_eq!(names("kind: Pod").unwrap_err(), "file: apiVersion is needed at the top of every object");
        let second = "apiVersion: v1\nkind: Pod\nmetadata: {name: a}\n---\napiVersion: v1\nkind: Pod\n";
        assert_eq!(names(second).unwrap_err(), "file, document 2: metadata.name is needed at the top of every object");
        assert!(names("just words").is_err());
    }

    #[test]
    fn file_modes_are_octal() {
        let text = "apiVersion: v1\nkind: Pod\nmetadata: {name: a}\nspec: {volumes: [{secret: {defaultMode: 0400}}]}\n";
        let pod = parse(text, "file", Reader::Command).unwrap().remove(0).object;
        assert_eq!(pod["spec"]["volumes"][0]["secret"]["defaultMode"], 256);
    }

    #[test]
    fn malformed_yaml_is_reported_with_its_line() {
        let error = names("apiVersion: v1\nkind: [Pod\n").unwrap_err();
        assert!(error.starts_with("file: ") && error.contains('2'), "{error}");
    }
}
