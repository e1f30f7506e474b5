//! Checks a request body against the request: its type, name, fields and preconditions. Fills in the type and name if
//! the body omits them.

use serde_json::{Value, json};
use xebec_kinds::schema;
use xebec_model::{FieldError, FieldErrors, FieldPath, Reason, Status, value};

use super::context::{ManagedFieldsOperation, WriteContext};
use crate::blocking::run_blocking;
use crate::cache::Stored;
use crate::request::options::parse_version;
use crate::request::{FieldValidation, Target};

/// Checks and completes `apiVersion`, `kind`, namespace and, where the request names the object, the name.
pub(super) fn envelope(target: &Target, body: &mut Value) -> Result<(), Status> {
    if !body.is_object() {
        return Err(Status::bad_request("the body must be an object"));
    }
    types(target, body)?;
    let Some(metadata) = body.as_object_mut().map(|fields| fields.entry("metadata").or_insert_with(|| json!({})))
    else {
        return Err(Status::bad_request("the body must be an object"));
    };
    if metadata.is_null() {
        *metadata = json!({});
    }
    if !metadata.is_object() {
        return Err(Status::bad_request("metadata must be an object"));
    }
    namespace(target, metadata)?;
    name(target, metadata)
}

fn types(target: &Target, body: &mut Value) -> Result<(), Status> {
    let kind = target.kind;
    let expected = [("apiVersion", "API version", kind.api_version()), ("kind", "kind", kind.kind.to_owned())];
    for (field, label, expected) in expected {
        match body.get(field).and_then(Value::as_str).unwrap_or_default() {
            "" => body[field] = json!(expected),
            found if found == expected => {}
            found => {
                let message =
                    format!("the {label} in the data ({found}) does not match the expected {label} ({expected})");
                return Err(Status::bad_request(message));
            }
        }
    }
    Ok(())
}

fn namespace(target: &Target, metadata: &mut Value) -> Result<(), Status> {
    let found = value::text(metadata, "/namespace").unwrap_or_default().to_owned();
    let Some(expected) = target.namespace.as_deref() else {
        if let Some(fields) = metadata.as_object_mut() {
            fields.remove("namespace");
        }
        return Ok(());
    };
    if !found.is_empty() && found != expected {
        return Err(Status::bad_request(
            "the namespace of the provided object does not match the namespace sent on the request",
        ));
    }
    metadata["namespace"] = json!(expected);
    Ok(())
}

fn name(target: &Target, metadata: &mut Value) -> Result<(), Status> {
    let found = value::text(metadata, "/name").unwrap_or_default();
    if target.name.is_empty() {
        return Ok(());
    }
    if !found.is_empty() && found != target.name {
        let message = format!("the name of the object ({found}) does not match the name on the URL ({})", target.name);
        return Err(Status::bad_request(message));
    }
    metadata["name"] = json!(target.name);
    Ok(())
}

/// Rejects an unconditional update if the kind requires a resource version.
pub(super) fn check_version(target: &Target, body: &Value) -> Result<(), Status> {
    let version = value::text(body, "/metadata/resourceVersion").unwrap_or_default();
    if !target.kind.needs_version || !matches!(version, "" | "0") {
        return Ok(());
    }
    let path = FieldPath::new("metadata.resourceVersion");
    let error = FieldError::invalid(&path, 0, "must be specified for an update");
    Err(Status::invalid(target.kind, &target.name, &FieldErrors::from_iter([error])))
}

/// Checks the resource version and UID in the body, if any, against the current object.
pub(super) fn check_preconditions(target: &Target, current: &Stored, body: &Value) -> Result<(), Status> {
    let version = value::text(body, "/metadata/resourceVersion").unwrap_or_default();
    let uid = value::text(body, "/metadata/uid").unwrap_or_default();
    if !matches!(version, "" | "0") && parse_version(version)? != current.revision {
        return Err(Status::modified(target.kind, &target.name));
    }
    check_uid(target, current, uid)
}

/// Checks a UID precondition. An empty UID matches any object.
pub(super) fn check_uid(target: &Target, current: &Stored, uid: &str) -> Result<(), Status> {
    let found = &current.object.meta().uid;
    if uid.is_empty() || uid == found {
        return Ok(());
    }
    let reason = format!("Precondition failed: UID in precondition: {uid}, UID in object meta: {found}");
    Err(Status::conflict(target.kind, &target.name, reason))
}

/// Rejects fields of the wrong type. Unknown fields are rejected, dropped with a warning or dropped silently, according
/// to `fieldValidation`.
pub(super) fn check_fields(context: &WriteContext<'_>, object: &mut Value) -> Result<(), Status> {
    let requested = context.target.kind;
    let kind = if context.ownership == ManagedFieldsOperation::Apply { requested.stored() } else { requested };
    kind.fill_null_entries(object);
    kind.drop_nulls(object);
    if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.remove("selfLink");
    }
    let unknown = kind.check_schema(object)?;
    match context.options.field_validation {
        FieldValidation::Strict if !unknown.is_empty() => return Err(schema::strict_error(&unknown, &[])),
        FieldValidation::Warn => {
            schema::unknown_field_messages(&unknown).for_each(|warning| context.cx.warnings.add(warning));
        }
        FieldValidation::Strict | FieldValidation::Ignore => {}
    }
    schema::prune(object, &unknown);
    let runs_cel = kind.kept_as.is_some() && kind.runs_expressions();
    let errors = run_blocking(runs_cel, || kind.check_version(object, context.old_in_request_version));
    reject_if_invalid(context.target, &errors)
}

pub(super) fn reject_if_invalid(target: &Target, errors: &xebec_model::FieldErrors) -> Result<(), Status> {
    if errors.is_empty() {
        return Ok(());
    }
    Err(Status::invalid(target.kind, &target.name, errors))
}

/// Rejects subresources that the kind does not have.
pub(super) fn check_subresource(target: &Target) -> Result<(), Status> {
    match target.subresource {
        Some(part) if !target.kind.has(part) => {
            let message = format!("{} have no {}", target.kind.resource(), part.as_str());
            Err(Status::new(Reason::NotFound, message))
        }
        _ => Ok(()),
    }
}
