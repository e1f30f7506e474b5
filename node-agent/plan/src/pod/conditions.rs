//! The pod conditions that the node owns: PodReadyToStartContainers, Initialized, ContainersReady and Ready, and those
//! that exist during a resize or an eviction.

use k8s_openapi::api::core::v1::{Container, PodCondition};

use super::observed::{Observed, Preparation};
use super::phase::Phase;
use super::resize;
use crate::desired::Desired;
use crate::unix_millis::UnixMillis;

/// The status, reason and message of a condition.
struct ConditionState {
    holds: bool,
    reason: &'static str,
    message: String,
}

impl ConditionState {
    fn holds() -> ConditionState {
        ConditionState { holds: true, reason: "", message: String::new() }
    }

    fn fails(reason: &'static str, message: String) -> ConditionState {
        ConditionState { holds: false, reason, message }
    }
}

/// Computes the current conditions. Unchanged ones retain their transition time from `previous`.
pub fn conditions(
    desired: &Desired,
    observed: &Observed,
    phase: Phase,
    previous: &[PodCondition],
    now: UnixMillis,
) -> Vec<PodCondition> {
    let sandboxed = observed.sandbox == Preparation::Ready;
    let prepared = ConditionState { holds: sandboxed, reason: "", message: String::new() };
    let ready = containers_ready(desired, observed, phase);
    let gated = match (observed.shutdown, &observed.eviction) {
        (Some(_), _) if ready.holds => ConditionState::fails("NodeShutdown", "node is shutting down".to_owned()),
        (None, Some(why)) if ready.holds => ConditionState::fails("Evicted", why.clone()),
        _ => pod_ready(desired, &ready),
    };
    let resizing = resize::conditions(desired.spec(), observed).into_iter();
    let resizing = resizing.map(|(type_, reason, message)| (type_, ConditionState { holds: true, reason, message }));
    let standard_conditions = [
        ("PodReadyToStartContainers", prepared),
        ("Initialized", initialized(desired, observed, phase)),
        ("Ready", gated),
        ("ContainersReady", ready),
    ]
    .into_iter()
    .chain(resizing)
    .chain(disrupted(observed))
    .map(|(type_, verdict)| condition(type_, verdict, previous, now));
    let generation = desired.pod.metadata.generation;
    standard_conditions.map(|condition| PodCondition { observed_generation: generation, ..condition }).collect()
}

/// Returns the `DisruptionTarget` condition, by which a Job's failure policy can distinguish a disruption from an
/// application failure.
fn disrupted(observed: &Observed) -> Option<(&'static str, ConditionState)> {
    // A rejected pod never ran, so it was not disrupted.
    let (_, termination_message) = observed.termination_reason().filter(|_| !observed.is_rejected())?;
    let message = termination_message.to_owned();
    Some(("DisruptionTarget", ConditionState { holds: true, reason: "TerminationByKubelet", message }))
}

fn condition(type_: &str, verdict: ConditionState, previous: &[PodCondition], now: UnixMillis) -> PodCondition {
    let status = if verdict.holds { "True" } else { "False" };
    let unchanged = previous.iter().find(|old| old.type_ == type_ && old.status == status);
    PodCondition {
        type_: type_.to_owned(),
        status: status.to_owned(),
        reason: non_empty(verdict.reason),
        message: non_empty(&verdict.message),
        last_transition_time: unchanged.and_then(|old| old.last_transition_time.clone()).or_else(|| Some(now.time())),
        ..PodCondition::default()
    }
}

fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

fn initialized(desired: &Desired, observed: &Observed, phase: Phase) -> ConditionState {
    if phase == Phase::Succeeded {
        return ConditionState { reason: "PodCompleted", ..ConditionState::holds() };
    }
    let init = desired.spec().init_containers.iter().flatten();
    let missing = names(init.filter(|container| !observed.has_passed_init(container)));
    match missing.is_empty() {
        true => ConditionState::holds(),
        false => {
            ConditionState::fails("ContainersNotInitialized", format!("containers with incomplete status: [{missing}]"))
        }
    }
}

fn containers_ready(desired: &Desired, observed: &Observed, phase: Phase) -> ConditionState {
    match phase {
        Phase::Succeeded => return ConditionState::fails("PodCompleted", String::new()),
        Phase::Failed => return ConditionState::fails("PodFailed", String::new()),
        Phase::Pending | Phase::Unknown | Phase::Running => {}
    }
    let unready = |container: &&Container| !observed.container(&container.name).is_ready(container);
    let sidecars = desired
        .spec()
        .init_containers
        .iter()
        .flatten()
        .filter(|container| crate::pod_spec::restart::is_sidecar(container));
    let missing = names(desired.spec().containers.iter().chain(sidecars).filter(unready));
    match missing.is_empty() {
        true => ConditionState::holds(),
        false => ConditionState::fails("ContainersNotReady", format!("containers with unready status: [{missing}]")),
    }
}

/// The pod is ready if its containers are ready and the conditions of all readiness gates are true.
fn pod_ready(desired: &Desired, containers: &ConditionState) -> ConditionState {
    if !containers.holds {
        return ConditionState::fails(containers.reason, containers.message.clone());
    }
    let is_true = |type_: &str| {
        let conditions = desired.pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
        conditions.filter(|condition| condition.type_ == type_).any(|condition| condition.status == "True")
    };
    let gates = desired.spec().readiness_gates.iter().flatten();
    match gates.map(|gate| gate.condition_type.as_str()).find(|type_| !is_true(type_)) {
        None => ConditionState::holds(),
        Some(type_) => ConditionState::fails(
            "ReadinessGatesNotReady",
            format!("the status of pod readiness gate \"{type_}\" is not \"True\""),
        ),
    }
}

fn names<'a>(containers: impl Iterator<Item = &'a Container>) -> String {
    containers.map(|container| container.name.as_str()).collect::<Vec<_>>().join(" ")
}
