//! What the nodes are to be told: a pure function of the cluster's changes.
//!
//! [`Projection`] takes each change once and answers with messages for the nodes concerned; asked for a node's whole state, it
//! lists it. It knows neither sessions nor clock. The cost of a change does not depend on how many pods there are.

mod announced;
mod counts;
mod device_claims;
mod endpoints;
mod exposure;
mod hold;
mod leaving;
mod neighbours;
mod network;
mod pods;
mod policies;
mod ranges;
mod references;
mod settings;
mod trust_bundles;
mod volumes;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use xebec_api::Object;
use xebec_api::pod::Referent;
use xebec_controllers::{ObjectRef, Resource};
use xebec_proto::v1::network_change::Change as NetworkItem;
use xebec_proto::v1::node_down::Message;
use xebec_proto::v1::{
    ClaimedVolume, DeviceClaim, NetworkChange, PodAssigned, PodRemoved, Reference, ReferenceChanged, StorageDrivers,
    SyncComplete,
};

use crate::cache::Stored;
use announced::Announcements;
use device_claims::DeviceClaims;
use hold::Holds;
use leaving::Leaving;
use neighbours::Neighbours;
use network::Network;
use pods::{BoundPod, Pods};
use policies::Policies;
use settings::Settings;
use trust_bundles::TrustBundles;
use volumes::Volumes;

pub(super) use hold::Millis;
pub(super) use references::RefKey;

/// One change of one object.
pub(super) struct ObjectChange {
    pub(super) object: ObjectRef,
    /// Absent when the object is gone.
    pub(super) current: Option<Stored>,
    pub(super) revision: u64,
}

impl ObjectChange {
    /// Namespace and name.
    fn key(&self) -> (String, String) {
        (self.object.namespace.to_string(), self.object.name.to_string())
    }
}

/// Who is to be told.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum To {
    One(String),
    All,
}

/// A message and who gets it.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Outgoing {
    pub(super) to: To,
    pub(super) message: Message,
}

/// Where it is found what pods refer to.
pub(super) trait Lookup {
    /// The revision and JSON of a ConfigMap or Secret.
    fn reference(&self, key: &RefKey) -> Option<(u64, Bytes)>;
    /// The volume that a claim has got, as this node may use it.
    fn volume(&self, node: &str, claim: &RefKey) -> Option<ClaimedVolume>;
    /// The handler that a RuntimeClass names.
    fn handler(&self, class: &str) -> Option<String>;
    /// A Node.
    fn node(&self, name: &str) -> Option<Object>;
}

/// Which generations the nodes have programmed.
pub(super) trait Acknowledged {
    /// Whether all nodes that are heard have programmed this generation.
    fn by_all(&self, generation: u64) -> bool;
}

/// See the module's documentation.
#[derive(Default)]
pub(super) struct Projection {
    pods: Pods,
    network: Network,
    neighbours: Neighbours,
    settings: Settings,
    announcements: Announcements,
    policies: Policies,
    holds: Holds,
    leaving: Leaving,
    volumes: Volumes,
    device_claims: DeviceClaims,
    trust_bundles: TrustBundles,
    /// CSIDrivers by name, as JSON.
    drivers: BTreeMap<String, Bytes>,
    revision: u64,
    /// The last change of endpoints that the nodes were told of.
    endpoints_told: u64,
}

impl Projection {
    /// Takes in a change.
    pub(super) fn apply(&mut self, change: &ObjectChange, now: Millis, lookup: &dyn Lookup) -> Vec<Outgoing> {
        self.revision = self.revision.max(change.revision);
        let mut outgoing = self.take_in(change, now, lookup);
        if outgoing.iter().any(|told| told.to == To::All) {
            // Endpoints are of no use to who does not know their nodes.
            outgoing.splice(0..0, to_all(change.revision.saturating_sub(1), self.neighbours.take(now)));
        }
        outgoing
    }

    fn take_in(&mut self, change: &ObjectChange, now: Millis, lookup: &dyn Lookup) -> Vec<Outgoing> {
        match change.object.resource {
            Resource::PODS => self.pod(change, now, lookup),
            Resource::CONFIG_MAPS => {
                let items = self.network.config_map(change).into_iter().chain(self.settings.config_map(change));
                let told = to_all(change.revision, items);
                let mut outgoing = self.reference(Referent::ConfigMap, change);
                outgoing.extend(told);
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
                    Some(at) => self.drivers.insert(change.key().1, at.object.with_revision(at.revision)),
                    None => self.drivers.remove(&*change.object.name),
                };
                vec![Outgoing { to: To::All, message: self.storage_drivers() }]
            }
            Resource::NODES => {
                let mut outgoing = self.node(change, now);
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

    /// Everything up to this revision has been taken in, though the newest of it may have been of no concern.
    pub(super) fn advance(&mut self, revision: u64) {
        self.revision = self.revision.max(revision);
    }

    /// The node's whole state, in the order in which it is sent.
    pub(super) fn sync(&mut self, node: &str, lookup: &dyn Lookup) -> Vec<Message> {
        self.holds.forget_node(node);
        let mut messages = vec![self.storage_drivers()];
        messages.extend(self.pods.on(node).map(|told| self.assigned(told, lookup)));
        messages.extend(self.leaving.on(node).cloned().map(Message::RemoveVolume));
        let generation = self.revision;
        let end = [self.settings.told(), self.announcements.on(node), NetworkItem::SnapshotComplete(true)];
        let items = self.network.all().into_iter().chain(end);
        let items = self.policies.on(node).into_iter().chain(items);
        messages.extend(items.map(|item| network_change(generation, item)));
        messages.push(Message::SyncComplete(SyncComplete { revision: self.revision }));
        messages
    }

    /// Who has waited for its time: nodes that have changed, and terminating pods.
    pub(super) fn release(
        &mut self,
        now: Millis,
        acknowledged: &dyn Acknowledged,
        lookup: &dyn Lookup,
    ) -> Vec<Outgoing> {
        let mut outgoing = to_all(self.revision, self.neighbours.due(now));
        let released = self.holds.release(now, acknowledged);
        let told = released.iter().filter_map(|pod| self.pods.get(pod));
        outgoing.extend(told.map(|told| self.tell(told, lookup)));
        outgoing
    }

    /// What to say in place of a message to [`To::All`], just made, where a change of endpoints is not understood: the whole Service.
    pub(super) fn without_endpoints_change(&self, message: &Message) -> Option<Message> {
        let Message::NetworkChange(NetworkChange { generation, change: Some(NetworkItem::Endpoints(change)) }) =
            message
        else {
            return Some(message.clone());
        };
        let service = self.network.whole_service(change.service.as_ref()?)?;
        Some(network_change(*generation, NetworkItem::Service(service)))
    }

    /// When [`Projection::release`] has something to do even if nothing happens.
    pub(super) fn next_deadline(&self) -> Option<Millis> {
        self.holds.next_deadline().into_iter().chain(self.neighbours.next_deadline()).min()
    }

    /// All are told of it, soon. The node itself needs its addresses at once.
    fn node(&mut self, change: &ObjectChange, now: Millis) -> Vec<Outgoing> {
        let Some(item) = self.network.node(change) else { return Vec::new() };
        let name = &*change.object.name;
        self.neighbours.put(name, item.clone(), self.network.node_count());
        match self.neighbours.due(now) {
            due if due.is_empty() => to_each(change.revision, vec![(name.to_owned(), item)]),
            due => to_all(change.revision, due),
        }
    }

    fn pod(&mut self, change: &ObjectChange, now: Millis, lookup: &dyn Lookup) -> Vec<Outgoing> {
        let key = change.key();
        let update = self.pods.update(&key, change.current.as_ref());
        let mut outgoing = Vec::new();
        if let Some((node, uid)) = update.removed {
            self.holds.forget(&key);
            let (namespace, name) = key.clone();
            let message = Message::PodRemoved(PodRemoved { revision: change.revision, uid, namespace, name });
            outgoing.push(Outgoing { to: To::One(node), message });
        }
        let told = self.pods.get(&key);
        let sides = [update.before.as_ref(), told.map(|told| &told.at.object)];
        outgoing.extend(to_each(change.revision, self.policies.pod(&key, sides)));
        let Some(told) = told else { return outgoing };
        if update.began_terminating && self.network.serves(&key) {
            self.holds.hold(key.clone(), told.node.clone(), now);
        }
        if update.worth_telling && !self.holds.holds(&key) {
            outgoing.push(self.tell(told, lookup));
        }
        outgoing
    }

    fn slice(&mut self, change: &ObjectChange) -> Vec<Outgoing> {
        let (items, pods) = self.network.slice(change);
        if !items.is_empty() {
            self.endpoints_told = change.revision;
        }
        self.holds.network_changed(self.endpoints_told, pods.iter(), |pod| self.network.serves(pod));
        to_all(change.revision, items.into_iter().chain(self.settings.slice(change)))
    }

    /// The claim may have got its volume, or something about that has changed: its pods are told anew, but for those whose end is held
    /// back.
    fn claim(&self, key: &RefKey, lookup: &dyn Lookup) -> Vec<Outgoing> {
        let tellable = |told: &&BoundPod| {
            let meta = told.at.object.meta();
            let pod = (meta.namespace.clone().unwrap_or_default(), meta.name.clone());
            !self.holds.holds(&pod) && lookup.volume(&told.node, key).is_some()
        };
        let pods = self.pods.with_claim(key).filter(tellable);
        pods.map(|told| self.tell(told, lookup)).collect()
    }

    /// Devices were given to a claim, or it was reserved for pods: those are told anew that it concerns.
    fn device_claim(&mut self, change: &ObjectChange, lookup: &dyn Lookup) -> Vec<Outgoing> {
        let (key, current) = (change.key(), change.current.as_ref().map(|at| &at.object));
        let told = |claims: &DeviceClaims, pods: &Pods| -> Vec<Option<DeviceClaim>> {
            pods.with_device_claim(&key).map(|(_, told)| claims.of_pod(&key, told.uid())).collect()
        };
        let before = told(&self.device_claims, &self.pods);
        self.device_claims.update(key.clone(), current);
        let after = told(&self.device_claims, &self.pods);
        let pods = self.pods.with_device_claim(&key).zip(before.iter().zip(&after));
        let concerned =
            pods.filter(|((pod, _), (before, after))| after.is_some() && before != after && !self.holds.holds(pod));
        concerned.map(|((_, told), _)| self.tell(told, lookup)).collect()
    }

    fn volume(&mut self, change: &ObjectChange, lookup: &dyn Lookup) -> Vec<Outgoing> {
        let (name, current) = (&change.object.name, change.current.as_ref().map(|at| &at.object));
        let leaving = self.leaving.update(name, current);
        let claim = self.volumes.update(name, current);
        let told = |(node, volume)| Outgoing { to: To::One(node), message: Message::RemoveVolume(volume) };
        leaving.map(told).into_iter().chain(claim.iter().flat_map(|claim| self.claim(claim, lookup))).collect()
    }

    /// A volume was attached to a node, or not. One that is detached is no news there: nobody uses it.
    fn attachment(&self, change: &ObjectChange, lookup: &dyn Lookup) -> Vec<Outgoing> {
        let current = change.current.as_ref().and_then(|at| at.object.attachment());
        let Some(attachment) = current else { return Vec::new() };
        let claim = attachment.volume.as_deref().and_then(|volume| self.volumes.claim(volume));
        let mut outgoing: Vec<Outgoing> = claim.iter().flat_map(|claim| self.claim(claim, lookup)).collect();
        outgoing.retain(|one| one.to == To::One(attachment.node.clone()));
        outgoing
    }

    fn storage_drivers(&self) -> Message {
        Message::StorageDrivers(StorageDrivers { drivers_json: self.drivers.values().cloned().collect() })
    }

    /// Tells a pod's node of it.
    fn tell(&self, told: &BoundPod, lookup: &dyn Lookup) -> Outgoing {
        Outgoing { to: To::One(told.node.clone()), message: self.assigned(told, lookup) }
    }

    fn assigned(&self, told: &BoundPod, lookup: &dyn Lookup) -> Message {
        let pod = &told.at.object;
        let found = references::of(pod).filter_map(|key| Some(reference(&key, lookup.reference(&key)?)));
        let bundles = references::trust_bundles(pod).flat_map(|wanted| self.trust_bundles.referred_to(&wanted));
        let device_claims = references::device_claims(pod);
        let is_passed_over =
            |node: Object| pod.pod().is_some_and(|pod| !pod.demand.selects(&node.meta().labels, &told.node));
        Message::PodAssigned(PodAssigned {
            means_other_nodes: lookup.node(&told.node).is_some_and(is_passed_over),
            revision: told.at.revision,
            pod_json: pod.with_revision(told.at.revision),
            references: found.chain(bundles).collect(),
            volumes: references::claims(pod).filter_map(|claim| lookup.volume(&told.node, &claim)).collect(),
            runtime_handler: references::runtime_class(pod).and_then(|class| lookup.handler(&class)),
            device_claims: device_claims.filter_map(|key| self.device_claims.of_pod(&key, told.uid())).collect(),
        })
    }

    fn reference(&self, kind: Referent, change: &ObjectChange) -> Vec<Outgoing> {
        let (namespace, name) = change.key();
        let key = RefKey { kind, namespace, name };
        reference_changed(&key, change, self.pods.users_of(&key))
    }

    /// Pods refer to it by its name or by its signer; a node is told once.
    fn trust_bundle(&mut self, change: &ObjectChange) -> Vec<Outgoing> {
        let (namespace, name) = change.key();
        self.trust_bundles.update(&name, change.current.as_ref());
        let users = trust_bundles::keys(&name).flat_map(|key| self.pods.users_of(&key).collect::<Vec<_>>());
        let users: BTreeSet<&String> = users.collect();
        reference_changed(&RefKey { kind: Referent::TrustBundle, namespace, name }, change, users)
    }
}

/// Tells nodes of what their pods refer to.
fn reference_changed<'a>(
    key: &RefKey,
    change: &ObjectChange,
    nodes: impl IntoIterator<Item = &'a String>,
) -> Vec<Outgoing> {
    let content = change.current.as_ref().map(|at| (at.revision, at.object.with_revision(at.revision)));
    let reference = reference(key, content.unwrap_or((change.revision, Bytes::new())));
    let message = |node: &String| Outgoing {
        to: To::One(node.clone()),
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
    numbered(generation, items.into_iter().map(|item| (To::All, item)))
}

fn to_each(generation: u64, items: Vec<(String, NetworkItem)>) -> Vec<Outgoing> {
    numbered(generation, items.into_iter().map(|(node, item)| (To::One(node), item)))
}

/// A change may be several items for a node. Only the last has its generation, for a node may acknowledge each as soon as it has it.
fn numbered(generation: u64, items: impl Iterator<Item = (To, NetworkItem)>) -> Vec<Outgoing> {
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
