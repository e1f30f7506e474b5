//! Tracks which log streams should be open, from the observed pods: one for each container of a new pod, and a new one
//! when a container restarts.

use std::collections::{BTreeMap, VecDeque};

use serde_json::Value;
use xebec_model::pod::Phase;

/// One instance of a container, whose log is one stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ContainerInstance {
    pub(super) pod: String,
    pub(super) container: String,
    /// The pod's sequence number, in order of first observation.
    pub(super) number: usize,
    /// Whether it was running before following began, so that `--tail` and `--since` apply.
    pub(super) is_preexisting: bool,
}

/// An observed pod.
struct TrackedPod {
    number: usize,
    /// Whether it has terminated and will not be replaced.
    is_finished: bool,
    /// The last observed container ID of each container.
    runs: BTreeMap<String, String>,
}

/// The followed pods and the queue of streams to open.
pub(super) struct StreamTracker {
    /// Limit on concurrent streams.
    limit: usize,
    open: usize,
    waiting: VecDeque<ContainerInstance>,
    pods: BTreeMap<String, TrackedPod>,
    seen: usize,
}

impl StreamTracker {
    pub(super) fn new(limit: usize) -> StreamTracker {
        StreamTracker { limit, open: 0, waiting: VecDeque::new(), pods: BTreeMap::new(), seen: 0 }
    }

    /// Records a pod's current state, and queues streams for new instances of the `wanted` containers.
    pub(super) fn observe(&mut self, pod: &Value, wanted: &[String], is_preexisting: bool) {
        let name = pod["metadata"]["name"].as_str().unwrap_or_default();
        let known = self.pods.entry(name.to_owned()).or_insert_with(|| {
            self.seen += 1;
            TrackedPod { number: self.seen, is_finished: false, runs: BTreeMap::new() }
        });
        let has_ended = Phase::of_value(pod).is_final();
        known.is_finished = has_ended && pod["spec"]["restartPolicy"] != "Always";
        for (container, run) in runs(pod).filter(|(container, _)| wanted.iter().any(|name| name == container)) {
            if known.runs.insert(container.to_owned(), run.to_owned()).as_deref() != Some(run) {
                let (pod, container) = (name.to_owned(), container.to_owned());
                self.waiting.push_back(ContainerInstance { pod, container, number: known.number, is_preexisting });
            }
        }
    }

    /// Removes a pod that was deleted or no longer matches.
    pub(super) fn forget(&mut self, pod: &str) {
        self.pods.remove(pod);
        self.waiting.retain(|source| source.pod != pod);
    }

    /// Returns the tracked pods that are not in `present`.
    pub(super) fn missing(&self, present: &[Value]) -> Vec<String> {
        let is_present = |name: &String| present.iter().any(|pod| pod["metadata"]["name"] == name.as_str());
        self.pods.keys().filter(|name| !is_present(name)).cloned().collect()
    }

    /// Returns the next stream to open, if the limit allows one.
    pub(super) fn open(&mut self) -> Option<ContainerInstance> {
        let source = self.waiting.pop_front_if(|_| self.open < self.limit)?;
        self.open += 1;
        Some(source)
    }

    /// Records that a stream has ended.
    pub(super) fn close(&mut self) {
        self.open = self.open.saturating_sub(1);
    }

    /// Returns the number of queued streams.
    pub(super) fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// Whether all streams have been read and all pods have finished.
    pub(super) fn is_finished(&self) -> bool {
        let is_idle = self.open == 0 && self.waiting.is_empty();
        is_idle && !self.pods.is_empty() && self.pods.values().all(|pod| pod.is_finished)
    }
}

/// Returns the started containers with their current container IDs.
fn runs(pod: &Value) -> impl Iterator<Item = (&str, &str)> {
    let lists = ["initContainerStatuses", "containerStatuses", "ephemeralContainerStatuses"];
    let statuses = lists.into_iter().flat_map(|list| pod["status"][list].as_array().into_iter().flatten());
    let started = statuses.filter_map(|status| Some((status["name"].as_str()?, status["containerID"].as_str()?)));
    started.filter(|(_, run)| !run.is_empty())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod(name: &str, phase: &str, run: &str) -> Value {
        let status = json!({"name": "app", "containerID": run});
        json!({"metadata": {"name": name}, "spec": {"restartPolicy": "Never"}, "status": {"phase": phase, "containerStatuses": [status]}})
    }

    fn opened(tracker: &mut StreamTracker) -> Vec<String> {
        std::iter::from_fn(|| tracker.open()).map(|source| format!("{}{}", source.pod, source.number)).collect()
    }

    fn observe(tracker: &mut StreamTracker, pod: &Value) -> Vec<String> {
        tracker.observe(pod, &["app".to_owned()], false);
        opened(tracker)
    }

    #[test]
    fn each_run_of_a_container_is_read_once() {
        let mut tracker = StreamTracker::new(9);
        assert!(observe(&mut tracker, &pod("a", "Pending", "")).is_empty(), "the container has not started");
        assert_eq!(observe(&mut tracker, &pod("a", "Running", "1")), ["a1"]);
        assert!(observe(&mut tracker, &pod("a", "Running", "1")).is_empty());
        assert_eq!(observe(&mut tracker, &pod("a", "Running", "2")), ["a1"]);
        assert_eq!(observe(&mut tracker, &pod("b", "Running", "1")), ["b2"]);
        tracker.observe(&pod("c", "Running", "1"), &["other".to_owned()], false);
        assert!(opened(&mut tracker).is_empty(), "the container is not selected");
    }

    #[test]
    fn stream_over_the_limit_waits_for_a_free_slot() {
        let mut tracker = StreamTracker::new(1);
        assert_eq!(observe(&mut tracker, &pod("a", "Running", "1")), ["a1"]);
        assert!(observe(&mut tracker, &pod("b", "Running", "1")).is_empty());
        observe(&mut tracker, &pod("c", "Running", "1"));
        assert_eq!(tracker.waiting(), 2);
        tracker.forget("b");
        tracker.close();
        assert_eq!(opened(&mut tracker), ["c3"]);
    }

    #[test]
    fn finishes_when_all_pods_have_terminated_without_replacement() {
        let mut tracker = StreamTracker::new(9);
        assert!(!tracker.is_finished(), "no pod has been seen yet");
        observe(&mut tracker, &pod("a", "Running", "1"));
        observe(&mut tracker, &pod("a", "Succeeded", "1"));
        assert!(!tracker.is_finished(), "the log is still being read");
        tracker.close();
        assert!(tracker.is_finished());
        let mut evicted = pod("b", "Failed", "");
        evicted["spec"]["restartPolicy"] = json!("Always");
        observe(&mut tracker, &evicted);
        assert!(!tracker.is_finished());
        assert_eq!(tracker.missing(&[evicted]), ["a"]);
    }
}
