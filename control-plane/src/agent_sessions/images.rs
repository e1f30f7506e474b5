//! Tracks which nodes report having which images, and picks the peers that a node pulls from. Held in memory on every
//! master.
//!
//! When many nodes need an image at once, the first few pull it from its registry. The others wait for them, and then
//! each node that has the image serves a few more. The registry thus sees only a handful of pulls, however many nodes
//! there are.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use xebec_proto::v1::{FindImageResponse, ImageHolder, SharedImages};

/// Number of nodes that pull an image from its registry at once. With fewer, a single failure would hold up all other
/// nodes.
const REGISTRY_PULLS: usize = 3;
/// Number of nodes that each holder serves at once. With more, transfers get slower than pulling from the registry.
const PULLS_PER_HOLDER: usize = 3;
/// Number of peers in a response, so that a node can try another if one does not respond.
const MAX_PEERS: usize = 3;
/// A pull that started longer ago has failed, or is so large that other nodes should not wait for it.
const PULL_EXPIRY: Duration = Duration::from_secs(60);
/// Minimum interval between sweeps for expired pulls.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// Limits on the number of images tracked per node, and on the length of their names.
const MAX_IMAGES_PER_NODE: usize = 1000;
const MAX_NAME_LEN: usize = 512;
/// Maximum number of images whose pulls are tracked at once. Beyond that, nodes pull without waiting for each other.
const MAX_TRACKED_PULLS: usize = 16_384;

#[derive(Default)]
pub(super) struct ImagePeers(Mutex<ImageTable>);

/// The images that a node shares.
struct NodeImages {
    /// The session that reported them.
    session: u64,
    address: SocketAddr,
    images: BTreeSet<Arc<str>>,
}

#[derive(Default)]
struct ImageTable {
    by_node: BTreeMap<String, NodeImages>,
    /// The nodes that have each image.
    holders: BTreeMap<Arc<str>, BTreeSet<String>>,
    /// The nodes that are pulling each image, and since when.
    fetching: BTreeMap<String, BTreeMap<String, Instant>>,
    last_sweep: Option<Instant>,
    /// Round-robin cursor: the holder that was last returned first.
    cursor: String,
}

impl ImagePeers {
    /// Records the images that a node reports on this session.
    pub(super) fn set(&self, node: &str, session: u64, shared: &SharedImages) {
        let mut table = self.lock();
        table.forget(node);
        match shared.address.parse() {
            Ok(address) => table.put(node, session, address, &shared.names),
            Err(error) => tracing::debug!(node, %error, "node reported an invalid image sharing address"),
        }
    }

    /// Forgets a node's images when its session ends, unless a later session has reported them.
    pub(super) fn forget(&self, node: &str, session: u64) {
        let mut table = self.lock();
        if table.by_node.get(node).is_some_and(|node_images| node_images.session == session) {
            table.forget(node);
        }
    }

    /// Returns the peers that a node may pull an image from, or should wait for.
    pub(super) fn find(&self, image: &str, node: &str, now: Instant) -> FindImageResponse {
        self.lock().find(image, node, now)
    }

    fn lock(&self) -> MutexGuard<'_, ImageTable> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ImageTable {
    fn put(&mut self, node: &str, session: u64, address: SocketAddr, names: &[String]) {
        let mut images = BTreeSet::new();
        for name in names.iter().filter(|name| name.len() <= MAX_NAME_LEN).take(MAX_IMAGES_PER_NODE) {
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
        let capacity = REGISTRY_PULLS + PULLS_PER_HOLDER * self.holders.get(image).map_or(0, BTreeSet::len);
        let fetching = self.fetching.get(image).into_iter().flat_map(BTreeMap::keys).filter(|other| *other != node);
        if fetching.clone().count() >= capacity {
            let fetching = fetching.take(MAX_PEERS).filter_map(|other| self.holder_entry(other)).collect();
            return FindImageResponse { holders: Vec::new(), fetching };
        }
        // Never make others wait for a node that does not share images.
        if self.by_node.contains_key(node) && image.len() <= MAX_NAME_LEN && self.fetching.len() < MAX_TRACKED_PULLS {
            self.fetching.entry(image.to_owned()).or_default().insert(node.to_owned(), now);
        }
        FindImageResponse { holders: self.choose(image, node), fetching: Vec::new() }
    }

    /// Picks some holders of the image, round-robin.
    fn choose(&mut self, image: &str, node: &str) -> Vec<ImageHolder> {
        let Some(holders) = self.holders.get(image) else { return Vec::new() };
        let after = holders.range::<str, _>((Excluded(self.cursor.as_str()), Unbounded));
        let before = holders.range::<str, _>((Unbounded, Included(self.cursor.as_str())));
        let chosen = after.chain(before).filter(|holder| *holder != node).take(MAX_PEERS);
        let chosen: Vec<ImageHolder> = chosen.filter_map(|holder| self.holder_entry(holder)).collect();
        if let Some(first) = chosen.first() {
            self.cursor.clone_from(&first.node);
        }
        chosen
    }

    fn holder_entry(&self, node: &str) -> Option<ImageHolder> {
        let address = self.by_node.get(node)?.address.to_string();
        Some(ImageHolder { node: node.to_owned(), address })
    }

    fn sweep(&mut self, now: Instant) {
        if self.last_sweep.is_some_and(|last_sweep| now < last_sweep + SWEEP_INTERVAL) {
            return;
        }
        self.last_sweep = Some(now);
        self.fetching.retain(|_, nodes| {
            nodes.retain(|_, since| now.saturating_duration_since(*since) < PULL_EXPIRY);
            !nodes.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const IMAGE: &str = "docker.io/library/web@sha256:00";

    /// Creates nodes that share images, initially none.
    fn nodes(count: usize) -> (ImagePeers, Vec<String>) {
        let (images, names) =
            (ImagePeers::default(), (0..count).map(|number| format!("n{number:03}")).collect::<Vec<_>>());
        names.iter().for_each(|node| report_images(&images, node, &[]));
        (images, names)
    }

    fn report_images(images: &ImagePeers, node: &str, names: &[&str]) {
        let names = names.iter().map(|name| (*name).to_owned()).collect();
        images.set(node, 1, &SharedImages { address: "192.0.2.1:10250".to_owned(), names });
    }

    fn node_names(holders: &[ImageHolder]) -> Vec<&str> {
        holders.iter().map(|holder| holder.node.as_str()).collect()
    }

    #[test]
    fn hundred_nodes_cause_three_registry_pulls() {
        let (images, mut waiting) = nodes(100);
        let (mut now, mut from_registry, mut rounds) = (Instant::now(), 0, 0);
        while !waiting.is_empty() {
            let responses = waiting.iter().map(|node| (node.clone(), images.find(IMAGE, node, now)));
            let (fetched, rest): (Vec<_>, Vec<_>) = responses.partition(|(_, found)| found.fetching.is_empty());
            from_registry += fetched.iter().filter(|(_, found)| found.holders.is_empty()).count();
            fetched.iter().for_each(|(node, _)| report_images(&images, node, &[IMAGE]));
            waiting = rest.into_iter().map(|(node, _)| node).collect();
            now += Duration::from_secs(1);
            rounds += 1;
        }
        assert_eq!((from_registry, rounds), (REGISTRY_PULLS, 4), "3, then 12, 48 and the rest");
    }

    #[test]
    fn holders_rotate_and_exclude_the_requesting_node() {
        let (images, names) = nodes(5);
        names.iter().take(4).for_each(|node| report_images(&images, node, &[IMAGE]));
        let now = Instant::now();
        assert_eq!(node_names(&images.find(IMAGE, "n004", now).holders), ["n000", "n001", "n002"]);
        assert_eq!(node_names(&images.find(IMAGE, "n004", now).holders), ["n001", "n002", "n003"]);
        assert_eq!(node_names(&images.find(IMAGE, "n002", now).holders), ["n003", "n000", "n001"]);
        assert!(images.find("docker.io/library/web@sha256:01", "n004", now).holders.is_empty());
    }

    #[test]
    fn nodes_do_not_wait_for_non_sharing_or_expired_pulls() {
        let (images, names) = nodes(REGISTRY_PULLS + 1);
        let now = Instant::now();
        for old in 0..10 {
            assert!(
                images.find(IMAGE, &format!("old{old}"), now).fetching.is_empty(),
                "this node does not share images"
            );
        }
        names.iter().take(REGISTRY_PULLS).for_each(|node| assert!(images.find(IMAGE, node, now).fetching.is_empty()));
        assert_eq!(node_names(&images.find(IMAGE, "n003", now).fetching), ["n000", "n001", "n002"]);
        assert!(images.find(IMAGE, "n001", now).fetching.is_empty(), "a node may restart its own failed pull");
        let found = images.find(IMAGE, "n003", now + PULL_EXPIRY);
        assert!(found.fetching.is_empty() && found.holders.is_empty(), "the earlier pulls have expired");
    }

    #[test]
    fn images_of_a_disconnected_node_are_forgotten_unless_it_reconnected() {
        let (images, _) = nodes(2);
        report_images(&images, "n000", &[IMAGE]);
        images.forget("n000", 0);
        assert_eq!(node_names(&images.find(IMAGE, "n001", Instant::now()).holders), ["n000"]);
        images.forget("n000", 1);
        assert!(images.find(IMAGE, "n001", Instant::now()).holders.is_empty());
        assert!(images.lock().holders.is_empty());
    }

    #[test]
    fn tracked_pulls_are_bounded() {
        let (mut table, now) = (ImageTable::default(), Instant::now());
        table.put("n1", 1, "10.0.0.1:1".parse().unwrap(), &[]);
        (0..MAX_TRACKED_PULLS + 10).for_each(|n| _ = table.find(&format!("image-{n}"), "n1", now));
        assert_eq!(table.fetching.len(), MAX_TRACKED_PULLS);
    }
}
