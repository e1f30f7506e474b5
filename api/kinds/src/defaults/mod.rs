//! Defaulting logic shared between kinds.
//!
//! Clients rely on defaults: they read `spec.replicas` or `spec.restartPolicy` without checking that it is set. A
//! default never overrides a value that the client set.

pub mod app_armor;
pub mod autoscaler;
pub mod container;
pub mod definition;
mod fill;
pub mod job;
pub mod limits;
pub mod pod;
pub mod rbac;
pub mod volume;

pub use fill::{FieldDefault, fill};
