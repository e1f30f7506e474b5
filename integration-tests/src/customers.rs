//! Steady load on the sample shop from outside and from a pod, with a record of what failed during which event.

use std::fmt::Write as _;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::ops::Range;
use std::path::PathBuf;
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};

use crate::cluster::Cluster;
use crate::moments::{Clock, Moment};
use crate::visits::{self, Rhythm};
use crate::{containers, hosts, http, shop};

/// Between two requests of one client.
const INTERVAL: Duration = Duration::from_millis(50);
/// A query is sent once, so a lost packet, which stalls a real resolver for 5 s, counts as a failure.
const DNS_TIMEOUT: Duration = Duration::from_secs(3);
/// A query for the A record of the shop's Service.
const QUERY: &[u8] = b"\x12\x34\x01\0\0\x01\0\0\0\0\0\0\x04till\x04shop\x03svc\x07cluster\x05local\0\0\x01\0\x01";
/// The names of clients that only look a name up begin with this.
const RESOLVER: &str = "DNS";

/// The running clients.
pub struct Customers {
    clock: Clock,
    clients: Vec<(String, JoinHandle<Result<Vec<Moment>>>)>,
    events: Vec<(&'static str, Range<Duration>)>,
    /// When a node was really cut off.
    outages: Vec<Range<Duration>>,
}

impl Customers {
    /// Starts clients at each worker's node port, with new and with kept connections, and in the visitor pod.
    pub fn start(cluster: &Cluster) -> Result<Customers> {
        let client = cluster.client();
        let visitor = client.get(&["pod", "visitor", "-n", shop::NAMESPACE])?;
        let pid = containers::pids(&visitor, "sleep")?.pop_first().context("the visitor has no process")?;
        let pod = PathBuf::from(format!("/proc/{pid}/ns/net"));
        let service = SocketAddr::new(shop::cluster_address(&client)?.parse()?, 80);
        let name_server = client.get(&["service", "kube-dns", "-n", "kube-system"])?;
        let name_server = name_server["spec"]["clusterIP"].as_str().context("kube-dns has no address")?.parse()?;

        let mut customers =
            Customers { clock: Clock::start(), clients: Vec::new(), events: Vec::new(), outages: Vec::new() };
        for worker in &cluster.workers {
            let (name, port) = (&worker.host.name, SocketAddr::new(worker.host.address, shop::NODE_PORT));
            customers.add(format!("new connections to {name}"), None, move |at, clock| visits::anew(port, at, clock));
            customers.add(format!("one connection to {name}"), None, move |at, clock| visits::on_one(port, at, clock));
        }
        customers.add("a pod, to the Service".to_owned(), Some(pod.clone()), move |at, clock| {
            visits::visit(at, clock, || http::get(service, "/").map(drop))
        });
        customers.add(format!("{RESOLVER} in a pod"), Some(pod), move |at, clock| {
            visits::visit(at, clock, || look_up(name_server, service.ip()))
        });
        Ok(customers)
    }

    fn add(
        &mut self,
        name: String,
        namespace: Option<PathBuf>,
        client: impl FnOnce(Rhythm, &Clock) -> Vec<Moment> + Send + 'static,
    ) {
        let rhythm = Rhythm::of(6, INTERVAL).cycle().nth(self.clients.len()).expect("a cycle has no end");
        let clock = self.clock.clone();
        let run = move || Ok(client(rhythm, &clock));
        let thread = std::thread::spawn(move || match namespace {
            Some(namespace) => hosts::inside(&namespace, run),
            None => run(),
        });
        self.clients.push((name, thread));
    }

    /// Runs one event, and attributes the requests of that time to it.
    pub fn during(&mut self, event: &'static str, work: impl FnOnce(&mut Customers) -> Result<()>) -> Result<()> {
        let start = self.clock.now();
        let outcome = work(self).with_context(|| format!("event \"{event}\""));
        self.events.push((event, start..self.clock.now()));
        outcome
    }

    /// Cuts a node off for the time of `work`. HTTP requests that are under way then may fail.
    pub fn outage(&mut self, work: impl FnOnce() -> Result<()>) -> Result<()> {
        let start = self.clock.now();
        let outcome = work();
        self.outages.push(start..self.clock.now());
        outcome
    }

    /// Stops the clients. Returns a table of the events, and the requests that should not have failed.
    pub fn finish(self) -> Result<(String, Vec<String>)> {
        self.clock.end();
        let mut requests = Vec::new();
        for (name, thread) in self.clients {
            let moments = thread.join().map_err(|_| anyhow!("client \"{name}\" panicked"))??;
            requests.extend(moments.into_iter().map(|moment| (name.clone(), moment)));
        }
        let mut table =
            format!("{:52} {:>8} {:>6} {:>12} {:>11}\n", "event", "requests", "failed", "slowest HTTP", "slowest DNS");
        for (event, time) in &self.events {
            let during = || requests.iter().filter(|(_, moment)| overlaps(moment, time));
            let slowest = |dns: bool| {
                let of_kind = during().filter(|(name, _)| name.starts_with(RESOLVER) == dns);
                of_kind.map(|(_, moment)| moment.took.as_millis()).max().unwrap_or_default()
            };
            let (all, failed) = (during().count(), during().filter(|(_, moment)| moment.failure.is_some()).count());
            writeln!(table, "{event:52} {all:8} {failed:6} {:9} ms {:8} ms", slowest(false), slowest(true))?;
        }
        let failures = requests.iter().filter_map(|(name, moment)| {
            let is_excused = !name.starts_with(RESOLVER) && self.outages.iter().any(|time| overlaps(moment, time));
            let failure = moment.failure.as_ref().filter(|_| !is_excused)?;
            let event = self.events.iter().find(|(_, time)| overlaps(moment, time)).map_or("none", |(event, _)| event);
            Some(format!("{:.2?}, event \"{event}\", {name}: {failure}", moment.at))
        });
        Ok((table, failures.collect()))
    }
}

fn overlaps(request: &Moment, time: &Range<Duration>) -> bool {
    request.at >= time.start && request.at - request.took < time.end
}

fn look_up(name_server: IpAddr, expected: IpAddr) -> Result<()> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    socket.set_read_timeout(Some(DNS_TIMEOUT))?;
    socket.connect((name_server, 53))?;
    socket.send(QUERY)?;
    let mut answer = [0; 512];
    let length = socket.recv(&mut answer).context("wait for the name server")?;
    // The only record comes last, and ends with its address.
    let address = answer[..length].last_chunk::<4>().map(|bytes| IpAddr::from(*bytes));
    ensure!(address == Some(expected), "the answer has response code {} and no address of the shop", answer[3] & 0xf);
    Ok(())
}
