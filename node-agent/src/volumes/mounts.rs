//! Memory-backed mounts for data that must not reach a disk, and the bind mounts of containers.

use std::io;
use std::path::{Path, PathBuf};

use k8s_openapi::api::core::v1::{Container, PodSpec, Volume, VolumeMount};
use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use xebec_node_plan::container::env::expand_fully;
use xebec_node_plan::container::selinux;
use xebec_node_plan::node::kernel::KernelVersion;
use xebec_node_plan::storage::volume_files::is_rendered;

use super::VolumeError;
use super::sub_path::SubPaths;
use crate::containerd::Mount;
use crate::linux::mount_table::{MOUNTINFO, MountTable};

/// Mounts a tmpfs, unless `path` is already a mount point.
pub(super) fn mount_tmpfs(path: &Path, volume: &str, size: Option<i64>, mode: u32) -> Result<(), VolumeError> {
    let size = size.map(|size| format!(",size={size}")).unwrap_or_default();
    mount_memory("tmpfs", path, volume, &format!("mode={mode:o}{size}"))
}

/// Mounts a memory file system for a pod's secrets, unless one is already mounted. Only tmpfs supports SELinux labels,
/// so pods that use them get a tmpfs even if the kernel may swap it.
pub(super) fn mount_for_secrets(path: &Path, volume: &str, spec: &PodSpec) -> Result<(), VolumeError> {
    if selinux::is_requested(spec) && crate::linux::system::has_selinux() {
        return mount_unswapped(path, volume, true).or_else(|_| mount_tmpfs(path, volume, None, 0o755));
    }
    mount_unswapped(path, volume, spec.host_users == Some(false))
}

/// Mounts a memory file system that is never swapped, unless one is already mounted. Only the agent may write to it,
/// because ramfs has no size limit. With `user_namespace` it is a tmpfs, which has a size limit and can be ID-mapped
/// into a pod's user namespace; kernels that support this also support `noswap`.
fn mount_unswapped(path: &Path, volume: &str, user_namespace: bool) -> Result<(), VolumeError> {
    let (kind, options) = if user_namespace { ("tmpfs", "mode=755,noswap") } else { ("ramfs", "mode=755") };
    mount_memory(kind, path, volume, options)
}

fn mount_memory(kind: &str, path: &Path, volume: &str, options: &str) -> Result<(), VolumeError> {
    if is_mount(path) {
        return Ok(());
    }
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    mount(Some(kind), path, Some(kind), flags, Some(options)).map_err(|error| VolumeError::Io {
        volume: volume.to_owned(),
        operation: "mount a memory file system at",
        path: path.to_owned(),
        source: error.into(),
    })
}

/// Whether `path` is a mount point, i.e. on a different device than its parent directory.
pub(super) fn is_mount(path: &Path) -> bool {
    use std::os::unix::fs::MetadataExt;
    let device = |path: &Path| std::fs::metadata(path).map(|metadata| metadata.dev()).ok();
    let parent_device = path.parent().and_then(device);
    device(path).is_some_and(|own_device| parent_device != Some(own_device))
}

/// Unmounts everything below a directory: the agent's memory file systems, and anything that a container mounted into a
/// volume shared with the node. Otherwise, removing the directory would also delete the mounted data. Blocking.
pub fn unmount_below(directory: &Path) -> Result<(), VolumeError> {
    let paths = mounted_below(directory)?;
    for path in &paths {
        make_private(path).map_err(|source| failed("unshare", path, source))?;
    }
    detach(&paths)
}

/// Like [`unmount_below`], for mounts that are already private. Never accesses the mounts, because their server may be
/// unresponsive. Blocking.
pub(super) fn detach_below(directory: &Path) -> Result<(), VolumeError> {
    detach(&mounted_below(directory)?)
}

/// Returns the mount points below a directory, oldest first.
fn mounted_below(directory: &Path) -> Result<Vec<PathBuf>, VolumeError> {
    let Ok(directory) = directory.canonicalize() else { return Ok(Vec::new()) };
    let table =
        MountTable::read(Path::new(MOUNTINFO)).map_err(|source| failed("read", Path::new(MOUNTINFO), source))?;
    Ok(table.below(&directory))
}

fn detach(paths: &[PathBuf]) -> Result<(), VolumeError> {
    // Newest first, because a mount may be on top of an older one.
    for path in paths.iter().rev() {
        match umount2(path, MntFlags::MNT_DETACH | MntFlags::UMOUNT_NOFOLLOW) {
            // Already unmounted together with its parent mount.
            Ok(()) | Err(Errno::EINVAL | Errno::ENOENT) => {}
            Err(error) => return Err(failed("unmount", path, error.into())),
        }
    }
    Ok(())
}

fn failed(operation: &'static str, path: &Path, source: io::Error) -> VolumeError {
    let volume = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    VolumeError::Io { volume, operation, path: path.to_owned(), source }
}

/// Makes a mount private. A subPath of a hostPath volume shares the node's mounts inside it, so unmounting them here
/// would otherwise unmount them on the node too.
pub(crate) fn make_private(path: &Path) -> io::Result<()> {
    let flags = MsFlags::MS_PRIVATE | MsFlags::MS_REC;
    match mount(None::<&str>, path, None::<&str>, flags, None::<&str>) {
        // No longer a mount point.
        Ok(()) | Err(Errno::EINVAL | Errno::ENOENT) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Returns the volume mounts of a container. Blocking.
pub fn bind_mounts(
    directory: &Path,
    spec: &PodSpec,
    container: &Container,
    env: &[(String, String)],
) -> Result<Vec<Mount>, VolumeError> {
    let sub_paths = SubPaths::reset(directory, &container.name)?;
    let kernel = crate::linux::system::kernel();
    let mounts = container.volume_mounts.iter().flatten().enumerate();
    let bind = |(number, mount): (usize, &VolumeMount)| {
        let volume = spec.volumes.iter().flatten().find(|volume| volume.name == mount.name);
        let volume = volume.ok_or_else(|| VolumeError::Missing(mount.name.clone()))?;
        let root = volume_path(directory, volume);
        let source = match sub_path(mount, env)? {
            None => root,
            Some(path) => sub_paths.mount(number, &root, &path, &mount.name)?,
        };
        // Only the agent writes content that comes from the API.
        let no_exec = volume.image.is_some();
        let read_only = mount.read_only == Some(true) || is_rendered(volume) || is_read_only(volume) || no_exec;
        let recursive = is_recursive(mount, kernel);
        let (destination, propagation) = (mount.mount_path.clone(), propagation(mount));
        Ok(Mount { source, destination, read_only, recursive_read_only: recursive, no_exec, propagation })
    };
    mounts.map(bind).collect()
}

/// Whether the volume source is read-only, regardless of the container's `volumeMounts`.
pub(super) fn is_read_only(volume: &Volume) -> bool {
    let flags = [
        volume.persistent_volume_claim.as_ref().and_then(|source| source.read_only),
        volume.csi.as_ref().and_then(|source| source.read_only),
        volume.fc.as_ref().and_then(|source| source.read_only),
        volume.flex_volume.as_ref().and_then(|source| source.read_only),
        volume.iscsi.as_ref().and_then(|source| source.read_only),
    ];
    flags.contains(&Some(true))
}

/// Returns the expanded subPath of a mount, or `None` for the whole volume.
fn sub_path(mount: &VolumeMount, env: &[(String, String)]) -> Result<Option<String>, VolumeError> {
    let lookup = |name: &str| env.iter().find(|(key, _)| key == name).map(|(_, value)| value.clone());
    let expanded = mount.sub_path_expr.as_deref().map(|path| expand_fully(path, lookup)).transpose();
    let expanded = expanded.map_err(|variable| VolumeError::Variable { volume: mount.name.clone(), variable })?;
    Ok(expanded.or_else(|| mount.sub_path.clone()).filter(|path| !path.is_empty()))
}

/// Whether a read-only mount also makes the mounts below it read-only.
fn is_recursive(mount: &VolumeMount, kernel: KernelVersion) -> bool {
    match mount.recursive_read_only.as_deref() {
        Some("IfPossible") => kernel >= KernelVersion::RECURSIVE_READ_ONLY,
        requested => requested == Some("Enabled"),
    }
}

fn propagation(mount: &VolumeMount) -> &'static str {
    match mount.mount_propagation.as_deref() {
        Some("HostToContainer") => "rslave",
        Some("Bidirectional") => "rshared",
        _ => "rprivate",
    }
}

/// Returns the host path of one of the pod's volumes.
pub(super) fn volume_path(directory: &Path, volume: &Volume) -> PathBuf {
    match &volume.host_path {
        Some(source) => PathBuf::from(&source.path),
        None => {
            let path = directory.join(&volume.name);
            // For claims and CSI volumes, this path is a symlink.
            std::fs::read_link(&path).unwrap_or(path)
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use nix::sched::{CloneFlags, unshare};
    use xebec_test_support::machine::Need;
    use xebec_test_support::skip;

    use super::*;

    /// Runs `work` in a new mount namespace.
    pub(crate) fn in_mount_namespace(work: fn(&Path)) {
        if skip::unless(Need::Mounts) {
            return;
        }
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().to_owned();
        let worker = std::thread::spawn(move || {
            unshare(CloneFlags::CLONE_NEWNS).unwrap();
            set_propagation(Path::new("/"), MsFlags::MS_PRIVATE | MsFlags::MS_REC);
            work(&path);
        });
        worker.join().unwrap();
    }

    fn set_propagation(path: &Path, flags: MsFlags) {
        mount(None::<&str>, path, None::<&str>, flags, None::<&str>).unwrap();
    }

    #[test]
    fn secret_volumes_use_unswappable_memory() {
        in_mount_namespace(|path| {
            (0..2).for_each(|_| mount_unswapped(path, "v", false).unwrap());
            let mounts = std::fs::read_to_string("/proc/thread-self/mounts").unwrap();
            let mounts_at_path = mounts.lines().filter(|line| line.contains(&path.display().to_string()));
            assert_eq!(mounts_at_path.filter_map(|line| line.split(' ').nth(2)).collect::<Vec<_>>(), ["ramfs"]);
        });
    }

    #[test]
    fn unmounting_a_sub_path_preserves_node_mounts() {
        in_mount_namespace(mount_and_unmount_sub_path);
    }

    /// Uses shared mount propagation, as systemd does.
    fn mount_and_unmount_sub_path(node: &Path) {
        mount_tmpfs(node, "node", None, 0o755).unwrap();
        set_propagation(node, MsFlags::MS_SHARED);
        let disk = node.join("media/disk");
        std::fs::create_dir_all(&disk).unwrap();
        mount_tmpfs(&disk, "disk", None, 0o755).unwrap();
        std::fs::write(disk.join("film"), "x").unwrap();
        let volumes = node.join("volumes");
        let sub_path_mount = SubPaths::reset(&volumes, "c").unwrap().mount(0, node, "media", "v").unwrap();
        assert!(sub_path_mount.join("disk/film").exists());
        unmount_below(&volumes).unwrap();
        assert!(!sub_path_mount.join("disk").exists());
        assert!(disk.join("film").exists(), "the disk is still mounted");
    }

    #[test]
    fn api_backed_and_read_only_volumes_are_mounted_read_only() {
        let spec: PodSpec = serde_json::from_value(serde_json::json!({
            "containers": [],
            "volumes": [
                {"name": "scratch", "emptyDir": {}}, {"name": "map", "configMap": {"name": "m"}},
                {"name": "secret", "secret": {"secretName": "s"}}, {"name": "pod", "downwardAPI": {}},
                {"name": "all", "projected": {"sources": []}},
                {"name": "claim", "persistentVolumeClaim": {"claimName": "c"}},
                {"name": "archive", "persistentVolumeClaim": {"claimName": "a", "readOnly": true}},
                {"name": "model", "image": {"reference": "shop/model"}},
            ],
        }))
        .unwrap();
        let mount = |name: &str| serde_json::json!({"name": name, "mountPath": format!("/{name}"), "readOnly": false});
        let mounts: Vec<_> = ["scratch", "map", "secret", "pod", "all", "claim", "archive", "model"].map(mount).into();
        let container = serde_json::from_value(serde_json::json!({"name": "c", "volumeMounts": mounts})).unwrap();
        let directory = tempfile::tempdir().unwrap();
        let mounts = bind_mounts(directory.path(), &spec, &container, &[]).unwrap();
        let read_only: Vec<bool> = mounts.iter().map(|mount| mount.read_only).collect();
        assert_eq!(read_only, [false, true, true, true, true, false, true, true]);
        assert!(mounts[7].no_exec && !mounts[0].no_exec);
    }

    #[test]
    fn recursive_read_only_depends_on_kernel_support() {
        let is_recursive = |requested: &str, kernel: KernelVersion| {
            let mount = VolumeMount { recursive_read_only: Some(requested.to_owned()), ..VolumeMount::default() };
            is_recursive(&mount, kernel)
        };
        let if_possible = [KernelVersion(5, 10), KernelVersion(5, 12)].map(|kernel| is_recursive("IfPossible", kernel));
        assert_eq!(if_possible, [false, true]);
        assert!(is_recursive("Enabled", KernelVersion(5, 10)) && !is_recursive("Disabled", KernelVersion(6, 1)));
    }
}
