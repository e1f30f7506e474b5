//! Computes how many pods a workload change creates, and whether they replace existing ones.

use serde_json::{Value, json};
use xebec_controllers::workloads::daemon_set;
use xebec_controllers::workloads::rollout_limits::RolloutLimits;
use xebec_kinds::kinds;
use xebec_model::value::number;

/// The pods that a change creates.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct PodGrowth {
    /// One of the pods, built from the template.
    pub(super) pod: Value,
    pub(super) count: PodCount,
    /// The rolling update parameters if they replace existing pods; `None` if those stay.
    pub(super) pace: Option<RolloutLimits>,
}

/// The number of new pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PodCount {
    Exactly(usize),
    /// One on each eligible node.
    OnePerNode,
}

/// Returns the pods that creating or changing an object creates, if any.
pub(super) fn pod_growth(before: Option<&Value>, after: &Value) -> Option<PodGrowth> {
    let resource = resource(after)?;
    let template = |object: &Value| object["spec"]["template"].clone();
    let is_new = before.is_none_or(|before| template(before) != template(after));
    // There is no pace if a template change does not affect running pods right away.
    let pace = RolloutLimits::of(after);
    let [previous, wanted] = [before, Some(after)].map(|object| object.map_or(0, |object| wanted(&resource, object)));
    let count = match resource.as_str() {
        "daemonsets.apps" if before.is_none() || (is_new && pace.is_some()) => PodCount::OnePerNode,
        "deployments.apps" if before.is_none() && pace.is_none() => return None,
        _ if is_new && pace.is_some() => PodCount::Exactly(wanted),
        _ => PodCount::Exactly(wanted.saturating_sub(previous)),
    };
    let pace = pace.filter(|_| is_new && before.is_some());
    (count != PodCount::Exactly(0)).then(|| PodGrowth { pod: pod_of(after), count, pace })
}

/// Returns a pod as the workload's controller would create it, without a name. A Pod is returned as is.
pub(super) fn pod_of(workload: &Value) -> Value {
    let resource = resource(workload).unwrap_or_default();
    if resource == "pods" {
        return workload.clone();
    }
    let mut pod = workload["spec"]["template"].clone();
    (pod["apiVersion"], pod["kind"]) = (json!("v1"), json!("Pod"));
    pod["metadata"]["namespace"] = workload["metadata"]["namespace"].clone();
    if resource == "daemonsets.apps" {
        daemon_set::add_daemon_tolerations(&mut pod["spec"]);
    }
    pod
}

fn resource(object: &Value) -> Option<String> {
    let [version, kind] = ["apiVersion", "kind"].map(|field| object[field].as_str().unwrap_or_default());
    kinds::find_api_version(version, kind).map(xebec_kinds::Kind::resource)
}

/// Returns the number of pods that an object wants concurrently; 0 for most kinds.
fn wanted(resource: &str, object: &Value) -> usize {
    let pods = match resource {
        "pods" => 1,
        "deployments.apps" | "replicasets.apps" | "statefulsets.apps" | "replicationcontrollers" => {
            number(object, "/spec/replicas").unwrap_or(1)
        }
        "jobs.batch" if object["spec"]["suspend"] != true => {
            let completions = number(object, "/spec/completions").unwrap_or(i64::MAX);
            number(object, "/spec/parallelism").unwrap_or(1).min(completions)
        }
        _ => 0,
    };
    usize::try_from(pods).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn workload(kind: &str, image: &str, spec: Value) -> Value {
        let version = if kind == "Job" { "batch/v1" } else { "apps/v1" };
        let template =
            json!({"metadata": {"labels": {"app": "a"}}, "spec": {"containers": [{"name": "c", "image": image}]}});
        let mut object =
            json!({"apiVersion": version, "kind": kind, "metadata": {"name": "a", "namespace": "shop"}, "spec": spec});
        (object["spec"]["selector"], object["spec"]["template"]) = (json!({}), template);
        object
    }

    /// Asserts the number of new pods, and whether they replace others.
    fn check(kind: &str, before: Option<(&str, Value)>, after: (&str, Value), expect: Option<(PodCount, bool)>) {
        let before = before.map(|(image, spec)| workload(kind, image, spec));
        let growth = pod_growth(before.as_ref(), &workload(kind, after.0, after.1));
        assert_eq!(growth.map(|growth| (growth.count, growth.pace.is_some())), expect, "{kind} {before:?}");
    }

    #[test]
    fn new_workloads_more_replicas_and_new_templates_create_pods() {
        let replicas = |count: u8| json!({ "replicas": count });
        check("Deployment", None, ("a:1", replicas(3)), Some((PodCount::Exactly(3), false)));
        check("Deployment", Some(("a:1", replicas(3))), ("a:1", replicas(5)), Some((PodCount::Exactly(2), false)));
        check("Deployment", Some(("a:1", replicas(5))), ("a:1", replicas(3)), None);
        check("Deployment", Some(("a:1", replicas(3))), ("a:2", replicas(3)), Some((PodCount::Exactly(3), true)));
        check("ReplicaSet", Some(("a:1", replicas(3))), ("a:2", replicas(4)), Some((PodCount::Exactly(1), false)));
        check("DaemonSet", None, ("a:1", json!({})), Some((PodCount::OnePerNode, false)));
        check("DaemonSet", Some(("a:1", json!({}))), ("a:1", json!({})), None);
    }

    #[test]
    fn paused_or_suspended_workloads_start_no_rollout() {
        check("Deployment", None, ("a:1", json!({"paused": true})), None);
        let paused = |count: u8| json!({"paused": true, "replicas": count});
        check("Deployment", Some(("a:1", paused(1))), ("a:2", paused(2)), Some((PodCount::Exactly(1), false)));
        check("Job", None, ("a:1", json!({"suspend": true, "parallelism": 4})), None);
        check("Job", None, ("a:1", json!({"completions": 2, "parallelism": 4})), Some((PodCount::Exactly(2), false)));
    }

    #[test]
    fn pod_is_built_from_the_template() {
        let web = workload("Deployment", "a:1", json!({}));
        let pod = pod_growth(None, &web).expect("the Deployment creates a pod").pod;
        assert_eq!((&pod["kind"], &pod["metadata"]["namespace"]), (&json!("Pod"), &json!("shop")));
        assert_eq!(pod["spec"], web["spec"]["template"]["spec"]);
        let config_map = json!({"apiVersion": "v1", "kind": "ConfigMap"});
        assert_eq!(pod_growth(None, &config_map), None);
    }
}
