//! The state of a pod during a graceful node shutdown, whose order and timing are decided in `node/shutdown.rs`.

use serde::{Deserialize, Serialize};

use crate::unix_millis::UnixMillis;

/// A pod's progress in a node shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ShutdownState {
    /// The pod no longer receives traffic.
    Begun,
    /// The pod is terminating and is killed at this time.
    Due(UnixMillis),
    /// The pod arrived while the node was already shutting down.
    Refused,
}

impl ShutdownState {
    /// Returns the status reason and message for a pod that the shutdown terminated or rejected.
    pub fn reason(self) -> Option<(&'static str, &'static str)> {
        match self {
            ShutdownState::Begun => None,
            ShutdownState::Due(_) => Some(("Terminated", "Pod was terminated in response to imminent node shutdown.")),
            ShutdownState::Refused => Some(("NodeShutdown", "Pod was rejected as the node is shutting down.")),
        }
    }
}
