//! Detects containers that have just entered `CrashLoopBackOff`, so that an event can be emitted.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{ContainerStatus, PodStatus};

pub(super) const CRASH_LOOP: &str = "CrashLoopBackOff";

/// Returns the containers that are in back-off now and were not, for the same exit, in the previous status.
pub fn new_crashes<'a>(before: Option<&'a PodStatus>, current: &'a PodStatus) -> Vec<&'a str> {
    let known: BTreeSet<(&str, i32)> = before.into_iter().flat_map(waiting).collect();
    waiting(current).filter(|entry| !known.contains(entry)).map(|(name, _)| name).collect()
}

/// Returns the containers in back-off with their restart counts, which identify the exit.
fn waiting(status: &PodStatus) -> impl Iterator<Item = (&str, i32)> {
    let statuses = [&status.init_container_statuses, &status.container_statuses].into_iter().flatten().flatten();
    statuses
        .filter(|container| is_waiting(container))
        .map(|container| (container.name.as_str(), container.restart_count))
}

fn is_waiting(container: &ContainerStatus) -> bool {
    let waiting = container.state.as_ref().and_then(|state| state.waiting.as_ref());
    waiting.is_some_and(|waiting| waiting.reason.as_deref() == Some(CRASH_LOOP))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn status(reason: &str, restarts: i32) -> PodStatus {
        let container = json!({"name": "a", "image": "i", "imageID": "", "ready": false, "restartCount": restarts,
            "state": {"waiting": {"reason": reason}}});
        serde_json::from_value(json!({"containerStatuses": [container]})).unwrap()
    }

    #[test]
    fn each_crash_is_reported_once() {
        let (first, second) = (status(CRASH_LOOP, 1), status(CRASH_LOOP, 2));
        assert_eq!(new_crashes(None, &first), ["a"]);
        assert_eq!(new_crashes(Some(&first), &first), [""; 0]);
        assert_eq!(new_crashes(Some(&first), &second), ["a"]);
        assert_eq!(new_crashes(None, &status("ContainerCreating", 0)), [""; 0]);
    }
}
