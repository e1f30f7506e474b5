//! Past recommendations and scale events of an autoscaler, as far back as its scaling rules need them.

use serde::{Deserialize, Serialize};
use xebec_model::Meta;

use crate::time::ClockReading;

/// The annotation that stores the history.
pub(super) const ANNOTATION: &str = "autoscaling.xebec.dev/history";
/// The maximum period of a scaling policy, in seconds.
const MAX_POLICY_PERIOD: i64 = 1800;

/// All times are Unix seconds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct History {
    /// Pairs of time and recommended size. Each applies until the next one.
    recommended: Vec<(i64, i64)>,
    /// Pairs of time and replicas added (negative if removed).
    scaled: Vec<(i64, i64)>,
    #[serde(skip)]
    now: i64,
}

impl History {
    pub(super) fn read(meta: &Meta, now: ClockReading) -> Self {
        let stored = meta.annotations.get(ANNOTATION).and_then(|text| serde_json::from_str(text).ok());
        Self { now: now.wall.as_second(), ..stored.unwrap_or_default() }
    }

    pub(super) fn write(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }

    /// Records the current size as the first recommendation if there is none yet.
    pub(super) fn initialize(&mut self, now: ClockReading, replicas: i64) {
        if self.recommended.is_empty() {
            self.recommended.push((now.wall.as_second(), replicas));
        }
    }

    /// Returns the sizes that were recommended at any time in the last `seconds`.
    pub(super) fn recommended(&self, seconds: i64) -> impl Iterator<Item = i64> {
        let ends = self.recommended.iter().skip(1).map(|(time, _)| *time).chain([self.now]);
        let since = self.now - seconds;
        self.recommended.iter().zip(ends).filter(move |(_, end)| *end > since).map(|((_, size), _)| *size)
    }

    /// Records a recommendation and drops those that ended more than `seconds` ago.
    pub(super) fn recommend(&mut self, replicas: i64, seconds: i64) {
        if self.recommended.last().is_none_or(|(_, last)| *last != replicas) {
            self.recommended.push((self.now, replicas));
        }
        let since = self.now - seconds;
        let expired = self.recommended.iter().skip(1).take_while(|(time, _)| *time <= since).count();
        self.recommended.drain(..expired);
    }

    /// Returns the net number of replicas added in the last `seconds`.
    pub(super) fn scaled(&self, seconds: i64) -> i64 {
        let since = self.now - seconds;
        self.scaled.iter().filter(|(time, _)| *time > since).map(|(_, change)| change).sum()
    }

    pub(super) fn record_scale(&mut self, change: i64) {
        let since = self.now - MAX_POLICY_PERIOD;
        self.scaled.retain(|(time, _)| *time > since);
        self.scaled.push((self.now, change));
    }
}
