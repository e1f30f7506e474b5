//! Detects DRA drivers that have been removed from the node.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::unix_millis::UnixMillis;

/// A driver that is being replaced is expected back within this time, as the kubelet also assumes.
const GRACE_PERIOD: Duration = Duration::from_secs(30);

/// When each driver was last seen.
#[derive(Clone, Debug, Default)]
pub struct DriverPresence(BTreeMap<String, UnixMillis>);

impl DriverPresence {
    /// Starts with the drivers known from before the agent's start, which may still register again.
    pub fn of(known: impl IntoIterator<Item = String>, now: UnixMillis) -> DriverPresence {
        DriverPresence(known.into_iter().map(|name| (name, now)).collect())
    }

    /// Records the drivers that are registered now.
    pub fn observe(&mut self, registered: impl IntoIterator<Item = String>, now: UnixMillis) {
        self.0.extend(registered.into_iter().map(|name| (name, now)));
    }

    /// Returns the drivers that have been absent for longer than the grace period.
    pub fn expired(&self, now: UnixMillis) -> Vec<String> {
        let expired = self.0.iter().filter(|(_, seen)| now.since(**seen) > GRACE_PERIOD);
        expired.map(|(name, _)| name.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn driver_expires_after_the_grace_period() {
        let mut presence = DriverPresence::of(["a".to_owned(), "b".to_owned()], UnixMillis(0));
        presence.observe(["b".to_owned()], UnixMillis(10_000));
        assert!(presence.expired(UnixMillis(30_000)).is_empty());
        assert_eq!(presence.expired(UnixMillis(31_000)), ["a"]);
        presence.observe(["a".to_owned()], UnixMillis(40_000));
        assert_eq!(presence.expired(UnixMillis(41_000)), ["b"]);
    }
}
