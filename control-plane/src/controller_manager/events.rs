//! Records Events and aggregates repeats.
//!
//! An Event's name is derived from its content, so a repeat finds the existing Event, whichever master wrote it, and
//! increments its count. Repeats within [`MIN_WRITE_INTERVAL`] are only counted. Recording never blocks the caller: the
//! channel is bounded, and events that do not fit are dropped and logged at debug level.
//!
//! A workload reports each pod that it creates or deletes. As in Kubernetes, only the first few of a burst get their own
//! Event, and the rest are counted in one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;
use xebec_apiserver::authn::User;
use xebec_apiserver::registry::{Registry, RequestContext, Target, WriteOptions, rfc3339};
use xebec_controllers::{ObjectEvent, Resource};
use xebec_kinds::Kind;
use xebec_kinds::kinds::{EVENT, row_of};
use xebec_model::{Reason, Status};
use xebec_proto::ticks::every;
use xebec_proto::token::hex;

const QUEUE_CAPACITY: usize = 4096;
/// The maximum number of distinct events whose repeats are counted. When it is reached, the counts are reset.
const MAX_TRACKED_EVENTS: usize = 4096;
/// The minimum interval between two writes of the same event.
const MIN_WRITE_INTERVAL: Duration = Duration::from_secs(10);
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of concurrent event writes.
const CONCURRENCY: usize = 16;
/// The reasons of which a workload has one event per pod.
const PER_POD_REASONS: [&str; 2] = ["SuccessfulCreate", "SuccessfulDelete"];
/// How many such events of one workload and reason are written separately per [`MIN_WRITE_INTERVAL`].
const MAX_SIMILAR_EVENTS: usize = 10;
const COMBINED_MESSAGE: &str = "(combined from similar events)";

/// The identity under which events are written.
#[derive(Clone, Copy)]
pub(crate) struct Author {
    /// Maps the reporting component to a user.
    pub(crate) user: fn(&str) -> User,
    pub(crate) field_manager: &'static str,
}

/// Queues events for writing.
#[derive(Clone)]
pub(crate) struct Recorder(mpsc::Sender<ObjectEvent>);

impl Recorder {
    /// Queues an event, or drops it if the queue is full.
    pub(crate) fn record(&self, event: ObjectEvent) {
        if let Err(error) = self.0.try_send(event) {
            let (mpsc::error::TrySendError::Full(event) | mpsc::error::TrySendError::Closed(event)) = error;
            tracing::debug!(object = %event.regarding, reason = event.reason, "event queue is full; dropping event");
        }
    }
}

/// Returns a recorder and the future that writes its events until the recorder is dropped.
pub(crate) fn recorder(registry: Registry, author: Author) -> (Recorder, impl Future<Output = ()>) {
    let (sender, receiver) = mpsc::channel(QUEUE_CAPACITY);
    let sink = EventSink { registry, author };
    let writer = Writer { sink, recent: BTreeMap::new(), similar: SimilarEvents::default(), writing: JoinSet::new() };
    (Recorder(sender), writer.run(receiver))
}

struct EventRecord {
    at: Instant,
    pending: u32,
}

/// The number of per-pod events since the last flush, by the UID of the workload and the reason.
#[derive(Default)]
struct SimilarEvents(BTreeMap<(String, &'static str), usize>);

impl SimilarEvents {
    /// Turns an event beyond the limit into a repeat of the combined one.
    fn combine(&mut self, mut event: ObjectEvent) -> ObjectEvent {
        if PER_POD_REASONS.contains(&event.reason) {
            let count = self.0.entry((event.uid.clone(), event.reason)).or_default();
            *count += 1;
            if *count > MAX_SIMILAR_EVENTS {
                COMBINED_MESSAGE.clone_into(&mut event.message);
            }
        }
        event
    }
}

struct Writer {
    sink: EventSink,
    recent: BTreeMap<ObjectEvent, EventRecord>,
    similar: SimilarEvents,
    writing: JoinSet<()>,
}

#[derive(Clone)]
struct EventSink {
    registry: Registry,
    author: Author,
}

impl Writer {
    async fn run(mut self, mut events: mpsc::Receiver<ObjectEvent>) {
        let mut flush_timer = every(MIN_WRITE_INTERVAL);
        loop {
            tokio::select! {
                event = events.recv() => match event {
                    Some(event) => self.handle(event).await,
                    None => return,
                },
                // Without recent events there is nothing to flush, so avoid the wake-up.
                _ = flush_timer.tick(), if !self.recent.is_empty() => self.flush_counts().await,
                Some(_) = self.writing.join_next() => {}
            }
        }
    }

    async fn handle(&mut self, event: ObjectEvent) {
        let event = self.similar.combine(event);
        let now = Instant::now();
        if let Some(record) = self.recent.get_mut(&event).filter(|record| now < record.at + MIN_WRITE_INTERVAL) {
            record.pending += 1;
            return;
        }
        self.spawn_write(event.clone(), 1).await;
        if self.recent.len() >= MAX_TRACKED_EVENTS {
            self.recent.clear();
        }
        self.recent.insert(event, EventRecord { at: now, pending: 0 });
    }

    /// Writes the counts of repeated events, and forgets those that were not repeated.
    async fn flush_counts(&mut self) {
        self.similar = SimilarEvents::default();
        let (repeated, unrepeated): (BTreeMap<_, _>, BTreeMap<_, _>) =
            std::mem::take(&mut self.recent).into_iter().partition(|(_, record)| record.pending > 0);
        let now = Instant::now();
        for (event, record) in repeated {
            self.spawn_write(event.clone(), record.pending).await;
            self.recent.insert(event, EventRecord { at: now, pending: 0 });
        }
        self.recent.extend(unrepeated.into_iter().filter(|(_, record)| now < record.at + MIN_WRITE_INTERVAL));
    }

    /// Starts writing an event. Waits while too many writes are in flight.
    async fn spawn_write(&mut self, event: ObjectEvent, times: u32) {
        while self.writing.len() >= CONCURRENCY {
            self.writing.join_next().await;
        }
        let sink = self.sink.clone();
        self.writing.spawn(async move {
            if let Err(status) = sink.write(&event, times).await {
                tracing::debug!(object = %event.regarding, reason = event.reason, %status, "failed to write event");
            }
        });
    }
}

impl EventSink {
    async fn write(&self, event: &ObjectEvent, times: u32) -> Result<(), Status> {
        let Author { user, field_manager } = self.author;
        let context = RequestContext::new(Arc::new(user(event.component)), Instant::now() + WRITE_TIMEOUT);
        let target = target(&EVENT, event);
        let count = self.count(&target);
        if count == 0 {
            let Resource { group, plural } = event.regarding.resource;
            // Custom resources are not in the built-in kind table.
            let custom_resource = || self.registry.cache().catalogue().resource(group, plural);
            let kind = event.regarding.resource.kind().and_then(row_of).or_else(custom_resource);
            let body = body((event, kind), &target, times, &self.now());
            let created = self.registry.create(&context, &target, body, &WriteOptions::by(field_manager)).await;
            return match created {
                Err(status) if status.reason == Reason::AlreadyExists => Ok(()),
                other => other.map(drop),
            };
        }
        let body = json!({"count": count + u64::from(times), "lastTimestamp": self.now()});
        self.registry.merge(&context, &target, body, field_manager).await
    }

    /// The count of the stored Event, or 0 if there is none.
    fn count(&self, target: &Target) -> u64 {
        let stored = self.registry.cache().get(target.kind, target.namespace.as_deref(), &target.name);
        stored.map_or(0, |stored| stored.object.to_value()["count"].as_u64().unwrap_or(1))
    }

    fn now(&self) -> String {
        rfc3339(self.registry.now())
    }
}

fn target(kind: &'static Kind, event: &ObjectEvent) -> Target {
    let namespace = if event.regarding.namespace.is_empty() { "default" } else { &event.regarding.namespace };
    let mut digest = Sha256::new();
    for part in [&event.uid, event.kind.as_str(), event.reason, &event.message, event.component] {
        digest.update(part);
        digest.update([0]);
    }
    let suffix = hex(&digest.finalize()[..8]);
    Target::new(kind, Some(namespace), &format!("{}.{suffix}", event.regarding.name))
}

fn body((event, kind): (&ObjectEvent, Option<&Kind>), target: &Target, times: u32, now: &str) -> Value {
    let regarding = &event.regarding;
    let api_version = kind.map(|kind| match kind.group {
        "" => kind.version.to_owned(),
        group => format!("{group}/{}", kind.version),
    });
    let mut involved = json!({
        "kind": kind.map(|kind| kind.kind), "apiVersion": api_version, "name": &*regarding.name, "uid": event.uid,
    });
    if !regarding.namespace.is_empty() {
        involved["namespace"] = json!(&*regarding.namespace);
    }
    json!({
        "apiVersion": "v1", "kind": "Event",
        "metadata": {"name": target.name, "namespace": target.namespace},
        "involvedObject": involved, "type": event.kind.as_str(), "reason": event.reason, "message": event.message,
        "source": {"component": event.component}, "reportingComponent": event.component, "reportingInstance": "",
        "count": times, "firstTimestamp": now, "lastTimestamp": now,
    })
}

#[cfg(test)]
mod tests {
    use xebec_controllers::{EventType, ObjectRef};

    use super::*;

    #[test]
    fn only_a_burst_of_per_pod_events_of_one_workload_is_combined() {
        let mut similar = SimilarEvents::default();
        let mut separate = |uid: &str, reason: &'static str| {
            let event = |pod: usize| ObjectEvent {
                regarding: ObjectRef::new(Resource::REPLICA_SETS, "default", uid),
                uid: uid.to_owned(),
                kind: EventType::Normal,
                reason,
                message: format!("pod {pod}"),
                component: "test",
            };
            (0..30).filter(|pod| similar.combine(event(*pod)) == event(*pod)).count()
        };
        assert_eq!(separate("web", "SuccessfulCreate"), 10);
        assert_eq!(separate("web", "SuccessfulDelete"), 10);
        assert_eq!(separate("db", "SuccessfulCreate"), 10);
        assert_eq!(separate("db", "FailedCreate"), 30);
    }
}
