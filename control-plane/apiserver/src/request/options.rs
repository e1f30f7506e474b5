//! The options of the seven verbs, parsed once by the REST and gRPC front ends.

use std::time::Duration;

use serde_json::Value;
use xebec_kinds::FieldSelector;
use xebec_kinds::patch::PatchKind;
use xebec_model::{FieldError, FieldErrors, FieldPath, LabelSelector, Status};

/// How fresh a read must be.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Freshness {
    /// Includes every write acknowledged before the request arrived (linearizable).
    #[default]
    Latest,
    /// Whatever this master has applied.
    Any,
    /// At least this revision.
    NotOlderThan(u64),
    /// Exactly this revision.
    Exact(u64),
}

/// The selectors and pagination of a list.
#[derive(Clone, Debug, Default)]
pub struct ListOptions {
    pub labels: LabelSelector,
    pub fields: FieldSelector,
    /// Maximum number of objects. 0 means all.
    pub limit: usize,
    /// Where the previous page ended.
    pub continue_token: Option<String>,
    /// How recent the data must be.
    pub freshness: Freshness,
}

/// Where a watch starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WatchFrom {
    /// With the latest state (linearizable) as added objects, then changes.
    #[default]
    Latest,
    /// With this master's cached state as added objects, then changes.
    Any,
    /// With the changes after this revision.
    After(u64),
    /// With the state, at least as new as this revision if given, then the annotated bookmark that ends it, then
    /// changes.
    InitialEvents(Option<u64>),
}

/// The options of a watch.
#[derive(Clone, Debug, Default)]
pub struct WatchOptions {
    pub labels: LabelSelector,
    pub fields: FieldSelector,
    /// Where the watch starts.
    pub from: WatchFrom,
    /// Whether to send bookmarks while there are no events.
    pub bookmarks: bool,
    /// The stream ends after this long. If `None`, the server chooses.
    pub timeout: Option<Duration>,
}

/// How to handle fields that the kind does not have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FieldValidation {
    /// Reject the request.
    #[default]
    Strict,
    /// Drop them with a warning.
    Warn,
    /// Drop them silently.
    Ignore,
}

#[derive(Clone, Debug, Default)]
pub struct WriteOptions {
    /// Run all steps but do not persist.
    pub dry_run: bool,
    /// The field manager that owns the written fields.
    pub field_manager: String,
    pub field_validation: FieldValidation,
    /// The UID of a new object. If `None`, a new one is generated. External requests never set it.
    pub uid: Option<String>,
}

#[derive(Clone, Debug)]
pub struct Patch {
    /// The patch type.
    pub kind: PatchKind,
    pub body: Value,
}

impl Patch {
    /// The error for `force` on a patch that is not an apply.
    pub fn cannot_be_forced() -> Status {
        let reason = "may not be specified for non-apply patch";
        let error = FieldError::forbidden(&FieldPath::new("force"), reason);
        Status::invalid_options("PatchOptions", &FieldErrors::from_iter([error]))
    }
}

/// What happens to the dependents of a deleted object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Propagation {
    /// They are deleted afterwards.
    Background,
    /// They are deleted first.
    Foreground,
    /// They are left in place.
    Orphan,
}

/// Conditions that must hold for a delete.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Preconditions {
    pub uid: Option<String>,
    pub resource_version: Option<u64>,
}

#[derive(Clone, Debug, Default)]
pub struct DeleteOptions {
    /// The grace period. If `None`, the object's own applies.
    pub grace_period_seconds: Option<i64>,
    pub preconditions: Preconditions,
    /// If `None`, existing finalizers decide, and otherwise `Background` applies.
    pub propagation: Option<Propagation>,
    /// Run all steps but do not delete.
    pub dry_run: bool,
}

/// Parses a resource version sent by a client.
pub(crate) fn parse_version(text: &str) -> Result<u64, Status> {
    text.parse().map_err(|_| Status::bad_request(format!("Invalid value: \"{text}\": invalid resource version")))
}
