//! How a node's pods end when its machine shuts down, as kubelet has it.
//!
//! At once nothing is sent to them any more. Then they end by their priority, the lowest first, and each group has a time of its own. A pod
//! has its own grace period, but no longer than that. With configured periods pods end as Failed; by default they are only suspended
//! (`pod/reboot.rs`).

use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

use k8s_openapi::api::core::v1::PodSpec;
use serde::{Deserialize, Serialize};
use xebec_api::cel::parse_duration;

use crate::eviction::rank::CRITICAL;
use crate::moment::Moment;

/// Without configured periods, a pod has its own grace period up to this. systemd forces a reboot that takes half an hour.
const DEFAULT_PERIOD: Duration = Duration::from_secs(600);
/// The same for critical pods, which end after the others.
const DEFAULT_CRITICAL_PERIOD: Duration = Duration::from_secs(60);

/// How far a pod is in the shutdown of its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Leaving {
    /// Nobody is to send to it any more.
    Begun,
    /// It ends, and is killed at that moment.
    Due(Moment),
    /// It came when the node was shutting down already.
    Refused,
}

impl Leaving {
    /// What users are told of a pod that has ended for it: a word and a sentence.
    pub fn reason(self) -> Option<(&'static str, &'static str)> {
        match self {
            Leaving::Begun => None,
            Leaving::Due(_) => Some(("Terminated", "Pod was terminated in response to imminent node shutdown.")),
            Leaving::Refused => Some(("NodeShutdown", "Pod was rejected as the node is shutting down.")),
        }
    }
}

/// How long pods have to end, by their priority: each time is for those of this priority and above, up to the next.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShutdownPeriods(BTreeMap<i32, Duration>);

/// A text that gives no such times.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("priorities and times are written like 0=60s,100000=10s")]
pub struct NotPeriods;

/// Pods that end together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShutdownGroup {
    /// Their uids.
    pub pods: Vec<String>,
    /// For how long.
    pub period: Duration,
}

impl ShutdownPeriods {
    /// `whole` is for all pods, and `critical` of it for those that the cluster cannot do without.
    pub fn new(whole: Duration, critical: Duration) -> ShutdownPeriods {
        ShutdownPeriods([(0, whole.saturating_sub(critical)), (CRITICAL, critical)].into())
    }

    /// The periods of a node whose operator has configured none; `None` if there are some, even of zero.
    pub fn fallback(&self) -> Option<ShutdownPeriods> {
        let whole = DEFAULT_PERIOD + DEFAULT_CRITICAL_PERIOD;
        self.0.is_empty().then(|| ShutdownPeriods::new(whole, DEFAULT_CRITICAL_PERIOD))
    }

    /// All of them together.
    pub fn whole(&self) -> Duration {
        self.0.values().sum()
    }

    /// How many groups of pods there may be.
    pub fn count(&self) -> u32 {
        u32::try_from(self.0.len()).unwrap_or(u32::MAX)
    }

    /// The pods of a node in the order in which they end. Those below the lowest priority end with the first.
    pub fn groups<'a>(&self, pods: impl Iterator<Item = (String, &'a PodSpec)>) -> Vec<ShutdownGroup> {
        let mut groups: BTreeMap<i32, Vec<String>> = BTreeMap::new();
        for (uid, spec) in pods {
            let own = self.0.range(..=spec.priority.unwrap_or(0)).next_back().or_else(|| self.0.first_key_value());
            if let Some((priority, _)) = own {
                groups.entry(*priority).or_default().push(uid);
            }
        }
        groups.into_iter().map(|(priority, pods)| ShutdownGroup { pods, period: self.0[&priority] }).collect()
    }
}

impl FromStr for ShutdownPeriods {
    type Err = NotPeriods;

    fn from_str(text: &str) -> Result<ShutdownPeriods, NotPeriods> {
        let period = |part: &str| {
            let (priority, time) = part.split_once('=')?;
            Some((priority.trim().parse().ok()?, Duration::try_from(parse_duration(time.trim())?).ok()?))
        };
        let all: Option<Vec<(i32, Duration)>> = text.split(',').map(period).collect();
        let all = all.ok_or(NotPeriods)?;
        let periods: BTreeMap<i32, Duration> = all.iter().copied().collect();
        // Nobody means one priority twice.
        if periods.len() == all.len() { Ok(ShutdownPeriods(periods)) } else { Err(NotPeriods) }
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
    fn what_the_cluster_needs_ends_last_in_a_time_of_its_own() {
        let periods = ShutdownPeriods::new(Duration::from_secs(30), Duration::from_secs(10));
        let pods = [("dns", Some(2_000_000_000)), ("shop", None), ("batch", Some(-5))];
        assert_eq!(groups(&periods, &pods), [("shop batch".to_owned(), 20), ("dns".to_owned(), 10)]);
        assert_eq!(periods.whole().as_secs(), 30);
    }

    #[test]
    fn pods_end_by_as_many_priorities_as_there_are() {
        let periods: ShutdownPeriods = "100000=10s, 1000=2m,10=0s".parse().unwrap();
        let pods = [("a", Some(100_000)), ("b", Some(99_999)), ("c", Some(1000)), ("d", None), ("e", Some(i32::MAX))];
        let expect = [("d".to_owned(), 0), ("b c".to_owned(), 120), ("a e".to_owned(), 10)];
        assert_eq!(groups(&periods, &pods), expect);
        assert_eq!(groups(&periods, &pods[..1]), [("a".to_owned(), 10)], "where there is no pod, nobody waits");
        assert_eq!((periods.whole().as_secs(), periods.count()), (130, 3));
    }

    #[test]
    fn times_that_are_not_clear_are_refused() {
        for text in ["", "10s", "0=60", "high=10s", "0=-1s", "0=1s,0=2s", "0=1s,"] {
            assert_eq!(text.parse::<ShutdownPeriods>(), Err(NotPeriods), "{text}");
        }
    }
}
