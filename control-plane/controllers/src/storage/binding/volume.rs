//! Derives a volume's phase from its claim, and applies its reclaim policy once the claim is deleted.

use serde_json::{Value, json};
use xebec_model::provisioning::local_volume::kept_until;
use xebec_model::storage::BOUND_BY_CONTROLLER;

use super::{claim_of, event, local_path, patch, patch_status, usage};
use crate::action::{Action, EventType, Outcome};
use crate::state::{ClusterState, Entry, VolumeInfo};
use crate::time::ClockReading;

/// The relation between a volume and the claim in its `claimRef`.
enum ClaimState {
    /// No `claimRef`, or one with a name but no UID.
    Free,
    /// The claim is not bound yet.
    Reserved,
    /// The claim is bound to this volume.
    Bound,
    /// The claim is bound to another volume.
    BoundElsewhere,
    /// The claim exists but cannot be decoded. The volume may be in use.
    Unknown,
    /// The claim no longer exists.
    Deleted,
}

pub(super) fn reconcile(state: &ClusterState, entry: &Entry, volume: &VolumeInfo, now: ClockReading) -> Outcome {
    let action = local_path::sync_finalizer(state, entry, volume).or_else(|| match claim_state(state, entry, volume) {
        ClaimState::Free | ClaimState::Reserved if entry.is_deleting() => set_phase(entry, volume, "Released", now),
        ClaimState::Free => set_phase(entry, volume, "Available", now),
        ClaimState::Reserved | ClaimState::Unknown => None,
        ClaimState::Bound => set_phase(entry, volume, "Bound", now),
        ClaimState::BoundElsewhere if volume.provisioner.is_none() || volume.reclaim_policy != "Delete" => {
            Some(unbind(entry))
        }
        ClaimState::BoundElsewhere | ClaimState::Deleted => reclaim(entry, volume, now),
    });
    Outcome::of(action.or_else(|| usage::mark_used(state, entry, volume)).into_iter().collect())
}

fn claim_state(state: &ClusterState, entry: &Entry, volume: &VolumeInfo) -> ClaimState {
    let Some(reference) = volume.claim.as_ref().filter(|claim| !claim.uid.is_empty()) else { return ClaimState::Free };
    let claim = claim_of(volume).and_then(|claim| state.get(&claim)).filter(|claim| claim.meta().uid == reference.uid);
    let Some(claim) = claim else {
        let may_exist = claim_of(volume).is_some_and(|claim| state.is_undecodable(&claim));
        return if may_exist { ClaimState::Unknown } else { ClaimState::Deleted };
    };
    let Some(claim) = claim.facts.claim() else { return ClaimState::Unknown };
    match claim.volume.as_deref() {
        None => ClaimState::Reserved,
        Some(name) if name == &*entry.reference.name => ClaimState::Bound,
        Some(_) => ClaimState::BoundElsewhere,
    }
}

/// Sets the phase, if it differs.
fn set_phase(entry: &Entry, volume: &VolumeInfo, phase: &str, now: ClockReading) -> Option<Action> {
    (volume.phase != phase).then(|| patch_status(entry, &status(phase, Value::Null, now)))
}

fn status(phase: &str, message: Value, now: ClockReading) -> Value {
    json!({"phase": phase, "message": message, "lastPhaseTransitionTime": now.rfc3339()})
}

/// Unbinds a volume whose claim is bound to another. A `claimRef` that a user wrote keeps its name.
fn unbind(entry: &Entry) -> Action {
    let is_bound_by_controller = entry.meta().annotations.contains_key(BOUND_BY_CONTROLLER);
    patch(
        entry,
        match is_bound_by_controller {
            true => json!({"metadata": {"annotations": {BOUND_BY_CONTROLLER: null}}, "spec": {"claimRef": null}}),
            false => json!({"spec": {"claimRef": {"uid": null, "resourceVersion": null}}}),
        },
    )
}

/// Releases a volume and applies its reclaim policy. The phase `Failed` is retained so that it stays visible.
fn reclaim(entry: &Entry, volume: &VolumeInfo, now: ClockReading) -> Option<Action> {
    if !["Released", "Failed"].contains(&volume.phase.as_str()) {
        return set_phase(entry, volume, "Released", now);
    }
    let name = &entry.reference.name;
    match (volume.reclaim_policy.as_str(), &volume.provisioner) {
        ("Recycle", _) => {
            let message = "No recycler plugin found for the volume! The reclaim policy Recycle is not supported: use \
                 Delete or Retain";
            fail(entry, volume, ("VolumeFailedRecycle", message.to_owned()), now)
        }
        ("Delete", None) => {
            let message = format!(
                "error getting deleter volume plugin for volume \"{name}\": no deletable volume plugin matched"
            );
            fail(entry, volume, ("VolumeFailedDelete", message), now)
        }
        // The leader's volume upkeep deletes it later.
        ("Delete", Some(_)) if kept_until(&entry.object).is_some() => None,
        ("Delete", Some(_)) if volume.is_local_path() && !entry.is_deleting() => {
            Some(Action::Delete { target: entry.exact_target(), grace_seconds: None, propagation: None })
        }
        _ => None,
    }
}

fn fail(
    entry: &Entry,
    volume: &VolumeInfo,
    (reason, message): (&'static str, String),
    now: ClockReading,
) -> Option<Action> {
    (volume.phase != "Failed").then(|| {
        let failed = patch_status(entry, &status("Failed", json!(message), now));
        failed.with_event(event(entry, EventType::Warning, reason, message))
    })
}
