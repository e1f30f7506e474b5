//! Warning events on the Node about its network.
//!
//! One command of another program can take thousands of routes with it, and a program may undo each repair at once. So what was restored
//! is collected, and reported in one event every few seconds at most.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use k8s_openapi::api::core::v1::ObjectReference;
use tokio::sync::Notify;

use crate::link::Uplink;

/// The least time between two events about repairs.
const PAUSE: Duration = Duration::from_secs(2);
/// How many restored things an event names.
const NAMED: usize = 8;
/// How many events are remembered.
const RECENT: usize = 32;

#[derive(Default)]
struct State {
    /// Restored and not reported yet.
    named: Vec<String>,
    unnamed: usize,
    recent: VecDeque<String>,
}

/// See the module's documentation.
#[derive(Clone)]
pub(super) struct Warnings {
    node: ObjectReference,
    uplink: Uplink,
    state: Arc<Mutex<State>>,
    pending: Arc<Notify>,
}

impl Warnings {
    pub(super) fn new(node_name: &str, uplink: Uplink) -> Warnings {
        let [api_version, kind, name, uid] = ["v1", "Node", node_name, node_name].map(|text| Some(text.to_owned()));
        let node = ObjectReference { api_version, kind, name, uid, ..ObjectReference::default() };
        Warnings { node, uplink, state: Arc::default(), pending: Arc::default() }
    }

    /// Logs and reports an event at once.
    pub(super) fn warn(&self, reason: &str, message: &str) {
        tracing::warn!(reason, details = message, "warning about the node's network");
        self.uplink.event(&self.node, "Warning", reason, message);
        let recent = &mut self.state().recent;
        if recent.len() == RECENT {
            recent.pop_front();
        }
        recent.push_back(format!("{reason}: {message}"));
    }

    /// Notes what was restored after another program had removed or changed it.
    pub(super) fn restored(&self, things: impl IntoIterator<Item = String>) {
        let mut state = self.state();
        for thing in things {
            if state.named.len() == NAMED {
                state.unnamed += 1;
            } else if !state.named.contains(&thing) {
                state.named.push(thing);
            }
            self.pending.notify_one();
        }
    }

    /// Reports what was restored, for as long as the network runs.
    pub(super) async fn report_repairs(self) {
        loop {
            self.pending.notified().await;
            if let Some(things) = self.take_restored() {
                self.warn(
                    "NetworkRepaired",
                    &format!("restored what another program had removed or changed: {things}"),
                );
                tokio::time::sleep(PAUSE).await;
            }
        }
    }

    pub(super) fn recent(&self) -> Vec<String> {
        self.state().recent.iter().cloned().collect()
    }

    fn take_restored(&self) -> Option<String> {
        let mut state = self.state();
        let named = std::mem::take(&mut state.named).join(", ");
        match std::mem::take(&mut state.unnamed) {
            0 => Some(named).filter(|named| !named.is_empty()),
            more => Some(format!("{named} and {more} more")),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
