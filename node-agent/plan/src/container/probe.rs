//! Startup, readiness and liveness probes: when each is due, and how results are aggregated.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Container, Probe};
use serde::{Deserialize, Serialize};

use crate::unix_millis::UnixMillis;

/// The kind of a probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ProbeKind {
    /// The other probes do not run until this one succeeds. If it fails, the container is stopped.
    Startup,
    /// Determines whether the container receives traffic.
    Readiness,
    /// If this one fails, the container is stopped.
    Liveness,
}

/// All kinds, in the order in which they are planned.
pub const KINDS: [ProbeKind; 3] = [ProbeKind::Startup, ProbeKind::Readiness, ProbeKind::Liveness];

impl ProbeKind {
    /// Returns the container's probe of this kind.
    pub fn of(self, container: &Container) -> Option<&Probe> {
        match self {
            ProbeKind::Startup => container.startup_probe.as_ref(),
            ProbeKind::Readiness => container.readiness_probe.as_ref(),
            ProbeKind::Liveness => container.liveness_probe.as_ref(),
        }
    }

    /// Returns the name used in events.
    pub fn as_str(self) -> &'static str {
        match self {
            ProbeKind::Startup => "Startup",
            ProbeKind::Readiness => "Readiness",
            ProbeKind::Liveness => "Liveness",
        }
    }
}

/// The aggregated result of a probe.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProbeVerdict {
    /// Neither threshold has been reached yet.
    #[default]
    Unknown,
    /// The success threshold was reached most recently.
    Healthy,
    /// The failure threshold was reached most recently.
    Unhealthy,
}

/// The state of one probe since its container started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeRun {
    /// The aggregated result of the probe.
    pub verdict: ProbeVerdict,
    /// The last result and how many times in a row it occurred.
    pub streak: (bool, u32),
    /// When the last attempt started.
    pub last: Option<UnixMillis>,
    /// Whether an attempt is in progress.
    pub in_flight: bool,
}

impl ProbeRun {
    /// Returns when the next attempt is due.
    pub fn due(&self, probe: &Probe, started_at: UnixMillis) -> UnixMillis {
        match self.last {
            None => started_at.after(seconds(probe.initial_delay_seconds, 0)),
            Some(last) => last.after(seconds(probe.period_seconds, 10).max(Duration::from_secs(1))),
        }
    }

    /// Records the start of an attempt.
    pub fn start(&mut self, now: UnixMillis) {
        self.last = Some(now);
        self.in_flight = true;
    }

    /// Records the result of an attempt.
    pub fn finish(&mut self, probe: &Probe, success: bool) {
        self.in_flight = false;
        self.streak = if self.streak.0 == success { (success, self.streak.1.saturating_add(1)) } else { (success, 1) };
        let (threshold, verdict) = match success {
            true => (probe.success_threshold.unwrap_or(1), ProbeVerdict::Healthy),
            false => (probe.failure_threshold.unwrap_or(3), ProbeVerdict::Unhealthy),
        };
        if i64::from(self.streak.1) >= i64::from(threshold.max(1)) {
            self.verdict = verdict;
        }
    }
}

/// Returns the timeout of one attempt.
pub fn timeout(probe: &Probe) -> Duration {
    seconds(probe.timeout_seconds, 1).max(Duration::from_secs(1))
}

fn seconds(value: Option<i32>, default: u64) -> Duration {
    Duration::from_secs(value.map_or(default, |value| u64::try_from(value).unwrap_or(0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdicts(probe: &Probe, results: &[bool]) -> Vec<ProbeVerdict> {
        let mut run = ProbeRun::default();
        results
            .iter()
            .map(|result| {
                run.finish(probe, *result);
                run.verdict
            })
            .collect()
    }

    #[test]
    fn thresholds_count_consecutive_results() {
        use ProbeVerdict::{Healthy, Unhealthy, Unknown};
        let probe = Probe { success_threshold: Some(2), failure_threshold: Some(3), ..Probe::default() };
        assert_eq!(
            verdicts(&probe, &[true, true, false, false, true, false, false, false, true, true]),
            [Unknown, Healthy, Healthy, Healthy, Healthy, Healthy, Healthy, Unhealthy, Unhealthy, Healthy]
        );
    }

    #[test]
    fn first_attempt_waits_for_the_initial_delay_then_for_the_period() {
        let probe = Probe { initial_delay_seconds: Some(5), period_seconds: Some(3), ..Probe::default() };
        let mut run = ProbeRun::default();
        assert_eq!(run.due(&probe, UnixMillis(1000)), UnixMillis(6000));
        run.start(UnixMillis(6000));
        assert_eq!(run.due(&probe, UnixMillis(1000)), UnixMillis(9000));
    }
}
