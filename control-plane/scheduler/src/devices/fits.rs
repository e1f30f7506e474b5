//! On which nodes there are devices for claims of one kind. A node is looked at again only if it has changed, or what can be had there.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use xebec_api::fit::{DeviceSearch, Found};

use super::plan::Stop;
use crate::changes::{Changed, Position};
use crate::node::{NodeState, Offer};
use crate::snapshot::{NodeId, Snapshot};

/// Kinds of claims that are kept. Each holds some 100 bytes a node.
const MOST: usize = 64;
/// Nodes on which one look gives up the search for devices. Each takes some 10 ms, and all pods wait for that.
const MOST_VAIN: usize = 4;

/// What all claims of a pod that have no devices yet ask for.
type ClaimSpecs = Vec<Arc<[u8]>>;

/// What was found for a wish.
struct CachedFits {
    search: DeviceSearch,
    /// The nodes that it speaks of, as they were.
    nodes: BTreeMap<NodeId, (Arc<str>, Arc<Offer>)>,
    seen: Position,
    /// The nodes whose devices have changed since, or that were left out; `None`: all.
    stale: Option<BTreeSet<Arc<str>>>,
    /// When it was last asked for.
    asked: u64,
}

#[derive(Default)]
pub(super) struct Fits {
    known: BTreeMap<ClaimSpecs, CachedFits>,
    /// Counts questions.
    asked: u64,
    /// Whether nodes were left out since somebody asked.
    has_left: bool,
}

impl Fits {
    /// What can be had from these nodes has changed; `None`: from any.
    pub(super) fn change<'n>(&mut self, nodes: Option<impl IntoIterator<Item = &'n Arc<str>>>) {
        let nodes: Option<Vec<&Arc<str>>> = nodes.map(Vec::from_iter);
        for known in self.known.values_mut() {
            match (&mut known.stale, &nodes) {
                // Nodes come and go, and nobody may ask again.
                (Some(stale), Some(nodes)) if stale.len() <= known.nodes.len() => {
                    stale.extend(nodes.iter().copied().cloned())
                }
                (stale, _) => *stale = None,
            }
        }
    }

    /// The nodes that have devices for all of a wish; `look` says so of one, or that there are too many ways to give them.
    pub(super) fn nodes(
        &mut self,
        wish: ClaimSpecs,
        snapshot: &Snapshot,
        look: impl FnMut(&NodeState) -> Result<Option<bool>, Stop>,
    ) -> Result<DeviceSearch, String> {
        self.asked += 1;
        let mut known = self.known.remove(&wish).unwrap_or_else(|| CachedFits::new(self.asked));
        known.asked = self.asked;
        let due = known.take_due(snapshot);
        let left = known.look_at(due.into_iter().filter_map(|id| Some((id, snapshot.offer(id)?.0))), look)?;
        self.has_left |= !left.is_empty();
        known.stale = Some(left);
        if self.known.len() >= MOST {
            let oldest = self.known.values().map(|other| other.asked).min();
            self.known.retain(|_, other| Some(other.asked) != oldest);
        }
        Ok(self.known.entry(wish).or_insert(known).search.clone())
    }

    /// Whether nodes were left out since this was last asked: the next look goes on with them.
    pub(super) fn take_left(&mut self) -> bool {
        std::mem::take(&mut self.has_left)
    }
}

impl CachedFits {
    fn new(number: u64) -> Self {
        let search = DeviceSearch::new(number);
        Self { search, nodes: BTreeMap::new(), seen: Position::default(), stale: None, asked: number }
    }

    /// Forgets the nodes that have changed or gone, and gives all that are to be looked at.
    fn take_due(&mut self, snapshot: &Snapshot) -> BTreeSet<NodeId> {
        let mut due: BTreeSet<NodeId> = match snapshot.changes.since(self.seen) {
            Some(changed) => changed.filter(|(_, what)| *what == Changed::Offer).map(|(id, _)| id).collect(),
            None => (0..snapshot.capacity()).collect(),
        };
        self.seen = snapshot.changes.position();
        due.retain(|id| {
            let now = snapshot.offer(*id).map(|(_, offer)| offer);
            !self.nodes.get(id).zip(now).is_some_and(|((_, before), now)| std::ptr::eq(&**before, now))
        });
        for (name, _) in due.iter().filter_map(|id| self.nodes.remove(id)) {
            self.search.set(&name, None);
        }
        match self.stale.take() {
            Some(stale) => due.extend(stale.iter().filter_map(|name| snapshot.find(name))),
            None => due.extend(0..snapshot.capacity()),
        }
        due
    }

    /// Gives the nodes that are left out, because the looks before them have taken too long.
    fn look_at<'n>(
        &mut self,
        nodes: impl Iterator<Item = (NodeId, &'n NodeState)>,
        mut look: impl FnMut(&NodeState) -> Result<Option<bool>, Stop>,
    ) -> Result<BTreeSet<Arc<str>>, String> {
        let (mut left, mut vain) = (BTreeSet::new(), 0);
        for (index, (id, node)) in nodes.enumerate() {
            let fits = match (left.is_empty() && vain < MOST_VAIN).then(|| look(node)) {
                Some(Ok(fits)) => fits,
                Some(Err(Stop::Refused(why))) => return Err(why),
                // One that takes too long alone always will.
                Some(Err(Stop::TooMuch)) if index == 0 => None,
                Some(Err(Stop::TooMuch)) | None => {
                    left.insert(node.name.clone());
                    None
                }
            };
            vain += usize::from(fits.is_none());
            self.search.set(&node.name, fits.map_or(Some(Found::Unknown), |fits| fits.then_some(Found::Free)));
            self.nodes.extend(node.offer.clone().map(|offer| (id, (node.name.clone(), offer))));
        }
        Ok(left)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use xebec_api::{Object, StringMap};

    use super::*;

    fn put(snapshot: &mut Snapshot, name: &str, rack: &str) {
        let node = Object::from_value(json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}})).unwrap();
        snapshot.apply_node(name, &StringMap::from([("rack".to_owned(), rack.to_owned())]), node.node().unwrap());
    }

    /// What is found where all nodes but `n7` have devices, and at which nodes it looked.
    fn ask(fits: &mut Fits, snapshot: &Snapshot, wish: u8) -> (DeviceSearch, Vec<String>) {
        let mut looked = Vec::new();
        let search = fits.nodes(vec![Arc::from([wish])], snapshot, |node| {
            looked.push(node.name.to_string());
            Ok(Some(&*node.name != "n7"))
        });
        (search.unwrap(), looked)
    }

    #[test]
    fn only_what_has_changed_is_looked_at_again() {
        let (mut fits, mut snapshot) = (Fits::default(), Snapshot::new());
        (0..1_000).for_each(|number| put(&mut snapshot, &format!("n{number}"), "a"));
        let (first, looked) = ask(&mut fits, &snapshot, 0);
        assert_eq!((looked.len(), first.on("n7"), first.on("n8")), (1_000, None, Some(Found::Free)));
        fits.change(Some([&Arc::from("n3")]));
        put(&mut snapshot, "n5", "b");
        snapshot.remove_node("n8");
        put(&mut snapshot, "new", "a");
        let (second, looked) = ask(&mut fits, &snapshot, 0);
        assert_eq!(looked, ["n3", "n5", "new"]);
        assert_eq!(second.changed_since(&first).map(|name| &**name).collect::<Vec<_>>(), ["n8", "new"]);
        fits.change(None::<&[Arc<str>]>);
        assert_eq!(ask(&mut fits, &snapshot, 0).1.len(), 1_000);
    }

    #[test]
    fn a_wish_that_is_asked_for_outlasts_many_others() {
        let (mut fits, mut snapshot) = (Fits::default(), Snapshot::new());
        put(&mut snapshot, "n1", "a");
        ask(&mut fits, &snapshot, 0);
        for other in 1..=200 {
            ask(&mut fits, &snapshot, other);
            assert_eq!(ask(&mut fits, &snapshot, 0).1, [""; 0]);
        }
        assert_eq!(fits.known.len(), MOST);
    }
}
