//! The pods that hold persistent volumes on this node. `xebec_node_plan::node::volume_guard` decides who may join them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use tokio::sync::watch;
use xebec_model::pod::outage::is_persistent;
use xebec_node_host::clock::now;
use xebec_node_plan::desired::Desired;
use xebec_node_plan::node::volume_guard::{Obstacle, VolumeUser};
use xebec_node_plan::pod::observed::{Observed, Preparation};
use xebec_node_plan::storage::access::persistent_volume;

#[derive(Clone)]
struct Holder {
    desired: watch::Receiver<Arc<Desired>>,
    observed: watch::Receiver<Observed>,
}

impl Holder {
    fn user(&self, is_syncing: bool) -> VolumeUser {
        let desired = self.desired.borrow().clone();
        VolumeUser::new(&desired, &self.observed.borrow(), is_syncing, now())
    }
}

/// Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct VolumeHolders {
    by_uid: Arc<Mutex<BTreeMap<String, Holder>>>,
    /// The names of the PersistentVolumes that are being backed up.
    closed: Arc<Mutex<Vec<Weak<str>>>>,
}

impl VolumeHolders {
    /// Keeps new pods off a volume until the result is dropped.
    pub(super) fn close(&self, volume: &str) -> Arc<str> {
        let name = Arc::from(volume);
        let mut closed = self.closed.lock().unwrap_or_else(PoisonError::into_inner);
        closed.retain(|other| other.strong_count() > 0);
        closed.push(Arc::downgrade(&name));
        name
    }

    fn is_closed_to(&self, pod: &Desired) -> bool {
        let closed = self.closed.lock().unwrap_or_else(PoisonError::into_inner);
        let volumes = || pod.spec().volumes.iter().flatten().filter_map(|volume| persistent_volume(pod, volume));
        closed
            .iter()
            .filter_map(Weak::upgrade)
            .any(|name| volumes().any(|volume| volume.metadata.name.as_deref() == Some(&name)))
    }

    /// Returns a pod's handle. An adopted pod holds the volumes that it already has.
    pub(super) fn register(
        &self,
        uid: &str,
        desired: watch::Receiver<Arc<Desired>>,
        observed: watch::Receiver<Observed>,
    ) -> VolumeHold {
        let has_data = desired.borrow().spec().volumes.iter().flatten().any(is_persistent);
        let is_set_up = observed.borrow().volumes == Preparation::Ready;
        let pod = has_data.then_some(Holder { desired, observed });
        if let Some(pod) = pod.clone().filter(|_| is_set_up) {
            self.lock().insert(uid.to_owned(), pod);
        }
        VolumeHold { holders: self.clone(), uid: uid.to_owned(), pod }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Holder>> {
        self.by_uid.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// One pod's place among the holders. Dropping it releases nothing: containers outlive the agent's tasks.
pub(super) struct VolumeHold {
    holders: VolumeHolders,
    uid: String,
    /// `None` if the pod has no persistent volume.
    pod: Option<Holder>,
}

impl VolumeHold {
    /// Takes all of the pod's volumes or none, so that waiting pods cannot block each other. Returns the names of those
    /// whose files must keep their group.
    pub(super) fn acquire(&self, is_syncing: bool) -> Result<BTreeSet<String>, Obstacle> {
        let Some(pod) = &self.pod else { return Ok(BTreeSet::new()) };
        if self.holders.is_closed_to(&pod.desired.borrow()) {
            return Err(Obstacle::InUse("waiting for the backup of a volume to end".to_owned()));
        }
        let mut holders = self.holders.lock();
        holders.remove(&self.uid);
        let others: Vec<VolumeUser> = holders.values().map(|holder| holder.user(is_syncing)).collect();
        let settled = pod.user(is_syncing).admit(&others)?;
        holders.insert(self.uid.clone(), pod.clone());
        Ok(settled)
    }

    pub(super) fn release(&self) {
        self.holders.lock().remove(&self.uid);
    }
}
