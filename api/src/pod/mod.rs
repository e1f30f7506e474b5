//! What is true of every pod, said once for masters and agents.
//!
//! [`PodFacts`] is what masters ask of a pod at each of its changes. An [`Object`](crate::Object) reads it once, for whoever asks first.

pub mod claims;
mod facts;
pub mod mirror;
mod phase;
pub mod readiness;
pub mod references;
mod template_pointer;

use k8s_openapi::api::core::v1::{Container, Pod, PodSpec};
use serde::Deserialize;
use serde_json::Value;

use crate::value::list;

pub use claims::PodClaim;
pub use facts::{DEFAULT_SCHEDULER, NamedPort, PodFacts};
pub use phase::Phase;
pub use references::{Reference, Referent};
pub use template_pointer::template_pointer;

/// A pod that is read as JSON, as its type. A crate that called serde for it would compile the decoders of all its parts once more.
pub fn decode(pod: &Value) -> serde_json::Result<Pod> {
    Pod::deserialize(pod)
}

/// The same for its spec alone.
pub fn decode_spec(spec: &Value) -> serde_json::Result<PodSpec> {
    PodSpec::deserialize(spec)
}

/// A pod's containers, those that prepare it first. Ephemeral ones are of another kind.
pub fn containers(spec: &PodSpec) -> impl Iterator<Item = &Container> {
    spec.init_containers.iter().flatten().chain(&spec.containers)
}

/// Those of a pod that is read as JSON, its main ones first.
pub fn containers_in(pod: &Value) -> impl Iterator<Item = &Value> {
    list(pod, "/spec/containers").iter().chain(list(pod, "/spec/initContainers"))
}
