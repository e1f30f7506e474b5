//! Checks the invariants that must hold during an upgrade.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;

use super::load::LoadResults;
use super::writes::lost;
use crate::load::samples::{Sample, longest_gap};

/// The longest allowed gap between writes. Writers fail over to another master, so this is the longest time without a
/// leader, plus a margin for a busy machine.
const MAX_WRITE_GAP: Duration = Duration::from_secs(5);

/// Returns a description of each violated invariant, with evidence. `stored` holds each master's final objects, and
/// `containers` the running containers before and after.
pub(super) fn violations(
    results: &LoadResults,
    stored: &[Vec<Value>],
    containers: &[BTreeMap<String, String>; 2],
) -> Vec<String> {
    let lost = stored.iter().map(|objects| lost(&results.written, objects)).find(|lost| !lost.is_empty());
    let lost = lost.map(|lost| format!("acknowledged writes are lost: {}, the first {}", lost.len(), lost[0]));
    let [before, after] = containers;
    let changed = before.iter().find(|(name, identity)| after.get(*name) != Some(*identity));
    let restarted = changed.map(|(name, identity)| {
        format!(
            "a container was restarted: {name} was {identity}, is {}",
            after.get(name).map_or("gone", String::as_str)
        )
    });
    let gaps =
        results.watched.iter().enumerate().filter_map(|(index, watched)| Some((index, watched.gap(&results.written)?)));
    let gaps = gaps.map(|(index, gap)| format!("the watch through m{} has a gap: {gap}", index + 1));
    [lost, write_stall(results), request_failures(results), restarted].into_iter().flatten().chain(gaps).collect()
}

fn write_stall(results: &LoadResults) -> Option<String> {
    let longest = |samples: &[Sample]| {
        longest_gap(samples, &(Duration::ZERO..samples.last().map_or(Duration::ZERO, |last| last.at)))
    };
    let longest = results.written.iter().map(|written| longest(&written.samples)).max()?;
    (longest > MAX_WRITE_GAP).then(|| format!("writes stalled for {} ms", longest.as_millis()))
}

fn request_failures(results: &LoadResults) -> Option<String> {
    let requests = results.requests.iter().flatten();
    let total = requests.clone().count();
    let failures: Vec<_> = requests.filter_map(|request| Some((request.at, request.failure.as_ref()?))).collect();
    let (at, reason) = failures.iter().min()?;
    Some(format!("requests failed: {} of {total}, the first after {:.1} s: {reason}", failures.len(), at.as_secs_f64()))
}

#[cfg(test)]
mod tests {
    use super::super::watches::WatcherLog;
    use super::super::writes::WriterLog;
    use super::*;

    fn sample(second: u64, failure: Option<&str>) -> Sample {
        Sample { at: Duration::from_secs(second), failure: failure.map(str::to_owned), ..Sample::default() }
    }

    fn containers(id: &str) -> BTreeMap<String, String> {
        BTreeMap::from([("till-1/till".to_owned(), id.to_owned())])
    }

    #[test]
    fn each_violated_invariant_is_reported() {
        let healthy = || LoadResults {
            written: vec![WriterLog { samples: vec![sample(1, None), sample(6, None)], ..WriterLog::default() }],
            requests: vec![vec![sample(1, None)], vec![sample(2, None)]],
            watched: vec![WatcherLog::default()],
        };
        let same = [containers("a"), containers("a")];
        assert!(violations(&healthy(), &[Vec::new()], &same).is_empty());

        let mut results = healthy();
        results.written[0].acknowledged = vec!["w0-0".to_owned()];
        results.written[0].samples.push(sample(12, None));
        results.requests[1].push(sample(3, Some("refused")));
        let names = [
            "acknowledged writes are lost: 1",
            "writes stalled for 6000 ms",
            "requests failed: 1 of 3, the first after 3.0 s: refused",
            "a container was restarted: till-1/till was a, is b",
            "the watch through m1 has a gap: w0-0",
        ];
        let violations = violations(&results, &[Vec::new()], &[containers("a"), containers("b")]);
        assert_eq!(violations.len(), names.len(), "{violations:?}");
        assert!(violations.iter().zip(names).all(|(violations, name)| violations.starts_with(name)), "{violations:?}");
    }
}
