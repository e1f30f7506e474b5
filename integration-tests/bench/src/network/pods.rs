//! Pod-to-pod traffic, and the delay until a deleted pod is signalled, which happens only after all nodes have
//! acknowledged its removal from the endpoints.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use http::Method;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use xebec_integration_tests::command::run_line;
use xebec_integration_tests::images::BUSYBOX;
use xebec_integration_tests::shop::is_ready;
use xebec_integration_tests::{containers, wait};

use super::traffic::{Server, ServerMode, connections, throughput};
use super::{Plan, rate_and_latency, row};
use crate::api::administrator::request;
use crate::api::client::Connection;
use crate::load::{RunStats, micros};
use crate::report::row::{Column, Goal, Row, Value as Number};

pub(super) const PODS: &str = "/api/v1/namespaces/default/pods";
const SERVICES: &str = "/api/v1/namespaces/default/services";
/// Exits immediately on SIGTERM.
const COMMAND: [&str; 3] = ["sh", "-c", "trap 'exit 0' TERM; while true; do sleep 1000 & wait; done"];
const POD_TIMEOUT: Duration = Duration::from_secs(120);
/// Time for the last endpoints to reach all nodes.
const SETTLE_TIME: Duration = Duration::from_secs(3);
const REPLY_PORT: u16 = 9001;
const SINK_PORT: u16 = 9002;

/// An address in a network namespace.
pub(super) struct Endpoint {
    namespace: PathBuf,
    address: IpAddr,
}

/// Compares pod-to-pod traffic, on one node and across two, with namespaces joined by a bare veth.
pub(super) async fn compare_with_veth(connection: &Connection, plan: &Plan, prefix: &str) -> Result<Vec<Row>> {
    let [a, b, far] = [
        start_pod(connection, "a", "w1").await?,
        start_pod(connection, "b", "w1").await?,
        start_pod(connection, "far", "w2").await?,
    ];
    let veth = veth(prefix)?;
    let mut rows = Vec::new();
    for (label, to) in [("pods on one node", &b), ("pods on two nodes", &far)] {
        let (mut xebec, mut bare) = (Vec::new(), Vec::new());
        for _ in 0..plan.rounds.max(1) {
            xebec.push(measure(&a, to, plan).await.context("between pods")?);
            bare.push(measure(&veth[0], &veth[1], plan).await.context("over a bare veth")?);
        }
        let columns = |value: fn(&(f64, RunStats)) -> Number| {
            vec![Column::of("xebec", xebec.iter().map(value)), Column::of("bare veth", bare.iter().map(value))]
        };
        rows.push(row(
            format!("one connection, {label}"),
            "MB/s",
            columns(|result| Number::plain(result.0)),
            Goal::None,
        ));
        rows.push(row(
            format!("new connections, {label}"),
            "/s",
            columns(|result| rate_and_latency(&result.1)),
            Goal::None,
        ));
    }
    for name in ["a", "b", "far"] {
        request(connection, Method::DELETE, &format!("{PODS}/{name}"), &Value::Null).await?;
    }
    Ok(rows)
}

async fn measure(from: &Endpoint, to: &Endpoint, plan: &Plan) -> Result<(f64, RunStats)> {
    let address_of = |port: u16| SocketAddr::new(to.address, port);
    let _reply_server = Server::start(&to.namespace, address_of(REPLY_PORT), ServerMode::Reply(1))?;
    let _sink_server = Server::start(&to.namespace, address_of(SINK_PORT), ServerMode::Sink)?;
    let rate = throughput(&from.namespace, address_of(SINK_PORT), plan.duration()).await?;
    Ok((rate, connections(&from.namespace, vec![address_of(REPLY_PORT)], plan.connections).await?))
}

/// Creates two namespaces joined only by a veth pair.
fn veth(prefix: &str) -> Result<[Endpoint; 2]> {
    let [a, b] = ["a", "b"].map(|end| format!("{prefix}-{end}"));
    run_line(&format!("ip netns add {a}"))?;
    run_line(&format!("ip netns add {b}"))?;
    run_line(&format!("ip -n {a} link add veth0 type veth peer name veth0 netns {b}"))?;
    let end = |namespace: &str, last: u8| {
        let address = IpAddr::from([10, 98, 1, last]);
        run_line(&format!("ip -n {namespace} addr add {address}/24 dev veth0"))?;
        run_line(&format!("ip -n {namespace} link set veth0 up"))?;
        anyhow::Ok(Endpoint { namespace: PathBuf::from("/run/netns").join(namespace), address })
    };
    Ok([end(&a, 1)?, end(&b, 2)?])
}

/// Measures the time from deleting each of `count` endpoint pods until it is signalled and exits.
pub(super) async fn termination_latency(connection: &Connection, count: usize) -> Result<RunStats> {
    let service =
        json!({"metadata": {"name": "ending"}, "spec": {"selector": {"app": "ending"}, "ports": [{"port": 80}]}});
    request(connection, Method::POST, SERVICES, &service).await?;
    let names: Vec<String> = (0..count).map(|number| format!("ending-{number}")).collect();
    for (name, node) in names.iter().zip(["w1", "w2"].into_iter().cycle()) {
        request(connection, Method::POST, PODS, &pod(name, node, "ending")).await?;
    }
    let mut processes = Vec::new();
    for name in &names {
        processes.push(process(&wait_until_ready(connection, name).await?)?);
    }
    sleep(SETTLE_TIME).await;
    let (started, mut latencies) = (Instant::now(), Vec::new());
    for (name, process) in names.iter().zip(processes) {
        let sent = Instant::now();
        request(connection, Method::DELETE, &format!("{PODS}/{name}"), &Value::Null).await?;
        while PathBuf::from(format!("/proc/{process}")).exists() {
            ensure!(sent.elapsed() < POD_TIMEOUT, "{name} did not terminate");
            sleep(Duration::from_millis(1)).await;
        }
        latencies.push(micros(sent.elapsed()));
    }
    Ok(RunStats::new(latencies, started.elapsed()))
}

/// Starts a pod on this node, and waits until it runs.
async fn start_pod(connection: &Connection, name: &str, node: &str) -> Result<Endpoint> {
    request(connection, Method::POST, PODS, &pod(name, node, "traffic")).await?;
    let pod = wait_until_ready(connection, name).await?;
    let address = pod["status"]["podIP"].as_str().and_then(|address| address.parse().ok());
    let namespace = PathBuf::from(format!("/proc/{}/ns/net", process(&pod)?));
    Ok(Endpoint { namespace, address: address.context("the running pod has no IP address")? })
}

async fn wait_until_ready(connection: &Connection, name: &str) -> Result<Value> {
    let path = format!("{PODS}/{name}");
    wait::until_async(&format!("{name} to be ready"), POD_TIMEOUT, async || {
        let pod = request(connection, Method::GET, &path, &Value::Null).await;
        let pod = pod.map_err(|error| wait::PermanentError(format!("{error:#}")))?;
        ensure!(is_ready(&pod), "{}", pod["status"]);
        Ok(pod)
    })
    .await
}

/// Returns the host PID of the pod's first process.
fn process(pod: &Value) -> Result<i32> {
    containers::pids(pod, COMMAND[0])?.first().copied().context("the running pod has no process")
}

/// Service environment variables are disabled: with 10,000 Services they exceed Linux's limit for starting a process.
pub(super) fn pod(name: &str, node: &str, app: &str) -> Value {
    let container = json!({"name": "main", "image": BUSYBOX, "command": COMMAND, "imagePullPolicy": "Never"});
    let spec = json!({
        "nodeName": node, "containers": [container], "automountServiceAccountToken": false, "enableServiceLinks": false,
    });
    json!({"metadata": {"name": name, "labels": {"app": app}}, "spec": spec})
}
