//! Tracks deleted local volumes whose directories their nodes still have to remove.

use std::collections::BTreeMap;

use xebec_model::Object;
use xebec_model::storage::LOCAL_PATH;
use xebec_proto::v1::RemoveVolume;

/// The node and the removal message, by volume name.
#[derive(Default)]
pub(super) struct VolumeRemovals(BTreeMap<String, (String, RemoveVolume)>);

impl VolumeRemovals {
    /// Updates a volume; `None` means that it was deleted. Returns the node and the message if the removal is new.
    pub(super) fn update(&mut self, name: &str, current: Option<&Object>) -> Option<(String, RemoveVolume)> {
        let known = self.0.remove(name);
        let removal = current.and_then(pending_removal)?;
        self.0.insert(name.to_owned(), removal.clone());
        Some(removal).filter(|removal| known.as_ref() != Some(removal))
    }

    /// Returns the volumes that a node must remove.
    pub(super) fn for_node<'a>(&'a self, node: &'a str) -> impl Iterator<Item = &'a RemoveVolume> {
        self.0.values().filter(move |(owner, _)| *owner == node).map(|(_, volume)| volume)
    }
}

/// Only volumes that controllers have released are removed: their claim is deleted, and so is every pod that could use
/// it.
fn pending_removal(volume: &Object) -> Option<(String, RemoveVolume)> {
    let meta = volume.meta();
    let is_held = meta.deletion_timestamp.is_some() && meta.finalizers.iter().any(|name| name == LOCAL_PATH);
    let info = volume.volume().filter(|_| is_held)?;
    let should_remove = info.phase == "Released" && info.reclaim_policy == "Delete";
    let node = info.kept_on.clone().filter(|_| should_remove)?;
    Some((node, RemoveVolume { name: meta.name.clone(), uid: meta.uid.clone() }))
}
