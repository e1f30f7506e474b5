//! Generates steady traffic to the sample shop from outside the cluster and from a pod, and records which requests
//! failed during which event.

use std::fmt::Write as _;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::ops::Range;
use std::path::PathBuf;
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};

use crate::cluster::Cluster;
use crate::load::request_loops;
use crate::load::request_loops::Schedule;
use crate::load::samples::{Clock, Sample};
use crate::{containers, hosts, http, shop};

/// The interval between two requests of one client.
const INTERVAL: Duration = Duration::from_millis(50);
/// A query is sent once, so a lost packet, which stalls a real resolver for 5 s, counts as a failure.
const DNS_TIMEOUT: Duration = Duration::from_secs(3);
/// A query for the A record of the shop's Service.
const QUERY: &[u8] = b"\x12\x34\x01\0\0\x01\0\0\0\0\0\0\x04till\x04shop\x03svc\x07cluster\x05local\0\0\x01\0\x01";
/// The name prefix of clients that only send DNS queries.
const DNS_CLIENT_PREFIX: &str = "DNS";

/// The running clients.
pub struct ShopTraffic {
    clock: Clock,
    clients: Vec<(String, JoinHandle<Result<Vec<Sample>>>)>,
    events: Vec<(&'static str, Range<Duration>)>,
    /// The periods during which a node was actually disconnected.
    outages: Vec<Range<Duration>>,
}

impl ShopTraffic {
    /// Starts clients against each worker's node port, with new and with persistent connections, and clients inside the
    /// client pod.
    pub fn start(cluster: &Cluster) -> Result<ShopTraffic> {
        ShopTraffic::start_without(cluster, None)
    }

    /// Like [`Self::start`], without the node port of the worker at index `down`.
    pub fn start_without(cluster: &Cluster, down: Option<usize>) -> Result<ShopTraffic> {
        let client = cluster.client();
        let client_pod = client.get(&["pod", "visitor", "-n", shop::NAMESPACE])?;
        let pid =
            containers::pids(&client_pod, "sleep")?.pop_first().context("the client pod has no running process")?;
        let pod = PathBuf::from(format!("/proc/{pid}/ns/net"));
        let service = SocketAddr::new(shop::cluster_address(&client)?.parse()?, 80);
        let name_server = client.get(&["service", "kube-dns", "-n", "kube-system"])?;
        let name_server = name_server["spec"]["clusterIP"].as_str().context("kube-dns has no address")?.parse()?;

        let mut traffic =
            ShopTraffic { clock: Clock::start(), clients: Vec::new(), events: Vec::new(), outages: Vec::new() };
        for (_, worker) in cluster.workers.iter().enumerate().filter(|(index, _)| Some(*index) != down) {
            let (name, port) = (&worker.host.name, SocketAddr::new(worker.host.address, shop::NODE_PORT));
            traffic.add(format!("new connections to {name}"), None, move |schedule, clock| {
                request_loops::with_new_connections(port, schedule, clock)
            });
            traffic.add(format!("one connection to {name}"), None, move |schedule, clock| {
                request_loops::with_keep_alive(port, schedule, clock)
            });
        }
        traffic.add("a pod, to the Service".to_owned(), Some(pod.clone()), move |schedule, clock| {
            request_loops::repeat(schedule, clock, || http::get(service, "/").map(drop))
        });
        traffic.add(format!("{DNS_CLIENT_PREFIX} in a pod"), Some(pod), move |schedule, clock| {
            request_loops::repeat(schedule, clock, || look_up(name_server, service.ip()))
        });
        Ok(traffic)
    }

    fn add(
        &mut self,
        name: String,
        namespace: Option<PathBuf>,
        client: impl FnOnce(Schedule, &Clock) -> Vec<Sample> + Send + 'static,
    ) {
        let schedule = Schedule::staggered(6, INTERVAL).cycle().nth(self.clients.len()).expect("a cycle is infinite");
        let clock = self.clock.clone();
        let run = move || Ok(client(schedule, &clock));
        let thread = std::thread::spawn(move || match namespace {
            Some(namespace) => hosts::inside(&namespace, run),
            None => run(),
        });
        self.clients.push((name, thread));
    }

    /// Runs one event and attributes the requests made during it to that event.
    pub fn during(&mut self, event: &'static str, work: impl FnOnce(&mut ShopTraffic) -> Result<()>) -> Result<()> {
        let start = self.clock.now();
        let outcome = work(self).with_context(|| format!("event \"{event}\""));
        self.events.push((event, start..self.clock.now()));
        outcome
    }

    /// Records an outage for the duration of `work`, which disconnects a node. HTTP requests in flight during that time
    /// may fail.
    pub fn outage(&mut self, work: impl FnOnce() -> Result<()>) -> Result<()> {
        let start = self.clock.now();
        let outcome = work();
        self.outages.push(start..self.clock.now());
        outcome
    }

    /// Stops the clients. Returns a table of the events, and the requests that should not have failed.
    pub fn finish(self) -> Result<(String, Vec<String>)> {
        self.clock.stop();
        let mut requests = Vec::new();
        for (name, thread) in self.clients {
            let samples = thread.join().map_err(|_| anyhow!("client \"{name}\" panicked"))??;
            requests.extend(samples.into_iter().map(|sample| (name.clone(), sample)));
        }
        let mut table =
            format!("{:52} {:>8} {:>6} {:>12} {:>11}\n", "event", "requests", "failed", "slowest HTTP", "slowest DNS");
        for (event, time) in &self.events {
            let during = || requests.iter().filter(|(_, sample)| overlaps(sample, time));
            let slowest = |dns: bool| {
                let of_kind = during().filter(|(name, _)| name.starts_with(DNS_CLIENT_PREFIX) == dns);
                of_kind.map(|(_, sample)| sample.took.as_millis()).max().unwrap_or_default()
            };
            let (total, failed) = (during().count(), during().filter(|(_, sample)| sample.failure.is_some()).count());
            writeln!(table, "{event:52} {total:8} {failed:6} {:9} ms {:8} ms", slowest(false), slowest(true))?;
        }
        let failures = requests.iter().filter_map(|(name, sample)| {
            let may_fail =
                !name.starts_with(DNS_CLIENT_PREFIX) && self.outages.iter().any(|time| overlaps(sample, time));
            let failure = sample.failure.as_ref().filter(|_| !may_fail)?;
            let event = self.events.iter().find(|(_, time)| overlaps(sample, time)).map_or("none", |(event, _)| event);
            Some(format!("{:.2?}, event \"{event}\", {name}: {failure}", sample.at))
        });
        Ok((table, failures.collect()))
    }
}

fn overlaps(request: &Sample, time: &Range<Duration>) -> bool {
    request.at >= time.start && request.at - request.took < time.end
}

fn look_up(name_server: IpAddr, expected: IpAddr) -> Result<()> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    socket.set_read_timeout(Some(DNS_TIMEOUT))?;
    socket.connect((name_server, 53))?;
    socket.send(QUERY)?;
    let mut response = [0; 512];
    let length = socket.recv(&mut response).context("wait for the DNS response")?;
    // The only record is last in the response and ends with its address.
    let address = response[..length].last_chunk::<4>().map(|bytes| IpAddr::from(*bytes));
    ensure!(
        address == Some(expected),
        "the DNS response has code {} and does not contain the shop's address",
        response[3] & 0xf
    );
    Ok(())
}
