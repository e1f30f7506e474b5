//! The volumes that CSI drivers have staged or published on this node. The state is persisted before each driver call,
//! so that a restarted agent can complete or undo the operation.
//!
//! A completed call is not repeated while the kernel still shows its mount. After a reboot all mounts are gone,
//! regardless of what was recorded.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use xebec_model::storage::unique_volume_name;

use super::request::DriverVolume;

/// Identifies a volume by driver and volume handle.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct VolumeId {
    pub driver: String,
    pub handle: String,
}

/// A staging or target path that was requested from a driver.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestedPath {
    pub path: PathBuf,
    /// The boot ID at the time of the request.
    pub boot: String,
    /// `None` until the driver has reported success; then, whether the path was a mount point.
    pub done: Option<bool>,
}

/// A volume that a driver has staged or published, or is about to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldVolume {
    /// Whether the volume requires attachment, and so must not be detached.
    pub is_attached: bool,
    /// The staging path, if the driver uses staging.
    pub staged: Option<RequestedPath>,
    /// The pods that use the volume, by UID, each with its requested target path.
    pub pods: BTreeMap<String, Option<RequestedPath>>,
}

/// The state of all CSI volumes on the node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldVolumes {
    /// Keyed by unique volume name.
    volumes: BTreeMap<String, (VolumeId, HeldVolume)>,
    /// The kubelet root directory that drivers use.
    pub root: Option<PathBuf>,
    /// The boot ID during which `root` was bind-mounted onto itself, so that drivers' mounts below it propagate to the
    /// node.
    pub shared: Option<String>,
}

impl RequestedPath {
    /// Whether the driver call is complete and need not be repeated. `is_mount` is whether the path is currently a
    /// mount point.
    pub fn is_complete(&self, boot: &str, is_mount: bool) -> bool {
        self.boot == boot && self.done.is_some_and(|was_mount| is_mount || !was_mount)
    }
}

impl HeldVolume {
    /// Whether the volume was requested for another pod and has not been unpublished.
    pub fn is_used_by_another_pod(&self, uid: &str) -> bool {
        self.pods.iter().any(|(other, requested)| other != uid && requested.is_some())
    }
}

impl VolumeId {
    pub fn of(volume: &DriverVolume) -> VolumeId {
        VolumeId { driver: volume.driver.clone(), handle: volume.handle.clone() }
    }

    /// Returns the name used in the Node's status.
    pub fn unique_name(&self) -> String {
        unique_volume_name(&self.driver, &self.handle)
    }
}

impl HeldVolumes {
    /// Returns the state of a volume, which is empty if the volume is unknown.
    pub fn get(&self, id: &VolumeId) -> HeldVolume {
        self.volumes.get(&id.unique_name()).map(|(_, volume)| volume.clone()).unwrap_or_default()
    }

    /// Updates the state of a volume, and removes the entry once it is neither staged nor used by a pod.
    pub fn update(&mut self, id: &VolumeId, update: impl FnOnce(&mut HeldVolume)) {
        let name = id.unique_name();
        let (_, volume) = self.volumes.entry(name.clone()).or_insert_with(|| (id.clone(), HeldVolume::default()));
        update(volume);
        if volume.staged.is_none() && volume.pods.is_empty() {
            self.volumes.remove(&name);
        }
    }

    /// Returns the volumes of a pod.
    pub fn of_pod(&self, uid: &str) -> Vec<VolumeId> {
        self.ids_where(|volume| volume.pods.contains_key(uid))
    }

    /// Returns the handles of the volumes that a driver has been requested to stage.
    pub fn staged_by(&self, driver: &str) -> Vec<String> {
        let staged = self.volumes.values().filter(|(id, volume)| id.driver == driver && volume.staged.is_some());
        staged.map(|(id, _)| id.handle.clone()).collect()
    }

    /// Returns the staged volumes that no pod uses.
    pub fn idle(&self) -> Vec<VolumeId> {
        self.ids_where(|volume| volume.pods.is_empty())
    }

    fn ids_where(&self, predicate: impl Fn(&HeldVolume) -> bool) -> Vec<VolumeId> {
        self.volumes.values().filter(|(_, volume)| predicate(volume)).map(|(id, _)| id.clone()).collect()
    }

    /// Returns the UIDs of the pods that have volumes.
    pub fn pods(&self) -> BTreeSet<String> {
        self.volumes.values().flat_map(|(_, volume)| volume.pods.keys().cloned()).collect()
    }

    /// Returns the unique names of attached volumes that must not be detached, for the Node's status.
    pub fn in_use(&self) -> BTreeSet<String> {
        let attached = self.volumes.iter().filter(|(_, (_, volume))| volume.is_attached);
        attached.map(|(name, _)| name.clone()).collect()
    }

    /// Marks all paths as incomplete, so that the driver calls are repeated.
    pub fn mark_all_incomplete(&mut self) {
        let entries = self.volumes.values_mut();
        let entries = entries.flat_map(|(_, volume)| volume.pods.values_mut().flatten().chain(&mut volume.staged));
        entries.for_each(|requested| requested.done = None);
    }

    /// Returns all paths at which drivers may have mounted something.
    pub fn paths(&self) -> Vec<&Path> {
        let entries =
            self.volumes.values().flat_map(|(_, volume)| volume.pods.values().flatten().chain(&volume.staged));
        entries.map(|requested| requested.path.as_path()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn requested(path: &str, done: Option<bool>) -> RequestedPath {
        RequestedPath { path: path.into(), boot: "b1".to_owned(), done }
    }

    #[test]
    fn request_is_complete_while_its_mount_exists() {
        let mounted = requested("/a", Some(true));
        assert_eq!([mounted.is_complete("b1", true), mounted.is_complete("b1", false)], [true, false]);
        assert!(!mounted.is_complete("b2", true), "the machine was rebooted");
        assert!(
            requested("/a", Some(false)).is_complete("b1", false),
            "some drivers do not mount anything at the path"
        );
        assert!(!requested("/a", None).is_complete("b1", true), "the driver has not reported success");
    }

    #[test]
    fn volume_is_tracked_until_it_is_unstaged_and_unused() {
        let mut held = HeldVolumes::default();
        let id = VolumeId { driver: "d".into(), handle: "h".into() };
        held.update(&id, |volume| {
            volume.is_attached = true;
            volume.staged = Some(requested("/staged", Some(true)));
            volume.pods = BTreeMap::from([("u1".into(), Some(requested("/u1", None))), ("u2".into(), None)]);
        });
        assert_eq!((held.of_pod("u2"), held.of_pod("u3")), (vec![id.clone()], Vec::new()));
        assert_eq!(["u1", "u2"].map(|uid| held.get(&id).is_used_by_another_pod(uid)), [false, true]);
        assert_eq!(held.in_use(), BTreeSet::from(["kubernetes.io/csi/d^h".to_owned()]));
        assert_eq!((held.staged_by("d"), held.staged_by("e")), (vec!["h".to_owned()], Vec::new()));
        assert_eq!(held.paths(), [Path::new("/u1"), Path::new("/staged")]);
        let saved: HeldVolumes = serde_json::from_str(&serde_json::to_string(&held).unwrap()).unwrap();
        assert_eq!(saved, held);
        held.mark_all_incomplete();
        assert_eq!(held.get(&id).staged, Some(requested("/staged", None)));
        held.update(&id, |volume| volume.pods.clear());
        assert_eq!((held.idle(), held.pods().len()), (vec![id.clone()], 0));
        held.update(&id, |volume| volume.staged = None);
        assert_eq!(held, HeldVolumes::default());
    }
}
