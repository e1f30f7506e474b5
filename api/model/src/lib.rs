//! The Kubernetes object model.
//!
//! This crate holds what every component needs to know about objects: their representation ([`Object`]), the names of
//! the built-in kinds ([`kinds`]), selectors, API errors ([`Status`]), and helpers for pods, nodes, Services and
//! volumes. It is pure: no clock, randomness or I/O. Callers pass the time in.
//!
//! Defaults, validation and schemas are in `xebec-kinds`, which implements [`pod::PodValidator`] and
//! [`catalogue::KindCatalogue`].

// Modules in layers, lowest first: each uses only earlier groups.

pub mod field;
pub mod kinds;
pub mod names;
pub mod quantity;
mod release;
pub mod settings;
pub mod value;

pub mod cel;
pub mod devices;
pub mod meta;
pub mod pod_resources;
pub mod status;

pub mod certificates;
pub mod encoding;
pub mod networking;
pub mod selectors;

pub mod fit;
pub mod workloads;

pub mod catalogue;
pub mod pod;
pub mod storage;

pub mod node;
pub mod quota;

pub mod object;

pub mod cluster_policy;
pub mod provisioning;

mod compat;

pub use field::{FieldError, FieldErrorKind, FieldErrors, FieldPath};
pub use kinds::{KindDescriptor, Scope, Subresource, Verb};
pub use meta::string_map::StringMap;
pub use meta::{Meta, OwnerRef};
pub use object::{Object, ObjectError, SpecOf};
pub use quantity::Quantity;
pub use release::{GIT_VERSION, architecture, release};
pub use selectors::LabelSelector;
pub use status::{Cause, Details, Reason, Status};
