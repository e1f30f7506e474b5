//! What the devices that a pod claims ask of a node.

use std::cmp::Ordering;
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;

use super::SelectorTerm;

/// What some of its claims ask.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DeviceNeed {
    /// A claim has its devices, and they can be had where one of these terms matches.
    Reach(Vec<SelectorTerm>),
    /// Claims have none yet, and it is known where they could get some.
    Searched(DeviceSearch),
    /// The same as lists. Names of nodes are in order.
    Free {
        /// Where there are devices for all of them.
        nodes: Arc<[Arc<str>]>,
        /// Where that is not known: there were too many ways to try.
        unknown: Arc<[Arc<str>]>,
    },
}

/// What a search for devices has found on a node that has some, or may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    /// Devices for all claims.
    Free,
    /// Nothing is known: there were too many ways to try.
    Unknown,
}

/// The nodes that have devices for claims of one kind. Two with the same number are equal: they are the same wish, answered at different
/// times, and share what has not changed.
#[derive(Clone, Debug)]
pub struct DeviceSearch {
    number: u64,
    nodes: OrdMap<Arc<str>, Found>,
}

impl DeviceSearch {
    /// One that has found nothing yet.
    pub fn new(number: u64) -> Self {
        Self { number, nodes: OrdMap::new() }
    }

    /// What was found on a node; `None`: it lacks devices.
    pub fn on(&self, node: &str) -> Option<Found> {
        self.nodes.get(node).copied()
    }

    /// Says so anew.
    pub fn set(&mut self, node: &Arc<str>, found: Option<Found>) {
        match found {
            _ if self.on(node) == found => None,
            Some(found) => self.nodes.insert(node.clone(), found),
            None => self.nodes.remove(node),
        };
    }

    /// The nodes of which something else was known before.
    pub fn changed_since<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = &'a Arc<str>> {
        before.nodes.diff(&self.nodes).map(|item| match item {
            DiffItem::Add(node, _) | DiffItem::Update { new: (node, _), .. } | DiffItem::Remove(node, _) => node,
        })
    }

    /// The same need as lists.
    pub fn listed(&self) -> DeviceNeed {
        let with = |meant: Found| {
            self.nodes.iter().filter(|(_, found)| **found == meant).map(|(node, _)| node.clone()).collect()
        };
        DeviceNeed::Free { nodes: with(Found::Free), unknown: with(Found::Unknown) }
    }
}

impl PartialEq for DeviceSearch {
    fn eq(&self, other: &Self) -> bool {
        self.number == other.number
    }
}

impl Eq for DeviceSearch {}

impl PartialOrd for DeviceSearch {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for DeviceSearch {
    fn cmp(&self, other: &Self) -> Ordering {
        self.number.cmp(&other.number)
    }
}
