//! Judges whether a pod whose node is down can be replaced, and whether a second copy of it is harmless. Such a pod may
//! well be running.

use k8s_openapi::api::core::v1::{PodSpec, Taint};
use xebec_model::fit::{NOT_READY, Toleration};
use xebec_model::pod::decode_spec;
use xebec_model::pod::outage::{DEFAULT_TOLERATION_SECONDS, FORMER_TOLERATION_SECONDS, OWN_TOLERATIONS, is_persistent};

use super::deployment;
use crate::resource::{ObjectRef, Resource};
use crate::state::outages::is_outage_taint;
use crate::state::replica::Replica;
use crate::state::{ClusterState, Entry, VolumeInfo};

/// Who decided how long a pod tolerates a taint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TolerationSource {
    /// Nobody.
    Default,
    /// The operator, with `--unreachable-toleration`.
    Flag,
    /// The author of the pod.
    Own,
}

pub(crate) fn toleration_source(state: &ClusterState, pod: Replica<'_>, taint: &Taint) -> TolerationSource {
    let tolerations = &pod.info.demand.tolerations;
    let position = |key: &str| tolerations.iter().position(|toleration| toleration.accepts(key, "", "NoExecute"));
    let index = position(&taint.key).filter(|_| is_outage_taint(taint));
    // Admission tolerates `not-ready` first, so it has added nothing before that toleration.
    let index = index.filter(|index| position(NOT_READY).is_some_and(|first| first <= *index));
    let toleration = index.and_then(|index| tolerations.get(index));
    let Some(seconds) = toleration.and_then(|toleration| toleration.seconds) else {
        return TolerationSource::Own;
    };
    let is_former_default = seconds == i64::from(FORMER_TOLERATION_SECONDS);
    let is_marked = is_former_default && pod.entry.meta().annotations.contains_key(OWN_TOLERATIONS);
    let in_template = template(state, pod.entry).and_then(|spec| spec.tolerations).unwrap_or_default();
    if is_marked || in_template.iter().any(|own| Some(&Toleration::from(own)) == toleration) {
        TolerationSource::Own
    } else if state.configured_toleration().is_some_and(|flag| i64::try_from(flag.as_secs()) == Ok(seconds)) {
        TolerationSource::Flag
    } else if is_former_default || seconds == i64::from(DEFAULT_TOLERATION_SECONDS) {
        TolerationSource::Default
    } else {
        TolerationSource::Own
    }
}

pub(crate) fn controller<'a>(state: &'a ClusterState, object: &Entry) -> Option<&'a Entry> {
    state.by_uid(object.controller_uid()?)
}

fn template(state: &ClusterState, pod: &Entry) -> Option<PodSpec> {
    decode_spec(controller(state, pod)?.object.to_value().pointer("/spec/template/spec")?).ok()
}

/// Whether a ReplicaSet belongs to a Deployment that runs extra pods in each of its rollouts.
pub(crate) fn may_surge(state: &ClusterState, set: &Entry) -> bool {
    controller(state, set)
        .is_some_and(|owner| owner.reference.resource == Resource::DEPLOYMENTS && deployment::may_surge(owner))
}

pub(crate) fn has_persistent_volume(pod: &Entry) -> bool {
    pod.object.has_volume(is_persistent)
}

/// Whether another node, in whatever health, matches a replacement of the pod and reaches its volumes.
pub(crate) fn can_run_elsewhere(state: &ClusterState, pod: Replica<'_>) -> bool {
    if template(state, pod.entry).is_some_and(|spec| spec.node_name.is_some_and(|name| !name.is_empty())) {
        return false;
    }
    let demand = &pod.info.demand;
    // The taints of Kubernetes reflect conditions that pass.
    let repels = |taint: &Taint| {
        !taint.key.starts_with("node.kubernetes.io/")
            && taint.effect != "PreferNoSchedule"
            && !demand.tolerates(&taint.key, taint.value.as_deref().unwrap_or_default(), &taint.effect)
    };
    other_nodes_with_its_data(state, pod).any(|node| {
        demand.selects(&node.meta().labels, &node.reference.name)
            && node.facts.node().is_some_and(|info| !info.taints.iter().any(repels))
    })
}

/// Whether only the pod's own node reaches its volumes.
pub(crate) fn is_pinned_by_data(state: &ClusterState, pod: Replica<'_>) -> bool {
    other_nodes_with_its_data(state, pod).next().is_none()
}

fn other_nodes_with_its_data<'a>(state: &'a ClusterState, pod: Replica<'a>) -> impl Iterator<Item = &'a Entry> {
    let volumes: Vec<&VolumeInfo> =
        pod.info.claims().filter_map(|name| lasting_volume(state, pod.entry, name)).collect();
    state.all(Resource::NODES).filter(move |node| {
        pod.info.node.as_ref() != Some(&node.reference.name)
            && volumes.iter().all(|volume| volume.is_accessible_from(node.meta()))
    })
}

/// Returns the volume of a claim, unless it is ephemeral, so that a replacement gets a new one.
fn lasting_volume<'a>(state: &'a ClusterState, pod: &Entry, claim: &str) -> Option<&'a VolumeInfo> {
    let claim = state.get(&pod.reference.sibling(Resource::CLAIMS, claim))?;
    if claim.controller_uid() == Some(&pod.meta().uid) {
        return None;
    }
    state.get(&ObjectRef::cluster(Resource::VOLUMES, claim.facts.claim()?.volume.as_deref()?))?.facts.volume()
}
