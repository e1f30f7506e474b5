//! The node's pressure conditions. They are set before any pod is evicted and stay set for a while after the shortage
//! ends, so that pods are not scheduled straight back.

use std::collections::BTreeMap;
use std::time::Duration;

use super::thresholds::Signal;
use crate::unix_millis::UnixMillis;

/// Time for a pressure condition to reach the control plane, after which no new pods are scheduled to the node.
pub const PROPAGATION_DELAY: Duration = Duration::from_secs(2);

/// For each signal under pressure, when its condition was set and when the shortage was last observed.
#[derive(Clone, Debug, Default)]
pub struct PressureConditions(BTreeMap<Signal, (UnixMillis, UnixMillis)>);

impl PressureConditions {
    /// Records the signals that are currently short. Others remain under pressure for `transition` after they were last
    /// short.
    pub fn observe(&mut self, low_signals: &[Signal], transition: Duration, now: UnixMillis) {
        for signal in low_signals {
            self.0.entry(*signal).or_insert((now, now)).1 = now;
        }
        self.0.retain(|signal, (_, last)| low_signals.contains(signal) || now < last.after(transition));
    }

    /// Whether the condition has been set for long enough that an evicted pod will not be scheduled back.
    pub fn has_propagated(&self, signal: Signal, now: UnixMillis) -> bool {
        self.0.get(&signal).is_some_and(|(since, _)| since.after(PROPAGATION_DELAY) <= now)
    }

    /// Whether any of these signals is under pressure.
    pub fn any_of(&self, signals: &[Signal]) -> bool {
        signals.iter().any(|signal| self.0.contains_key(signal))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRANSITION: Duration = Duration::from_secs(300);

    #[test]
    fn condition_outlasts_the_shortage_by_the_transition_period() {
        let mut pressures = PressureConditions::default();
        pressures.observe(&[Signal::Disk], TRANSITION, UnixMillis(0));
        pressures.observe(&[], TRANSITION, UnixMillis(299_999));
        assert!(pressures.any_of(&[Signal::Inodes, Signal::Disk]));
        assert!(!pressures.any_of(&[Signal::Memory]));
        pressures.observe(&[], TRANSITION, UnixMillis(300_000));
        assert!(!pressures.any_of(&[Signal::Disk]));
        for millis in [400_000, 402_000] {
            pressures.observe(&[Signal::Disk], Duration::ZERO, UnixMillis(millis));
        }
        assert!(
            pressures.has_propagated(Signal::Disk, UnixMillis(402_000)),
            "the condition stays set while the shortage lasts"
        );
        pressures.observe(&[], Duration::ZERO, UnixMillis(402_001));
        assert!(!pressures.any_of(&[Signal::Disk]));
    }

    #[test]
    fn condition_propagates_before_eviction_starts() {
        let mut pressures = PressureConditions::default();
        let propagated =
            |pressures: &PressureConditions, millis: i64| pressures.has_propagated(Signal::Memory, UnixMillis(millis));
        assert!(!propagated(&pressures, 0));
        for millis in [5000, 6000] {
            pressures.observe(&[Signal::Memory], TRANSITION, UnixMillis(millis));
            assert!(!propagated(&pressures, millis));
        }
        pressures.observe(&[Signal::Memory], TRANSITION, UnixMillis(7000));
        assert!(propagated(&pressures, 7000));
        pressures.observe(&[], TRANSITION, UnixMillis(8000));
        pressures.observe(&[Signal::Memory], TRANSITION, UnixMillis(60_000));
        assert!(propagated(&pressures, 60_000), "the condition was set the whole time");
    }
}
