//! Parses delete options from a request body, a query string or an Eviction.

use serde_json::Value;
use xebec_model::{FieldError, FieldErrors, FieldPath, Status, value};

use super::{DeleteOptions, Preconditions, Propagation};
use crate::request::options::parse_version;

impl DeleteOptions {
    /// Parses a `meta/v1` DeleteOptions.
    pub fn from_json(body: &Value) -> Result<DeleteOptions, Status> {
        if !body.is_object() {
            return Err(Status::bad_request("DeleteOptions must be an object"));
        }
        let text = |pointer: &str| value::text(body, pointer).filter(|text| !text.is_empty());
        let version = text("/preconditions/resourceVersion").map(parse_version).transpose()?;
        let preconditions =
            Preconditions { uid: text("/preconditions/uid").map(str::to_owned), resource_version: version };
        let orphan = body.get("orphanDependents").and_then(Value::as_bool);
        let propagation = Propagation::of(text("/propagationPolicy").unwrap_or_default(), orphan)?;
        let dry_run = value::list(body, "/dryRun");
        if let Some(entry) = dry_run.iter().find(|entry| *entry != "All") {
            return Err(unsupported("dryRun", entry.as_str().unwrap_or_default(), &["All"]));
        }
        Ok(DeleteOptions {
            grace_period_seconds: value::number(body, "/gracePeriodSeconds"),
            preconditions,
            propagation,
            dry_run: !dry_run.is_empty(),
        })
    }
}

impl Propagation {
    /// Parses `propagationPolicy`, or the `orphanDependents` of older clients. Returns `None` if neither is set.
    pub fn of(policy: &str, orphan: Option<bool>) -> Result<Option<Propagation>, Status> {
        match (policy, orphan) {
            ("", None) => Ok(None),
            ("", Some(true)) => Ok(Some(Propagation::Orphan)),
            ("", Some(false)) => Ok(Some(Propagation::Background)),
            (policy, Some(_)) => {
                let reason = "orphanDependents and deletionPropagation cannot be both set";
                Err(invalid_options("propagationPolicy", policy, reason))
            }
            ("Background", None) => Ok(Some(Propagation::Background)),
            ("Foreground", None) => Ok(Some(Propagation::Foreground)),
            ("Orphan", None) => Ok(Some(Propagation::Orphan)),
            (policy, None) => Err(unsupported("propagationPolicy", policy, &["Background", "Foreground", "Orphan"])),
        }
    }
}

fn invalid_options(field: &str, value: &str, reason: &str) -> Status {
    options_error(FieldError::invalid(&FieldPath::new(field), value, reason))
}

fn unsupported(field: &str, value: &str, supported: &[&str]) -> Status {
    options_error(FieldError::not_supported(&FieldPath::new(field), value, supported))
}

fn options_error(error: FieldError) -> Status {
    Status::invalid_options("DeleteOptions", &FieldErrors::from_iter([error]))
}
