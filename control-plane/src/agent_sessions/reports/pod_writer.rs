//! Writes pod statuses, and deletes pods that have terminated.
//!
//! The latest report of each pod is queued. A few are written at a time, but never two for the same pod. The queue is
//! bounded by the number of pods on a node.
//!
//! While the leader has marked the node Unknown, none of its pods is written as Ready: the leader would revert that,
//! the node would report it again, and so on. The withheld statuses are written once the leader receives the node's
//! heartbeats again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use futures::TryFutureExt;
use serde_json::Value;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use xebec_apiserver::registry::{DeleteOptions, Preconditions, Stored, Target, WriteOptions};
use xebec_apiserver::request::{STALLED_AFTER, StalledWrites};
use xebec_model::{Status, Subresource};
use xebec_proto::v1::{PodStatus, PodTerminated};

use super::retry::retry_write;
use super::{FIELD_MANAGER, Reporter, kind, pod};

/// Maximum concurrent writes. Each waits for the disks of a quorum, which batch many at once. Writes stalled by a
/// webhook do not count.
const MAX_CONCURRENT_WRITES: usize = 16;
/// No Xebec node has this many pods. Reports beyond the limit are dropped.
const MAX_PODS: usize = 4096;

/// An agent's report on a pod.
pub(super) enum PodReport {
    Status(PodStatus),
    Terminated(PodTerminated),
}

/// The pending reports of one pod.
#[derive(Default)]
struct PendingReports {
    status: Option<PodStatus>,
    terminated: Option<PodTerminated>,
}

#[derive(Default)]
struct Queue {
    pending: BTreeMap<String, PendingReports>,
    writing: BTreeSet<String>,
    /// The latest statuses that were written without their Ready condition.
    withheld: BTreeMap<String, PodStatus>,
}

impl Queue {
    fn put(&mut self, report: PodReport) {
        let uid = match &report {
            PodReport::Status(status) => &status.uid,
            PodReport::Terminated(terminated_pod) => &terminated_pod.uid,
        };
        if self.pending.len() >= MAX_PODS && !self.pending.contains_key(uid) {
            return;
        }
        let pending = self.pending.entry(uid.clone()).or_default();
        match report {
            PodReport::Status(status) => pending.status = Some(status),
            PodReport::Terminated(terminated_pod) => pending.terminated = Some(terminated_pod),
        }
    }

    /// Takes the next pod that has no write in progress.
    fn take(&mut self) -> Option<(String, PendingReports)> {
        let uid = self.pending.keys().find(|uid| !self.writing.contains(*uid))?.clone();
        let pending = self.pending.remove(&uid)?;
        if pending.status.is_some() {
            self.withheld.remove(&uid);
        }
        self.writing.insert(uid.clone());
        Some((uid, pending))
    }

    /// Requeues the withheld statuses, unless a newer one is queued. Returns whether there were any.
    fn requeue_withheld(&mut self) -> bool {
        let withheld = std::mem::take(&mut self.withheld);
        let has_any = !withheld.is_empty();
        for (uid, status) in withheld {
            self.pending.entry(uid).or_default().status.get_or_insert(status);
        }
        has_any
    }
}

/// The queue of pod reports. Adding one never blocks, because heartbeats follow on the same stream.
#[derive(Default)]
pub(super) struct PodReports {
    queue: Mutex<Queue>,
    updates: Notify,
}

impl PodReports {
    pub(super) fn put(&self, reporter: &Reporter, report: PodReport) {
        if pod_exists(reporter, &report) {
            self.queue().put(report);
            self.updates.notify_one();
        }
    }

    fn take(&self) -> Option<(String, PendingReports)> {
        self.queue().take()
    }

    /// Requeues the withheld statuses, once the node is no longer marked Unknown.
    pub(super) fn requeue_withheld(&self) {
        if self.queue().requeue_withheld() {
            self.updates.notify_one();
        }
    }

    fn written(&self, uid: String, withheld: Option<PodStatus>) {
        let queue = &mut *self.queue();
        queue.writing.remove(&uid);
        queue.withheld.extend(withheld.map(|status| (uid, status)));
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) async fn run(reporter: Reporter, reports: Arc<PodReports>) {
    let mut writes = JoinSet::new();
    let stalled = StalledWrites::default();
    loop {
        while writes.len() < MAX_CONCURRENT_WRITES + stalled.count()
            && let Some((uid, pending)) = reports.take()
        {
            writes.spawn(write(reporter.clone(), stalled.clone(), uid, pending));
        }
        tokio::select! {
            () = reports.updates.notified() => {}
            () = tokio::time::sleep(STALLED_AFTER), if writes.len() >= MAX_CONCURRENT_WRITES => {}
            Some(written) = writes.join_next() => {
                if let Ok((uid, withheld)) = written {
                    reports.written(uid, withheld);
                }
                // The leader may have cleared the Unknown status meanwhile.
                if !reporter.is_marked_unknown() {
                    reports.requeue_withheld();
                }
            }
        }
    }
}

/// Writes a pod's pending reports. Returns its UID, and its status if the Ready condition was withheld.
async fn write(
    reporter: Reporter,
    stalled: StalledWrites,
    uid: String,
    pending: PendingReports,
) -> (String, Option<PodStatus>) {
    let writes = &reporter.shared.pod_writes;
    let is_withheld = AtomicBool::new(false);
    // An unreachable webhook fails every attempt with 500 for as long as it is down.
    let stall = OnceLock::new();
    let track_stall = |status: &Status| _ = (status.code == 500).then(|| stall.get_or_init(|| stalled.begin()));
    if let Some(status) = &pending.status {
        retry_write(writes, "pod status", || {
            write_status(&reporter, &stalled, status, &is_withheld).inspect_err(track_stall)
        })
        .await;
    }
    if let Some(terminated_pod) = &pending.terminated {
        retry_write(writes, "pod deletion", || remove(&reporter, &stalled, terminated_pod).inspect_err(track_stall))
            .await;
    }
    (uid, pending.status.filter(|_| is_withheld.into_inner()))
}

/// Removes a true Ready condition from the status. Returns whether there was one.
fn strip_ready_condition(status: &mut Value) -> bool {
    let Some(conditions) = status.get_mut("conditions").and_then(Value::as_array_mut) else { return false };
    let before = conditions.len();
    conditions.retain(|condition| condition["type"] != "Ready" || condition["status"] != "True");
    conditions.len() < before
}

/// Whether the reported pod exists, so that reports on made-up pods use no memory.
fn pod_exists(reporter: &Reporter, report: &PodReport) -> bool {
    let (namespace, name, uid) = match report {
        PodReport::Status(status) => (&status.namespace, &status.name, &status.uid),
        PodReport::Terminated(terminated_pod) => (&terminated_pod.namespace, &terminated_pod.name, &terminated_pod.uid),
    };
    current(reporter, namespace, name, uid).is_some()
}

/// Returns the pod if it still exists with this UID.
fn current(reporter: &Reporter, namespace: &str, name: &str, uid: &str) -> Option<Stored> {
    let stored = reporter.cached(kind("Pod"), Some(namespace), name)?;
    (stored.object.meta().uid == uid).then_some(stored)
}

/// Sets `is_withheld` if the Ready condition was withheld.
async fn write_status(
    reporter: &Reporter,
    stalled: &StalledWrites,
    status: &PodStatus,
    is_withheld: &AtomicBool,
) -> Result<(), Status> {
    let Some(stored) = current(reporter, &status.namespace, &status.name, &status.uid) else { return Ok(()) };
    let invalid = |error| Status::bad_request(format!("cannot parse the status of pod {}: {error}", status.name));
    let mut reported = serde_json::from_slice(&status.status_json).map_err(invalid)?;
    is_withheld.store(reporter.is_marked_unknown() && strip_ready_condition(&mut reported), Ordering::Relaxed);
    let Some(merged) = pod::merged(&pod::metadata_and_status(&stored), &reported) else { return Ok(()) };
    let target = Target::new(kind("Pod"), Some(&status.namespace), &status.name).subresource(Subresource::Status);
    let registry = &reporter.shared.registry;
    registry
        .update(&reporter.context().with_stall_counter(stalled), &target, merged, &WriteOptions::by(FIELD_MANAGER))
        .await
        .map(drop)
}

async fn remove(reporter: &Reporter, stalled: &StalledWrites, terminated_pod: &PodTerminated) -> Result<(), Status> {
    if current(reporter, &terminated_pod.namespace, &terminated_pod.name, &terminated_pod.uid).is_none() {
        return Ok(());
    }
    let options = DeleteOptions {
        grace_period_seconds: Some(0),
        preconditions: Preconditions { uid: Some(terminated_pod.uid.clone()), resource_version: None },
        ..DeleteOptions::default()
    };
    let target = Target::new(kind("Pod"), Some(&terminated_pod.namespace), &terminated_pod.name);
    reporter.shared.registry.delete(&reporter.context().with_stall_counter(stalled), &target, &options).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(uid: &str, text: &'static str) -> PodReport {
        PodReport::Status(PodStatus {
            uid: uid.into(),
            status_json: bytes::Bytes::from_static(text.as_bytes()),
            ..Default::default()
        })
    }

    #[test]
    fn latest_report_is_queued_while_an_older_one_is_written() {
        let mut queue = Queue::default();
        queue.put(status("a", "1"));
        assert_eq!(queue.take().unwrap().0, "a");
        queue.put(status("a", "2"));
        queue.put(status("a", "3"));
        assert!(queue.take().is_none());
        queue.writing.remove("a");
        assert_eq!(queue.take().unwrap().1.status.unwrap().status_json, "3");
    }

    #[test]
    fn withheld_status_is_requeued_unless_superseded() {
        let reports = PodReports::default();
        let withhold = |uid: &str, text: &'static str| {
            let PodReport::Status(status) = status(uid, text) else { panic!("expected a status report") };
            reports.written(uid.to_owned(), Some(status));
        };
        withhold("a", "1");
        withhold("b", "1");
        withhold("c", "1");
        reports.queue().put(status("b", "2"));
        reports.queue().put(status("c", "2"));
        assert_eq!(reports.take().unwrap().0, "b");
        reports.written("b".to_owned(), None);
        reports.requeue_withheld();
        let pending: Vec<_> = std::iter::from_fn(|| reports.take()).collect();
        let pending: Vec<_> = pending
            .iter()
            .map(|(uid, pending)| (uid.as_str(), &pending.status.as_ref().unwrap().status_json[..]))
            .collect();
        assert_eq!(pending, [("a", &b"1"[..]), ("c", &b"2"[..])]);
    }
}
