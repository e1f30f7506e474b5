//! What is left on the node, and what pods use of it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use cap_std::ambient_authority;
use cap_std::fs::{Dir, MetadataExt};
use xebec_node_plan::eviction::storage::{StorageUsage, on_disk};
use xebec_node_plan::eviction::thresholds::{Room, Signal};

use crate::containerd::{DiskUse, copied_bytes};
use crate::facts::{memory_room, process_room, rooms_of_disk};
use crate::node::Node;
use crate::pods::PodView;
use crate::volumes::image_scratch;

/// What is left of everything; what cannot be measured is left out.
pub(super) fn rooms(node: &Node) -> BTreeMap<Signal, Room> {
    let [disk, inodes] = rooms_of_disk(&node.config.data_dir);
    let all = [
        (Signal::Memory, memory_room()),
        (Signal::PodMemory, node.cgroups.memory_room()),
        (Signal::Disk, disk),
        (Signal::Inodes, inodes),
        (Signal::Processes, process_room()),
    ];
    all.into_iter().filter_map(|(signal, room)| Some((signal, room?))).collect()
}

/// What a pod uses of something.
pub(super) async fn used(node: &Node, view: &PodView, signal: Signal) -> u64 {
    let uid = view.desired.borrow().pod.metadata.uid.clone().unwrap_or_default();
    let cgroup = node.cgroups.pod(&uid);
    match signal {
        Signal::Memory | Signal::PodMemory => node.cgroups.usage(&cgroup).map_or(0, |usage| usage.memory_bytes),
        Signal::Processes => node.cgroups.processes(&cgroup),
        Signal::Disk => disk_use(node, view).await.total().bytes,
        Signal::Inodes => disk_use(node, view).await.total().files,
    }
}

/// What a pod has written, in bytes.
pub(super) async fn written(node: &Node, view: &PodView) -> StorageUsage {
    let PodDisk { containers, volumes } = disk_use(node, view).await;
    StorageUsage {
        containers: containers.into_iter().map(|(name, uses)| (name, uses.total().bytes)).collect(),
        volumes: volumes.into_iter().map(|(name, uses)| (name, uses.bytes)).collect(),
    }
}

/// What a pod has on the node's disk, by container and volume.
pub(crate) struct PodDisk {
    pub(crate) containers: BTreeMap<String, ContainerDisk>,
    pub(crate) volumes: BTreeMap<String, DiskUse>,
}

/// What a container has there.
pub(crate) struct ContainerDisk {
    /// Of its root file system and its image's volumes, what is not its image's.
    pub(crate) changes: DiskUse,
    pub(crate) logs: DiskUse,
}

impl ContainerDisk {
    fn total(&self) -> DiskUse {
        self.changes.and(self.logs)
    }
}

impl PodDisk {
    pub(crate) fn total(&self) -> DiskUse {
        let containers = self.containers.values().map(ContainerDisk::total);
        containers.chain(self.volumes.values().copied()).fold(DiskUse::default(), DiskUse::and)
    }
}

/// Counts files, which may take long.
pub(crate) async fn disk_use(node: &Node, view: &PodView) -> PodDisk {
    let desired = view.desired.borrow().clone();
    let instances: Vec<(String, Option<String>)> = {
        let observed = view.observed.borrow();
        observed.containers.iter().map(|(name, record)| (name.clone(), record.instance_id().cloned())).collect()
    };
    let directory = super::volumes(node, desired.pod.metadata.uid.as_deref().unwrap_or_default());
    let mut containers = BTreeMap::new();
    for (name, id) in instances {
        let changes = match id {
            Some(id) => {
                let in_volumes = written_to_image_volumes(image_scratch(&directory, &id)).await;
                node.runtime.disk_use(&id).await.unwrap_or_default().and(in_volumes)
            }
            None => DiskUse::default(),
        };
        let logs = count(vec![node.logs.directory(&desired.pod, &name)]).await;
        let logs = logs.into_iter().fold(DiskUse::default(), DiskUse::and);
        containers.insert(name, ContainerDisk { changes, logs });
    }
    let names: Vec<String> = on_disk(desired.spec()).map(|volume| volume.name.clone()).collect();
    let volumes = count(names.iter().map(|name| directory.join(name)).collect()).await;
    PodDisk { containers, volumes: names.into_iter().zip(volumes).collect() }
}

async fn written_to_image_volumes(scratch: PathBuf) -> DiskUse {
    if !scratch.exists() {
        return DiskUse::default();
    }
    let copied = copied_bytes(&scratch);
    let all = count(vec![scratch]).await.into_iter().fold(DiskUse::default(), DiskUse::and);
    DiskUse { bytes: all.bytes.saturating_sub(copied), ..all }
}

/// What directories take up; one that cannot be read takes nothing.
async fn count(paths: Vec<PathBuf>) -> Vec<DiskUse> {
    let each = move || paths.iter().map(|path| tree(path).unwrap_or_default()).collect();
    tokio::task::spawn_blocking(each).await.unwrap_or_default()
}

/// Containers may write here, so no link is followed, and nothing outside the directory is reached.
fn tree(path: &Path) -> io::Result<DiskUse> {
    let top = Dir::open_ambient_dir(path, ambient_authority())?;
    let (mut sum, mut left) = (DiskUse::default(), vec![PathBuf::from(".")]);
    let mut linked = BTreeSet::new();
    while let Some(directory) = left.pop() {
        // It may be gone by now.
        let Ok(entries) = top.read_dir(&directory) else { continue };
        for entry in entries.flatten() {
            let Ok(metadata) = entry.metadata() else { continue };
            // A file takes its room once, however many names it has.
            if metadata.nlink() > 1 && !metadata.is_dir() && !linked.insert((metadata.dev(), metadata.ino())) {
                continue;
            }
            sum = sum.and(DiskUse { bytes: metadata.blocks().saturating_mul(512), files: 1 });
            if metadata.is_dir() {
                left.push(directory.join(entry.file_name()));
            }
        }
    }
    Ok(sum)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_lies_below_is_counted_once_and_what_links_lead_to_is_not() {
        let outside = tempfile::tempdir().unwrap();
        std::fs::write(outside.path().join("large"), vec![1; 1 << 20]).unwrap();
        let place = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(place.path().join("a/b")).unwrap();
        std::fs::write(place.path().join("a/b/file"), vec![1; 100_000]).unwrap();
        std::os::unix::fs::symlink(outside.path(), place.path().join("a/link")).unwrap();
        std::fs::hard_link(place.path().join("a/b/file"), place.path().join("a/again")).unwrap();
        let found = tree(place.path()).unwrap();
        assert_eq!(found.files, 4, "a, a/b, its file and the link");
        assert!((100_000..300_000).contains(&found.bytes), "{found:?}");
    }
}
