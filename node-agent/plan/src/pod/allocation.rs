//! What the containers of a pod may use, and how a change of it comes about while they run.
//!
//! ```text
//! asked for (spec) ──is there room?──▶ granted ──update, or restart──▶ in use
//!                      │                          │
//!                      └ PodResizePending         └ PodResizeInProgress
//! ```
//!
//! The containers of a pod change together or not at all. Whatever is started gets what is granted, not what is asked for.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Container, PodSpec, ResourceRequirements};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use serde::{Deserialize, Serialize};
use xebec_api::pod::containers;

use super::action::Desired;
use super::event::Problem;
use super::observed::{Failure, Observed, Running};
use super::stage::{Stage, stage};
use crate::moment::Moment;
use crate::promises::{Promises, Refusal, Requests};
use crate::resources::{Limits, limits, whole};
use crate::restart::{BackOff, retry_delay};

/// The amounts of a pod's containers, by the containers' names.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Allocation {
    granted: BTreeMap<String, ResourceRequirements>,
    in_use: BTreeMap<String, InUse>,
    /// Why what is asked for is not granted.
    refusal: Option<Refusal>,
    /// Why what is granted could not be put to use.
    failure: Option<Failure>,
}

/// What an instance of a container runs with.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct InUse {
    id: String,
    resources: ResourceRequirements,
}

/// What a running container needs to get what it was granted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resize {
    /// It has it.
    Done,
    /// New limits, not before that moment.
    Update(Moment),
    /// A new instance: its `resizePolicy` says so.
    Restart,
}

impl Observed {
    /// Grants what the pod asks for if the node has it. Whether other pods may have more now.
    pub fn settle(&mut self, desired: &Desired, promises: &mut Promises, now: Moment) -> bool {
        let uid = desired.pod.metadata.uid.as_deref().unwrap_or_default();
        if matches!(stage(desired, self, now), Stage::Releasing | Stage::Released | Stage::Forgotten) {
            self.allocation.refusal = None;
            return promises.note(uid, None);
        }
        let spec = desired.spec();
        if self.allocation.granted.is_empty() {
            self.allocation.granted = asked(spec);
        }
        self.note_instances();
        if self.allocation.is_as_asked(spec) {
            self.allocation.refusal = None;
        } else {
            match self.consider(uid, spec, promises) {
                Ok(()) => self.grant(spec),
                Err(refusal) => self.allocation.refusal = Some(refusal),
            }
        }
        promises.note(uid, Some(self.promised(spec)))
    }

    fn consider(&self, uid: &str, spec: &PodSpec, promises: &Promises) -> Result<(), Refusal> {
        let shares = |has: Option<&ResourceRequirements>| kernel(&has.cloned().unwrap_or_default()).cpu_shares;
        let granted = |container: &Container| shares(self.allocation.granted.get(&container.name));
        if promises.keeps_cpus(spec) && containers(spec).any(|one| granted(one) != shares(one.resources.as_ref())) {
            let why = "cpu: the CPU manager's static policy lets no pod of class Guaranteed change it while it runs";
            return Err(Refusal::Infeasible(why.to_owned()));
        }
        let wanted = Requests::asked(spec);
        if promises.keeps_memory(spec) && wanted.memory_bytes != self.promised(spec).memory_bytes {
            let why =
                "memory: the memory manager's static policy lets no pod of class Guaranteed change it while it runs";
            return Err(Refusal::Infeasible(why.to_owned()));
        }
        promises.consider(uid, wanted)
    }

    /// What the pod was promised of its node.
    pub fn promised(&self, spec: &PodSpec) -> Requests {
        Requests::of(spec, |container| self.allocation.granted.get(&container.name))
    }

    /// What the pod has of its node for certain. Where it asks for something else than it was promised, one of the two is about to change.
    pub fn holds(&self, spec: &PodSpec) -> Requests {
        let asked = Requests::asked(spec);
        if self.allocation.granted.is_empty() { asked } else { asked.least(self.promised(spec)) }
    }

    /// An instance that is new was started with what was granted by then.
    fn note_instances(&mut self) {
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
        let wanted = asked(spec);
        for (name, record) in &mut self.containers {
            if self.allocation.granted.get(name) != wanted.get(name) {
                // What ended for want of these may do better now.
                record.back_off = BackOff::default();
            }
        }
        let containers = &self.containers;
        // What has ended already was not ended for this.
        self.allocation.in_use.retain(|name, _| containers.get(name).is_some_and(|record| record.running().is_some()));
        self.allocation.granted = wanted;
        (self.allocation.refusal, self.allocation.failure) = (None, None);
    }

    /// What a running container needs.
    pub fn resize(&self, container: &Container, running: &Running) -> Resize {
        let Some((before, after)) = self.allocation.change(container, &running.id) else { return Resize::Done };
        if needs_restart(container, before, after) {
            return Resize::Restart;
        }
        Resize::Update(self.allocation.failure.as_ref().map_or(Moment(0), |failure| failure.retry_at))
    }

    /// Whether the newest instance has ended only to make place for one with other amounts or another image.
    pub fn is_replaced(&self, container: &Container) -> bool {
        self.container(&container.name).makes_place || self.is_resized_anew(container)
    }

    fn is_resized_anew(&self, container: &Container) -> bool {
        let exit = self.container(&container.name).exit();
        let change = exit.and_then(|exit| self.allocation.change(container, &exit.id));
        change.is_some_and(|(before, after)| needs_restart(container, before, after))
    }

    /// A running container was given what it was granted, or could not be.
    pub(super) fn resized(&mut self, name: &str, outcome: Result<(), Problem>, now: Moment) {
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
    /// The pod with what it was granted in place of what it asks for; `None` if that is the same.
    pub fn applied_to(&self, desired: &Desired) -> Option<Desired> {
        if self.granted.is_empty() || self.is_as_asked(desired.spec()) {
            return None;
        }
        let mut desired = desired.clone();
        let spec = desired.pod.spec.as_mut()?;
        for container in spec.init_containers.iter_mut().flatten().chain(&mut spec.containers) {
            container.resources = self.granted.get(&container.name).cloned();
        }
        Some(desired)
    }

    /// Why the pod does not get what it asks for.
    pub fn refusal(&self) -> Option<&Refusal> {
        self.refusal.as_ref()
    }

    /// What a container was granted of its requests, as its status says it.
    pub(super) fn granted_requests(&self, name: &str) -> Option<BTreeMap<String, Quantity>> {
        self.granted.get(name)?.requests.clone()
    }

    /// What a container runs with, or would run with.
    pub(super) fn resources(&self, name: &str, running: Option<&Running>) -> Option<ResourceRequirements> {
        let in_use = self.in_use.get(name).filter(|known| running.is_some_and(|running| running.id == known.id));
        in_use.map(|known| &known.resources).or_else(|| self.granted.get(name)).cloned()
    }

    fn is_as_asked(&self, spec: &PodSpec) -> bool {
        let same = |container: &Container| match (self.granted.get(&container.name), &container.resources) {
            (Some(granted), Some(asked)) => granted == asked,
            (Some(granted), None) => *granted == ResourceRequirements::default(),
            (None, _) => false,
        };
        containers(spec).all(same)
    }

    /// What an instance has and what it was granted, if the two differ.
    fn change(&self, container: &Container, id: &str) -> Option<(&ResourceRequirements, &ResourceRequirements)> {
        let before = &self.in_use.get(&container.name).filter(|known| known.id == id)?.resources;
        let after = self.granted.get(&container.name)?;
        (before != after).then_some((before, after))
    }
}

/// The conditions that tell of a resize, while there is one: type, reason and message.
pub(super) fn conditions(spec: &PodSpec, observed: &Observed) -> Vec<(&'static str, &'static str, String)> {
    let pending = observed.allocation.refusal.iter().map(|refusal| match refusal {
        Refusal::Deferred(message) => ("PodResizePending", "Deferred", message.clone()),
        Refusal::Infeasible(message) => ("PodResizePending", "Infeasible", message.clone()),
    });
    let resizing = |container: &Container| {
        let record = observed.container(&container.name);
        record.running().is_some_and(|running| observed.resize(container, running) != Resize::Done)
            || observed.is_resized_anew(container)
    };
    let in_progress = containers(spec).any(resizing).then(|| match &observed.allocation.failure {
        Some(failure) => ("PodResizeInProgress", "Error", failure.message.clone()),
        None => ("PodResizeInProgress", "", String::new()),
    });
    pending.chain(in_progress).collect()
}

fn asked(spec: &PodSpec) -> BTreeMap<String, ResourceRequirements> {
    containers(spec)
        .map(|container| (container.name.clone(), container.resources.clone().unwrap_or_default()))
        .collect()
}

/// Whether something that the container is told only when it starts has changed.
fn needs_restart(container: &Container, before: &ResourceRequirements, after: &ResourceRequirements) -> bool {
    let memory = |has: &ResourceRequirements| has.requests.as_ref()?.get("memory").map(whole);
    let is_promised_alike = memory(before) == memory(after);
    let (before, after) = (kernel(before), kernel(after));
    let changed = |resource: &str| match resource {
        "memory" => before.memory_bytes != after.memory_bytes || !is_promised_alike,
        _ => (before.cpu_shares, before.cpu_quota_us) != (after.cpu_shares, after.cpu_quota_us),
    };
    let mut policies = container.resize_policy.iter().flatten();
    policies.any(|policy| policy.restart_policy == "RestartContainer" && changed(&policy.resource_name))
}

fn kernel(resources: &ResourceRequirements) -> Limits {
    limits(&Container { resources: Some(resources.clone()), ..Container::default() })
}
