//! Benchmarks the service proxy against kube-proxy in nftables mode. Both handle the same thousands of Services, on
//! separate hosts.

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use futures::{StreamExt, TryStreamExt, stream};
use http::Method;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use xebec_integration_tests::hosts::process::Process;

use super::traffic::{Server, ServerMode, connections, throughput, wait_for_reply};
use super::{Plan, rate_and_latency, row};
use crate::api::administrator::request;
use crate::api::client::Connection;
use crate::load::{RunStats, micros};
use crate::report::row::{Column, Goal, Row, Value as Number};
use crate::rig::Usage;

const SERVICES: &str = "/api/v1/namespaces/default/services";
const SLICES: &str = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices";
/// Number of concurrent creates.
const CREATE_CONCURRENCY: usize = 32;
/// Time for thousands of new Services to be programmed.
const SYNC_TIMEOUT: Duration = Duration::from_secs(300);
/// Time for one endpoint change to take effect.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);
/// kube-proxy syncs at most once per second; with a longer pause between changes, none is delayed by that limit.
const CHANGE_INTERVAL: Duration = Duration::from_millis(1_300);
/// Duration of the idle CPU measurement.
const IDLE_TIME: Duration = Duration::from_secs(10);
const PORT: u16 = 80;
const REPLY_PORT: u16 = 9001;
const SINK_PORT: u16 = 9002;
/// Number of Services that new connections cycle through.
const TARGET_SERVICES: usize = 100;
/// From this many Services on, a change must cost at most a tenth of kube-proxy's CPU time.
const LARGE_SERVICE_COUNT: usize = 10_000;

/// A service proxy under test.
pub(super) struct ServiceProxy {
    pub(super) name: &'static str,
    pub(super) process: u32,
    pub(super) namespace: PathBuf,
}

/// Services that route to one of two servers.
pub(super) struct Services {
    connection: Connection,
    servers: [IpAddr; 2],
    /// The cluster IP and port of each Service.
    addresses: Vec<SocketAddr>,
    sink: SocketAddr,
    _running: Vec<Server>,
}

/// The results of one round.
struct RoundResult {
    throughput: f64,
    connections: RunStats,
    change: RunStats,
    /// CPU milliseconds per change.
    cpu: f64,
}

impl Services {
    /// Starts the servers at two addresses of one host, and creates a Service for the sink server.
    pub(super) async fn start(connection: Connection, namespace: &Path, servers: [IpAddr; 2]) -> Result<Services> {
        let address_of = |server: usize, port: u16| SocketAddr::new(servers[server], port);
        let running = vec![
            Server::start(namespace, address_of(0, REPLY_PORT), ServerMode::Reply(0))?,
            Server::start(namespace, address_of(1, REPLY_PORT), ServerMode::Reply(1))?,
            Server::start(namespace, address_of(0, SINK_PORT), ServerMode::Sink)?,
        ];
        let sink = create(&connection, "swallowing", address_of(0, SINK_PORT)).await?;
        Ok(Services { connection, servers, addresses: Vec::new(), sink, _running: running })
    }

    /// Creates Services until there are `count`.
    async fn fill(&mut self, count: usize) -> Result<()> {
        let (connection, to) = (&self.connection, SocketAddr::new(self.servers[0], REPLY_PORT));
        let creates = stream::iter(self.addresses.len()..count)
            .map(|number| async move { create(connection, &name(number), to).await });
        let created: Vec<SocketAddr> =
            creates.buffered(CREATE_CONCURRENCY).try_collect().await.context("create Services")?;
        self.addresses.extend(created);
        Ok(())
    }

    /// Measures with `count` Services: first Xebec, while kube-proxy is frozen, then kube-proxy.
    pub(super) async fn compare(
        &mut self,
        plan: &Plan,
        count: usize,
        proxies: &[ServiceProxy],
        baseline: Option<&Process>,
    ) -> Result<Vec<Row>> {
        self.fill(count).await?;
        let last = *self.addresses.last().context("at least one Service is needed")?;
        for proxy in proxies {
            let known = wait_for_reply(&proxy.namespace, last, 0, SYNC_TIMEOUT).await;
            known.with_context(|| format!("{} has not synced all Services", proxy.name))?;
        }
        let mut rounds = Vec::new();
        for (number, proxy) in proxies.iter().enumerate() {
            let frozen = baseline.filter(|_| number == 0);
            frozen.map_or(Ok(()), Process::freeze)?;
            let round = self.measure(plan, proxy).await;
            frozen.map_or(Ok(()), Process::thaw)?;
            rounds.push((proxy.name, round.with_context(|| proxy.name.to_owned())?));
        }
        Ok(rows(count, &rounds))
    }

    async fn measure(&self, plan: &Plan, proxy: &ServiceProxy) -> Result<RoundResult> {
        let from = proxy.namespace.as_path();
        let targets = self.addresses.iter().take(TARGET_SERVICES).copied().collect();
        // Changes are measured last, so that a process that was frozen has caught up.
        let throughput = throughput(from, self.sink, plan.duration()).await?;
        let connections = connections(from, targets, plan.connections).await?;
        let (change, cpu) = self.change(plan.changes, proxy).await?;
        Ok(RoundResult { throughput, connections, change, cpu })
    }

    /// Repeatedly switches the first Service to the other server. Returns the latency from sending a change until a
    /// client reaches the new server, and the CPU cost.
    async fn change(&self, changes: usize, proxy: &ServiceProxy) -> Result<(RunStats, f64)> {
        let used = || Usage::cpu_with_children(proxy.process);
        let (before, start) = (used()?, Instant::now());
        sleep(IDLE_TIME).await;
        let idle = (used()? - before).as_secs_f64() / start.elapsed().as_secs_f64();
        let (before, start, mut latencies) = (used()?, Instant::now(), Vec::new());
        // An even number of changes restores the original state.
        for number in 1..=changes.next_multiple_of(2).max(2) {
            let server = number % 2;
            let expected_byte = u8::try_from(server).unwrap_or_default();
            sleep(CHANGE_INTERVAL).await;
            let (path, to) = (format!("{SLICES}/{}", name(0)), SocketAddr::new(self.servers[server], REPLY_PORT));
            let (sent, slice) = (Instant::now(), slice(&name(0), to));
            let change = request(&self.connection, Method::PUT, &path, &slice);
            let seen = wait_for_reply(&proxy.namespace, self.addresses[0], expected_byte, CHANGE_TIMEOUT);
            let (_, seen) = tokio::try_join!(change, seen).context("change a Service's endpoint")?;
            latencies.push(micros(seen.saturating_duration_since(sent.into_std())));
        }
        sleep(CHANGE_INTERVAL).await;
        let cpu = (used()? - before).as_secs_f64() - idle * start.elapsed().as_secs_f64();
        let cost = cpu.max(0.0) * 1_000.0 / latencies.len() as f64;
        Ok((RunStats::new(latencies, start.elapsed()), cost))
    }
}

fn rows(count: usize, rounds: &[(&str, RoundResult)]) -> Vec<Row> {
    let columns = |value: fn(&RoundResult) -> Number| -> Vec<Column> {
        rounds.iter().map(|(name, round)| Column::of(name, [value(round)])).collect()
    };
    let cpu_goal = if count < LARGE_SERVICE_COUNT { Goal::None } else { Goal::AtMost(0.1) };
    vec![
        row(
            format!("one connection, {count} Services"),
            "MB/s",
            columns(|round| Number::plain(round.throughput)),
            Goal::None,
        ),
        row(
            format!("new connections, {count} Services"),
            "/s",
            columns(|round| rate_and_latency(&round.connections)),
            Goal::None,
        ),
        row(
            format!("endpoint change, {count} Services"),
            "",
            columns(|round| Number { number: 0.0, ..rate_and_latency(&round.change) }),
            Goal::None,
        ),
        row(
            format!("CPU time per change, {count} Services"),
            "ms",
            columns(|round| Number::plain(round.cpu)),
            cpu_goal,
        ),
    ]
}

pub(super) fn name(number: usize) -> String {
    format!("s-{number:05}")
}

/// Creates a Service with one endpoint and returns its address.
pub(super) async fn create(connection: &Connection, name: &str, to: SocketAddr) -> Result<SocketAddr> {
    let service = json!({"metadata": {"name": name}, "spec": {"ports": [{"port": PORT, "protocol": "TCP"}]}});
    let created = request(connection, Method::POST, SERVICES, &service).await?;
    request(connection, Method::POST, SLICES, &slice(name, to)).await?;
    let address = created["spec"]["clusterIP"].as_str().and_then(|address| address.parse().ok());
    Ok(SocketAddr::new(address.context("the Service has no cluster IP")?, PORT))
}

fn slice(service: &str, to: SocketAddr) -> Value {
    json!({
        "metadata": {"name": service, "labels": {"kubernetes.io/service-name": service}}, "addressType": "IPv4",
        "endpoints": [{"addresses": [to.ip()], "conditions": {"ready": true}}],
        "ports": [{"name": "", "port": to.port(), "protocol": "TCP"}],
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::table::missed;

    #[test]
    fn changes_are_ten_times_cheaper_with_many_services() {
        let round = |cpu: f64| RoundResult {
            throughput: 1.0,
            connections: RunStats::default(),
            change: RunStats::default(),
            cpu,
        };
        let missed =
            |count: usize, xebec: f64| missed(&rows(count, &[("xebec", round(xebec)), ("kube-proxy", round(50.0))]));
        assert_eq!((missed(10_000, 5.0), missed(10_000, 6.0), missed(100, 60.0)), (0, 1, 0));
    }
}
