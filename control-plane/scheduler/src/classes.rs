//! Rankings are kept from one pod to the next that asks for the same, so that it costs only what has changed in between.

use std::collections::BTreeMap;
use std::sync::Arc;

use xebec_api::fit::Demand;
use xebec_api::scheduler_profiles::Profile;

use crate::compared::Compared;
use crate::decision::{Reasons, Unfit};
use crate::ranking::Ranking;
use crate::term::Term;

/// Classes that are kept. Each holds some 100 bytes a node.
const MOST: usize = 64;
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
    last: u64,
    pub(crate) batch: u64,
}

impl Classes {
    pub(crate) fn is_full(&self) -> bool {
        self.size >= MOST * SMALL
    }

    pub(crate) fn clear(&mut self) {
        self.known.clear();
        self.size = 0;
    }

    pub(crate) fn of(&mut self, demand: &Demand, terms: Vec<Term>, profile: &Arc<Profile>) -> &mut Class {
        if !self.known.contains_key(demand) {
            self.known.insert(demand.clone(), BTreeMap::new());
        }
        let classes = self.known.get_mut(demand).expect("it was put there");
        classes.entry((terms, profile.clone())).or_insert_with_key(|(terms, profile)| {
            self.size += if demand.meant_for().is_some() && terms.is_empty() { 1 } else { SMALL };
            self.last += 1;
            let ranking = Ranking::new(terms.clone(), profile.clone());
            Class { number: self.last, ranking, reasons: None, refusal: None, compared: None }
        })
    }
}
