//! The decision logic of all controllers.
//!
//! A controller is a pure function from cluster state to actions: `reconcile(&ClusterState, key, now) -> Outcome`.
//! [`ClusterState`] holds every object in the cluster at one revision and is updated from the change stream. Each
//! change also yields the keys that it affects, so nothing is polled or listed. The control plane's runtime applies the
//! changes, calls [`reconcile`] and executes the actions.
//!
//! ```text
//!  changes, in revision order ──▶ state ──▶ keys ──▶ reconcile ──▶ Outcome { actions, requeue }
//!               ▲                                                     │
//!               └──────────── writes through the registry ◀───────────┘
//! ```
//!
//! # Layout
//! Each layer uses only those before it.
//! 1. What all controllers work with: [`resource`], [`time`], [`key`], [`action`], then [`state`], and helpers for
//!    names, patches and percentages.
//! 2. The controllers, by area: [`workloads`], [`network`], [`nodes`], [`storage`], `policy`, `auth`, `deletion`,
//!    `device_claims` and `default_class`.
//! 3. [`dispatch`]: the list of all controllers.
//!
//! # Guarantees and rules for controllers
//! * The state is one consistent revision of all objects: an owner appears before its dependents.
//! * The runtime does not reconcile a key again until the state reflects the writes of its last outcome.
//! * The actions of one outcome are independent and may run concurrently, so at most one may touch a given object.
//!   Dependent actions are wrapped in a single [`Action::InOrder`].
//! * Every action carries its preconditions (UID, revision) or is idempotent. Names of new objects are derived from the
//!   state and are never random. If the same creation is decided twice, even by a deposed leader and its successor, the
//!   names collide and no duplicate is created.
//! * Controllers are level-triggered: they look at the current state, not at what changed.
//!
//! # Deliberately absent
//! There is no clock, randomness or I/O, and no expectations mechanism: all state that decisions need is in the
//! cluster.

// Modules in layers, lowest first: each uses only earlier groups.

mod diff;
mod int_or_percent;
mod names;
pub mod resource;
pub mod time;

pub mod action;
pub mod key;

pub mod state;

mod auth;
mod deletion;
mod device_claims;
pub mod network;
mod policy;
pub mod workloads;

mod default_class;
pub mod nodes;

pub mod storage;

pub mod dispatch;

mod compat;

pub use action::{Action, EventType, ObjectEvent, Outcome, Precondition, Propagation, Target};
#[doc(hidden)]
pub use compat::*;
pub use dispatch::{Applied, apply_change, reconcile, update_settings};
pub use key::{Controller, Key};
pub use network::service_lb::API_ADDRESS_ANNOTATION;
pub use resource::{ObjectRef, Resource};
pub use state::{ClusterState, Entry, ObjectChange, Settings};
pub use time::ClockReading;
pub use workloads::autoscaler::metric_queries;
