//! Safe rollouts, on the leader: rolls out changed ConfigMaps and Secrets, and reverts rollouts that fail.
//!
//! `observe` reads the cache, `plan` decides, and this loop writes. Each workload's record is a store key of its own.
//! As an annotation, `kubectl replace` would drop it and `kubectl rollout undo` would restore an old one.

mod observe;
mod plan;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use xebec_apiserver::admission::safe_rollout;
use xebec_apiserver::cache::{Expired, Stored, Subscription, keys};
use xebec_apiserver::encryption::KeyId;
use xebec_apiserver::registry::{
    DeleteOptions, Patch, PatchKind, Preconditions, Registry, RequestContext, Target, WriteOptions,
};
use xebec_apiserver::request::user::{SAFE_ROLLOUTS, User};
use xebec_controllers::{EventType, ObjectEvent, ObjectRef, Resource};
use xebec_kinds::Kind;
use xebec_kinds::kinds::POD;
use xebec_kv::{Op, Txn};
use xebec_model::pod::Reference;
use xebec_model::{Reason, Status, value};
use xebec_store::Store;

use self::plan::{Observed, Phase, Record};
use crate::controller_manager::{AUTHOR, Recorder, recorder};

/// Also merges changes that are applied together into one rollout.
const INTERVAL: Duration = Duration::from_secs(1);
const RETRY_DELAY: Duration = Duration::from_secs(10);
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// Followed by the workload's UID.
const RECORDS: &str = "/rollouts/";
/// The field manager, and the source of events.
const COMPONENT: &str = "xebec-safe-rollouts";

#[derive(Default, Serialize, Deserialize)]
struct StoredRecord {
    /// The encryption key in the digests.
    key: Option<KeyId>,
    record: Record,
}

/// A workload that has opted in.
struct Tracked {
    kind: &'static Kind,
    stored: Stored,
    references: BTreeSet<Reference>,
    replaced: Option<Value>,
    /// The workload's first revision since it was last reconciled.
    unseen_since: Option<u64>,
    /// The revisions of the references, while there is nothing to do until one of them or the workload changes.
    idle_at: Option<Vec<u64>>,
    due: Instant,
}

struct SafeRollouts {
    registry: Registry,
    store: Store,
    recorder: Recorder,
}

pub(crate) async fn run(registry: Registry, store: Store, shutdown: CancellationToken) {
    let (recorder, recording) = recorder(registry.clone(), AUTHOR);
    let mut leadership = store.leadership();
    let rollouts = SafeRollouts { registry, store, recorder };
    let work = async {
        while leadership.wait_for(|now| now.is_leader).await.is_ok() {
            if let Err(error) = rollouts.lead().await {
                tracing::debug!(%error, "safe rollouts fell behind; listing the workloads again");
            }
            tokio::time::sleep(INTERVAL).await;
        }
    };
    tokio::select! {
        () = shutdown.cancelled() => {}
        () = recording => {}
        () = work => {}
    }
}

fn track_changes(workloads: &mut BTreeMap<String, Tracked>, subscription: &mut Subscription) -> Result<(), Expired> {
    while let Some(change) = subscription.try_next()? {
        track(workloads, change.kind, change.previous(), change.current());
    }
    Ok(())
}

/// Updates the workloads, by UID, with one change.
fn track(
    workloads: &mut BTreeMap<String, Tracked>,
    kind: &'static Kind,
    previous: Option<&Stored>,
    current: Option<&Stored>,
) {
    let known = previous.and_then(|previous| workloads.remove(&previous.object.meta().uid));
    let Some(stored) = current else { return };
    let meta = stored.object.meta();
    if meta.annotations.get(safe_rollout::ANNOTATION).is_none_or(|text| text != "true")
        || meta.deletion_timestamp.is_some()
    {
        return;
    }
    let unseen_since = known.as_ref().and_then(|known| known.unseen_since).or(Some(stored.revision));
    let workload = stored.to_value();
    if workload["spec"]["updateStrategy"]["type"] == "OnDelete" {
        return;
    }
    let replaced =
        previous.map(Stored::to_value).filter(observe::is_complete).map(|old| old["spec"]["template"].clone());
    let replaced =
        replaced.filter(|old| *old != workload["spec"]["template"]).or(known.and_then(|known| known.replaced));
    let references = observe::references(&workload);
    let tracked = Tracked {
        kind,
        stored: stored.clone(),
        references,
        replaced,
        unseen_since,
        idle_at: None,
        due: Instant::now(),
    };
    workloads.insert(meta.uid.clone(), tracked);
}

impl SafeRollouts {
    async fn lead(&self) -> Result<(), Expired> {
        // A restarted master may still be replaying its log, and would take old contents for changes.
        if self.registry.read_barrier(Instant::now() + WRITE_TIMEOUT).await.is_err() {
            return Ok(());
        }
        let mut workloads = BTreeMap::new();
        let mut subscriptions = Vec::new();
        for kind in safe_rollout::kinds() {
            let mut subscription = self.registry.cache().subscribe(kind, None, None)?;
            for stored in subscription.initial() {
                track(&mut workloads, kind, None, Some(&stored));
            }
            subscriptions.push(subscription);
        }
        while self.store.leadership().borrow().is_leader {
            self.reconcile_all(&mut workloads).await;
            tokio::time::sleep(INTERVAL).await;
            for subscription in &mut subscriptions {
                track_changes(&mut workloads, subscription)?;
            }
        }
        Ok(())
    }

    async fn reconcile_all(&self, workloads: &mut BTreeMap<String, Tracked>) {
        for tracked in workloads.values_mut().filter(|tracked| tracked.due <= Instant::now()) {
            if let Err(status) = self.reconcile(tracked).await
                && ![Reason::Conflict, Reason::NotFound].contains(&status.reason)
            {
                tracked.due = Instant::now() + RETRY_DELAY;
                self.report(tracked, "SafeRolloutBlocked", status.message);
            }
        }
        let is_unused = |key: &Bytes| !workloads.contains_key(&*String::from_utf8_lossy(&key[RECORDS.len()..]));
        let unused: Vec<Bytes> =
            self.store.state().range(RECORDS.as_bytes(), None).map(|pair| pair.key).filter(is_unused).collect();
        for key in unused {
            if self.write(Op::Delete { key }).await.is_err() {
                return;
            }
        }
    }

    async fn reconcile(&self, tracked: &mut Tracked) -> Result<(), Status> {
        let cache = self.registry.cache();
        let used: Vec<_> =
            tracked.references.iter().map(|used| observe::referenced(cache, &tracked.stored, used)).collect();
        let revisions: Vec<u64> = used.iter().flatten().map(|stored| stored.revision).collect();
        if tracked.idle_at.as_ref() == Some(&revisions) || !cache.keys().missing().is_empty() {
            return Ok(());
        }
        let key = Bytes::from(format!("{RECORDS}{}", tracked.stored.object.meta().uid));
        let saved = self.store.state().get(&key).map(|pair| pair.value).unwrap_or_default();
        let mut stored: StoredRecord = serde_json::from_slice(&saved).unwrap_or_default();
        let secret = self.digest_key(&mut stored);
        let workload = tracked.stored.to_value();
        self.release_fields(tracked, &workload).await;
        let template = workload["spec"]["template"].clone();
        let now = self.registry.now().as_second();
        let names = tracked.references.iter().map(|reference| format!("{} {}", reference.to.kind(), reference.name));
        let contents = used.iter().map(|found| {
            found
                .as_ref()
                .map(|found| observe::content(found, &secret, self.is_updated_after(found, tracked.unseen_since)))
                .unwrap_or_default()
        });
        let observed = Observed {
            failure: stored
                .record
                .rolling_since(&template)
                .and_then(|since| observe::failure(cache, &workload, since, now)),
            template,
            replaced: tracked.replaced.clone(),
            config: names.zip(contents).collect(),
            is_complete: observe::is_complete(&workload),
            now,
        };
        let step = plan::next(stored.record, &observed);
        let phase = step.record.phase;
        if let Some(template) = step.template {
            self.set_template(tracked, template).await?;
        } else if step.record.is_recovering() {
            self.delete_pods(observe::blocking_pods(cache, &workload)).await?;
        }
        if let Some((reason, message)) = step.event {
            self.report(tracked, reason, message);
        }
        let value =
            serde_json::to_vec(&StoredRecord { key: stored.key, record: step.record }).map_err(Status::internal)?;
        if value != saved {
            self.write(Op::Put { key, value: value.into(), lease: 0 }).await?;
        }
        tracked.replaced = None;
        tracked.unseen_since = None;
        tracked.idle_at = matches!(phase, Phase::Settled | Phase::Stuck).then_some(revisions);
        Ok(())
    }

    /// A change can come before the first look at an object, when there is no digest to compare yet.
    fn is_updated_after(&self, content: &Stored, revision: Option<u64>) -> bool {
        let meta = content.object.meta();
        let key =
            xebec_kinds::resolve(&meta.kind).map(|kind| keys::object(kind, meta.namespace.as_deref(), &meta.name));
        let earlier = key.zip(revision).and_then(|(key, revision)| self.store.state().get_at(&key, revision).ok()?);
        earlier.is_some_and(|earlier| earlier.mod_revision < content.revision)
    }

    /// A master that joined after a rotation may lack the record's key. It starts over with another.
    fn digest_key(&self, stored: &mut StoredRecord) -> String {
        let key = self.registry.cache().keys().all().into_iter().max_by_key(|key| Some(key.id()) == stored.key);
        let id = key.as_ref().map(|key| key.id());
        if std::mem::replace(&mut stored.key, id) != id {
            stored.record.digests.clear();
        }
        key.map(|key| key.reveal()).unwrap_or_default()
    }

    async fn set_template(&self, tracked: &Tracked, template: Value) -> Result<(), Status> {
        let body = json!([
            {"op": "add", "path": "/metadata/resourceVersion", "value": tracked.stored.revision.to_string()},
            {"op": "replace", "path": "/spec/template", "value": template},
        ]);
        let written = self.patch(tracked, body).await?;
        self.release_fields(tracked, &written.to_value()).await;
        Ok(())
    }

    /// Otherwise the server-side apply that brings the fix would conflict with the rollback. If another write comes
    /// first, the reconcile that follows it tries again.
    async fn release_fields(&self, tracked: &Tracked, workload: &Value) {
        let managers = value::list(workload, "/metadata/managedFields");
        let Some(index) = managers.iter().position(|entry| entry["manager"] == COMPONENT) else { return };
        let path = format!("/metadata/managedFields/{index}");
        let body = json!([{"op": "test", "path": format!("{path}/manager"), "value": COMPONENT}, {"op": "remove", "path": path}]);
        if let Err(status) = self.patch(tracked, body).await {
            tracing::debug!(error = status.message, "failed to release the fields of a safe rollout");
        }
    }

    async fn patch(&self, Tracked { kind, stored, .. }: &Tracked, body: Value) -> Result<Stored, Status> {
        let meta = stored.object.meta();
        let target = Target::new(kind, meta.namespace.as_deref(), &meta.name);
        self.registry
            .patch(&context(), &target, &Patch { kind: PatchKind::Json, body }, &WriteOptions::by(COMPONENT))
            .await
    }

    async fn delete_pods(&self, pods: Vec<Value>) -> Result<(), Status> {
        for pod in pods {
            let [namespace, name, uid] =
                ["/namespace", "/name", "/uid"].map(|field| value::text(&pod["metadata"], field));
            let preconditions = Preconditions { uid: uid.map(str::to_owned), resource_version: None };
            let options = DeleteOptions { preconditions, ..DeleteOptions::default() };
            self.registry.delete(&context(), &Target::new(&POD, namespace, name.unwrap_or_default()), &options).await?;
        }
        Ok(())
    }

    async fn write(&self, op: Op) -> Result<(), Status> {
        let txn = Txn { success: vec![op], ..Txn::default() };
        self.store.txn(txn, Instant::now() + WRITE_TIMEOUT).await.map(drop).map_err(Status::internal)
    }

    fn report(&self, Tracked { kind, stored, .. }: &Tracked, reason: &'static str, message: String) {
        let meta = stored.object.meta();
        let resource = Resource { group: kind.group, plural: kind.plural };
        let regarding = ObjectRef::new(resource, meta.namespace.as_deref().unwrap_or_default(), &meta.name);
        let kind = if reason == plan::CONFIG_CHANGED { EventType::Normal } else { EventType::Warning };
        self.recorder.record(ObjectEvent {
            regarding,
            uid: meta.uid.clone(),
            kind,
            reason,
            message,
            component: COMPONENT,
        });
    }
}

fn context() -> RequestContext {
    RequestContext::new(Arc::new(User::new(SAFE_ROLLOUTS, [])), Instant::now() + WRITE_TIMEOUT)
}
