//! Parses and cross-checks the `--eviction-*` flags, which are the same as the kubelet's.

use std::collections::BTreeMap;
use std::time::Duration;

use super::thresholds::{
    Observation, Signal, ThresholdError, ThresholdValue, parse_amounts, parse_durations, parse_thresholds,
};

/// The raw flag values.
#[derive(Clone, Copy, Debug, Default)]
pub struct EvictionOptions<'a> {
    /// Hard thresholds, which trigger eviction immediately. Omitted signals use their defaults.
    pub hard: &'a str,
    /// Soft thresholds, which trigger eviction after a grace period.
    pub soft: &'a str,
    /// The grace period of each soft threshold.
    pub soft_grace_period: &'a str,
    /// How much to reclaim beyond the threshold once eviction has started.
    pub minimum_reclaim: &'a str,
    /// The termination grace period for pods evicted by a soft threshold; zero if unset.
    pub max_pod_grace_period: Option<Duration>,
    /// How long pressure conditions outlast a shortage; five minutes if unset.
    pub pressure_transition_period: Option<Duration>,
}

/// Invalid or contradictory eviction flags.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EvictionOptionsError {
    /// A flag cannot be parsed.
    #[error("--{0}")]
    Unreadable(&'static str, #[source] ThresholdError),
    #[error("--eviction-soft has a threshold for {0}, but --eviction-soft-grace-period has no grace period for it")]
    NoGrace(&'static str),
    #[error("--eviction-soft-grace-period has a grace period for {0}, for which --eviction-soft has no threshold")]
    NoThreshold(&'static str),
    /// The soft threshold would never take effect.
    #[error(
        "--eviction-soft: the threshold for {0} must be higher than the one set by --eviction-hard or its \
         default"
    )]
    BelowHard(&'static str),
    /// The grace period would never take effect.
    #[error("--eviction-max-pod-grace-period applies only to soft evictions, but --eviction-soft is not set")]
    NoSoft,
}

/// The minimum amount of a resource that must remain available.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Threshold {
    pub(super) signal: Signal,
    pub(super) minimum: ThresholdValue,
    /// How much to reclaim beyond the minimum once eviction has started.
    pub(super) reclaim: ThresholdValue,
    /// The grace period of a soft threshold; `None` for a hard one.
    pub(super) grace_period: Option<Duration>,
}

/// The eviction policy of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EvictionPolicy {
    /// In the order in which resources are reclaimed.
    pub(super) thresholds: Vec<Threshold>,
    /// The termination grace period for pods evicted by a soft threshold.
    pub pod_grace: Duration,
    /// How long pressure conditions outlast a shortage.
    pub transition: Duration,
}

impl Default for EvictionPolicy {
    fn default() -> EvictionPolicy {
        EvictionPolicy::read(&EvictionOptions::default()).expect("the default options are valid")
    }
}

impl EvictionPolicy {
    /// Parses and validates the flags.
    pub fn read(options: &EvictionOptions<'_>) -> Result<EvictionPolicy, EvictionOptionsError> {
        let invalid = |flag: &'static str| move |error| EvictionOptionsError::Unreadable(flag, error);
        let mut hard = defaults();
        hard.extend(parse_thresholds(options.hard).map_err(invalid("eviction-hard"))?);
        let soft = parse_thresholds(options.soft).map_err(invalid("eviction-soft"))?;
        let grace_period = parse_durations(options.soft_grace_period).map_err(invalid("eviction-soft-grace-period"))?;
        let reclaim = parse_amounts(options.minimum_reclaim).map_err(invalid("eviction-minimum-reclaim"))?;
        check(&hard, &soft, &grace_period)?;
        if soft.is_empty() && options.max_pod_grace_period.is_some() {
            return Err(EvictionOptionsError::NoSoft);
        }

        let threshold = |signal: Signal, minimum: ThresholdValue, grace_period: Option<Duration>| {
            let reclaim = reclaim.get(&signal).copied().unwrap_or(ThresholdValue::Amount(0));
            Threshold { signal, minimum, reclaim, grace_period }
        };
        let soft = soft.iter().map(|(signal, minimum)| threshold(*signal, *minimum, grace_period.get(signal).copied()));
        let hard = hard.iter().map(|(signal, minimum)| threshold(*signal, *minimum, None));
        let mut thresholds: Vec<Threshold> = hard.chain(soft).collect();
        // The kernel OOM-kills pods that reach their combined limit, however much memory the node has left.
        let memory_threshold = thresholds.iter().find(|threshold| threshold.signal == Signal::Memory).copied();
        thresholds.extend(memory_threshold.map(|memory| Threshold { signal: Signal::PodMemory, ..memory }));
        thresholds.sort_by_key(|threshold| (threshold.signal, threshold.grace_period));
        Ok(EvictionPolicy {
            thresholds,
            pod_grace: options.max_pod_grace_period.unwrap_or_default(),
            transition: options.pressure_transition_period.unwrap_or(DEFAULT_TRANSITION_PERIOD),
        })
    }

    /// Returns how many of `capacity` bytes the hard threshold reserves. They must not be allocatable, because pods
    /// would be evicted for using them.
    pub fn reserved(&self, signal: Signal, capacity: i64) -> i64 {
        let is_hard = |threshold: &&Threshold| threshold.signal == signal && threshold.grace_period.is_none();
        let capacity = u64::try_from(capacity).unwrap_or_default();
        let reserved = self
            .thresholds
            .iter()
            .find(is_hard)
            .map(|hard| hard.minimum.resolve(Observation { all: capacity, left: capacity }));
        i64::try_from(reserved.unwrap_or_default()).unwrap_or(i64::MAX)
    }
}

/// Same as the kubelet's default.
const DEFAULT_TRANSITION_PERIOD: Duration = Duration::from_secs(300);

fn defaults() -> BTreeMap<Signal, ThresholdValue> {
    BTreeMap::from([
        (Signal::Memory, ThresholdValue::Amount(100 << 20)),
        (Signal::Disk, ThresholdValue::Share(100_000)),
        (Signal::Inodes, ThresholdValue::Share(50_000)),
        (Signal::Processes, ThresholdValue::Share(100_000)),
    ])
}

fn check(
    hard: &BTreeMap<Signal, ThresholdValue>,
    soft: &BTreeMap<Signal, ThresholdValue>,
    grace_period: &BTreeMap<Signal, Duration>,
) -> Result<(), EvictionOptionsError> {
    if let Some(signal) = soft.keys().find(|signal| !grace_period.contains_key(*signal)) {
        return Err(EvictionOptionsError::NoGrace(signal.name()));
    }
    if let Some(signal) = grace_period.keys().find(|signal| !soft.contains_key(*signal)) {
        return Err(EvictionOptionsError::NoThreshold(signal.name()));
    }
    // A quantity and a percentage cannot be compared without knowing the capacity.
    let is_lower = |(signal, minimum): &(&Signal, &ThresholdValue)| match (minimum, hard.get(*signal)) {
        (ThresholdValue::Amount(soft), Some(ThresholdValue::Amount(hard)))
        | (ThresholdValue::Share(soft), Some(ThresholdValue::Share(hard))) => soft <= hard,
        _ => false,
    };
    match soft.iter().find(is_lower) {
        Some((signal, _)) => Err(EvictionOptionsError::BelowHard(signal.name())),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(hard: &str, soft: &str, soft_grace_period: &str) -> Result<EvictionPolicy, EvictionOptionsError> {
        EvictionPolicy::read(&EvictionOptions { hard, soft, soft_grace_period, ..EvictionOptions::default() })
    }

    #[test]
    fn omitted_signals_keep_their_defaults() {
        let rules = read("memory.available<1Gi", "", "").unwrap();
        let minimums: Vec<(Signal, ThresholdValue)> =
            rules.thresholds.iter().map(|threshold| (threshold.signal, threshold.minimum)).collect();
        assert_eq!(
            minimums,
            [
                (Signal::Memory, ThresholdValue::Amount(1 << 30)),
                (Signal::PodMemory, ThresholdValue::Amount(1 << 30)),
                (Signal::Disk, ThresholdValue::Share(100_000)),
                (Signal::Inodes, ThresholdValue::Share(50_000)),
                (Signal::Processes, ThresholdValue::Share(100_000)),
            ]
        );
        assert_eq!((rules.pod_grace, rules.transition), (Duration::ZERO, Duration::from_secs(300)));
    }

    #[test]
    fn hard_thresholds_are_reserved_from_allocatable() {
        let rules = read("memory.available<10", "memory.available<50", "memory.available=1m").unwrap();
        assert_eq!([Signal::Memory, Signal::Disk].map(|signal| rules.reserved(signal, 1000)), [10, 100]);
    }

    #[test]
    fn contradictory_flags_are_rejected() {
        let problem = |hard, soft, grace| read(hard, soft, grace).unwrap_err().to_string();
        assert!(problem("", "memory.available<1Gi", "").contains("--eviction-soft-grace-period has no grace period"));
        assert!(problem("", "", "pid.available=1m").contains("pid.available, for which --eviction-soft has no"));
        assert!(problem("", "memory.available<100Mi", "memory.available=1m").contains("by --eviction-hard"));
        assert!(problem("nodefs.available<30%", "nodefs.available<20%", "nodefs.available=1m").contains("nodefs"));
        assert!(read("", "memory.available<10%", "memory.available=1m30s").is_ok());
        let grace =
            EvictionOptions { max_pod_grace_period: Some(Duration::from_secs(30)), ..EvictionOptions::default() };
        assert_eq!(EvictionPolicy::read(&grace), Err(EvictionOptionsError::NoSoft));
    }

    #[test]
    fn parse_error_names_the_flag() {
        let check = |options: EvictionOptions<'_>, flag: &str| {
            assert!(
                matches!(EvictionPolicy::read(&options), Err(EvictionOptionsError::Unreadable(named, _)) if named == flag),
                "{flag}"
            );
        };
        check(EvictionOptions { hard: "cpu.available<1", ..EvictionOptions::default() }, "eviction-hard");
        check(EvictionOptions { soft: "memory.available=1", ..EvictionOptions::default() }, "eviction-soft");
        check(
            EvictionOptions { soft_grace_period: "memory.available=soon", ..EvictionOptions::default() },
            "eviction-soft-grace-period",
        );
        check(
            EvictionOptions { minimum_reclaim: "imagefs.available=2Gi", ..EvictionOptions::default() },
            "eviction-minimum-reclaim",
        );
    }
}
