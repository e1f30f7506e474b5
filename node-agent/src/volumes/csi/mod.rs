//! Container Storage Interface (CSI) drivers and the volumes that they have mounted for pods.
//!
//! Drivers run in pods. Requests are built in [`xebec_node_plan::storage::csi`] and sent from here. Volume state is saved on
//! disk, so that nothing is mounted twice or leaked when the agent or a driver restarts.
//!
//! ```text
//! plugins_registry ──▶ plugins ──▶ Drivers ◀── Csi::mount, Csi::unmount ◀── pods
//!                                      │              │
//!                                      │           saved volume state: written before and after each driver call
//!                                      └──────┬───────┘
//!                                             ▼
//!                                     Uplink: CSINode, volumes in use
//! ```

mod builtin;
mod client;
mod directories;
mod driver;
mod drivers;
#[cfg(test)]
pub(crate) mod fake;
mod mounts;
mod usage;

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard};

use bytes::Bytes;
pub use directories::{clear, logout_iscsi_targets};
pub(crate) use drivers::Drivers;
use k8s_openapi::api::storage::v1::{CSIDriver, CSIDriverSpec};
pub use mounts::VolumeSelection;
use tokio::task::JoinSet;
use xebec_node_client::Uplink;
use xebec_node_host::keyed_locks::KeyedLocks;
use xebec_node_host::saved::{SaveError, Saved};
use xebec_node_plan::desired::Desired;
use xebec_node_plan::desired::tokens::TokenKey;
use xebec_node_plan::storage::csi::directories::KubeletDirectories;
use xebec_node_plan::storage::csi::held_volumes::HeldVolumes;
use xebec_node_plan::storage::csi::{CsiDriverSpecs, allocatable_update_period, request};
use xebec_proto::v1::{NodeStorage, StorageDrivers};

use crate::config::AgentConfig;
use crate::linux::system::boot_id;
use crate::plugins::retried_tasks::RetriedTasks;
use crate::plugins::{CallError, PluginChanges};

/// The file in the data directory that stores the volume state.
const STATE_FILE: &str = "storage-drivers.json";

/// A CSI volume operation failed.
#[derive(Debug, thiserror::Error)]
pub enum CsiError {
    /// No driver with this name is registered.
    #[error("driver name {0} not found in the list of registered CSI drivers")]
    Unregistered(String),
    /// A call to the driver failed.
    #[error(transparent)]
    Call(#[from] CallError),
    /// A ReadWriteOncePod volume is in use by another pod.
    #[error("volume uses the ReadWriteOncePod access mode and is already in use by another pod")]
    Occupied,
    /// The volume is not yet in the Node's `volumesInUse`, so it could still be detached.
    #[error("the volume has not yet been recorded as in use in this node's status")]
    Unnoted,
    /// The driver reported success without mounting the volume. Pod data would go to the node's disk.
    #[error(
        "driver {driver} reported the volume as mounted at {path}, but nothing is mounted there: check that \
         its container uses mountPropagation Bidirectional"
    )]
    Unmounted { driver: String, path: PathBuf },
    /// The driver reported success without unmounting the volume.
    #[error("driver {driver} reported {path} as unmounted, but something is still mounted there")]
    StillMounted { driver: String, path: PathBuf },
    /// An executable on the node failed.
    #[error("{program}: {why}")]
    Program { program: String, why: String },
    /// The volume's specification is unsupported or refers to something missing.
    #[error("{0}")]
    Unfit(String),
    /// A file operation failed.
    #[error("cannot {operation} {path}: {source}")]
    Io {
        operation: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
}

impl From<SaveError> for CsiError {
    fn from(SaveError { operation, path, source }: SaveError) -> CsiError {
        CsiError::Io { operation, path, source }
    }
}

/// The node's CSI volume manager.
pub struct Csi {
    directories: KubeletDirectories,
    /// Path of the kernel's mount table.
    mounts: PathBuf,
    drivers: Drivers,
    /// Node paths used by the built-in drivers.
    builtin_paths: Arc<builtin::NodePaths>,
    /// CSIDriver specs by name: the built-in ones and those received from the masters.
    driver_specs: RwLock<CsiDriverSpecs>,
    volume_state: Mutex<Saved<HeldVolumes>>,
    /// Per-volume locks, so that a driver gets one call at a time for each volume.
    locks: KeyedLocks,
    retried_tasks: RetriedTasks,
    uplink: Uplink,
    boot_id: String,
    /// Whether drivers that were running before the agent started have had time to register.
    knows_drivers: AtomicBool,
}

impl Csi {
    /// Loads the volume state saved by the previous agent. `mounts` is the path of the kernel's mount table.
    pub fn open(config: &AgentConfig, mounts: &Path, uplink: Uplink) -> Result<Arc<Csi>, CsiError> {
        Ok(Arc::new(Csi {
            directories: KubeletDirectories::new(&config.kubelet_dir()),
            mounts: mounts.to_owned(),
            drivers: Drivers::default(),
            builtin_paths: Arc::new(builtin::NodePaths::new(config)),
            driver_specs: RwLock::new(builtin_driver_specs().collect()),
            volume_state: Mutex::new(Saved::load(&config.data_dir, STATE_FILE)?),
            locks: KeyedLocks::default(),
            retried_tasks: RetriedTasks::default(),
            uplink,
            boot_id: boot_id(),
            knows_drivers: AtomicBool::new(false),
        }))
    }

    /// Reports the registered drivers to the masters if they changed. `are_all_known` is whether drivers that predate
    /// the agent have had time to register.
    pub(crate) fn report_drivers(&self, has_changed: bool, are_all_known: bool) {
        let is_first = are_all_known && !self.knows_drivers.swap(true, Ordering::Relaxed);
        if has_changed || is_first {
            self.report();
        }
    }

    /// Refreshes the volume limit of each driver whose update period has elapsed.
    pub(crate) fn refresh_volume_limits(&self, tasks: &mut JoinSet<()>) {
        for (name, driver_specs) in self.driver_specs().iter() {
            let due = allocatable_update_period(driver_specs).and_then(|period| self.drivers.due(name, period));
            if let Some(driver) = due {
                tasks.spawn(self.drivers.clone().refresh_volume_limit(name.clone(), driver));
            }
        }
    }

    /// Waits until the agent stops.
    pub(crate) async fn stopped(&self) {
        self.retried_tasks.stopped().await;
    }

    /// Cancels the operations in progress; the next agent resumes them.
    pub async fn shutdown(&self) {
        self.retried_tasks.shutdown().await;
    }

    /// Replaces the cluster's CSIDriver specs.
    pub fn set_driver_specs(&self, drivers: &StorageDrivers) {
        let read = |json: &Bytes| match serde_json::from_slice::<CSIDriver>(json) {
            Ok(driver) => Some((driver.metadata.name.unwrap_or_default(), driver.spec)),
            Err(error) => {
                tracing::error!(%error, "ignoring a CSIDriver that cannot be decoded");
                None
            }
        };
        let driver_specs = drivers.drivers_json.iter().filter_map(read).chain(builtin_driver_specs()).collect();
        *self.driver_specs.write().unwrap_or_else(PoisonError::into_inner) = driver_specs;
    }

    fn driver_specs(&self) -> RwLockReadGuard<'_, CsiDriverSpecs> {
        self.driver_specs.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the service account tokens that the pod's drivers require.
    pub fn tokens(&self, desired: &Desired) -> BTreeSet<TokenKey> {
        request::tokens(desired, &self.driver_specs())
    }

    /// Whether any of the pod's drivers sets `requiresRepublish`.
    pub fn requires_republish(&self, desired: &Desired) -> bool {
        let driver_specs = self.driver_specs();
        let mut drivers = request::drivers(desired).filter_map(|name| driver_specs.get(name));
        drivers.any(|driver| driver.requires_republish == Some(true))
    }

    /// Returns the directories in which drivers mount volumes.
    pub fn directories(&self) -> &KubeletDirectories {
        &self.directories
    }

    /// Returns the driver registry, for plugin registration.
    pub(crate) fn drivers(&self) -> &Drivers {
        &self.drivers
    }

    /// Notifies when a driver registers or unregisters, or its volume limit changes.
    pub fn changes(&self) -> PluginChanges {
        self.drivers.changes()
    }

    /// Returns the unique names of the attached volumes that must not be detached.
    #[cfg(test)]
    pub(crate) fn in_use(&self) -> BTreeSet<String> {
        self.volume_state().value().in_use()
    }

    /// Returns the driver's volume limit on this node, as reported to the masters.
    #[cfg(test)]
    pub(crate) fn volume_limit(&self, driver: &str) -> Option<i32> {
        let (listed, _) = self.drivers.listed();
        listed.into_iter().find(|entry| entry.name == driver)?.allocatable?.count
    }

    fn volume_state(&self) -> MutexGuard<'_, Saved<HeldVolumes>> {
        self.volume_state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reports the drivers and the volumes in use to the masters.
    fn report(&self) {
        // Hold the lock while sending, so that an older state cannot be reported after this one.
        let volume_state = self.volume_state();
        let volumes_in_use = volume_state.value().in_use().into_iter().collect();
        let mut storage = NodeStorage { volumes_in_use, ..NodeStorage::default() };
        if self.knows_drivers.load(Ordering::Relaxed) {
            let (drivers, topology) = self.drivers.listed();
            storage.drivers_json = serde_json::to_vec(&drivers).expect("API types have string keys only").into();
            storage.topology = topology;
        }
        self.uplink.storage(storage);
    }
}

/// Returns the built-in drivers and their specs.
fn builtin_driver_specs() -> impl Iterator<Item = (String, CSIDriverSpec)> {
    xebec_model::storage::builtin_drivers::all().map(|(name, spec)| (name.to_owned(), spec))
}
