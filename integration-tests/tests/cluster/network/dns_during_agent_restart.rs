//! A pod sends DNS queries continuously while its node's agent is restarted, killed, left down and started again.
//! Queries are never retried, so a single lost packet fails the scenario.

use std::io::{Read, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream, UdpSocket};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::json;
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::fakes::upstream_dns::FakeUpstreamDns;
use xebec_integration_tests::hosts::inside;
use xebec_integration_tests::{cleanup, containers, shop, wait};

/// The longest that a lookup may take.
const MAX_LOOKUP_TIME: Duration = Duration::from_secs(1);
const LOOKUP_INTERVAL: Duration = Duration::from_millis(10);
const AGENT_DOWNTIME: Duration = Duration::from_secs(10);
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
const NO_ERROR: u8 = 0;
const SERVFAIL: u8 = 2;
const NXDOMAIN: u8 = 3;
/// A Service that is created while the agent is down.
const LATE_SERVICE: &str = "late.shop.svc.cluster.local";

/// The network namespace that a pod's queries are sent from, and the DNS server that they are sent to.
struct Resolver {
    namespace: PathBuf,
    server: SocketAddr,
}

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let _upstream_dns = FakeUpstreamDns::start(&cluster.workers[0].host, Ipv4Addr::new(192, 0, 2, 33))?;
    let outcome = start_pod(&client, &cluster.workers[0].host.name).and_then(|pod| outages(cluster, &client, &pod));
    client.run(&["delete", "pod/resolver", "service/late", "--ignore-not-found", "-n", shop::NAMESPACE])?;
    outcome
}

fn outages(cluster: &mut Cluster, client: &Client, pod: &Resolver) -> Result<()> {
    pod.measure("three restarts by SIGTERM", || {
        (0..3).try_for_each(|_| {
            cluster.workers[0].stop(WAIT_TIMEOUT)?;
            cluster.restart_worker(0)?;
            wait_until_back(cluster, pod)
        })
    })?;
    // Queries that the agent has already read are lost when it is killed, so the measurement starts after the kill.
    cluster.workers[0].kill()?;
    let down = pod.measure("down for 10 s after SIGKILL", || {
        client.run(&["create", "service", "clusterip", "late", "--tcp=80", "-n", shop::NAMESPACE])?;
        std::thread::sleep(AGENT_DOWNTIME);
        pod.expect(LATE_SERVICE, SERVFAIL)
    });
    pod.measure("start after SIGKILL", || cluster.restart_worker(0).and_then(|()| wait_until_back(cluster, pod)))?;
    down.and_then(|()| pod.expect(LATE_SERVICE, NO_ERROR))
}

/// Waits until the new agent is the only DNS server. It returns NXDOMAIN for a Service name only after it has synced
/// with a master, and the previous standby must have exited.
fn wait_until_back(cluster: &Cluster, pod: &Resolver) -> Result<()> {
    wait::until("the new agent to take over DNS", WAIT_TIMEOUT, || {
        pod.expect("none.shop.svc.cluster.local", NXDOMAIN)?;
        let standbys = cleanup::running_for(&cluster.workers[0].directory().join("dns"))?;
        let agent = cluster.workers[0].process()?.pid();
        ensure!(standbys.len() == 1 && status(standbys[0], "PPid")? == agent.to_string(), "standbys: {standbys:?}");
        eprintln!("  idle standby: {} of anonymous memory", status(standbys[0], "RssAnon")?);
        Ok(())
    })
}

fn status(pid: i32, field: &str) -> Result<String> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let value = status.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    Ok(value.with_context(|| format!("{field} of process {pid}"))?.trim().to_owned())
}

/// The pod tolerates everything, so that it stays while its node is not Ready.
fn start_pod(client: &Client, node: &str) -> Result<Resolver> {
    let container = json!({"name": "c", "image": "localhost/busybox:1", "command": ["sleep", "1000000"]});
    let spec = json!({"nodeName": node, "terminationGracePeriodSeconds": 1, "tolerations": [{"operator": "Exists"}],
        "containers": [container]});
    let metadata = json!({"name": "resolver", "namespace": shop::NAMESPACE});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec});
    client.run_with_input(&["apply", "-f", "-"], &pod.to_string())?;
    let pod = shop::ready_pod(client, &["resolver", "-n", shop::NAMESPACE], WAIT_TIMEOUT)?;
    let pid = containers::pids(&pod, "sleep")?.pop_first().context("the pod has no process")?;
    let service = client.get(&["service", "kube-dns", "-n", "kube-system"])?;
    let server: IpAddr = service["spec"]["clusterIP"].as_str().context("the DNS Service has no cluster IP")?.parse()?;
    Ok(Resolver { namespace: Path::new("/proc").join(pid.to_string()).join("ns/net"), server: (server, 53).into() })
}

impl Resolver {
    fn expect(&self, name: &str, code: u8) -> Result<()> {
        inside(&self.namespace, || self.by_udp(name, code))
    }

    fn measure(&self, phase: &str, event: impl FnOnce() -> Result<()>) -> Result<()> {
        let lookup = |round: usize| match round % 3 {
            0 => self.search_for_service(),
            1 => self.by_tcp("till.shop.svc.cluster.local"),
            _ => self.by_udp(&format!("uncached-{round}.example"), NO_ERROR),
        };
        let stop = AtomicBool::new(false);
        let (event_result, times) = std::thread::scope(|scope| {
            let lookups = scope.spawn(|| inside(&self.namespace, || repeat(&lookup, &stop)));
            let event_result = event();
            stop.store(true, Ordering::Relaxed);
            (event_result, lookups.join())
        });
        let times = times.map_err(|_| anyhow!("the lookups panicked"))?.with_context(|| format!("lookups: {phase}"))?;
        event_result.with_context(|| phase.to_owned())?;
        let longest = times.iter().max().context("no lookup was made")?;
        eprintln!("  {phase}: {} lookups, none failed, the longest took {longest:.1?}", times.len());
        ensure!(*longest <= MAX_LOOKUP_TIME, "{phase}: a lookup took {longest:?}");
        Ok(())
    }

    /// Looks up `till.shop` as a resolver does, following its search list.
    fn search_for_service(&self) -> Result<()> {
        self.by_udp("till.shop.shop.svc.cluster.local", NXDOMAIN)?;
        self.by_udp("till.shop.svc.cluster.local", NO_ERROR)
    }

    fn by_udp(&self, name: &str, code: u8) -> Result<()> {
        let (socket, mut reply) = (UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?, [0; 512]);
        socket.set_read_timeout(Some(MAX_LOOKUP_TIME * 5))?;
        socket.send_to(&query(name), self.server)?;
        socket.recv(&mut reply).with_context(|| format!("no answer for {name}"))?;
        ensure!(reply[3] & 0x0f == code, "{name} got code {}, not {code}", reply[3] & 0x0f);
        Ok(())
    }

    fn by_tcp(&self, name: &str) -> Result<()> {
        let (mut stream, query, mut reply) =
            (TcpStream::connect_timeout(&self.server, WAIT_TIMEOUT)?, query(name), [0; 6]);
        stream.set_read_timeout(Some(MAX_LOOKUP_TIME * 5))?;
        stream.write_all(&[&u16::try_from(query.len())?.to_be_bytes()[..], &query].concat())?;
        stream.read_exact(&mut reply).with_context(|| format!("no answer by TCP for {name}"))?;
        ensure!(reply[5] & 0x0f == NO_ERROR, "{name} got code {} by TCP", reply[5] & 0x0f);
        Ok(())
    }
}

/// Returns how long each lookup took.
fn repeat(lookup: &impl Fn(usize) -> Result<()>, stop: &AtomicBool) -> Result<Vec<Duration>> {
    let mut times = Vec::new();
    while times.is_empty() || !stop.load(Ordering::Relaxed) {
        let started = Instant::now();
        lookup(times.len())?;
        times.push(started.elapsed());
        std::thread::sleep(LOOKUP_INTERVAL);
    }
    Ok(times)
}

/// Builds an A query for `name`.
fn query(name: &str) -> Vec<u8> {
    let mut query = vec![0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    for label in name.split('.') {
        query.push(u8::try_from(label.len()).expect("labels are short"));
        query.extend(label.as_bytes());
    }
    query.extend([0, 0, 1, 0, 1]);
    query
}
