//! The input of the Pod Security checks: the spec and annotations of a pod or a pod template.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Capabilities, Container, ContainerPort, Lifecycle, PodSpec, Probe, SecurityContext};
use serde::Deserialize;
use serde_json::Value;
use xebec_model::pod::decode_spec;
pub(super) use xebec_model::pod::template_pointer;
use xebec_model::pod_resources::containers;

/// A pod, or the pod template of a workload.
#[derive(Clone, Debug)]
pub(super) struct PodInfo {
    /// True for a pod, false for a template.
    pub(super) is_pod: bool,
    pub(super) annotations: BTreeMap<String, String>,
    pub(super) spec: PodSpec,
}

/// The security-relevant fields of a regular, init or ephemeral container.
#[derive(Clone, Copy)]
pub(super) struct ContainerInfo<'a> {
    pub(super) name: &'a str,
    pub(super) security: Option<&'a SecurityContext>,
    pub(super) ports: &'a [ContainerPort],
    pub(super) probes: [Option<&'a Probe>; 3],
    pub(super) lifecycle: Option<&'a Lifecycle>,
}

impl PodInfo {
    /// Reads the pod or template at `pointer` (see [`template_pointer`]). Returns `None` if the object has none.
    pub(super) fn of(object: &Value, pointer: &str) -> Option<Self> {
        Some(Self { is_pod: pointer.is_empty(), ..Self::of_pod(object.pointer(pointer)?)? })
    }

    /// Reads a pod, or a template as if it were a pod.
    pub(super) fn of_pod(pod: &Value) -> Option<Self> {
        let spec = decode_spec(pod.get("spec")?).ok()?;
        let annotations = pod.pointer("/metadata/annotations").map(BTreeMap::deserialize);
        Some(Self { is_pod: true, annotations: annotations.and_then(Result::ok).unwrap_or_default(), spec })
    }

    /// Whether images changed or containers were added since `before`. The only other checked field that is mutable in
    /// a pod is its annotations, and those do not affect running containers.
    pub(super) fn has_new_images_or_containers(&self, before: &Self) -> bool {
        let images = |pod: &PodSpec| -> [Vec<Option<String>>; 2] {
            let images_of =
                |containers: &[Container]| containers.iter().map(|container| container.image.clone()).collect();
            [images_of(&pod.containers), images_of(pod.init_containers.as_deref().unwrap_or_default())]
        };
        let ephemeral = |pod: &PodSpec| -> BTreeMap<String, Option<String>> {
            let containers = pod.ephemeral_containers.iter().flatten();
            containers.map(|container| (container.name.clone(), container.image.clone())).collect()
        };
        let previous = ephemeral(&before.spec);
        images(&self.spec) != images(&before.spec)
            || ephemeral(&self.spec).iter().any(|(name, image)| previous.get(name) != Some(image))
    }

    pub(super) fn is_windows(&self) -> bool {
        self.spec.os.as_ref().is_some_and(|os| os.name == "windows")
    }

    /// All containers, including ephemeral ones.
    pub(super) fn all_containers(&self) -> impl Iterator<Item = ContainerInfo<'_>> {
        let ordinary = containers(&self.spec).map(ContainerInfo::of);
        let ephemeral = self.spec.ephemeral_containers.iter().flatten().map(|container| ContainerInfo {
            name: &container.name,
            security: container.security_context.as_ref(),
            ports: container.ports.as_deref().unwrap_or_default(),
            probes: [&container.liveness_probe, &container.readiness_probe, &container.startup_probe]
                .map(Option::as_ref),
            lifecycle: container.lifecycle.as_ref(),
        });
        ordinary.chain(ephemeral)
    }
}

impl<'a> ContainerInfo<'a> {
    fn of(container: &'a Container) -> Self {
        Self {
            name: &container.name,
            security: container.security_context.as_ref(),
            ports: container.ports.as_deref().unwrap_or_default(),
            probes: [&container.liveness_probe, &container.readiness_probe, &container.startup_probe]
                .map(Option::as_ref),
            lifecycle: container.lifecycle.as_ref(),
        }
    }

    pub(super) fn capabilities(&self) -> Option<&'a Capabilities> {
        self.security.and_then(|security| security.capabilities.as_ref())
    }
}
