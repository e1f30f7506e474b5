//! Rate-limits events per object, so that one pod with many failing probes does not fill the queues that all of the
//! node's events share.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

const WINDOW: Duration = Duration::from_secs(10);
/// Half of what a master queues for a node, and enough for the start of a pod with a dozen containers.
const MAX_EVENTS_PER_WINDOW: u32 = 64;

/// Event counts in the current window, by object UID.
#[derive(Default)]
pub(crate) struct EventBudget {
    window_start: Option<Instant>,
    counts: BTreeMap<String, u32>,
}

impl EventBudget {
    /// Counts an event, and returns whether it may be sent.
    pub(crate) fn admits(&mut self, uid: &str, now: Instant) -> bool {
        if self.window_start.is_none_or(|start| now.duration_since(start) >= WINDOW) {
            *self = EventBudget { window_start: Some(now), counts: BTreeMap::new() };
        }
        let count = self.counts.entry(uid.to_owned()).or_default();
        *count = count.saturating_add(1);
        *count <= MAX_EVENTS_PER_WINDOW
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_noisy_pod_uses_only_its_own_budget_which_is_renewed() {
        let (mut budget, now) = (EventBudget::default(), Instant::now());
        assert_eq!((0..1000).filter(|_| budget.admits("noisy", now)).count(), 64);
        assert!(budget.admits("quiet", now));
        assert!(budget.admits("noisy", now + WINDOW));
    }
}
