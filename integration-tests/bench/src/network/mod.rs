//! Benchmarks node networking against a bare veth, kube-proxy, CoreDNS and nginx.
//!
//! ```text
//!  m1 master   w1, w2 nodes   w3 kube-proxy, CoreDNS   w4 servers behind Services
//!   └────────────┴──────────────┴───────────────────────┴── a bridge
//! ```
//!
//! Each host is a network namespace. The clients and most servers run in this process, with sockets in those
//! namespaces.

mod baselines;
mod dns;
mod pods;
mod proxy;
mod services;
mod traffic;

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
pub use baselines::Baselines;
use baselines::{NGINX_TLS_PORT, PAGE_PORT};
use clap::Args;
use dns::QueryRoute;
use http::Method;
use serde_json::Value as Json;
use services::{ServiceProxy, Services};
use xebec_integration_tests::artifacts::Artifacts;
use xebec_integration_tests::cluster::{Cluster, START_TIMEOUT};
use xebec_integration_tests::command::run_line;
use xebec_integration_tests::hosts::Host;
use xebec_integration_tests::plans;

use crate::api::administrator::{admin_tls_config, request, wait_for_default_service_account};
use crate::api::client::Connection;
pub use crate::compat::deprecated_network_aliases::*;
use crate::load::{RunStats, micros};
use crate::report::machine::load_average;
use crate::report::measurement::{self, Measurement};
use crate::report::row::{Column, Goal, Row, Value};
use crate::report::table;
use crate::rig::{Usage, write_certificates_for};

/// Time for a starting DNS server to learn all Services.
const DNS_SYNC_TIMEOUT: Duration = Duration::from_secs(120);
const DNS_PORT: u16 = 53;
const HTTPS_PORT: u16 = 443;

/// Command-line options.
#[derive(Args, Clone, Debug)]
pub struct Plan {
    /// Numbers of Services to test with
    #[arg(long, value_delimiter = ',', default_values_t = [100, 1_000, 10_000])]
    pub services: Vec<usize>,
    /// Endpoint changes for each number of Services
    #[arg(long, default_value_t = 20)]
    pub changes: usize,
    /// New connections per round
    #[arg(long, default_value_t = 3_000)]
    pub connections: usize,
    /// Number of pods to delete, one after another
    #[arg(long, default_value_t = 40)]
    pub endings: usize,
    /// Number of new Services whose DNS propagation is timed
    #[arg(long, default_value_t = 100)]
    pub names: usize,
    /// Duration of each traffic or query run in seconds
    #[arg(long, default_value_t = 5)]
    pub seconds: u64,
    /// Rounds of the pod-to-pod, DNS and ingress proxy benchmarks
    #[arg(long, default_value_t = 3)]
    pub rounds: usize,
}

impl Plan {
    fn duration(&self) -> Duration {
        Duration::from_secs(self.seconds.max(1))
    }
}

/// Runs the plan, printing results as they complete and tables at the end. Returns the number of missed targets.
/// Without `baselines`, Xebec is compared only with the veth and nginx. Requires a multi-threaded runtime.
pub async fn compare(plan: &Plan, artifacts: Artifacts, baselines: Option<&Baselines>) -> Result<usize> {
    baselines::require_nginx()?;
    let mut cluster = Cluster::prepare(plans::network(), artifacts)?;
    let result = run(plan, &mut cluster, baselines).await;
    cluster.save_logs_and_stop(&|message| eprintln!("{message}"));
    let (figures, parts) = result?;
    measurement::print(&figures);
    parts.iter().for_each(|rows| table::print(rows));
    let missed_figures = figures.iter().filter(|figure| figure.is_met() == Some(false)).count();
    Ok(missed_figures + parts.iter().map(|rows| table::missed(rows)).sum::<usize>())
}

/// Like [`compare`], but measures only the ingress proxy and nginx.
pub async fn compare_ingress(plan: &Plan, artifacts: Artifacts) -> Result<usize> {
    baselines::require_nginx()?;
    let mut cluster = Cluster::prepare(plans::network(), artifacts)?;
    let result = async { Testbed::start(&mut cluster).await?.proxies(plan).await }.await;
    cluster.save_logs_and_stop(&|message| eprintln!("{message}"));
    let rows = result?;
    table::print(&rows);
    Ok(table::missed(&rows))
}

async fn run(
    plan: &Plan,
    cluster: &mut Cluster,
    baselines: Option<&Baselines>,
) -> Result<(Vec<Measurement>, Vec<Vec<Row>>)> {
    let testbed = Testbed::start(cluster).await?;
    let mut parts = vec![printed(pods::compare_with_veth(&testbed.connection, plan, &cluster.plan.prefix).await?)];
    parts.push(testbed.services(plan, baselines).await.context("benchmark the service proxy")?);
    let terminations =
        pods::termination_latency(&testbed.connection, plan.endings).await.context("benchmark pod termination")?;
    let label = "pod deletion until all nodes have acknowledged it and the pod is signalled";
    let mut figures = vec![p99(label, &terminations, 250.0)];
    let names = testbed.dns_propagation(plan.names).await.context("benchmark DNS propagation")?;
    figures.push(p99("Service creation until a node resolves its name", &names, 100.0));
    parts.push(testbed.dns(plan, baselines).await.context("benchmark DNS queries")?);
    parts.push(testbed.proxies(plan).await.context("benchmark the ingress proxies")?);
    Ok((figures, parts))
}

/// Builds and prints a p99 latency result with its target, in milliseconds.
fn p99(label: &str, stats: &RunStats, target_ms: f64) -> Measurement {
    let figure = Measurement::new(format!("{label}, p99"), stats.p99.as_secs_f64() * 1_000.0, "ms", Some(target_ms));
    measurement::print_measurement(&figure);
    figure
}

/// The cluster, and the hosts for baselines and backend servers.
struct Testbed {
    connection: Connection,
    directory: PathBuf,
    kubeconfig: PathBuf,
    agent: u32,
    node: Host,
    baseline_host: Host,
    servers: Host,
}

impl Testbed {
    async fn start(cluster: &mut Cluster) -> Result<Testbed> {
        cluster.add_master()?;
        (0..2).try_for_each(|_| cluster.add_worker())?;
        cluster.wait_until_nodes_are_ready(START_TIMEOUT)?;
        cluster.allow_ingress_proxy()?;
        let connection = Connection::open(cluster.masters[0].api_address(), &admin_tls_config(cluster)?).await?;
        wait_for_default_service_account(&connection).await?;
        let [node, baseline_host, servers] = [1, 3, 4].map(|number| cluster.plan.worker(number));
        let agent = u32::try_from(cluster.workers[0].process()?.pid()).context("invalid process id")?;
        let (directory, kubeconfig) = (cluster.plan.directory(), cluster.kubeconfig());
        Ok(Testbed { connection, directory, kubeconfig, agent, node, baseline_host, servers })
    }

    async fn services(&self, plan: &Plan, baselines: Option<&Baselines>) -> Result<Vec<Row>> {
        // No host uses this address.
        let second = IpAddr::from([10, 98, 0, 200]);
        run_line(&format!("ip -n {} addr add {second}/24 dev eth0", self.servers.namespace))?;
        let (namespace, servers) = (self.servers.namespace_path(), [self.servers.address, second]);
        let mut services = Services::start(self.connection.clone(), &namespace, servers).await?;
        let start = |baselines: &Baselines| {
            baselines::kube_proxy(&self.baseline_host, &baselines.kube_proxy, &self.kubeconfig, &self.directory)
        };
        let baseline = baselines.map(start).transpose()?;
        let mut contenders =
            vec![ServiceProxy { name: "xebec", process: self.agent, namespace: self.node.namespace_path() }];
        if let Some(baseline) = &baseline {
            let namespace = self.baseline_host.namespace_path();
            contenders.push(ServiceProxy { name: "kube-proxy", process: baseline.id()?, namespace });
        }
        let (mut counts, mut rows) = (plan.services.clone(), Vec::new());
        counts.sort_unstable();
        for count in counts {
            let more = services.compare(plan, count, &contenders, baseline.as_ref().map(|baseline| &baseline.0)).await;
            rows.extend(printed(more.with_context(|| format!("with {count} Services"))?));
        }
        Ok(rows)
    }

    /// Returns the cluster DNS address, which the node itself serves.
    async fn dns_address(&self) -> Result<SocketAddr> {
        let path = "/api/v1/namespaces/kube-system/services/kube-dns";
        let service = request(&self.connection, Method::GET, path, &Json::Null).await?;
        let address = service["spec"]["clusterIP"].as_str().and_then(|address| address.parse().ok());
        Ok(SocketAddr::new(address.context("the kube-dns Service has no cluster IP")?, DNS_PORT))
    }

    /// Measures the time from creating each of `count` Services until the node resolves its name.
    async fn dns_propagation(&self, count: usize) -> Result<RunStats> {
        let route = QueryRoute { from: self.node.address, to: self.dns_address().await? };
        let (namespace, start, mut latencies) = (self.node.namespace_path(), Instant::now(), Vec::new());
        for number in 0..count {
            let (name, sent) = (format!("new-{number}"), Instant::now());
            let create = services::create(&self.connection, &name, SocketAddr::new(route.from, DNS_PORT));
            let known = dns::wait_until_resolved(&namespace, route, name.clone());
            let (_, known) = tokio::try_join!(create, known)?;
            latencies.push(micros(known.saturating_duration_since(sent)));
        }
        Ok(RunStats::new(latencies, start.elapsed()))
    }

    async fn dns(&self, plan: &Plan, baselines: Option<&Baselines>) -> Result<Vec<Row>> {
        let mut servers = vec![("xebec", self.agent, &self.node, self.dns_address().await?)];
        let start = |baselines: &Baselines| {
            baselines::coredns(&self.baseline_host, &baselines.coredns, &self.kubeconfig, &self.directory)
        };
        let baseline = baselines.map(start).transpose()?;
        if let Some(baseline) = &baseline {
            let to = SocketAddr::new(self.baseline_host.address, DNS_PORT);
            servers.push(("CoreDNS", baseline.id()?, &self.baseline_host, to));
        }
        let known = plan.services.iter().copied().max().unwrap_or(1);
        let mut rounds = vec![Vec::new(); servers.len()];
        for (_, _, host, to) in &servers {
            wait_for_dns_sync(host, *to, known).await?;
        }
        for _ in 0..plan.rounds.max(1) {
            for ((_, process, host, to), rounds) in servers.iter().zip(&mut rounds) {
                let before = Usage::of(*process)?.cpu;
                let route = QueryRoute { from: host.address, to: *to };
                let stats = dns::run_queries(&host.namespace_path(), route, known, plan.duration()).await?;
                rounds.push(Value::of(&stats, Usage::of(*process)?.cpu - before));
            }
        }
        let columns = servers.iter().zip(rounds).map(|((name, ..), rounds)| Column::of(name, rounds)).collect();
        Ok(printed(vec![row("DNS responses".to_owned(), "/s", columns, Goal::AtLeast(2.0))]))
    }

    /// Both proxies run in pods and are called at host ports, as external clients would call them.
    async fn proxies(&self, plan: &Plan) -> Result<Vec<Row>> {
        let certificates = self.directory.join("certificates");
        std::fs::create_dir_all(&certificates).context("create the certificate directory")?;
        write_certificates_for(&certificates, vec![self.node.address.to_string()], 0)?;
        let pod = SocketAddr::new(self.servers.address, PAGE_PORT);
        let _page = baselines::page_server(&self.servers, &self.directory)?;
        request(&self.connection, Method::POST, pods::PODS, &baselines::proxy("w1", &certificates, pod)?).await?;
        proxy::create_ingress(&self.connection, &certificates, pod).await?;
        let tls = proxy::client_tls(&certificates)?;
        let addresses = [HTTPS_PORT, NGINX_TLS_PORT].map(|port| SocketAddr::new(self.node.address, port));
        for address in addresses {
            proxy::wait_until_serving(address, &tls).await?;
        }
        let mut rounds = <[Vec<RunStats>; 2]>::default();
        for _ in 0..plan.rounds.max(1) {
            for (address, rounds) in addresses.iter().zip(&mut rounds) {
                rounds.push(proxy::load(*address, &tls, plan.duration()).await?);
            }
        }
        Ok(printed(nginx_comparison(&rounds)))
    }
}

/// The target is throughput and p99 latency within 10 % of nginx.
fn nginx_comparison(rounds: &[Vec<RunStats>; 2]) -> Vec<Row> {
    let columns = |value: fn(&RunStats) -> Value| -> Vec<Column> {
        let names = ["xebec", "nginx"].iter().zip(rounds);
        names.map(|(name, rounds)| Column::of(name, rounds.iter().map(value))).collect()
    };
    let p99 = |stats: &RunStats| Value::plain(stats.p99.as_secs_f64() * 1_000.0);
    let label = |label: &str| format!("{label} for 1 KB over TLS");
    vec![
        row(label("requests"), "/s", columns(|stats| Value::plain(stats.rate)), Goal::AtLeast(0.9)),
        row(label("p99 of requests"), "ms", columns(p99), Goal::AtMost(1.1)),
    ]
}

/// Waits until all Services resolve: a DNS server returns NXDOMAIN for names that it has not synced yet.
async fn wait_for_dns_sync(host: &Host, to: SocketAddr, services: usize) -> Result<()> {
    let start = tokio::time::Instant::now();
    let route = QueryRoute { from: host.address, to };
    while let Err(error) = dns::run_queries(&host.namespace_path(), route, services, Duration::from_secs(1)).await {
        if start.elapsed() > DNS_SYNC_TIMEOUT {
            return Err(error).context("the DNS server has not synced all Services");
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}

/// Returns the rate with the latency quantiles.
fn rate_and_latency(stats: &RunStats) -> Value {
    Value { number: stats.rate, quantiles: Some((stats.p50, stats.p99)), cpu: None }
}

fn row(label: String, unit: &'static str, columns: Vec<Column>, goal: Goal) -> Row {
    Row { load_average: load_average(), ..Row::new(label, unit, columns, goal) }
}

/// Prints the rows and returns them.
fn printed(rows: Vec<Row>) -> Vec<Row> {
    rows.iter().for_each(table::print_row);
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn target_is_met_within_ten_percent_of_nginx() {
        let round =
            |rate: f64, millis: u64| vec![RunStats { rate, p99: Duration::from_millis(millis), ..RunStats::default() }];
        let missed = |xebec: Vec<RunStats>| table::missed(&nginx_comparison(&[xebec, round(1_000.0, 100)]));
        assert_eq!((missed(round(900.0, 110)), missed(round(890.0, 100)), missed(round(890.0, 120))), (0, 1, 2));
    }
}
