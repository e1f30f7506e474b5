//! Benchmark clients: their connections and their timing.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result};
use futures::future::try_join_all;
use tokio::time::Instant;

use super::stats::{RunStats, micros};
use crate::client::Connection;

/// As in etcd's published benchmarks: 1,000 clients on 100 connections.
const CLIENTS_PER_CONNECTION: usize = 10;

/// A pool of clients connected to a cluster.
pub struct ClientPool {
    connections: Vec<Connection>,
    clients: usize,
}

/// The duration of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RunDuration {
    /// Excluded from the results.
    pub warm_up: Duration,
    /// The duration of the measurement, after the warm-up.
    pub measured: Duration,
}

/// Times the operations of one client.
pub(crate) struct Clock {
    from: Instant,
    until: Instant,
    tally: Tally,
}

/// The results of one client.
#[derive(Default)]
pub(crate) struct Tally {
    /// Latencies of the measured operations, in microseconds.
    pub(crate) latencies: Vec<u32>,
    /// Number of all operations, including warm-up.
    pub(crate) total: usize,
}

impl ClientPool {
    /// Spreads the clients evenly over all members.
    pub async fn connect(members: &[SocketAddr], clients: usize) -> Result<ClientPool> {
        let connection_count = clients.div_ceil(CLIENTS_PER_CONNECTION).max(members.len().min(clients));
        let dials = members.iter().cycle().take(connection_count).map(|address| Connection::open(*address));
        let connections = try_join_all(dials).await.context("connect the clients")?;
        Ok(ClientPool { connections, clients })
    }

    pub fn clients(&self) -> usize {
        self.clients
    }

    pub fn connection(&self, client: usize) -> &Connection {
        &self.connections[client % self.connections.len()]
    }
}

impl RunDuration {
    pub(crate) fn clock(&self) -> Clock {
        let from = Instant::now() + self.warm_up;
        Clock { from, until: from + self.measured, tally: Tally::default() }
    }

    /// Combines the results of all clients.
    pub(crate) fn stats(&self, tallies: Vec<Tally>) -> RunStats {
        let total = tallies.iter().map(|tally| tally.total).sum();
        let latencies = tallies.into_iter().flat_map(|tally| tally.latencies).collect();
        RunStats { done: total, ..RunStats::new(latencies, self.measured) }
    }
}

impl Clock {
    pub(crate) fn is_running(&self) -> bool {
        Instant::now() < self.until
    }

    /// Records an operation that started at `start` and has just finished.
    pub(crate) fn record(&mut self, start: Instant) {
        let now = Instant::now();
        self.tally.total += 1;
        if now >= self.from && now < self.until {
            self.tally.latencies.push(micros(now - start));
        }
    }

    pub(crate) fn tally(self) -> Tally {
        self.tally
    }
}
