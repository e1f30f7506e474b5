//! Who the placed pods are, counted node by node for every rule that asks for some of them.
//!
//! Rules of pods are about other pods: be near these, far from those, as many here as there. What such a rule selects is counted as
//! pods come and go, never anew for each pod that is to be placed. A [`Tally`] is such a count. It is of the pods that a selection
//! matches, or of those that have a rule of their own about the pods that it matches: so a newcomer learns at once who would have it near.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use xebec_api::fit::{PodRules, PodSelector, PodTerm};
use xebec_api::selectors::{Operator, Requirement};
use xebec_api::{Meta, StringMap};

use crate::snapshot::NodeId;

/// The number of a count.
pub(crate) type Tally = u32;

/// Who a pod is to others. Pods of one owner mostly share it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Identity {
    pub(crate) namespace: String,
    pub(crate) labels: StringMap,
    pub(crate) is_deleted: bool,
}

impl Identity {
    pub(crate) fn of(meta: &Meta) -> Self {
        Self {
            namespace: meta.namespace.clone().unwrap_or_default(),
            labels: meta.labels.clone(),
            is_deleted: meta.deletion_timestamp.is_some(),
        }
    }

    /// The lowest that a pod of a namespace can have.
    fn first_of(namespace: &str) -> Self {
        Self { namespace: namespace.to_owned(), labels: StringMap::new(), is_deleted: false }
    }

    /// Whether it is that of this pod.
    pub(crate) fn is_of(&self, meta: &Meta) -> bool {
        let same_state = self.is_deleted == meta.deletion_timestamp.is_some();
        same_state && self.namespace == meta.namespace.as_deref().unwrap_or_default() && self.labels == meta.labels
    }
}

/// What a placed pod thinks of others near it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AffinityEffect {
    /// They may not be there.
    Forbids,
    /// It must be near some of them, and may like it if more come.
    Requires,
    /// It is worth this much.
    Values(i64),
}

/// A rule of placed pods about those of a selection.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct AffinityRule {
    pub(crate) topology_key: String,
    pub(crate) effect: AffinityEffect,
}

/// A placed pod, as it is counted.
#[derive(Clone, Debug)]
pub(crate) struct Member {
    pub(crate) identity: Arc<Identity>,
    /// The tallies of the rules that it has itself.
    held: Box<[Tally]>,
}

/// The placed pods of one identity.
struct IdentityPods {
    /// Tallies of the selections that match them, in order.
    matched: Vec<Tally>,
    nodes: BTreeMap<NodeId, i64>,
}

/// A namespace and a label that all pods of a selection have, as far as it names any.
type SelectionKey = (Option<String>, Option<(String, String)>);

/// By tally, then by node: who ranks nodes asks one tally about thousands of them, of which few have any.
#[derive(Default)]
struct Counts(BTreeMap<Tally, BTreeMap<NodeId, i64>>);

impl Counts {
    fn change(&mut self, node: NodeId, tally: Tally, by: i64) {
        bump(self.0.entry(tally).or_default(), node, by);
    }
}

#[derive(Default)]
pub(crate) struct Census {
    by_identity: BTreeMap<Arc<Identity>, IdentityPods>,
    /// Each selection is of the pods that all its selectors match.
    selections: BTreeMap<Arc<[PodSelector]>, Tally>,
    /// The same, by what a pod must have to be of them, so that few are asked about each newcomer.
    by_key: BTreeMap<SelectionKey, Vec<Arc<[PodSelector]>>>,
    /// Rules of placed pods, by the tally of whom they are about.
    held: BTreeMap<Tally, BTreeMap<AffinityRule, Tally>>,
    /// How many pods have a rule, by its tally.
    holders: BTreeMap<Tally, i64>,
    namespaces: BTreeMap<String, StringMap>,
    counts: Counts,
    last: Tally,
}

impl Census {
    /// Takes in a pod that has come to a node.
    pub(crate) fn add(&mut self, node: NodeId, identity: Identity, rules: Option<&PodRules>) -> Member {
        let known = self.by_identity.get_key_value(&identity).map(|(known, _)| known.clone());
        let identity = known.unwrap_or_else(|| {
            let group = IdentityPods { matched: self.judge(&identity), nodes: BTreeMap::new() };
            let identity = Arc::new(identity);
            self.by_identity.insert(identity.clone(), group);
            identity
        });
        let member = Member { identity, held: self.hold(rules) };
        self.count(node, &member, 1);
        member
    }

    /// Takes it out again.
    pub(crate) fn remove(&mut self, node: NodeId, member: &Member) {
        self.count(node, member, -1);
        if self.by_identity.get(&*member.identity).is_some_and(|group| group.nodes.is_empty()) {
            self.by_identity.remove(&*member.identity);
        }
    }

    fn count(&mut self, node: NodeId, member: &Member, change: i64) {
        let Some(group) = self.by_identity.get_mut(&*member.identity) else { return };
        bump(&mut group.nodes, node, change);
        for tally in group.matched.iter().chain(member.held.iter()) {
            self.counts.change(node, *tally, change);
        }
        for tally in &*member.held {
            bump(&mut self.holders, *tally, change);
        }
    }

    /// How many pods of a node a tally counts.
    pub(crate) fn on(&self, node: NodeId, tally: Tally) -> i64 {
        self.counts.0.get(&tally).and_then(|nodes| nodes.get(&node)).copied().unwrap_or(0)
    }

    /// Whether a tally counts this pod.
    pub(crate) fn includes(&self, tally: Tally, member: &Member) -> bool {
        let group = self.by_identity.get(&*member.identity);
        member.held.contains(&tally) || group.is_some_and(|group| group.matched.binary_search(&tally).is_ok())
    }

    /// The tally of the pods that all these match. For the first who asks, those that are there are counted.
    pub(crate) fn tally(&mut self, selection: &[PodSelector]) -> Tally {
        if let Some(tally) = self.selections.get(selection) {
            return *tally;
        }
        let (tally, selection_key) = (self.next(), selection_key(selection));
        let begin = Identity::first_of(selection_key.0.as_deref().unwrap_or_default());
        let is_near = |pod: &Identity| selection_key.0.as_ref().is_none_or(|namespace| pod.namespace == *namespace);
        for (identity, group) in self.by_identity.range_mut::<Identity, _>(begin..).take_while(|(pod, _)| is_near(pod))
        {
            if !selects(selection, identity, &self.namespaces) {
                continue;
            }
            // It is the highest so far, so they stay in order.
            group.matched.push(tally);
            group.nodes.iter().for_each(|(node, pods)| self.counts.change(*node, tally, *pods));
        }
        let selection: Arc<[PodSelector]> = selection.into();
        self.by_key.entry(selection_key).or_default().push(selection.clone());
        self.selections.insert(selection, tally);
        tally
    }

    /// Whether all these match a pod.
    pub(crate) fn selects(&self, selection: &[PodSelector], pod: &Identity) -> bool {
        selects(selection, pod, &self.namespaces)
    }

    /// The tallies of all selections that match a pod, placed or not.
    pub(crate) fn matched(&self, pod: &Identity) -> Cow<'_, [Tally]> {
        match self.by_identity.get(pod) {
            Some(group) => Cow::Borrowed(&group.matched),
            None => Cow::Owned(self.judge(pod)),
        }
    }

    /// What placed pods think of one that is in these tallies.
    pub(crate) fn attitudes(&self, matched: &[Tally]) -> Vec<(&AffinityRule, Tally)> {
        let rules = matched.iter().filter_map(|tally| self.held.get(tally)).flatten();
        rules.map(|(rule, tally)| (rule, *tally)).collect()
    }

    fn judge(&self, pod: &Identity) -> Vec<Tally> {
        let labels = pod.labels.iter().map(|(key, value)| Some((key.clone(), value.clone()))).chain([None]);
        let selection_keys = labels.flat_map(|label| [(Some(pod.namespace.clone()), label.clone()), (None, label)]);
        let selections = selection_keys.filter_map(|selection_key| self.by_key.get(&selection_key)).flatten();
        let matching = selections.filter(|selection| self.selects(selection, pod));
        let mut matched: Vec<Tally> =
            matching.filter_map(|selection| self.selections.get(selection)).copied().collect();
        matched.sort_unstable();
        matched
    }

    fn hold(&mut self, rules: Option<&PodRules>) -> Box<[Tally]> {
        let Some(rules) = rules else { return Box::default() };
        let forbidden = rules.anti_affinity.iter().map(|term| (term, AffinityEffect::Forbids));
        let required = rules.affinity.iter().map(|term| (term, AffinityEffect::Requires));
        let preferred = rules.preferred.iter().map(|(weight, term)| (term, AffinityEffect::Values(*weight)));
        forbidden.chain(required).chain(preferred).map(|(term, effect)| self.hold_one(term, effect)).collect()
    }

    fn hold_one(&mut self, term: &PodTerm, effect: AffinityEffect) -> Tally {
        let about = self.tally(std::slice::from_ref(&term.pods));
        let rule = AffinityRule { topology_key: term.topology_key.clone(), effect };
        if let Some(tally) = self.held.get(&about).and_then(|rules| rules.get(&rule)) {
            return *tally;
        }
        let tally = self.next();
        self.held.entry(about).or_default().insert(rule, tally);
        tally
    }

    fn next(&mut self) -> Tally {
        self.last += 1;
        self.last
    }

    /// A namespace has these labels now, or is gone. `None`: as before; else whether its pods count for other rules now.
    pub(crate) fn apply_namespace(&mut self, name: &str, labels: Option<&StringMap>) -> Option<bool> {
        if self.namespaces.get(name) == labels {
            return None;
        }
        match labels {
            Some(labels) => self.namespaces.insert(name.to_owned(), labels.clone()),
            None => self.namespaces.remove(name),
        };
        let all = self.by_identity.range::<Identity, _>(Identity::first_of(name)..).map(|(pod, _)| pod);
        let pods: Vec<Arc<Identity>> = all.take_while(|pod| pod.namespace == name).cloned().collect();
        let changed = pods.iter().filter(|pod| self.judge_anew(pod)).count();
        Some(changed > 0)
    }

    /// Whether other rules are about it than before.
    fn judge_anew(&mut self, pod: &Identity) -> bool {
        let matched = self.judge(pod);
        let Some(group) = self.by_identity.get_mut(pod) else { return false };
        let before = std::mem::replace(&mut group.matched, matched);
        if before == group.matched {
            return false;
        }
        for (node, pods) in &group.nodes {
            before.iter().for_each(|tally| self.counts.change(*node, *tally, -pods));
            group.matched.iter().for_each(|tally| self.counts.change(*node, *tally, *pods));
        }
        true
    }

    /// Forgets the selections that neither a rule of a placed pod is about, nor one of `asked`.
    pub(crate) fn forget_unused(&mut self, asked: &BTreeSet<Tally>) {
        self.held.values_mut().for_each(|rules| rules.retain(|_, tally| self.holders.contains_key(tally)));
        self.held.retain(|_, rules| !rules.is_empty());
        self.selections.retain(|_, tally| self.held.contains_key(tally) || asked.contains(tally));
        self.by_key.values_mut().for_each(|known| known.retain(|one| self.selections.contains_key(one)));
        self.by_key.retain(|_, known| !known.is_empty());
        let used: BTreeSet<Tally> = self.selections.values().chain(self.holders.keys()).copied().collect();
        self.by_identity.values_mut().for_each(|group| group.matched.retain(|tally| used.contains(tally)));
        self.counts.0.retain(|tally, _| used.contains(tally));
    }
}

fn selection_key(selection: &[PodSelector]) -> SelectionKey {
    let only_one = |one: &PodSelector| {
        let is_only = one.namespace_selector.is_none() && one.namespaces.len() == 1;
        one.namespaces.first().filter(|_| is_only).cloned()
    };
    let label = |one: &Requirement| match &one.operator {
        Operator::In(values) if values.len() == 1 => Some((one.key.clone(), values.first()?.clone())),
        _ => None,
    };
    let mut requirements = selection.iter().flat_map(|one| one.labels.requirements());
    (selection.iter().find_map(only_one), requirements.find_map(label))
}

fn selects(selection: &[PodSelector], pod: &Identity, namespaces: &BTreeMap<String, StringMap>) -> bool {
    let none = StringMap::new();
    let labels = namespaces.get(&pod.namespace).unwrap_or(&none);
    let selects = |one: &PodSelector| {
        (one.with_deleted || !pod.is_deleted) && one.covers(&pod.namespace, labels) && one.labels.matches(&pod.labels)
    };
    selection.iter().all(selects)
}

/// Changes a count. What counts nothing is not kept.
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
