//! Tracks across observations which eviction thresholds the node has crossed.

use std::collections::BTreeMap;
use std::time::Duration;

use super::policy::EvictionPolicy;
use super::thresholds::{Observation, Signal};
use crate::unix_millis::UnixMillis;

/// A crossed eviction threshold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shortage {
    pub signal: Signal,
    /// The threshold.
    pub least: u64,
    /// The amount currently available.
    pub left: u64,
    /// The amount that eviction should restore, including the minimum reclaim.
    pub wanted: u64,
    /// Whether pods must be evicted now. False during the grace period of a soft threshold.
    pub is_due: bool,
    /// The termination grace period for evicted pods.
    pub grace: Duration,
}

/// For each crossed threshold, keyed by signal and whether it is soft: since when it has been crossed, and whether
/// eviction is due.
#[derive(Clone, Debug, Default)]
pub struct Shortages(BTreeMap<(Signal, bool), (UnixMillis, bool)>);

impl Shortages {
    /// Returns the current shortages, in the order in which they should be relieved.
    pub fn observe(
        &mut self,
        rules: &EvictionPolicy,
        observations: &BTreeMap<Signal, Observation>,
        now: UnixMillis,
    ) -> Vec<Shortage> {
        let mut shortages = Vec::new();
        for threshold in &rules.thresholds {
            let (signal, is_soft) = (threshold.signal, threshold.grace_period.is_some());
            let known = self.0.remove(&(signal, is_soft));
            let Some(observation) = observations.get(&signal) else { continue };
            let minimum = threshold.minimum.resolve(*observation);
            let target = minimum.saturating_add(threshold.reclaim.resolve(*observation));
            // Once eviction has started, it continues until the minimum reclaim is reached.
            let required = if known.is_some_and(|(_, was_due)| was_due) { target } else { minimum };
            if observation.left >= required {
                continue;
            }
            let since = known.map_or(now, |(since, _)| since);
            let is_due = since.after(threshold.grace_period.unwrap_or_default()) <= now;
            self.0.insert((signal, is_soft), (since, is_due));
            let grace = if is_soft { rules.pod_grace } else { Duration::ZERO };
            shortages.push(Shortage { signal, least: minimum, left: observation.left, wanted: target, is_due, grace });
        }
        shortages
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resources::eviction::policy::EvictionOptions;

    /// Observes (second, available memory) pairs. Returns for each the crossed thresholds and whether eviction is due.
    fn simulate(options: EvictionOptions<'_>, samples: &[(i64, u64)]) -> Vec<Vec<(u64, bool)>> {
        let (rules, mut shortages) = (EvictionPolicy::read(&options).unwrap(), Shortages::default());
        let observe = |(second, available): &(i64, u64)| {
            let observations = BTreeMap::from([(Signal::Memory, Observation { all: 1000, left: *available })]);
            let found = shortages.observe(&rules, &observations, UnixMillis(second * 1000));
            found.iter().map(|shortage| (shortage.least, shortage.is_due)).collect()
        };
        samples.iter().map(observe).collect()
    }

    #[test]
    fn soft_threshold_triggers_only_after_its_grace_period() {
        let options = EvictionOptions {
            hard: "memory.available<10",
            soft: "memory.available<100",
            soft_grace_period: "memory.available=1m30s",
            ..EvictionOptions::default()
        };
        let samples = [(0, 99), (89, 99), (90, 99), (91, 100), (92, 99), (93, 9)];
        let actual = simulate(options, &samples);
        let [below, due] = [(100, false), (100, true)];
        assert_eq!(actual, [vec![below], vec![below], vec![due], vec![], vec![below], vec![(10, true), below]]);
    }

    #[test]
    fn eviction_continues_until_the_minimum_reclaim_is_reached() {
        let options = EvictionOptions {
            hard: "memory.available<10",
            minimum_reclaim: "memory.available=5",
            ..EvictionOptions::default()
        };
        let samples = [(0, 12), (1, 9), (2, 14), (3, 15), (4, 12)];
        assert_eq!(simulate(options, &samples), [vec![], vec![(10, true)], vec![(10, true)], vec![], vec![]]);
    }

    #[test]
    fn only_soft_evictions_get_a_termination_grace_period() {
        let options = EvictionOptions {
            hard: "memory.available<10",
            soft: "memory.available<10%",
            soft_grace_period: "memory.available=0s",
            max_pod_grace_period: Some(Duration::from_secs(30)),
            ..EvictionOptions::default()
        };
        let observations = BTreeMap::from([(Signal::Memory, Observation { all: 1000, left: 5 })]);
        let found =
            Shortages::default().observe(&EvictionPolicy::read(&options).unwrap(), &observations, UnixMillis(0));
        assert_eq!(found.iter().map(|shortage| shortage.grace.as_secs()).collect::<Vec<_>>(), [0, 30]);
    }
}
