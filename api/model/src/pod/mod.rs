//! Pod helpers shared by masters and agents.
//!
//! [`PodInfo`] holds the fields that masters need on every pod change. An [`Object`](crate::Object) decodes them once,
//! on first use.

pub mod claims;
mod info;
pub mod mirror;
pub mod outage;
mod phase;
pub mod qos;
pub mod readiness;
pub mod references;
mod template_pointer;
mod validator;

pub use claims::PodClaim;
pub use info::{DEFAULT_SCHEDULER, NamedPort, PodInfo};
use k8s_openapi::api::core::v1::{Pod, PodSpec};
pub use phase::Phase;
pub use references::{Reference, Referent};
use serde::Deserialize;
use serde_json::Value;
pub use template_pointer::template_pointer;
pub use validator::PodValidator;

/// Decodes a JSON pod to its typed form. Crates that called serde directly would each compile the decoders for all pod
/// types again.
pub fn decode(pod: &Value) -> serde_json::Result<Pod> {
    Pod::deserialize(pod)
}

/// Like [`decode`], for the spec alone.
pub fn decode_spec(spec: &Value) -> serde_json::Result<PodSpec> {
    PodSpec::deserialize(spec)
}
