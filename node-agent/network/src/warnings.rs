//! Emits Warning events on the Node about its network.
//!
//! One command of another process can remove thousands of routes, and a process may undo each repair at once. So
//! repairs are collected, and reported in at most one event every few seconds.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use k8s_openapi::api::core::v1::ObjectReference;
use tokio::sync::Notify;
use xebec_node_client::Uplink;

/// Minimum time between two events about repairs.
const MIN_EVENT_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum number of restored items that an event lists.
const MAX_LISTED_ITEMS: usize = 8;
/// Number of recent events that are retained.
const MAX_RECENT_EVENTS: usize = 32;

#[derive(Default)]
struct WarningsState {
    /// Restored items that have not been reported yet.
    listed: Vec<String>,
    unlisted: usize,
    recent: VecDeque<String>,
}

#[derive(Clone)]
pub(crate) struct Warnings {
    node: ObjectReference,
    uplink: Uplink,
    state: Arc<Mutex<WarningsState>>,
    pending: Arc<Notify>,
}

impl Warnings {
    pub(crate) fn new(node_name: &str, uplink: Uplink) -> Warnings {
        let [api_version, kind, name, uid] = ["v1", "Node", node_name, node_name].map(|text| Some(text.to_owned()));
        let node = ObjectReference { api_version, kind, name, uid, ..ObjectReference::default() };
        Warnings { node, uplink, state: Arc::default(), pending: Arc::default() }
    }

    /// Logs and emits an event immediately.
    pub(crate) fn warn(&self, reason: &str, message: &str) {
        tracing::warn!(reason, details = message, "warning about the node's network");
        self.uplink.event(&self.node, "Warning", reason, message);
        let recent = &mut self.state().recent;
        if recent.len() == MAX_RECENT_EVENTS {
            recent.pop_front();
        }
        recent.push_back(format!("{reason}: {message}"));
    }

    /// Records items that were restored after another process had removed or changed them.
    pub(crate) fn restored(&self, items: impl IntoIterator<Item = String>) {
        let mut state = self.state();
        for item in items {
            if state.listed.len() == MAX_LISTED_ITEMS {
                state.unlisted += 1;
            } else if !state.listed.contains(&item) {
                state.listed.push(item);
            }
            self.pending.notify_one();
        }
    }

    /// Reports restored items for the lifetime of the network.
    pub(crate) async fn report_repairs(self) {
        loop {
            self.pending.notified().await;
            if let Some(items) = self.take_restored() {
                self.warn("NetworkRepaired", &format!("restored what another program had removed or changed: {items}"));
                tokio::time::sleep(MIN_EVENT_INTERVAL).await;
            }
        }
    }

    pub(crate) fn recent(&self) -> Vec<String> {
        self.state().recent.iter().cloned().collect()
    }

    fn take_restored(&self) -> Option<String> {
        let mut state = self.state();
        let listed = std::mem::take(&mut state.listed).join(", ");
        match std::mem::take(&mut state.unlisted) {
            0 => Some(listed).filter(|listed| !listed.is_empty()),
            more => Some(format!("{listed} and {more} more")),
        }
    }

    fn state(&self) -> MutexGuard<'_, WarningsState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
