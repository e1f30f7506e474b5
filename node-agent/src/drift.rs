//! What another program has changed of the mounts and cgroups that the agent set up, and how that is reported.

use std::collections::BTreeSet;
use std::fmt::Display;

/// More findings than this are counted in an event, not listed.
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
    pub(crate) fn of_mounts() -> DriftReport {
        DriftReport { restored_reason: "MountRestored", failed_reason: "FailedMountRestore", failing: BTreeSet::new() }
    }

    pub(crate) fn of_cgroups() -> DriftReport {
        DriftReport {
            restored_reason: "CgroupRestored",
            failed_reason: "FailedCgroupRestore",
            failing: BTreeSet::new(),
        }
    }

    /// Reasons and messages of the events for one check.
    pub(crate) fn events(&mut self, drifts: Vec<Drift>) -> Vec<(&'static str, String)> {
        let before = std::mem::take(&mut self.failing);
        let (mut restored, mut failed) = (Vec::new(), Vec::new());
        for Drift { found, failure } in drifts {
            match failure {
                None => restored.push(found),
                Some(why) => {
                    failed.extend((!before.contains(&found)).then(|| format!("{found} ({why})")));
                    self.failing.insert(found);
                }
            }
        }
        let restored =
            listed(&restored).map(|all| (self.restored_reason, format!("Restored after a change on the node: {all}")));
        let failed = listed(&failed)
            .map(|all| (self.failed_reason, format!("Cannot restore after a change on the node: {all}")));
        restored.into_iter().chain(failed).collect()
    }
}

/// Decides when failed repairs of the node's own state make it NotReady.
#[derive(Default)]
pub(crate) struct LastingFailure {
    /// A host on which the state could never be set has lost nothing, and the host check judges it.
    has_held: bool,
    has_failed: bool,
}

impl LastingFailure {
    /// Takes the findings of one check. Returns what has failed in it, if the check before failed too.
    pub(crate) fn note(&mut self, drifts: &[Drift]) -> Option<String> {
        let failure = drifts.iter().find_map(|drift| Some(format!("{} ({})", drift.found, drift.failure.as_ref()?)));
        self.has_held |= failure.is_none();
        let has_failed_before = std::mem::replace(&mut self.has_failed, failure.is_some());
        failure.filter(|_| self.has_held && has_failed_before)
    }
}

fn listed(findings: &[String]) -> Option<String> {
    let (shown, more) = findings.split_at(findings.len().min(MAX_LISTED));
    let more = if more.is_empty() { String::new() } else { format!("; and {} more", more.len()) };
    (!shown.is_empty()).then(|| shown.join("; ") + &more)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_lasts_from_its_second_check_and_only_for_state_that_once_held() {
        let (mut state, failed) = (LastingFailure::default(), [Drift::new("a".into(), Err("busy"))]);
        let checks: [&[Drift]; 6] = [&failed, &failed, &[], &failed, &failed, &[]];
        assert_eq!(checks.map(|drifts| state.note(drifts)), [None, None, None, None, Some("a (busy)".into()), None]);
    }

    #[test]
    fn every_repair_is_reported_and_a_lasting_failure_once() {
        let mut report = DriftReport::of_mounts();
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
