//! Eviction signals and thresholds, in the syntax of the kubelet's flags.

use std::collections::BTreeMap;
use std::time::Duration;

use xebec_model::cel::parse_duration;
use xebec_model::quantity::Quantity;

/// An eviction signal: a resource that a node can run short of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Signal {
    /// The node's memory.
    Memory,
    /// The memory allocatable to all pods together.
    PodMemory,
    /// Bytes on the file system of the data directory.
    Disk,
    /// Inodes on that file system.
    Inodes,
    /// Process IDs.
    Processes,
}

impl Signal {
    /// The signals that flags may name.
    const CONFIGURABLE: [Signal; 4] = [Signal::Memory, Signal::Disk, Signal::Inodes, Signal::Processes];

    fn from_name(name: &str) -> Result<Signal, ThresholdError> {
        if name.starts_with("imagefs.") || name.starts_with("containerfs.") {
            return Err(ThresholdError::Images(name.to_owned()));
        }
        let signal = Signal::CONFIGURABLE.into_iter().find(|signal| signal.name() == name);
        signal.ok_or_else(|| ThresholdError::Signal(name.to_owned()))
    }

    /// Returns the name used in flags.
    pub fn name(self) -> &'static str {
        match self {
            Signal::Memory => "memory.available",
            Signal::PodMemory => "allocatableMemory.available",
            Signal::Disk => "nodefs.available",
            Signal::Inodes => "nodefs.inodesFree",
            Signal::Processes => "pid.available",
        }
    }

    /// Returns the resource name used in eviction messages.
    pub fn resource(self) -> &'static str {
        match self {
            Signal::Memory | Signal::PodMemory => "memory",
            Signal::Disk => "ephemeral-storage",
            Signal::Inodes => "inodes",
            Signal::Processes => "pids",
        }
    }
}

/// The minimum that must remain available.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ThresholdValue {
    /// An absolute amount.
    Amount(u64),
    /// A fraction of the capacity, in millionths.
    Share(u64),
}

/// The observed capacity and availability of a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Observation {
    /// The capacity.
    pub all: u64,
    /// The amount available.
    pub left: u64,
}

impl ThresholdValue {
    /// Returns the threshold in the units of `observation`.
    pub fn resolve(self, observation: Observation) -> u64 {
        match self {
            ThresholdValue::Amount(amount) => amount,
            ThresholdValue::Share(millionths) => {
                let minimum = u128::from(observation.all) * u128::from(millionths) / 1_000_000;
                u64::try_from(minimum).unwrap_or(u64::MAX)
            }
        }
    }
}

/// The error for an invalid threshold.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ThresholdError {
    #[error("\"{text}\" does not look like {example}")]
    Form {
        text: String,
        /// An example of the expected syntax.
        example: &'static str,
    },
    /// The signal is not supported.
    #[error(
        "\"{0}\" is not a supported signal; use memory.available, nodefs.available, nodefs.inodesFree or \
         pid.available"
    )]
    Signal(String),
    /// There is no separate image file system.
    #[error(
        "\"{0}\": images are stored on the file system of the data directory; use nodefs.available or \
         nodefs.inodesFree"
    )]
    Images(String),
}

/// Parses thresholds such as `memory.available<1Gi,nodefs.available<10%`.
pub(super) fn parse_thresholds(text: &str) -> Result<BTreeMap<Signal, ThresholdValue>, ThresholdError> {
    parse_list(text, '<', "memory.available<100Mi or nodefs.available<10%", parse_value)
}

/// Parses amounts such as `memory.available=500Mi`.
pub(super) fn parse_amounts(text: &str) -> Result<BTreeMap<Signal, ThresholdValue>, ThresholdError> {
    parse_list(text, '=', "memory.available=500Mi or nodefs.available=5%", parse_value)
}

/// Parses durations such as `memory.available=1m30s`.
pub(super) fn parse_durations(text: &str) -> Result<BTreeMap<Signal, Duration>, ThresholdError> {
    let time = |text: &str| Duration::try_from(parse_duration(text)?).ok();
    parse_list(text, '=', "memory.available=1m30s", time)
}

/// Parses a comma-separated list of signals and values.
fn parse_list<T>(
    text: &str,
    operator: char,
    example: &'static str,
    read: impl Fn(&str) -> Option<T>,
) -> Result<BTreeMap<Signal, T>, ThresholdError> {
    let parse_entry = |part: &str| -> Result<(Signal, T), ThresholdError> {
        let invalid = || ThresholdError::Form { text: part.to_owned(), example };
        let (name, value) = part.split_once(operator).ok_or_else(invalid)?;
        Ok((Signal::from_name(name.trim())?, read(value.trim()).ok_or_else(invalid)?))
    };
    text.split(',').map(str::trim).filter(|part| !part.is_empty()).map(parse_entry).collect()
}

fn parse_value(text: &str) -> Option<ThresholdValue> {
    let Some(percent) = text.strip_suffix('%') else {
        return u64::try_from(Quantity::parse(text).ok()?.value()).ok().map(ThresholdValue::Amount);
    };
    // A thousandth of a percent is ten millionths.
    let share = u64::try_from(Quantity::parse(percent).ok()?.milli_value()).ok()?.checked_mul(10)?;
    (share <= 1_000_000).then_some(ThresholdValue::Share(share))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_are_parsed_as_by_the_kubelet() {
        let read = parse_thresholds("memory.available<1Gi, nodefs.available<2.5%,").unwrap();
        assert_eq!(
            read,
            [(Signal::Memory, ThresholdValue::Amount(1 << 30)), (Signal::Disk, ThresholdValue::Share(25_000))].into()
        );
        assert_eq!(parse_thresholds(""), Ok(BTreeMap::new()));
        assert_eq!(parse_amounts("pid.available=7"), Ok([(Signal::Processes, ThresholdValue::Amount(7))].into()));
        assert_eq!(parse_durations("memory.available=1m30s"), Ok([(Signal::Memory, Duration::from_secs(90))].into()));
    }

    #[test]
    fn errors_quote_the_invalid_entry() {
        let problem = |text: &str| parse_thresholds(text).unwrap_err().to_string();
        assert!(problem("memory.available=1").starts_with("\"memory.available=1\" does not look like memory.avail"));
        assert!(problem("nodefs.available<lots").contains("<lots\""));
        assert!(problem("nodefs.available<101%").contains("101%"));
        assert!(problem("memory.available<-1").contains("-1"));
        assert!(problem("memory.free<1").starts_with("\"memory.free\" is not a supported signal"));
        assert!(problem("imagefs.available<15%").contains("nodefs.available"));
        for invalid in ["memory.available=soon", "memory.available=-1s", "memory.available<1s"] {
            assert!(parse_durations(invalid).unwrap_err().to_string().contains("1m30s"), "{invalid}");
        }
    }
}
