//! The view of an object that its controller decodes.

use serde::Deserialize;
use serde_json::Value;

/// The spec fields that the controller needs, and the complete status.
#[derive(Deserialize)]
pub(crate) struct SpecAndStatus<S> {
    pub(crate) spec: S,
    #[serde(default)]
    pub(crate) status: Value,
}
