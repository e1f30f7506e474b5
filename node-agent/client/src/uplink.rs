//! The handle through which the rest of the agent reports to the control plane. Reporting never blocks: the latest
//! report replaces the previous one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use k8s_openapi::api::core::v1::{ContainerImage, NodeCondition, ObjectReference, Pod, PodStatus};
use tokio::sync::watch;
use tokio::time::Instant;
use xebec_node_plan::resources::devices::DeviceCounts;
use xebec_proto::v1::{
    self, DeviceResource, DeviceResources, GoneDrivers, NetworkChange, NodeCertificate, NodeStorage, NodeUsage,
    SharedImages, UsageWanted,
};

use super::RequestedUsage;
use super::event_budget::EventBudget;
use super::outbox::{Outbox, ProgrammedNetwork};
use super::sync_progress::SyncProgress;
use super::token_rotation::{TokenKeyWatch, TokenRotation};

/// Sends this node's reports to the masters. Anything that a master has not confirmed by a later state is sent again on
/// the next session, so callers only need to report once.
#[derive(Clone)]
pub struct Uplink {
    outbox: Arc<Mutex<Outbox>>,
    events: Arc<Mutex<EventBudget>>,
    changed: watch::Sender<()>,
    requested_usage: watch::Sender<RequestedUsage>,
    has_reached_master: Arc<AtomicBool>,
    sync_progress: SyncProgress,
    pub(crate) token_rotation: TokenRotation,
}

impl Default for Uplink {
    fn default() -> Uplink {
        Uplink {
            outbox: Arc::default(),
            events: Arc::default(),
            changed: watch::Sender::new(()),
            requested_usage: watch::Sender::default(),
            has_reached_master: Arc::default(),
            sync_progress: SyncProgress::default(),
            token_rotation: TokenRotation::default(),
        }
    }
}

impl Uplink {
    /// Creates an empty uplink. It is independent of the lifetime of sessions.
    pub fn new() -> Uplink {
        Uplink::default()
    }

    pub fn sync_progress(&self) -> &SyncProgress {
        &self.sync_progress
    }

    /// Reports a pod's status. Conditions of types that are not in `status` are left unchanged.
    pub fn pod_status(&self, namespace: &str, name: &str, uid: &str, status: &PodStatus) {
        let message = v1::PodStatus {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            uid: uid.to_owned(),
            status_json: json(status),
        };
        self.update(|outbox| outbox.put_status(message, ready_condition(status)));
    }

    /// Reports that all containers of a terminating pod have stopped and its sandbox is removed.
    pub fn pod_terminated(&self, namespace: &str, name: &str, uid: &str) {
        let (namespace, name, uid) = (namespace.to_owned(), name.to_owned(), uid.to_owned());
        self.update(|outbox| outbox.put_terminated(v1::PodTerminated { namespace, name, uid }));
    }

    /// Reports a static pod, so that the masters create a mirror pod for it.
    pub fn add_static_pod(&self, pod: &Pod) {
        let uid = pod.metadata.uid.as_deref().unwrap_or_default();
        self.update(|outbox| outbox.put_static_pod(uid, Some(json(pod))));
    }

    /// Withdraws a static pod, so that its mirror pod is deleted.
    pub fn remove_static_pod(&self, uid: &str) {
        self.update(|outbox| outbox.put_static_pod(uid, None));
    }

    /// Reports that the directory of a deleted volume has been removed.
    pub fn volume_removed(&self, name: &str) {
        self.update(|outbox| outbox.put_removed_volume(name));
    }

    /// Reports the new size of a volume's file system after an expansion.
    pub fn volume_expanded(&self, name: &str, bytes: i64) {
        self.update(|outbox| outbox.put_expanded_volume(name, bytes));
    }

    /// Reports the node's CSI drivers and the volumes in use.
    pub fn storage(&self, storage: NodeStorage) {
        self.update(|outbox| outbox.put_storage(storage));
    }

    /// Reports the device drivers that the node used to have and no longer has.
    pub fn removed_drivers(&self, names: Vec<String>) {
        self.update_if_changed(|outbox| outbox.put_removed_drivers(GoneDrivers { names }));
    }

    /// Whether the masters have acknowledged that a volume is in use, which prevents it from being detached.
    pub fn is_volume_acknowledged(&self, volume: &str) -> bool {
        self.lock().is_volume_acknowledged(volume)
    }

    /// Waits until the masters have acknowledged that a volume is in use.
    pub async fn volume_acknowledged(&self, volume: &str) {
        let mut changed = self.watch();
        while !self.is_volume_acknowledged(volume) {
            if changed.changed().await.is_err() {
                return;
            }
        }
    }

    /// Reports all of the node's conditions.
    pub fn conditions(&self, conditions: &[NodeCondition]) {
        self.update_if_changed(|outbox| outbox.put_conditions(json(&conditions)));
    }

    /// Reports the images on the node.
    pub fn images(&self, images: &[ContainerImage]) {
        self.update_if_changed(|outbox| outbox.put_images(json(&images)));
    }

    /// Reports the images that other nodes may download from this one.
    pub fn shared_images(&self, images: SharedImages) {
        self.update_if_changed(|outbox| outbox.put_shared_images(images));
    }

    /// Reports the device plugins' capacity and allocatable amounts, by resource.
    pub fn devices(&self, amounts: &BTreeMap<String, DeviceCounts>) {
        let resource = |(name, amounts): (&String, &DeviceCounts)| DeviceResource {
            name: name.clone(),
            capacity: amounts.capacity as u64,
            allocatable: amounts.allocatable as u64,
        };
        let resources = amounts.iter().map(resource).collect();
        self.update_if_changed(|outbox| outbox.put_devices(DeviceResources { resources }));
    }

    /// Reports the public keys with which other nodes encrypt traffic to this one. Empty means that they must send it
    /// unencrypted.
    pub fn wireguard_keys(&self, keys: &str) {
        self.update_if_changed(|outbox| outbox.put_keys(keys));
    }

    /// Reports the resource usage of the node and its pods.
    pub fn usage(&self, usage: NodeUsage) {
        self.update(|outbox| outbox.put_usage(usage));
    }

    /// Watches which usage details the masters have requested.
    pub fn requested_usage(&self) -> watch::Receiver<RequestedUsage> {
        self.requested_usage.subscribe()
    }

    pub(crate) fn request_usage(&self, request: UsageWanted) {
        self.requested_usage.send_modify(|requested| requested.record(request, Instant::now()));
    }

    /// Reports the certificate that this node connects with from now on.
    pub(crate) fn certificate(&self, certificate: NodeCertificate) {
        self.update(|outbox| outbox.put_certificate(certificate));
    }

    /// Emits an event. `kind` is Normal or Warning.
    pub fn event(&self, object: &ObjectReference, kind: &str, reason: &str, message: &str) {
        let uid = object.uid.as_deref().unwrap_or_default();
        if !self.events.lock().unwrap_or_else(PoisonError::into_inner).admits(uid, Instant::now()) {
            return;
        }
        let event = v1::NodeEvent {
            namespace: object.namespace.clone().unwrap_or_default(),
            involved_object_json: json(object),
            r#type: kind.to_owned(),
            reason: reason.to_owned(),
            message: message.to_owned(),
        };
        self.update(|outbox| outbox.put_event(event));
    }

    /// Returns a pod worker's handle on the rotation of the ServiceAccount signing key.
    pub fn watch_token_key(&self) -> TokenKeyWatch {
        TokenKeyWatch::new(self.token_rotation.clone())
    }

    /// Takes the events that wait to be sent.
    #[cfg(feature = "testing")]
    pub fn take_events(&self) -> Vec<v1::NodeEvent> {
        let messages = self.lock().take_work(&mut super::outbox::OutboxCursor::default()).into_iter();
        messages
            .filter_map(|message| if let v1::node_up::Message::Event(event) = message { Some(event) } else { None })
            .collect()
    }

    /// Ends the subscription because the updates from the masters are inconsistent. The next one delivers the full
    /// state again.
    pub fn resubscribe(&self) {
        self.update(Outbox::put_resubscription);
    }

    /// Returns the highest network generation that this node has programmed.
    pub fn applied_generation(&self) -> u64 {
        self.lock().network()
    }

    /// From now on, a programmed generation is reported to the masters only after it is acknowledged.
    pub fn require_acknowledgement(&self) {
        self.lock().require_acknowledgement();
    }

    /// Waits until a generation is programmed but not yet acknowledged.
    pub async fn programmed(&self) -> ProgrammedNetwork {
        let mut changed = self.watch();
        loop {
            let due = self.lock().unacknowledged();
            match due {
                Some(programmed) => return programmed,
                None => changed.changed().await.expect("the uplink holds the sender"),
            }
        }
    }

    /// Allows reporting to the masters that everything up to this generation is programmed.
    pub fn acknowledge(&self, generation: u64) {
        self.update(|outbox| outbox.acknowledge(generation));
    }

    /// Waits until the node has programmed everything that must be in place before the pod gets its network.
    pub async fn programmed_for(&self, uid: &str) {
        let mut changed = self.watch();
        while !self.lock().is_programmed_for(uid) {
            if changed.changed().await.is_err() {
                return;
            }
        }
    }

    /// Records that a full network snapshot is starting. No pod gets a network until it is programmed.
    pub(crate) fn network_snapshot_started(&self) {
        self.has_reached_master.store(true, Ordering::Relaxed);
        self.lock().start_network_snapshot();
    }

    /// Whether any master has begun to send the cluster's state to this agent.
    pub fn has_reached_master(&self) -> bool {
        self.has_reached_master.load(Ordering::Relaxed)
    }

    /// Records a network change received from the masters.
    pub(crate) fn network_change_received(&self, change: &NetworkChange) {
        self.lock().put_network_change(change);
    }

    pub fn acknowledge_storage(&self, generation: u64) {
        self.update(|outbox| outbox.acknowledge_storage(generation));
    }

    pub fn network_applied(&self, generation: u64) {
        self.update(|outbox| outbox.put_network(generation));
    }

    pub(crate) fn assigned(&self, uid: &str, status: Option<&PodStatus>) {
        let ready = status.and_then(ready_condition);
        self.update(|outbox| outbox.assigned(uid, ready.as_deref()));
    }

    pub(crate) fn removed(&self, uid: &str) {
        self.update(|outbox| outbox.removed(uid));
    }

    pub(crate) fn synced(&self, pods: BTreeSet<String>) {
        self.update(|outbox| outbox.synced(pods));
    }

    /// Returns a watch that changes whenever there may be something new to send.
    pub(crate) fn watch(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Outbox> {
        self.outbox.lock().expect("the outbox lock is not poisoned")
    }

    fn update(&self, change: impl FnOnce(&mut Outbox)) {
        change(&mut self.lock());
        self.changed.send_replace(());
    }

    /// Applies a periodic report. Sessions are woken only if it changed.
    fn update_if_changed(&self, update: impl FnOnce(&mut Outbox) -> bool) {
        let is_new = update(&mut self.lock());
        if is_new {
            self.changed.send_replace(());
        }
    }
}

fn ready_condition(status: &PodStatus) -> Option<String> {
    let conditions = status.conditions.as_ref()?;
    conditions.iter().find(|condition| condition.type_ == "Ready").map(|condition| condition.status.clone())
}

fn json(value: &impl serde::Serialize) -> Bytes {
    serde_json::to_vec(value).expect("API types have string keys only").into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sessions_are_woken_only_by_changed_reports() {
        let uplink = Uplink::new();
        let mut changed = uplink.watch();
        let ready = |status: &str| NodeCondition { status: status.into(), type_: "Ready".into(), ..Default::default() };
        let gpus =
            |capacity| BTreeMap::from([("example.com/gpu".to_owned(), DeviceCounts { capacity, allocatable: 0 })]);
        for (status, capacity, is_new) in [("True", 1, true), ("True", 1, false), ("True", 2, true), ("False", 2, true)]
        {
            uplink.conditions(&[ready(status)]);
            uplink.devices(&gpus(capacity));
            uplink.images(&[]);
            assert_eq!(changed.has_changed().unwrap(), is_new, "{status}, {capacity}");
            changed.mark_unchanged();
        }
    }
}
