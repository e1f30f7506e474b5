//! Rankings are kept from one pod to the next that asks for the same, so that it costs only what has changed in between.

use std::collections::BTreeMap;
use std::sync::Arc;

use xebec_api::fit::{Demand, DeviceNeed, DeviceSearch};
use xebec_api::scheduler_profiles::Profile;

use crate::compared::Compared;
use crate::decision::{Reasons, Unfit};
use crate::ranking::{Ranking, only_node};
use crate::term::Term;

/// Classes that are kept; then the half that was asked for last stays. Each holds some 100 bytes a node.
const MOST: usize = 128;
/// So many classes for one node count as one: a DaemonSet's pods are not to push out the others.
const SMALL: usize = 64;

/// Pods that ask for the same, whom the same rules concern, and who get nodes under the same profile.
pub(crate) struct Class {
    pub(crate) number: u64,
    pub(crate) ranking: Ranking,
    /// The last batch in which all nodes were looked at, how many there were, and why they would have none of the class.
    pub(crate) reasons: Option<(u64, usize, Reasons)>,
    /// What the last one was told that found no node.
    pub(crate) refusal: Option<Refusal>,
    /// Where room could be made for the last one that found no node.
    pub(crate) compared: Option<Compared>,
    /// Where there were devices for the last one.
    devices: Option<DeviceSearch>,
    size: usize,
    /// When it was last asked for.
    asked: u64,
}

impl Class {
    /// The nodes that have got or lost devices for these pods since the last one.
    pub(crate) fn take_devices(&mut self, demand: &Demand) -> Vec<Arc<str>> {
        let now =
            demand.devices.iter().find_map(|need| if let DeviceNeed::Searched(now) = need { Some(now) } else { None });
        let before = std::mem::replace(&mut self.devices, now.cloned());
        now.zip(before).map(|(now, before)| now.changed_since(&before).cloned().collect()).unwrap_or_default()
    }
}

pub(crate) struct Refusal {
    /// In which batch that was.
    pub(crate) batch: u64,
    /// The priority of whom it was told to, if it may preempt.
    pub(crate) preempts: Option<i32>,
    pub(crate) why: Arc<Unfit>,
}

/// What is asked for beside a demand: rules about others, and a profile.
type Terms = (Vec<Term>, Arc<Profile>);

#[derive(Default)]
pub(crate) struct Classes {
    known: BTreeMap<Demand, BTreeMap<Terms, Class>>,
    size: usize,
    /// Counts questions.
    asked: u64,
    pub(crate) batch: u64,
}

impl Classes {
    pub(crate) fn is_full(&self) -> bool {
        self.size >= MOST * SMALL
    }

    /// Forgets those that were not asked for lately.
    pub(crate) fn halve(&mut self) {
        let all = self.known.values().flat_map(BTreeMap::values);
        let sizes: BTreeMap<u64, usize> = all.map(|class| (class.asked, class.size)).collect();
        let mut forgotten = 0;
        for (asked, size) in sizes {
            if self.size <= MOST * SMALL / 2 {
                break;
            }
            (forgotten, self.size) = (asked, self.size - size);
        }
        self.known.values_mut().for_each(|classes| classes.retain(|_, class| class.asked > forgotten));
        self.known.retain(|_, classes| !classes.is_empty());
    }

    /// The rules over many nodes that any of them has.
    pub(crate) fn terms(&self) -> impl Iterator<Item = &Term> {
        self.known.values().flat_map(BTreeMap::keys).flat_map(|(terms, _)| terms)
    }

    pub(crate) fn of(&mut self, demand: &Demand, terms: Vec<Term>, profile: &Arc<Profile>) -> &mut Class {
        if !self.known.contains_key(demand) {
            self.known.insert(demand.clone(), BTreeMap::new());
        }
        let classes = self.known.get_mut(demand).expect("it was put there");
        self.asked += 1;
        let class = classes.entry((terms, profile.clone())).or_insert_with_key(|(terms, profile)| {
            let size = if only_node(demand, terms).is_some() { 1 } else { SMALL };
            self.size += size;
            let (number, ranking) = (self.asked, Ranking::new(terms.clone(), profile.clone()));
            Class { number, ranking, reasons: None, refusal: None, compared: None, devices: None, size, asked: 0 }
        });
        class.asked = self.asked;
        class
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_class_that_is_asked_for_outlasts_many_others() {
        let mut classes = Classes::default();
        let mut number = |group: u64| {
            if classes.is_full() {
                classes.halve();
            }
            classes.of(&Demand { group, ..Demand::default() }, Vec::new(), Profile::standard()).number
        };
        let (busy, idle) = (number(0), number(1));
        for other in 2..1_000 {
            number(other);
            assert_eq!(number(0), busy);
        }
        assert_ne!(number(1), idle);
        assert!(classes.known.len() <= MOST);
    }
}
