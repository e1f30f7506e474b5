//! Kind-specific behavior: defaulting, validation, and preparation for storage.
//!
//! Every method has a no-op default, so a kind implements only what it needs. Objects have already passed the schema
//! check, so any field that is present has the right type.

use serde_json::Value;
use xebec_model::field::FieldErrors;
use xebec_model::kinds::Subresource;

/// The kind-specific hooks that the registry calls.
pub trait Strategy: Sync {
    /// Applies defaults.
    fn default(&self, object: &mut Value) {
        let _ = object;
    }

    /// Modifies a new object before validation.
    fn prepare_create(&self, object: &mut Value) {
        let _ = object;
    }

    /// Modifies an update before validation.
    fn prepare_update(&self, new: &mut Value, old: &Value) {
        let _ = (new, old);
    }

    /// Modifies a status update before validation.
    fn prepare_status_update(&self, new: &mut Value, old: &Value) {
        let _ = (new, old);
    }

    /// Copies the fields of a subresource from `proposed` into an otherwise unchanged object.
    fn take_part(&self, subresource: Subresource, object: &mut Value, proposed: &Value) {
        let _ = (subresource, object, proposed);
    }

    /// Whether the desired state changed, for kinds where it includes metadata.
    fn wants_changed(&self, new: &Value, old: &Value) -> bool {
        let _ = (new, old);
        false
    }

    /// Validates an object.
    fn validate(&self, object: &Value) -> FieldErrors {
        let _ = object;
        FieldErrors::new()
    }

    /// Like [`Self::validate`], for an update. It may omit errors that `old` has too.
    fn validate_again(&self, new: &Value, old: &Value) -> FieldErrors {
        let _ = old;
        self.validate(new)
    }

    /// Whether an update may keep an invalid value of this field, because an earlier release accepted it.
    fn is_ratcheted(&self, field: &str) -> bool {
        let _ = field;
        false
    }

    /// Validates the change from `old` to `new`.
    fn validate_update(&self, new: &Value, old: &Value) -> FieldErrors {
        let _ = (new, old);
        FieldErrors::new()
    }

    /// Validates a change made through a subresource.
    fn validate_part_update(&self, subresource: Subresource, new: &Value, old: &Value) -> FieldErrors {
        let _ = subresource;
        self.validate_update(new, old)
    }

    /// Whether the object has nothing running, so that it is deleted immediately regardless of the requested grace
    /// period.
    fn has_ended(&self, object: &Value) -> bool {
        let _ = object;
        false
    }

    /// Returns the default deletion grace period, or `None` if the object is deleted immediately.
    fn grace_seconds(&self, object: &Value) -> Option<i64> {
        let _ = object;
        None
    }
}

/// The strategy of a kind with no special behavior.
#[derive(Debug)]
pub struct NoopStrategy;

impl Strategy for NoopStrategy {}
