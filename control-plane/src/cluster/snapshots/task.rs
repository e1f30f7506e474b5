//! Operations on the snapshots in a storage location, and which snapshots each one selects.

use std::num::NonZeroUsize;

use jiff::Timestamp;

use super::{Retention, SnapshotInfo, SnapshotName};

/// An operation that runs on every storage location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapshotTask {
    /// Lists all snapshots, including those of the clusters that this cluster was created from.
    List,
    Delete(SnapshotName),
    /// Deletes the snapshots that exceed the configured retention, or the given count. Snapshots of earlier clusters
    /// are left alone, in case the wrong one was restored.
    Prune(Option<NonZeroUsize>),
}

impl SnapshotTask {
    /// Returns the snapshots that the task applies to, oldest first. `cluster_id` is this cluster's id.
    pub(super) fn select(
        &self,
        mut snapshots: Vec<SnapshotInfo>,
        cluster_id: &str,
        retention: Retention,
        now: Timestamp,
    ) -> Vec<SnapshotInfo> {
        match self {
            SnapshotTask::List => {}
            SnapshotTask::Delete(name) => snapshots.retain(|snapshots| snapshots.name == *name),
            SnapshotTask::Prune(count) => {
                snapshots.retain(|snapshots| snapshots.cluster == cluster_id);
                let retention = Retention { count: count.unwrap_or(retention.count), ..retention };
                let surplus =
                    retention.expired(snapshots.iter().map(|snapshots| snapshots.name.clone()).collect(), now);
                snapshots.retain(|snapshots| surplus.contains(&snapshots.name));
            }
        }
        snapshots.sort_by_cached_key(|snapshots| snapshots.name.clone());
        snapshots
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(task: &SnapshotTask, expected: &[(&str, u64)]) {
        let snapshot = |(cluster, revision): &(&str, u64)| {
            let taken = Timestamp::from_second(1_900_000_000 + i64::try_from(*revision).unwrap()).unwrap();
            SnapshotInfo { cluster: (*cluster).to_owned(), name: SnapshotName::new(taken, *revision, "m1"), bytes: 1 }
        };
        let all = [("new", 9), ("new", 7), ("new", 8), ("old", 1), ("old", 2)];
        let retention = Retention { count: NonZeroUsize::new(2).unwrap(), max_age: None };
        let chosen = task.select(all.iter().map(snapshot).collect(), "new", retention, Timestamp::UNIX_EPOCH);
        assert_eq!(chosen, expected.iter().map(snapshot).collect::<Vec<_>>(), "{task:?}");
    }

    #[test]
    fn prune_selects_only_snapshots_of_this_cluster() {
        check(&SnapshotTask::List, &[("old", 1), ("old", 2), ("new", 7), ("new", 8), ("new", 9)]);
        check(&SnapshotTask::Prune(None), &[("new", 7)]);
        check(&SnapshotTask::Prune(NonZeroUsize::new(1)), &[("new", 7), ("new", 8)]);
        let older = SnapshotName::new(Timestamp::from_second(1_900_000_002).unwrap(), 2, "m1");
        check(&SnapshotTask::Delete(older), &[("old", 2)]);
    }
}
