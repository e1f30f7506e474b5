//! Measures the node's available resources and each pod's usage.

use std::collections::BTreeMap;
use std::path::PathBuf;

use xebec_node_plan::resources::eviction::storage::StorageUsage;
use xebec_node_plan::resources::eviction::thresholds::{Observation, Signal};

use crate::linux::system::{disk_capacity, memory_capacity, pid_capacity};
use crate::pods::PodView;
use crate::resources::cgroups::Cgroups;
use crate::stats::disk_usage::{DiskMeter, PodDisk};

/// Measures the eviction signals.
pub(crate) struct SignalMeter {
    /// A directory on the disk that pods write to.
    pub(crate) data_dir: PathBuf,
    pub(crate) cgroups: Cgroups,
    pub(crate) disk: DiskMeter,
}

impl SignalMeter {
    /// Returns the available amount for each eviction signal. Signals that cannot be measured are omitted.
    pub(super) fn available_resources(&self) -> BTreeMap<Signal, Observation> {
        let [disk, inodes] = disk_capacity(&self.data_dir);
        let observations = [
            (Signal::Memory, memory_capacity()),
            (Signal::PodMemory, self.cgroups.memory_room()),
            (Signal::Disk, disk),
            (Signal::Inodes, inodes),
            (Signal::Processes, pid_capacity()),
        ];
        observations.into_iter().filter_map(|(signal, observation)| Some((signal, observation?))).collect()
    }

    /// Returns a pod's usage of the resource behind `signal`.
    pub(super) async fn pod_usage(&self, view: &PodView, signal: Signal) -> u64 {
        let uid = view.desired.borrow().pod.metadata.uid.clone().unwrap_or_default();
        let cgroup = self.cgroups.pod(&uid);
        match signal {
            Signal::Memory | Signal::PodMemory => {
                self.cgroups.usage(&cgroup).map_or(0, |usage| usage.unreclaimable_bytes())
            }
            Signal::Processes => self.cgroups.processes(&cgroup),
            Signal::Disk => self.disk.measure(view).await.total().bytes,
            Signal::Inodes => self.disk.measure(view).await.total().files,
        }
    }

    /// Returns a pod's ephemeral storage usage in bytes.
    pub(super) async fn storage_usage(&self, view: &PodView) -> StorageUsage {
        let PodDisk { containers, volumes } = self.disk.measure(view).await;
        StorageUsage {
            containers: containers.into_iter().map(|(name, usage)| (name, usage.total().bytes)).collect(),
            volumes: volumes.into_iter().map(|(name, usage)| (name, usage.bytes)).collect(),
        }
    }
}
