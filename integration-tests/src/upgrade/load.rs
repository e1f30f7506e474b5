//! Runs all clients of an upgrade test concurrently, each on its own thread.

use std::net::SocketAddr;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Result, anyhow};

use super::watches::{self, WatcherLog};
use super::writes::{self, WriterLog};
use crate::cluster::{Cluster, Master};
use crate::load::request_loops;
use crate::load::request_loops::{RequestLoop, Schedule};
use crate::load::samples::{Clock, Sample};
use crate::rest::{self, RestClient};
use crate::shop::NODE_PORT;

/// The interval between two requests of one HTTP client. There are two clients per node port.
const REQUEST_INTERVAL: Duration = Duration::from_millis(50);
/// How long the watches continue after the last write.
const WATCH_DRAIN_PERIOD: Duration = Duration::from_secs(3);

/// A writer and a watcher for each master, and two HTTP clients for each worker.
pub(super) struct Load {
    clock: Clock,
    /// A separate clock, so that the watchers outlive the writers and receive their last writes.
    watch_clock: Clock,
    writers: Vec<JoinHandle<WriterLog>>,
    http_clients: Vec<JoinHandle<Vec<Sample>>>,
    watchers: Vec<JoinHandle<WatcherLog>>,
}

/// The records of all clients.
pub(super) struct LoadResults {
    pub(super) written: Vec<WriterLog>,
    pub(super) requests: Vec<Vec<Sample>>,
    pub(super) watched: Vec<WatcherLog>,
}

impl Load {
    pub(super) fn start(cluster: &Cluster, masters: &Arc<Vec<RestClient>>) -> Result<Load> {
        let (_, version) = writes::list(&masters[0])?;
        let clock = Clock::start();
        let watch_clock = clock.fork();
        let watcher = |number| {
            let (masters, version, clock) = (Arc::clone(masters), version.clone(), watch_clock.clone());
            std::thread::spawn(move || watches::watch(&masters, number, &version, &clock))
        };
        let watchers = (0..masters.len()).map(watcher).collect();
        let writer = |number| {
            let (masters, clock) = (Arc::clone(masters), clock.clone());
            std::thread::spawn(move || writes::write(&masters, number, &clock))
        };
        let writers = (0..masters.len()).map(writer).collect();
        let endpoints = cluster.workers.iter().map(|worker| SocketAddr::new(worker.host.address, NODE_PORT));
        let request_loops: [RequestLoop; 2] = [request_loops::with_new_connections, request_loops::with_keep_alive];
        let kinds: Vec<(SocketAddr, RequestLoop)> =
            endpoints.flat_map(|endpoint| request_loops.map(|request_loop| (endpoint, request_loop))).collect();
        let schedules = Schedule::staggered(u32::try_from(kinds.len()).unwrap_or(u32::MAX), REQUEST_INTERVAL);
        let http_clients = schedules.zip(kinds).map(|(schedule, (endpoint, request_loop))| {
            let clock = clock.clone();
            std::thread::spawn(move || request_loop(endpoint, schedule, &clock))
        });
        Ok(Load { http_clients: http_clients.collect(), writers, watchers, watch_clock, clock })
    }

    /// Returns the time since the load started.
    pub(super) fn now(&self) -> Duration {
        self.clock.now()
    }

    /// Stops the load. The watchers stop last, so that they receive the final writes.
    pub(super) fn stop(self) -> Result<LoadResults> {
        self.clock.stop();
        let (written, requests) = (join_all(self.writers), join_all(self.http_clients));
        std::thread::sleep(WATCH_DRAIN_PERIOD);
        self.watch_clock.stop();
        Ok(LoadResults { written: written?, requests: requests?, watched: join_all(self.watchers)? })
    }
}

fn join_all<T>(threads: Vec<JoinHandle<T>>) -> Result<Vec<T>> {
    threads.into_iter().map(|thread| thread.join().map_err(|_| anyhow!("a client panicked"))).collect()
}

/// Returns an administrator's client for each master.
pub(super) fn clients(cluster: &Cluster) -> Result<Arc<Vec<RestClient>>> {
    let client = |master: &Master| {
        let identity = rest::identity(&master.directory().join("admin.kubeconfig"))?;
        RestClient::new(master.api_address(), &identity)
    };
    cluster.masters.iter().map(client).collect::<Result<Vec<RestClient>>>().map(Arc::new)
}
