//! The wall-clock time used in planning: whole milliseconds, comparable, and storable in the pod's state file.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::{Deserialize, Serialize};

/// Milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct UnixMillis(pub i64);

impl UnixMillis {
    /// Returns the time elapsed since `earlier`, or zero if this time is not later.
    pub fn since(self, earlier: UnixMillis) -> Duration {
        Duration::from_millis(u64::try_from(self.0.saturating_sub(earlier.0)).unwrap_or(0))
    }

    /// Returns the time `duration` later.
    pub fn after(self, duration: Duration) -> UnixMillis {
        UnixMillis(self.0.saturating_add(i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)))
    }

    /// Converts to a timestamp. Values out of range become the epoch.
    pub fn timestamp(self) -> Timestamp {
        Timestamp::from_millisecond(self.0).unwrap_or(Timestamp::UNIX_EPOCH)
    }

    /// Converts to the time type of Kubernetes objects.
    pub fn time(self) -> Time {
        Time(self.timestamp())
    }
}

impl From<Timestamp> for UnixMillis {
    fn from(timestamp: Timestamp) -> UnixMillis {
        UnixMillis(timestamp.as_millisecond())
    }
}
