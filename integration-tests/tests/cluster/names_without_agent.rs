//! A pod looks names up without pause while its agent is restarted, killed, kept down and started again. No query is ever repeated, so a
//! single lost packet fails the scenario.

use std::io::{Read, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream, UdpSocket};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::json;
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::hosts::inside;
use xebec_integration_tests::outside_names::OutsideNames;
use xebec_integration_tests::{cleanup, containers, shop, wait};

/// The longest that a lookup may take.
const REQUIRED: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(10);
const DOWN: Duration = Duration::from_secs(10);
const SOON: Duration = Duration::from_secs(60);
const NO_ERROR: u8 = 0;
const SERVFAIL: u8 = 2;
const NXDOMAIN: u8 = 3;
/// A Service that is created while the agent is down.
const LATE: &str = "late.shop.svc.cluster.local";

/// Where a pod sends its queries from, and to.
struct Resolver {
    namespace: PathBuf,
    server: SocketAddr,
}

pub(crate) fn play(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let _outside = OutsideNames::start(&cluster.workers[0].host, Ipv4Addr::new(192, 0, 2, 33))?;
    let outcome = start_pod(&client, &cluster.workers[0].host.name).and_then(|pod| outages(cluster, &client, &pod));
    client.run(&["delete", "pod/resolver", "service/late", "--ignore-not-found", "-n", shop::NAMESPACE])?;
    outcome
}

fn outages(cluster: &mut Cluster, client: &Client, pod: &Resolver) -> Result<()> {
    pod.measure("three restarts by SIGTERM", || {
        (0..3).try_for_each(|_| {
            cluster.workers[0].end(SOON)?;
            cluster.restart_worker(0)?;
            wait_until_back(cluster, pod)
        })
    })?;
    // Queries that the agent has read when it is killed are lost with it, so these begin at its death.
    cluster.workers[0].kill()?;
    let down = pod.measure("down for 10 s after SIGKILL", || {
        client.run(&["create", "service", "clusterip", "late", "--tcp=80", "-n", shop::NAMESPACE])?;
        std::thread::sleep(DOWN);
        pod.expect(LATE, SERVFAIL)
    });
    pod.measure("start after SIGKILL", || cluster.restart_worker(0).and_then(|()| wait_until_back(cluster, pod)))?;
    down.and_then(|()| pod.expect(LATE, NO_ERROR))
}

/// Only an agent that has heard from a master denies the name of a Service, and only after the previous standby has exited is it alone.
fn wait_until_back(cluster: &Cluster, pod: &Resolver) -> Result<()> {
    wait::until("the new agent to answer alone", SOON, || {
        pod.expect("none.shop.svc.cluster.local", NXDOMAIN)?;
        let standbys = cleanup::running_for(&cluster.workers[0].directory().join("dns"))?;
        let agent = cluster.workers[0].process()?.pid();
        ensure!(standbys.len() == 1 && status(standbys[0], "PPid")? == agent.to_string(), "standbys: {standbys:?}");
        eprintln!("  the standby at rest: {} of anonymous memory", status(standbys[0], "RssAnon")?);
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
    let pod = shop::ready_pod(client, &["resolver", "-n", shop::NAMESPACE], SOON)?;
    let pid = containers::pids(&pod, "sleep")?.pop_first().context("the pod has a process")?;
    let service = client.get(&["service", "kube-dns", "-n", "kube-system"])?;
    let server: IpAddr = service["spec"]["clusterIP"].as_str().context("the name server has an address")?.parse()?;
    Ok(Resolver { namespace: Path::new("/proc").join(pid.to_string()).join("ns/net"), server: (server, 53).into() })
}

impl Resolver {
    fn expect(&self, name: &str, code: u8) -> Result<()> {
        inside(&self.namespace, || self.by_udp(name, code))
    }

    fn measure(&self, what: &str, event: impl FnOnce() -> Result<()>) -> Result<()> {
        let lookup = |round: usize| match round % 3 {
            0 => self.search_for_service(),
            1 => self.by_tcp("till.shop.svc.cluster.local"),
            _ => self.by_udp(&format!("uncached-{round}.example"), NO_ERROR),
        };
        let is_over = AtomicBool::new(false);
        let (happened, times) = std::thread::scope(|scope| {
            let lookups = scope.spawn(|| inside(&self.namespace, || repeat(&lookup, &is_over)));
            let happened = event();
            is_over.store(true, Ordering::Relaxed);
            (happened, lookups.join())
        });
        let times = times.map_err(|_| anyhow!("the lookups panicked"))?.with_context(|| format!("lookups: {what}"))?;
        happened.with_context(|| what.to_owned())?;
        let longest = times.iter().max().context("a lookup was made")?;
        eprintln!("  {what}: {} lookups, none failed, the longest took {longest:.1?}", times.len());
        ensure!(*longest <= REQUIRED, "{what}: a lookup took {longest:?}");
        Ok(())
    }

    /// As a resolver looks for `till.shop` along its search list.
    fn search_for_service(&self) -> Result<()> {
        self.by_udp("till.shop.shop.svc.cluster.local", NXDOMAIN)?;
        self.by_udp("till.shop.svc.cluster.local", NO_ERROR)
    }

    fn by_udp(&self, name: &str, code: u8) -> Result<()> {
        let (socket, mut reply) = (UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?, [0; 512]);
        socket.set_read_timeout(Some(REQUIRED * 5))?;
        socket.send_to(&query(name), self.server)?;
        socket.recv(&mut reply).with_context(|| format!("no answer for {name}"))?;
        ensure!(reply[3] & 0x0f == code, "{name} got code {}, not {code}", reply[3] & 0x0f);
        Ok(())
    }

    fn by_tcp(&self, name: &str) -> Result<()> {
        let (mut stream, query, mut reply) = (TcpStream::connect_timeout(&self.server, SOON)?, query(name), [0; 6]);
        stream.set_read_timeout(Some(REQUIRED * 5))?;
        stream.write_all(&[&u16::try_from(query.len())?.to_be_bytes()[..], &query].concat())?;
        stream.read_exact(&mut reply).with_context(|| format!("no answer by TCP for {name}"))?;
        ensure!(reply[5] & 0x0f == NO_ERROR, "{name} got code {} by TCP", reply[5] & 0x0f);
        Ok(())
    }
}

/// Returns how long each lookup took.
fn repeat(lookup: &impl Fn(usize) -> Result<()>, is_over: &AtomicBool) -> Result<Vec<Duration>> {
    let mut times = Vec::new();
    while times.is_empty() || !is_over.load(Ordering::Relaxed) {
        let started = Instant::now();
        lookup(times.len())?;
        times.push(started.elapsed());
        std::thread::sleep(PAUSE);
    }
    Ok(times)
}

/// For the IPv4 address of `name`.
fn query(name: &str) -> Vec<u8> {
    let mut query = vec![0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    for label in name.split('.') {
        query.push(u8::try_from(label.len()).expect("labels are short"));
        query.extend(label.as_bytes());
    }
    query.extend([0, 0, 1, 0, 1]);
    query
}
