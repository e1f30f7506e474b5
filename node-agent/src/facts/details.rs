//! What of the usage is measured only while masters want to know it in detail.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use tokio::time::Instant;
use xebec_proto::v1::{CgroupUsage, ContainerDetails, FileSystemUsage, FilesUsage, NodeDetails, PodDetails};

use super::interfaces::interfaces;
use super::volumes::measure;
use crate::cgroups::{Cgroups, fields};
use crate::containerd::DiskUse;
use crate::eviction::{ContainerDisk, PodDisk};
use crate::mount_table::{MOUNTS, MountTable};
use crate::node::Node;

/// Interfaces of a pod that are told. It may make as many as it likes, and all has to fit into a message.
const MOST_INTERFACES: usize = 64;

/// One measurement of details.
pub(super) struct Details<'a> {
    cgroups: &'a Cgroups,
    /// The names of disks by their numbers, such as `8:0`.
    disks: BTreeMap<String, String>,
}

impl Details<'_> {
    pub(super) fn are_wanted(node: &Node) -> bool {
        node.uplink.wanted_usage().borrow().details(Instant::now())
    }

    /// Nothing if no master wants any.
    pub(super) fn wanted(node: &Node) -> Option<Details<'_>> {
        Details::are_wanted(node).then(|| {
            let partitions = std::fs::read_to_string("/proc/partitions").unwrap_or_default();
            Details { cgroups: &node.cgroups, disks: partitions.lines().filter_map(disk).collect() }
        })
    }

    /// `known` is what was read of the cgroup already.
    pub(super) fn of_container(
        &self,
        cgroup: &str,
        known: CgroupUsage,
        disk: Option<&ContainerDisk>,
    ) -> ContainerDetails {
        ContainerDetails {
            total: Some(self.of_cgroup(cgroup, known)),
            changes: disk.map(|disk| files("", disk.changes)),
            logs: disk.map(|disk| files("", disk.logs)),
        }
    }

    /// `process` is one in the pod's own network, if it has one.
    pub(super) fn of_pod(
        &self,
        cgroup: &str,
        known: CgroupUsage,
        disk: Option<&PodDisk>,
        process: Option<u32>,
    ) -> PodDetails {
        let volumes = disk.into_iter().flat_map(|disk| &disk.volumes);
        let interfaces = process.map(|process| interfaces(&format!("/proc/{process}/net/dev")));
        PodDetails {
            total: Some(self.of_cgroup(cgroup, known)),
            interfaces: interfaces.into_iter().flatten().take(MOST_INTERFACES).collect(),
            volumes: volumes.map(|(name, uses)| files(name, *uses)).collect(),
            written: disk.map(|disk| files("", disk.total())),
        }
    }

    /// The same of the machine, which started at that time.
    pub(super) fn of_node(&self, known: CgroupUsage, started_at_ms: u64, file_systems: &[FileSystem]) -> NodeDetails {
        let names = ["pgfault", "pgmajfault", "oom_kill"];
        let events = fields(Path::new("/proc/vmstat"), names).map(Option::unwrap_or_default);
        let [page_faults, major_page_faults, oom_kills] = events;
        let total = CgroupUsage { page_faults, major_page_faults, oom_kills, ..self.of_cgroup("", known) };
        NodeDetails {
            started_at_ms,
            total: Some(total),
            interfaces: interfaces("/proc/thread-self/net/dev"),
            file_systems: file_systems.iter().filter_map(FileSystem::usage).collect(),
        }
    }

    fn of_cgroup(&self, cgroup: &str, known: CgroupUsage) -> CgroupUsage {
        let mut usage = self.cgroups.details(cgroup, known);
        usage.devices.retain(|used| used.reads > 0 || used.writes > 0);
        for used in &mut usage.devices {
            if let Some(name) = self.disks.get(&used.device) {
                used.device.clone_from(name);
            }
        }
        usage
    }
}

fn files(name: &str, uses: DiskUse) -> FilesUsage {
    FilesUsage { name: name.to_owned(), bytes: uses.bytes, inodes: uses.files }
}

/// Such as `   8        0   41943040 sda`.
fn disk(line: &str) -> Option<(String, String)> {
    let mut words = line.split_whitespace();
    let (major, minor) = (words.next()?.parse::<u32>().ok()?, words.next()?);
    Some((format!("{major}:{minor}"), format!("/dev/{}", words.nth(1)?)))
}

/// A file system of the node.
pub(super) struct FileSystem {
    device: String,
    /// A path on it.
    path: PathBuf,
}

impl FileSystem {
    /// That of the data directory, and that of the root if it is another one.
    pub(super) fn all(data_dir: &Path) -> Vec<FileSystem> {
        let Ok(mounts) = MountTable::read(Path::new(MOUNTS)) else { return Vec::new() };
        let data_dir = std::fs::canonicalize(data_dir).unwrap_or_else(|_| data_dir.to_owned());
        let of = |path: PathBuf| {
            let device = mounts.source(&path)?.display().to_string();
            Some(FileSystem { device, path })
        };
        let mut all: Vec<FileSystem> = [data_dir, PathBuf::from("/")].into_iter().filter_map(of).collect();
        all.dedup_by(|next, first| next.device == first.device);
        all
    }

    fn usage(&self) -> Option<FileSystemUsage> {
        Some(FileSystemUsage { device: self.device.clone(), room: Some(measure(&self.path)?) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disks_have_the_names_of_their_devices() {
        assert_eq!(disk("major minor  #blocks  name"), None);
        assert_eq!(disk(""), None);
        assert_eq!(disk(" 259        1   41943040 nvme0n1p1"), Some(("259:1".into(), "/dev/nvme0n1p1".into())));
    }

    #[test]
    fn the_data_directory_comes_first() {
        let data_dir = tempfile::tempdir().unwrap();
        let all = FileSystem::all(data_dir.path());
        assert_eq!(all[0].path, data_dir.path().canonicalize().unwrap());
        let room = all[0].usage().unwrap().room.unwrap();
        assert!(room.capacity_bytes >= room.available_bytes && room.capacity_bytes > 0, "{room:?}");
    }
}
