//! The API server's per-kind logic: defaults, validation, patches, tables and OpenAPI.
//!
//! A [`Kind`] is a row in the kind table ([`mod@kinds`]). It names the kind's [`defaults`], [`validation`] and table
//! [`columns`]; a [`Catalogue`] adds rows for [`custom`] resources. [`patch`], [`apply`], [`protobuf`] and [`openapi`]
//! work on any kind through its [`schema`]. The crate is pure: no clock, randomness or I/O.
//!
//! Architecture invariant: this crate knows nothing about store keys, requests, users or connections. A kind is a row
//! in the kind table; there are no per-kind handlers.
//!
//! ```text
//!  bytes ──decode──▶ Value ──schema::check──▶ Value ──Kind::default──▶ Value ──Kind::validate──▶ Object ──▶ bytes
//!                                              ▲                                                    │
//!                                              └──────────────── patch ◀────────────────────────────┘
//! ```

// Modules in layers, lowest first: each uses only earlier groups.

pub mod schema;
mod walk;

pub mod checks;
pub mod custom;
pub mod defaults;
pub mod protobuf;

pub mod columns;

pub mod kind;

pub mod apply;
mod field_selector;
pub mod patch;
pub mod scale;
pub mod table;
pub mod warnings;

pub mod admission;

pub mod validation;

pub mod kinds;

pub mod catalogue;
pub mod openapi;
mod pod_validator;

mod compat;

pub use catalogue::Catalogue;
pub use field_selector::FieldSelector;
pub use kind::{Kind, Strategy};
pub use kinds::{find, find_kind, kinds, resolve};
pub use pod_validator::ApiPodValidator;
