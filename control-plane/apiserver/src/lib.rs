//! The Kubernetes API server, without its listener: everything between a parsed HTTP request and the store. It does not
//! depend on the controllers; `xebec-control-plane` assembles it into a master.
//!
//! Each module may use only those on lower lines, except in tests:
//!
//! ```text
//!  fuzzing testing                    entry points for the fuzz targets; fixtures for tests (both behind features)
//!  rest                               the REST front end
//!  aggregation                        aggregated APIs
//!  registry                           the API verbs, implemented once for all kinds
//!  admission                          mutating and validating admission
//!  flow_control audit metrics         API priority and fairness; the audit log; metrics
//!  conversion                         conversion between custom resource versions
//!  authn webhooks                     authentication; webhook clients
//!  authz outbound                     authorization; connections to pods, Services and hosts, and what nodes provide
//!  request                            request attributes (user, path, options)
//!  cache                              the watch cache, with objects and their keys
//!  environment backend blocking       time and randomness; the store as a trait; keeping slow work from delaying requests
//!  encryption                         Secret encryption at rest: the format, the keys and the active key
//! ```

// Modules in layers, lowest first: each uses only earlier groups.

pub mod backend;
pub mod blocking;
pub mod encryption;
pub mod environment;
pub mod request;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

pub mod cache;

pub mod authz;
pub mod outbound;

pub mod authn;
pub mod webhooks;

pub mod audit;
pub mod conversion;
pub mod flow_control;
pub mod metrics;

pub mod admission;

pub mod registry;

pub mod aggregation;

pub mod rest;

#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub mod fuzzing;

mod compat;
