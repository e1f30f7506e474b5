//! `nodes/NAME/proxy`: serves the kubelet API of a node from what its session reports. A node forwards requests to its
//! own port here as well.

mod cadvisor;
mod metrics;
mod pods;
mod run;
mod summary;
mod text_format;

use std::time::Duration;

use axum::response::Response;
use http::{Method, StatusCode};
use jiff::Timestamp;
use serde_json::{Value, json};
use summary::Summary;
use tokio::time::Instant;
use xebec_kinds::kinds;
use xebec_model::value::{number, text};
use xebec_model::{Reason, Status};
use xebec_proto::v1::{LogStream, NodeUsage, OpenStream, UsageWanted, open_stream};

use super::destination::Destination;
use crate::authz::Attributes;
use crate::outbound::NodeReport;
use crate::registry::{RequestContext, Stored, Target, rfc3339};
use crate::request::query::Query;
use crate::rest::{RestState, logs, respond};

/// The kubelet port, which clients may include in the node name.
const KUBELET_PORT: &str = "10250";
/// An agent reports detailed usage within a second. Scrapers time out after ten.
const DETAILS_WAIT: Duration = Duration::from_secs(4);
const DETAILS_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Whether the caller may read this node endpoint without the `nodes/proxy` permission. The permissions are those that
/// a kubelet checks, so the published roles of metrics-server and Prometheus are sufficient.
pub(super) fn is_allowed_by_subresource(
    state: &RestState,
    cx: &RequestContext,
    verb: &str,
    target: &Target,
    tail: &str,
) -> bool {
    let Some(rbac_subresource) = rbac_subresource(tail).filter(|_| *target.kind == kinds::NODE && verb == "get") else {
        return false;
    };
    let (resource, name) = (target.kind.plural, Some(target.name.as_str()));
    let attributes = Attributes { resource, subresource: rbac_subresource, name, ..Attributes::blank(&cx.user, verb) };
    state.registry.authorize_attributes(&attributes).is_ok()
}

/// Returns the node subresource that authorizes an endpoint in RBAC rules.
fn rbac_subresource(tail: &str) -> Option<&'static str> {
    Some(match tail.trim_start_matches('/').split('/').next()? {
        "configz" => "configz",
        "healthz" => "healthz",
        "logs" => "log",
        "metrics" => "metrics",
        "pods" | "runningpods" => "pods",
        "stats" => "stats",
        _ => return None,
    })
}

/// Serves a kubelet endpoint of the node.
pub(super) async fn serve(
    state: &RestState,
    cx: &RequestContext,
    node: &Destination,
    tail: &str,
    method: &Method,
    query: Query,
) -> Result<Response, Status> {
    let name = node.name.as_str();
    if !matches!(node.port.as_str(), "" | KUBELET_PORT) {
        let message = format!("node {name} opens no port to masters: omit the port {}", node.port);
        return Err(Status::bad_request(message));
    }
    let endpoint = tail.trim_matches('/');
    if let (&Method::POST, Some(container_path)) = (method, endpoint.strip_prefix("run/")) {
        return run::serve(state, cx, name, container_path, query.text("cmd")).await;
    }
    // A kubelet serves these for any method.
    let allows_any_method = endpoint == "healthz" || endpoint.split('/').next() == Some("metrics");
    if !allows_any_method && !matches!(*method, Method::GET | Method::HEAD) {
        return Err(Status::new(Reason::MethodNotAllowed, "this node endpoint supports only GET and HEAD"));
    }
    let cache = state.registry.cache();
    let object = cache.get(&kinds::NODE, None, name).ok_or_else(|| Status::not_found(&kinds::NODE, name))?;
    let node_usage = |detail| node_usage(state, name, detail);
    match endpoint {
        "healthz" => health(name, (state.nodes)(name, None).as_ref()),
        "pods" => Ok(respond::json_bytes(StatusCode::OK, pods::document(&cache.pods_on_node(name)))),
        "runningpods" => {
            let mut running = cache.pods_on_node(name);
            running.retain(pods::is_running);
            Ok(respond::json_bytes(StatusCode::OK, pods::document(&running)))
        }
        "stats/summary" => {
            let detail = (!query.flag("only_cpu_and_memory")).then_some(UsageWanted { files: true });
            let (usage, measured) = node_usage(detail).await?;
            let (node, time) = (object.to_value(), rfc3339(measured));
            let summary = Summary { cache, node: &node, usage: &usage, time };
            Ok(respond::json(StatusCode::OK, &summary.document()))
        }
        "configz" => Ok(respond::json(StatusCode::OK, &configuration(&object.to_value()))),
        "metrics" => {
            let usage = (state.nodes)(name, None).and_then(|report| report.usage).map(|(usage, _)| usage);
            Ok(metrics_response(metrics::agent(name, &cache.pods_on_node(name), &usage.unwrap_or_default())))
        }
        "metrics/resource" => {
            let (usage, measured) = node_usage(None).await?;
            Ok(metrics_response(metrics::resource(&usage, measured.as_millisecond())))
        }
        "metrics/cadvisor" => {
            let (usage, measured) = node_usage(Some(UsageWanted { files: false })).await?;
            Ok(metrics_response(cadvisor::page(cache, &object.to_value(), &usage, measured.as_millisecond())))
        }
        "metrics/probes" => Ok(metrics_response(metrics::probes(cache, &node_usage(None).await?.0))),
        "metrics/slis" => Ok(metrics_response(metrics::slis((state.nodes)(name, None).as_ref()))),
        "logs" => {
            let up = if tail.ends_with('/') { "../" } else { "" };
            let endpoint = pods::index_of_logs(&cache.pods_on_node(name), up);
            Ok(respond::bytes_as("text/html; charset=utf-8", endpoint.into()))
        }
        endpoint if endpoint.starts_with("containerLogs/") => {
            let open = log_stream(&cache.pods_on_node(name), endpoint, logs::options(&query, state.registry.now())?)?;
            logs::stream_from_node(state, name, open, cx.deadline).await
        }
        endpoint => Err(Status::new(Reason::NotFound, unknown_endpoint(name, endpoint))),
    }
}

/// Returns the node's usage and the time of its measurement. Waits briefly for details that the node is not collecting
/// yet, because clients rely on them.
async fn node_usage(
    state: &RestState,
    name: &str,
    detail: Option<UsageWanted>,
) -> Result<(NodeUsage, Timestamp), Status> {
    let end = Instant::now() + DETAILS_WAIT;
    loop {
        let (usage, age) =
            (state.nodes)(name, detail).and_then(|report| report.usage).ok_or_else(|| no_usage_report(name))?;
        if detail.is_none() || usage.details.is_some() || Instant::now() >= end {
            return Ok((usage, state.registry.now() - whole_seconds(age)));
        }
        tokio::time::sleep(DETAILS_POLL_INTERVAL).await;
    }
}

fn unknown_endpoint(name: &str, endpoint: &str) -> String {
    format!(
        "node {name} has no endpoint {endpoint:?}; supported endpoints are configz, \
         containerLogs/NAMESPACE/POD/CONTAINER, healthz, logs, metrics, metrics/cadvisor, metrics/probes, \
         metrics/resource, metrics/slis, pods, runningpods, stats/summary and, for POST, \
         run/NAMESPACE/POD/CONTAINER"
    )
}

fn metrics_response(text: String) -> Response {
    respond::bytes_as("text/plain; version=0.0.4; charset=utf-8", text.into())
}

/// Builds the log stream request for `containerLogs/NAMESPACE/POD/CONTAINER`.
fn log_stream(bound: &[Stored], endpoint: &str, options: LogStream) -> Result<OpenStream, Status> {
    let parts: Vec<&str> = endpoint.split('/').skip(1).collect();
    let &[namespace, name, container] = parts.as_slice() else {
        return Err(Status::bad_request("the path must be containerLogs/NAMESPACE/POD/CONTAINER"));
    };
    let is_match = |pod: &&Stored| {
        let meta = pod.object.meta();
        meta.name == name && meta.namespace.as_deref() == Some(namespace)
    };
    let pod = bound.iter().find(is_match).ok_or_else(|| Status::not_found(&kinds::POD, name))?;
    if !pods::containers(&pod.to_value()).any(|candidate| candidate == container) {
        return Err(Status::new(Reason::NotFound, format!("pod {name} has no container {container:?}")));
    }
    Ok(OpenStream {
        stream_id: String::new(),
        namespace: namespace.to_owned(),
        pod: name.to_owned(),
        pod_uid: pod.object.meta().uid.clone(),
        container: container.to_owned(),
        kind: Some(open_stream::Kind::Logs(options)),
    })
}

/// Returns the parts of a KubeletConfiguration that apply to Xebec's agent and are known to the master.
fn configuration(node: &Value) -> Value {
    let max_pods = text(node, "/status/capacity/pods").and_then(|number| number.parse::<i64>().ok());
    let has_port = number(node, "/status/daemonEndpoints/kubeletEndpoint/Port").is_some_and(|port| port != 0);
    json!({"kubeletconfig": {
        "kind": "KubeletConfiguration", "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "enableServer": has_port, "maxPods": max_pods, "podCIDR": text(node, "/spec/podCIDR"), "registerNode": true,
        "imagePullCredentialsVerificationPolicy": "NeverVerifyPreloadedImages",
    }})
}

fn no_usage_report(name: &str) -> Status {
    Status::unreachable(format!("node {name} has not reported its resource usage to this master"))
}

fn health(name: &str, report: Option<&NodeReport>) -> Result<Response, Status> {
    match report.is_some_and(|report| report.connected) {
        true => Ok(respond::text(StatusCode::OK, "ok")),
        false => Err(Status::unreachable(format!("node {name} has no session with this master"))),
    }
}

fn whole_seconds(age: Duration) -> jiff::SignedDuration {
    jiff::SignedDuration::from_secs(i64::try_from(age.as_secs()).unwrap_or_default())
}
