//! Which nodes have which images, by their own word, and which node takes one from whom: in memory, on every master.
//!
//! When many nodes want an image at once, the first few fetch it from its registry. The others wait for these, and then each node that has it
//! feeds a few of them. So a registry is asked by a handful of nodes, however many there are.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use xebec_proto::v1::{FindImageResponse, ImageHolder, SharedImages};

/// So many fetch an image from its registry at a time. With fewer, one that fails would hold up all others.
const FIRST: usize = 3;
/// So many are fed by each node that has it. With more, each gets it so slowly that the registry would be faster.
const FED: usize = 3;
/// A node is told of so many others: if one does not answer, the next may.
const TOLD: usize = 3;
/// Who began to fetch an image longer ago has failed, or fetches one that is so large that others do better not to wait.
const FETCHING: Duration = Duration::from_secs(60);
/// Between two looks for those.
const SWEEP: Duration = Duration::from_secs(1);
/// Of a node's images so many count, and names up to this length.
const MOST: usize = 1000;
const LONGEST_NAME: usize = 512;
/// Images whose download is remembered at once. Beyond that, nodes pull without waiting for each other.
const MOST_FETCHED: usize = 16_384;

/// See the module's documentation.
#[derive(Default)]
pub(super) struct Images(Mutex<Table>);

/// What a node gives.
struct NodeImages {
    /// The session on which it said so.
    session: u64,
    address: SocketAddr,
    images: BTreeSet<Arc<str>>,
}

#[derive(Default)]
struct Table {
    by_node: BTreeMap<String, NodeImages>,
    /// The nodes that have an image.
    holders: BTreeMap<Arc<str>, BTreeSet<String>>,
    /// The nodes that have been told to fetch it, and when.
    fetching: BTreeMap<String, BTreeMap<String, Instant>>,
    swept: Option<Instant>,
    /// The node of which somebody was told last; the next is told of those after it.
    last: String,
}

impl Images {
    /// A node says on this session what it gives.
    pub(super) fn set(&self, node: &str, session: u64, shared: &SharedImages) {
        let mut table = self.lock();
        table.forget(node);
        match shared.address.parse() {
            Ok(address) => table.put(node, session, address, &shared.names),
            Err(error) => tracing::debug!(node, %error, "where a node gives images is no address"),
        }
    }

    /// The session has ended. What the node has said on a later one stays.
    pub(super) fn forget(&self, node: &str, session: u64) {
        let mut table = self.lock();
        if table.by_node.get(node).is_some_and(|node_images| node_images.session == session) {
            table.forget(node);
        }
    }

    /// From whom a node may take an image.
    pub(super) fn find(&self, image: &str, node: &str, now: Instant) -> FindImageResponse {
        self.lock().find(image, node, now)
    }

    fn lock(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Table {
    fn put(&mut self, node: &str, session: u64, address: SocketAddr, names: &[String]) {
        let mut images = BTreeSet::new();
        for name in names.iter().filter(|name| name.len() <= LONGEST_NAME).take(MOST) {
            let known = self.holders.get_key_value(name.as_str()).map(|(name, _)| name.clone());
            let image = known.unwrap_or_else(|| Arc::from(name.as_str()));
            self.holders.entry(image.clone()).or_default().insert(node.to_owned());
            if let Some(nodes) = self.fetching.get_mut(name) {
                nodes.remove(node);
            }
            images.insert(image);
        }
        self.by_node.insert(node.to_owned(), NodeImages { session, address, images });
    }

    fn forget(&mut self, node: &str) {
        for image in self.by_node.remove(node).into_iter().flat_map(|node_images| node_images.images) {
            let Some(holders) = self.holders.get_mut(&image) else { continue };
            holders.remove(node);
            if holders.is_empty() {
                self.holders.remove(&image);
            }
        }
    }

    fn find(&mut self, image: &str, node: &str, now: Instant) -> FindImageResponse {
        self.sweep(now);
        let room = FIRST + FED * self.holders.get(image).map_or(0, BTreeSet::len);
        let fetching = self.fetching.get(image).into_iter().flat_map(BTreeMap::keys).filter(|other| *other != node);
        if fetching.clone().count() >= room {
            let fetching = fetching.take(TOLD).filter_map(|other| self.place(other)).collect();
            return FindImageResponse { holders: Vec::new(), fetching };
        }
        // Nobody waits for a node that gives nothing.
        if self.by_node.contains_key(node) && image.len() <= LONGEST_NAME && self.fetching.len() < MOST_FETCHED {
            self.fetching.entry(image.to_owned()).or_default().insert(node.to_owned(), now);
        }
        FindImageResponse { holders: self.choose(image, node), fetching: Vec::new() }
    }

    /// Some of those that have the image, each as often as the others.
    fn choose(&mut self, image: &str, node: &str) -> Vec<ImageHolder> {
        let Some(holders) = self.holders.get(image) else { return Vec::new() };
        let after = holders.range::<str, _>((Excluded(self.last.as_str()), Unbounded));
        let before = holders.range::<str, _>((Unbounded, Included(self.last.as_str())));
        let chosen = after.chain(before).filter(|holder| *holder != node).take(TOLD);
        let chosen: Vec<ImageHolder> = chosen.filter_map(|holder| self.place(holder)).collect();
        if let Some(first) = chosen.first() {
            self.last.clone_from(&first.node);
        }
        chosen
    }

    fn place(&self, node: &str) -> Option<ImageHolder> {
        let address = self.by_node.get(node)?.address.to_string();
        Some(ImageHolder { node: node.to_owned(), address })
    }

    fn sweep(&mut self, now: Instant) {
        if self.swept.is_some_and(|swept| now < swept + SWEEP) {
            return;
        }
        self.swept = Some(now);
        self.fetching.retain(|_, nodes| {
            nodes.retain(|_, since| now.saturating_duration_since(*since) < FETCHING);
            !nodes.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const IMAGE: &str = "docker.io/library/web@sha256:00";

    /// Nodes that give what they have: at first nothing.
    fn nodes(count: usize) -> (Images, Vec<String>) {
        let (images, names) = (Images::default(), (0..count).map(|number| format!("n{number:03}")).collect::<Vec<_>>());
        names.iter().for_each(|node| say(&images, node, &[]));
        (images, names)
    }

    fn say(images: &Images, node: &str, names: &[&str]) {
        let names = names.iter().map(|name| (*name).to_owned()).collect();
        images.set(node, 1, &SharedImages { address: "192.0.2.1:10250".to_owned(), names });
    }

    fn told(holders: &[ImageHolder]) -> Vec<&str> {
        holders.iter().map(|holder| holder.node.as_str()).collect()
    }

    #[test]
    fn a_hundred_nodes_ask_the_registry_three_times() {
        let (images, mut waiting) = nodes(100);
        let (mut now, mut from_registry, mut rounds) = (Instant::now(), 0, 0);
        while !waiting.is_empty() {
            let asked = waiting.iter().map(|node| (node.clone(), images.find(IMAGE, node, now)));
            let (fetched, rest): (Vec<_>, Vec<_>) = asked.partition(|(_, found)| found.fetching.is_empty());
            from_registry += fetched.iter().filter(|(_, found)| found.holders.is_empty()).count();
            fetched.iter().for_each(|(node, _)| say(&images, node, &[IMAGE]));
            waiting = rest.into_iter().map(|(node, _)| node).collect();
            now += Duration::from_secs(1);
            rounds += 1;
        }
        assert_eq!((from_registry, rounds), (FIRST, 4), "3, then 12, 48 and the rest");
    }

    #[test]
    fn nodes_are_told_of_in_turn_and_never_of_themselves() {
        let (images, names) = nodes(5);
        names.iter().take(4).for_each(|node| say(&images, node, &[IMAGE]));
        let now = Instant::now();
        assert_eq!(told(&images.find(IMAGE, "n004", now).holders), ["n000", "n001", "n002"]);
        assert_eq!(told(&images.find(IMAGE, "n004", now).holders), ["n001", "n002", "n003"]);
        assert_eq!(told(&images.find(IMAGE, "n002", now).holders), ["n003", "n000", "n001"]);
        assert!(images.find("docker.io/library/web@sha256:01", "n004", now).holders.is_empty());
    }

    #[test]
    fn nobody_waits_for_whom_nothing_will_come_from() {
        let (images, names) = nodes(FIRST + 1);
        let now = Instant::now();
        for old in 0..10 {
            assert!(images.find(IMAGE, &format!("old{old}"), now).fetching.is_empty(), "it gives nothing");
        }
        names.iter().take(FIRST).for_each(|node| assert!(images.find(IMAGE, node, now).fetching.is_empty()));
        assert_eq!(told(&images.find(IMAGE, "n003", now).fetching), ["n000", "n001", "n002"]);
        assert!(images.find(IMAGE, "n001", now).fetching.is_empty(), "it has failed, and begins again");
        let found = images.find(IMAGE, "n003", now + FETCHING);
        assert!(found.fetching.is_empty() && found.holders.is_empty(), "it takes too long");
    }

    #[test]
    fn what_a_lost_node_had_is_forgotten_unless_it_is_back() {
        let (images, _) = nodes(2);
        say(&images, "n000", &[IMAGE]);
        images.forget("n000", 0);
        assert_eq!(told(&images.find(IMAGE, "n001", Instant::now()).holders), ["n000"]);
        images.forget("n000", 1);
        assert!(images.find(IMAGE, "n001", Instant::now()).holders.is_empty());
        assert!(images.lock().holders.is_empty());
    }

    #[test]
    fn names_that_a_node_asks_for_take_bounded_memory() {
        let (mut table, now) = (Table::default(), Instant::now());
        table.put("n1", 1, "10.0.0.1:1".parse().unwrap(), &[]);
        (0..MOST_FETCHED + 10).for_each(|n| _ = table.find(&format!("image-{n}"), "n1", now));
        assert_eq!(table.fetching.len(), MOST_FETCHED);
    }
}
