//! Runs complete test clusters on one machine: every host is a network namespace, and all processes and containers are real.
//!
//! This library builds the clusters; `tests/cluster` runs scenarios on them, and `cargo xtask up` starts one as a demo.
//! It treats the product as a black box: a binary with flags, a kubeconfig and two ports. It depends on no product
//! crate, so nothing here can bypass the API.
//!
//! ```text
//!   machine ── veth ──┐
//!                     │    bridge, in its own namespace
//!   m1 m2 m3 w1 w2 ───┘    each host: a network namespace with its own address, default route,
//!                          data directory, containerd and cgroup root
//! ```
//!
//! | modules | purpose |
//! | --- | --- |
//! | [`artifacts`], [`binaries`], [`clients`], [`images`] | build Xebec, third-party binaries and container images |
//! | [`hosts`], [`plans`], [`systemd`], [`cleanup`] | simulate hosts, run processes on them, and remove them |
//! | [`cluster`], [`shop`], [`fakes`] | run a cluster, the sample application and external servers |
//! | [`cli`], [`rest`], [`http`], [`load`] | send requests |
//! | [`applications`], [`churn`], [`conformance`], [`upgrade`] | the long test suites that `cargo xtask` runs |
//!
//! Everything is synchronous: a test waits for one thing at a time, with a deadline.

// Modules in layers, lowest first: each uses only earlier groups.

pub mod cli;
pub mod command;
pub mod containers;
pub mod crd;
pub mod http;
pub mod mask;
pub mod rest;

pub mod artifacts;
pub mod conda;
pub mod hosts;
pub mod images;

pub mod cleanup;
pub mod fakes;
pub mod plans;
pub mod shop;
pub mod systemd;

pub mod cluster;

pub mod clients;
pub mod load;

pub mod binaries;
pub mod churn;

pub mod conformance;
pub mod console;
pub mod upgrade;

pub mod applications;

mod compat;

#[doc(hidden)]
pub use compat::*;
pub use xebec_test_support::{machine, skip, wait};
