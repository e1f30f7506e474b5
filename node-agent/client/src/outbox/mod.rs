//! Reports that wait to be sent to the masters. Only the latest value of each is stored, never a history.
//!
//! Every entry has a sequence number, and each session remembers how far it has sent, so a new session (which starts
//! at 0) sends everything again. A status thus survives the loss of a master that had received but not yet written it.
//! The size is bounded by the number of pods on the node, and by [`MAX_EVENTS`].

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use xebec_proto::v1::network_change::Change;
use xebec_proto::v1::node_up::Message;
use xebec_proto::v1::{
    ClusterPolicy, DeviceResources, GoneDrivers, Heartbeat, NetworkChange, NodeCertificate, NodeEvent, NodeStorage,
    NodeUsage, PodStatus, PodTerminated, SharedImages, StaticPods, VolumeGrown, VolumeRemoved,
};

/// Maximum number of queued events. Older ones are dropped, because events are informational and not state.
pub(crate) const MAX_EVENTS: usize = 256;
/// Limit on the total bytes of static pods that are sent to the masters for mirror pods. Masters accept messages of up
/// to 4 MiB.
const MAX_STATIC_PODS_BYTES: usize = 3 << 20;

/// A pod status with its sequence number and the value of its Ready condition.
struct QueuedStatus {
    updated_at: u64,
    ready: Option<String>,
    message: PodStatus,
}

/// How far the node has programmed the network.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProgrammedNetwork {
    /// The latest programmed generation.
    pub generation: u64,
    /// The latest generation that changed endpoints.
    pub endpoints: u64,
}

/// How far one session has sent. A new session starts with the default.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct OutboxCursor {
    work: u64,
    conditions: u64,
    images: u64,
    shared_images: u64,
    devices: u64,
    keys: u64,
    usage: u64,
    certificate: u64,
    network: u64,
    resubscriptions: u64,
}

#[derive(Default)]
pub(crate) struct Outbox {
    sequence: u64,
    statuses: BTreeMap<String, QueuedStatus>,
    terminated: BTreeMap<String, (u64, PodTerminated)>,
    /// Sent only once: a master that missed the report requests the removal again.
    removed_volumes: BTreeSet<String>,
    /// Expanded volumes with their sizes; also sent only once.
    expanded_volumes: BTreeMap<String, i64>,
    storage: (u64, NodeStorage),
    /// The generation of `storage` since which each volume has been in use.
    in_use: BTreeMap<String, u64>,
    /// The latest generation of `storage` that the masters have acknowledged.
    acknowledged_storage: u64,
    removed_drivers: (u64, GoneDrivers),
    events: VecDeque<NodeEvent>,
    dropped_events: u64,
    conditions: (u64, Bytes),
    images: (u64, Bytes),
    shared_images: (u64, Option<SharedImages>),
    devices: (u64, Option<DeviceResources>),
    keys: (u64, String),
    usage: (u64, Option<NodeUsage>),
    certificate: (u64, Option<NodeCertificate>),
    network: u64,
    /// The latest generation that changed endpoints.
    endpoints: u64,
    /// The network generation that is reported to the masters.
    acknowledged: u64,
    /// Whether a generation is reported only after an explicit `acknowledge`.
    requires_acknowledgement: bool,
    /// The generation that each pod's network waits for.
    awaited: BTreeMap<String, u64>,
    /// The generation that all pods wait for: that of the last full snapshot.
    awaited_by_all: u64,
    /// How many times a full resync has been requested.
    resubscriptions: u64,
    /// The pods bound to this node, once a master has sent the full list.
    assigned: Option<BTreeSet<String>>,
    /// This node's static pods, whether or not the masters know them.
    static_pods: (u64, BTreeMap<String, Bytes>),
}

impl Outbox {
    fn next(&mut self) -> u64 {
        self.sequence += 1;
        self.sequence
    }

    /// Whether the pod's status should be reported. The masters have no use for the status of an unknown pod, unless it
    /// is a static pod that they are about to mirror.
    fn should_report(&self, uid: &str) -> bool {
        self.static_pods.1.contains_key(uid) || self.assigned.as_ref().is_none_or(|assigned| assigned.contains(uid))
    }

    /// Adds a static pod for the masters to mirror, or removes it if `json` is `None`.
    pub(crate) fn put_static_pod(&mut self, uid: &str, json: Option<Bytes>) {
        match json {
            Some(json) => self.static_pods.1.insert(uid.to_owned(), json),
            None => self.static_pods.1.remove(uid),
        };
        self.static_pods.0 = self.next();
    }

    pub(crate) fn put_status(&mut self, message: PodStatus, ready: Option<String>) {
        if !self.should_report(&message.uid) {
            return;
        }
        let is_same = |status: &QueuedStatus| status.message == message;
        if self.statuses.get(&message.uid).is_some_and(is_same) {
            return;
        }
        let updated_at = self.next();
        self.statuses.insert(message.uid.clone(), QueuedStatus { updated_at, ready, message });
    }

    pub(crate) fn put_terminated(&mut self, message: PodTerminated) {
        if self.should_report(&message.uid) {
            let updated_at = self.next();
            self.terminated.insert(message.uid.clone(), (updated_at, message));
        }
    }

    pub(crate) fn put_removed_volume(&mut self, name: &str) {
        self.removed_volumes.insert(name.to_owned());
    }

    pub(crate) fn put_expanded_volume(&mut self, name: &str, bytes: i64) {
        self.expanded_volumes.insert(name.to_owned(), bytes);
    }

    pub(crate) fn put_storage(&mut self, storage: NodeStorage) {
        let generation = self.storage.1.generation;
        if (NodeStorage { generation, ..storage.clone() }) == self.storage.1 {
            return;
        }
        let generation = generation + 1;
        let since = |volume: &String| self.in_use.get(volume).copied().unwrap_or(generation);
        self.in_use = storage.volumes_in_use.iter().map(|volume| (volume.clone(), since(volume))).collect();
        self.storage = (self.next(), NodeStorage { generation, ..storage });
    }

    pub(crate) fn acknowledge_storage(&mut self, generation: u64) {
        self.acknowledged_storage = generation.max(self.acknowledged_storage);
    }

    /// Whether the masters have acknowledged that the volume is in use.
    pub(crate) fn is_volume_acknowledged(&self, volume: &str) -> bool {
        self.in_use.get(volume).is_some_and(|since| *since <= self.acknowledged_storage)
    }

    /// Returns whether the value changed.
    pub(crate) fn put_removed_drivers(&mut self, drivers: GoneDrivers) -> bool {
        replace_if_changed(&mut self.sequence, &mut self.removed_drivers, drivers)
    }

    pub(crate) fn put_event(&mut self, event: NodeEvent) {
        if self.events.len() == MAX_EVENTS {
            self.events.remove(oldest_of_noisiest(&self.events));
            self.dropped_events += 1;
        }
        self.events.push_back(event);
    }

    /// Returns whether the value changed.
    pub(crate) fn put_conditions(&mut self, json: Bytes) -> bool {
        replace_if_changed(&mut self.sequence, &mut self.conditions, json)
    }

    /// Returns whether the value changed.
    pub(crate) fn put_images(&mut self, json: Bytes) -> bool {
        replace_if_changed(&mut self.sequence, &mut self.images, json)
    }

    /// Returns whether the value changed.
    pub(crate) fn put_shared_images(&mut self, images: SharedImages) -> bool {
        replace_if_changed(&mut self.sequence, &mut self.shared_images, Some(images))
    }

    /// Returns whether the value changed.
    pub(crate) fn put_devices(&mut self, devices: DeviceResources) -> bool {
        replace_if_changed(&mut self.sequence, &mut self.devices, Some(devices))
    }

    /// Returns whether the value changed.
    pub(crate) fn put_keys(&mut self, keys: &str) -> bool {
        replace_if_changed(&mut self.sequence, &mut self.keys, keys.to_owned())
    }

    pub(crate) fn put_usage(&mut self, usage: NodeUsage) {
        self.usage = (self.next(), Some(usage));
    }

    pub(crate) fn put_certificate(&mut self, certificate: NodeCertificate) {
        replace_if_changed(&mut self.sequence, &mut self.certificate, Some(certificate));
    }

    pub(crate) fn network(&self) -> u64 {
        self.network
    }

    pub(crate) fn put_network(&mut self, generation: u64) {
        self.network = generation;
        if !self.requires_acknowledgement {
            self.acknowledged = generation;
        }
    }

    /// From now on, a programmed generation is reported to the masters only after it is acknowledged.
    pub(crate) fn require_acknowledgement(&mut self) {
        self.requires_acknowledgement = true;
    }

    /// Returns the generation that is programmed but not yet acknowledged.
    pub(crate) fn unacknowledged(&self) -> Option<ProgrammedNetwork> {
        let due = self.network != self.acknowledged;
        due.then_some(ProgrammedNetwork { generation: self.network, endpoints: self.endpoints.min(self.network) })
    }

    pub(crate) fn acknowledge(&mut self, generation: u64) {
        self.acknowledged = generation;
    }

    /// Records that a full network snapshot is starting.
    pub(crate) fn start_network_snapshot(&mut self) {
        self.awaited_by_all = u64::MAX;
    }

    /// Records a network change that must be programmed before the affected pods get their network: all pods after a
    /// full snapshot, otherwise those that a policy now isolates.
    pub(crate) fn put_network_change(&mut self, update: &NetworkChange) {
        let pods = match &update.change {
            Some(Change::SnapshotComplete(_)) => {
                self.awaited_by_all = update.generation;
                return;
            }
            Some(Change::Endpoints(_)) => {
                self.endpoints = update.generation.max(self.endpoints);
                return;
            }
            Some(Change::Policy(policy) | Change::ClusterPolicy(ClusterPolicy { policy: Some(policy), .. })) => {
                &policy.pods
            }
            Some(Change::PolicyPods(change) | Change::ClusterPolicyPods(change)) => &change.added,
            _ => return,
        };
        for pod in pods {
            let awaited = self.awaited.entry(pod.uid.clone()).or_default();
            *awaited = update.generation.max(*awaited);
        }
    }

    /// Whether the generation that the pod's network waits for is programmed.
    pub(crate) fn is_programmed_for(&self, uid: &str) -> bool {
        let awaited_by_pod = self.awaited.get(uid).copied().unwrap_or_default();
        awaited_by_pod.max(self.awaited_by_all) <= self.network
    }

    /// Requests a new subscription, because the updates from the masters are inconsistent.
    pub(crate) fn put_resubscription(&mut self) {
        self.resubscriptions += 1;
    }

    /// Records that the session has subscribed, which satisfies all earlier resubscription requests.
    pub(crate) fn subscribed(&self, cursor: &mut OutboxCursor) {
        cursor.resubscriptions = self.resubscriptions;
    }

    /// Whether a new subscription was requested after the session subscribed.
    pub(crate) fn resubscription_due(&self, cursor: &OutboxCursor) -> bool {
        cursor.resubscriptions != self.resubscriptions
    }

    /// Records that a master has assigned the pod and has `ready` as its Ready condition. If the node reported
    /// something else, the status is sent again: the masters mark the pods of an unresponsive node as not ready, and
    /// that must be corrected once it is back.
    pub(crate) fn assigned(&mut self, uid: &str, ready: Option<&str>) {
        if let Some(assigned) = &mut self.assigned {
            assigned.insert(uid.to_owned());
        }
        let differs = |status: &QueuedStatus| status.ready.is_some() && status.ready.as_deref() != ready;
        if self.statuses.get(uid).is_some_and(differs) {
            let updated_at = self.next();
            self.statuses.get_mut(uid).expect("looked up above").updated_at = updated_at;
        }
    }

    /// Records that the pod's object was deleted.
    pub(crate) fn removed(&mut self, uid: &str) {
        if let Some(assigned) = &mut self.assigned {
            assigned.remove(uid);
        }
        if !self.static_pods.1.contains_key(uid) {
            self.statuses.remove(uid);
        }
        self.terminated.remove(uid);
        self.awaited.remove(uid);
    }

    /// Records the complete set of this node's pods.
    pub(crate) fn synced(&mut self, pods: BTreeSet<String>) {
        self.statuses.retain(|uid, _| pods.contains(uid) || self.static_pods.1.contains_key(uid));
        self.terminated.retain(|uid, _| pods.contains(uid));
        self.awaited.retain(|uid, _| pods.contains(uid));
        self.assigned = Some(pods);
    }

    /// Returns the reports that the subscribed master has not received yet. Events and removed volumes are taken out of
    /// the outbox.
    pub(crate) fn take_work(&mut self, cursor: &mut OutboxCursor) -> Vec<Message> {
        let after = cursor.work;
        let statuses =
            self.statuses.values().filter(|s| s.updated_at > after).map(|s| Message::PodStatus(s.message.clone()));
        let terminated = self.terminated.values().filter(|(updated_at, _)| *updated_at > after);
        let terminated = terminated.map(|(_, message)| Message::PodTerminated(message.clone()));
        let mut messages: Vec<Message> = statuses.chain(terminated).collect();
        if self.static_pods.0 > after {
            messages.push(Message::StaticPods(StaticPods { pods_json: self.static_pods_to_send() }));
        }
        let removed = std::mem::take(&mut self.removed_volumes).into_iter();
        messages.extend(removed.map(|name| Message::VolumeRemoved(VolumeRemoved { name })));
        let expanded = std::mem::take(&mut self.expanded_volumes).into_iter();
        messages
            .extend(expanded.map(|(name, capacity_bytes)| Message::VolumeGrown(VolumeGrown { name, capacity_bytes })));
        let (updated_at, storage) = &self.storage;
        messages.extend((*updated_at > after).then(|| Message::Storage(storage.clone())));
        let (updated_at, drivers) = &self.removed_drivers;
        messages.extend((*updated_at > after).then(|| Message::GoneDrivers(drivers.clone())));
        messages.extend(self.events.drain(..).map(Message::Event));
        cursor.work = self.sequence;
        messages
    }

    /// Returns as many static pods as fit in one message.
    fn static_pods_to_send(&self) -> Vec<Bytes> {
        let mut remaining = MAX_STATIC_PODS_BYTES;
        let fits = |json: &&Bytes| {
            let rest = remaining.checked_sub(json.len());
            remaining = rest.unwrap_or(remaining);
            rest.is_some()
        };
        self.static_pods.1.values().filter(fits).cloned().collect()
    }

    /// Builds a session's heartbeat. Every field except the sequence number is included only if that master has not
    /// received it yet.
    pub(crate) fn heartbeat(&self, cursor: &mut OutboxCursor, sequence: u64) -> Heartbeat {
        Heartbeat {
            sequence,
            conditions_json: take_if_unsent(&mut cursor.conditions, &self.conditions).unwrap_or_default(),
            usage: take_if_unsent(&mut cursor.usage, &self.usage).flatten(),
            images_json: take_if_unsent(&mut cursor.images, &self.images).unwrap_or_default(),
            certificate: take_if_unsent(&mut cursor.certificate, &self.certificate).flatten(),
            devices: take_if_unsent(&mut cursor.devices, &self.devices).flatten(),
            wireguard_keys: take_if_unsent(&mut cursor.keys, &self.keys),
            shared_images: take_if_unsent(&mut cursor.shared_images, &self.shared_images).flatten(),
        }
    }

    /// Whether something that others wait for has changed since this session's last heartbeat: conditions, keys, or
    /// images for other nodes.
    pub(crate) fn heartbeat_due(&self, cursor: &OutboxCursor) -> bool {
        cursor.conditions < self.conditions.0
            || cursor.keys < self.keys.0
            || cursor.shared_images < self.shared_images.0
    }

    /// Returns the network generation to report, if this master has not received it. Endpoint changes are reported at
    /// once, because terminating pods wait for them, and so are full snapshots, which may be awaited too. Anything else
    /// waits for the next heartbeat: each node that joins is a change for thousands of others.
    pub(crate) fn take_network(&self, cursor: &mut OutboxCursor, is_heartbeat: bool) -> Option<u64> {
        let awaited = self.endpoints.max(self.awaited_by_all).min(self.acknowledged);
        let due = cursor.network != self.acknowledged && (is_heartbeat || cursor.network < awaited);
        due.then(|| {
            cursor.network = self.acknowledged;
            cursor.network
        })
    }
}

/// Returns the position of the oldest event of the namespace that has the most events.
fn oldest_of_noisiest(events: &VecDeque<NodeEvent>) -> usize {
    let mut namespaces: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
    for (position, event) in events.iter().enumerate() {
        namespaces.entry(&event.namespace).or_insert((0, position)).0 += 1;
    }
    namespaces.into_values().max().map_or(0, |(_, oldest)| oldest)
}

/// Returns the stored value if the session has not sent it yet, and marks it as sent.
fn take_if_unsent<T: Clone>(sent: &mut u64, (updated_at, stored): &(u64, T)) -> Option<T> {
    let is_new = *sent < *updated_at;
    *sent = *updated_at;
    is_new.then(|| stored.clone())
}

/// Replaces the stored value, and returns whether it changed.
fn replace_if_changed<T: PartialEq>(sequence: &mut u64, stored: &mut (u64, T), value: T) -> bool {
    let is_new = stored.1 != value;
    if is_new {
        *sequence += 1;
        *stored = (*sequence, value);
    }
    is_new
}

#[cfg(test)]
mod tests;
