//! Carries out a key's actions through the registry.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::StreamExt;
use k8s_openapi::ByteString;
use serde_json::{Value, json};
use tokio::time::Instant;
use xebec_api::kinds::SERVICE_ACCOUNT;
use xebec_api::value::text;
use xebec_api::{Catalogue, Reason, Status, Subresource};
use xebec_controllers::action::Target as Aim;
use xebec_controllers::world::Failure;
use xebec_controllers::{Action, EventType, ObjectEvent, ObjectRef, Precondition, Propagation, Resource};

use super::FIELD_MANAGER;
use super::events::Recorder;
use crate::admission::webhooks::FAILED_OPEN;
use crate::authn::User;
use crate::authn::service_account::request::MAX_SECONDS;
use crate::registry::{self, DeleteOptions, Preconditions, Registry, RequestContext, Target, WriteOptions};
use crate::request::{Annotations, StalledWrites};
use crate::throttle::Throttle;

/// Actions of one key at once.
const CONCURRENCY: usize = 32;
/// Creations of one key that may fail before the others are left for its next look. What refuses so many refuses all, as a quota does, or
/// a webhook that is silent.
const MOST_FAILED: usize = 32;
/// How long one write may take, apart from its webhooks. A write over a leader change is tried again by its key.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

const FAILED_CREATE: &str = "FailedCreate";
const FAILED_UPDATE: &str = "FailedUpdate";
const FAILED_DELETE: &str = "FailedDelete";

/// Who writes, and where.
#[derive(Clone)]
pub(super) struct Executor {
    registry: Registry,
    user: Arc<User>,
    recorder: Recorder,
    throttle: Throttle,
    stalled: StalledWrites,
}

/// How one action ended.
enum End {
    /// It is done.
    Done,
    /// It was so before.
    Moot,
    /// What was to be changed is gone, which the world is about to show.
    Gone,
    /// The cluster cannot write at present.
    Unknown,
    /// The object is not what it was when the action was decided.
    Stale,
    /// It was not tried, since too many like it failed.
    Left,
    /// It could not be done.
    Failed(Failure),
}

impl End {
    /// Whether there is nothing left of it to try.
    fn is_over(&self) -> bool {
        matches!(self, End::Done | End::Moot | End::Gone)
    }
}

/// How a key's actions ended.
pub(super) struct ReconcileResult {
    /// The world must show this revision to show them all.
    pub(super) revision: u64,
    /// Whether to decide anew.
    pub(super) again: bool,
    /// What went wrong.
    pub(super) failure: Option<Failure>,
}

impl ReconcileResult {
    /// What is reported when carrying out panicked.
    pub(super) fn fault() -> Self {
        Self { revision: 0, again: true, failure: None }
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

    /// Another, whose writes do not wait behind those of this one.
    pub(super) fn apart(&self) -> Self {
        Self { throttle: Throttle::default(), stalled: StalledWrites::default(), ..self.clone() }
    }

    /// How many of its writes wait for a webhook.
    pub(super) fn stalled(&self) -> usize {
        self.stalled.count()
    }

    /// Carries out actions, which are independent of each other.
    pub(super) async fn carry_out(&self, actions: Vec<Action>) -> ReconcileResult {
        let failed = AtomicUsize::new(0);
        let ends = futures::stream::iter(actions).map(|action| self.attempt(action, &failed));
        let ends: Vec<End> = ends.buffer_unordered(CONCURRENCY).collect().await;
        let again = ends.iter().any(|end| !end.is_over());
        let failure =
            ends.into_iter().find_map(|end| if let End::Failed(failure) = end { Some(failure) } else { None });
        // The leader applies before it acknowledges, so its cache shows by now what these writes did.
        ReconcileResult { revision: self.registry.cache().revision(), again, failure }
    }

    /// `failed` counts the creations of the same key that have failed.
    async fn attempt(&self, action: Action, failed: &AtomicUsize) -> End {
        self.throttle.wait().await;
        let creates = action.creates();
        if creates && failed.load(Ordering::Relaxed) >= MOST_FAILED {
            return End::Left;
        }
        let end = self.act(action, &Annotations::default()).await;
        if creates && !end.is_over() {
            failed.fetch_add(1, Ordering::Relaxed);
        }
        end
    }

    /// `notes` gathers what admission notes on the writes.
    async fn act(&self, action: Action, notes: &Annotations) -> End {
        match action {
            Action::Create { resource, namespace, object } => {
                outcome(FAILED_CREATE, self.create(resource, &namespace, object, notes).await)
            }
            Action::Patch { target, status, patch } => {
                let part = status.then_some(Subresource::Status);
                outcome(FAILED_UPDATE, self.patch(&target, part, patch).await)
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
                End::Done
            }
            Action::Followed { action, event } => {
                let notes = Annotations::default();
                let end = Box::pin(self.act(*action, &notes)).await;
                failed_open_event(&notes, &event).into_iter().for_each(|event| self.recorder.record(event));
                outcome_event(&end, event).into_iter().for_each(|event| self.recorder.record(event));
                end
            }
            Action::InOrder(steps) => self.act_in_order(steps, notes).await,
        }
    }

    /// One after the other, as far as they succeed. They end as the last one does.
    async fn act_in_order(&self, steps: Vec<Action>, notes: &Annotations) -> End {
        let mut end = End::Moot;
        for step in steps {
            end = match end {
                End::Done | End::Moot => Box::pin(self.act(step, notes)).await,
                // A claim must not take a volume that is gone.
                End::Gone => return End::Stale,
                _ => return end,
            };
        }
        end
    }

    async fn create(
        &self,
        resource: Resource,
        namespace: &str,
        object: Value,
        notes: &Annotations,
    ) -> Result<(), Status> {
        let name = object["metadata"]["name"].as_str().unwrap_or_default().to_owned();
        let target = target(&self.kinds(), &ObjectRef::new(resource, namespace, &name))?;
        self.registry
            .create(&self.context().noting(Some(notes)), &target, object, &WriteOptions::by(FIELD_MANAGER))
            .await
            .map(drop)
    }

    async fn patch(&self, aim: &Aim, part: Option<Subresource>, mut patch: Value) -> Result<(), Status> {
        let mut target = target(&self.kinds(), &aim.object)?;
        if let Some(part) = part {
            target = target.subresource(part);
        }
        guard(&mut patch, aim);
        self.registry.merge(&self.context(), &target, patch, FIELD_MANAGER).await
    }

    async fn issue_token(&self, secret: &Aim, account: &str, mut patch: Value) -> Result<(), Status> {
        let account = Target::new(&SERVICE_ACCOUNT, Some(&secret.object.namespace), account);
        let to = json!({"apiVersion": "v1", "kind": "Secret", "name": &*secret.object.name, "uid": secret.uid});
        let asked = json!({"spec": {"expirationSeconds": MAX_SECONDS, "boundObjectRef": to}});
        let account = account.subresource(Subresource::Token);
        let issued = self.registry.create(&self.context(), &account, asked, &WriteOptions::by(FIELD_MANAGER)).await?;
        let token = issued.to_value();
        let token = text(&token, "/status/token").unwrap_or_default();
        patch["data"]["token"] = json!(ByteString(token.as_bytes().to_vec()));
        self.patch(secret, None, patch).await
    }

    async fn delete(&self, aim: &Aim, grace: Option<i64>, propagation: Option<Propagation>) -> Result<(), Status> {
        let resource_version = match aim.precondition {
            Precondition::Uid => None,
            Precondition::Revision(revision) => Some(revision),
        };
        let options = DeleteOptions {
            grace_period_seconds: grace,
            preconditions: Preconditions { uid: Some(aim.uid.clone()), resource_version },
            propagation: propagation.map(propagate),
            dry_run: false,
        };
        self.registry.delete(&self.context(), &target(&self.kinds(), &aim.object)?, &options).await.map(drop)
    }

    fn kinds(&self) -> Arc<Catalogue> {
        self.registry.cache().catalogue()
    }

    fn context(&self) -> RequestContext {
        RequestContext::new(self.user.clone(), Instant::now() + WRITE_TIMEOUT).counting(&self.stalled)
    }
}

/// Has the registry refuse the patch if the object is not the one it was made for.
fn guard(patch: &mut Value, aim: &Aim) {
    if !patch["metadata"].is_object() {
        patch["metadata"] = json!({});
    }
    patch["metadata"]["uid"] = json!(aim.uid);
    if let Precondition::Revision(revision) = aim.precondition {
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
    let kind = kind.ok_or_else(|| Status::internal(format!("there is no resource {}", object.resource)))?;
    let namespace = Some(&*object.namespace).filter(|namespace| !namespace.is_empty());
    Ok(Target::new(kind, namespace, &object.name))
}

/// What is told about an action that an event was to follow: that it is done, or why it was refused.
fn outcome_event(end: &End, done: ObjectEvent) -> Option<ObjectEvent> {
    match end {
        End::Done => Some(done),
        End::Moot | End::Gone | End::Unknown | End::Stale | End::Left => None,
        End::Failed(Failure { reason, message }) => {
            let doing = match *reason {
                FAILED_CREATE => "creating",
                FAILED_DELETE => "deleting",
                _ => "updating",
            };
            Some(ObjectEvent { kind: EventType::Warning, reason, message: format!("Error {doing}: {message}"), ..done })
        }
    }
}

/// Explains why a creation was slow, and may lack what a webhook adds.
fn failed_open_event(notes: &Annotations, done: &ObjectEvent) -> Option<ObjectEvent> {
    let webhooks: Vec<String> =
        notes.all().into_iter().filter(|(key, _)| key.starts_with(FAILED_OPEN)).map(|(_, name)| name).collect();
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

/// What an answer means for the key. An object that is there already, or gone already, is as it should be: the world
/// is about to show it.
fn outcome(what: &'static str, answer: Result<(), Status>) -> End {
    let Err(status) = answer else { return End::Done };
    match status.reason {
        Reason::AlreadyExists => End::Moot,
        Reason::NotFound if what == FAILED_DELETE => End::Moot,
        Reason::NotFound if what == FAILED_UPDATE => End::Gone,
        Reason::Conflict => End::Stale,
        Reason::ServiceUnavailable => End::Unknown,
        _ => End::Failed(Failure { reason: what, message: status.message }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry::testing::Fixture;

    fn executor(fixture: &Fixture) -> Executor {
        let (recorder, _telling) = crate::runtime::events::recorder(fixture.registry.clone(), crate::runtime::AUTHOR);
        Executor::new(fixture.registry.clone(), User::controller_manager(), recorder)
    }

    fn create(name: String) -> Action {
        let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}});
        Action::Create { resource: Resource::CONFIG_MAPS, namespace: "default".to_owned(), object }
    }

    /// Else a claim would be bound to a volume that was deleted a moment ago, and be lost for good.
    #[tokio::test]
    async fn nothing_is_built_upon_what_is_gone() {
        let fixture = Fixture::new().await;
        let executor = executor(&fixture);
        let gone = Aim {
            object: ObjectRef::new(Resource::CONFIG_MAPS, "default", "gone"),
            uid: "uid-of-gone".to_owned(),
            precondition: Precondition::Uid,
        };
        let change = || Action::Patch { target: gone.clone(), status: false, patch: json!({"data": {"a": "b"}}) };
        let has = |name: &str| fixture.cache.get(&xebec_api::kinds::CONFIG_MAP, Some("default"), name).is_some();
        assert!(!executor.carry_out(vec![change()]).await.again, "there is nothing left to change");
        let upon_it = Action::InOrder(vec![change(), create("upon-it".to_owned())]);
        assert!(executor.carry_out(vec![upon_it]).await.again);
        assert!(!has("upon-it"));
        let delete = Action::Delete { target: gone.clone(), grace_seconds: None, propagation: None };
        let after_it = Action::InOrder(vec![delete, create("after-it".to_owned())]);
        assert!(!executor.carry_out(vec![after_it]).await.again);
        assert!(has("after-it"));
    }

    /// Sixty creations that are refused come before one that would not be.
    #[tokio::test]
    async fn what_refuses_many_is_not_asked_for_all() {
        let fixture = Fixture::new().await;
        let executor = executor(&fixture);
        // No name has an underscore.
        let refused = |count: usize| (0..count).map(|n| create(format!("c_{n}")));
        let carried = executor.carry_out(refused(60).chain([create("last".to_owned())]).collect()).await;
        assert!(carried.again && carried.failure.is_some());
        let kind = &xebec_api::kinds::CONFIG_MAP;
        assert!(fixture.cache.get(kind, Some("default"), "last").is_none());
        assert!(executor.carry_out(refused(5).chain([create("last".to_owned())]).collect()).await.again);
        assert!(fixture.cache.get(kind, Some("default"), "last").is_some());
    }

    #[test]
    fn a_write_that_times_out_is_reported_as_a_failure() {
        assert!(matches!(outcome(FAILED_CREATE, Err(Status::timeout("late"))), End::Failed(_)));
        assert!(matches!(outcome(FAILED_CREATE, Err(Status::service_unavailable("no leader"))), End::Unknown));
    }
}
