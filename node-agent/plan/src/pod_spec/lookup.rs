//! Finds a pod's containers by name, including the init that the agent adds to some pods (`pod/pid_namespace.rs`).

use std::borrow::Cow;

use k8s_openapi::api::core::v1::{Container, PodSpec};
use xebec_model::pod_resources::containers;

use super::ephemeral;

/// The name of the pod's init. It is not a valid container name, so it cannot collide.
pub const INIT: &str = "(init)";

/// Returns the init as a container spec.
pub fn init() -> Container {
    Container { name: INIT.to_owned(), ..Container::default() }
}

/// Returns the container with this name, of any kind, including the pod's init process.
pub fn container_of<'a>(spec: &'a PodSpec, name: &str) -> Option<Cow<'a, Container>> {
    let ordinary = containers(spec).find(|container| container.name == name).map(Cow::Borrowed);
    let others = || ephemeral::containers(spec).chain([init()]);
    ordinary.or_else(|| others().find(|container| container.name == name).map(Cow::Owned))
}
