//! The context of one write, which every step of the pipeline and of admission receives.

use serde_json::Value;

use crate::request::{RequestContext, Target, WriteOptions};

/// The context of a write in the pipeline.
pub(super) struct WriteContext<'a> {
    pub(super) cx: &'a RequestContext,
    pub(super) target: &'a Target,
    pub(super) options: &'a WriteOptions,
    /// The stored object, including `resourceVersion`. `None` for a create.
    pub(super) old: Option<&'a Value>,
    /// The stored object in the version of the request, if available.
    pub(super) old_in_request_version: Option<&'a Value>,
    pub(super) ownership: ManagedFieldsOperation,
}

/// How a write acquires field ownership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ManagedFieldsOperation {
    /// The manager owns the fields that it changes.
    Update,
    /// A server-side apply, which has already computed ownership.
    Apply,
}
