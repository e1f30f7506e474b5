//! What waits to be told to the masters: the newest of each thing, never a history.
//!
//! Every entry carries the number it was put under; a session remembers the number up to which it has sent, so a new
//! session (which starts at 0) sends everything again. That makes a status survive the loss of the master that had
//! received but not yet written it. The size is bounded by the number of pods on the node, and by [`MAX_EVENTS`].

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use xebec_proto::v1::network_change::Change;
use xebec_proto::v1::node_up::Message;
use xebec_proto::v1::{
    ClusterPolicy, DeviceResources, GoneDrivers, Heartbeat, NetworkChange, NodeCertificate, NodeEvent, NodeStorage,
    NodeUsage, PodStatus, PodTerminated, SharedImages, StaticPods, VolumeGrown, VolumeRemoved,
};

/// Events wait no longer than this; older ones are dropped, for an event is a hint and not state.
pub(super) const MAX_EVENTS: usize = 256;
/// Bytes of the pods from files that masters are asked to show. They take messages of four mebibytes.
const LARGEST_SHOWN: usize = 3 << 20;

/// A status, its place in the sequence, and the Ready condition it carries.
struct Status {
    put: u64,
    ready: Option<String>,
    message: PodStatus,
}

/// What the node has programmed of the network.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Programmed {
    /// Up to this generation.
    pub(crate) generation: u64,
    /// The last by which endpoints changed.
    pub(crate) endpoints: u64,
}

/// How far one session has sent. A new session starts with the default.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Cursor {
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

/// See the module's documentation.
#[derive(Default)]
pub(super) struct Outbox {
    sequence: u64,
    statuses: BTreeMap<String, Status>,
    terminated: BTreeMap<String, (u64, PodTerminated)>,
    /// Said once: a master that has missed it asks again.
    removed_volumes: BTreeSet<String>,
    /// The same, with their sizes.
    grown_volumes: BTreeMap<String, i64>,
    storage: (u64, NodeStorage),
    /// The generation of `storage` since which each volume has been in use.
    in_use: BTreeMap<String, u64>,
    /// That which the masters have noted.
    noted_storage: u64,
    gone_drivers: (u64, GoneDrivers),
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
    /// The last generation by which endpoints changed.
    endpoints: u64,
    /// The generation that the masters hear of.
    acknowledged: u64,
    /// Somebody else says when they do.
    is_asked_first: bool,
    /// The generation that each pod's network waits for.
    awaited: BTreeMap<String, u64>,
    /// The same for all pods: that of the last whole state.
    awaited_by_all: u64,
    /// How often the whole state was wanted anew.
    resubscriptions: u64,
    /// The pods bound to this node, once a master has said which they are.
    assigned: Option<BTreeSet<String>>,
    /// The pods from files of this node, whatever the masters know of them.
    own: (u64, BTreeMap<String, Bytes>),
}

impl Outbox {
    fn next(&mut self) -> u64 {
        self.sequence += 1;
        self.sequence
    }

    /// Statuses of pods that the masters do not know are of no use to them, unless they are about to know them.
    fn wanted(&self, uid: &str) -> bool {
        self.own.1.contains_key(uid) || self.assigned.as_ref().is_none_or(|assigned| assigned.contains(uid))
    }

    /// Masters are to show this pod, which is from a file, or no longer.
    pub(super) fn put_own(&mut self, uid: &str, json: Option<Bytes>) {
        match json {
            Some(json) => self.own.1.insert(uid.to_owned(), json),
            None => self.own.1.remove(uid),
        };
        self.own.0 = self.next();
    }

    pub(super) fn put_status(&mut self, message: PodStatus, ready: Option<String>) {
        if !self.wanted(&message.uid) {
            return;
        }
        let same = |status: &Status| status.message == message;
        if self.statuses.get(&message.uid).is_some_and(same) {
            return;
        }
        let put = self.next();
        self.statuses.insert(message.uid.clone(), Status { put, ready, message });
    }

    pub(super) fn put_terminated(&mut self, message: PodTerminated) {
        if self.wanted(&message.uid) {
            let put = self.next();
            self.terminated.insert(message.uid.clone(), (put, message));
        }
    }

    pub(super) fn put_removed_volume(&mut self, name: &str) {
        self.removed_volumes.insert(name.to_owned());
    }

    pub(super) fn put_grown_volume(&mut self, name: &str, bytes: i64) {
        self.grown_volumes.insert(name.to_owned(), bytes);
    }

    pub(super) fn put_storage(&mut self, storage: NodeStorage) {
        let generation = self.storage.1.generation;
        if (NodeStorage { generation, ..storage.clone() }) == self.storage.1 {
            return;
        }
        let generation = generation + 1;
        let since = |volume: &String| self.in_use.get(volume).copied().unwrap_or(generation);
        self.in_use = storage.volumes_in_use.iter().map(|volume| (volume.clone(), since(volume))).collect();
        self.storage = (self.next(), NodeStorage { generation, ..storage });
    }

    pub(super) fn note_storage(&mut self, generation: u64) {
        self.noted_storage = generation.max(self.noted_storage);
    }

    /// Whether the masters have noted that the volume is in use.
    pub(super) fn is_noted(&self, volume: &str) -> bool {
        self.in_use.get(volume).is_some_and(|since| *since <= self.noted_storage)
    }

    /// Whether they are new.
    pub(super) fn put_gone_drivers(&mut self, drivers: GoneDrivers) -> bool {
        renew(&mut self.sequence, &mut self.gone_drivers, drivers)
    }

    pub(super) fn put_event(&mut self, event: NodeEvent) {
        if self.events.len() == MAX_EVENTS {
            self.events.remove(oldest_of_noisiest(&self.events));
            self.dropped_events += 1;
        }
        self.events.push_back(event);
    }

    /// Whether they are new.
    pub(super) fn put_conditions(&mut self, json: Bytes) -> bool {
        renew(&mut self.sequence, &mut self.conditions, json)
    }

    /// Whether they are new.
    pub(super) fn put_images(&mut self, json: Bytes) -> bool {
        renew(&mut self.sequence, &mut self.images, json)
    }

    /// Whether they are new.
    pub(super) fn put_shared_images(&mut self, images: SharedImages) -> bool {
        renew(&mut self.sequence, &mut self.shared_images, Some(images))
    }

    /// Whether they are new.
    pub(super) fn put_devices(&mut self, devices: DeviceResources) -> bool {
        renew(&mut self.sequence, &mut self.devices, Some(devices))
    }

    /// Whether they are new.
    pub(super) fn put_keys(&mut self, keys: &str) -> bool {
        renew(&mut self.sequence, &mut self.keys, keys.to_owned())
    }

    pub(super) fn put_usage(&mut self, usage: NodeUsage) {
        self.usage = (self.next(), Some(usage));
    }

    pub(super) fn put_certificate(&mut self, certificate: NodeCertificate) {
        renew(&mut self.sequence, &mut self.certificate, Some(certificate));
    }

    pub(super) fn network(&self) -> u64 {
        self.network
    }

    pub(super) fn put_network(&mut self, generation: u64) {
        self.network = generation;
        if !self.is_asked_first {
            self.acknowledged = generation;
        }
    }

    /// From now on the masters hear what is programmed when it is acknowledged.
    pub(super) fn ask_first(&mut self) {
        self.is_asked_first = true;
    }

    /// What is programmed and not acknowledged.
    pub(super) fn unacknowledged(&self) -> Option<Programmed> {
        let due = self.network != self.acknowledged;
        due.then_some(Programmed { generation: self.network, endpoints: self.endpoints.min(self.network) })
    }

    pub(super) fn acknowledge(&mut self, generation: u64) {
        self.acknowledged = generation;
    }

    /// A whole state of the network follows.
    pub(super) fn begin_network(&mut self) {
        self.awaited_by_all = u64::MAX;
    }

    /// What was said of the network is to be programmed before the pods get theirs that it is about: all after a whole state, else
    /// those that a policy has come to isolate.
    pub(super) fn put_told(&mut self, told: &NetworkChange) {
        let pods = match &told.change {
            Some(Change::SnapshotComplete(_)) => {
                self.awaited_by_all = told.generation;
                return;
            }
            Some(Change::Endpoints(_)) => {
                self.endpoints = told.generation.max(self.endpoints);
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
            *awaited = told.generation.max(*awaited);
        }
    }

    /// Whether what the pod's network waits for is programmed.
    pub(super) fn is_programmed_for(&self, uid: &str) -> bool {
        let own = self.awaited.get(uid).copied().unwrap_or_default();
        own.max(self.awaited_by_all) <= self.network
    }

    /// What the masters said does not fit together: only a new subscription helps.
    pub(super) fn put_resubscription(&mut self) {
        self.resubscriptions += 1;
    }

    /// The session has subscribed, and that is what was wanted up to now.
    pub(super) fn subscribed(&self, cursor: &mut Cursor) {
        cursor.resubscriptions = self.resubscriptions;
    }

    /// Whether the session's subscription is good no longer.
    pub(super) fn resubscription_due(&self, cursor: &Cursor) -> bool {
        cursor.resubscriptions != self.resubscriptions
    }

    /// A master has assigned the pod and believes its Ready condition to be `ready`. When we said otherwise, we say it
    /// again: the masters mark the pods of a silent node as not ready, and that must not outlive the silence.
    pub(super) fn assigned(&mut self, uid: &str, ready: Option<&str>) {
        if let Some(assigned) = &mut self.assigned {
            assigned.insert(uid.to_owned());
        }
        let differs = |status: &Status| status.ready.is_some() && status.ready.as_deref() != ready;
        if self.statuses.get(uid).is_some_and(differs) {
            let put = self.next();
            self.statuses.get_mut(uid).expect("looked up above").put = put;
        }
    }

    /// The pod's object is gone.
    pub(super) fn removed(&mut self, uid: &str) {
        if let Some(assigned) = &mut self.assigned {
            assigned.remove(uid);
        }
        if !self.own.1.contains_key(uid) {
            self.statuses.remove(uid);
        }
        self.terminated.remove(uid);
        self.awaited.remove(uid);
    }

    /// These are all the pods of this node.
    pub(super) fn synced(&mut self, pods: BTreeSet<String>) {
        self.statuses.retain(|uid, _| pods.contains(uid) || self.own.1.contains_key(uid));
        self.terminated.retain(|uid, _| pods.contains(uid));
        self.awaited.retain(|uid, _| pods.contains(uid));
        self.assigned = Some(pods);
    }

    /// What the subscribed master has not been told yet. Events and removed volumes leave the outbox with this.
    pub(super) fn take_work(&mut self, cursor: &mut Cursor) -> Vec<Message> {
        let after = cursor.work;
        let statuses = self.statuses.values().filter(|s| s.put > after).map(|s| Message::PodStatus(s.message.clone()));
        let ended = self.terminated.values().filter(|(put, _)| *put > after);
        let ended = ended.map(|(_, message)| Message::PodTerminated(message.clone()));
        let mut messages: Vec<Message> = statuses.chain(ended).collect();
        if self.own.0 > after {
            messages.push(Message::StaticPods(StaticPods { pods_json: self.shown() }));
        }
        let removed = std::mem::take(&mut self.removed_volumes).into_iter();
        messages.extend(removed.map(|name| Message::VolumeRemoved(VolumeRemoved { name })));
        let grown = std::mem::take(&mut self.grown_volumes).into_iter();
        messages.extend(grown.map(|(name, capacity_bytes)| Message::VolumeGrown(VolumeGrown { name, capacity_bytes })));
        let (put, storage) = &self.storage;
        messages.extend((*put > after).then(|| Message::Storage(storage.clone())));
        let (put, drivers) = &self.gone_drivers;
        messages.extend((*put > after).then(|| Message::GoneDrivers(drivers.clone())));
        messages.extend(self.events.drain(..).map(Message::Event));
        cursor.work = self.sequence;
        messages
    }

    /// The pods from files, as many as a message holds.
    fn shown(&self) -> Vec<Bytes> {
        let mut left = LARGEST_SHOWN;
        let fits = |json: &&Bytes| {
            let rest = left.checked_sub(json.len());
            left = rest.unwrap_or(left);
            rest.is_some()
        };
        self.own.1.values().filter(fits).cloned().collect()
    }

    /// The heartbeat for a session: all but its number only when that master has not seen it.
    pub(super) fn heartbeat(&self, cursor: &mut Cursor, sequence: u64) -> Heartbeat {
        Heartbeat {
            sequence,
            conditions_json: news(&mut cursor.conditions, &self.conditions).unwrap_or_default(),
            usage: news(&mut cursor.usage, &self.usage).flatten(),
            images_json: news(&mut cursor.images, &self.images).unwrap_or_default(),
            certificate: news(&mut cursor.certificate, &self.certificate).flatten(),
            devices: news(&mut cursor.devices, &self.devices).flatten(),
            wireguard_keys: news(&mut cursor.keys, &self.keys),
            shared_images: news(&mut cursor.shared_images, &self.shared_images).flatten(),
        }
    }

    /// Whether something has changed since this session's last heartbeat for which others wait: conditions, keys, images for other nodes.
    pub(super) fn heartbeat_due(&self, cursor: &Cursor) -> bool {
        cursor.conditions < self.conditions.0
            || cursor.keys < self.keys.0
            || cursor.shared_images < self.shared_images.0
    }

    /// The network generation, when this master has not been told of it. Pods that end wait for changes of endpoints, and somebody may for a
    /// whole state. Anything else is told with the next heartbeat: each node that joins is a change for thousands of others.
    pub(super) fn take_network(&self, cursor: &mut Cursor, beats: bool) -> Option<u64> {
        let awaited = self.endpoints.max(self.awaited_by_all).min(self.acknowledged);
        let due = cursor.network != self.acknowledged && (beats || cursor.network < awaited);
        due.then(|| {
            cursor.network = self.acknowledged;
            cursor.network
        })
    }
}

/// The position of the oldest event of the namespace that has the most.
fn oldest_of_noisiest(events: &VecDeque<NodeEvent>) -> usize {
    let mut namespaces: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
    for (position, event) in events.iter().enumerate() {
        namespaces.entry(&event.namespace).or_insert((0, position)).0 += 1;
    }
    namespaces.into_values().max().map_or(0, |(_, oldest)| oldest)
}

/// What is held, if it was put after what a session has sent. With this it is sent.
fn news<T: Clone>(sent: &mut u64, (put, held): &(u64, T)) -> Option<T> {
    let is_new = *sent < *put;
    *sent = *put;
    is_new.then(|| held.clone())
}

/// Puts a value in the place of another. Whether they differ.
fn renew<T: PartialEq>(sequence: &mut u64, held: &mut (u64, T), value: T) -> bool {
    let is_new = held.1 != value;
    if is_new {
        *sequence += 1;
        *held = (*sequence, value);
    }
    is_new
}

#[cfg(test)]
mod tests;
