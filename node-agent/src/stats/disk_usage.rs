//! Measures how much of the node's disk a pod uses, by walking its directories.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cap_std::ambient_authority;
use cap_std::fs::{Dir, MetadataExt};
use xebec_node_host::layout::Layout;
use xebec_node_plan::resources::eviction::storage::on_disk;
use xebec_proto::task;

use crate::containerd::{DiskUsage, Runtime, copied_bytes};
use crate::logs::LogStore;
use crate::pods::PodView;
use crate::volumes::image_scratch;

/// A pod's disk usage, by container and volume.
pub(crate) struct PodDisk {
    pub(crate) containers: BTreeMap<String, ContainerDisk>,
    pub(crate) volumes: BTreeMap<String, DiskUsage>,
}

/// A container's disk usage.
pub(crate) struct ContainerDisk {
    /// Data written to the root file system and to Dockerfile `VOLUME` paths, excluding the image's own content.
    pub(crate) changes: DiskUsage,
    pub(crate) logs: DiskUsage,
}

impl ContainerDisk {
    pub(crate) fn total(&self) -> DiskUsage {
        self.changes.plus(self.logs)
    }
}

impl PodDisk {
    pub(crate) fn total(&self) -> DiskUsage {
        let containers = self.containers.values().map(ContainerDisk::total);
        containers.chain(self.volumes.values().copied()).fold(DiskUsage::default(), DiskUsage::plus)
    }
}

/// Measures the disk usage of pods.
#[derive(Clone)]
pub struct DiskMeter {
    pub layout: Layout,
    pub runtime: Arc<dyn Runtime>,
    pub logs: LogStore,
}

impl DiskMeter {
    /// Measures a pod's disk usage. Walks directories, which can be slow.
    pub(crate) async fn measure(&self, view: &PodView) -> PodDisk {
        let desired = view.desired.borrow().clone();
        let instances: Vec<(String, Option<String>)> = {
            let observed = view.observed.borrow();
            observed.containers.iter().map(|(name, record)| (name.clone(), record.instance_id().cloned())).collect()
        };
        let directory = self.layout.pod(desired.pod.metadata.uid.as_deref().unwrap_or_default()).join("volumes");
        let mut containers = BTreeMap::new();
        for (name, id) in instances {
            let changes = match id {
                Some(id) => {
                    let in_volumes = written_to_dockerfile_volumes(image_scratch(&directory, &id)).await;
                    self.runtime.disk_use(&id).await.unwrap_or_default().plus(in_volumes)
                }
                None => DiskUsage::default(),
            };
            let logs = measure_directories(vec![self.logs.directory(&desired.pod, &name)]).await;
            let logs = logs.into_iter().fold(DiskUsage::default(), DiskUsage::plus);
            containers.insert(name, ContainerDisk { changes, logs });
        }
        let names: Vec<String> = on_disk(desired.spec()).map(|volume| volume.name.clone()).collect();
        let volumes = measure_directories(names.iter().map(|name| directory.join(name)).collect()).await;
        PodDisk { containers, volumes: names.into_iter().zip(volumes).collect() }
    }
}

async fn written_to_dockerfile_volumes(scratch: PathBuf) -> DiskUsage {
    if !scratch.exists() {
        return DiskUsage::default();
    }
    let copied = copied_bytes(&scratch);
    let total = measure_directories(vec![scratch]).await.into_iter().fold(DiskUsage::default(), DiskUsage::plus);
    DiskUsage { bytes: total.bytes.saturating_sub(copied), ..total }
}

/// Returns the disk usage of each directory. One that cannot be read counts as empty.
async fn measure_directories(paths: Vec<PathBuf>) -> Vec<DiskUsage> {
    let measure_all = move || paths.iter().map(|path| directory_usage(path).unwrap_or_default()).collect();
    task::spawn_blocking(measure_all).await.unwrap_or_default()
}

/// Sums the disk usage under `path`. Containers can write there, so symlinks are not followed and nothing outside the
/// directory is accessed.
fn directory_usage(path: &Path) -> io::Result<DiskUsage> {
    let top = Dir::open_ambient_dir(path, ambient_authority())?;
    let (mut sum, mut pending) = (DiskUsage::default(), vec![PathBuf::from(".")]);
    let mut linked = BTreeSet::new();
    while let Some(directory) = pending.pop() {
        // The directory may have been removed meanwhile.
        let Ok(entries) = top.read_dir(&directory) else { continue };
        for entry in entries.flatten() {
            let Ok(metadata) = entry.metadata() else { continue };
            // A file with several hard links is counted once.
            if metadata.nlink() > 1 && !metadata.is_dir() && !linked.insert((metadata.dev(), metadata.ino())) {
                continue;
            }
            sum = sum.plus(DiskUsage { bytes: metadata.blocks().saturating_mul(512), files: 1 });
            if metadata.is_dir() {
                pending.push(directory.join(entry.file_name()));
            }
        }
    }
    Ok(sum)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hard_links_are_counted_once_and_symlinks_are_not_followed() {
        let outside = tempfile::tempdir().unwrap();
        std::fs::write(outside.path().join("large"), vec![1; 1 << 20]).unwrap();
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(dir.path().join("a/b")).unwrap();
        std::fs::write(dir.path().join("a/b/file"), vec![1; 100_000]).unwrap();
        std::os::unix::fs::symlink(outside.path(), dir.path().join("a/link")).unwrap();
        std::fs::hard_link(dir.path().join("a/b/file"), dir.path().join("a/again")).unwrap();
        let found = directory_usage(dir.path()).unwrap();
        assert_eq!(found.files, 4, "a, a/b, its file and the link");
        assert!((100_000..300_000).contains(&found.bytes), "{found:?}");
    }
}
