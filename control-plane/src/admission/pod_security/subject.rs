//! What the standards look at: a pod's spec and annotations, wherever it is found.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Capabilities, Container, ContainerPort, Lifecycle, PodSpec, Probe, SecurityContext};
use serde::Deserialize;
use serde_json::Value;
pub(super) use xebec_api::pod::template_pointer;
use xebec_api::pod::{containers, decode_spec};

/// A pod, or the pods that something will make.
#[derive(Clone, Debug)]
pub(super) struct Subject {
    /// Whether it is a pod itself.
    pub(super) is_pod: bool,
    /// Of the pod, or of the template.
    pub(super) annotations: BTreeMap<String, String>,
    /// Its spec.
    pub(super) spec: PodSpec,
}

/// One container of any sort.
#[derive(Clone, Copy)]
pub(super) struct Member<'a> {
    pub(super) name: &'a str,
    pub(super) security: Option<&'a SecurityContext>,
    pub(super) ports: &'a [ContainerPort],
    pub(super) probes: [Option<&'a Probe>; 3],
    pub(super) lifecycle: Option<&'a Lifecycle>,
}

impl Subject {
    /// The pods of an object that has them at this [`template_pointer`]; `None` when it has none.
    pub(super) fn of(object: &Value, pointer: &str) -> Option<Self> {
        Some(Self { is_pod: pointer.is_empty(), ..Self::of_pod(object.pointer(pointer)?)? })
    }

    /// A pod, or a template as if it were one.
    pub(super) fn of_pod(pod: &Value) -> Option<Self> {
        let spec = decode_spec(pod.get("spec")?).ok()?;
        let annotations = pod.pointer("/metadata/annotations").map(BTreeMap::deserialize);
        Some(Self { is_pod: true, annotations: annotations.and_then(Result::ok).unwrap_or_default(), spec })
    }

    /// Whether it runs other images, or more containers, than it did. Nothing else that the standards look at can change in a pod but
    /// annotations, and those say nothing of containers that run.
    pub(super) fn runs_more_than(&self, before: &Self) -> bool {
        let images = |pod: &PodSpec| -> [Vec<Option<String>>; 2] {
            let of = |containers: &[Container]| containers.iter().map(|container| container.image.clone()).collect();
            [of(&pod.containers), of(pod.init_containers.as_deref().unwrap_or_default())]
        };
        let ephemeral = |pod: &PodSpec| -> BTreeMap<String, Option<String>> {
            let containers = pod.ephemeral_containers.iter().flatten();
            containers.map(|container| (container.name.clone(), container.image.clone())).collect()
        };
        let known = ephemeral(&before.spec);
        images(&self.spec) != images(&before.spec)
            || ephemeral(&self.spec).iter().any(|(name, image)| known.get(name) != Some(image))
    }

    /// Whether it is to run on Windows.
    pub(super) fn is_windows(&self) -> bool {
        self.spec.os.as_ref().is_some_and(|os| os.name == "windows")
    }

    /// All containers, ephemeral ones too.
    pub(super) fn members(&self) -> impl Iterator<Item = Member<'_>> {
        let ordinary = containers(&self.spec).map(Member::of);
        let ephemeral = self.spec.ephemeral_containers.iter().flatten().map(|container| Member {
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

impl<'a> Member<'a> {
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

    /// What it adds and drops.
    pub(super) fn capabilities(&self) -> Option<&'a Capabilities> {
        self.security.and_then(|security| security.capabilities.as_ref())
    }
}
