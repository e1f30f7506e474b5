//! A pod's lifecycle on its node, as an explicit state machine.
//!
//! ```text
//!            volumes, sandbox        init containers         all containers finished
//! Preparing ─────────────────▶ Initialising ──────▶ Running ─────────────┐
//!     │                             │                  │                 ▼
//!     └────────── deleted, removed, deadline ──────────┴──────────▶ Stopping ──▶ Releasing ──▶ Released ──▶ Forgotten
//! ```
//!
//! [`observed::Observed`] is everything the agent knows about the pod, and [`observed::Observed::record`] applies
//! events to it. [`lifecycle::plan`] returns the actions that are due now and when to plan again. [`status::status`]
//! derives the status that users see. All of it is idempotent: planning twice without a change yields the same actions.

pub mod action;
pub mod conditions;
pub mod containers;
pub mod crashes;
pub mod event;
pub mod image_pull;
pub mod lifecycle;
mod lost_state;
pub mod observed;
pub mod phase;
pub mod pid_namespace;
mod reboot;
pub mod resize;
pub mod shutdown;
pub mod stage;
pub mod status;
pub mod stop;

#[cfg(test)]
mod scenarios;
pub use crate::compat::deprecated_pod_aliases::*;
