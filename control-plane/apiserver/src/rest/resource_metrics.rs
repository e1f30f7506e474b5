//! The `metrics.k8s.io` API: resource usage of nodes and pods, for `kubectl top`. Each master serves it from the
//! agents' reports. An APIService that names a server for this group replaces it.

use std::collections::BTreeMap;

use axum::response::Response;
use http::{Method, StatusCode};
use serde_json::{Value, json};
use xebec_kinds::Kind;
use xebec_kinds::kinds::{NODE, POD};
use xebec_model::{Reason, Status};
use xebec_proto::v1::{ContainerUsage, PodUsage};

use super::{RestRequest, aggregated, respond};
use crate::authz::cluster::METRICS_GROUP;
use crate::registry::{Stored, rfc3339};
use crate::request::path::Address;

/// The only served version.
pub(super) const VERSION: &str = "v1beta1";
const API_VERSION: &str = "metrics.k8s.io/v1beta1";
/// How often agents measure.
const WINDOW: &str = "10s";

pub(super) fn is_metrics_api(group: &str, version: &str) -> bool {
    group == METRICS_GROUP && version == VERSION
}

/// The resources: plural name, measured kind, and metrics kind.
static RESOURCES: [(&str, &Kind, &str); 2] = [("nodes", &NODE, "NodeMetrics"), ("pods", &POD, "PodMetrics")];

/// Returns the APIResourceList for discovery.
pub(super) fn list() -> Value {
    let resources = RESOURCES.map(|(plural, measured, kind)| {
        json!({"name": plural, "singularName": "", "namespaced": measured.is_namespaced(), "kind": kind,
            "verbs": ["get", "list"]})
    });
    json!({"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": API_VERSION, "resources": resources})
}

/// Serves a get or a list.
pub(super) fn serve(call: &RestRequest, address: &Address) -> Result<Response, Status> {
    let watches = address.watches || call.query.flag("watch");
    aggregated::authorize_address(&call.state, &call.cx, &call.method, address, watches)?;
    if !matches!(call.method, Method::GET | Method::HEAD) || watches {
        return Err(Status::new(Reason::MethodNotAllowed, "the metrics API supports only get and list"));
    }
    let found = RESOURCES.iter().find(|(plural, ..)| *plural == address.plural);
    let (_, measured, kind) = found.ok_or_else(Status::no_such_resource)?;
    let is_misplaced = address.namespace.is_some() && !measured.is_namespaced();
    if is_misplaced || address.subresource.is_some() {
        return Err(Status::no_such_resource());
    }
    let namespace = address.namespace.as_deref();
    if let Some(name) = &address.name {
        let object = call.state.registry.cache().get(measured, namespace, name);
        let metrics = object.and_then(|object| metrics(call, measured, kind, vec![object]).pop());
        return metrics
            .map(|item| respond::json(StatusCode::OK, &item))
            .ok_or_else(|| Status::not_found(measured, name));
    }
    let options = call.query.list(measured)?;
    let mut objects = call.state.registry.cache().list(measured, namespace);
    objects.retain(|stored| {
        let fields = || options.fields.matches(&measured.selectable_fields(&stored.to_value()));
        options.labels.matches(&stored.object.meta().labels) && (options.fields.is_empty() || fields())
    });
    let items = metrics(call, measured, kind, objects);
    let list = json!({"kind": format!("{kind}List"), "apiVersion": API_VERSION, "metadata": {}, "items": items});
    Ok(respond::json(StatusCode::OK, &list))
}

/// Returns the metrics of these nodes or pods, omitting those without a measurement.
fn metrics(call: &RestRequest, measured: &Kind, kind: &str, objects: Vec<Stored>) -> Vec<Value> {
    let to_metrics = |object: &Stored, time: &str, usage: &Value| {
        let meta = object.object.meta();
        let mut metrics = json!({
            "kind": kind, "apiVersion": API_VERSION, "timestamp": time, "window": WINDOW,
            "metadata": {"name": meta.name, "labels": meta.labels, "creationTimestamp": time},
        });
        if let Some(namespace) = &meta.namespace {
            metrics["metadata"]["namespace"] = json!(namespace);
        }
        metrics[if *measured == NODE { "usage" } else { "containers" }] = usage.clone();
        metrics
    };
    if *measured == NODE {
        let of_node = |node: Stored| {
            let (time, used) = report(call, &node.object.meta().name)?;
            Some(to_metrics(&node, &time, &used.node))
        };
        return objects.into_iter().filter_map(of_node).collect();
    }
    let mut reports: BTreeMap<String, Option<(String, ReportedUsage)>> = BTreeMap::new();
    let of_pod = |pod: Stored| {
        let node = pod.object.pod()?.node.as_deref()?.to_owned();
        let (time, used) = reports.entry(node).or_insert_with_key(|node| report(call, node)).as_ref()?;
        let meta = pod.object.meta();
        let containers = used.pods.get(&(meta.namespace.clone()?, meta.name.clone()))?;
        Some(to_metrics(&pod, time, containers))
    };
    objects.into_iter().filter_map(of_pod).collect()
}

/// A node's latest usage report.
struct ReportedUsage {
    node: Value,
    /// The containers of each pod, by namespace and name.
    pods: BTreeMap<(String, String), Value>,
}

/// Returns a node's latest usage with the time of its measurement.
fn report(call: &RestRequest, node: &str) -> Option<(String, ReportedUsage)> {
    let (usage, age) = (call.state.nodes)(node, None)?.usage?;
    let pods = usage.pods.into_iter().map(|pod| ((pod.namespace.clone(), pod.name.clone()), containers(&pod)));
    let used = ReportedUsage {
        node: amounts(usage.cpu_nanocores, usage.memory_bytes, usage.swap_bytes),
        pods: pods.collect(),
    };
    Some((rfc3339(call.state.registry.now() - age), used))
}

fn containers(pod: &PodUsage) -> Value {
    let container = |item: &ContainerUsage| json!({"name": item.name, "usage": amounts(item.cpu_nanocores, item.memory_bytes, item.swap_bytes)});
    pod.containers.iter().map(container).collect()
}

fn amounts(cpu_nanocores: u64, memory_bytes: u64, swap_bytes: Option<u64>) -> Value {
    let kibibytes = |bytes: u64| format!("{}Ki", bytes.div_ceil(1024));
    let mut amounts = json!({"cpu": format!("{cpu_nanocores}n"), "memory": kibibytes(memory_bytes)});
    if let Some(bytes) = swap_bytes {
        amounts["swap"] = json!(kibibytes(bytes));
    }
    amounts
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rest::tests::{app, call};
    use crate::testing::{Fixture, target};

    #[tokio::test]
    async fn serves_node_and_pod_metrics() {
        let fixture = Fixture::new().await;
        fixture.create(&target("nodes", None, "n1"), json!({})).await.unwrap();
        for (name, node) in [("p", "n1"), ("unmeasured", "n1"), ("elsewhere", "n2")] {
            let spec = json!({"nodeName": node, "containers": [{"name": "app", "image": "x"}]});
            let pod = json!({"metadata": {"labels": {"pod": name}}, "spec": spec});
            fixture.create(&target("pods", Some("default"), name), pod).await.unwrap();
        }
        let app = app(&fixture, "jane");
        let get = async |path: &str| call(&app, "GET", &format!("/apis/metrics.k8s.io{path}"), &[], "").await;
        let (_, nodes) = get("/v1beta1/nodes").await;
        assert_eq!((&nodes["kind"], nodes["items"].as_array().unwrap().len()), (&json!("NodeMetricsList"), 1));
        assert_eq!(nodes["items"][0]["usage"], json!({"cpu": "7n", "memory": "1Ki"}));
        assert_eq!(nodes["items"][0]["timestamp"], "2029-12-31T23:59:57Z");
        let (_, pods) = get("/v1beta1/namespaces/default/pods").await;
        let containers = json!([{"name": "app", "usage": {"cpu": "4n", "memory": "1Ki", "swap": "2Ki"}}]);
        assert_eq!(pods["items"].as_array().unwrap().len(), 1, "only one was measured");
        assert_eq!(pods["items"][0]["containers"], containers);
        assert_eq!(get("/v1beta1/namespaces/default/pods/p").await.1["containers"], containers);
        assert_eq!(get("/v1beta1/pods?labelSelector=pod%3Dother").await.1["items"], json!([]));
        for (path, code) in [
            ("/v1beta1/namespaces/default/pods/unmeasured", 404),
            ("/v1beta1/namespaces/default/nodes", 404),
            ("/v1beta1/ships", 404),
            ("/v1/nodes", 404),
            ("/v1beta1/nodes?watch=1", 405),
        ] {
            assert_eq!(get(path).await.0, code, "{path}");
        }
        assert_eq!(get("").await.1["preferredVersion"]["version"], "v1beta1");
        assert_eq!(get("/v1beta1").await.1["resources"][1]["kind"], "PodMetrics");
    }
}
