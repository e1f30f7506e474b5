//! `nodes/NAME/proxy`: what a node says of itself, as far as its session brings it here. What a node is asked at its own port, it passes on
//! to here.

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
use tokio::time::Instant;
use xebec_api::value::{number, text};
use xebec_api::{Reason, Status, kinds};
use xebec_proto::v1::{LogStream, NodeUsage, OpenStream, UsageWanted, open_stream};

use super::destination::Destination;
use crate::authz::Attributes;
use crate::nodes::NodeReport;
use crate::registry::{RequestContext, Stored, Target, rfc3339};
use crate::request::query::Query;
use crate::rest::{RestState, logs, respond};
use summary::Summary;

/// The port of a kubelet, by which clients may name a node.
const KUBELET: &str = "10250";
/// An agent tells details within a second. Collectors give up after ten.
const DETAILS_WAIT: Duration = Duration::from_secs(4);
const DETAILS_LOOK: Duration = Duration::from_millis(200);

/// Whether this is a page of a node that the caller may see without a right to all of them. The rights are those that a kubelet asks for,
/// so that the published roles of metrics-server and Prometheus are enough.
pub(super) fn may_see(state: &RestState, cx: &RequestContext, verb: &str, target: &Target, tail: &str) -> bool {
    let Some(part) = part(tail).filter(|_| *target.kind == kinds::NODE && verb == "get") else { return false };
    let (resource, name) = (target.kind.plural, Some(target.name.as_str()));
    let wanted = Attributes { resource, subresource: part, name, ..Attributes::blank(&cx.user, verb) };
    state.registry.authorize_attributes(&wanted).is_ok()
}

/// The subresource of nodes that stands for a page in roles.
fn part(tail: &str) -> Option<&'static str> {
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

/// Serves one of its pages.
pub(super) async fn serve(
    state: &RestState,
    cx: &RequestContext,
    node: &Destination,
    tail: &str,
    method: &Method,
    query: Query,
) -> Result<Response, Status> {
    let name = node.name.as_str();
    if !matches!(node.port.as_str(), "" | KUBELET) {
        let message = format!("node {name} opens no port to masters: leave the port {} out", node.port);
        return Err(Status::bad_request(message));
    }
    let page = tail.trim_matches('/');
    if let (&Method::POST, Some(place)) = (method, page.strip_prefix("run/")) {
        return run::serve(state, cx, name, place, query.text("cmd")).await;
    }
    // A kubelet shows these whatever the method.
    let is_for_all = page == "healthz" || page.split('/').next() == Some("metrics");
    if !is_for_all && !matches!(*method, Method::GET | Method::HEAD) {
        return Err(Status::new(Reason::MethodNotAllowed, "what a node says of itself can only be read"));
    }
    let cache = state.registry.cache();
    let object = cache.get(&kinds::NODE, None, name).ok_or_else(|| Status::not_found(&kinds::NODE, name))?;
    let used = |wanted| used(state, name, wanted);
    match page {
        "healthz" => health(name, (state.nodes)(name, None).as_ref()),
        "pods" => Ok(respond::json_bytes(StatusCode::OK, pods::document(&cache.pods_on_node(name)))),
        "runningpods" => {
            let mut running = cache.pods_on_node(name);
            running.retain(pods::is_running);
            Ok(respond::json_bytes(StatusCode::OK, pods::document(&running)))
        }
        "stats/summary" => {
            let wanted = (!query.flag("only_cpu_and_memory")).then_some(UsageWanted { files: true });
            let (usage, measured) = used(wanted).await?;
            let (node, time) = (object.to_value(), rfc3339(measured));
            let summary = Summary { cache, node: &node, usage: &usage, time };
            Ok(respond::json(StatusCode::OK, &summary.document()))
        }
        "configz" => Ok(respond::json(StatusCode::OK, &configuration(&object.to_value()))),
        "metrics" => {
            let usage = (state.nodes)(name, None).and_then(|report| report.usage).map(|(usage, _)| usage);
            Ok(samples(metrics::agent(name, &cache.pods_on_node(name), &usage.unwrap_or_default())))
        }
        "metrics/resource" => {
            let (usage, measured) = used(None).await?;
            Ok(samples(metrics::resource(&usage, measured.as_millisecond())))
        }
        "metrics/cadvisor" => {
            let (usage, measured) = used(Some(UsageWanted { files: false })).await?;
            Ok(samples(cadvisor::page(cache, &object.to_value(), &usage, measured.as_millisecond())))
        }
        "metrics/probes" => Ok(samples(metrics::probes(cache, &used(None).await?.0))),
        "metrics/slis" => Ok(samples(metrics::service_levels((state.nodes)(name, None).as_ref()))),
        "logs" => {
            let up = if tail.ends_with('/') { "../" } else { "" };
            let page = pods::index_of_logs(&cache.pods_on_node(name), up);
            Ok(respond::bytes_as("text/html; charset=utf-8", page.into()))
        }
        page if page.starts_with("containerLogs/") => {
            let open = output(&cache.pods_on_node(name), page, logs::options(&query, state.registry.now())?)?;
            logs::show(state, name, open, cx.deadline).await
        }
        page => Err(Status::new(Reason::NotFound, no_such_page(name, page))),
    }
}

/// What the node uses, and when that was measured. Details that it does not measure yet are waited for a moment: readers count on them.
async fn used(state: &RestState, name: &str, wanted: Option<UsageWanted>) -> Result<(NodeUsage, Timestamp), Status> {
    let end = Instant::now() + DETAILS_WAIT;
    loop {
        let (usage, age) = (state.nodes)(name, wanted).and_then(|report| report.usage).ok_or_else(|| unheard(name))?;
        if wanted.is_none() || usage.details.is_some() || Instant::now() >= end {
            return Ok((usage, state.registry.now() - whole_seconds(age)));
        }
        tokio::time::sleep(DETAILS_LOOK).await;
    }
}

fn no_such_page(name: &str, page: &str) -> String {
    format!(
        "node {name} has no page {page:?}: there are configz, containerLogs/NAMESPACE/POD/CONTAINER, healthz, logs, metrics, metrics/cadvisor, metrics/probes, metrics/resource, metrics/slis, pods, runningpods, stats/summary and, for POST, run/NAMESPACE/POD/CONTAINER"
    )
}

fn samples(text: String) -> Response {
    respond::bytes_as("text/plain; version=0.0.4; charset=utf-8", text.into())
}

/// The output of the container that a page `containerLogs/NAMESPACE/POD/CONTAINER` names.
fn output(bound: &[Stored], page: &str, wanted: LogStream) -> Result<OpenStream, Status> {
    let parts: Vec<&str> = page.split('/').skip(1).collect();
    let &[namespace, name, container] = parts.as_slice() else {
        return Err(Status::bad_request("logs are at containerLogs/NAMESPACE/POD/CONTAINER"));
    };
    let is_it = |pod: &&Stored| {
        let meta = pod.object.meta();
        meta.name == name && meta.namespace.as_deref() == Some(namespace)
    };
    let pod = bound.iter().find(is_it).ok_or_else(|| Status::not_found(&kinds::POD, name))?;
    if !pods::containers(&pod.to_value()).any(|one| one == container) {
        return Err(Status::new(Reason::NotFound, format!("pod {name} has no container {container:?}")));
    }
    Ok(OpenStream {
        stream_id: String::new(),
        namespace: namespace.to_owned(),
        pod: name.to_owned(),
        pod_uid: pod.object.meta().uid.clone(),
        container: container.to_owned(),
        kind: Some(open_stream::Kind::Logs(wanted)),
    })
}

/// What of a kubelet's configuration is true of our agents, and known here.
fn configuration(node: &Value) -> Value {
    let most = text(node, "/status/capacity/pods").and_then(|number| number.parse::<i64>().ok());
    let has_port = number(node, "/status/daemonEndpoints/kubeletEndpoint/Port").is_some_and(|port| port != 0);
    json!({"kubeletconfig": {
        "kind": "KubeletConfiguration", "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "enableServer": has_port, "maxPods": most, "podCIDR": text(node, "/spec/podCIDR"), "registerNode": true,
        "imagePullCredentialsVerificationPolicy": "NeverVerifyPreloadedImages",
    }})
}

fn unheard(name: &str) -> Status {
    Status::unreachable(format!("node {name} has not said to this master what it uses"))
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
