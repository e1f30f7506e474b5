//! Tracks which usage details the masters have requested. They are measured only on request.

use std::time::Duration;

use tokio::time::Instant;
use xebec_proto::v1::UsageWanted;

/// How long a request stays valid. Masters repeat it every minute while a client is reading the metrics.
const REQUEST_TTL: Duration = Duration::from_secs(600);

/// When each kind of detail was last requested.
#[derive(Clone, Copy, Debug, Default)]
pub struct RequestedUsage {
    details: Option<Instant>,
    files: Option<Instant>,
}

impl RequestedUsage {
    /// Records a master's request.
    pub(crate) fn record(&mut self, request: UsageWanted, now: Instant) {
        self.details = Some(now);
        if request.files {
            self.files = Some(now);
        }
    }

    /// Whether details are currently requested.
    pub fn details(&self, now: Instant) -> bool {
        is_current(self.details, now)
    }

    /// Whether pods' ephemeral storage usage is currently requested.
    pub fn files(&self, now: Instant) -> bool {
        is_current(self.files, now)
    }
}

fn is_current(requested_at: Option<Instant>, now: Instant) -> bool {
    requested_at.is_some_and(|requested_at| now.saturating_duration_since(requested_at) < REQUEST_TTL)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_expire_unless_repeated() {
        let (mut requested, start) = (RequestedUsage::default(), Instant::now());
        let after = |halves: u32| start + REQUEST_TTL / 2 * halves;
        let state_at =
            |requested: &RequestedUsage, halves| (requested.details(after(halves)), requested.files(after(halves)));
        assert_eq!(state_at(&requested, 0), (false, false));
        requested.record(UsageWanted { files: true }, start);
        assert_eq!([0, 1, 2].map(|halves| state_at(&requested, halves)), [(true, true), (true, true), (false, false)]);
        requested.record(UsageWanted { files: false }, after(1));
        assert_eq!([1, 2, 3].map(|halves| state_at(&requested, halves)), [(true, true), (true, false), (false, false)]);
    }
}
