//! Checks whether this master's components are alive, and whether it is ready to serve.

use std::collections::BTreeMap;
use std::os::fd::AsFd;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use tokio::task::AbortHandle;
use xebec_apiserver::cache::Cache;
use xebec_kinds::kinds::NAMESPACE;
use xebec_store::Store;

use super::serving::is_stopping;
pub use crate::compat::deprecated_server_health_aliases::*;

/// The subject of a health check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Component {
    /// Standard error, to which logs are written.
    Log,
    Store,
    /// The watch cache, which the store feeds.
    Cache,
    /// A background task.
    Task(Task),
}

/// A task that runs for the master's whole lifetime, whether or not it is the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Task {
    /// Maintains the default objects: namespaces, priority classes, the `kubernetes` Service, and the ConfigMap with
    /// the cluster's CAs.
    DefaultObjects,
    /// Controllers and the scheduler.
    Controllers,
    /// Tracks aggregated API servers.
    Aggregator,
    /// Maintains the APIServices of the built-in APIs.
    ApiServices,
}

/// The handles used to check that tasks are still running.
pub type Tasks = BTreeMap<Task, AbortHandle>;

/// The kind of health check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckKind {
    /// Whether the component works. If not, a restart may help; unreachable masters are no reason for a restart.
    Alive,
    /// Whether the component has everything that it needs to serve requests.
    Ready,
}

/// The inputs of the health checks.
#[derive(Clone)]
pub struct Health {
    /// Reports whether there is a leader.
    pub store: Store,
    /// Reports whether the cluster state is loaded.
    pub cache: Arc<Cache>,
    pub tasks: Tasks,
    pub log: Arc<LogMonitor>,
}

/// Detects that the reader of standard error is stuck. A busy reader may lag briefly.
#[derive(Default)]
pub struct LogMonitor {
    blocked_since: Mutex<Option<Instant>>,
}

impl LogMonitor {
    const BLOCKED_TIMEOUT: Duration = Duration::from_secs(30);

    /// Whether the log has been blocked at every check for at least `BLOCKED_TIMEOUT`.
    fn is_stuck(&self, is_blocked: bool, now: Instant) -> bool {
        let mut blocked_since = self.blocked_since.lock().unwrap_or_else(PoisonError::into_inner);
        *blocked_since = is_blocked.then(|| blocked_since.unwrap_or(now));
        blocked_since.is_some_and(|since| now - since >= Self::BLOCKED_TIMEOUT)
    }
}

/// The result of one health check.
#[derive(Clone, Copy, Debug)]
pub struct Check {
    /// The name of the equivalent kube-apiserver check.
    pub name: &'static str,
    /// Why the check failed, if it did.
    pub missing: Option<&'static str>,
}

impl Health {
    /// Returns why the component fails the check, or `None` if it passes.
    pub fn failure(&self, component: Component, kind: CheckKind) -> Option<&'static str> {
        let is_readiness = kind == CheckKind::Ready;
        match component {
            Component::Log => {
                self.log.is_stuck(is_log_full(), Instant::now()).then_some("writes to standard error are blocked")
            }
            Component::Task(task) => has_ended(self.tasks.get(&task)).then_some("the task has exited"),
            // The store's own tasks feed the cache.
            Component::Store | Component::Cache if self.store.leadership().has_changed().is_err() => {
                Some("the store has stopped")
            }
            Component::Store if is_readiness && is_stopping(&self.store, self.store.status().node_id) => {
                Some("this master is stopping")
            }
            Component::Store => {
                (is_readiness && !self.store.is_in_contact_with_leader()).then_some("no leader is known")
            }
            Component::Cache => {
                (is_readiness && !self.is_cache_loaded()).then_some("the cluster state is not loaded yet")
            }
        }
    }

    fn has_leader(&self) -> bool {
        self.store.leadership().borrow().leader.is_some()
    }

    fn is_cache_loaded(&self) -> bool {
        self.cache.get(&NAMESPACE, None, "default").is_some()
    }

    /// Waits until this master is ready. Rechecks whenever a change is applied or the leader changes.
    pub async fn ready(&self) {
        let (mut leadership, mut revisions) = (self.store.leadership(), self.cache.revisions());
        while !(self.has_leader() && self.is_cache_loaded()) {
            let changed = tokio::select! {
                changed = leadership.changed() => changed,
                changed = revisions.changed() => changed,
            };
            if changed.is_err() {
                return;
            }
        }
    }
}

/// Whether a write to the log would block because it is not being read.
fn is_log_full() -> bool {
    let log = std::io::stderr();
    poll(&mut [PollFd::new(log.as_fd(), PollFlags::POLLOUT)], PollTimeout::ZERO) == Ok(0)
}

/// A task that was never started counts as ended.
fn has_ended(task: Option<&AbortHandle>) -> bool {
    task.is_none_or(AbortHandle::is_finished)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn briefly_blocked_log_is_not_reported_as_stuck() {
        let (monitor, start) = (LogMonitor::default(), Instant::now());
        let after = |seconds| start + Duration::from_secs(seconds);
        assert!(!monitor.is_stuck(true, start) && !monitor.is_stuck(true, after(29)));
        assert!(monitor.is_stuck(true, after(30)));
        assert!(
            !monitor.is_stuck(false, after(31)) && !monitor.is_stuck(true, after(90)),
            "the log was read in between"
        );
    }

    #[tokio::test]
    async fn ended_task_is_detected() {
        let (running, ended) = (tokio::spawn(std::future::pending::<()>()), tokio::spawn(async {}));
        let handles = [running.abort_handle(), ended.abort_handle()];
        ended.await.unwrap();
        assert_eq!(handles.each_ref().map(|handle| has_ended(Some(handle))), [false, true]);
        assert!(has_ended(None));
        running.abort();
    }
}
