//! Exposes volumes at the paths that a kubelet uses, for tools that look for pod files there, such as backup tools and
//! KubeVirt.
//!
//! ```text
//! <pod>/volumes/cache                                                  the volume, or a symlink to it
//! <pod>/volumes/.shown ─▶ <kubelet>/pods/<uid>/volumes
//!                             └─ kubernetes.io~empty-dir/cache         a bind mount of the volume
//! ```
//!
//! These tools run in containers that see only the kubelet's directories, so a symlink would dangle. No data is stored
//! there: teardown removes only mounts and their empty mount points. The `.shown` symlink exists from before the first
//! mount until after the last unmount, so pod teardown finds all of them.

use std::collections::BTreeMap;
use std::fs::DirBuilder;
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use k8s_openapi::api::core::v1::Volume;
use nix::mount::{MsFlags, mount};
use tokio::runtime::Handle;
use xebec_node_plan::desired::Desired;
use xebec_node_plan::storage::volumes::{VolumeLocation, claim, is_plain_name, location};
use xebec_proto::causes::chain;

use super::claimed::{ensure_symlink, io_error};
use super::mounts::{detach_below, make_private, unmount_below, volume_path};
use super::{VolumeError, VolumeRoots, nfs};
use crate::linux::mount_table::{MOUNTINFO, MountTable};

/// A sibling of the volumes. It cannot collide with them, because volume names contain no dot.
const LINK: &str = ".shown";

const EMPTY_DIR: &str = "kubernetes.io~empty-dir";
const LOCAL: &str = "kubernetes.io~local-volume";
const NFS: &str = "kubernetes.io~nfs";
const CONFIG_MAP: &str = "kubernetes.io~configmap";
const SECRET: &str = "kubernetes.io~secret";
const DOWNWARD_API: &str = "kubernetes.io~downward-api";
const PROJECTED: &str = "kubernetes.io~projected";
/// The plugin directories in which volumes are exposed. CSI drivers manage their own.
const PLUGINS: [&str; 7] = [EMPTY_DIR, LOCAL, NFS, CONFIG_MAP, SECRET, DOWNWARD_API, PROJECTED];

/// Exposes a pod's prepared volumes at the kubelet paths. Failure does not keep the pod from running. Blocking; must
/// run on a runtime's thread.
pub(super) fn expose(volumes: &Path, node: &VolumeRoots<'_>, desired: &Desired) {
    // If the agent could not create this directory, it has already logged that.
    let Ok(pods) = node.drivers.pods().canonicalize() else { return };
    if let Err(error) = expose_at(&pods.join(node.uid).join("volumes"), volumes, desired) {
        tracing::warn!(
            uid = node.uid,
            error = chain(&error),
            "failed to expose some of the pod's volumes at their kubelet paths"
        );
    }
}

/// Returns the kubelet path of each of the pod's volumes, and whether the volume is on an NFS server.
pub(crate) fn exposed_paths(volumes: &Path, desired: &Desired) -> Vec<(PathBuf, bool)> {
    let Ok(exposed_dir) = std::fs::read_link(volumes.join(LINK)) else { return Vec::new() };
    let contains_itself =
        |volume: &Volume| volume_path(volumes, volume).canonicalize().is_ok_and(|root| exposed_dir.starts_with(root));
    let exposed_path = |volume: &Volume| {
        let (plugin, name) =
            plugin_and_name(volume, desired).filter(|(plugin, _)| *plugin != LOCAL || !contains_itself(volume))?;
        Some((exposed_dir.join(plugin).join(name), plugin == NFS))
    };
    desired.spec().volumes.iter().flatten().filter_map(exposed_path).collect()
}

/// Mounts any of the [`exposed_paths`] that are not mounted. Blocking; must run on a runtime's thread.
pub(crate) fn restore_exposed(volumes: &Path, desired: &Desired) -> Result<(), VolumeError> {
    let link = volumes.join(LINK);
    expose_at(&std::fs::read_link(&link).map_err(io_error("read", &link, LINK))?, volumes, desired)
}

fn expose_at(exposed_dir: &Path, volumes: &Path, desired: &Desired) -> Result<(), VolumeError> {
    let link = volumes.join(LINK);
    if std::fs::read_link(&link).is_ok_and(|previous| previous != exposed_dir) {
        unexpose(volumes)?;
    }
    ensure_symlink(&link, exposed_dir).map_err(io_error("link", &link, LINK))?;
    let table = MountTable::read(Path::new(MOUNTINFO)).map_err(io_error("read", Path::new(MOUNTINFO), LINK))?;
    let named =
        desired.spec().volumes.iter().flatten().filter_map(|volume| Some((plugin_and_name(volume, desired)?, volume)));
    // A claim that the pod uses twice is exposed once.
    let by_name: BTreeMap<(&str, String), &Volume> = named.collect();
    let missing =
        by_name.into_iter().map(|((plugin, name), volume)| (plugin, exposed_dir.join(plugin).join(name), volume));
    let missing = missing.filter(|(_, target, _)| !table.is_mount_point(target));
    let results = missing.map(|(plugin, target, volume)| {
        let results = expose_volume(plugin, volume, &volume_path(volumes, volume), &target);
        if results.is_err() {
            // A missing directory is less misleading than a seemingly empty volume.
            std::fs::remove_dir(&target).ok();
        }
        results
    });
    // One failure does not stop the other volumes from being exposed.
    results.fold(Ok(()), Result::and)
}

/// Returns the plugin directory and name that a kubelet would use for the volume. Returns `None` if the volume is
/// stored elsewhere or published by its CSI driver.
fn plugin_and_name(volume: &Volume, desired: &Desired) -> Option<(&'static str, String)> {
    let plugin = match location(&desired.pod, volume, &desired.references) {
        None => inline_volume_plugin(volume)?,
        Some(Ok(VolumeLocation::Kept(_) | VolumeLocation::Local(_))) => LOCAL,
        Some(Ok(VolumeLocation::Nfs(_))) => NFS,
        Some(_) => return None,
    };
    // A claimed volume is named after its PersistentVolume.
    let name = match claim(&desired.pod, volume) {
        Some(claim) => desired.references.claimed(&claim)?.volume.metadata.name.clone()?,
        None => volume.name.clone(),
    };
    is_plain_name(&name).then_some((plugin, name))
}

fn inline_volume_plugin(volume: &Volume) -> Option<&'static str> {
    let all = [
        (volume.empty_dir.is_some(), EMPTY_DIR),
        (volume.config_map.is_some(), CONFIG_MAP),
        (volume.secret.is_some(), SECRET),
        (volume.downward_api.is_some(), DOWNWARD_API),
        (volume.projected.is_some(), PROJECTED),
    ];
    all.into_iter().find_map(|(is_set, plugin)| is_set.then_some(plugin))
}

fn expose_volume(plugin: &str, volume: &Volume, source: &Path, target: &Path) -> Result<(), VolumeError> {
    if plugin == NFS {
        let result = create_dir(target).map_err(nfs::NfsError::Io);
        let result = result.and_then(|()| Handle::current().block_on(nfs::bind_mount(source, target)));
        return result.map_err(|source| VolumeError::Nfs { volume: volume.name.clone(), source });
    }
    bind(source, target, plugin == EMPTY_DIR).map_err(io_error("bind-mount", target, &volume.name))
}

/// Bind-mounts a volume. With `propagate`, mounts made at either path propagate to the other, and to containers that
/// request propagation. KubeVirt's node agent uses this to attach disks to VMs.
fn bind(source: &Path, target: &Path, propagate: bool) -> io::Result<()> {
    let source = source.canonicalize()?;
    // The volume would contain itself, and everything that is exposed there later.
    if target.starts_with(&source) {
        return Ok(());
    }
    create_dir(target)?;
    mount(Some(&source), target, None::<&str>, MsFlags::MS_BIND, None::<&str>)?;
    if propagate { Ok(()) } else { make_private(target) }
}

fn create_dir(directory: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o750).create(directory)
}

/// Unmounts a pod's volumes from the kubelet paths. Must run before anything is removed from them. Blocking.
pub(super) fn unexpose(volumes: &Path) -> Result<(), VolumeError> {
    let link = volumes.join(LINK);
    let exposed_dir = match std::fs::read_link(&link) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => return Ok(()),
        read => read.map_err(io_error("read", &link, LINK))?,
    };
    for plugin in PLUGINS {
        let directory = exposed_dir.join(plugin);
        match plugin {
            NFS => detach_below(&directory)?,
            _ => unmount_below(&directory)?,
        }
        remove_mount_points(&directory).map_err(io_error("remove", &directory, LINK))?;
    }
    for ancestor in exposed_dir.ancestors().take(2) {
        if std::fs::remove_dir(ancestor).is_err() {
            break; // CSI drivers still have volumes of the pod there.
        }
    }
    std::fs::remove_file(&link).map_err(io_error("remove", &link, LINK))
}

/// Unmounts the kubelet paths of all pods whose directories are in `pods`. Blocking.
pub fn unexpose_all(pods: &Path) -> Result<(), VolumeError> {
    let mut entries = std::fs::read_dir(pods).into_iter().flatten().flatten();
    entries.try_for_each(|pod| unexpose(&pod.path().join("volumes")))
}

/// Removes a directory and its subdirectories if they are empty. The kernel rejects this for a directory that is still
/// a mount point.
fn remove_mount_points(directory: &Path) -> io::Result<()> {
    let entries = match std::fs::read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        entries => entries?.collect::<io::Result<Vec<_>>>()?,
    };
    for path in entries.iter().map(std::fs::DirEntry::path).chain([directory.to_owned()]) {
        match std::fs::remove_dir(&path) {
            Err(error) if error.kind() == ErrorKind::ResourceBusy => return Err(error),
            Err(error) => {
                tracing::warn!(path = %path.display(), %error, "leaving unexpected files in a kubelet volume directory")
            }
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
    use xebec_model::storage::{LOCAL_PATH, PROVISIONED_BY};
    use xebec_node_plan::desired::claimed_volume::ClaimedVolume;
    use xebec_node_plan::desired::references::References;
    use xebec_node_plan::storage::csi::directories::KubeletDirectories;

    use super::super::mounts::tests::in_mount_namespace;
    use super::super::tear_down;
    use super::*;

    /// Returns a pod with these volumes. Each claim has the same name as its PersistentVolume.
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
    fn volume_paths_match_the_kubelet() {
        let check = |volume: Value, claimed: Value, expect: Option<(&'static str, &str)>| {
            let desired = pod(&json!([volume]), &[claimed]);
            let found = plugin_and_name(&desired.spec().volumes.as_ref().unwrap()[0], &desired);
            assert_eq!(found, expect.map(|(plugin, name)| (plugin, name.to_owned())), "{volume}");
        };
        let inline = |source: &str| json!({"name": "v", source: {}});
        let disk = local("pv", Path::new("/disk"));
        for (source, plugin) in [
            ("emptyDir", "kubernetes.io~empty-dir"),
            ("configMap", "kubernetes.io~configmap"),
            ("secret", "kubernetes.io~secret"),
            ("downwardAPI", "kubernetes.io~downward-api"),
            ("projected", "kubernetes.io~projected"),
        ] {
            check(inline(source), disk.clone(), Some((plugin, "v")));
        }
        let nfs = json!({"server": "nas", "path": "/srv"});
        check(json!({"name": "v", "nfs": nfs}), disk.clone(), Some(("kubernetes.io~nfs", "v")));
        check(json!({"name": "v", "hostPath": {"path": "/srv"}}), disk.clone(), None);
        check(json!({"name": "v", "csi": {"driver": "d"}}), disk.clone(), None);
        check(json!({"name": "v", "image": {"reference": "shop/model"}}), disk.clone(), None);

        let volume = |spec: Value| json!({"metadata": {"name": "pv"}, "spec": spec});
        let mut provisioned = local("pv", Path::new("/storage/pv"));
        provisioned["metadata"]["annotations"] = json!({PROVISIONED_BY: LOCAL_PATH});
        check(claim_of("pv"), provisioned, Some(("kubernetes.io~local-volume", "pv")));
        check(claim_of("pv"), disk.clone(), Some(("kubernetes.io~local-volume", "pv")));
        check(claim_of("pv"), volume(json!({"nfs": nfs})), Some(("kubernetes.io~nfs", "pv")));
        check(claim_of("pv"), volume(json!({"hostPath": {"path": "/srv"}})), None);
        check(claim_of("pv"), volume(json!({"csi": {"driver": "d", "volumeHandle": "h"}})), None);
        check(claim_of("another"), disk, None);
    }

    #[test]
    fn exposed_files_survive_teardown() {
        in_mount_namespace(expose_and_tear_down);
    }

    fn expose_and_tear_down(node: &Path) {
        let node = node.canonicalize().unwrap();
        let (volumes, disk, directories) =
            (node.join("pods/u1/volumes"), node.join("disk"), KubeletDirectories::new(&node.join("kubelet")));
        let exposed_dir = directories.pods().join("u1/volumes");
        let driver = exposed_dir.join("kubernetes.io~csi/pvc-1/mount");
        for directory in [volumes.join("cache"), disk.clone(), driver.clone()] {
            std::fs::create_dir_all(directory).unwrap();
        }
        for (name, target) in [("of-disk", &disk), ("of-all", &node)] {
            symlink(target, volumes.join(name)).unwrap();
        }
        std::fs::write(disk.join("film"), "x").unwrap();
        let inline = json!([{"name": "cache", "emptyDir": {}}, claim_of("disk"), claim_of("all")]);
        let desired = pod(&inline, &[local("disk", &disk), local("all", &node)]);
        let roots = VolumeRoots { kept: &node, drivers: &directories, uid: "u1" };
        for _ in 0..2 {
            expose(&volumes, &roots, &desired);
        }
        let (cache, film) = (
            exposed_dir.join("kubernetes.io~empty-dir/cache"),
            exposed_dir.join("kubernetes.io~local-volume/disk/film"),
        );
        std::fs::write(cache.join("seen"), "x").unwrap();
        assert!(film.exists() && volumes.join("cache/seen").exists());
        let mounted = MountTable::read(Path::new(MOUNTINFO)).unwrap().below(&exposed_dir);
        assert_eq!(
            mounted,
            [cache.as_path(), film.parent().unwrap()],
            "each volume is mounted once, and none inside itself"
        );

        // Another process on the node has unmounted a volume, and a file was written to the bare mount point.
        umount2(&cache, MntFlags::MNT_DETACH).unwrap();
        std::fs::write(cache.join("lost"), "x").unwrap();
        for _ in 0..2 {
            tear_down(&volumes).unwrap();
        }
        assert!(disk.join("film").exists() && volumes.join("cache/seen").exists(), "volumes keep their files");
        assert!(cache.join("lost").exists() && driver.exists() && !film.parent().unwrap().exists());

        for directory in [cache, exposed_dir.join("kubernetes.io~csi")] {
            std::fs::remove_dir_all(directory).unwrap();
        }
        expose(&volumes, &roots, &desired);
        assert!(film.exists());
        unexpose_all(&node.join("pods")).unwrap();
        assert!(!directories.pods().join("u1").exists(), "nothing is left");
        assert!(disk.join("film").exists());
    }

    #[test]
    fn missing_kubelet_directory_is_tolerated() {
        let node = tempfile::tempdir().unwrap();
        let (volumes, directories) =
            (node.path().join("volumes"), KubeletDirectories::new(&node.path().join("kubelet")));
        std::fs::create_dir_all(volumes.join("cache")).unwrap();
        let roots = VolumeRoots { kept: node.path(), drivers: &directories, uid: "u1" };
        expose(&volumes, &roots, &pod(&json!([{"name": "cache", "emptyDir": {}}]), &[]));
        tear_down(&volumes).unwrap();
        assert!(!directories.root().exists() && !volumes.join(LINK).exists());
    }
}
