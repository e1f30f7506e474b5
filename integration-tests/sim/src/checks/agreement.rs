//! All members apply the same changes at the same revision, and revisions are consecutive between restarts.

use std::collections::BTreeMap;

use super::reference::Reference;
use crate::record::Record;

pub(super) fn check(record: &Record, reference: &Reference) -> Vec<String> {
    let mut problems = Vec::new();
    let mut last = BTreeMap::new();
    for applied in &record.observed {
        let (member, incarnation) = (applied.member, applied.incarnation);
        let Some(revision) = applied.events.first().map(|event| event.revision) else {
            if last.insert((member, incarnation), applied.revision).is_some_and(|before| before > applied.revision) {
                problems.push(format!(
                    "member {member} installed a state older than its own, at revision {}",
                    applied.revision
                ));
            }
            continue;
        };
        let before = last.insert((member, incarnation), revision);
        if before.is_some_and(|before| before + 1 != revision) {
            problems.push(format!("member {member} applied revision {revision} after {}", before.unwrap_or_default()));
        }
        if reference.revisions.get(&revision) != Some(&applied.events) {
            problems
                .push(format!("member {member} applied different changes at revision {revision} than another member"));
        }
    }
    problems.extend(revision_gaps(reference));
    problems
}

fn revision_gaps(reference: &Reference) -> Vec<String> {
    let revisions: Vec<_> = reference.revisions.keys().copied().collect();
    let gaps = revisions.windows(2).filter(|pair| pair[0] + 1 != pair[1]);
    gaps.map(|pair| format!("no member applied the revisions between {} and {}", pair[0], pair[1])).collect()
}
