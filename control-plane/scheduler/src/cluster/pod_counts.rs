//! Counts the scheduled pods on each node, for every affinity or spread rule that selects some of them.
//!
//! Pod affinity, anti-affinity and topology spread depend on other pods. The pods that such a rule selects are counted
//! incrementally as pods are added and removed, never again for each pod to be scheduled. A [`CounterId`] identifies
//! one such counter. It counts either the pods that match a selection, or the pods that have a given affinity rule
//! about a selection, so the rules of existing pods that apply to a new pod are found directly.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use xebec_model::fit::{PodRules, PodSelector, PodTerm};
use xebec_model::selectors::{Operator, Requirement};
use xebec_model::{Meta, StringMap};

use crate::cluster::NodeId;

/// The ID of a counter.
pub(crate) type CounterId = u32;

/// The attributes by which selectors match a pod. Pods of one owner usually share them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PodIdentity {
    pub(crate) namespace: String,
    pub(crate) labels: StringMap,
    pub(crate) is_deleted: bool,
}

impl PodIdentity {
    pub(crate) fn of(meta: &Meta) -> Self {
        Self {
            namespace: meta.namespace.clone().unwrap_or_default(),
            labels: meta.labels.clone(),
            is_deleted: meta.deletion_timestamp.is_some(),
        }
    }

    /// Returns the smallest identity in a namespace, as a range bound.
    fn first_of(namespace: &str) -> Self {
        Self { namespace: namespace.to_owned(), labels: StringMap::new(), is_deleted: false }
    }

    /// Whether a pod with this metadata has this identity.
    pub(crate) fn is_of(&self, meta: &Meta) -> bool {
        let same_state = self.is_deleted == meta.deletion_timestamp.is_some();
        same_state && self.namespace == meta.namespace.as_deref().unwrap_or_default() && self.labels == meta.labels
    }
}

/// The effect of a scheduled pod's affinity term on matching pods in the same topology domain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AffinityEffect {
    /// Required anti-affinity: they must not be placed there.
    Forbids,
    /// Required affinity: placing them there may score higher.
    Requires,
    /// Preferred affinity or anti-affinity with this weight.
    Prefers(i64),
}

/// An affinity rule that scheduled pods have about a selection of pods.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct AffinityRule {
    pub(crate) topology_key: String,
    pub(crate) effect: AffinityEffect,
}

/// A scheduled pod's entry in the counters.
#[derive(Clone, Debug)]
pub(crate) struct CountedPod {
    pub(crate) identity: Arc<PodIdentity>,
    /// The counters of the pod's own affinity rules.
    own_rules: Box<[CounterId]>,
}

/// The scheduled pods with one identity.
struct IdentityPods {
    /// The counters of the selections that match these pods, sorted.
    matched: Vec<CounterId>,
    nodes: BTreeMap<NodeId, i64>,
}

/// A namespace and a label that all pods of a selection must have, where the selection requires one.
type SelectionKey = (Option<String>, Option<(String, String)>);

/// Counts by counter, then by node: ranking queries one counter for thousands of nodes, few of which have a nonzero
/// count.
#[derive(Default)]
struct Counts(BTreeMap<CounterId, BTreeMap<NodeId, i64>>);

impl Counts {
    fn change(&mut self, node: NodeId, counter: CounterId, delta: i64) {
        bump(self.0.entry(counter).or_default(), node, delta);
    }
}

#[derive(Default)]
pub(crate) struct PodCounts {
    by_identity: BTreeMap<Arc<PodIdentity>, IdentityPods>,
    /// The counter of each selection. A selection contains the pods that match all its selectors.
    selections: BTreeMap<Arc<[PodSelector]>, CounterId>,
    /// The selections, indexed by what a pod must have to match, so that few are checked for each new pod.
    by_key: BTreeMap<SelectionKey, Vec<Arc<[PodSelector]>>>,
    /// The affinity rules of scheduled pods, by the counter of the selection that they refer to.
    rules_by_target: BTreeMap<CounterId, BTreeMap<AffinityRule, CounterId>>,
    /// The number of pods that have each rule, by the rule's counter.
    holders: BTreeMap<CounterId, i64>,
    namespaces: BTreeMap<String, StringMap>,
    counts: Counts,
    last: CounterId,
}

impl PodCounts {
    /// Adds a pod that was placed on a node.
    pub(crate) fn add(&mut self, node: NodeId, identity: PodIdentity, rules: Option<&PodRules>) -> CountedPod {
        let known = self.by_identity.get_key_value(&identity).map(|(known, _)| known.clone());
        let identity = known.unwrap_or_else(|| {
            let group = IdentityPods { matched: self.matching_counters(&identity), nodes: BTreeMap::new() };
            let identity = Arc::new(identity);
            self.by_identity.insert(identity.clone(), group);
            identity
        });
        let member = CountedPod { identity, own_rules: self.register_rules(rules) };
        self.count(node, &member, 1);
        member
    }

    /// Removes a pod that [`Self::add`] added.
    pub(crate) fn remove(&mut self, node: NodeId, member: &CountedPod) {
        self.count(node, member, -1);
        if self.by_identity.get(&*member.identity).is_some_and(|group| group.nodes.is_empty()) {
            self.by_identity.remove(&*member.identity);
        }
    }

    fn count(&mut self, node: NodeId, member: &CountedPod, change: i64) {
        let Some(group) = self.by_identity.get_mut(&*member.identity) else { return };
        bump(&mut group.nodes, node, change);
        for counter in group.matched.iter().chain(member.own_rules.iter()) {
            self.counts.change(node, *counter, change);
        }
        for counter in &*member.own_rules {
            bump(&mut self.holders, *counter, change);
        }
    }

    /// Returns a counter's value on a node.
    pub(crate) fn on(&self, node: NodeId, counter: CounterId) -> i64 {
        self.counts.0.get(&counter).and_then(|nodes| nodes.get(&node)).copied().unwrap_or(0)
    }

    /// Whether a counter includes this pod.
    pub(crate) fn includes(&self, counter: CounterId, member: &CountedPod) -> bool {
        let group = self.by_identity.get(&*member.identity);
        member.own_rules.contains(&counter) || group.is_some_and(|group| group.matched.binary_search(&counter).is_ok())
    }

    /// Returns the counter of the pods that match all these selectors. The first call for a selection counts the
    /// existing pods.
    pub(crate) fn tally(&mut self, selection: &[PodSelector]) -> CounterId {
        if let Some(counter) = self.selections.get(selection) {
            return *counter;
        }
        let (counter, selection_key) = (self.next(), selection_key(selection));
        let start = PodIdentity::first_of(selection_key.0.as_deref().unwrap_or_default());
        let in_scope = |pod: &PodIdentity| selection_key.0.as_ref().is_none_or(|namespace| pod.namespace == *namespace);
        for (identity, group) in
            self.by_identity.range_mut::<PodIdentity, _>(start..).take_while(|(pod, _)| in_scope(pod))
        {
            if !selects(selection, identity, &self.namespaces) {
                continue;
            }
            // The new ID is the highest so far, so the list stays sorted.
            group.matched.push(counter);
            group.nodes.iter().for_each(|(node, pods)| self.counts.change(*node, counter, *pods));
        }
        let selection: Arc<[PodSelector]> = selection.into();
        self.by_key.entry(selection_key).or_default().push(selection.clone());
        self.selections.insert(selection, counter);
        counter
    }

    /// Whether a pod matches all these selectors.
    pub(crate) fn selects(&self, selection: &[PodSelector], pod: &PodIdentity) -> bool {
        selects(selection, pod, &self.namespaces)
    }

    /// Returns the counters of all selections that match a pod, whether or not it is scheduled.
    pub(crate) fn matched(&self, pod: &PodIdentity) -> Cow<'_, [CounterId]> {
        match self.by_identity.get(pod) {
            Some(group) => Cow::Borrowed(&group.matched),
            None => Cow::Owned(self.matching_counters(pod)),
        }
    }

    /// Returns the affinity rules that scheduled pods have about a pod that matches these counters.
    pub(crate) fn rules_applying_to(&self, matched: &[CounterId]) -> Vec<(&AffinityRule, CounterId)> {
        let rules = matched.iter().filter_map(|counter| self.rules_by_target.get(counter)).flatten();
        rules.map(|(rule, counter)| (rule, *counter)).collect()
    }

    fn matching_counters(&self, pod: &PodIdentity) -> Vec<CounterId> {
        let labels = pod.labels.iter().map(|(key, value)| Some((key.clone(), value.clone()))).chain([None]);
        let selection_keys = labels.flat_map(|label| [(Some(pod.namespace.clone()), label.clone()), (None, label)]);
        let selections = selection_keys.filter_map(|selection_key| self.by_key.get(&selection_key)).flatten();
        let matching = selections.filter(|selection| self.selects(selection, pod));
        let mut matched: Vec<CounterId> =
            matching.filter_map(|selection| self.selections.get(selection)).copied().collect();
        matched.sort_unstable();
        matched
    }

    fn register_rules(&mut self, rules: Option<&PodRules>) -> Box<[CounterId]> {
        let Some(rules) = rules else { return Box::default() };
        let forbidden = rules.anti_affinity.iter().map(|term| (term, AffinityEffect::Forbids));
        let required = rules.affinity.iter().map(|term| (term, AffinityEffect::Requires));
        let preferred = rules.preferred.iter().map(|(weight, term)| (term, AffinityEffect::Prefers(*weight)));
        forbidden.chain(required).chain(preferred).map(|(term, effect)| self.register_rule(term, effect)).collect()
    }

    fn register_rule(&mut self, term: &PodTerm, effect: AffinityEffect) -> CounterId {
        let target = self.tally(std::slice::from_ref(&term.pods));
        let rule = AffinityRule { topology_key: term.topology_key.clone(), effect };
        if let Some(counter) = self.rules_by_target.get(&target).and_then(|rules| rules.get(&rule)) {
            return *counter;
        }
        let counter = self.next();
        self.rules_by_target.entry(target).or_default().insert(rule, counter);
        counter
    }

    fn next(&mut self) -> CounterId {
        self.last += 1;
        self.last
    }

    /// Updates a namespace's labels, or removes the namespace. Returns `None` if nothing changed, or else whether any
    /// of its pods now match different selections.
    pub(crate) fn apply_namespace(&mut self, name: &str, labels: Option<&StringMap>) -> Option<bool> {
        if self.namespaces.get(name) == labels {
            return None;
        }
        match labels {
            Some(labels) => self.namespaces.insert(name.to_owned(), labels.clone()),
            None => self.namespaces.remove(name),
        };
        let identities = self.by_identity.range::<PodIdentity, _>(PodIdentity::first_of(name)..).map(|(pod, _)| pod);
        let pods: Vec<Arc<PodIdentity>> = identities.take_while(|pod| pod.namespace == name).cloned().collect();
        let changed = pods.iter().filter(|pod| self.rematch(pod)).count();
        Some(changed > 0)
    }

    /// Recomputes the selections that match an identity, and returns whether they changed.
    fn rematch(&mut self, pod: &PodIdentity) -> bool {
        let matched = self.matching_counters(pod);
        let Some(group) = self.by_identity.get_mut(pod) else { return false };
        let before = std::mem::replace(&mut group.matched, matched);
        if before == group.matched {
            return false;
        }
        for (node, pods) in &group.nodes {
            before.iter().for_each(|counter| self.counts.change(*node, *counter, -pods));
            group.matched.iter().for_each(|counter| self.counts.change(*node, *counter, *pods));
        }
        true
    }

    /// Drops the selections that are neither referred to by a scheduled pod's rule nor in `in_use`.
    pub(crate) fn forget_unused(&mut self, in_use: &BTreeSet<CounterId>) {
        self.rules_by_target
            .values_mut()
            .for_each(|rules| rules.retain(|_, counter| self.holders.contains_key(counter)));
        self.rules_by_target.retain(|_, rules| !rules.is_empty());
        self.selections.retain(|_, counter| self.rules_by_target.contains_key(counter) || in_use.contains(counter));
        self.by_key.values_mut().for_each(|known| known.retain(|item| self.selections.contains_key(item)));
        self.by_key.retain(|_, known| !known.is_empty());
        let used: BTreeSet<CounterId> = self.selections.values().chain(self.holders.keys()).copied().collect();
        self.by_identity.values_mut().for_each(|group| group.matched.retain(|counter| used.contains(counter)));
        self.counts.0.retain(|counter, _| used.contains(counter));
    }
}

fn selection_key(selection: &[PodSelector]) -> SelectionKey {
    let single_namespace = |item: &PodSelector| {
        let is_only = item.namespace_selector.is_none() && item.namespaces.len() == 1;
        item.namespaces.first().filter(|_| is_only).cloned()
    };
    let label = |item: &Requirement| match &item.operator {
        Operator::In(values) if values.len() == 1 => Some((item.key.clone(), values.first()?.clone())),
        _ => None,
    };
    let mut requirements = selection.iter().flat_map(|item| item.labels.requirements());
    (selection.iter().find_map(single_namespace), requirements.find_map(label))
}

fn selects(selection: &[PodSelector], pod: &PodIdentity, namespaces: &BTreeMap<String, StringMap>) -> bool {
    let none = StringMap::new();
    let labels = namespaces.get(&pod.namespace).unwrap_or(&none);
    let selects = |item: &PodSelector| {
        (item.with_deleted || !pod.is_deleted)
            && item.covers(&pod.namespace, labels)
            && item.labels.matches(&pod.labels)
    };
    selection.iter().all(selects)
}

/// Adds `change` to a count, and removes the entry if it becomes zero.
fn bump<K: Ord>(counts: &mut BTreeMap<K, i64>, key: K, change: i64) {
    match counts.entry(key) {
        std::collections::btree_map::Entry::Vacant(new) => _ = new.insert(change),
        std::collections::btree_map::Entry::Occupied(mut known) => {
            *known.get_mut() += change;
            if *known.get() == 0 {
                known.remove();
            }
        }
    }
}
