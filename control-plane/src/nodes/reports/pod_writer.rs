//! Writes pods' statuses, and removes pods that have stopped.
//!
//! The newest report of each pod waits; a few are written at a time, never two of the same pod. The number that waits is
//! bounded by the pods of a node.
//!
//! While the leader does not hear the node, no pod of it is written to be ready: the leader would take that back, the node
//! say it again, and so on. What was left out is written when the leader hears the node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use futures::TryFutureExt;
use serde_json::Value;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use xebec_api::{Status, Subresource};
use xebec_proto::v1::{PodStatus, PodTerminated};

use super::retry::until_done;
use super::{FIELD_MANAGER, Reporter, kind, pod};
use crate::registry::{DeleteOptions, Preconditions, Stored, Target, WriteOptions};
use crate::request::{STALLED_AFTER, StalledWrites};

/// Writes at a time. Each waits for the disks of a majority, which take many at once. Those that a webhook holds up do not count.
const AT_ONCE: usize = 16;
/// A node that reports on more pods than this is not one of ours; what is beyond it is dropped.
const MOST_PODS: usize = 4096;

/// What an agent says of a pod.
pub(super) enum PodReport {
    Status(PodStatus),
    Terminated(PodTerminated),
}

/// What waits for one pod.
#[derive(Default)]
struct Due {
    status: Option<PodStatus>,
    terminated: Option<PodTerminated>,
}

#[derive(Default)]
struct Queue {
    due: BTreeMap<String, Due>,
    writing: BTreeSet<String>,
    /// The newest statuses that were written without saying that the pod is ready.
    doubted: BTreeMap<String, PodStatus>,
}

impl Queue {
    fn put(&mut self, report: PodReport) {
        let uid = match &report {
            PodReport::Status(status) => &status.uid,
            PodReport::Terminated(ended) => &ended.uid,
        };
        if self.due.len() >= MOST_PODS && !self.due.contains_key(uid) {
            return;
        }
        let due = self.due.entry(uid.clone()).or_default();
        match report {
            PodReport::Status(status) => due.status = Some(status),
            PodReport::Terminated(ended) => due.terminated = Some(ended),
        }
    }

    /// The next pod that nobody is writing.
    fn take(&mut self) -> Option<(String, Due)> {
        let uid = self.due.keys().find(|uid| !self.writing.contains(*uid))?.clone();
        let due = self.due.remove(&uid)?;
        if due.status.is_some() {
            self.doubted.remove(&uid);
        }
        self.writing.insert(uid.clone());
        Some((uid, due))
    }

    /// What was doubted is due again, unless there is something newer. Whether there is any.
    fn say_ready(&mut self) -> bool {
        let doubted = std::mem::take(&mut self.doubted);
        let is_any = !doubted.is_empty();
        for (uid, status) in doubted {
            self.due.entry(uid).or_default().status.get_or_insert(status);
        }
        is_any
    }
}

/// The reports that wait. Whoever brings one waits for nobody: heartbeats come behind it.
#[derive(Default)]
pub(super) struct PodReports {
    queue: Mutex<Queue>,
    news: Notify,
}

impl PodReports {
    pub(super) fn put(&self, reporter: &Reporter, report: PodReport) {
        if concerns(reporter, &report) {
            self.queue().put(report);
            self.news.notify_one();
        }
    }

    fn take(&self) -> Option<(String, Due)> {
        self.queue().take()
    }

    /// The leader hears the node.
    pub(super) fn say_ready(&self) {
        if self.queue().say_ready() {
            self.news.notify_one();
        }
    }

    fn written(&self, uid: String, doubted: Option<PodStatus>) {
        let queue = &mut *self.queue();
        queue.writing.remove(&uid);
        queue.doubted.extend(doubted.map(|status| (uid, status)));
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) async fn run(reporter: Reporter, reports: Arc<PodReports>) {
    let mut writes = JoinSet::new();
    let stalled = StalledWrites::default();
    loop {
        while writes.len() < AT_ONCE + stalled.count()
            && let Some((uid, due)) = reports.take()
        {
            writes.spawn(write(reporter.clone(), stalled.clone(), uid, due));
        }
        tokio::select! {
            () = reports.news.notified() => {}
            () = tokio::time::sleep(STALLED_AFTER), if writes.len() >= AT_ONCE => {}
            Some(written) = writes.join_next() => {
                if let Ok((uid, doubted)) = written {
                    reports.written(uid, doubted);
                }
                // It may have been heard meanwhile.
                if !reporter.is_doubted() {
                    reports.say_ready();
                }
            }
        }
    }
}

/// Returns the pod's uid when nothing is left to do for it, and its status if that was written without saying that the pod is ready.
async fn write(reporter: Reporter, stalled: StalledWrites, uid: String, due: Due) -> (String, Option<PodStatus>) {
    let writes = &reporter.shared.pod_writes;
    let is_doubted = AtomicBool::new(false);
    // A webhook that cannot be called fails each attempt with 500, for as long as it is down.
    let stall = OnceLock::new();
    let note = |status: &Status| _ = (status.code == 500).then(|| stall.get_or_init(|| stalled.begin()));
    if let Some(status) = &due.status {
        until_done(writes, "a pod's status", || {
            write_status(&reporter, &stalled, status, &is_doubted).inspect_err(note)
        })
        .await;
    }
    if let Some(ended) = &due.terminated {
        until_done(writes, "a pod's removal", || remove(&reporter, &stalled, ended).inspect_err(note)).await;
    }
    (uid, due.status.filter(|_| is_doubted.into_inner()))
}

/// Whether a status says that the pod is ready; it does so no longer.
fn leave_ready_out(status: &mut Value) -> bool {
    let Some(conditions) = status.get_mut("conditions").and_then(Value::as_array_mut) else { return false };
    let before = conditions.len();
    conditions.retain(|condition| condition["type"] != "Ready" || condition["status"] != "True");
    conditions.len() < before
}

/// Whether the cluster has the pod that is reported on: what an agent makes up takes no memory.
fn concerns(reporter: &Reporter, report: &PodReport) -> bool {
    let (namespace, name, uid) = match report {
        PodReport::Status(status) => (&status.namespace, &status.name, &status.uid),
        PodReport::Terminated(ended) => (&ended.namespace, &ended.name, &ended.uid),
    };
    current(reporter, namespace, name, uid).is_some()
}

/// The pod, if the cluster still has the one of that uid.
fn current(reporter: &Reporter, namespace: &str, name: &str, uid: &str) -> Option<Stored> {
    let stored = reporter.cached(kind("Pod"), Some(namespace), name)?;
    (stored.object.meta().uid == uid).then_some(stored)
}

/// Notes in `is_doubted` whether it has left out that the pod is ready.
async fn write_status(
    reporter: &Reporter,
    stalled: &StalledWrites,
    status: &PodStatus,
    is_doubted: &AtomicBool,
) -> Result<(), Status> {
    let Some(stored) = current(reporter, &status.namespace, &status.name, &status.uid) else { return Ok(()) };
    let unreadable = |error| Status::bad_request(format!("the status of pod {} cannot be read: {error}", status.name));
    let mut reported = serde_json::from_slice(&status.status_json).map_err(unreadable)?;
    is_doubted.store(reporter.is_doubted() && leave_ready_out(&mut reported), Ordering::Relaxed);
    let Some(merged) = pod::merged(&stored.to_value(), &reported) else { return Ok(()) };
    let target = Target::new(kind("Pod"), Some(&status.namespace), &status.name).subresource(Subresource::Status);
    let registry = &reporter.shared.registry;
    registry
        .update(&reporter.context().counting(stalled), &target, merged, &WriteOptions::by(FIELD_MANAGER))
        .await
        .map(drop)
}

async fn remove(reporter: &Reporter, stalled: &StalledWrites, ended: &PodTerminated) -> Result<(), Status> {
    if current(reporter, &ended.namespace, &ended.name, &ended.uid).is_none() {
        return Ok(());
    }
    let options = DeleteOptions {
        grace_period_seconds: Some(0),
        preconditions: Preconditions { uid: Some(ended.uid.clone()), resource_version: None },
        ..DeleteOptions::default()
    };
    let target = Target::new(kind("Pod"), Some(&ended.namespace), &ended.name);
    reporter.shared.registry.delete(&reporter.context().counting(stalled), &target, &options).await.map(drop)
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
    fn the_newest_report_waits_while_an_older_one_is_written() {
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
    fn what_was_doubted_is_written_again_unless_there_is_something_newer() {
        let reports = PodReports::default();
        let doubt = |uid: &str, text: &'static str| {
            let PodReport::Status(status) = status(uid, text) else { panic!("it is one") };
            reports.written(uid.to_owned(), Some(status));
        };
        doubt("a", "1");
        doubt("b", "1");
        doubt("c", "1");
        reports.queue().put(status("b", "2"));
        reports.queue().put(status("c", "2"));
        assert_eq!(reports.take().unwrap().0, "b");
        reports.written("b".to_owned(), None);
        reports.say_ready();
        let due: Vec<_> = std::iter::from_fn(|| reports.take()).collect();
        let due: Vec<_> =
            due.iter().map(|(uid, due)| (uid.as_str(), &due.status.as_ref().unwrap().status_json[..])).collect();
        assert_eq!(due, [("a", &b"1"[..]), ("c", &b"2"[..])]);
    }
}
