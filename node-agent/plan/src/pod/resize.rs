//! The resources allocated to a pod's containers, and in-place resizing.
//!
//! ```text
//! requested (spec) ──does it fit?──▶ granted ──update, or restart──▶ in use
//!                      │                        │
//!                      └ PodResizePending       └ PodResizeInProgress
//! ```
//!
//! The containers of a pod are resized together or not at all. A container always starts with the granted resources,
//! not the requested ones.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Container, PodSpec, ResourceRequirements};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use serde::{Deserialize, Serialize};
use xebec_model::pod_resources::containers;

use super::event::Problem;
use super::observed::{Failure, Observed, Running};
use super::stage::{PodStage, stage};
use crate::desired::Desired;
use crate::pod_spec::restart::{BackOff, retry_delay};
use crate::resources::allocation::{NodeAllocations, ResizeRejection};
use crate::resources::requests::Requests;
use crate::resources::{CgroupLimits, limits, whole_units};
use crate::unix_millis::UnixMillis;

/// The granted and in-use resources of a pod's containers, by container name.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Allocation {
    granted: BTreeMap<String, ResourceRequirements>,
    in_use: BTreeMap<String, InUse>,
    /// Why the requested resources are not granted.
    refusal: Option<ResizeRejection>,
    /// Why the granted resources could not be applied.
    failure: Option<Failure>,
}

/// The resources that a container instance runs with.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct InUse {
    id: String,
    resources: ResourceRequirements,
}

/// What a running container needs to get its granted resources.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResizeStep {
    /// Nothing: it already has them.
    Done,
    /// An in-place update, no earlier than this time.
    Update(UnixMillis),
    /// A restart, as its `resizePolicy` requires.
    Restart,
}

impl Observed {
    /// Grants the pod's requests if they fit on the node. Returns whether resources were freed for other pods.
    pub fn update_allocation(
        &mut self,
        desired: &Desired,
        node_allocations: &mut NodeAllocations,
        now: UnixMillis,
    ) -> bool {
        let uid = desired.pod.metadata.uid.as_deref().unwrap_or_default();
        if matches!(stage(desired, self, now), PodStage::Releasing | PodStage::Released | PodStage::Forgotten) {
            self.allocation.refusal = None;
            return node_allocations.set(uid, None);
        }
        let spec = desired.spec();
        if self.allocation.granted.is_empty() {
            self.allocation.granted = requested(spec);
        }
        self.record_instances();
        if self.allocation.matches_spec(spec) {
            self.allocation.refusal = None;
        } else {
            match self.check_resize(uid, spec, node_allocations) {
                Ok(()) => self.grant(spec),
                Err(rejection) => self.allocation.refusal = Some(rejection),
            }
        }
        node_allocations.set(uid, Some(self.allocated(spec)))
    }

    fn check_resize(
        &self,
        uid: &str,
        spec: &PodSpec,
        node_allocations: &NodeAllocations,
    ) -> Result<(), ResizeRejection> {
        let shares = |resources: Option<&ResourceRequirements>| {
            cgroup_limits(&resources.cloned().unwrap_or_default()).cpu_shares
        };
        let granted = |container: &Container| shares(self.allocation.granted.get(&container.name));
        if node_allocations.pins_cpus(spec)
            && containers(spec).any(|container| granted(container) != shares(container.resources.as_ref()))
        {
            let message = "cpu: a Guaranteed pod cannot be resized in place with the static CPU manager policy";
            return Err(ResizeRejection::Infeasible(message.to_owned()));
        }
        let requests = Requests::from_spec(spec);
        if node_allocations.pins_memory(spec) && requests.memory_bytes != self.allocated(spec).memory_bytes {
            let message = "memory: a Guaranteed pod cannot be resized in place with the static memory manager policy";
            return Err(ResizeRejection::Infeasible(message.to_owned()));
        }
        node_allocations.check_resize(uid, requests)
    }

    /// Returns the resources allocated to the pod.
    pub fn allocated(&self, spec: &PodSpec) -> Requests {
        Requests::of(spec, |container| self.allocation.granted.get(&container.name))
    }

    /// Returns the resources that the pod holds for certain: the minimum of requested and allocated, because if they
    /// differ, one of them is about to change.
    pub fn held(&self, spec: &PodSpec) -> Requests {
        let requested = Requests::from_spec(spec);
        if self.allocation.granted.is_empty() { requested } else { requested.min_each(self.allocated(spec)) }
    }

    /// Records new instances, which were started with the resources granted at the time.
    fn record_instances(&mut self) {
        let Allocation { granted, in_use, .. } = &mut self.allocation;
        for (name, record) in &self.containers {
            let Some(running) = record.running() else { continue };
            if in_use.get(name).is_none_or(|known| known.id != running.id) {
                let resources = granted.get(name).cloned().unwrap_or_default();
                in_use.insert(name.clone(), InUse { id: running.id.clone(), resources });
            }
        }
    }

    fn grant(&mut self, spec: &PodSpec) {
        let desired_resources = requested(spec);
        for (name, record) in &mut self.containers {
            if self.allocation.granted.get(name) != desired_resources.get(name) {
                // A container that crashed for lack of resources may succeed now.
                record.back_off = BackOff::default();
            }
        }
        let containers = &self.containers;
        // Containers that have already exited were not stopped for this resize.
        self.allocation.in_use.retain(|name, _| containers.get(name).is_some_and(|record| record.running().is_some()));
        self.allocation.granted = desired_resources;
        (self.allocation.refusal, self.allocation.failure) = (None, None);
    }

    /// Returns what a running container needs to get its granted resources.
    pub fn resize(&self, container: &Container, running: &Running) -> ResizeStep {
        let Some((before, after)) = self.allocation.change(container, &running.id) else { return ResizeStep::Done };
        if needs_restart(container, before, after) {
            return ResizeStep::Restart;
        }
        ResizeStep::Update(self.allocation.failure.as_ref().map_or(UnixMillis(0), |failure| failure.retry_at))
    }

    /// Whether the latest instance exited only to be replaced by one with other resources or another image.
    pub fn is_replaced(&self, container: &Container) -> bool {
        self.container(&container.name).makes_place || self.exited_for_resize(container)
    }

    fn exited_for_resize(&self, container: &Container) -> bool {
        let exit = self.container(&container.name).exit();
        let change = exit.and_then(|exit| self.allocation.change(container, &exit.id));
        change.is_some_and(|(before, after)| needs_restart(container, before, after))
    }

    /// Records the outcome of applying the granted resources to a running container.
    pub(super) fn resized(&mut self, name: &str, outcome: Result<(), Problem>, now: UnixMillis) {
        let Allocation { granted, in_use, failure, .. } = &mut self.allocation;
        match outcome {
            Ok(()) => {
                *failure = None;
                if let (Some(granted), Some(in_use)) = (granted.get(name), in_use.get_mut(name)) {
                    in_use.resources = granted.clone();
                }
            }
            Err(Problem { reason, message }) => {
                let count = failure.as_ref().map_or(1, |before| before.count + 1);
                *failure = Some(Failure { reason, message, count, retry_at: now.after(retry_delay(count)) });
            }
        }
    }
}

impl Allocation {
    /// Returns the pod with its granted resources in place of the requested ones, or `None` if they are the same.
    pub fn applied_to(&self, desired: &Desired) -> Option<Desired> {
        if self.granted.is_empty() || self.matches_spec(desired.spec()) {
            return None;
        }
        let mut desired = desired.clone();
        let spec = desired.pod.spec.as_mut()?;
        for container in spec.init_containers.iter_mut().flatten().chain(&mut spec.containers) {
            container.resources = self.granted.get(&container.name).cloned();
        }
        Some(desired)
    }

    /// Returns why the pod's requests are not granted.
    pub fn rejection(&self) -> Option<&ResizeRejection> {
        self.refusal.as_ref()
    }

    /// Returns a container's granted requests, for its status.
    pub(super) fn granted_requests(&self, name: &str) -> Option<BTreeMap<String, Quantity>> {
        self.granted.get(name)?.requests.clone()
    }

    /// Returns the resources that a container runs with, or would start with.
    pub(super) fn resources(&self, name: &str, running: Option<&Running>) -> Option<ResourceRequirements> {
        let in_use = self.in_use.get(name).filter(|known| running.is_some_and(|running| running.id == known.id));
        in_use.map(|known| &known.resources).or_else(|| self.granted.get(name)).cloned()
    }

    fn matches_spec(&self, spec: &PodSpec) -> bool {
        let same = |container: &Container| match (self.granted.get(&container.name), &container.resources) {
            (Some(granted), Some(requested)) => granted == requested,
            (Some(granted), None) => *granted == ResourceRequirements::default(),
            (None, _) => false,
        };
        containers(spec).all(same)
    }

    /// Returns an instance's current and granted resources, if they differ.
    fn change(&self, container: &Container, id: &str) -> Option<(&ResourceRequirements, &ResourceRequirements)> {
        let before = &self.in_use.get(&container.name).filter(|known| known.id == id)?.resources;
        let after = self.granted.get(&container.name)?;
        (before != after).then_some((before, after))
    }
}

/// Returns the type, reason and message of the resize conditions while a resize is pending or in progress.
pub(super) fn conditions(spec: &PodSpec, observed: &Observed) -> Vec<(&'static str, &'static str, String)> {
    let pending = observed.allocation.refusal.iter().map(|rejection| match rejection {
        ResizeRejection::Deferred(message) => ("PodResizePending", "Deferred", message.clone()),
        ResizeRejection::Infeasible(message) => ("PodResizePending", "Infeasible", message.clone()),
    });
    let resizing = |container: &Container| {
        let record = observed.container(&container.name);
        record.running().is_some_and(|running| observed.resize(container, running) != ResizeStep::Done)
            || observed.exited_for_resize(container)
    };
    let in_progress = containers(spec).any(resizing).then(|| match &observed.allocation.failure {
        Some(failure) => ("PodResizeInProgress", "Error", failure.message.clone()),
        None => ("PodResizeInProgress", "", String::new()),
    });
    pending.chain(in_progress).collect()
}

fn requested(spec: &PodSpec) -> BTreeMap<String, ResourceRequirements> {
    containers(spec)
        .map(|container| (container.name.clone(), container.resources.clone().unwrap_or_default()))
        .collect()
}

/// Whether a resource whose `resizePolicy` is `RestartContainer` has changed.
fn needs_restart(container: &Container, before: &ResourceRequirements, after: &ResourceRequirements) -> bool {
    let memory = |resources: &ResourceRequirements| resources.requests.as_ref()?.get("memory").map(whole_units);
    let is_same_request = memory(before) == memory(after);
    let (before, after) = (cgroup_limits(before), cgroup_limits(after));
    let changed = |resource: &str| match resource {
        "memory" => before.memory_bytes != after.memory_bytes || !is_same_request,
        _ => (before.cpu_shares, before.cpu_quota_us) != (after.cpu_shares, after.cpu_quota_us),
    };
    let mut policies = container.resize_policy.iter().flatten();
    policies.any(|policy| policy.restart_policy == "RestartContainer" && changed(&policy.resource_name))
}

fn cgroup_limits(resources: &ResourceRequirements) -> CgroupLimits {
    limits(&Container { resources: Some(resources.clone()), ..Container::default() })
}
