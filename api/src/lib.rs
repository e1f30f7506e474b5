//! Xebec's Kubernetes API in one crate, for users outside this workspace.
//!
//! The code is in [`xebec_model`] (objects, selectors and API errors), [`xebec_kinds`] (defaults, validation, patches
//! and tables), [`xebec_gateway`], [`xebec_corefile`] and [`xebec_scheduler::profiles`]. It is pure: no clock,
//! randomness or I/O. Callers pass the time in.
//!
//! Architecture invariant: no crate of the workspace depends on this one.
//!
//! ```text
//!  bytes ──decode──▶ Value ──schema::check──▶ Value ──Kind::default──▶ Value ──Kind::validate──▶ Object ──▶ bytes
//!                                              ▲                                                    │
//!                                              └──────────────── patch ◀────────────────────────────┘
//! ```

pub mod assembled;

mod compat;

#[doc(hidden)]
pub use compat::*;
pub use xebec_kinds::kinds::kinds;
pub use xebec_kinds::{Catalogue, FieldSelector, Kind, Strategy, find, find_kind, resolve};
pub use xebec_model::{
    Cause, Details, FieldError, FieldErrorKind, FieldErrors, FieldPath, GIT_VERSION, LabelSelector, Meta, Object,
    ObjectError, OwnerRef, Quantity, Reason, Scope, SpecOf, Status, StringMap, Subresource, Verb, architecture,
    release,
};
