//! Tracks the snapshot status of one master, for its metrics and for `xebec cluster status`.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use jiff::Timestamp;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use xebec_apiserver::environment::rfc3339;
use xebec_proto::v1::SnapshotStanding;

/// Location label of the master's local disk.
pub(super) const DISK: &str = "disk";
/// Location label of the S3-compatible object store.
pub(super) const STORE: &str = "store";

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Labels {
    place: &'static str,
}

/// The results of the latest snapshot attempts.
pub(super) struct SnapshotStatus {
    last_success: Family<Labels, Gauge>,
    failed: Family<Labels, Counter>,
    current: Mutex<CurrentStatus>,
}

#[derive(Default)]
struct CurrentStatus {
    /// Time of the newest valid snapshot on the disk.
    saved: Option<Timestamp>,
    /// The current failure of each location, removed by the next success.
    failures: BTreeMap<&'static str, String>,
}

impl SnapshotStatus {
    /// `places` are the storage locations that this master uses.
    pub(super) fn new(places: &[&'static str]) -> SnapshotStatus {
        let failed = Family::<Labels, Counter>::default();
        // Export 0 first: a counter that first appears with the value 1 shows no increase.
        for &place in places {
            failed.get_or_create(&Labels { place }).inc_by(0);
        }
        SnapshotStatus { last_success: Family::default(), failed, current: Mutex::default() }
    }

    /// Records a success. `newest` is the time of the newest snapshot in the location, if any.
    pub(super) fn succeeded(&self, place: &'static str, newest: Option<Timestamp>) {
        if let Some(newest) = newest {
            self.last_success.get_or_create(&Labels { place }).set(newest.as_second());
        }
        let mut current = self.current();
        current.failures.remove(place);
        if place == DISK {
            current.saved = newest;
        }
    }

    /// Records the newest snapshot that remains on the disk after a deletion.
    pub(super) fn set_newest_on_disk(&self, newest: Option<Timestamp>) {
        self.current().saved = newest;
    }

    pub(super) fn failed(&self, place: &'static str, reason: String) {
        self.failed.get_or_create(&Labels { place }).inc();
        self.current().failures.insert(place, reason);
    }

    pub(super) fn register(&self, registry: &mut Registry) {
        let help = "Unix time in seconds of the latest successful snapshot";
        registry.register("xebec_snapshot_last_success_timestamp_seconds", help, self.last_success.clone());
        registry.register(
            "xebec_snapshot_failures",
            "Number of snapshots that could not be taken or uploaded",
            self.failed.clone(),
        );
    }

    pub(super) fn to_wire(&self, master: &str) -> SnapshotStanding {
        let current = self.current();
        let failure = current.failures.values().map(String::as_str).collect::<Vec<_>>().join("; ");
        let saved = current.saved.map(rfc3339).unwrap_or_default();
        SnapshotStanding { master: master.to_owned(), saved, failure }
    }

    fn current(&self) -> MutexGuard<'_, CurrentStatus> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_is_reported_until_the_next_success() {
        let status = SnapshotStatus::new(&[DISK, STORE]);
        let reported = || {
            let SnapshotStanding { saved, failure, .. } = status.to_wire("m1");
            (saved, failure)
        };
        status.failed(STORE, "no answer".to_owned());
        assert_eq!(reported(), (String::new(), "no answer".to_owned()));
        let noon = "2030-01-31T12:00:00Z".parse().ok();
        status.succeeded(DISK, noon);
        assert_eq!(reported(), ("2030-01-31T12:00:00Z".to_owned(), "no answer".to_owned()));
        status.set_newest_on_disk(None);
        assert_eq!(reported(), (String::new(), "no answer".to_owned()));
        status.succeeded(STORE, noon);
        assert_eq!(reported().1, "");
        let mut registry = Registry::default();
        status.register(&mut registry);
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        for line in [
            "xebec_snapshot_last_success_timestamp_seconds{place=\"disk\"} 1896091200\n",
            "xebec_snapshot_failures_total{place=\"disk\"} 0\n",
            "xebec_snapshot_failures_total{place=\"store\"} 1\n",
        ] {
            assert!(text.contains(line), "{line}{text}");
        }
    }
}
