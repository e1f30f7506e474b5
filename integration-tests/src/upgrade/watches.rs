//! Watches the written objects. Each watch uses one master and fails over to another when it breaks.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::writes::{WriterLog, list_path};
use crate::load::samples::{Clock, Sample};
use crate::rest::RestClient;

/// The read timeout for a watch. Writes happen ten times a second.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// The delay between two attempts.
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// The events that a watcher received.
#[derive(Default)]
pub(super) struct WatcherLog {
    /// The added objects, each with its resource version.
    pub(super) received: Vec<(u64, String)>,
    pub(super) samples: Vec<Sample>,
}

/// Watches from `version`, and resumes from the last seen version whenever the watch ends.
pub(super) fn watch(masters: &[RestClient], number: usize, version: &str, clock: &Clock) -> WatcherLog {
    let (mut watched, mut version, mut tries) = (WatcherLog::default(), version.to_owned(), 0);
    while clock.is_running() {
        let master = &masters[(number + tries) % masters.len()];
        let attempt = clock.measure(|| watched.follow(master, &mut version, clock));
        tries = if attempt.failure.is_some() { tries + 1 } else { 0 };
        watched.samples.extend((tries > 0).then_some(attempt));
        std::thread::sleep(RETRY_DELAY);
    }
    watched
}

impl WatcherLog {
    fn follow(&mut self, master: &RestClient, version: &mut String, clock: &Clock) -> Result<()> {
        let path = format!("{}&watch=1&resourceVersion={version}", list_path());
        for line in master.follow(&path, READ_TIMEOUT)? {
            let event: Value = serde_json::from_str(&line?).context("parse the watch event as JSON")?;
            let object = &event["object"];
            ensure!(event["type"] != "ERROR", "{} {}", object["code"], object["message"]);
            let [name, event_version] = ["name", "resourceVersion"].map(|field| object["metadata"][field].as_str());
            *version = event_version.context("the object has no resourceVersion")?.to_owned();
            if event["type"] == "ADDED" {
                self.received.push((version.parse()?, name.unwrap_or_default().to_owned()));
                self.samples.push(Sample { at: clock.now(), ..Sample::default() });
            }
            if !clock.is_running() {
                break;
            }
        }
        Ok(())
    }

    /// Describes any violation of the watch guarantee: each acknowledged write is delivered exactly once, in resource
    /// version order.
    pub(super) fn gap(&self, written: &[WriterLog]) -> Option<String> {
        let is_out_of_order = |pair: &&[(u64, String)]| pair[0].0 >= pair[1].0;
        if let Some(pair) = self.received.windows(2).find(is_out_of_order) {
            return Some(format!("{} was delivered after {}", pair[1].1, pair[0].1));
        }
        let received: BTreeSet<&String> = self.received.iter().map(|(_, name)| name).collect();
        let mut missed =
            written.iter().flat_map(|written| &written.acknowledged).filter(|name| !received.contains(name));
        let first = missed.next()?;
        let failure = self.samples.iter().rev().find_map(|sample| sample.failure.as_deref());
        Some(format!(
            "{first} and {} more were not delivered; {}",
            missed.count(),
            failure.unwrap_or("the watch never failed")
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_write_must_be_delivered_once_and_in_order() {
        let acknowledged = ["a", "b"].map(str::to_owned).to_vec();
        let written = [WriterLog { acknowledged, ..WriterLog::default() }];
        let gap = |received: &[(u64, &str)]| {
            let received = received.iter().map(|(version, name)| (*version, (*name).to_owned())).collect();
            WatcherLog { received, ..WatcherLog::default() }.gap(&written)
        };
        assert_eq!(gap(&[(3, "a"), (5, "unanswered"), (7, "b")]), None);
        assert!(gap(&[(3, "a")]).expect("b is missing").starts_with("b and 0 more"));
        assert!(gap(&[(3, "a"), (7, "b"), (7, "b")]).expect("b is delivered twice").contains("delivered after"));
    }
}
