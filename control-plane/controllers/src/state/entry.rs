//! One object in the cluster state, and constructors for actions on it.

use jiff::Timestamp;
use serde_json::{Value, json};
use xebec_model::meta::conditions::{self, Condition};
use xebec_model::{Meta, Object};

use super::object_info::ObjectInfo;
use crate::action::{Action, EventType, ObjectEvent, Precondition, Target};
use crate::resource::ObjectRef;
use crate::time::{ClockReading, parse};

/// An object in the cluster state.
#[derive(Clone, Debug)]
pub struct Entry {
    pub reference: ObjectRef,
    pub object: Object,
    /// The revision of its last change.
    pub revision: u64,
    /// The parsed fields beyond its metadata.
    pub facts: ObjectInfo,
}

impl Entry {
    pub fn meta(&self) -> &Meta {
        self.object.meta()
    }

    pub fn created(&self) -> Option<Timestamp> {
        parse(self.meta().creation_timestamp.as_deref()?)
    }

    pub fn is_deleting(&self) -> bool {
        self.meta().deletion_timestamp.is_some()
    }

    /// Returns the UID of the object's controller.
    pub fn controller_uid(&self) -> Option<&str> {
        self.meta().owner_references.iter().find(|owner| owner.controller).map(|owner| owner.uid.as_str())
    }

    /// Returns an action target that requires the object to be unchanged.
    pub fn exact_target(&self) -> Target {
        self.target(Precondition::Revision(self.revision))
    }

    /// Returns an action target that requires only the same UID.
    pub fn uid_target(&self) -> Target {
        self.target(Precondition::Uid)
    }

    /// Returns a patch that adds a finalizer, provided that the object is unchanged.
    pub fn with_finalizer(&self, finalizer: &str) -> Action {
        let finalizers: Vec<&str> = self.meta().finalizers.iter().map(String::as_str).chain([finalizer]).collect();
        Action::Patch {
            target: self.exact_target(),
            status: false,
            patch: json!({"metadata": {"finalizers": finalizers}}),
        }
    }

    /// Returns a patch that removes a finalizer, provided that the object is unchanged.
    pub fn without_finalizer(&self, finalizer: &str) -> Action {
        let remaining: Vec<&String> = self.meta().finalizers.iter().filter(|name| *name != finalizer).collect();
        let remaining = if remaining.is_empty() { json!(null) } else { json!(remaining) };
        Action::Patch {
            target: self.exact_target(),
            status: false,
            patch: json!({"metadata": {"finalizers": remaining}}),
        }
    }

    /// Returns a patch that sets a status condition, or `None` if it is already set.
    pub fn with_condition(&self, condition: Condition<'_>, now: ClockReading) -> Option<Action> {
        let mut value = self.object.to_value();
        conditions::set(&mut value, condition, &now.rfc3339()).then(|| self.with_conditions_of(&value))
    }

    /// Returns a patch that replaces the conditions with those of `value`, provided that the object is unchanged.
    pub fn with_conditions_of(&self, value: &Value) -> Action {
        let patch = json!({"status": {"conditions": value["status"]["conditions"]}});
        Action::Patch { target: self.exact_target(), status: true, patch }
    }

    /// Builds an event about the object.
    pub fn event(
        &self,
        component: &'static str,
        kind: EventType,
        reason: &'static str,
        message: impl Into<String>,
    ) -> ObjectEvent {
        let (regarding, uid) = (self.reference.clone(), self.meta().uid.clone());
        ObjectEvent { regarding, uid, kind, reason, message: message.into(), component }
    }

    fn target(&self, precondition: Precondition) -> Target {
        Target { object: self.reference.clone(), uid: self.meta().uid.clone(), precondition }
    }
}
