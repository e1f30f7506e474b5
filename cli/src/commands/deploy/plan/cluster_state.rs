//! Reads the cluster state that a plan needs: nodes, pods, scheduler profiles and quotas. Anything that the user may
//! not read is `None`.

use anyhow::Result;
use serde_json::{Value, json};
use xebec_kinds::ApiPodValidator;
use xebec_kinds::kinds::{self, POD};
use xebec_proto::v1::Representation;
use xebec_scheduler::profiles;
use xebec_scheduler::profiles::{NAME, NAMESPACE};

use super::object::PlannedObject;
use super::scheduling::{Profiles, SchedulingSimulation};
use crate::args::Filter;
use crate::client::{self, Kinds, ListQuery, Session};
use crate::commands::debugging::why;
use crate::commands::pods;

/// Field selector for pods that still use node resources.
const NON_TERMINATED: &str = "status.phase!=Succeeded,status.phase!=Failed";

/// Loads all nodes and their pods.
pub(super) async fn load_simulation(session: &Session, kinds: &Kinds) -> Result<Option<SchedulingSimulation>> {
    let mut simulation = SchedulingSimulation::default();
    let representation = Representation::Object;
    let everywhere = Filter { all_namespaces: true, ..Filter::default() };
    let nodes = ListQuery { kind: kinds.find("nodes")?, name: None, filter: &everywhere, representation };
    if why::ignore_forbidden(session.for_each(&nodes, |node| simulation.add_node(node)).await)?.is_none() {
        return Ok(None);
    }
    let non_terminated = Filter { field_selector: Some(NON_TERMINATED.to_owned()), ..everywhere };
    let running = ListQuery { kind: kinds.find("pods")?, name: None, filter: &non_terminated, representation };
    let read = why::ignore_forbidden(session.for_each(&running, |pod| simulation.add_pod(pod)).await)?;
    Ok(read.map(|()| simulation))
}

/// Returns the scheduler profiles as they will be after the apply, because the manifests may include them.
pub(super) async fn profiles(session: &Session, kinds: &Kinds, planned: &[PlannedObject]) -> Result<Option<Profiles>> {
    if let Some(from_manifests) = planned.iter().map(|planned| &planned.after).find(|object| has_profiles(object)) {
        return Ok(Some(profiles::read(from_manifests, &ApiPodValidator)));
    }
    let target = session.target(kinds.find("configmaps")?, Some(NAMESPACE), NAME);
    let found = why::ignore_forbidden(session.find(target).await)?;
    Ok(found.map(|config_map| config_map.as_ref().map(|map| profiles::read(map, &ApiPodValidator)).unwrap_or_default()))
}

fn has_profiles(object: &Value) -> bool {
    let [version, kind] = ["apiVersion", "kind"].map(|field| object[field].as_str().unwrap_or_default());
    kinds::find_api_version(version, kind).is_some_and(|kind| profiles::is_config_map(kind, object))
}

/// Returns the quotas of the session's namespace.
pub(super) async fn quotas(session: &Session, kinds: &Kinds) -> Result<Option<Vec<Value>>> {
    why::list_if_allowed(session, kinds.find("resourcequotas")?).await
}

/// Returns the pod as admission would complete it, with the additions from its namespace, priority class and runtime
/// class. If the dry run fails, applies only the standard defaults.
pub(super) async fn admitted_pod(session: &Session, kinds: &Kinds, pod: &Value) -> Result<Value> {
    let mut request = pod.clone();
    request["metadata"]["generateName"] = json!("plan-");
    // The ServiceAccount may not exist yet, and does not affect resource usage.
    if let Some(spec) = request["spec"].as_object_mut() {
        spec.retain(|name, _| !["serviceAccountName", "serviceAccount"].contains(&name.as_str()));
    }
    match session.create(session.target(kinds.find("pods")?, None, ""), &request, true).await {
        Err(error) if client::is_transient(&error) => Err(error),
        Err(_) => {
            let mut pod = pod.clone();
            POD.apply_defaults(&mut pod);
            Ok(pod)
        }
        admitted_pod => admitted_pod,
    }
}

/// Returns the UIDs of a workload's scheduled pods.
pub(super) async fn pods_of(session: &Session, kinds: &Kinds, workload: &Value) -> Result<Vec<String>> {
    let [version, kind] = ["apiVersion", "kind"].map(|field| workload[field].as_str().unwrap_or_default());
    let selector = pods::selector_of(kinds.find_manifest(version, kind)?, workload)?;
    let all_pods = pods::labelled(session, kinds, selector).await?;
    let is_placed =
        |pod: &&Value| pod["spec"]["nodeName"].is_string() && pod["metadata"]["deletionTimestamp"].is_null();
    let uid = |pod: &Value| pod["metadata"]["uid"].as_str().map(str::to_owned);
    Ok(all_pods.iter().filter(is_placed).filter_map(uid).collect())
}
