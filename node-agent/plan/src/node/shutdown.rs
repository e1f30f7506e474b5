//! Graceful node shutdown, as in the kubelet.
//!
//! All pods stop receiving traffic immediately. They are then terminated in groups by priority, lowest first, and each
//! group has its own period. A pod gets its own grace period, capped by that of its group. With configured periods,
//! pods end up Failed; by default their containers are stopped, and restarted after boot (`pod/reboot.rs`).

use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

use k8s_openapi::api::core::v1::PodSpec;
use xebec_model::cel::parse_duration;

use crate::resources::eviction::rank::CRITICAL_PRIORITY;

/// The cap on a pod's grace period if no periods are configured. It stays well below 30 minutes, after which systemd
/// forces the reboot.
const DEFAULT_PERIOD: Duration = Duration::from_secs(600);
/// The default cap for critical pods, which are terminated after the others.
const DEFAULT_CRITICAL_PERIOD: Duration = Duration::from_secs(60);

/// Shutdown periods by pod priority. Each applies from its priority up to the next entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShutdownPeriods(BTreeMap<i32, Duration>);

/// The error for invalid shutdown periods.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected distinct priorities with durations, such as 0=60s,100000=10s")]
pub struct ParseShutdownPeriodsError;

/// Pods that are terminated together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShutdownGroup {
    /// The pods' UIDs.
    pub pods: Vec<String>,
    pub period: Duration,
}

impl ShutdownPeriods {
    /// `total` is the total period, of which `critical` is reserved for critical pods.
    pub fn new(total: Duration, critical: Duration) -> ShutdownPeriods {
        ShutdownPeriods([(0, total.saturating_sub(critical)), (CRITICAL_PRIORITY, critical)].into())
    }

    /// Returns the default periods if none are configured, or `None` if any are, even with a zero duration.
    pub fn fallback(&self) -> Option<ShutdownPeriods> {
        let total = DEFAULT_PERIOD + DEFAULT_CRITICAL_PERIOD;
        self.0.is_empty().then(|| ShutdownPeriods::new(total, DEFAULT_CRITICAL_PERIOD))
    }

    /// Returns the sum of all periods.
    pub fn total(&self) -> Duration {
        self.0.values().sum()
    }

    /// Returns the maximum number of groups.
    pub fn count(&self) -> u32 {
        u32::try_from(self.0.len()).unwrap_or(u32::MAX)
    }

    /// Groups a node's pods in termination order. Pods below the lowest priority join the first group.
    pub fn groups<'a>(&self, pods: impl Iterator<Item = (String, &'a PodSpec)>) -> Vec<ShutdownGroup> {
        let mut groups: BTreeMap<i32, Vec<String>> = BTreeMap::new();
        for (uid, spec) in pods {
            let entry = self.0.range(..=spec.priority.unwrap_or(0)).next_back().or_else(|| self.0.first_key_value());
            if let Some((priority, _)) = entry {
                groups.entry(*priority).or_default().push(uid);
            }
        }
        groups.into_iter().map(|(priority, pods)| ShutdownGroup { pods, period: self.0[&priority] }).collect()
    }
}

impl FromStr for ShutdownPeriods {
    type Err = ParseShutdownPeriodsError;

    fn from_str(text: &str) -> Result<ShutdownPeriods, ParseShutdownPeriodsError> {
        let period = |part: &str| {
            let (priority, time) = part.split_once('=')?;
            Some((priority.trim().parse().ok()?, Duration::try_from(parse_duration(time.trim())?).ok()?))
        };
        let parsed_periods: Option<Vec<(i32, Duration)>> = text.split(',').map(period).collect();
        let parsed_periods = parsed_periods.ok_or(ParseShutdownPeriodsError)?;
        let periods: BTreeMap<i32, Duration> = parsed_periods.iter().copied().collect();
        // A repeated priority is an error.
        if periods.len() == parsed_periods.len() {
            Ok(ShutdownPeriods(periods))
        } else {
            Err(ParseShutdownPeriodsError)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn groups(periods: &ShutdownPeriods, pods: &[(&str, Option<i32>)]) -> Vec<(String, u64)> {
        let spec = |priority| PodSpec { priority, ..PodSpec::default() };
        let specs: Vec<(&str, PodSpec)> = pods.iter().map(|(uid, priority)| (*uid, spec(*priority))).collect();
        let groups = periods.groups(specs.iter().map(|(uid, spec)| ((*uid).to_owned(), spec)));
        groups.into_iter().map(|group| (group.pods.join(" "), group.period.as_secs())).collect()
    }

    #[test]
    fn critical_pods_terminate_last_with_their_own_period() {
        let periods = ShutdownPeriods::new(Duration::from_secs(30), Duration::from_secs(10));
        let pods = [("dns", Some(2_000_000_000)), ("shop", None), ("batch", Some(-5))];
        assert_eq!(groups(&periods, &pods), [("shop batch".to_owned(), 20), ("dns".to_owned(), 10)]);
        assert_eq!(periods.total().as_secs(), 30);
    }

    #[test]
    fn pods_are_grouped_by_configured_priority() {
        let periods: ShutdownPeriods = "100000=10s, 1000=2m,10=0s".parse().unwrap();
        let pods = [("a", Some(100_000)), ("b", Some(99_999)), ("c", Some(1000)), ("d", None), ("e", Some(i32::MAX))];
        let expect = [("d".to_owned(), 0), ("b c".to_owned(), 120), ("a e".to_owned(), 10)];
        assert_eq!(groups(&periods, &pods), expect);
        assert_eq!(groups(&periods, &pods[..1]), [("a".to_owned(), 10)], "groups without pods are skipped");
        assert_eq!((periods.total().as_secs(), periods.count()), (130, 3));
    }

    #[test]
    fn invalid_periods_are_rejected() {
        for text in ["", "10s", "0=60", "high=10s", "0=-1s", "0=1s,0=2s", "0=1s,"] {
            assert_eq!(text.parse::<ShutdownPeriods>(), Err(ParseShutdownPeriodsError), "{text}");
        }
    }
}
