//! Volumes where a kubelet has them, for programs that look for files of pods there, such as those that make backups, and KubeVirt's.
//!
//! ```text
//! <pod>/volumes/cache                                                  the volume, or a link to where it is
//! <pod>/volumes/.shown ─▶ <kubelet>/pods/<uid>/volumes
//!                             └─ kubernetes.io~empty-dir/cache         the same, mounted once more
//! ```
//!
//! Such programs run in containers that see the kubelet's directories only, so a link would lead them nowhere. Nothing is kept there: what
//! goes is a mount, and then the empty directory that it was on. The link `.shown` is there before the first mount and until the last is
//! gone, so whoever takes the pod down finds them all.

use std::collections::BTreeMap;
use std::fs::DirBuilder;
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use k8s_openapi::api::core::v1::Volume;
use nix::mount::{MsFlags, mount};
use tokio::runtime::Handle;
use xebec_node_plan::pod::action::Desired;
use xebec_node_plan::volumes::{VolumeLocation, claim, is_plain, location};
use xebec_proto::causes::chain;

use super::claimed::{failed, point};
use super::mounts::{detach_below, make_private, root_of, unmount_below};
use super::{VolumeError, VolumeRoots, nfs};
use crate::mount_table::{MOUNTS, MountTable};

/// Beside the volumes, whose names have no dot.
const LINK: &str = ".shown";

const EMPTY_DIR: &str = "kubernetes.io~empty-dir";
const LOCAL: &str = "kubernetes.io~local-volume";
const NFS: &str = "kubernetes.io~nfs";
const CONFIG_MAP: &str = "kubernetes.io~configmap";
const SECRET: &str = "kubernetes.io~secret";
const DOWNWARD_API: &str = "kubernetes.io~downward-api";
const PROJECTED: &str = "kubernetes.io~projected";
/// All directories in which something is shown. Those of storage drivers are theirs.
const PLUGINS: [&str; 7] = [EMPTY_DIR, LOCAL, NFS, CONFIG_MAP, SECRET, DOWNWARD_API, PROJECTED];

/// Shows the volumes of a pod, once they are there. A pod runs without that too. Blocking, on a thread of a runtime.
pub(super) fn show(volumes: &Path, node: &VolumeRoots<'_>, desired: &Desired) {
    // If the agent could not make it, it has said so.
    let Ok(pods) = node.drivers.pods().canonicalize() else { return };
    if let Err(error) = show_at(&pods.join(node.uid).join("volumes"), volumes, desired) {
        tracing::warn!(uid = node.uid, error = chain(&error), "other programs do not find all volumes of a pod");
    }
}

/// Where the pod's volumes should be shown, and for each whether it is on an NFS server.
pub(crate) fn shown_places(volumes: &Path, desired: &Desired) -> Vec<(PathBuf, bool)> {
    let Ok(place) = std::fs::read_link(volumes.join(LINK)) else { return Vec::new() };
    let shows_itself =
        |volume: &Volume| root_of(volumes, volume).canonicalize().is_ok_and(|root| place.starts_with(root));
    let of = |volume: &Volume| {
        let (plugin, name) =
            name_of(volume, desired).filter(|(plugin, _)| *plugin != LOCAL || !shows_itself(volume))?;
        Some((place.join(plugin).join(name), plugin == NFS))
    };
    desired.spec().volumes.iter().flatten().filter_map(of).collect()
}

/// Mounts those of [`shown_places`] that are not mounted. Blocking, on a thread of a runtime.
pub(crate) fn show_again(volumes: &Path, desired: &Desired) -> Result<(), VolumeError> {
    let link = volumes.join(LINK);
    show_at(&std::fs::read_link(&link).map_err(failed("read", &link, LINK))?, volumes, desired)
}

fn show_at(place: &Path, volumes: &Path, desired: &Desired) -> Result<(), VolumeError> {
    let link = volumes.join(LINK);
    if std::fs::read_link(&link).is_ok_and(|before| before != place) {
        hide(volumes)?;
    }
    point(&link, place).map_err(failed("link", &link, LINK))?;
    let table = MountTable::read(Path::new(MOUNTS)).map_err(failed("read", Path::new(MOUNTS), LINK))?;
    let named = desired.spec().volumes.iter().flatten().filter_map(|volume| Some((name_of(volume, desired)?, volume)));
    // A claim that the pod has twice is shown once.
    let wanted: BTreeMap<(&str, String), &Volume> = named.collect();
    let missing = wanted.into_iter().map(|((plugin, name), volume)| (plugin, place.join(plugin).join(name), volume));
    let missing = missing.filter(|(_, target, _)| !table.has(target));
    let shown = missing.map(|(plugin, target, volume)| {
        let shown = show_one(plugin, volume, &root_of(volumes, volume), &target);
        if shown.is_err() {
            // Who finds nothing there knows more than who finds an empty volume.
            std::fs::remove_dir(&target).ok();
        }
        shown
    });
    // One that fails keeps no other from being shown.
    shown.fold(Ok(()), Result::and)
}

/// The directory and the name that the volume has with a kubelet. Absent: it lies elsewhere, or its storage driver has put it there.
fn name_of(volume: &Volume, desired: &Desired) -> Option<(&'static str, String)> {
    let plugin = match location(&desired.pod, volume, &desired.references) {
        None => own_plugin(volume)?,
        Some(Ok(VolumeLocation::Kept(_) | VolumeLocation::Local(_))) => LOCAL,
        Some(Ok(VolumeLocation::Nfs(_))) => NFS,
        Some(_) => return None,
    };
    // What is claimed is called like the PersistentVolume.
    let name = match claim(&desired.pod, volume) {
        Some(claim) => desired.references.claimed(&claim)?.volume.metadata.name.clone()?,
        None => volume.name.clone(),
    };
    is_plain(&name).then_some((plugin, name))
}

fn own_plugin(volume: &Volume) -> Option<&'static str> {
    let all = [
        (volume.empty_dir.is_some(), EMPTY_DIR),
        (volume.config_map.is_some(), CONFIG_MAP),
        (volume.secret.is_some(), SECRET),
        (volume.downward_api.is_some(), DOWNWARD_API),
        (volume.projected.is_some(), PROJECTED),
    ];
    all.into_iter().find_map(|(is_it, plugin)| is_it.then_some(plugin))
}

fn show_one(plugin: &str, volume: &Volume, source: &Path, target: &Path) -> Result<(), VolumeError> {
    if plugin == NFS {
        let shown = make(target).map_err(nfs::NfsError::Io);
        let shown = shown.and_then(|()| Handle::current().block_on(nfs::show(source, target)));
        return shown.map_err(|source| VolumeError::Nfs { volume: volume.name.clone(), source });
    }
    bind(source, target, plugin == EMPTY_DIR).map_err(failed("show", target, &volume.name))
}

/// Mounts a volume once more. If it `is_joint`, what is mounted in one place shows in the other, and in containers that ask for that:
/// so KubeVirt's agent gives disks to machines.
fn bind(source: &Path, target: &Path, is_joint: bool) -> io::Result<()> {
    let source = source.canonicalize()?;
    // It would show itself, with all that is shown there later.
    if target.starts_with(&source) {
        return Ok(());
    }
    make(target)?;
    mount(Some(&source), target, None::<&str>, MsFlags::MS_BIND, None::<&str>)?;
    if is_joint { Ok(()) } else { make_private(target) }
}

fn make(directory: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o750).create(directory)
}

/// Takes away what is shown of a pod's volumes, before anything is removed from them. Blocking.
pub(super) fn hide(volumes: &Path) -> Result<(), VolumeError> {
    let link = volumes.join(LINK);
    let place = match std::fs::read_link(&link) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => return Ok(()),
        read => read.map_err(failed("read", &link, LINK))?,
    };
    for plugin in PLUGINS {
        let directory = place.join(plugin);
        match plugin {
            NFS => detach_below(&directory)?,
            _ => unmount_below(&directory)?,
        }
        remove_places(&directory).map_err(failed("remove", &directory, LINK))?;
    }
    for around in place.ancestors().take(2) {
        if std::fs::remove_dir(around).is_err() {
            break; // Storage drivers have volumes of the pod there.
        }
    }
    std::fs::remove_file(&link).map_err(failed("remove", &link, LINK))
}

/// Takes away what is shown of all pods whose directories lie in `pods`. Blocking.
pub fn hide_all(pods: &Path) -> Result<(), VolumeError> {
    let mut entries = std::fs::read_dir(pods).into_iter().flatten().flatten();
    entries.try_for_each(|pod| hide(&pod.path().join("volumes")))
}

/// Removes a directory with those in it, if they are empty. The kernel refuses where something is still mounted.
fn remove_places(directory: &Path) -> io::Result<()> {
    let entries = match std::fs::read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        entries => entries?.collect::<io::Result<Vec<_>>>()?,
    };
    for path in entries.iter().map(std::fs::DirEntry::path).chain([directory.to_owned()]) {
        match std::fs::remove_dir(&path) {
            Err(error) if error.kind() == ErrorKind::ResourceBusy => return Err(error),
            Err(error) => tracing::warn!(path = %path.display(), %error, "what somebody has left here stays"),
            Ok(()) => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use nix::mount::{MntFlags, umount2};
    use serde_json::{Value, json};
    use xebec_api::storage::{LOCAL_PATH, PROVISIONED_BY};
    use xebec_node_plan::csi::directories::Directories;
    use xebec_node_plan::references::References;
    use xebec_node_plan::volumes::ClaimedVolume;

    use super::super::mounts::tests::apart;
    use super::super::take_down;
    use super::*;

    /// A pod with these volumes. Its claim is called like the PersistentVolume that it has got.
    fn pod(volumes: &Value, claimed: &[Value]) -> Desired {
        let mut references = References::default();
        for volume in claimed {
            let volume = serde_json::from_value(volume.clone()).unwrap();
            let claimed = ClaimedVolume { volume, ..ClaimedVolume::default() };
            references.put_claimed(&claimed.volume.metadata.name.clone().unwrap(), claimed);
        }
        let pod = json!({"metadata": {"name": "web", "namespace": "shop", "uid": "u1"},
            "spec": {"containers": [], "volumes": volumes}});
        Desired { pod: serde_json::from_value(pod).unwrap(), removed: false, references }
    }

    fn claim_of(name: &str) -> Value {
        json!({"name": format!("of-{name}"), "persistentVolumeClaim": {"claimName": name}})
    }

    fn local(name: &str, path: &Path) -> Value {
        json!({"metadata": {"name": name}, "spec": {"local": {"path": path}}})
    }

    #[test]
    fn volumes_are_called_as_with_a_kubelet() {
        let check = |volume: Value, claimed: Value, expect: Option<(&'static str, &str)>| {
            let desired = pod(&json!([volume]), &[claimed]);
            let found = name_of(&desired.spec().volumes.as_ref().unwrap()[0], &desired);
            assert_eq!(found, expect.map(|(plugin, name)| (plugin, name.to_owned())), "{volume}");
        };
        let own = |source: &str| json!({"name": "v", source: {}});
        let disk = local("pv", Path::new("/disk"));
        for (source, plugin) in [
            ("emptyDir", "kubernetes.io~empty-dir"),
            ("configMap", "kubernetes.io~configmap"),
            ("secret", "kubernetes.io~secret"),
            ("downwardAPI", "kubernetes.io~downward-api"),
            ("projected", "kubernetes.io~projected"),
        ] {
            check(own(source), disk.clone(), Some((plugin, "v")));
        }
        let nfs = json!({"server": "nas", "path": "/srv"});
        check(json!({"name": "v", "nfs": nfs}), disk.clone(), Some(("kubernetes.io~nfs", "v")));
        check(json!({"name": "v", "hostPath": {"path": "/srv"}}), disk.clone(), None);
        check(json!({"name": "v", "csi": {"driver": "d"}}), disk.clone(), None);
        check(json!({"name": "v", "image": {"reference": "shop/model"}}), disk.clone(), None);

        let volume = |spec: Value| json!({"metadata": {"name": "pv"}, "spec": spec});
        let mut kept = local("pv", Path::new("/storage/pv"));
        kept["metadata"]["annotations"] = json!({PROVISIONED_BY: LOCAL_PATH});
        check(claim_of("pv"), kept, Some(("kubernetes.io~local-volume", "pv")));
        check(claim_of("pv"), disk.clone(), Some(("kubernetes.io~local-volume", "pv")));
        check(claim_of("pv"), volume(json!({"nfs": nfs})), Some(("kubernetes.io~nfs", "pv")));
        check(claim_of("pv"), volume(json!({"hostPath": {"path": "/srv"}})), None);
        check(claim_of("pv"), volume(json!({"csi": {"driver": "d", "volumeHandle": "h"}})), None);
        check(claim_of("another"), disk, None);
    }

    #[test]
    fn files_are_shown_and_stay_when_that_ends() {
        apart(come_and_go);
    }

    fn come_and_go(node: &Path) {
        let node = node.canonicalize().unwrap();
        let (volumes, disk, directories) =
            (node.join("pods/u1/volumes"), node.join("disk"), Directories::new(&node.join("kubelet")));
        let place = directories.pods().join("u1/volumes");
        let driver = place.join("kubernetes.io~csi/pvc-1/mount");
        for directory in [volumes.join("cache"), disk.clone(), driver.clone()] {
            std::fs::create_dir_all(directory).unwrap();
        }
        for (name, target) in [("of-disk", &disk), ("of-all", &node)] {
            symlink(target, volumes.join(name)).unwrap();
        }
        std::fs::write(disk.join("film"), "x").unwrap();
        let own = json!([{"name": "cache", "emptyDir": {}}, claim_of("disk"), claim_of("all")]);
        let desired = pod(&own, &[local("disk", &disk), local("all", &node)]);
        let roots = VolumeRoots { kept: &node, drivers: &directories, uid: "u1" };
        for _ in 0..2 {
            show(&volumes, &roots, &desired);
        }
        let (cache, film) =
            (place.join("kubernetes.io~empty-dir/cache"), place.join("kubernetes.io~local-volume/disk/film"));
        std::fs::write(cache.join("seen"), "x").unwrap();
        assert!(film.exists() && volumes.join("cache/seen").exists());
        let shown = MountTable::read(Path::new(MOUNTS)).unwrap().below(&place);
        assert_eq!(shown, [cache.as_path(), film.parent().unwrap()], "each once, and none that would show itself");

        // Something of the node's has taken a mount away, and somebody has written where it was.
        umount2(&cache, MntFlags::MNT_DETACH).unwrap();
        std::fs::write(cache.join("lost"), "x").unwrap();
        for _ in 0..2 {
            take_down(&volumes).unwrap();
        }
        assert!(disk.join("film").exists() && volumes.join("cache/seen").exists(), "volumes keep their files");
        assert!(cache.join("lost").exists() && driver.exists() && !film.parent().unwrap().exists());

        for directory in [cache, place.join("kubernetes.io~csi")] {
            std::fs::remove_dir_all(directory).unwrap();
        }
        show(&volumes, &roots, &desired);
        assert!(film.exists());
        hide_all(&node.join("pods")).unwrap();
        assert!(!directories.pods().join("u1").exists(), "nothing is left");
        assert!(disk.join("film").exists());
    }

    #[test]
    fn a_pod_does_without_a_kubelets_directories() {
        let node = tempfile::tempdir().unwrap();
        let (volumes, directories) = (node.path().join("volumes"), Directories::new(&node.path().join("kubelet")));
        std::fs::create_dir_all(volumes.join("cache")).unwrap();
        let roots = VolumeRoots { kept: node.path(), drivers: &directories, uid: "u1" };
        show(&volumes, &roots, &pod(&json!([{"name": "cache", "emptyDir": {}}]), &[]));
        take_down(&volumes).unwrap();
        assert!(!directories.root().exists() && !volumes.join(LINK).exists());
    }
}
