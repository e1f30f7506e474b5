//! Serves `metrics.k8s.io/v1beta1`: the usage of existing nodes and pods, from `nodes/NAME/proxy/stats/summary`. A node
//! that does not respond is omitted with its pods, as is a container with only one sample. Also serves
//! `external.metrics.k8s.io/v1beta1`, with the constant length of a queue outside the cluster.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use crate::api_client::ApiClient;
use crate::reply::Reply;
use crate::request::Request;

const GROUP: &str = "metrics.k8s.io";
const EXTERNAL: &str = "external.metrics.k8s.io";
pub(crate) const VERSION: &str = "v1beta1";
/// The sampling interval of nodes, over which their CPU usage is averaged.
const WINDOW: &str = "10s";
/// The query parameters that select objects.
const SELECTORS: [&str; 2] = ["labelSelector", "fieldSelector"];

/// The parts of a resource path below a group version.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ResourcePath<'a> {
    pub(crate) group: &'static str,
    /// Empty for all namespaces.
    pub(crate) namespace: &'a str,
    /// `nodes` or `pods`, or the name of an external metric.
    pub(crate) resource: &'a str,
    /// Empty for a list.
    pub(crate) name: &'a str,
}

/// Parses a path. Returns `None` if it names no resource.
pub(crate) fn parse_path(path: &str) -> Option<ResourcePath<'_>> {
    let (named, rest) = path.strip_prefix("/apis/")?.split_once('/')?;
    let (group, rest) = ([GROUP, EXTERNAL].into_iter().find(|group| *group == named)?, rest.strip_prefix(VERSION)?);
    let segments: Vec<&str> = rest.split('/').filter(|segment| !segment.is_empty()).collect();
    let (namespace, rest) = match segments.as_slice() {
        ["namespaces", namespace, rest @ ..] => (*namespace, rest),
        rest => ("", rest),
    };
    let (resource, name) = match rest {
        [resource] => (*resource, ""),
        [resource, name] => (*resource, *name),
        _ => return None,
    };
    Some(ResourcePath { group, namespace, resource, name })
}

/// Serves an authorized request.
pub(crate) fn handle(api: &ApiClient, request: &Request) -> Result<Reply> {
    if request.method != "GET" {
        return Ok(Reply::status(405, "MethodNotAllowed", "metrics can only be read"));
    }
    let Some(path) = parse_path(request.path()) else {
        return Ok(discovery_document(request.path()).as_ref().map_or_else(not_found, Reply::json));
    };
    if path.group == EXTERNAL {
        return Ok(if path.resource == "queue" { Reply::json(&queue()) } else { not_found() });
    }
    let selectors = request.parameters(&SELECTORS);
    let items = match path.resource {
        "nodes" => nodes(api, &selectors)?,
        "pods" => pods(api, path.namespace, &selectors)?,
        _ => return Ok(not_found()),
    };
    if path.name.is_empty() {
        return Ok(Reply::json(&list(kind_of(path.resource), &items)));
    }
    let named = items.iter().find(|item| item["metadata"]["name"] == path.name);
    Ok(named.map_or_else(not_found, Reply::json))
}

fn not_found() -> Reply {
    Reply::status(404, "NotFound", "the server could not find the requested resource")
}

/// Returns the external metric, a queue length that is always 6.
fn queue() -> Value {
    let value = json!({"metricName": "queue", "metricLabels": {}, "timestamp": null, "value": "6"});
    let version = format!("{EXTERNAL}/{VERSION}");
    json!({"kind": "ExternalMetricValueList", "apiVersion": version, "metadata": {}, "items": [value]})
}

fn kind_of(resource: &str) -> &'static str {
    if resource == "nodes" { "NodeMetrics" } else { "PodMetrics" }
}

fn list(kind: &str, items: &[Value]) -> Value {
    json!({"kind": format!("{kind}List"), "apiVersion": format!("{GROUP}/{VERSION}"), "metadata": {}, "items": items})
}

/// Returns the discovery document at `path`.
fn discovery_document(path: &str) -> Option<Value> {
    let resource = |name: &str, namespaced: bool| json!({"name": name, "singularName": "", "namespaced": namespaced, "kind": kind_of(name), "verbs": ["get", "list"]});
    let version = json!({"groupVersion": format!("{GROUP}/{VERSION}"), "version": VERSION});
    let group = json!({
        "kind": "APIGroup", "apiVersion": "v1", "name": GROUP, "versions": [version], "preferredVersion": version});
    match path.trim_start_matches("/apis").trim_matches('/').split('/').collect::<Vec<_>>().as_slice() {
        [""] => Some(json!({"kind": "APIGroupList", "apiVersion": "v1", "groups": [group]})),
        [GROUP] => Some(group),
        [GROUP, VERSION] => Some(json!({
            "kind": "APIResourceList", "apiVersion": "v1", "groupVersion": format!("{GROUP}/{VERSION}"),
            "resources": [resource("nodes", false), resource("pods", true)],
        })),
        [EXTERNAL, VERSION] => Some(json!({
            "kind": "APIResourceList", "apiVersion": "v1", "groupVersion": format!("{EXTERNAL}/{VERSION}"),
            "resources": [{"name": "queue", "singularName": "", "namespaced": true, "kind": "ExternalMetricValueList", "verbs": ["get"]}],
        })),
        _ => None,
    }
}

fn nodes(api: &ApiClient, selectors: &str) -> Result<Vec<Value>> {
    let nodes = items(api, &format!("/api/v1/nodes?{selectors}"))?;
    let metrics = nodes.iter().filter_map(|node| {
        let summary = summary(api, node)?;
        let mut item = item("NodeMetrics", node, &summary["node"]);
        item["usage"] = usage(&summary["node"])?;
        Some(item)
    });
    Ok(metrics.collect())
}

fn pods(api: &ApiClient, namespace: &str, selectors: &str) -> Result<Vec<Value>> {
    let namespace = if namespace.is_empty() { String::new() } else { format!("/namespaces/{namespace}") };
    let listed = items(api, &format!("/api/v1{namespace}/pods?{selectors}"))?;
    let key = |object: &Value| (object["namespace"].to_string(), object["name"].to_string());
    let mut measured = BTreeMap::new();
    for summary in items(api, "/api/v1/nodes")?.iter().filter_map(|node| summary(api, node)) {
        let pods = summary["pods"].as_array().cloned().unwrap_or_default();
        measured.extend(pods.into_iter().map(|pod| (key(&pod["podRef"]), pod)));
    }
    let metrics = listed.iter().filter_map(|pod| {
        let measured = measured.get(&key(&pod["metadata"]))?;
        let containers = measured["containers"].as_array()?.iter().filter_map(container).collect::<Vec<_>>();
        let mut item = item("PodMetrics", pod, measured);
        item["containers"] = json!(containers);
        (!containers.is_empty()).then_some(item)
    });
    Ok(metrics.collect())
}

fn items(api: &ApiClient, path: &str) -> Result<Vec<Value>> {
    api.get(path)?["items"].as_array().cloned().with_context(|| format!("the response for {path} is not a list"))
}

/// Returns the node's stats summary. On failure, logs the error and returns `None`.
fn summary(api: &ApiClient, node: &Value) -> Option<Value> {
    let name = node["metadata"]["name"].as_str()?;
    let response = api.get(&format!("/api/v1/nodes/{name}/proxy/stats/summary"));
    response.inspect_err(|error| eprintln!("skipping a node: {error:#}")).ok()
}

/// Returns the fields that NodeMetrics and PodMetrics have in common.
fn item(kind: &str, object: &Value, measured: &Value) -> Value {
    let time = &measured["cpu"]["time"];
    let (metadata, mut item_metadata) =
        (&object["metadata"], json!({"name": object["metadata"]["name"], "creationTimestamp": time}));
    for field in ["namespace", "labels"].into_iter().filter(|field| !metadata[*field].is_null()) {
        item_metadata[field] = metadata[field].clone();
    }
    json!({
        "kind": kind, "apiVersion": format!("{GROUP}/{VERSION}"), "metadata": item_metadata, "timestamp": time, "window": WINDOW})
}

fn container(measured: &Value) -> Option<Value> {
    Some(json!({"name": measured["name"], "usage": usage(measured)?}))
}

/// Returns CPU and memory usage as quantities.
fn usage(measured: &Value) -> Option<Value> {
    let (cpu, memory) = (measured["cpu"]["usageNanoCores"].as_u64()?, measured["memory"]["workingSetBytes"].as_u64()?);
    Some(json!({"cpu": format!("{cpu}n"), "memory": format!("{}Ki", memory / 1024)}))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_resolve_to_resources_or_discovery_documents() {
        let root = format!("/apis/{GROUP}/{VERSION}");
        let path = |namespace, resource, name| Some(ResourcePath { group: GROUP, namespace, resource, name });
        assert_eq!(parse_path(&format!("{root}/nodes/n1")), path("", "nodes", "n1"));
        assert_eq!(parse_path(&format!("{root}/namespaces/a/pods")), path("a", "pods", ""));
        let queue = parse_path("/apis/external.metrics.k8s.io/v1beta1/namespaces/a/queue");
        assert_eq!(queue, Some(ResourcePath { group: EXTERNAL, namespace: "a", resource: "queue", name: "" }));
        assert_eq!(parse_path(&root), None);
        assert_eq!(discovery_document(&root).unwrap()["kind"], "APIResourceList");
        assert_eq!(discovery_document("/apis").unwrap()["kind"], "APIGroupList");
        assert_eq!(discovery_document("/openapi/v3"), None);
    }
}
