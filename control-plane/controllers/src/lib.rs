//! What each controller does next.
//!
//! A controller is a plain function from what is to what to do: `reconcile(&World, key, now) -> Outcome`. The [`World`]
//! holds every object of the cluster as one revision shows it, kept true by changes; each change also says which keys
//! it concerns, so nothing is polled and nothing is listed. The control plane's runtime feeds the world, calls
//! [`reconcile`] and carries out the actions.
//!
//! ```text
//!  changes, in revision order ──▶ take_in ──▶ keys ──▶ reconcile ──▶ Outcome { actions, requeue }
//!                                    ▲                                              │
//!                                    └───── the cluster, by way of the registry ◀───┘
//! ```
//!
//! # What a controller may rely on, and must do
//! * The world is one consistent revision of everything: an owner is there before its dependents.
//! * A key is not reconciled again before the world shows what its last outcome wrote. The runtime sees to it.
//! * Actions of one outcome are independent of each other and may run at once; so at most one touches any one object. Those that
//!   are not are one: [`Action::InOrder`].
//! * Every action carries what it relies on (uid, revision), or is harmless when repeated. New objects get names that
//!   follow from what is, never random ones: whoever decides the same creation twice, even a deposed leader beside its
//!   successor, collides on the name instead of making two.
//! * A controller is level-driven: it looks at the world, not at what changed.
//!
//! # Absent on purpose
//! No clock, randomness or IO; no expectations: all state that decisions need is in the cluster.

mod account_secret;
pub mod action;
mod autoscaler;
mod batch;
mod cluster_policy;
mod cluster_role_aggregation;
pub mod controller;
pub mod daemon_set;
mod default_class;
mod definition;
mod deployment;
mod device_claims;
mod diff;
mod disruption;
mod endpoint_slice;
mod endpoints;
mod flow_schema;
mod garbage_collector;
mod gateway;
pub mod ingress;
mod ip_address;
mod name_rules;
mod names;
mod namespace;
mod node_ipam;
mod node_lease;
pub mod node_lifecycle;
pub mod pace;
mod pod_gc;
mod policy_types;
mod replica_set;
mod replication_controller;
pub mod resource;
mod resource_quota;
mod root_ca;
mod service_account;
mod service_cidr;
mod service_lb;
mod share;
mod spec_and_status;
mod stateful_set;
pub mod storage_protection;
pub mod time;
mod volumes;
mod workload;
pub mod world;

pub use action::{Action, EventType, ObjectEvent, Outcome, Precondition, Propagation, Target};
pub use autoscaler::metric_queries;
pub use controller::{Applied, Controller, Key, choose, reconcile, take_in};
pub use resource::{ObjectRef, Resource};
pub use time::Moment;
pub use world::{Entry, ObjectChange, Settings, World};
