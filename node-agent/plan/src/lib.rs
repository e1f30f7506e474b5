//! The decision logic of the node agent.
//!
//! Pure functions map observed and desired state to a list of actions. The node agent observes, calls these functions
//! and executes the actions; it makes no decisions itself. Time, IDs and randomness are arguments. Deliberately absent:
//! containers, files, sockets and clocks.
//!
//! Each module uses only modules in the rows above its own:
//!
//! | Modules | Subject |
//! | --- | --- |
//! | [`unix_millis`], [`wildcard`], [`rate_limit`] | Time, glob patterns and bandwidth limits |
//! | [`pod_spec`], [`network`] | A pod's containers and restart policies; addresses, Services, policies and DNS |
//! | [`desired`] | A pod and the objects that it references |
//! | [`resources`], [`sandbox`] | CPUs, memory, devices and eviction; what a pod's containers share |
//! | [`container`], [`plugins`] | A container's configuration; plugin registration |
//! | [`images`], [`storage`] | Image pulls and garbage collection; volumes |
//! | [`pod`] | The pod lifecycle |
//! | [`node`] | Admission, static pods, master selection, shutdown and uninstallation |

// Modules in layers, lowest first: each uses only earlier groups.

pub mod rate_limit;
pub mod unix_millis;
pub mod wildcard;

pub mod network;
pub mod pod_spec;

pub mod desired;

pub mod resources;
pub mod sandbox;

pub mod container;
pub mod plugins;

pub mod images;
pub mod storage;

pub mod pod;

pub mod node;

mod compat;

#[doc(hidden)]
pub use compat::*;
