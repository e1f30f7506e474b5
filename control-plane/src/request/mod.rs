//! A request as it comes in: who makes it, what it is about, how it is to be done, and what is noted on its way.
//!
//! Everything that serves requests reads these; they know nothing of what serves them.

mod annotations;
mod class;
mod classified;
mod info;
mod line;
pub(crate) mod options;
pub(crate) mod path;
pub(crate) mod query;
mod remote_address;
mod stalled;
mod target;
pub mod user;
mod warnings;

pub(crate) use annotations::shortened;
pub use annotations::{Annotations, LONGEST};
pub use class::Class;
pub(crate) use class::classify;
pub use classified::Classified;
pub use info::RequestInfo;
pub use line::RequestLine;
pub(crate) use line::{verb_of_api, verb_of_path};
pub use options::{
    DeleteOptions, FieldValidation, Freshness, ListOptions, Patch, Preconditions, Propagation, WatchFrom, WatchOptions,
    WriteOptions,
};
pub(crate) use path::percent_decode;
pub use remote_address::RemoteAddress;
pub(crate) use stalled::{STALLED_AFTER, StalledWrites};
pub(crate) use target::LONGEST_WRITE;
pub use target::{RequestContext, Scope, Target};
pub use user::User;
pub use warnings::Warnings;
