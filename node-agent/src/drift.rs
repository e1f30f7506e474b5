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

fn listed(findings: &[String]) -> Option<String> {
    let (shown, more) = findings.split_at(findings.len().min(MAX_LISTED));
    let more = if more.is_empty() { String::new() } else { format!("; and {} more", more.len()) };
    (!shown.is_empty()).then(|| shown.join("; ") + &more)
}

#[cfg(test)]
mod tests {
    use super::*;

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
