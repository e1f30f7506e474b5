//! The phase of a volume follows from the claim that it is for; what becomes of it without one, from its reclaim policy.

use serde_json::{Value, json};
use xebec_api::storage::BOUND_BY_CONTROLLER;

use super::{claim_of, event, local_path, patch, patch_status};
use crate::action::{Action, EventType, Outcome};
use crate::time::Moment;
use crate::world::{Entry, VolumeFacts, World};

/// How volume and claim stand to each other.
enum ClaimState {
    /// It is for nobody, or for whichever claim comes by a name.
    Free,
    /// Its claim has not taken it yet.
    Reserved,
    /// Its claim has it.
    Bound,
    /// Its claim has another.
    Spare,
    /// Its claim is there and cannot be read. It may be in use.
    Unclear,
    /// Its claim is gone.
    Left,
}

pub(super) fn reconcile(world: &World, entry: &Entry, volume: &VolumeFacts, now: Moment) -> Outcome {
    let action = local_path::hold(world, entry, volume).or_else(|| match claim_state(world, entry, volume) {
        ClaimState::Free | ClaimState::Reserved if entry.is_deleting() => enter(entry, volume, "Released", now),
        ClaimState::Free => enter(entry, volume, "Available", now),
        ClaimState::Reserved | ClaimState::Unclear => None,
        ClaimState::Bound => enter(entry, volume, "Bound", now),
        ClaimState::Spare if volume.provisioner.is_none() || volume.reclaim_policy != "Delete" => Some(release(entry)),
        ClaimState::Spare | ClaimState::Left => leave(entry, volume, now),
    });
    Outcome::of(action.into_iter().collect())
}

fn claim_state(world: &World, entry: &Entry, volume: &VolumeFacts) -> ClaimState {
    let Some(reference) = volume.claim.as_ref().filter(|claim| !claim.uid.is_empty()) else { return ClaimState::Free };
    let claim = claim_of(volume).and_then(|claim| world.get(&claim)).filter(|claim| claim.meta().uid == reference.uid);
    let Some(claim) = claim else {
        let may_exist = claim_of(volume).is_some_and(|claim| world.is_undecodable(&claim));
        return if may_exist { ClaimState::Unclear } else { ClaimState::Left };
    };
    let Some(claim) = claim.facts.claim() else { return ClaimState::Unclear };
    match claim.volume.as_deref() {
        None => ClaimState::Reserved,
        Some(name) if name == &*entry.reference.name => ClaimState::Bound,
        Some(_) => ClaimState::Spare,
    }
}

/// Sets the phase, unless it is that.
fn enter(entry: &Entry, volume: &VolumeFacts, phase: &str, now: Moment) -> Option<Action> {
    (volume.phase != phase).then(|| patch_status(entry, &status(phase, Value::Null, now)))
}

fn status(phase: &str, message: Value, now: Moment) -> Value {
    json!({"phase": phase, "message": message, "lastPhaseTransitionTime": now.stamp()})
}

/// Gives up a claim that has another volume. What people wrote of it stays.
fn release(entry: &Entry) -> Action {
    let is_ours = entry.meta().annotations.contains_key(BOUND_BY_CONTROLLER);
    patch(
        entry,
        match is_ours {
            true => json!({"metadata": {"annotations": {BOUND_BY_CONTROLLER: null}}, "spec": {"claimRef": null}}),
            false => json!({"spec": {"claimRef": {"uid": null, "resourceVersion": null}}}),
        },
    )
}

/// Its claim is gone. That it has failed stays to be seen.
fn leave(entry: &Entry, volume: &VolumeFacts, now: Moment) -> Option<Action> {
    if !["Released", "Failed"].contains(&volume.phase.as_str()) {
        return enter(entry, volume, "Released", now);
    }
    let name = &entry.reference.name;
    match (volume.reclaim_policy.as_str(), &volume.provisioner) {
        ("Recycle", _) => {
            let why = "No recycler plugin found for the volume! The reclaim policy Recycle is not served: use Delete or Retain";
            fail(entry, volume, ("VolumeFailedRecycle", why.to_owned()), now)
        }
        ("Delete", None) => {
            let why = format!(
                "error getting deleter volume plugin for volume \"{name}\": no deletable volume plugin matched"
            );
            fail(entry, volume, ("VolumeFailedDelete", why), now)
        }
        ("Delete", Some(_)) if volume.is_local_path() && !entry.is_deleting() => {
            Some(Action::Delete { target: entry.exactly(), grace_seconds: None, propagation: None })
        }
        _ => None,
    }
}

fn fail(entry: &Entry, volume: &VolumeFacts, (reason, why): (&'static str, String), now: Moment) -> Option<Action> {
    (volume.phase != "Failed").then(|| {
        let failed = patch_status(entry, &status("Failed", json!(why), now));
        failed.followed_by(event(entry, EventType::Warning, reason, why))
    })
}
