//! The model of an incoming request: its user, target, options, warnings and audit annotations.
//!
//! All code that serves requests depends on these types; they do not depend on it.

mod annotations;
mod class;
mod delete_options;
mod info;
mod line;
mod metric_labels;
pub(crate) mod options;
pub(crate) mod path;
pub mod query;
mod remote_address;
mod revocable;
mod stalled;
mod target;
pub mod user;
mod warnings;

pub(crate) use annotations::truncated;
pub use annotations::{Annotations, MAX_AUDIT_VALUE_BYTES};
pub use class::RequestClass;
pub use class::classify;
pub use info::RequestInfo;
pub use line::RequestLine;
pub(crate) use line::{verb_of_api, verb_of_path};
pub use metric_labels::RequestMetricLabels;
pub use options::{
    DeleteOptions, FieldValidation, Freshness, ListOptions, Patch, Preconditions, Propagation, WatchFrom, WatchOptions,
    WriteOptions,
};
pub(crate) use path::percent_decode;
pub use remote_address::RemoteAddress;
pub use revocable::RevocableAccess;
pub use stalled::{STALLED_AFTER, Stall, StalledWrites};
pub use target::MAX_WRITE_DURATION;
pub use target::{RequestContext, Scope, Target};
pub use user::User;
pub use warnings::Warnings;
