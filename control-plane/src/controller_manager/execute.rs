//! Executes the actions of a reconciled key through the registry.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::StreamExt;
use k8s_openapi::ByteString;
use serde_json::{Value, json};
use tokio::time::Instant;
use xebec_apiserver::admission::webhooks::FAILED_OPEN_PREFIX;
use xebec_apiserver::authn::User;
use xebec_apiserver::authn::service_account::request::MAX_SECONDS;
use xebec_apiserver::registry;
use xebec_apiserver::registry::{DeleteOptions, Preconditions, Registry, RequestContext, Target, WriteOptions};
use xebec_apiserver::request::{Annotations, StalledWrites};
use xebec_controllers::action::Target as Aim;
use xebec_controllers::state::ActionFailure;
use xebec_controllers::{Action, EventType, ObjectEvent, ObjectRef, Precondition, Propagation, Resource};
use xebec_kinds::Catalogue;
use xebec_kinds::kinds::SERVICE_ACCOUNT;
use xebec_model::value::text;
use xebec_model::{Reason, Status, Subresource};

use super::FIELD_MANAGER;
use super::events::Recorder;
use crate::throttle::Throttle;

/// The maximum number of concurrent actions per key.
const CONCURRENCY: usize = 32;
/// After this many failed creations, the key's remaining creations are left for its next reconciliation. Whatever
/// rejects that many, such as a quota or an unresponsive webhook, will reject the rest too.
const MAX_FAILED_CREATES: usize = 32;
/// The timeout of one write, excluding its webhooks. A write that fails during a leader change is retried through its
/// key.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

const FAILED_CREATE: &str = "FailedCreate";
const FAILED_UPDATE: &str = "FailedUpdate";
const FAILED_DELETE: &str = "FailedDelete";

/// Performs the controllers' writes.
#[derive(Clone)]
pub(super) struct Executor {
    registry: Registry,
    user: Arc<User>,
    recorder: Recorder,
    throttle: Throttle,
    stalled: StalledWrites,
}

/// The outcome of one action.
enum ActionOutcome {
    Done,
    /// The desired state already held.
    AlreadyDone,
    /// The object to update no longer exists, which the controllers will soon observe.
    Gone,
    /// The cluster cannot accept writes at the moment.
    Unavailable,
    /// The object has changed since the action was decided.
    Stale,
    /// Not attempted, because too many similar actions failed.
    Skipped,
    Failed(ActionFailure),
}

impl ActionOutcome {
    /// Whether the action needs no retry.
    fn is_final(&self) -> bool {
        matches!(self, ActionOutcome::Done | ActionOutcome::AlreadyDone | ActionOutcome::Gone)
    }
}

/// The combined outcome of a key's actions.
pub(super) struct ReconcileResult {
    /// The revision at which all of the writes are visible.
    pub(super) revision: u64,
    /// Whether to reconcile the key again.
    pub(super) retry: bool,
    /// The first failure, if any.
    pub(super) failure: Option<ActionFailure>,
}

impl ReconcileResult {
    /// The result to report if execution panicked.
    pub(super) fn panicked() -> Self {
        Self { revision: 0, retry: true, failure: None }
    }
}

impl Executor {
    pub(super) fn new(registry: Registry, user: User, recorder: Recorder) -> Self {
        Self {
            registry,
            user: Arc::new(user),
            recorder,
            throttle: Throttle::default(),
            stalled: StalledWrites::default(),
        }
    }

    /// Returns an executor with its own throttle, whose writes do not queue behind this one's.
    pub(super) fn independent(&self) -> Self {
        Self { throttle: Throttle::default(), stalled: StalledWrites::default(), ..self.clone() }
    }

    /// The number of writes that are waiting for a webhook.
    pub(super) fn stalled(&self) -> usize {
        self.stalled.count()
    }

    /// Executes actions concurrently. They must be independent of each other.
    pub(super) async fn execute(&self, actions: Vec<Action>) -> ReconcileResult {
        let failed = AtomicUsize::new(0);
        let outcomes = futures::stream::iter(actions).map(|action| self.attempt(action, &failed));
        let outcomes: Vec<ActionOutcome> = outcomes.buffer_unordered(CONCURRENCY).collect().await;
        let retry = outcomes.iter().any(|action_outcome| !action_outcome.is_final());
        let failure = outcomes.into_iter().find_map(|action_outcome| {
            if let ActionOutcome::Failed(failure) = action_outcome { Some(failure) } else { None }
        });
        // The leader applies a write before acknowledging it, so its cache already reflects these writes.
        ReconcileResult { revision: self.registry.cache().revision(), retry, failure }
    }

    /// `failed` counts the failed creations of the same key.
    async fn attempt(&self, action: Action, failed: &AtomicUsize) -> ActionOutcome {
        self.throttle.wait().await;
        let creates = action.creates();
        if creates && failed.load(Ordering::Relaxed) >= MAX_FAILED_CREATES {
            return ActionOutcome::Skipped;
        }
        let action_outcome = self.act(action, &Annotations::default()).await;
        if creates && !action_outcome.is_final() {
            failed.fetch_add(1, Ordering::Relaxed);
        }
        action_outcome
    }

    /// `annotations` collects the audit annotations that admission adds to the writes.
    async fn act(&self, action: Action, annotations: &Annotations) -> ActionOutcome {
        match action {
            Action::Create { resource, namespace, object } => {
                outcome(FAILED_CREATE, self.create(resource, &namespace, object, annotations).await)
            }
            Action::Patch { target, status, patch } => {
                let subresource = status.then_some(Subresource::Status);
                outcome(FAILED_UPDATE, self.patch(&target, subresource, patch).await)
            }
            Action::Scale { target, replicas } => {
                let patch = json!({"spec": {"replicas": replicas}});
                outcome(FAILED_UPDATE, self.patch(&target, Some(Subresource::Scale), patch).await)
            }
            Action::IssueToken { secret, account, patch } => {
                outcome(FAILED_UPDATE, self.issue_token(&secret, &account, patch).await)
            }
            Action::Delete { target, grace_seconds, propagation } => {
                outcome(FAILED_DELETE, self.delete(&target, grace_seconds, propagation).await)
            }
            Action::Emit(event) => {
                self.recorder.record(event);
                ActionOutcome::Done
            }
            Action::Followed { action, event } => {
                let annotations = Annotations::default();
                let action_outcome = Box::pin(self.act(*action, &annotations)).await;
                failed_open_event(&annotations, &event).into_iter().for_each(|event| self.recorder.record(event));
                outcome_event(&action_outcome, event).into_iter().for_each(|event| self.recorder.record(event));
                action_outcome
            }
            Action::InOrder(steps) => self.act_in_order(steps, annotations).await,
        }
    }

    /// Executes steps in sequence until one fails. Returns the outcome of the last step that ran.
    async fn act_in_order(&self, steps: Vec<Action>, annotations: &Annotations) -> ActionOutcome {
        let mut action_outcome = ActionOutcome::AlreadyDone;
        for step in steps {
            action_outcome = match action_outcome {
                ActionOutcome::Done | ActionOutcome::AlreadyDone => Box::pin(self.act(step, annotations)).await,
                // A claim must not be bound to a volume that no longer exists.
                ActionOutcome::Gone => return ActionOutcome::Stale,
                _ => return action_outcome,
            };
        }
        action_outcome
    }

    async fn create(
        &self,
        resource: Resource,
        namespace: &str,
        object: Value,
        annotations: &Annotations,
    ) -> Result<(), Status> {
        let name = object["metadata"]["name"].as_str().unwrap_or_default().to_owned();
        let target = target(&self.kinds(), &ObjectRef::new(resource, namespace, &name))?;
        self.registry
            .create(
                &self.context().with_annotations(Some(annotations)),
                &target,
                object,
                &WriteOptions::by(FIELD_MANAGER),
            )
            .await
            .map(drop)
    }

    async fn patch(
        &self,
        object_target: &Aim,
        subresource: Option<Subresource>,
        mut patch: Value,
    ) -> Result<(), Status> {
        let mut target = target(&self.kinds(), &object_target.object)?;
        if let Some(subresource) = subresource {
            target = target.subresource(subresource);
        }
        add_preconditions(&mut patch, object_target);
        self.registry.merge(&self.context(), &target, patch, FIELD_MANAGER).await
    }

    async fn issue_token(&self, secret: &Aim, account: &str, mut patch: Value) -> Result<(), Status> {
        let account = Target::new(&SERVICE_ACCOUNT, Some(&secret.object.namespace), account);
        let bound_ref = json!({"apiVersion": "v1", "kind": "Secret", "name": &*secret.object.name, "uid": secret.uid});
        let token_request = json!({"spec": {"expirationSeconds": MAX_SECONDS, "boundObjectRef": bound_ref}});
        let account = account.subresource(Subresource::Token);
        let issued =
            self.registry.create(&self.context(), &account, token_request, &WriteOptions::by(FIELD_MANAGER)).await?;
        let token = issued.to_value();
        let token = text(&token, "/status/token").unwrap_or_default();
        patch["data"]["token"] = json!(ByteString(token.as_bytes().to_vec()));
        self.patch(secret, None, patch).await
    }

    async fn delete(
        &self,
        object_target: &Aim,
        grace: Option<i64>,
        propagation: Option<Propagation>,
    ) -> Result<(), Status> {
        let resource_version = match object_target.precondition {
            Precondition::Uid => None,
            Precondition::Revision(revision) => Some(revision),
        };
        let options = DeleteOptions {
            grace_period_seconds: grace,
            preconditions: Preconditions { uid: Some(object_target.uid.clone()), resource_version },
            propagation: propagation.map(propagate),
            dry_run: false,
        };
        self.registry.delete(&self.context(), &target(&self.kinds(), &object_target.object)?, &options).await.map(drop)
    }

    fn kinds(&self) -> Arc<Catalogue> {
        self.registry.cache().catalogue()
    }

    fn context(&self) -> RequestContext {
        RequestContext::new(self.user.clone(), Instant::now() + WRITE_TIMEOUT).with_stall_counter(&self.stalled)
    }
}

/// Adds preconditions, so that the registry rejects the patch if the object is not the one it was computed for.
fn add_preconditions(patch: &mut Value, object_target: &Aim) {
    if !patch["metadata"].is_object() {
        patch["metadata"] = json!({});
    }
    patch["metadata"]["uid"] = json!(object_target.uid);
    if let Precondition::Revision(revision) = object_target.precondition {
        patch["metadata"]["resourceVersion"] = json!(revision.to_string());
    }
}

fn propagate(propagation: Propagation) -> registry::Propagation {
    match propagation {
        Propagation::Background => registry::Propagation::Background,
        Propagation::Foreground => registry::Propagation::Foreground,
        Propagation::Orphan => registry::Propagation::Orphan,
    }
}

fn target(kinds: &Catalogue, object: &ObjectRef) -> Result<Target, Status> {
    let kind = kinds.resource(object.resource.group, object.resource.plural);
    let kind = kind.ok_or_else(|| Status::internal(format!("unknown resource {}", object.resource)))?;
    let namespace = Some(&*object.namespace).filter(|namespace| !namespace.is_empty());
    Ok(Target::new(kind, namespace, &object.name))
}

/// The event for a finished action: `done` on success, or a warning with the reason for a failure.
fn outcome_event(action_outcome: &ActionOutcome, done: ObjectEvent) -> Option<ObjectEvent> {
    match action_outcome {
        ActionOutcome::Done => Some(done),
        ActionOutcome::AlreadyDone
        | ActionOutcome::Gone
        | ActionOutcome::Unavailable
        | ActionOutcome::Stale
        | ActionOutcome::Skipped => None,
        ActionOutcome::Failed(ActionFailure { reason, message }) => {
            let verb = match *reason {
                FAILED_CREATE => "creating",
                FAILED_DELETE => "deleting",
                _ => "updating",
            };
            Some(ObjectEvent { kind: EventType::Warning, reason, message: format!("Error {verb}: {message}"), ..done })
        }
    }
}

/// A warning that explains why a creation was slow and may lack a webhook's mutations.
fn failed_open_event(annotations: &Annotations, done: &ObjectEvent) -> Option<ObjectEvent> {
    let webhooks: Vec<String> = annotations
        .all()
        .into_iter()
        .filter(|(key, _)| key.starts_with(FAILED_OPEN_PREFIX))
        .map(|(_, name)| name)
        .collect();
    (!webhooks.is_empty()).then(|| ObjectEvent {
        kind: EventType::Warning,
        reason: "FailedCallingWebhook",
        message: format!(
            "Webhook {} failed or timed out, and was skipped (failurePolicy: Ignore)",
            webhooks.join(", ")
        ),
        ..done.clone()
    })
}

/// Maps the result of a write to an outcome. An object that already exists, or is already deleted, is in the desired
/// state, which the controllers will soon observe.
fn outcome(failure_reason: &'static str, result: Result<(), Status>) -> ActionOutcome {
    let Err(status) = result else { return ActionOutcome::Done };
    match status.reason {
        Reason::AlreadyExists => ActionOutcome::AlreadyDone,
        Reason::NotFound if failure_reason == FAILED_DELETE => ActionOutcome::AlreadyDone,
        Reason::NotFound if failure_reason == FAILED_UPDATE => ActionOutcome::Gone,
        Reason::Conflict => ActionOutcome::Stale,
        Reason::ServiceUnavailable => ActionOutcome::Unavailable,
        _ => ActionOutcome::Failed(ActionFailure { reason: failure_reason, message: status.message }),
    }
}

#[cfg(test)]
mod tests {
    use xebec_apiserver::testing::Fixture;

    use super::*;

    fn executor(fixture: &Fixture) -> Executor {
        let (recorder, _event_writer) =
            crate::controller_manager::recorder(fixture.registry.clone(), crate::controller_manager::AUTHOR);
        Executor::new(fixture.registry.clone(), User::controller_manager(), recorder)
    }

    fn create(name: String) -> Action {
        let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}});
        Action::Create { resource: Resource::CONFIG_MAPS, namespace: "default".to_owned(), object }
    }

    /// Otherwise a claim could be bound to a volume that was just deleted, and be lost permanently.
    #[tokio::test]
    async fn sequence_stops_when_patched_object_is_deleted() {
        let fixture = Fixture::new().await;
        let executor = executor(&fixture);
        let deleted_object = Aim {
            object: ObjectRef::new(Resource::CONFIG_MAPS, "default", "gone"),
            uid: "uid-of-gone".to_owned(),
            precondition: Precondition::Uid,
        };
        let change =
            || Action::Patch { target: deleted_object.clone(), status: false, patch: json!({"data": {"a": "b"}}) };
        let has = |name: &str| fixture.cache.get(&xebec_kinds::kinds::CONFIG_MAP, Some("default"), name).is_some();
        assert!(!executor.execute(vec![change()]).await.retry, "a patch of a deleted object needs no retry");
        let after_patch = Action::InOrder(vec![change(), create("upon-it".to_owned())]);
        assert!(executor.execute(vec![after_patch]).await.retry);
        assert!(!has("upon-it"));
        let delete = Action::Delete { target: deleted_object.clone(), grace_seconds: None, propagation: None };
        let after_delete = Action::InOrder(vec![delete, create("after-it".to_owned())]);
        assert!(!executor.execute(vec![after_delete]).await.retry);
        assert!(has("after-it"));
    }

    /// Sixty invalid creations precede a valid one.
    #[tokio::test]
    async fn remaining_creates_are_skipped_after_many_failures() {
        let fixture = Fixture::new().await;
        let executor = executor(&fixture);
        // Underscores are invalid in names.
        let invalid = |count: usize| (0..count).map(|n| create(format!("c_{n}")));
        let result = executor.execute(invalid(60).chain([create("last".to_owned())]).collect()).await;
        assert!(result.retry && result.failure.is_some());
        let kind = &xebec_kinds::kinds::CONFIG_MAP;
        assert!(fixture.cache.get(kind, Some("default"), "last").is_none());
        assert!(executor.execute(invalid(5).chain([create("last".to_owned())]).collect()).await.retry);
        assert!(fixture.cache.get(kind, Some("default"), "last").is_some());
    }

    #[test]
    fn a_write_that_times_out_is_reported_as_a_failure() {
        assert!(matches!(outcome(FAILED_CREATE, Err(Status::timeout("late"))), ActionOutcome::Failed(_)));
        assert!(matches!(
            outcome(FAILED_CREATE, Err(Status::service_unavailable("no leader"))),
            ActionOutcome::Unavailable
        ));
    }
}
