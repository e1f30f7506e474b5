//! Image garbage collection. Only pulled images that no pod uses are removed, least recently used first. They are
//! removed when the disk fills up, or when they have been unused for too long.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::unix_millis::UnixMillis;

/// How long the last use of an image is remembered, unless the maximum unused age is longer. After that the image
/// counts as never used.
const USE_HISTORY: Duration = Duration::from_secs(24 * 3600);

/// The image garbage collection policy, as in the kubelet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ImageGcPolicy {
    /// The disk usage in percent at which collection starts; 100 disables it.
    pub high: u64,
    /// The disk usage in percent at which collection stops.
    pub low: u64,
    /// The minimum age. Younger images are retained even on a full disk, because a pod may be about to use them.
    pub youngest: Duration,
    /// The maximum unused age. Images unused for longer than this are removed regardless of disk usage.
    pub oldest: Option<Duration>,
}

impl Default for ImageGcPolicy {
    fn default() -> ImageGcPolicy {
        ImageGcPolicy { high: 85, low: 80, youngest: Duration::from_secs(120), oldest: None }
    }
}

impl ImageGcPolicy {
    /// Returns the bytes to free on a disk of this size, or `None` if usage is below the high threshold.
    pub fn excess(&self, size: u64, free: u64) -> Option<u64> {
        let one_percent = size / 100;
        let is_full = size > 0 && self.high < 100 && free <= one_percent * (100 - self.high);
        is_full.then(|| (one_percent * (100 - self.low)).saturating_sub(free))
    }
}

/// One name of an image on the node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredImage {
    pub name: String,
    /// The digest shared by all names of the image.
    pub digest: String,
    /// The size of its layers, in bytes.
    pub size: u64,
    /// Whether the image came from a registry, and so can be pulled again.
    pub is_pulled: bool,
    /// When the image was first stored on the node under this name.
    pub came: UnixMillis,
}

/// An unused image with all its names. Sorts least recently used first.
#[derive(Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct UnusedImage {
    last_used: UnixMillis,
    added_at: UnixMillis,
    size: u64,
    names: Vec<String>,
}

/// When each image was last used by a pod, by full name.
#[derive(Clone, Debug, Default)]
pub struct ImageUsage {
    policy: ImageGcPolicy,
    last_used: BTreeMap<String, UnixMillis>,
    /// When tracking started. Earlier uses are unknown.
    started_at: Option<UnixMillis>,
    observed_at: UnixMillis,
}

impl ImageUsage {
    pub fn new(policy: ImageGcPolicy) -> ImageUsage {
        ImageUsage { policy, ..ImageUsage::default() }
    }

    /// Records the images that pods currently use.
    pub fn record(&mut self, in_use: BTreeSet<String>, now: UnixMillis) {
        self.started_at.get_or_insert(now);
        self.observed_at = now;
        self.last_used.extend(in_use.into_iter().map(|name| (name, now)));
        let history_length = self.policy.oldest.unwrap_or_default().max(USE_HISTORY);
        self.last_used.retain(|_, used_at| now.since(*used_at) < history_length);
    }

    /// Returns the names of the images to remove in order to free `bytes`, or as much as possible.
    pub fn removable(&self, images: &[StoredImage], bytes: u64) -> Vec<String> {
        let (mut names, mut freed) = (Vec::new(), 0_u64);
        for image in self.unused(images) {
            if freed >= bytes {
                break;
            }
            if self.observed_at.since(image.added_at) >= self.policy.youngest {
                freed = freed.saturating_add(image.size);
                names.extend(image.names);
            }
        }
        names
    }

    /// Returns the names of the images that have exceeded the maximum unused age.
    pub fn outdated(&self, images: &[StoredImage]) -> Vec<String> {
        let Some((max_age, started_at)) = self.policy.oldest.zip(self.started_at) else { return Vec::new() };
        let is_outdated =
            |image: &UnusedImage| self.observed_at.since(image.last_used.max(image.added_at).max(started_at)) > max_age;
        self.unused(images).into_iter().filter(is_outdated).flat_map(|image| image.names).collect()
    }

    /// Returns the pulled images that no pod uses.
    fn unused(&self, images: &[StoredImage]) -> Vec<UnusedImage> {
        let mut groups: BTreeMap<&str, UnusedImage> = BTreeMap::new();
        for image in images.iter().filter(|image| image.is_pulled) {
            let last_used = self.last_used.get(&image.name).copied().unwrap_or_default();
            let group = groups.entry(&image.digest).or_default();
            (group.last_used, group.added_at, group.size) =
                (group.last_used.max(last_used), group.added_at.max(image.came), image.size);
            group.names.push(image.name.clone());
        }
        let mut unused: Vec<UnusedImage> =
            groups.into_values().filter(|image| image.last_used < self.observed_at).collect();
        unused.sort();
        unused
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns images of ten bytes each from name, digest and arrival time.
    fn images<const N: usize>(entries: [(&str, &str, i64); N]) -> [StoredImage; N] {
        entries.map(|(name, digest, added_at)| StoredImage {
            name: name.into(),
            digest: digest.into(),
            size: 10,
            is_pulled: digest != "imported",
            came: UnixMillis(added_at),
        })
    }

    fn in_use(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn default_thresholds_are_85_and_80_percent() {
        let policy = ImageGcPolicy::default();
        assert_eq!(policy.excess(1000, 160), None);
        assert_eq!(policy.excess(1000, 150), Some(50));
        assert_eq!(policy.excess(1000, 0), Some(200));
        assert_eq!(policy.excess(0, 0), None, "the disk size is unknown");
    }

    #[test]
    fn thresholds_can_be_changed_or_disabled() {
        let policy = ImageGcPolicy { high: 60, low: 30, ..ImageGcPolicy::default() };
        assert_eq!([policy.excess(1000, 401), policy.excess(1000, 400)], [None, Some(300)]);
        assert_eq!(ImageGcPolicy { high: 100, ..policy }.excess(1000, 0), None);
    }

    #[test]
    fn least_recently_used_image_is_removed_first_with_all_its_names() {
        let images = images([
            ("a:1", "a", 0),
            ("a@a", "a", 0),
            ("b:1", "b", 0),
            ("c:1", "c", 0),
            ("d:1", "d", 0),
            ("e:1", "imported", 0),
        ]);
        let mut uses = ImageUsage::new(ImageGcPolicy { youngest: Duration::ZERO, ..ImageGcPolicy::default() });
        uses.record(in_use(&["a:1", "b:1", "c:1"]), UnixMillis(1_000));
        uses.record(in_use(&["b:1", "c:1"]), UnixMillis(2_000));
        uses.record(in_use(&["c:1"]), UnixMillis(3_000));
        assert_eq!(uses.removable(&images, 1), ["d:1"]);
        assert_eq!(uses.removable(&images, 11), ["d:1", "a:1", "a@a"]);
        assert_eq!(uses.removable(&images, 1000), ["d:1", "a:1", "a@a", "b:1"], "an image in use is retained");
        assert!(uses.outdated(&images).is_empty(), "there is no maximum age by default");
    }

    #[test]
    fn image_below_the_minimum_age_is_retained() {
        let images = images([("old:1", "a", 0), ("new:1", "b", 60_001), ("moved:1", "c", 0), ("moved@c", "c", 60_001)]);
        let mut uses = ImageUsage::default();
        uses.record(BTreeSet::new(), UnixMillis(180_000));
        assert_eq!(uses.removable(&images, 1000), ["old:1"]);
        uses.record(BTreeSet::new(), UnixMillis(180_001));
        assert_eq!(uses.removable(&images, 1000), ["old:1", "moved:1", "moved@c", "new:1"]);
    }

    #[test]
    fn image_unused_for_the_maximum_age_is_removed() {
        const HOUR: i64 = 3_600_000;
        let images = images([
            ("a:1", "a", 0),
            ("b:1", "b", 0),
            ("c:1", "c", 60 * HOUR),
            ("d:1", "d", 0),
            ("e:1", "imported", 0),
        ]);
        let mut uses =
            ImageUsage::new(ImageGcPolicy { oldest: Some(Duration::from_secs(48 * 3600)), ..ImageGcPolicy::default() });
        let mut outdated_at = |hour: i64, names: &[&str]| {
            uses.record(in_use(names), UnixMillis(hour * HOUR));
            uses.outdated(&images)
        };
        assert!(outdated_at(50, &["b:1", "d:1"]).is_empty(), "uses before tracking started are unknown");
        assert!(outdated_at(80, &["b:1", "d:1"]).is_empty());
        assert_eq!(outdated_at(99, &["d:1"]), ["a:1"]);
        assert_eq!(outdated_at(109, &["d:1"]), ["a:1", "c:1"]);
        assert_eq!(outdated_at(129, &["d:1"]), ["a:1", "b:1", "c:1"], "an image in use is retained");
    }
}
