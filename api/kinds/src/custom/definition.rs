//! Validates a CustomResourceDefinition.

use serde_json::Value;
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::kinds;
use xebec_model::value::{list, text};

use super::{JsonPath, fields, read, validate};
use crate::custom::structural::Structural;
use crate::schema;

/// The allowed types of printer columns.
const COLUMN_TYPES: [&str; 5] = ["boolean", "date", "integer", "number", "string"];
/// Groups owned by the Kubernetes project. A CRD in them needs an approval annotation.
const PROTECTED_GROUPS: [&str; 2] = ["k8s.io", "kubernetes.io"];
const APPROVAL_ANNOTATION: &str = "api-approved.kubernetes.io";
/// Maximum length of a deprecation warning, in bytes.
const MAX_WARNING: usize = 256;

/// Returns the errors that prevent a CRD from being served, in addition to the validation in its kind table row.
pub fn check(definition: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    group(definition, &mut errors);
    let spec = FieldPath::new("spec");
    errors.require(definition.pointer("/spec/preserveUnknownFields") != Some(&Value::Bool(true)), || {
        let detail = "must be false; use x-kubernetes-preserve-unknown-fields in the schema instead";
        FieldError::invalid(&spec.child("preserveUnknownFields"), true, detail)
    });
    for (index, version) in list(definition, "/spec/versions").iter().enumerate() {
        self::version(version, &spec.child("versions").index(index), &mut errors);
    }
    check_stored_versions(definition, &mut errors);
    errors
}

fn group(definition: &Value, errors: &mut FieldErrors) {
    let group = text(definition, "/spec/group").unwrap_or_default();
    let path = FieldPath::new("spec.group");
    errors.require(kinds::kinds().iter().all(|kind| kind.group != group), || {
        FieldError::invalid(&path, group, "is a built-in API group, which cannot be extended")
    });
    let protected = PROTECTED_GROUPS.iter().any(|domain| group == *domain || group.ends_with(&format!(".{domain}")));
    let approved = definition
        .pointer("/metadata/annotations")
        .and_then(|annotations| annotations.get(APPROVAL_ANNOTATION))
        .is_some();
    errors.require(!protected || approved, || {
        let path = FieldPath::new("metadata.annotations").key(APPROVAL_ANNOTATION);
        FieldError::required(&path, format!("protected groups must have approval annotation \"{APPROVAL_ANNOTATION}\""))
    });
}

fn version(version: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    if let Some(schema) = version.pointer("/schema/openAPIV3Schema") {
        let path = path.child("schema").child("openAPIV3Schema");
        match read::read(schema, &path) {
            Ok(structural) => check_defaults(&structural, &path, errors),
            Err(found) => errors.extend(found),
        }
    }
    check_deprecation(version, path, errors);
    check_columns(version, path, errors);
    scale(version, path, errors);
    for (index, field) in list(version, "/selectableFields").iter().enumerate() {
        let path = path.child("selectableFields").index(index).child("jsonPath");
        plain_path(text(field, "/jsonPath"), &path, errors);
    }
}

fn check_deprecation(version: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    let Some(warning) = version.get("deprecationWarning").and_then(Value::as_str) else { return };
    let detail = match warning {
        _ if version["deprecated"] != true => "can only be set for deprecated versions",
        "" => "must not be empty",
        _ if warning.len() > MAX_WARNING => "must have at most 256 bytes",
        _ if warning.contains(char::is_control) => "must only contain printable characters",
        _ => return,
    };
    errors.push(FieldError::invalid(&path.child("deprecationWarning"), warning, detail));
}

/// Checks that defaults are valid against their own schema.
fn check_defaults(schema: &Structural, path: &FieldPath, errors: &mut FieldErrors) {
    if let Some(default) = &schema.default {
        let at = path.child("default");
        let mut filled = default.clone();
        fields::apply_defaults(schema, &mut filled);
        for error in validate::validate(schema, &filled) {
            errors.push(FieldError { path: at.join(&error.path), ..error });
        }
        check_unknown_fields(schema, default, &at, errors);
    }
    for (name, field) in &schema.properties {
        check_defaults(field, &path.child("properties").key(name), errors);
    }
    if let Some(inner) = &schema.additional {
        check_defaults(inner, &path.child("additionalProperties"), errors);
    }
    if let Some(items) = &schema.items {
        check_defaults(items, &path.child("items"), errors);
    }
}

fn check_unknown_fields(schema: &Structural, default: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    match fields::unknown_nested_fields(schema, default) {
        Ok(found) => found.into_iter().for_each(|field| {
            errors.push(FieldError::invalid(&path.join(&field.path), "", "must not have unknown fields"));
        }),
        Err(schema::SchemaError { path: at, message }) => {
            errors.push(FieldError::invalid(&path.join(&at), "", message));
        }
    }
}

fn check_columns(version: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    for (index, column) in list(version, "/additionalPrinterColumns").iter().enumerate() {
        let path = path.child("additionalPrinterColumns").index(index);
        let (name, column_type) = (text(column, "/name"), text(column, "/type").unwrap_or_default());
        errors.require(name.is_some(), || FieldError::required(&path.child("name"), ""));
        errors.require(COLUMN_TYPES.contains(&column_type), || {
            FieldError::not_supported(&path.child("type"), column_type, &COLUMN_TYPES)
        });
        // Kubernetes checks only the leading dot. A path that cannot be evaluated gets a warning.
        let column_path = text(column, "/jsonPath");
        if !column_path.is_some_and(|text| text.starts_with('.')) {
            json_path(column_path, &path.child("jsonPath"), errors);
        }
    }
}

fn scale(version: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    let Some(scale) = version.pointer("/subresources/scale") else { return };
    let path = path.child("subresources").child("scale");
    let prefixes: [(&str, &[&str], bool); 3] = [
        ("specReplicasPath", &[".spec."], true),
        ("statusReplicasPath", &[".status."], true),
        ("labelSelectorPath", &[".spec.", ".status."], false),
    ];
    for (field, prefixes, required) in prefixes {
        let at = path.child(field);
        let found = text(scale, &format!("/{field}"));
        if found.is_none() && !required {
            continue;
        }
        plain_path(found, &at, errors);
        if let Some(found) = found.filter(|found| !prefixes.iter().any(|prefix| found.starts_with(prefix))) {
            let detail = format!("should be a json path under {}", prefixes.join(" or ").trim_end_matches('.'));
            errors.push(FieldError::invalid(&at, found, detail));
        }
    }
}

fn json_path(text: Option<&str>, path: &FieldPath, errors: &mut FieldErrors) -> Option<JsonPath> {
    let Some(text) = text else {
        errors.push(FieldError::required(path, ""));
        return None;
    };
    let parsed = JsonPath::parse(text);
    parsed.map_err(|detail| errors.push(FieldError::invalid(path, text, format!("must be a JSON path: {detail}")))).ok()
}

/// Checks that a JSON path consists of field names only.
fn plain_path(text: Option<&str>, path: &FieldPath, errors: &mut FieldErrors) {
    if let Some(parsed) = json_path(text, path, errors) {
        errors.require(parsed.is_plain(), || {
            FieldError::invalid(path, text.unwrap_or_default(), "may only name fields, without arrays or filters")
        });
    }
}

/// A version cannot be removed while objects may still be stored in it.
fn check_stored_versions(definition: &Value, errors: &mut FieldErrors) {
    let is_defined =
        |name: &Value| list(definition, "/spec/versions").iter().any(|version| version.get("name") == Some(name));
    for (index, name) in list(definition, "/status/storedVersions").iter().enumerate() {
        errors.require(is_defined(name), || {
            let path = FieldPath::new("status.storedVersions").index(index);
            FieldError::invalid(&path, name.clone(), "must appear in spec.versions")
        });
    }
}
