//! Safe rollouts, on the leader: rolls out changed ConfigMaps and Secrets, and reverts rollouts that fail.
//!
//! `queue` says when, `observe` and `config` read, `plan` decides, and this module writes. Each workload's record is a store
//! key of its own. As an annotation, `kubectl replace` would drop it and `kubectl rollout undo` would restore an old one.

mod config;
mod observe;
mod ownership;
mod plan;
mod queue;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, stream};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;
use xebec_apiserver::admission::safe_rollout;
use xebec_apiserver::cache::Expired;
use xebec_apiserver::encryption::KeyId;
use xebec_apiserver::environment::rfc3339;
use xebec_apiserver::registry::{
    DeleteOptions, Patch, PatchKind, Preconditions, Registry, RequestContext, Target, WriteOptions,
};
use xebec_apiserver::request::user::{SAFE_ROLLOUTS, User};
use xebec_controllers::{EventType, ObjectEvent, ObjectRef, Resource};
use xebec_kinds::apply::RESTORING_MANAGER;
use xebec_kinds::kinds::{CONFIG_MAP, DEPLOYMENT, POD, SECRET};
use xebec_kv::{Op, Txn};
use xebec_model::meta::conditions::{self, Condition};
use xebec_model::workloads::rollback::{self, HELM_WAITS, ROLLED_BACK};
use xebec_model::{Reason, Status, Subresource, value};
use xebec_store::Store;

use self::config::ConfigReader;
use self::plan::{Observed, Phase, Record, Step};
use self::queue::{Queue, Tracked};
use crate::controller_manager::{AUTHOR, Recorder, recorder};

/// Merges changes that are applied together into one rollout.
const BATCH_TIME: Duration = Duration::from_millis(500);
/// Pods are looked at this often during a rollout.
const POD_INTERVAL: Duration = Duration::from_secs(1);
const CLEAN_UP_INTERVAL: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_secs(10);
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// A helm that was killed leaves its release pending for good.
const MAX_HELM_SECONDS: i64 = 3600;
/// Followed by the workload's UID.
const RECORDS: &str = "/rollouts/";
/// The source of events.
const COMPONENT: &str = "xebec-safe-rollouts";

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct StoredRecord {
    /// The encryption key in the digests.
    key: Option<KeyId>,
    record: Record,
    /// Unix seconds.
    rolled_back_at: i64,
    /// The revision of the helm release at that time.
    release: Option<u64>,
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
            tokio::time::sleep(POD_INTERVAL).await;
        }
    };
    tokio::select! {
        () = shutdown.cancelled() => {}
        () = recording => {}
        () = work => {}
    }
}

impl SafeRollouts {
    async fn lead(&self) -> Result<(), Expired> {
        // A restarted master may still be replaying its log, and would take old contents for changes.
        if self.registry.read_barrier(Instant::now() + WRITE_TIMEOUT).await.is_err() {
            return Ok(());
        }
        let mut queue = Queue::default();
        let mut changes = stream::SelectAll::new();
        for kind in safe_rollout::kinds().into_iter().chain([&CONFIG_MAP, &SECRET]) {
            let mut subscription = self.registry.cache().subscribe(kind, None, None)?;
            if kind.group.is_empty() {
                subscription.take_state();
            }
            subscription.initial().iter().for_each(|stored| queue.track(kind, None, Some(stored), Instant::now()));
            changes.push(stream::unfold(subscription, |mut all| async { Some((all.next().await, all)) }).boxed());
        }
        while self.store.leadership().borrow().is_leader {
            self.reconcile_due(&mut queue).await;
            let mut wake_at = queue.next_due().unwrap_or(Instant::now() + CLEAN_UP_INTERVAL);
            while let Ok(Some(change)) = timeout_at(wake_at, changes.next()).await {
                let change = change?;
                let due = Instant::now() + BATCH_TIME;
                wake_at = wake_at.min(due);
                match change.current().or(change.previous()).filter(|_| change.kind.group.is_empty()) {
                    Some(content) => queue.wake_readers(content, wake_at),
                    None => queue.track(change.kind, change.previous(), change.current(), wake_at),
                }
            }
        }
        Ok(())
    }

    async fn reconcile_due(&self, Queue(workloads): &mut Queue) {
        for tracked in workloads.values_mut().filter(|tracked| tracked.due.is_some_and(|due| due <= Instant::now())) {
            let delay = match self.reconcile(tracked).await {
                Ok(delay) => delay,
                Err(status) if [Reason::Conflict, Reason::NotFound].contains(&status.reason) => Some(BATCH_TIME),
                Err(status) => {
                    self.report(tracked, "SafeRolloutBlocked", status.message);
                    Some(RETRY_DELAY)
                }
            };
            tracked.due = delay.map(|delay| Instant::now() + delay);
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

    /// Returns when to look again even if nothing changes.
    async fn reconcile(&self, tracked: &mut Tracked) -> Result<Option<Duration>, Status> {
        let cache = self.registry.cache();
        if !cache.keys().missing().is_empty() {
            return Ok(Some(POD_INTERVAL));
        }
        let key = Bytes::from(format!("{RECORDS}{}", tracked.stored.object.meta().uid));
        let saved = self.store.state().get(&key).map(|pair| pair.value).unwrap_or_default();
        let mut stored: StoredRecord = serde_json::from_slice(&saved).unwrap_or_default();
        let mut workload = tracked.stored.to_value();
        let now = self.registry.now().as_second();
        let helm_waits = workload["metadata"]["annotations"][HELM_WAITS].is_string();
        if helm_waits && now > stored.rolled_back_at + 2 && stored.record.has_template(&workload["spec"]["template"]) {
            // The controller has had time, but does not say so.
            workload["status"]["observedGeneration"] = workload["metadata"]["generation"].clone();
        }
        let is_marked = workload["metadata"]["annotations"][ROLLED_BACK].is_string();
        stored.record.has_lost_edit &= is_marked;
        let observed = self.observe(tracked, &workload, &mut stored, now);
        let step = plan::next(std::mem::take(&mut stored.record), &observed);
        let release = (is_marked || helm_waits || step.rollback.is_some())
            .then(|| observe::helm_release(cache, &workload))
            .flatten();
        let wanted = after_step(&workload, &step, &mut stored, release, now);
        if wanted != workload {
            self.update(tracked, wanted, step.rollback.as_deref()).await?;
        } else if step.record.is_recovering() {
            self.delete_pods(observe::blocking_pods(cache, &workload)).await?;
        }
        if let Some((reason, message)) = step.event {
            self.report(tracked, reason, message);
        }
        let is_idle = matches!(step.record.phase, Phase::Settled | Phase::Stuck) && !helm_waits;
        let value = serde_json::to_vec(&StoredRecord { record: step.record, ..stored }).map_err(Status::internal)?;
        if value != saved {
            self.write(Op::Put { key, value: value.into(), lease: 0 }).await?;
        }
        tracked.has_dipped = false;
        tracked.replaced = None;
        tracked.unseen_since = None;
        Ok((!is_idle).then_some(POD_INTERVAL))
    }

    fn observe(&self, tracked: &Tracked, workload: &Value, stored: &mut StoredRecord, now: i64) -> Observed {
        let cache = self.registry.cache();
        let reader = ConfigReader {
            state: &self.store.state(),
            keyring: cache.keys(),
            secret: self.digest_key(stored),
            namespace: workload["metadata"]["namespace"].as_str(),
            known: &stored.record.digests,
            unseen_since: tracked.unseen_since,
        };
        let current = observe::version(workload);
        let since = stored.record.rolling_since(&current.template);
        Observed {
            current,
            has_dipped: tracked.has_dipped,
            replaced: tracked.replaced.clone(),
            config: tracked.references.iter().map(|(reference, keys)| reader.read(reference, keys)).collect(),
            failure: since.and_then(|since| observe::failure(cache, workload, since, now)),
            now,
        }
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

    /// Fails if the workload has changed since it was read.
    async fn update(
        &self,
        Tracked { kind, stored, .. }: &Tracked,
        mut wanted: Value,
        failure: Option<&str>,
    ) -> Result<(), Status> {
        let meta = stored.object.meta();
        let target = Target::new(kind, meta.namespace.as_deref(), &meta.name);
        let write = async |target: &Target, wanted: &Value, paths: [&str; 2]| {
            let body = paths.iter().map(|path| json!({"op": "add", "path": path, "value": wanted.pointer(path)}));
            let options = WriteOptions::by(RESTORING_MANAGER);
            self.registry
                .patch(&context(), target, &Patch { kind: PatchKind::Json, body: body.collect() }, &options)
                .await
        };
        // This is the only failure that a waiting `kubectl rollout status` understands.
        if let Some(message) = failure.filter(|_| **kind == DEPLOYMENT) {
            let condition = Condition {
                condition_type: "Progressing",
                status: "False",
                reason: "ProgressDeadlineExceeded",
                message,
            };
            conditions::set(&mut wanted, condition, &rfc3339(self.registry.now()));
            let status = target.clone().subresource(Subresource::Status);
            match write(&status, &wanted, ["/metadata/resourceVersion", "/status/conditions"]).await {
                Ok(written) => wanted["metadata"]["resourceVersion"] = written.revision.to_string().into(),
                Err(status) if status.reason == Reason::Conflict => return Err(status),
                Err(status) => tracing::warn!(error = status.message, "cannot mark a rollout as failed"),
            }
        }
        write(&target, &wanted, ["/metadata", "/spec/template"]).await.map(drop)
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

/// Returns the workload as the step leaves it, with the marks of a rollback. `release` is that of `observe::helm_release`.
fn after_step(
    workload: &Value,
    step: &Step,
    stored: &mut StoredRecord,
    release: Option<(u64, bool)>,
    now: i64,
) -> Value {
    let mut wanted = workload.clone();
    let (revision, is_pending) = release.unzip();
    if let Some(template) = &step.template {
        wanted["spec"]["template"] = template.clone();
        // The configuration has moved on, so an undo that the mark names is outdated.
        if let Some((cause, _)) = rollback::cause(workload).and_then(|text| text.rsplit_once(plan::UNDO_ADVICE)) {
            wanted["metadata"]["annotations"][ROLLED_BACK] = format!("{cause}, and again since; deploy again").into();
        }
    }
    if let Some(cause) = &step.rollback {
        if step.record.has_lost_edit {
            ownership::restore(&mut wanted, step.record.healthy_source.as_ref());
        }
        wanted["metadata"]["annotations"][ROLLED_BACK] = cause.as_str().into();
        wanted["metadata"]["annotations"][HELM_WAITS] = "true".into();
        stored.rolled_back_at = now;
        stored.release = revision;
    }
    // helm sends no request for an object that already is as it should be.
    let is_repaired = step.is_retry || (step.record.has_lost_edit && revision > stored.release);
    let helm_waits =
        is_pending == Some(true) && revision == stored.release && now - stored.rolled_back_at < MAX_HELM_SECONDS;
    if let Some(annotations) = wanted["metadata"]["annotations"].as_object_mut() {
        annotations.retain(|name, _| match name.as_str() {
            ROLLED_BACK => !is_repaired,
            HELM_WAITS => !is_repaired && helm_waits,
            _ => true,
        });
    }
    wanted
}
