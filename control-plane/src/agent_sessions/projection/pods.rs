//! Indexes bound pods by node, and by the ConfigMaps, Secrets, ClusterTrustBundles and claims that they use.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use xebec_model::Object;
use xebec_model::pod::PodInfo;

use super::Stored;
use super::device_claims::ClaimKey;
use super::references::{self, RefKey};

/// Namespace and name.
pub(super) type PodKey = (String, String);

/// A pod that is bound to a node.
pub(super) struct BoundPod {
    pub(super) node: String,
    pub(super) stored: Stored,
    /// Hash of everything except what the node itself reports.
    signature: u64,
    ready: bool,
}

impl BoundPod {
    pub(super) fn uid(&self) -> &str {
        &self.stored.object.meta().uid
    }
}

/// The effect of a pod change.
#[derive(Default)]
pub(super) struct PodUpdate {
    /// The previous object, if it was bound.
    pub(super) before: Option<Object>,
    /// The former node and UID, if that node no longer has this pod.
    pub(super) removed: Option<(String, String)>,
    /// The node does not have this state yet.
    pub(super) should_send: bool,
    /// This change set the deletion timestamp.
    pub(super) started_terminating: bool,
}

#[derive(Default)]
pub(super) struct Pods {
    pods: BTreeMap<PodKey, BoundPod>,
    nodes: BTreeMap<String, BTreeSet<PodKey>>,
    /// How many pods of each node use a ConfigMap, a Secret, ClusterTrustBundles or a claim.
    users: BTreeMap<RefKey, BTreeMap<String, usize>>,
    /// The pods that use each ResourceClaim.
    with_device_claim: BTreeMap<ClaimKey, BTreeSet<PodKey>>,
}

impl Pods {
    pub(super) fn get(&self, key: &PodKey) -> Option<&BoundPod> {
        self.pods.get(key)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = (&PodKey, &Object)> {
        self.pods.iter().map(|(key, bound)| (key, &bound.stored.object))
    }

    pub(super) fn in_namespace<'a>(&'a self, namespace: &'a str) -> impl Iterator<Item = (&'a PodKey, &'a Object)> {
        let from = self.pods.range((namespace.to_owned(), String::new())..);
        from.take_while(move |((pod_namespace, _), _)| pod_namespace == namespace)
            .map(|(key, bound)| (key, &bound.stored.object))
    }

    pub(super) fn on_node(&self, node: &str) -> impl Iterator<Item = &BoundPod> {
        self.keys_on_node(node).filter_map(|key| self.pods.get(key))
    }

    pub(super) fn keys_on_node(&self, node: &str) -> impl Iterator<Item = &PodKey> {
        self.nodes.get(node).into_iter().flatten()
    }

    /// Returns the pods that use this PersistentVolumeClaim.
    pub(super) fn with_claim(&self, claim: &RefKey) -> impl Iterator<Item = &BoundPod> {
        let all = self.users_of(claim).flat_map(move |node| self.on_node(node));
        all.filter(move |bound| references::claims(&bound.stored.object).any(|entry| entry == *claim))
    }

    /// Returns the pods that use this ResourceClaim.
    pub(super) fn with_device_claim(&self, claim: &ClaimKey) -> impl Iterator<Item = (&PodKey, &BoundPod)> {
        let keys = self.with_device_claim.get(claim).into_iter().flatten();
        keys.filter_map(|key| Some((key, self.pods.get(key)?)))
    }

    /// Returns the nodes with pods that use this ConfigMap, Secret or claim, or these ClusterTrustBundles.
    pub(super) fn users_of(&self, key: &RefKey) -> impl Iterator<Item = &String> {
        self.users.get(key).into_iter().flat_map(BTreeMap::keys)
    }

    /// Updates a pod. `None` means that it was deleted.
    pub(super) fn update(&mut self, key: &PodKey, current: Option<&Stored>) -> PodUpdate {
        let before = self.remove(key);
        let after = current.and_then(read);
        let same = |before: &&BoundPod| after.as_ref().is_some_and(|after| is_same_pod(before, after));
        let same_pod = before.as_ref().filter(same);
        let removed = match (&before, same_pod) {
            (Some(before), None) => Some((before.node.clone(), before.uid().to_owned())),
            _ => None,
        };
        let Some(after) = after else {
            return PodUpdate { before: before.map(|bound| bound.stored.object), removed, ..PodUpdate::default() };
        };
        let terminating = |bound: &BoundPod| bound.stored.object.meta().deletion_timestamp.is_some();
        let should_send =
            same_pod.is_none_or(|before| before.signature != after.signature || before.ready != after.ready);
        let started_terminating = terminating(&after) && same_pod.is_some_and(|before| !terminating(before));
        self.insert(key.clone(), after);
        PodUpdate { before: before.map(|bound| bound.stored.object), removed, should_send, started_terminating }
    }

    fn insert(&mut self, key: PodKey, bound: BoundPod) {
        self.nodes.entry(bound.node.clone()).or_default().insert(key.clone());
        for reference in references_of(&bound) {
            let users = self.users.entry(reference).or_default();
            *users.entry(bound.node.clone()).or_default() += 1;
        }
        for claim in references::device_claims(&bound.stored.object) {
            self.with_device_claim.entry(claim).or_default().insert(key.clone());
        }
        self.pods.insert(key, bound);
    }

    fn remove(&mut self, key: &PodKey) -> Option<BoundPod> {
        let bound = self.pods.remove(key)?;
        remove_from(&mut self.nodes, &bound.node, |keys| {
            keys.remove(key);
            keys.is_empty()
        });
        for reference in references_of(&bound) {
            remove_from(&mut self.users, &reference, |users| decrement_users(users, &bound.node));
        }
        for claim in references::device_claims(&bound.stored.object) {
            remove_from(&mut self.with_device_claim, &claim, |pods| {
                pods.remove(key);
                pods.is_empty()
            });
        }
        Some(bound)
    }
}

fn references_of(bound: &BoundPod) -> impl Iterator<Item = RefKey> + '_ {
    let pod = &bound.stored.object;
    references::config_maps_and_secrets(pod).chain(references::claims(pod)).chain(references::trust_bundles(pod))
}

/// Decrements the node's use count. Returns whether no node uses the object any more.
fn decrement_users(users: &mut BTreeMap<String, usize>, node: &String) -> bool {
    remove_from(users, node, |count| {
        *count -= 1;
        *count == 0
    });
    users.is_empty()
}

/// Modifies a value in place, and removes it if `change` returns true (meaning that it is now empty).
pub(super) fn remove_from<K: Ord, V>(map: &mut BTreeMap<K, V>, key: &K, change: impl FnOnce(&mut V) -> bool) {
    if map.get_mut(key).is_some_and(change) {
        map.remove(key);
    }
}

fn is_same_pod(before: &BoundPod, after: &BoundPod) -> bool {
    before.node == after.node && before.uid() == after.uid()
}

/// Returns `None` if the pod is not bound or cannot be decoded.
fn read(stored: &Stored) -> Option<BoundPod> {
    let meta = stored.object.meta();
    let Some(pod) = stored.object.pod() else {
        tracing::error!(name = meta.name, "cannot decode stored pod");
        return None;
    };
    let node = pod.node.as_deref()?.to_owned();
    Some(BoundPod { node, stored: stored.clone(), signature: digest(&stored.object, pod), ready: pod.ready })
}

/// Only comparable with digests computed in the same process.
fn digest(object: &Object, info: &PodInfo) -> u64 {
    let mut hasher = DefaultHasher::new();
    let claim_names: Vec<Option<&str>> = info.device_claims.iter().map(|entry| entry.claim.as_deref()).collect();
    (object.meta(), object.member("spec"), claim_names, &info.open_gates).hash(&mut hasher);
    hasher.finish()
}
