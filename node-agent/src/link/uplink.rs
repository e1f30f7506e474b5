//! The handle by which the rest of the agent reports. It never waits: the newest report replaces the one before.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use k8s_openapi::api::core::v1::{ContainerImage, NodeCondition, ObjectReference, Pod, PodStatus};
use tokio::sync::watch;
use tokio::time::Instant;
use xebec_node_plan::devices::Amounts;
use xebec_proto::v1::{
    self, DeviceResource, DeviceResources, GoneDrivers, NetworkChange, NodeCertificate, NodeStorage, NodeUsage,
    SharedImages, UsageWanted,
};

use super::WantedUsage;
use super::event_budget::EventBudget;
use super::outbox::{Outbox, Programmed};
use super::token_rotation::TokenRotation;

/// Reports of this node to the masters. Whatever a master has not confirmed by a later state is told again on the next
/// session, so callers report once and forget.
#[derive(Clone)]
pub struct Uplink {
    outbox: Arc<Mutex<Outbox>>,
    events: Arc<Mutex<EventBudget>>,
    changed: watch::Sender<()>,
    wanted_usage: watch::Sender<WantedUsage>,
    pub(super) token_rotation: TokenRotation,
}

impl Default for Uplink {
    fn default() -> Uplink {
        Uplink {
            outbox: Arc::default(),
            events: Arc::default(),
            changed: watch::Sender::new(()),
            wanted_usage: watch::Sender::default(),
            token_rotation: TokenRotation::default(),
        }
    }
}

impl Uplink {
    /// An uplink with nothing to report. Sessions come and go without it noticing.
    pub fn new() -> Uplink {
        Uplink::default()
    }

    /// The pod's status as this node sees it. Conditions of types that the status does not mention are left alone.
    pub fn pod_status(&self, namespace: &str, name: &str, uid: &str, status: &PodStatus) {
        let message = v1::PodStatus {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            uid: uid.to_owned(),
            status_json: json(status),
        };
        self.update(|outbox| outbox.put_status(message, ready_condition(status)));
    }

    /// Everything of a pod that is being deleted has stopped, and its sandbox is gone.
    pub fn pod_terminated(&self, namespace: &str, name: &str, uid: &str) {
        let (namespace, name, uid) = (namespace.to_owned(), name.to_owned(), uid.to_owned());
        self.update(|outbox| outbox.put_terminated(v1::PodTerminated { namespace, name, uid }));
    }

    /// This node has the pod from a file of its own, and the cluster is to show it.
    pub fn show_pod(&self, pod: &Pod) {
        let uid = pod.metadata.uid.as_deref().unwrap_or_default();
        self.update(|outbox| outbox.put_own(uid, Some(json(pod))));
    }

    /// The cluster is to show such a pod no longer.
    pub fn hide_pod(&self, uid: &str) {
        self.update(|outbox| outbox.put_own(uid, None));
    }

    /// The directory that was kept for a deleted volume is gone.
    pub fn volume_removed(&self, name: &str) {
        self.update(|outbox| outbox.put_removed_volume(name));
    }

    /// The file system of a volume is as large as this now.
    pub fn volume_grown(&self, name: &str, bytes: i64) {
        self.update(|outbox| outbox.put_grown_volume(name, bytes));
    }

    /// The node's storage drivers, and what they have in hand.
    pub fn storage(&self, storage: NodeStorage) {
        self.update(|outbox| outbox.put_storage(storage));
    }

    /// The drivers of devices that the node has had and has no more.
    pub fn gone_drivers(&self, names: Vec<String>) {
        self.repeat(|outbox| outbox.put_gone_drivers(GoneDrivers { names }));
    }

    /// Whether the masters have noted that a volume is in use: then it is not detached.
    pub fn is_noted(&self, volume: &str) -> bool {
        self.lock().is_noted(volume)
    }

    /// Waits until they have.
    pub async fn noted(&self, volume: &str) {
        let mut changed = self.watch();
        while !self.is_noted(volume) {
            if changed.changed().await.is_err() {
                return;
            }
        }
    }

    /// All conditions that this node reports about itself.
    pub fn conditions(&self, conditions: &[NodeCondition]) {
        self.repeat(|outbox| outbox.put_conditions(json(&conditions)));
    }

    /// The images that the node has.
    pub fn images(&self, images: &[ContainerImage]) {
        self.repeat(|outbox| outbox.put_images(json(&images)));
    }

    /// What other nodes may take from this one.
    pub fn shared_images(&self, images: SharedImages) {
        self.repeat(|outbox| outbox.put_shared_images(images));
    }

    /// How many devices plugins have on the node, by resource.
    pub fn devices(&self, amounts: &BTreeMap<String, Amounts>) {
        let resource = |(name, amounts): (&String, &Amounts)| DeviceResource {
            name: name.clone(),
            capacity: amounts.capacity as u64,
            allocatable: amounts.allocatable as u64,
        };
        let resources = amounts.iter().map(resource).collect();
        self.repeat(|outbox| outbox.put_devices(DeviceResources { resources }));
    }

    /// The public keys by which the other nodes may encrypt what they send to this one. Empty: they are to send clear text.
    pub fn wireguard_keys(&self, keys: &str) {
        self.repeat(|outbox| outbox.put_keys(keys));
    }

    /// What node and pods use.
    pub fn usage(&self, usage: NodeUsage) {
        self.update(|outbox| outbox.put_usage(usage));
    }

    /// What masters want to know of that in detail.
    pub fn wanted_usage(&self) -> watch::Receiver<WantedUsage> {
        self.wanted_usage.subscribe()
    }

    pub(super) fn want_usage(&self, wanted: UsageWanted) {
        self.wanted_usage.send_modify(|known| known.note(wanted, Instant::now()));
    }

    /// The certificate that this node connects with from now on.
    pub(super) fn certificate(&self, certificate: NodeCertificate) {
        self.update(|outbox| outbox.put_certificate(certificate));
    }

    /// Something worth telling people: `kind` is Normal or Warning.
    pub fn event(&self, about: &ObjectReference, kind: &str, reason: &str, message: &str) {
        let uid = about.uid.as_deref().unwrap_or_default();
        if !self.events.lock().unwrap_or_else(PoisonError::into_inner).admits(uid, Instant::now()) {
            return;
        }
        let event = v1::NodeEvent {
            namespace: about.namespace.clone().unwrap_or_default(),
            involved_object_json: json(about),
            r#type: kind.to_owned(),
            reason: reason.to_owned(),
            message: message.to_owned(),
        };
        self.update(|outbox| outbox.put_event(event));
    }

    /// Takes the events that wait to be sent.
    #[cfg(test)]
    pub(crate) fn take_events(&self) -> Vec<v1::NodeEvent> {
        let messages = self.lock().take_work(&mut super::outbox::Cursor::default()).into_iter();
        messages
            .filter_map(|one| if let v1::node_up::Message::Event(event) = one { Some(event) } else { None })
            .collect()
    }

    /// What the masters said does not fit together. The subscription ends, and with the next one everything is told anew.
    pub fn resubscribe(&self) {
        self.update(Outbox::put_resubscription);
    }

    /// The highest network generation that this node has programmed.
    pub fn applied_generation(&self) -> u64 {
        self.lock().network()
    }

    /// From now on the masters hear what is programmed when it is acknowledged.
    pub(crate) fn ask_before_acknowledging(&self) {
        self.lock().ask_first();
    }

    /// Waits until something is programmed that is not acknowledged.
    pub(crate) async fn programmed(&self) -> Programmed {
        let mut changed = self.watch();
        loop {
            let due = self.lock().unacknowledged();
            match due {
                Some(programmed) => return programmed,
                None => changed.changed().await.expect("the sender is here"),
            }
        }
    }

    /// The masters may hear that everything is programmed up to this generation.
    pub(crate) fn acknowledge(&self, generation: u64) {
        self.update(|outbox| outbox.acknowledge(generation));
    }

    /// Waits until this node has programmed all that the masters want it to before the pod gets its network.
    pub async fn programmed_for(&self, uid: &str) {
        let mut changed = self.watch();
        while !self.lock().is_programmed_for(uid) {
            if changed.changed().await.is_err() {
                return;
            }
        }
    }

    /// A whole state of the network follows. No pod gets a network before that is programmed.
    pub(super) fn network_begins(&self) {
        self.lock().begin_network();
    }

    /// The masters have said this of the network.
    pub(super) fn network_told(&self, change: &NetworkChange) {
        self.lock().put_told(change);
    }

    pub(crate) fn note_storage(&self, generation: u64) {
        self.update(|outbox| outbox.note_storage(generation));
    }

    pub(crate) fn network_applied(&self, generation: u64) {
        self.update(|outbox| outbox.put_network(generation));
    }

    pub(super) fn assigned(&self, uid: &str, status: Option<&PodStatus>) {
        let ready = status.and_then(ready_condition);
        self.update(|outbox| outbox.assigned(uid, ready.as_deref()));
    }

    pub(super) fn removed(&self, uid: &str) {
        self.update(|outbox| outbox.removed(uid));
    }

    pub(super) fn synced(&self, pods: BTreeSet<String>) {
        self.update(|outbox| outbox.synced(pods));
    }

    /// Wakes whenever there may be something new to send.
    pub(super) fn watch(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Outbox> {
        self.outbox.lock().expect("no holder of the outbox can panic")
    }

    fn update(&self, change: impl FnOnce(&mut Outbox)) {
        change(&mut self.lock());
        self.changed.send_replace(());
    }

    /// For what is said again and again: sessions wake only if it is new.
    fn repeat(&self, put: impl FnOnce(&mut Outbox) -> bool) {
        let is_new = put(&mut self.lock());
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
    fn sessions_wake_for_news_only() {
        let uplink = Uplink::new();
        let mut changed = uplink.watch();
        let ready = |status: &str| NodeCondition { status: status.into(), type_: "Ready".into(), ..Default::default() };
        let gpus = |capacity| BTreeMap::from([("example.com/gpu".to_owned(), Amounts { capacity, allocatable: 0 })]);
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
