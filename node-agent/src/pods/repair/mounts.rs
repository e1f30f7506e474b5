//! The check of the mounts that the agent itself made for one pod: pinned namespaces, volumes in memory, images, and their copies for other
//! programs.
//!
//! Running containers keep what was mounted when they started, so a new tmpfs in the same place would not reach them, and would lack the
//! data. The agent therefore holds a detached clone of each mount, and attaches that.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use k8s_openapi::api::core::v1::Volume;
use rustix::fs::{AtFlags, CWD, StatxAttributes, StatxFlags, statx};
use rustix::mount::{MoveMountFlags, OpenTreeFlags, move_mount, open_tree};
use xebec_node_plan::files::is_secret;
use xebec_node_plan::pod::observed::Observed;

use super::Round;
use crate::drift::Drift;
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
    /// Takes a clone of each mount that has none. Where the kernel cannot (before Linux 5.2), mounts are created again instead.
    pub(in crate::pods) fn hold(&mut self, pod: &PodContext) {
        let round = Round::default();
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
    pub(in crate::pods) fn is_intact(&self, pod: &PodContext, round: &Round) -> bool {
        let in_memory =
            volumes_of(pod).filter(|volume| is_in_memory(volume)).map(|volume| pod.volumes().join(&volume.name));
        let others = in_memory.chain(pins(pod)).chain(published(pod)).filter(|path| !self.clones.contains_key(path));
        self.clones.keys().cloned().chain(others).all(|path| is_mount_point(&path, round))
            && lost_copies(pod, round).is_empty()
    }

    /// Restores what is not, and says what that was. `pod` has its tokens. Blocking, on a thread of a runtime.
    pub(in crate::pods) fn restore(&mut self, pod: &PodContext, observed: &Observed) -> Vec<Drift> {
        let round = Round::default();
        let lost: Vec<PathBuf> = self.clones.keys().filter(|path| !is_mount_point(path, &round)).cloned().collect();
        let mut drifts = Vec::new();
        for (path, clone) in lost.iter().filter_map(|path| self.clones.remove_entry(path)).collect::<Vec<_>>() {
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
        self.hold(pod);
        drifts
    }

    fn publish(&self, pod: &PodContext) -> Option<Drift> {
        let path = published(pod).filter(|path| !is_mount_point(path, &Round::default()))?;
        let are_pinned = sandbox::own(pod).are_pinned(&pod.namespaces());
        let outcome = are_pinned.then(|| netns::publish(&pod.namespaces()).map(drop))?;
        self.is_published.then(|| unmounted(&path, outcome))
    }

    /// Volumes in memory that were unmounted while no agent ran.
    fn recreate_volumes(&self, pod: &PodContext) -> Vec<Drift> {
        let (round, mut drifts) = (Round::default(), Vec::new());
        let is_known = !pod.desired.references.are_awaited(&pod.desired.pod);
        for volume in volumes_of(pod).filter(|volume| is_known && is_in_memory(volume)) {
            let path = pod.volumes().join(&volume.name);
            if self.clones.contains_key(&path) || is_mount_point(&path, &round) {
                continue;
            }
            let why = match volumes::recreate(&pod.volumes(), &roots(pod, &pod.node.layout.kept()), volume, &pod.desired, &pod.surroundings()) {
                Ok(()) => "it was created again, but running containers keep the old one, which gets no updates: delete the pod".to_owned(),
                Err(error) => error.to_string(),
            };
            drifts.push(unmounted(&path, Err(why)));
        }
        drifts
    }
}

fn unmounted(path: &Path, repair: Result<(), impl std::fmt::Display>) -> Drift {
    Drift::new(format!("{} was unmounted", path.display()), repair)
}

/// The mount point may have been removed too.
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

/// The copies in the kubelet's directory that are not mounted.
fn lost_copies(pod: &PodContext, round: &Round) -> Vec<PathBuf> {
    let copies = volumes::shown_places(&pod.volumes(), &pod.desired).into_iter();
    let is_there =
        |path: &Path, is_nfs: bool| if is_nfs { round.is_mounted(path) } else { is_mount_point(path, round) };
    copies.filter(|(path, is_nfs)| !is_there(path, *is_nfs)).map(|(path, _)| path).collect()
}

fn restore_copies(pod: &PodContext) -> Vec<Drift> {
    let lost = lost_copies(pod, &Round::default());
    // A copy of a volume that is not mounted would show an empty directory.
    if lost.is_empty() || Round::default().lacks_remote_volume(pod) {
        return Vec::new();
    }
    let shown = volumes::show_again(&pod.volumes(), &pod.desired);
    let why = shown.err().map_or_else(|| "it is still not mounted".to_owned(), |error| error.to_string());
    let left = lost_copies(pod, &Round::default());
    lost.iter().map(|path| unmounted(path, if left.contains(path) { Err(&why) } else { Ok(()) })).collect()
}

fn roots<'a>(pod: &'a PodContext, kept: &'a Path) -> VolumeRoots<'a> {
    VolumeRoots { kept, drivers: pod.node.csi.directories(), uid: pod.uid() }
}

fn volumes_of(pod: &PodContext) -> impl Iterator<Item = &Volume> {
    pod.desired.spec().volumes.iter().flatten()
}

fn is_in_memory(volume: &Volume) -> bool {
    let medium = volume.empty_dir.as_ref().and_then(|source| source.medium.as_deref());
    is_secret(volume) || medium.is_some_and(|medium| !medium.is_empty())
}

fn pins(pod: &PodContext) -> impl Iterator<Item = PathBuf> + use<> {
    let paths = sandbox::own(pod).paths(&pod.namespaces());
    [paths.net, paths.uts, paths.ipc, paths.users.map(|users| users.namespace)].into_iter().flatten()
}

fn published(pod: &PodContext) -> Option<PathBuf> {
    (!pod.host_network()).then(|| netns::path(&pod.namespaces()))
}

/// Asks no server, in case a container has mounted one over a volume. Kernels before 5.8 only say it in their table.
fn is_mount_point(path: &Path, round: &Round) -> bool {
    let flags = AtFlags::STATX_DONT_SYNC | AtFlags::SYMLINK_NOFOLLOW | AtFlags::NO_AUTOMOUNT;
    match statx(CWD, path, flags, StatxFlags::empty()) {
        Ok(found) if found.stx_attributes_mask.contains(StatxAttributes::MOUNT_ROOT) => {
            found.stx_attributes.contains(StatxAttributes::MOUNT_ROOT)
        }
        Err(rustix::io::Errno::NOENT) => false,
        _ => round.is_mounted(path),
    }
}
