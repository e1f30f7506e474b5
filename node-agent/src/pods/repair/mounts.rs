//! Checks the mounts that the agent itself created for one pod: pinned namespaces, tmpfs volumes, image volumes, and
//! their bind mounts for other software.
//!
//! Running containers retain what was mounted when they started, so a new tmpfs at the same path would not reach them,
//! and would lack the data. The agent therefore holds a detached clone of each mount, and reattaches that.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use k8s_openapi::api::core::v1::Volume;
use rustix::fs::{AtFlags, CWD, StatxAttributes, StatxFlags, statx};
use rustix::mount::{MoveMountFlags, OpenTreeFlags, move_mount, open_tree};
use xebec_node_plan::pod::observed::Observed;
use xebec_node_plan::storage::volume_files::is_secret;

use super::RepairRound;
use crate::linux::drift::Drift;
use crate::sandbox::netns;
use crate::steps::{PodContext, sandbox};
use crate::volumes::{self, SHARED_MEMORY, VolumeRoots};

/// Detached clones of a pod's mounts, by mount point.
#[derive(Default)]
pub(in crate::pods) struct PodMounts {
    clones: BTreeMap<PathBuf, OwnedFd>,
    /// A pod that an older agent started has no pin in `/run/netns` yet. It gets one without an event.
    is_published: bool,
}

impl PodMounts {
    /// Clones each mount that has no clone yet. On kernels that cannot (before Linux 5.2), mounts are recreated
    /// instead.
    pub(in crate::pods) fn clone_mounts(&mut self, pod: &PodContext) {
        let round = RepairRound::default();
        let is_mount = |volume: &&Volume| is_in_memory(volume) || volume.image.is_some();
        let names = volumes_of(pod).filter(is_mount).map(|volume| volume.name.as_str()).chain([SHARED_MEMORY]);
        for path in names.map(|name| pod.volumes().join(name)).chain(pins(pod)) {
            if !self.clones.contains_key(&path) && is_mount_point(&path, &round) {
                self.take_clone(path);
            }
        }
        self.is_published |= published(pod).is_some_and(|path| is_mount_point(&path, &round));
    }

    fn take_clone(&mut self, path: PathBuf) {
        match open_tree(CWD, &path, OpenTreeFlags::OPEN_TREE_CLONE | OpenTreeFlags::OPEN_TREE_CLOEXEC) {
            Ok(clone) => drop(self.clones.insert(path, clone)),
            Err(error) => tracing::debug!(path = %path.display(), %error, "cannot clone a mount"),
        }
    }

    /// Whether everything is mounted.
    pub(in crate::pods) fn is_intact(&self, pod: &PodContext, round: &RepairRound) -> bool {
        let in_memory =
            volumes_of(pod).filter(|volume| is_in_memory(volume)).map(|volume| pod.volumes().join(&volume.name));
        let others = in_memory.chain(pins(pod)).chain(published(pod)).filter(|path| !self.clones.contains_key(path));
        self.clones.keys().cloned().chain(others).all(|path| is_mount_point(&path, round))
            && lost_copies(pod, round).is_empty()
    }

    /// Restores missing mounts, and returns the findings. `pod` must include its tokens. Blocking; must run on a
    /// runtime's thread.
    pub(in crate::pods) fn restore(&mut self, pod: &PodContext, observed: &Observed) -> Vec<Drift> {
        let round = RepairRound::default();
        let missing_mounts: Vec<PathBuf> =
            self.clones.keys().filter(|path| !is_mount_point(path, &round)).cloned().collect();
        let mut drifts = Vec::new();
        for (path, clone) in missing_mounts.iter().filter_map(|path| self.clones.remove_entry(path)).collect::<Vec<_>>()
        {
            let attached = attach(&clone, &path);
            if attached.is_err() {
                self.clones.insert(path.clone(), clone);
            }
            drifts.push(unmounted(&path, attached));
        }
        drifts.extend(sandbox::recover(pod, observed));
        drifts.extend(self.publish(pod));
        drifts.extend(self.recreate_volumes(pod));
        drifts.extend(restore_copies(pod));
        self.clone_mounts(pod);
        drifts
    }

    fn publish(&self, pod: &PodContext) -> Option<Drift> {
        let path = published(pod).filter(|path| !is_mount_point(path, &RepairRound::default()))?;
        let are_pinned = sandbox::pod_namespaces(pod).are_pinned(&pod.namespaces());
        let outcome = are_pinned.then(|| netns::publish(&pod.namespaces()).map(drop))?;
        self.is_published.then(|| unmounted(&path, outcome))
    }

    /// Recreates tmpfs volumes that were unmounted while no agent was running.
    fn recreate_volumes(&self, pod: &PodContext) -> Vec<Drift> {
        let (round, mut drifts) = (RepairRound::default(), Vec::new());
        let is_known = !pod.desired.references.are_awaited(&pod.desired.pod);
        for volume in volumes_of(pod).filter(|volume| is_known && is_in_memory(volume)) {
            let path = pod.volumes().join(&volume.name);
            if self.clones.contains_key(&path) || is_mount_point(&path, &round) {
                continue;
            }
            let reason = match volumes::recreate(&pod.volumes(), &roots(pod, &pod.node.layout.local_volumes()), volume, &pod.desired, &pod.downward_api_context()) {
                Ok(()) => "it was created again, but running containers keep the old one, which gets no updates: delete the pod".to_owned(),
                Err(error) => error.to_string(),
            };
            drifts.push(unmounted(&path, Err(reason)));
        }
        drifts
    }
}

fn unmounted(path: &Path, repair: Result<(), impl std::fmt::Display>) -> Drift {
    Drift::new(format!("{} was unmounted", path.display()), repair)
}

/// Attaches a clone, recreating the mount point if it was removed too.
fn attach(clone: &OwnedFd, path: &Path) -> io::Result<()> {
    if path.symlink_metadata().is_err() {
        let is_directory =
            rustix::fs::FileType::from_raw_mode(rustix::fs::fstat(clone)?.st_mode) == rustix::fs::FileType::Directory;
        std::fs::create_dir_all(if is_directory { path } else { path.parent().unwrap_or(path) })?;
        if !is_directory {
            std::fs::File::create_new(path)?;
        }
    }
    Ok(move_mount(clone, "", CWD, path, MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH)?)
}

/// Returns the bind mounts in the kubelet directory that are missing.
fn lost_copies(pod: &PodContext, round: &RepairRound) -> Vec<PathBuf> {
    let copies = volumes::exposed_paths(&pod.volumes(), &pod.desired).into_iter();
    let is_mounted =
        |path: &Path, is_nfs: bool| if is_nfs { round.is_mounted(path) } else { is_mount_point(path, round) };
    copies.filter(|(path, is_nfs)| !is_mounted(path, *is_nfs)).map(|(path, _)| path).collect()
}

fn restore_copies(pod: &PodContext) -> Vec<Drift> {
    let lost = lost_copies(pod, &RepairRound::default());
    // A bind mount of an unmounted volume would expose an empty directory.
    if lost.is_empty() || RepairRound::default().lacks_remote_volume(pod) {
        return Vec::new();
    }
    let result = volumes::restore_exposed(&pod.volumes(), &pod.desired);
    let reason = result.err().map_or_else(|| "it is still not mounted".to_owned(), |error| error.to_string());
    let still_lost = lost_copies(pod, &RepairRound::default());
    lost.iter().map(|path| unmounted(path, if still_lost.contains(path) { Err(&reason) } else { Ok(()) })).collect()
}

fn roots<'a>(pod: &'a PodContext, volumes_dir: &'a Path) -> VolumeRoots<'a> {
    VolumeRoots { kept: volumes_dir, drivers: pod.node.csi.directories(), uid: pod.uid() }
}

fn volumes_of(pod: &PodContext) -> impl Iterator<Item = &Volume> {
    pod.desired.spec().volumes.iter().flatten()
}

fn is_in_memory(volume: &Volume) -> bool {
    let medium = volume.empty_dir.as_ref().and_then(|source| source.medium.as_deref());
    is_secret(volume) || medium.is_some_and(|medium| !medium.is_empty())
}

fn pins(pod: &PodContext) -> impl Iterator<Item = PathBuf> + use<> {
    let paths = sandbox::pod_namespaces(pod).paths(&pod.namespaces());
    [paths.net, paths.uts, paths.ipc, paths.users.map(|users| users.namespace)].into_iter().flatten()
}

fn published(pod: &PodContext) -> Option<PathBuf> {
    (!pod.host_network()).then(|| netns::path(&pod.namespaces()))
}

/// Whether `path` is a mount point. Contacts no server, in case a container has mounted a network file system over a
/// volume. Kernels before 5.8 report this only in their mount table.
fn is_mount_point(path: &Path, round: &RepairRound) -> bool {
    let flags = AtFlags::STATX_DONT_SYNC | AtFlags::SYMLINK_NOFOLLOW | AtFlags::NO_AUTOMOUNT;
    match statx(CWD, path, flags, StatxFlags::empty()) {
        Ok(found) if found.stx_attributes_mask.contains(StatxAttributes::MOUNT_ROOT) => {
            found.stx_attributes.contains(StatxAttributes::MOUNT_ROOT)
        }
        Err(rustix::io::Errno::NOENT) => false,
        _ => round.is_mounted(path),
    }
}
