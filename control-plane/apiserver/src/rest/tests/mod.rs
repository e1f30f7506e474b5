//! Tests of the REST API: its contract case by case, and with a real kubectl if one is installed.

mod admission;
mod apply;
mod contract;
mod custom_resources;
mod kind_specific;
pub(crate) mod kubectl;
mod patches;
mod policies;
mod protobuf;
mod tokens;
mod watch_paths;
mod window;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use http_body_util::BodyExt;
use serde_json::Value;
use tower::ServiceExt;
use xebec_proto::v1::{
    CgroupUsage, ContainerDetails, ContainerUsage, DeviceUsage, FileSystemUsage, FilesUsage, ImageTraffic,
    InterfaceUsage, NodeDetails, NodeUsage, PodDetails, PodUsage, ProbeKind, ProbeResults, UsageWanted, VolumeUsage,
};

use super::{RestState, router};
use crate::aggregation::Aggregator;
use crate::authn::User;
use crate::outbound::{Dialer, NodeReport, NodeStreams};
use crate::registry::SystemEnvironment;
use crate::testing::{EchoNode, Fixture};

/// Returns the report of a connected node with usage metrics.
fn node_report() -> NodeReport {
    let container = ContainerUsage {
        name: "app".into(),
        cpu_nanocores: 4,
        memory_bytes: 3,
        cpu_time_ns: 1_500_000_000,
        started_at_ms: 2500,
        swap_bytes: Some(2048),
        details: Some(Box::new(container_details())),
    };
    let (namespace, name) = ("default".into(), "p".into());
    let volume = VolumeUsage { name: "v".into(), claim: "data".into(), capacity_bytes: 1024, ..VolumeUsage::default() };
    let (containers, volumes) = (vec![container], vec![volume]);
    let kind = ProbeKind::Liveness.into();
    let probes = vec![ProbeResults { container: "app".into(), kind, successful: 9, failed: 1 }];
    let used = PodUsage { cpu_nanocores: 5, memory_bytes: 6, ..PodUsage::default() };
    let eth0 = InterfaceUsage { name: "eth0".into(), received_bytes: 70, send_drops: 1, ..Default::default() };
    let files = |name: &str, bytes| FilesUsage { name: name.into(), bytes, inodes: 4 };
    let (interfaces, written) = (vec![eth0], Some(files("", 130)));
    let details = PodDetails { total: None, interfaces, volumes: vec![files("scratch", 20)], written };
    let details = Some(Box::new(details));
    let pod = PodUsage { namespace, name, containers, volumes, probes, details, ..used };
    let images = Some(ImageTraffic { from_registries: 3, from_nodes: 2, to_nodes: 1 });
    let (pods, cpu_time_ns) = (vec![pod], 9_000_000_000);
    let capacity = Some(VolumeUsage { capacity_bytes: 5000, used_bytes: 3000, inodes: 60, ..VolumeUsage::default() });
    let file_systems = vec![FileSystemUsage { device: "/dev/sda1".into(), room: capacity }];
    let details = Some(Box::new(NodeDetails { started_at_ms: 1000, file_systems, ..NodeDetails::default() }));
    let (cpu_nanocores, memory_bytes) = (7, 8);
    let usage = NodeUsage { cpu_nanocores, memory_bytes, pods, cpu_time_ns, images, swap_bytes: None, details };
    NodeReport { connected: true, usage: Some((usage, Duration::from_secs(3))) }
}

fn container_details() -> ContainerDetails {
    let disk = DeviceUsage { device: "/dev/sda".into(), reads: 2, read_bytes: 4096, ..DeviceUsage::default() };
    let total = CgroupUsage {
        cpu_periods: 10,
        throttled_periods: 4,
        throttled_ns: 500_000_000,
        memory_usage_bytes: 9,
        anonymous_bytes: 2,
        cache_bytes: 6,
        memory_limit_hits: 5,
        devices: vec![disk],
        ..CgroupUsage::default()
    };
    let files = |bytes| Some(FilesUsage { name: String::new(), bytes, inodes: 1 });
    ContainerDetails { total: Some(total), changes: files(100), logs: files(10) }
}

/// Builds the REST API's state, reaching nodes through `streams`.
pub(crate) fn state(fixture: &Fixture, streams: Arc<dyn NodeStreams>) -> RestState {
    let dialler = Dialer::new(fixture.cache.clone(), Arc::new(SystemEnvironment));
    dialler.set_node_streams(&streams);
    let aggregator = Aggregator::default();
    let nodes = Arc::new(|node: &str, _: Option<UsageWanted>| (node == "n1").then(node_report));
    let (registry, api_address) = (fixture.registry.clone(), "10.0.0.1:6443".into());
    RestState { registry, streams, nodes, dialler, aggregator, api_address }
}

/// Returns the router, with every request authenticated as `user`.
pub(super) fn app(fixture: &Fixture, user: &str) -> Router {
    app_with_state(state(fixture, Arc::new(EchoNode)), user)
}

/// Like `app`, with the given state.
pub(super) fn app_with_state(state: RestState, user: &str) -> Router {
    let user = Arc::new(User::new(user, []));
    let authenticate = move |mut request: Request| {
        request.extensions_mut().insert(user.clone());
        std::future::ready(request)
    };
    router(state).layer(axum::middleware::map_request(authenticate))
}

/// Sends a request to the router in-process and returns the status code and body.
pub(super) async fn call(
    app: &Router,
    method: &str,
    uri: &str,
    headers: &[(&str, &str)],
    body: impl Into<Body>,
) -> (u16, Value) {
    let (response, bytes) = raw(app, method, uri, headers, body).await;
    let value =
        serde_json::from_slice(&bytes).unwrap_or_else(|_| Value::String(String::from_utf8_lossy(&bytes).into_owned()));
    (response.status().as_u16(), value)
}

pub(super) async fn raw(
    app: &Router,
    method: &str,
    uri: &str,
    headers: &[(&str, &str)],
    body: impl Into<Body>,
) -> (Response<()>, Bytes) {
    let mut request = Request::builder().method(method).uri(uri);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let response = app.clone().oneshot(request.body(body.into()).unwrap()).await.unwrap();
    let (parts, body) = response.into_parts();
    let bytes = body.collect().await.unwrap().to_bytes();
    (Response::from_parts(parts, ()), bytes)
}
