//! Snapshot retention: decides which snapshots to delete.

use std::num::NonZeroUsize;
use std::time::Duration;

use jiff::Timestamp;

use super::SnapshotName;

/// How many snapshots of a cluster are retained in one location, and for how long.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    /// Number of most recent snapshots to retain.
    pub count: NonZeroUsize,
    /// Older snapshots are deleted, except the newest: if no new snapshots can be taken, it is the only backup.
    pub max_age: Option<Duration>,
}

impl Default for Retention {
    fn default() -> Self {
        Retention { count: NonZeroUsize::new(5).expect("5 is not zero"), max_age: None }
    }
}

impl Retention {
    /// Returns the snapshots that exceed the count or the maximum age.
    pub(super) fn expired(&self, mut existing: Vec<SnapshotName>, now: Timestamp) -> Vec<SnapshotName> {
        existing.sort_unstable();
        existing.reverse();
        // Rank future-dated snapshots last. Otherwise those named by a wrong clock would be the newest for years, and
        // every new snapshot would be pruned.
        existing.sort_by_key(|name| name.is_in_future(now));
        let is_old = |name: &SnapshotName| {
            let age = Duration::try_from(now.duration_since(name.taken)).unwrap_or_default();
            self.max_age.is_some_and(|max_age| age > max_age)
        };
        let older = existing.into_iter().enumerate().skip(1);
        older.filter(|(newer, name)| *newer >= self.count.get() || is_old(name)).map(|(_, name)| name).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `existing` and `expected` are ages in hours: of the existing snapshots, and of those to delete.
    fn check(count: usize, max_age: Option<u64>, existing: &[i64], expected: &[i64]) {
        let now = Timestamp::from_second(1_900_000_000).unwrap();
        let name = |hours: &i64| {
            let taken = Timestamp::from_second(now.as_second() - hours * 3600).unwrap();
            SnapshotName::new(taken, 1, "m1")
        };
        let max_age = max_age.map(|hours| Duration::from_secs(hours * 3600));
        let retention = Retention { count: NonZeroUsize::new(count).unwrap(), max_age };
        let expected: Vec<_> = expected.iter().map(name).collect();
        assert_eq!(
            retention.expired(existing.iter().map(name).collect(), now),
            expected,
            "{count} {max_age:?} {existing:?}"
        );
    }

    #[test]
    fn newest_snapshots_are_retained() {
        check(3, None, &[], &[]);
        check(3, None, &[36, 0, 12], &[]);
        check(3, None, &[48, 0, 36, 12, 24], &[36, 48]);
        check(1, None, &[0, 12], &[12]);
    }

    #[test]
    fn expired_snapshots_are_deleted_except_the_newest() {
        check(5, Some(24), &[0, 12, 24, 25], &[25]);
        check(5, Some(24), &[100, 200], &[200]);
        check(5, Some(24), &[100], &[]);
        check(2, Some(24), &[-1, 0, 12], &[12]);
    }

    #[test]
    fn future_dated_snapshots_are_deleted_first() {
        check(1, None, &[-100, 0], &[-100]);
        check(2, None, &[-100, 0, 12, 24], &[24, -100]);
    }
}
