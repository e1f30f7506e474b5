//! Caches node rankings by pod class (pods with the same scheduling requirements), so that the next pod with the same
//! requirements only pays for what changed in between.

use std::collections::BTreeMap;
use std::sync::Arc;

use xebec_model::fit::{DeviceRequirement, DeviceSearch, PodRequirements};

use crate::decision::{Reasons, Unfit};
use crate::preemption::candidates::PreemptionCandidates;
use crate::profiles::Profile;
use crate::ranking::term::Term;
use crate::ranking::{Ranking, only_node};

/// Maximum number of cached classes; when it is reached, the most recently used half is retained. Each class takes
/// about 100 bytes per node.
const MAX_CLASSES: usize = 128;
/// This many single-node classes count as one full class, so that a DaemonSet's pods do not evict the others.
const FULL_CLASS_WEIGHT: usize = 64;

/// Pods with the same requirements, the same applicable affinity and spread terms, and the same scheduler profile.
pub(crate) struct PodClass {
    pub(crate) number: u64,
    pub(crate) ranking: Ranking,
    /// The last batch in which all nodes were filtered, the node count, and the reasons why they did not fit.
    pub(crate) reasons: Option<(u64, usize, Reasons)>,
    /// The result for the last pod of this class that fit no node.
    pub(crate) last_unfit: Option<CachedUnfit>,
    /// The preemption candidates for the last pod that fit no node.
    pub(crate) preemption_candidates: Option<PreemptionCandidates>,
    /// The device search result for the last pod.
    devices: Option<DeviceSearch>,
    weight: usize,
    /// The lookup number of the last use.
    last_used: u64,
}

impl PodClass {
    /// Returns the nodes whose device availability for this class changed since the last pod.
    pub(crate) fn take_devices(&mut self, demand: &PodRequirements) -> Vec<Arc<str>> {
        let now = demand
            .devices
            .iter()
            .find_map(|requirement| if let DeviceRequirement::Searched(now) = requirement { Some(now) } else { None });
        let before = std::mem::replace(&mut self.devices, now.cloned());
        now.zip(before).map(|(now, before)| now.changed_since(&before).cloned().collect()).unwrap_or_default()
    }
}

pub(crate) struct CachedUnfit {
    /// The batch in which the result was computed.
    pub(crate) batch: u64,
    /// The priority of that pod, if it may preempt.
    pub(crate) preempts: Option<i32>,
    pub(crate) unfit: Arc<Unfit>,
}

/// The rest of a class's key besides the demand: the affinity and spread terms, and the profile.
type ClassKey = (Vec<Term>, Arc<Profile>);

#[derive(Default)]
pub(crate) struct ClassCache {
    known: BTreeMap<PodRequirements, BTreeMap<ClassKey, PodClass>>,
    weight: usize,
    /// The number of lookups so far.
    lookups: u64,
    pub(crate) batch: u64,
}

impl ClassCache {
    pub(crate) fn is_full(&self) -> bool {
        self.weight >= MAX_CLASSES * FULL_CLASS_WEIGHT
    }

    /// Evicts the least recently used classes until the cache is half full.
    pub(crate) fn halve(&mut self) {
        let known_classes = self.known.values().flat_map(BTreeMap::values);
        let sizes: BTreeMap<u64, usize> = known_classes.map(|class| (class.last_used, class.weight)).collect();
        let mut cutoff = 0;
        for (last_used, weight) in sizes {
            if self.weight <= MAX_CLASSES * FULL_CLASS_WEIGHT / 2 {
                break;
            }
            (cutoff, self.weight) = (last_used, self.weight - weight);
        }
        self.known.values_mut().for_each(|classes| classes.retain(|_, class| class.last_used > cutoff));
        self.known.retain(|_, classes| !classes.is_empty());
    }

    /// Returns the affinity and spread terms of all cached classes.
    pub(crate) fn terms(&self) -> impl Iterator<Item = &Term> {
        self.known.values().flat_map(BTreeMap::keys).flat_map(|(terms, _)| terms)
    }

    pub(crate) fn get_or_insert(
        &mut self,
        demand: &PodRequirements,
        terms: Vec<Term>,
        profile: &Arc<Profile>,
    ) -> &mut PodClass {
        if !self.known.contains_key(demand) {
            self.known.insert(demand.clone(), BTreeMap::new());
        }
        let classes = self.known.get_mut(demand).expect("inserted above");
        self.lookups += 1;
        let class = classes.entry((terms, profile.clone())).or_insert_with_key(|(terms, profile)| {
            let weight = if only_node(demand, terms).is_some() { 1 } else { FULL_CLASS_WEIGHT };
            self.weight += weight;
            let (number, ranking) = (self.lookups, Ranking::new(terms.clone(), profile.clone()));
            PodClass {
                number,
                ranking,
                reasons: None,
                last_unfit: None,
                preemption_candidates: None,
                devices: None,
                weight,
                last_used: 0,
            }
        });
        class.last_used = self.lookups;
        class
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recently_used_class_is_not_evicted() {
        let mut classes = ClassCache::default();
        let mut number = |group: u64| {
            if classes.is_full() {
                classes.halve();
            }
            classes
                .get_or_insert(
                    &PodRequirements { group, ..PodRequirements::default() },
                    Vec::new(),
                    Profile::standard(),
                )
                .number
        };
        let (busy, idle) = (number(0), number(1));
        for other in 2..1_000 {
            number(other);
            assert_eq!(number(0), busy);
        }
        assert_ne!(number(1), idle);
        assert!(classes.known.len() <= MAX_CLASSES);
    }
}
