//! Measures pods' ephemeral storage usage for the masters. This walks directories, so it is done rarely, and only while
//! a master requests it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use xebec_node_client::Uplink;

use crate::pods::Pods;
use crate::stats::disk_usage::{DiskMeter, PodDisk};

/// The same interval as the kubelet's.
const MEASURE_INTERVAL: Duration = Duration::from_secs(60);

/// Holds the latest disk usage by pod UID. Clones share their state.
#[derive(Clone, Default)]
pub(super) struct EphemeralStorageMeter(Arc<Mutex<BTreeMap<String, Arc<PodDisk>>>>);

impl EphemeralStorageMeter {
    /// Measures periodically while the usage is requested. Returns when no more requests can arrive.
    pub(super) async fn run(self, disk: DiskMeter, uplink: Uplink, pods: Pods) {
        let mut requested = uplink.requested_usage();
        loop {
            if !requested.borrow().files(Instant::now()) {
                self.lock().clear();
            }
            if requested.wait_for(|requested| requested.files(Instant::now())).await.is_err() {
                return;
            }
            let usages = measure_pods(&disk, &pods).await;
            *self.lock() = usages;
            tokio::time::sleep(MEASURE_INTERVAL).await;
        }
    }

    pub(super) fn of_pod(&self, uid: &str) -> Option<Arc<PodDisk>> {
        self.lock().get(uid).cloned()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Arc<PodDisk>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Measures one pod at a time, to limit the load on the disk.
async fn measure_pods(disk: &DiskMeter, pods: &Pods) -> BTreeMap<String, Arc<PodDisk>> {
    let mut usages = BTreeMap::new();
    for view in pods.views() {
        let uid = view.desired.borrow().pod.metadata.uid.clone().unwrap_or_default();
        usages.insert(uid, Arc::new(disk.measure(&view).await));
    }
    usages
}
