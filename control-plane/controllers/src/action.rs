//! The actions that controllers return for the runtime to execute.

use std::time::Duration;

use serde_json::Value;

use crate::resource::{ObjectRef, Resource};

/// The result of one reconciliation.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Outcome {
    /// The actions to execute, in no particular order.
    pub actions: Vec<Action>,
    /// Reconcile again after this delay, even if nothing changes.
    pub requeue: Option<Duration>,
}

impl Outcome {
    /// Returns an outcome with these actions and no requeue.
    pub fn of(actions: Vec<Action>) -> Self {
        Self { actions, requeue: None }
    }

    /// Returns an outcome with no actions that requeues after `wait`.
    pub fn requeue_after(wait: Duration) -> Self {
        Self { actions: Vec::new(), requeue: Some(wait) }
    }

    /// Requeues after `wait`, unless an earlier requeue is already set.
    pub fn requeue_within(&mut self, wait: Option<Duration>) {
        self.requeue = [self.requeue, wait].into_iter().flatten().min();
    }
}

/// An operation that the runtime performs through the registry.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Create an object. If the name already exists, that is not a failure: the object will appear in the cluster
    /// state.
    Create {
        resource: Resource,
        /// Empty for cluster-scoped objects.
        namespace: String,
        /// The object, including its name.
        object: Value,
    },
    /// Apply a JSON merge patch.
    Patch {
        /// The object to patch. The patch is rejected if the precondition no longer holds.
        target: Target,
        /// Whether to patch the status subresource.
        status: bool,
        patch: Value,
    },
    /// Issue a service account token into a Secret and apply a JSON merge patch to the Secret. The token is valid as
    /// long as both objects exist.
    IssueToken {
        secret: Target,
        /// The name of the service account, in the Secret's namespace.
        account: String,
        /// Other changes to the Secret.
        patch: Value,
    },
    /// Set an object's desired replicas through its `scale` subresource.
    Scale { target: Target, replicas: i64 },
    /// Delete an object, or mark it for deletion.
    Delete {
        target: Target,
        /// The grace period, or `None` for the object's own.
        grace_seconds: Option<i64>,
        /// The propagation policy, or `None` for the kind's default.
        propagation: Option<Propagation>,
    },
    /// Emit an event about something that is already true. For the result of an action, use [`Action::with_event`].
    Emit(ObjectEvent),
    /// Execute an action and emit the event once it succeeds. If the action is rejected, the failure is reported
    /// instead.
    Followed {
        action: Box<Action>,
        /// The event to emit on success.
        event: ObjectEvent,
    },
    /// Execute these actions in order, because each depends on the previous one, as a pod does on its claim. If one
    /// does not succeed, the rest are left to the next reconciliation.
    InOrder(Vec<Action>),
}

impl Action {
    /// Attaches an event that is emitted once this action succeeds.
    pub fn with_event(self, event: ObjectEvent) -> Action {
        Action::Followed { action: Box::new(self), event }
    }

    /// Whether the action creates any object.
    pub fn creates(&self) -> bool {
        match self {
            Action::Create { .. } => true,
            Action::Followed { action, .. } => action.creates(),
            Action::InOrder(steps) => steps.iter().any(Action::creates),
            _ => false,
        }
    }

    /// Whether the action patches this object.
    pub fn patches(&self, object: &ObjectRef) -> bool {
        match self {
            Action::Patch { target, .. } | Action::IssueToken { secret: target, .. } | Action::Scale { target, .. } => {
                target.object == *object
            }
            Action::Followed { action, .. } => action.patches(object),
            Action::InOrder(steps) => steps.iter().any(|step| step.patches(object)),
            Action::Create { .. } | Action::Delete { .. } | Action::Emit(_) => false,
        }
    }
}

/// The object that an action applies to, as it was when the decision was made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    pub object: ObjectRef,
    /// Guards against acting on another object with the same name.
    pub uid: String,
    /// What must be unchanged besides the UID.
    pub precondition: Precondition,
}

/// What must be unchanged since the decision for an action to apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Precondition {
    /// Only the UID must match.
    Uid,
    /// The object must still be at this revision.
    Revision(u64),
}

/// The deletion propagation policy for an object's dependents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Propagation {
    /// Dependents are deleted after the owner.
    Background,
    /// Dependents are deleted before the owner.
    Foreground,
    /// Dependents remain, without the owner reference.
    Orphan,
}

/// The type of a Kubernetes Event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EventType {
    /// Expected behaviour.
    Normal,
    /// A problem that may need attention.
    Warning,
}

impl EventType {
    /// Returns the value for the `type` field of an Event.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Normal => "Normal",
            Self::Warning => "Warning",
        }
    }
}

/// A Kubernetes Event to emit for an object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectEvent {
    /// The object that the event is about.
    pub regarding: ObjectRef,
    /// The UID of the object.
    pub uid: String,
    /// Normal or Warning.
    pub kind: EventType,
    /// The reason, as one CamelCase word.
    pub reason: &'static str,
    pub message: String,
    /// The reporting controller.
    pub component: &'static str,
}
