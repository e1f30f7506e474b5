//! Reports drift: changes that another process has made to the mounts and cgroups that the agent set up.

use std::collections::BTreeSet;
use std::fmt::Display;

/// An event lists at most this many findings and only counts the rest.
const MAX_LISTED: usize = 6;

/// One difference between the host and what the agent set up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Drift {
    /// What was found, such as `pids.max of /xebec was max instead of 900`.
    pub(crate) found: String,
    /// Why it could not be restored; `None` if it was.
    pub(crate) failure: Option<String>,
}

impl Drift {
    pub(crate) fn new(found: String, repair: Result<(), impl Display>) -> Drift {
        Drift { found, failure: repair.err().map(|error| error.to_string()) }
    }
}

/// Turns the findings of successive checks into Warning events. A failure is reported once for as long as it lasts.
pub(crate) struct DriftReport {
    restored_reason: &'static str,
    failed_reason: &'static str,
    failing: BTreeSet<String>,
}

impl DriftReport {
    pub(crate) fn for_mounts() -> DriftReport {
        DriftReport { restored_reason: "MountRestored", failed_reason: "FailedMountRestore", failing: BTreeSet::new() }
    }

    pub(crate) fn for_cgroups() -> DriftReport {
        DriftReport {
            restored_reason: "CgroupRestored",
            failed_reason: "FailedCgroupRestore",
            failing: BTreeSet::new(),
        }
    }

    /// Returns the reason and message of each event for one check.
    pub(crate) fn events(&mut self, drifts: Vec<Drift>) -> Vec<(&'static str, String)> {
        let before = std::mem::take(&mut self.failing);
        let (mut restored, mut failed) = (Vec::new(), Vec::new());
        for Drift { found, failure } in drifts {
            match failure {
                None => restored.push(found),
                Some(reason) => {
                    failed.extend((!before.contains(&found)).then(|| format!("{found} ({reason})")));
                    self.failing.insert(found);
                }
            }
        }
        let restored = format_findings(&restored)
            .map(|summary| (self.restored_reason, format!("Restored after a change on the node: {summary}")));
        let failed = format_findings(&failed)
            .map(|summary| (self.failed_reason, format!("Cannot restore after a change on the node: {summary}")));
        restored.into_iter().chain(failed).collect()
    }
}

/// Decides when failed repairs of the node's own state make it NotReady.
#[derive(Default)]
pub(crate) struct PersistentFailure {
    /// Whether the state was ever correct. A host on which it could never be set has not regressed, and is left to the
    /// host check.
    was_ever_correct: bool,
    has_failed: bool,
}

impl PersistentFailure {
    /// Records the findings of one check. Returns its failure, if the previous check also failed.
    pub(crate) fn record(&mut self, drifts: &[Drift]) -> Option<String> {
        let failure = drifts.iter().find_map(|drift| Some(format!("{} ({})", drift.found, drift.failure.as_ref()?)));
        self.was_ever_correct |= failure.is_none();
        let has_failed_before = std::mem::replace(&mut self.has_failed, failure.is_some());
        failure.filter(|_| self.was_ever_correct && has_failed_before)
    }
}

fn format_findings(findings: &[String]) -> Option<String> {
    let (listed, omitted) = findings.split_at(findings.len().min(MAX_LISTED));
    let omitted = if omitted.is_empty() { String::new() } else { format!("; and {} more", omitted.len()) };
    (!listed.is_empty()).then(|| listed.join("; ") + &omitted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_is_persistent_from_the_second_check_if_the_state_was_ever_correct() {
        let (mut state, failed) = (PersistentFailure::default(), [Drift::new("a".into(), Err("busy"))]);
        let checks: [&[Drift]; 6] = [&failed, &failed, &[], &failed, &failed, &[]];
        assert_eq!(checks.map(|drifts| state.record(drifts)), [None, None, None, None, Some("a (busy)".into()), None]);
    }

    #[test]
    fn every_repair_is_reported_and_a_persistent_failure_only_once() {
        let mut report = DriftReport::for_mounts();
        let mut reasons = |drifts: &[Drift]| -> Vec<&str> {
            report.events(drifts.to_vec()).into_iter().map(|(reason, _)| reason).collect()
        };
        let both = [Drift::new("a".into(), Ok::<(), &str>(())), Drift::new("b".into(), Err("busy"))];
        assert_eq!(reasons(&both), ["MountRestored", "FailedMountRestore"]);
        assert_eq!(reasons(&both), ["MountRestored"]);
        assert_eq!(reasons(&[]), [""; 0]);
        assert_eq!(reasons(&both[1..]), ["FailedMountRestore"]);
    }
}
