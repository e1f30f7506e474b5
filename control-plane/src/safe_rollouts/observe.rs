//! Reads from the watch cache how a workload's rollout is going.

use jiff::Timestamp;
use serde_json::Value;
use xebec_apiserver::admission::safe_rollout;
use xebec_apiserver::cache::{Cache, Selection, Stored};
use xebec_kinds::kinds::{POD, REPLICA_SET, SECRET};
use xebec_kinds::{FieldSelector, Kind};
use xebec_model::meta::conditions;
use xebec_model::{LabelSelector, value};

use super::ownership;
use super::plan::{Failure, Version};

/// Applications often crash once or twice while a dependency starts.
const MAX_RESTARTS: i64 = 3;
/// A container that waits for one of these reasons has been retried twice after [`START_ERROR_SECONDS`].
const START_ERRORS: [&str; 6] = [
    "ErrImagePull",
    "ImagePullBackOff",
    "ErrImageNeverPull",
    "InvalidImageName",
    "CreateContainerConfigError",
    "CreateContainerError",
];
const START_ERROR_SECONDS: i64 = 40;
const HASH_LABEL: &str = "pod-template-hash";
/// Leaves room for the advice within an Event's kilobyte.
const MAX_MESSAGE_BYTES: usize = 300;

fn is_observed(workload: &Value) -> bool {
    workload["status"]["observedGeneration"] == workload["metadata"]["generation"]
}

pub(super) fn version(workload: &Value) -> Version {
    let status = &workload["status"];
    let (desired, counts) = if workload["kind"] == "DaemonSet" {
        (&status["desiredNumberScheduled"], ["currentNumberScheduled", "updatedNumberScheduled", "numberAvailable"])
    } else {
        (&workload["spec"]["replicas"], ["replicas", "updatedReplicas", "availableReplicas"])
    };
    let [all, updated, available] = counts.map(|count| status[count].as_i64().unwrap_or_default());
    Version {
        template: workload["spec"]["template"].clone(),
        source: ownership::source(workload),
        desired: desired.as_i64().unwrap_or_default(),
        available,
        is_alone: is_observed(workload) && all == updated,
    }
}

/// The newest revision of the workload's helm release, and whether helm is still upgrading to it.
pub(super) fn helm_release(cache: &Cache, workload: &Value) -> Option<(u64, bool)> {
    let annotations = &workload["metadata"]["annotations"];
    let name = annotations["meta.helm.sh/release-name"].as_str()?;
    let secrets = cache.list(&SECRET, Some(annotations["meta.helm.sh/release-namespace"].as_str()?));
    let revision = |secret: &Stored| {
        let label = |key| secret.object.meta().labels.get(key).map(String::as_str);
        let number = label("version").filter(|_| label("owner") == Some("helm") && label("name") == Some(name))?;
        Some((number.parse().ok()?, label("status") == Some("pending-upgrade")))
    };
    secrets.iter().filter_map(revision).max()
}

/// Why the rollout that began at `since` will not finish.
pub(super) fn failure(cache: &Cache, workload: &Value, since: i64, now: i64) -> Option<Failure> {
    if workload["spec"]["paused"] == true {
        return None;
    }
    let timeout = i64::try_from(safe_rollout::timeout(workload).as_secs()).unwrap_or(i64::MAX);
    let (label, current) = template_label(cache, workload)?;
    let pods = unready_pods(cache, workload);
    let new_pods = pods.iter().filter(|pod| pod["metadata"]["labels"][label] == current);
    let failure = |pod| pod_failure(pod, timeout, since, now);
    if let Some(cause) = new_pods.clone().filter(|pod| pod["spec"]["nodeName"].is_string()).find_map(failure) {
        return Some(Failure { cause, lacks_only_room: false });
    }
    let refused = conditions::find(workload, "ReplicaFailure").filter(|_| now - since >= timeout);
    let refused = refused.map(|condition| format!("pods cannot be created{}", detail(condition)));
    let cause = new_pods.into_iter().find_map(failure).or(refused)?;
    let is_new_and_ready = |pod: &Stored| {
        pod.object.meta().labels.get(label).is_some_and(|text| current == *text)
            && pod.object.pod().is_some_and(|info| info.ready)
    };
    Some(Failure { cause, lacks_only_room: selected(cache, &POD, workload).iter().any(is_new_and_ready) })
}

/// The broken pods of another template, which a StatefulSet would wait for forever.
pub(super) fn blocking_pods(cache: &Cache, workload: &Value) -> Vec<Value> {
    // Below a partition, a pod would come back with the same template, again and again.
    let partition = value::number(workload, "/spec/updateStrategy/rollingUpdate/partition").unwrap_or_default();
    let Some((label, current)) =
        template_label(cache, workload).filter(|_| workload["kind"] == "StatefulSet" && partition == 0)
    else {
        return Vec::new();
    };
    let mut pods = unready_pods(cache, workload);
    pods.retain(|pod| pod["metadata"]["labels"][label] != current && is_controlled_by(pod, workload));
    pods
}

/// The label, and its value, of the pods that have the current template.
fn template_label(cache: &Cache, workload: &Value) -> Option<(&'static str, Value)> {
    let hash_if_current = |set: &Stored| {
        let mut set = Some(set.to_value()).filter(|set| is_controlled_by(set, workload))?;
        let hash = set.pointer_mut("/spec/template/metadata/labels")?.as_object_mut()?.remove(HASH_LABEL);
        hash.filter(|_| set["spec"]["template"] == workload["spec"]["template"])
    };
    let annotations = &workload["metadata"]["annotations"];
    Some(match workload["kind"].as_str().filter(|_| is_observed(workload))? {
        "Deployment" => (HASH_LABEL, selected(cache, &REPLICA_SET, workload).iter().find_map(hash_if_current)?),
        "StatefulSet" => ("controller-revision-hash", workload["status"].get("updateRevision")?.clone()),
        _ => ("pod-template-generation", annotations.get("deprecated.daemonset.template.generation")?.clone()),
    })
}

fn is_controlled_by(object: &Value, workload: &Value) -> bool {
    value::list(object, "/metadata/ownerReferences").iter().any(|owner| owner["uid"] == workload["metadata"]["uid"])
}

fn selected(cache: &Cache, kind: &Kind, workload: &Value) -> Vec<Stored> {
    let labels = LabelSelector::from_json(&workload["spec"]["selector"]).unwrap_or_else(|_| LabelSelector::nothing());
    let fields = FieldSelector::default();
    let selection = Selection::new(kind, workload["metadata"]["namespace"].as_str(), &labels, &fields);
    let mut objects = cache.selected(&selection).stored(&selection.prefix());
    objects.retain(|stored| labels.matches(&stored.object.meta().labels));
    objects
}

/// Leaves out the pods of nodes that are down, which say nothing about a template.
fn unready_pods(cache: &Cache, workload: &Value) -> Vec<Value> {
    let is_down = |name: &str| {
        let node = cache.get(&xebec_kinds::kinds::NODE, None, name);
        node.is_some_and(|node| !conditions::is_true(&node.to_value(), "Ready"))
    };
    let is_unready = |pod: &&Stored| {
        let info = pod.object.pod().filter(|_| pod.object.meta().deletion_timestamp.is_none());
        info.is_some_and(|info| !info.ready && !info.phase.is_final() && !info.node.as_deref().is_some_and(is_down))
    };
    selected(cache, &POD, workload).iter().filter(is_unready).map(Stored::to_value).collect()
}

fn pod_failure(pod: &Value, timeout: i64, since: i64, now: i64) -> Option<String> {
    let name = value::text(pod, "/metadata/name")?;
    let transition = conditions::find(pod, "Ready").and_then(|ready| ready["lastTransitionTime"].as_str());
    let unready_since: Timestamp = transition.or(value::text(pod, "/metadata/creationTimestamp"))?.parse().ok()?;
    let waited = now - unready_since.as_second().max(since);
    for container in
        ["/status/initContainerStatuses", "/status/containerStatuses"].iter().flat_map(|list| value::list(pod, list))
    {
        let subject = format!("container {} of pod {name}", value::text(container, "/name")?);
        let reason = value::text(container, "/state/waiting/reason").unwrap_or_default();
        if START_ERRORS.contains(&reason) && waited >= START_ERROR_SECONDS.min(timeout) {
            return Some(format!("{subject} cannot start: {reason}{}", detail(&container["state"]["waiting"])));
        }
        let restarts = value::number(container, "/restartCount").unwrap_or_default();
        if reason == "CrashLoopBackOff" && (restarts >= MAX_RESTARTS || waited >= timeout) {
            let code = value::number(container, "/lastState/terminated/exitCode").unwrap_or_default();
            return Some(format!("{subject} keeps exiting with code {code}"));
        }
    }
    let unscheduled = conditions::find(pod, "PodScheduled").map(detail).unwrap_or_default();
    (waited >= timeout).then(|| format!("pod {name} is not ready after {timeout} s{unscheduled}"))
}

fn detail(state: &Value) -> String {
    let message = state["message"].as_str().and_then(|message| message.lines().next());
    message.map(|line| format!(" ({})", &line[..line.floor_char_boundary(MAX_MESSAGE_BYTES)])).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn pod_fails_early_only_for_lasting_errors() {
        let failure = |reason: &str, restarts: i64, now| {
            let container = json!({"name": "app", "restartCount": restarts, "state": {"waiting": {"reason": reason}}, "lastState": {"terminated": {"exitCode": 2}}});
            let pod = json!({"metadata": {"name": "web", "creationTimestamp": "1970-01-01T00:00:00Z"}, "status": {"containerStatuses": [container]}});
            pod_failure(&pod, 600, 0, now).unwrap_or_default()
        };
        assert_eq!(
            [failure("ErrImagePull", 0, 39), failure("CrashLoopBackOff", 2, 99), failure("ContainerCreating", 0, 599)],
            [""; 3]
        );
        assert_eq!(failure("ErrImagePull", 0, 40), "container app of pod web cannot start: ErrImagePull");
        assert_eq!(failure("CrashLoopBackOff", 3, 30), "container app of pod web keeps exiting with code 2");
        assert_eq!(failure("ContainerCreating", 0, 600), "pod web is not ready after 600 s");
    }
}
