//! Detailed resource usage, which is measured only while a master requests it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use tokio::time::Instant;
use xebec_node_client::Uplink;
use xebec_proto::v1::{CgroupUsage, ContainerDetails, FileSystemUsage, FilesUsage, NodeDetails, PodDetails};

use super::interfaces::interfaces;
use super::volumes::measure;
use crate::containerd::DiskUsage;
use crate::linux::mount_table::{MOUNTINFO, MountTable};
use crate::resources::cgroups::{Cgroups, fields};
use crate::stats::disk_usage::{ContainerDisk, PodDisk};

/// Maximum number of interfaces reported per pod. A pod can create any number, and the report has to fit in one
/// message.
const MAX_INTERFACES: usize = 64;

/// Context for one round of detailed measurements.
pub(super) struct UsageDetails<'a> {
    cgroups: &'a Cgroups,
    /// Disk names by device number, such as `8:0`.
    disks: BTreeMap<String, String>,
}

impl UsageDetails<'_> {
    pub(super) fn are_requested(uplink: &Uplink) -> bool {
        uplink.requested_usage().borrow().details(Instant::now())
    }

    /// Returns `None` if no master has requested details.
    pub(super) fn if_requested<'a>(uplink: &Uplink, cgroups: &'a Cgroups) -> Option<UsageDetails<'a>> {
        UsageDetails::are_requested(uplink).then(|| {
            let partitions = std::fs::read_to_string("/proc/partitions").unwrap_or_default();
            UsageDetails { cgroups, disks: partitions.lines().filter_map(disk).collect() }
        })
    }

    /// `known` holds the values already read from the cgroup.
    pub(super) fn of_container(
        &self,
        cgroup: &str,
        known: CgroupUsage,
        disk: Option<&ContainerDisk>,
    ) -> ContainerDetails {
        ContainerDetails {
            total: Some(self.of_cgroup(cgroup, known)),
            changes: disk.map(|disk| files_usage("", disk.changes)),
            logs: disk.map(|disk| files_usage("", disk.logs)),
        }
    }

    /// `process` is a PID in the pod's network namespace, if the pod has its own.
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
            interfaces: interfaces.into_iter().flatten().take(MAX_INTERFACES).collect(),
            volumes: volumes.map(|(name, usage)| files_usage(name, *usage)).collect(),
            written: disk.map(|disk| files_usage("", disk.total())),
        }
    }

    /// Returns the details for the whole machine, which booted at `started_at_ms`.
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

fn files_usage(name: &str, usage: DiskUsage) -> FilesUsage {
    FilesUsage { name: name.to_owned(), bytes: usage.bytes, inodes: usage.files }
}

/// Parses a line of `/proc/partitions`, such as `   8        0   41943040 sda`.
fn disk(line: &str) -> Option<(String, String)> {
    let mut words = line.split_whitespace();
    let (major, minor) = (words.next()?.parse::<u32>().ok()?, words.next()?);
    Some((format!("{major}:{minor}"), format!("/dev/{}", words.nth(1)?)))
}

pub(super) struct FileSystem {
    device: String,
    /// A path on this file system.
    path: PathBuf,
}

impl FileSystem {
    /// Returns the data directory's file system, and the root file system if it is a different one.
    pub(super) fn all(data_dir: &Path) -> Vec<FileSystem> {
        let Ok(mounts) = MountTable::read(Path::new(MOUNTINFO)) else { return Vec::new() };
        let data_dir = std::fs::canonicalize(data_dir).unwrap_or_else(|_| data_dir.to_owned());
        let file_system_at = |path: PathBuf| {
            let device = mounts.source(&path)?.display().to_string();
            Some(FileSystem { device, path })
        };
        let mut all: Vec<FileSystem> = [data_dir, PathBuf::from("/")].into_iter().filter_map(file_system_at).collect();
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
        let space = all[0].usage().unwrap().room.unwrap();
        assert!(space.capacity_bytes >= space.available_bytes && space.capacity_bytes > 0, "{space:?}");
    }
}
