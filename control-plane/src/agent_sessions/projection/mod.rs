//! Computes the messages for nodes as a pure function of the cluster's changes.
//!
//! [`Projection`] processes each change once and returns messages for the affected nodes. It can also list a node's
//! full state. It has no access to sessions or clocks. The cost of a change does not depend on the total number of
//! pods.

mod announced;
mod counts;
mod device_claims;
mod endpoints;
mod exposure;
mod hold;
mod network;
mod node_batches;
mod pods;
mod policies;
mod ranges;
mod references;
mod settings;
mod trust_bundles;
mod volume_removals;
mod volumes;

use std::collections::{BTreeMap, BTreeSet};

use announced::Announcements;
use bytes::Bytes;
use device_claims::DeviceClaims;
use hold::Holds;
pub(super) use hold::Millis;
use network::Network;
use node_batches::NodeBatches;
use pods::{BoundPod, Pods};
use policies::Policies;
pub(super) use references::RefKey;
use settings::Settings;
use trust_bundles::TrustBundles;
use volume_removals::VolumeRemovals;
use volumes::Volumes;
use xebec_apiserver::cache::Stored;
use xebec_controllers::{ObjectRef, Resource};
use xebec_model::Object;
use xebec_model::pod::Referent;
use xebec_model::pod::outage::is_persistent;
use xebec_proto::v1::network_change::Change as NetworkItem;
use xebec_proto::v1::node_down::Message;
use xebec_proto::v1::{
    ClaimedVolume, DeviceClaim, NetworkChange, PodAssigned, PodRemoved, Reference, ReferenceChanged, StorageDrivers,
    SyncComplete,
};

pub(super) struct ObjectChange {
    pub(super) object: ObjectRef,
    /// `None` if the object was deleted.
    pub(super) current: Option<Stored>,
    pub(super) revision: u64,
}

impl ObjectChange {
    /// Namespace and name.
    fn key(&self) -> (String, String) {
        (self.object.namespace.to_string(), self.object.name.to_string())
    }
}

/// The recipients of a message.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Recipient {
    /// The node with this name.
    One(String),
    All,
}

/// A message and its recipients.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Outgoing {
    pub(super) to: Recipient,
    pub(super) message: Message,
}

/// Looks up the objects that pods refer to.
pub(super) trait Lookup {
    /// The revision and JSON of a ConfigMap or Secret.
    fn reference(&self, key: &RefKey) -> Option<(u64, Bytes)>;
    /// Returns the volume bound to a claim, as this node may use it.
    fn volume(&self, node: &str, claim: &RefKey) -> Option<ClaimedVolume>;
    /// Returns the handler of a RuntimeClass.
    fn handler(&self, class: &str) -> Option<String>;
    fn node(&self, name: &str) -> Option<Object>;
    /// Whether the node gets its pods from this master. One that subscribes later starts with a full sync.
    fn is_subscribed(&self, _node: &str) -> bool {
        true
    }
}

/// Which network generations the nodes have programmed.
pub(super) trait Acknowledged {
    /// Whether all responsive nodes have programmed this generation.
    fn by_all(&self, generation: u64) -> bool;
}

#[derive(Default)]
pub(super) struct Projection {
    pods: Pods,
    network: Network,
    node_batches: NodeBatches,
    settings: Settings,
    announcements: Announcements,
    policies: Policies,
    holds: Holds,
    volume_removals: VolumeRemovals,
    volumes: Volumes,
    device_claims: DeviceClaims,
    trust_bundles: TrustBundles,
    /// CSIDrivers by name, as JSON.
    drivers: BTreeMap<String, Bytes>,
    revision: u64,
    /// Revision of the last endpoint change that was sent to nodes.
    last_endpoints_revision: u64,
}

impl Projection {
    pub(super) fn apply(&mut self, change: &ObjectChange, now: Millis, lookup: &dyn Lookup) -> Vec<Outgoing> {
        self.revision = self.revision.max(change.revision);
        let mut outgoing = self.process(change, now, lookup);
        if outgoing.iter().any(|message| message.to == Recipient::All) {
            // Flush pending node changes first: an agent cannot use endpoints without knowing their nodes.
            outgoing.splice(0..0, to_all(change.revision.saturating_sub(1), self.node_batches.take(now)));
        }
        outgoing
    }

    fn process(&mut self, change: &ObjectChange, now: Millis, lookup: &dyn Lookup) -> Vec<Outgoing> {
        match change.object.resource {
            Resource::PODS => self.pod(change, now, lookup),
            Resource::CONFIG_MAPS => {
                let items = self.network.config_map(change).into_iter().chain(self.settings.config_map(change));
                let broadcast = to_all(change.revision, items);
                let mut outgoing = self.reference(Referent::ConfigMap, change);
                outgoing.extend(broadcast);
                outgoing
            }
            Resource::SECRETS => {
                let mut outgoing = self.reference(Referent::Secret, change);
                let claims = self.volumes.with_secret(&change.key());
                outgoing.extend(claims.iter().flat_map(|claim| self.claim(claim, lookup)));
                outgoing
            }
            Resource::CLAIMS => {
                let (namespace, name) = change.key();
                self.claim(&RefKey { kind: Referent::Claim, namespace, name }, lookup)
            }
            Resource::DEVICE_CLAIMS => self.device_claim(change, lookup),
            Resource::TRUST_BUNDLES => self.trust_bundle(change),
            Resource::VOLUMES => self.volume(change, lookup),
            Resource::ATTACHMENTS => self.attachment(change, lookup),
            Resource::CSI_DRIVERS => {
                match &change.current {
                    Some(stored) => self.drivers.insert(change.key().1, stored.object.with_revision(stored.revision)),
                    None => self.drivers.remove(&*change.object.name),
                };
                vec![Outgoing { to: Recipient::All, message: self.csi_drivers_message() }]
            }
            Resource::NODES => {
                let known_nodes = self.network.node_count();
                let mut outgoing = self.node(change, now);
                if self.network.node_count() > known_nodes && lookup.is_subscribed(&change.object.name) {
                    outgoing.extend(self.resend_volumes(&change.object.name, lookup));
                }
                outgoing.extend(to_each(change.revision, self.policies.node(change)));
                outgoing
            }
            Resource::SERVICES => {
                let mut outgoing = to_all(change.revision, self.network.service(change));
                outgoing.extend(to_each(change.revision, self.announcements.service(change)));
                outgoing
            }
            Resource::ENDPOINT_SLICES => self.slice(change),
            Resource::SERVICE_CIDRS => to_all(change.revision, self.settings.service_cidr(change)),
            Resource::NAMESPACES => to_each(change.revision, self.policies.namespace(change, &self.pods)),
            Resource::NETWORK_POLICIES | Resource::CLUSTER_POLICIES => {
                to_each(change.revision, self.policies.policy(change, &self.pods))
            }
            _ => Vec::new(),
        }
    }

    /// Records that all changes up to this revision were processed, even if the latest were irrelevant.
    pub(super) fn advance(&mut self, revision: u64) {
        self.revision = self.revision.max(revision);
    }

    /// Returns the node's full state, in the order in which it is sent.
    pub(super) fn sync(&mut self, node: &str, lookup: &dyn Lookup) -> Vec<Message> {
        self.holds.forget_node(node);
        let mut messages = vec![self.csi_drivers_message()];
        messages.extend(self.pods.on_node(node).map(|bound| self.assigned(bound, lookup)));
        messages.extend(self.volume_removals.for_node(node).cloned().map(Message::RemoveVolume));
        let generation = self.revision;
        let end = [self.settings.current(), self.announcements.for_node(node), NetworkItem::SnapshotComplete(true)];
        let items = self.network.all().into_iter().chain(end);
        let items = self.policies.for_node(node).into_iter().chain(items);
        messages.extend(items.map(|item| network_change(generation, item)));
        messages.push(Message::SyncComplete(SyncComplete { revision: self.revision }));
        messages
    }

    /// Returns the delayed messages that are now due: batched node changes and terminating pods.
    pub(super) fn release(
        &mut self,
        now: Millis,
        acknowledged: &dyn Acknowledged,
        lookup: &dyn Lookup,
    ) -> Vec<Outgoing> {
        let mut outgoing = to_all(self.revision, self.node_batches.due(now));
        let released = self.holds.release(now, acknowledged);
        let successors = self.holds.release_successors();
        let pods = released.iter().chain(&successors).filter_map(|pod| self.pods.get(pod));
        outgoing.extend(pods.map(|pods| self.pod_message(pods, lookup)));
        outgoing
    }

    /// Rewrites a freshly produced [`Recipient::All`] message for agents that do not support endpoint deltas: they get
    /// the whole Service instead.
    pub(super) fn without_endpoints_change(&self, message: &Message) -> Option<Message> {
        let Message::NetworkChange(NetworkChange { generation, change: Some(NetworkItem::Endpoints(change)) }) =
            message
        else {
            return Some(message.clone());
        };
        let service = self.network.whole_service(change.service.as_ref()?)?;
        Some(network_change(*generation, NetworkItem::Service(service)))
    }

    /// When [`Projection::release`] must be called next, even if nothing changes.
    pub(super) fn next_deadline(&self) -> Option<Millis> {
        self.holds.next_deadline().into_iter().chain(self.node_batches.next_deadline()).min()
    }

    /// All nodes get the change with the next batch. The node itself needs its addresses immediately.
    fn node(&mut self, change: &ObjectChange, now: Millis) -> Vec<Outgoing> {
        let Some(item) = self.network.node(change) else { return Vec::new() };
        let name = &*change.object.name;
        self.node_batches.put(name, item.clone(), self.network.node_count());
        match self.node_batches.due(now) {
            due if due.is_empty() => to_each(change.revision, vec![(name.to_owned(), item)]),
            due => to_all(change.revision, due),
        }
    }

    /// A node that joins again gets its pods before its Node exists, and therefore without their volumes.
    fn resend_volumes(&self, node: &str, lookup: &dyn Lookup) -> Vec<Outgoing> {
        let pods =
            self.pods.keys_on_node(node).filter(|pod| !self.holds.holds(pod)).filter_map(|pod| self.pods.get(pod));
        let with_claims = pods.filter(|pod| references::claims(&pod.stored.object).next().is_some());
        with_claims.map(|pod| self.pod_message(pod, lookup)).collect()
    }

    fn pod(&mut self, change: &ObjectChange, now: Millis, lookup: &dyn Lookup) -> Vec<Outgoing> {
        let key = change.key();
        let update = self.pods.update(&key, change.current.as_ref());
        let mut outgoing = Vec::new();
        if let Some((node, uid)) = update.removed {
            self.holds.forget(&key);
            let (namespace, name) = key.clone();
            let message = Message::PodRemoved(PodRemoved { revision: change.revision, uid, namespace, name });
            outgoing.push(Outgoing { to: Recipient::One(node), message });
        }
        let bound = self.pods.get(&key);
        let sides = [update.before.as_ref(), bound.map(|bound| &bound.stored.object)];
        outgoing.extend(to_each(change.revision, self.policies.pod(&key, sides)));
        let Some(bound) = bound else { return outgoing };
        if update.started_terminating && self.network.serves(&key) {
            self.holds.hold(key.clone(), bound.node.clone(), now);
        }
        if update.before.is_none() && self.holds.next_deadline().is_some() {
            let has_data = |pod: &BoundPod| pod.stored.object.has_volume(is_persistent);
            let held = self.pods.keys_on_node(&bound.node).filter(|pod| self.holds.holds_deletion(pod));
            let predecessors: Vec<_> = held.filter(|pod| self.pods.get(pod).is_some_and(has_data)).cloned().collect();
            if !predecessors.is_empty() && has_data(bound) {
                self.holds.hold_behind(key.clone(), predecessors);
            }
        }
        if update.should_send && !self.holds.holds(&key) && lookup.is_subscribed(&bound.node) {
            outgoing.push(self.pod_message(bound, lookup));
        }
        outgoing
    }

    fn slice(&mut self, change: &ObjectChange) -> Vec<Outgoing> {
        let (items, pods) = self.network.slice(change);
        if !items.is_empty() {
            self.last_endpoints_revision = change.revision;
        }
        self.holds.network_changed(self.last_endpoints_revision, pods.iter(), |pod| self.network.serves(pod));
        to_all(change.revision, items.into_iter().chain(self.settings.slice(change)))
    }

    /// The claim may have been bound, or its volume has changed. Resends its pods, except those whose termination is
    /// held back.
    fn claim(&self, key: &RefKey, lookup: &dyn Lookup) -> Vec<Outgoing> {
        let should_send = |bound: &&BoundPod| {
            let meta = bound.stored.object.meta();
            let pod = (meta.namespace.clone().unwrap_or_default(), meta.name.clone());
            !self.holds.holds(&pod) && lookup.volume(&bound.node, key).is_some()
        };
        let pods = self.pods.with_claim(key).filter(should_send);
        pods.map(|bound| self.pod_message(bound, lookup)).collect()
    }

    /// Devices were allocated to a claim, or it was reserved for pods. Resends the affected pods.
    fn device_claim(&mut self, change: &ObjectChange, lookup: &dyn Lookup) -> Vec<Outgoing> {
        let (key, current) = (change.key(), change.current.as_ref().map(|stored| &stored.object));
        let resolved = |claims: &DeviceClaims, pods: &Pods| -> Vec<Option<DeviceClaim>> {
            pods.with_device_claim(&key).map(|(_, resolved)| claims.for_pod(&key, resolved.uid())).collect()
        };
        let before = resolved(&self.device_claims, &self.pods);
        self.device_claims.update(key.clone(), current);
        let after = resolved(&self.device_claims, &self.pods);
        let pods = self.pods.with_device_claim(&key).zip(before.iter().zip(&after));
        let affected =
            pods.filter(|((pod, _), (before, after))| after.is_some() && before != after && !self.holds.holds(pod));
        affected.map(|((_, resolved), _)| self.pod_message(resolved, lookup)).collect()
    }

    fn volume(&mut self, change: &ObjectChange, lookup: &dyn Lookup) -> Vec<Outgoing> {
        let (name, current) = (&change.object.name, change.current.as_ref().map(|stored| &stored.object));
        let volume_removals = self.volume_removals.update(name, current);
        let claim = self.volumes.update(name, current);
        let to_message = |(node, volume)| Outgoing { to: Recipient::One(node), message: Message::RemoveVolume(volume) };
        volume_removals
            .map(to_message)
            .into_iter()
            .chain(claim.iter().flat_map(|claim| self.claim(claim, lookup)))
            .collect()
    }

    /// A VolumeAttachment has changed. A deleted one needs no message, because no pod on the node uses the volume.
    fn attachment(&self, change: &ObjectChange, lookup: &dyn Lookup) -> Vec<Outgoing> {
        let current = change.current.as_ref().and_then(|stored| stored.object.attachment());
        let Some(attachment) = current else { return Vec::new() };
        let claim = attachment.volume.as_deref().and_then(|volume| self.volumes.claim(volume));
        let mut outgoing: Vec<Outgoing> = claim.iter().flat_map(|claim| self.claim(claim, lookup)).collect();
        outgoing.retain(|message| message.to == Recipient::One(attachment.node.clone()));
        outgoing
    }

    fn csi_drivers_message(&self) -> Message {
        Message::StorageDrivers(StorageDrivers { drivers_json: self.drivers.values().cloned().collect() })
    }

    /// Builds the message that sends a pod to its node.
    fn pod_message(&self, bound: &BoundPod, lookup: &dyn Lookup) -> Outgoing {
        Outgoing { to: Recipient::One(bound.node.clone()), message: self.assigned(bound, lookup) }
    }

    fn assigned(&self, bound: &BoundPod, lookup: &dyn Lookup) -> Message {
        let pod = &bound.stored.object;
        let found =
            references::config_maps_and_secrets(pod).filter_map(|key| Some(reference(&key, lookup.reference(&key)?)));
        let bundles = references::trust_bundles(pod).flat_map(|selector| self.trust_bundles.referred_to(&selector));
        let device_claims = references::device_claims(pod);
        let is_not_selected =
            |node: Object| pod.pod().is_some_and(|pod| !pod.demand.selects(&node.meta().labels, &bound.node));
        Message::PodAssigned(PodAssigned {
            means_other_nodes: lookup.node(&bound.node).is_some_and(is_not_selected),
            revision: bound.stored.revision,
            pod_json: pod.with_revision(bound.stored.revision),
            references: found.chain(bundles).collect(),
            volumes: references::claims(pod).filter_map(|claim| lookup.volume(&bound.node, &claim)).collect(),
            runtime_handler: references::runtime_class(pod).and_then(|class| lookup.handler(&class)),
            device_claims: device_claims.filter_map(|key| self.device_claims.for_pod(&key, bound.uid())).collect(),
        })
    }

    fn reference(&self, kind: Referent, change: &ObjectChange) -> Vec<Outgoing> {
        let (namespace, name) = change.key();
        let key = RefKey { kind, namespace, name };
        reference_changed(&key, change, self.pods.users_of(&key))
    }

    /// Pods refer to a trust bundle by name or by signer. Each node gets one message.
    fn trust_bundle(&mut self, change: &ObjectChange) -> Vec<Outgoing> {
        let (namespace, name) = change.key();
        self.trust_bundles.update(&name, change.current.as_ref());
        let users = trust_bundles::keys(&name).flat_map(|key| self.pods.users_of(&key).collect::<Vec<_>>());
        let users: BTreeSet<&String> = users.collect();
        reference_changed(&RefKey { kind: Referent::TrustBundle, namespace, name }, change, users)
    }
}

/// Builds the messages for a changed object that pods on these nodes refer to.
fn reference_changed<'a>(
    key: &RefKey,
    change: &ObjectChange,
    nodes: impl IntoIterator<Item = &'a String>,
) -> Vec<Outgoing> {
    let content = change.current.as_ref().map(|stored| (stored.revision, stored.object.with_revision(stored.revision)));
    let reference = reference(key, content.unwrap_or((change.revision, Bytes::new())));
    let message = |node: &String| Outgoing {
        to: Recipient::One(node.clone()),
        message: Message::ReferenceChanged(ReferenceChanged {
            revision: change.revision,
            reference: Some(reference.clone()),
        }),
    };
    nodes.into_iter().map(message).collect()
}

fn reference(key: &RefKey, (revision, json): (u64, Bytes)) -> Reference {
    let RefKey { kind, namespace, name } = key.clone();
    Reference { kind: kind.kind().to_owned(), namespace, name, revision, json }
}

fn to_all(generation: u64, items: impl IntoIterator<Item = NetworkItem>) -> Vec<Outgoing> {
    with_generation(generation, items.into_iter().map(|item| (Recipient::All, item)))
}

fn to_each(generation: u64, items: Vec<(String, NetworkItem)>) -> Vec<Outgoing> {
    with_generation(generation, items.into_iter().map(|(node, item)| (Recipient::One(node), item)))
}

/// A change may consist of several items for a node. Only the last carries its generation, because a node may
/// acknowledge each item as soon as it arrives.
fn with_generation(generation: u64, items: impl Iterator<Item = (Recipient, NetworkItem)>) -> Vec<Outgoing> {
    let mut outgoing: Vec<Outgoing> =
        items.map(|(to, item)| Outgoing { to, message: network_change(generation, item) }).collect();
    let mut last = BTreeSet::new();
    for Outgoing { to, message } in outgoing.iter_mut().rev() {
        if let Message::NetworkChange(change) = message
            && !last.insert(to.clone())
        {
            change.generation = generation.saturating_sub(1);
        }
    }
    outgoing
}

fn network_change(generation: u64, item: NetworkItem) -> Message {
    Message::NetworkChange(NetworkChange { generation, change: Some(item) })
}

#[cfg(test)]
mod tests;
