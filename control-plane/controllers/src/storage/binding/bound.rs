//! Handles a bound claim: updates its status, expands its volume, and detects a lost volume.

use serde_json::json;
use xebec_model::storage::ClaimInfo;

use super::claim::{is_reserved_for, mark_lost, reserve};
use super::{patch, patch_status, waiting};
use crate::action::{EventType, Outcome};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry, VolumeInfo};

pub(super) fn reconcile(state: &ClusterState, entry: &Entry, claim: &ClaimInfo) -> Outcome {
    let name = claim.volume.as_deref().unwrap_or_default();
    let volume_entry = state.get(&ObjectRef::cluster(Resource::VOLUMES, name));
    let Some((volume_entry, volume)) = volume_entry.and_then(|entry| Some((entry, entry.facts.volume()?))) else {
        let message = "Bound claim has lost its PersistentVolume. Data on the volume is lost!";
        return mark_lost(entry, claim, "ClaimLost", message);
    };
    if volume.claim.is_some() && !is_reserved_for(volume, entry) {
        let message = "Two claims are bound to the same volume, this one is bound incorrectly";
        return mark_lost(entry, claim, "ClaimMisbound", message);
    }
    match reserve(entry, volume_entry, volume) {
        Some(rebind) => Outcome::of(vec![rebind]),
        None => sync_status(entry, claim, volume_entry, volume),
    }
}

fn sync_status(entry: &Entry, claim: &ClaimInfo, volume_entry: &Entry, volume: &VolumeInfo) -> Outcome {
    let capacity = json!({"storage": volume.size.to_string()});
    if claim.phase != "Bound" {
        let mut status = json!({"phase": "Bound", "accessModes": volume.modes, "capacity": capacity});
        // From now on, the component that modifies the volume's attributes updates this field.
        if !volume.attributes.is_empty() {
            status["currentVolumeAttributesClassName"] = json!(volume.attributes);
        }
        return Outcome::of(vec![patch_status(entry, &status)]);
    }
    let grows = claim.size > volume.size;
    match volume.is_local_path() {
        // A directory can use its whole disk, so expansion only updates the recorded size.
        true if grows => {
            let size = json!({"spec": {"capacity": {"storage": claim.size.to_string()}}});
            Outcome::of(vec![patch(volume_entry, size)])
        }
        true if claim.capacity != Some(volume.size) => {
            Outcome::of(vec![patch_status(entry, &json!({"capacity": capacity}))])
        }
        false if grows => {
            let message = "waiting for an external controller to expand this PVC";
            waiting(entry, EventType::Normal, "ExternalExpanding", message)
        }
        _ => Outcome::default(),
    }
}
