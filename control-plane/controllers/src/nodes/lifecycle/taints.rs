//! Maintains the taints that reflect a node's conditions. Taints with other keys are left alone.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Taint;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::json;
use xebec_model::fit::{NOT_READY, UNREACHABLE};

use super::MonitoredNode;
use crate::action::Action;
use crate::state::outages::is_outage_taint;
use crate::state::{NodeInfo, Readiness};
use crate::time::ClockReading;

const UNSCHEDULABLE: &str = "node.kubernetes.io/unschedulable";

/// Node conditions, and the `NoSchedule` taint that each causes while it is True.
const CONDITION_TAINTS: [(&str, &str); 4] = [
    ("MemoryPressure", "node.kubernetes.io/memory-pressure"),
    ("DiskPressure", "node.kubernetes.io/disk-pressure"),
    ("PIDPressure", "node.kubernetes.io/pid-pressure"),
    ("NetworkUnavailable", "node.kubernetes.io/network-unavailable"),
];

/// The key and effect of a taint that reflects the node's state.
pub(super) type StateTaint = (&'static str, &'static str);

/// Reconciles the node's taints with its state.
pub(super) fn reconcile_taints(node: &MonitoredNode<'_>, desired: &[StateTaint], now: ClockReading) -> Option<Action> {
    let mut taints: Vec<Taint> = node.info.taints.iter().filter(|taint| is_retained(taint, desired)).cloned().collect();
    for (key, effect) in desired {
        if !taints.iter().any(|taint| taint.key == *key && taint.effect == *effect) {
            taints.push(taint(key, effect, now));
        }
    }
    if taints == node.info.taints {
        return None;
    }
    let taints = if taints.is_empty() { json!(null) } else { json!(taints) };
    Some(Action::Patch { target: node.entry.exact_target(), status: false, patch: json!({"spec": {"taints": taints}}) })
}

/// Whether a taint is desired or not managed by this controller.
pub(super) fn is_retained(taint: &Taint, desired: &[StateTaint]) -> bool {
    !is_managed(&taint.key) || desired.iter().any(|(key, effect)| taint.key == *key && taint.effect == *effect)
}

/// Returns when the `not-ready` or `unreachable` taint with effect `NoExecute` was added, if the node has one.
pub(super) fn evicting_since(info: &NodeInfo) -> Option<Timestamp> {
    info.taints
        .iter()
        .filter(|taint| is_outage_taint(taint))
        .filter_map(|taint| taint.time_added.as_ref())
        .map(|time| time.0)
        .min()
}

/// Returns the taints for the node's state. `may_evict` is whether pods may be evicted if the node is not ready.
pub(super) fn desired(info: &NodeInfo, may_evict: bool) -> Vec<StateTaint> {
    let not_ready = match info.readiness {
        Readiness::Ready => None,
        // The node may be about to report that it is ready, so its taint is not changed yet.
        Readiness::Unsaid if info.taints.iter().any(|taint| taint.key == UNREACHABLE) => Some(UNREACHABLE),
        Readiness::NotReady | Readiness::Unsaid => Some(NOT_READY),
        Readiness::Unknown => Some(UNREACHABLE),
    };
    let mut taints: Vec<StateTaint> = not_ready.map(|key| (key, "NoSchedule")).into_iter().collect();
    taints.extend(not_ready.filter(|_| may_evict).map(|key| (key, "NoExecute")));
    if info.unschedulable {
        taints.push((UNSCHEDULABLE, "NoSchedule"));
    }
    let active = CONDITION_TAINTS.iter().filter(|(condition, _)| info.troubles.iter().any(|t| t == condition));
    taints.extend(active.map(|(_, key)| (*key, "NoSchedule")));
    taints
}

fn is_managed(key: &str) -> bool {
    [NOT_READY, UNREACHABLE, UNSCHEDULABLE].contains(&key) || CONDITION_TAINTS.iter().any(|(_, taint)| *taint == key)
}

fn taint(key: &str, effect: &str, now: ClockReading) -> Taint {
    Taint { key: key.to_owned(), effect: effect.to_owned(), value: None, time_added: Some(Time(now.whole_seconds())) }
}
