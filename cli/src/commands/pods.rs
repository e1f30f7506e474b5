//! Resolves pods from a pod name, a workload or Service name, or a label selector.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tokio::time::sleep;
use xebec_proto::v1::{Kind, Representation, Target};

use crate::args::Filter;
use crate::client::{Kinds, ListQuery, Session, has_code};
use crate::print;

/// Annotation that names the default container.
const DEFAULT_CONTAINER: &str = "kubectl.kubernetes.io/default-container";

/// Interval between checks while waiting for a pod.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The named object and its pods, ready pods first.
pub(super) struct ObjectWithPods {
    /// The workload or Service, or the pod itself.
    pub(super) object: Value,
    /// Never empty.
    pub(super) pods: Vec<Value>,
}

/// The resources to try for a bare name that is not a pod.
const POD_OWNER_RESOURCES: [&str; 5] = ["deployments", "statefulsets", "daemonsets", "jobs", "services"];

/// Resolves `web-1`, `pod/web-1`, `deployment/web` or `service/web`. If the object has no pods, waits up to `timeout`
/// for one.
pub(super) async fn resolve(session: &Session, word: &str, timeout: Duration) -> Result<ObjectWithPods> {
    let kinds = Kinds::fetch(session).await?;
    let (kind, object) = get_named(session, &kinds, word).await?;
    if is_pod(kind) {
        return Ok(ObjectWithPods { pods: vec![object.clone()], object });
    }
    let pods = wait_for_pods(session, &kinds, selector_of(kind, &object)?, (word, timeout)).await?;
    Ok(ObjectWithPods { object, pods })
}

/// Returns the pods that match `selector` as soon as there is one. `word` names their owner in messages.
pub(super) async fn wait_for_pods(
    session: &Session,
    kinds: &Kinds,
    selector: String,
    (word, timeout): (&str, Duration),
) -> Result<Vec<Value>> {
    let start = Instant::now();
    let mut pods = labelled(session, kinds, selector.clone()).await?;
    if pods.is_empty() && !timeout.is_zero() {
        let seconds = timeout.as_secs();
        print::note(&print::escape(&format!("{word} has no pods; waiting up to {seconds} s for one")));
    }
    while pods.is_empty() {
        ensure!(start.elapsed() < timeout, "no pods found for {word}");
        sleep(POLL_INTERVAL).await;
        pods = labelled(session, kinds, selector.clone()).await?;
    }
    Ok(pods)
}

/// Fetches the object that `word` names; without a kind, a pod.
async fn get_named<'a>(session: &Session, kinds: &'a Kinds, word: &str) -> Result<(&'a Kind, Value)> {
    let (kind, name) = word.split_once('/').unwrap_or(("pods", word));
    let kind = kinds.find(kind)?;
    Ok((kind, session.get(session.target(kind, None, name), Representation::Object).await?))
}

/// Like `named`, for read-only commands: a bare name may also be a workload or a Service.
pub(super) async fn get_named_or_owner<'a>(
    session: &Session,
    kinds: &'a Kinds,
    word: &str,
) -> Result<(&'a Kind, Value)> {
    let not_found = match get_named(session, kinds, word).await {
        Err(error) if !word.contains('/') && has_code(&error, tonic::Code::NotFound) => error,
        result => return result,
    };
    for resource in POD_OWNER_RESOURCES {
        let kind = kinds.find(resource)?;
        // Ignore errors: the user may be allowed to read only some of these kinds.
        if let Ok(Some(object)) = session.find(session.target(kind, None, word)).await {
            return Ok((kind, object));
        }
    }
    Err(not_found)
}

pub(super) fn is_pod(kind: &Kind) -> bool {
    kind.plural == "pods" && kind.group.is_empty()
}

/// Returns an object's pod selector in `-l` syntax.
pub(super) fn selector_of(kind: &Kind, object: &Value) -> Result<String> {
    let name = print::qualified_name(kind, print::name(object));
    selector(object).with_context(|| format!("{name} has no pods: {} do not have a pod selector", kind.plural))
}

/// Lists the pods that match the selector, ready pods first.
pub(super) async fn labelled(session: &Session, kinds: &Kinds, selector: String) -> Result<Vec<Value>> {
    let kind: &Kind = kinds.find("pods")?;
    let filter = Filter { selector: Some(selector), ..Filter::default() };
    let listed = ListQuery { kind, name: None, filter: &filter, representation: Representation::Object };
    let mut pods = session.list(&listed).await?.items;
    pods.sort_by_key(rank);
    Ok(pods)
}

/// Sort key: ready, then running, then the rest, with terminating pods last.
fn rank(pod: &Value) -> (bool, bool, bool) {
    let conditions = pod["status"]["conditions"].as_array().map(Vec::as_slice).unwrap_or_default();
    let ready = conditions.iter().any(|condition| condition["type"] == "Ready" && condition["status"] == "True");
    (!pod["metadata"]["deletionTimestamp"].is_null(), !ready, pod["status"]["phase"] != "Running")
}

/// Formats a workload's or Service's selector in `-l` syntax.
fn selector(object: &Value) -> Option<String> {
    let selector = object["spec"]["selector"].as_object()?;
    let labels = match selector.get("matchLabels").or(selector.get("matchExpressions")) {
        Some(_) => selector.get("matchLabels").and_then(Value::as_object),
        None => Some(selector),
    };
    let equal =
        labels.into_iter().flatten().map(|(key, value)| format!("{key}={}", value.as_str().unwrap_or_default()));
    let expressions = selector.get("matchExpressions").and_then(Value::as_array);
    let requirements: Vec<String> = equal.chain(expressions.into_iter().flatten().filter_map(expression)).collect();
    (!requirements.is_empty()).then(|| requirements.join(","))
}

fn expression(requirement: &Value) -> Option<String> {
    let key = requirement["key"].as_str()?;
    let values =
        requirement["values"].as_array().into_iter().flatten().filter_map(Value::as_str).collect::<Vec<_>>().join(",");
    match requirement["operator"].as_str()? {
        "In" => Some(format!("{key} in ({values})")),
        "NotIn" => Some(format!("{key} notin ({values})")),
        "Exists" => Some(key.to_owned()),
        "DoesNotExist" => Some(format!("!{key}")),
        _ => None,
    }
}

/// Returns the target of a pod in the session's namespace.
pub(super) fn target(session: &Session, name: &str) -> Target {
    Target {
        version: "v1".to_owned(),
        resource: "pods".to_owned(),
        namespace: session.namespace().to_owned(),
        name: name.to_owned(),
        ..Target::default()
    }
}

/// Iterates over the init, regular and ephemeral containers in the pod's spec.
pub(super) fn every_container(pod: &Value) -> impl Iterator<Item = &Value> {
    let lists = ["initContainers", "containers", "ephemeralContainers"];
    lists.into_iter().flat_map(|list| pod["spec"][list].as_array().into_iter().flatten())
}

/// Returns a container's status, or null if there is none.
pub(super) fn status<'a>(pod: &'a Value, container: &str) -> &'a Value {
    let lists = ["initContainerStatuses", "containerStatuses", "ephemeralContainerStatuses"];
    let mut statuses = lists.into_iter().flat_map(|list| pod["status"][list].as_array().into_iter().flatten());
    statuses.find(|status| status["name"] == container).unwrap_or(&Value::Null)
}

/// Returns the names of the pod's regular containers, in order.
pub(super) fn containers(pod: &Value) -> Vec<&str> {
    let list = pod["spec"]["containers"].as_array().into_iter().flatten();
    list.filter_map(|container| container["name"].as_str()).collect()
}

/// Returns the names of all containers of the pod that `word` resolves to.
pub(super) async fn containers_of(session: &Session, word: &str) -> Result<Vec<String>> {
    let pod = resolve(session, word, Duration::ZERO).await?.pods.swap_remove(0);
    Ok(every_container(&pod).filter_map(|container| container["name"].as_str()).map(str::to_owned).collect())
}

/// Returns the default container, and whether the annotation selected it.
pub(super) fn default_container(pod: &Value) -> Option<(&str, bool)> {
    let all_containers = containers(pod);
    let annotated =
        pod["metadata"]["annotations"][DEFAULT_CONTAINER].as_str().filter(|name| all_containers.contains(name));
    annotated.map(|name| (name, true)).or(all_containers.first().map(|name| (*name, false)))
}

/// Returns the named or the default container. Prints a notice if it picked one of several, unless `quiet`.
pub(super) fn container(pod: &Value, requested: Option<String>, quiet: bool) -> String {
    if let Some(requested) = requested {
        return requested;
    }
    let Some((chosen, is_annotated)) = default_container(pod) else { return String::new() };
    let all_containers = containers(pod);
    if all_containers.len() > 1 && !is_annotated && !quiet {
        print::note(&print::escape(&format!("Defaulted container \"{chosen}\" out of: {}", all_containers.join(", "))));
    }
    chosen.to_owned()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn check(spec_selector: Value, expected: Option<&str>) {
        assert_eq!(selector(&json!({"spec": {"selector": spec_selector}})).as_deref(), expected);
    }

    #[test]
    fn selectors_are_formatted_in_label_selector_syntax() {
        check(json!({"app": "till"}), Some("app=till"));
        check(json!({"matchLabels": {"app": "till", "tier": "x"}}), Some("app=till,tier=x"));
        let expressions =
            json!([{"key": "a", "operator": "In", "values": ["b", "c"]}, {"key": "d", "operator": "DoesNotExist"}]);
        check(json!({"matchExpressions": expressions}), Some("a in (b,c),!d"));
        check(Value::Null, None);
        check(json!({}), None);
    }

    #[test]
    fn ready_pods_sort_first() {
        let pod = |name: &str, phase: &str, ready: &str, deletion_time: Value| json!({"metadata": {"name": name, "deletionTimestamp": deletion_time}, "status": {"phase": phase, "conditions": [{"type": "Ready", "status": ready}]}});
        let mut pods = [
            pod("going", "Running", "True", json!("2026-01-01T00:00:00Z")),
            pod("pending", "Pending", "False", Value::Null),
            pod("running", "Running", "False", Value::Null),
            pod("ready", "Running", "True", Value::Null),
        ];
        pods.sort_by_key(rank);
        assert_eq!(pods.each_ref().map(print::name), ["ready", "running", "pending", "going"]);
    }

    #[test]
    fn default_container_is_the_first_unless_annotated() {
        let mut pod = json!({"metadata": {}, "spec": {"containers": [{"name": "a"}, {"name": "b"}]}});
        assert_eq!(container(&pod, None, false), "a");
        assert_eq!(container(&pod, Some("c".to_owned()), false), "c");
        pod["metadata"]["annotations"] = json!({DEFAULT_CONTAINER: "b"});
        assert_eq!(container(&pod, None, false), "b");
        assert_eq!(container(&json!({}), None, false), "");
    }
}
