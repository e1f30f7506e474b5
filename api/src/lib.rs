//! Kubernetes objects and what is true of them.
//!
//! This crate holds everything about objects that needs no cluster to decide: how an object is kept ([`Object`]), which
//! kinds there are ([`mod@kinds`]), what they default to and allow, how a client may select, patch and print them, and how
//! a refusal reads ([`Status`]). It is pure: no clock, no randomness, no IO. Whoever needs the time passes it in.
//!
//! Architecture invariant: nothing here knows keys of the store, requests, users or connections. A kind is a row in the
//! kind table; there is no handler per kind anywhere.
//!
//! ```text
//!  bytes ──decode──▶ Value ──schema::check──▶ Value ──Kind::default──▶ Value ──Kind::validate──▶ Object ──▶ bytes
//!                                              ▲                                                    │
//!                                              └──────────────── patch ◀────────────────────────────┘
//! ```

pub mod acme;
pub mod addresses;
pub mod advice;
pub mod amounts;
pub mod apply;
pub mod cel;
pub mod cluster_policy;
pub mod conditions;
pub mod corefile;
pub mod cron;
pub mod custom;
pub mod decode;
pub mod defaults;
pub mod device_claim;
pub mod devices;
pub mod endpoint_slice;
pub mod family;
pub mod field;
pub mod fit;
pub mod fnv;
pub mod gateway;
pub mod hosts;
pub mod indexes;
pub mod ingress_class;
pub mod kinds;
pub mod manifest;
pub mod meta;
pub mod names;
pub mod network_settings;
pub mod node;
pub mod object;
pub mod openapi;
pub mod patch;
pub mod pem;
pub mod pod;
pub mod pod_certificate;
pub mod protobuf;
pub mod qos;
pub mod quantity;
pub mod quota;
mod release;
pub mod reserved_ports;

pub mod scale;
pub mod scheduler_profiles;
pub mod schema;
pub mod security_settings;
pub mod selectors;
pub mod service;
pub mod service_cidr;
pub mod status;
pub mod storage;
pub mod string_map;
pub mod table;
pub mod text;
pub mod trust_bundle;
pub mod validation;
pub mod value;
mod walk;
pub mod yaml;

pub use field::{FieldError, FieldErrorKind, FieldErrors, FieldPath};
pub use kinds::{Catalogue, Kind, Scope, Strategy, Subresource, Verb, find, find_kind, kinds, resolve};
pub use meta::{Meta, OwnerRef};
pub use object::{Object, ObjectError, SpecOf};
pub use quantity::Quantity;
pub use release::{GIT_VERSION, architecture, release};
pub use selectors::{FieldSelector, LabelSelector};
pub use status::{Cause, Details, Reason, Status};
pub use string_map::StringMap;
