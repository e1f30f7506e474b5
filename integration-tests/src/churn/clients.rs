//! Clients that send requests continuously: on each access path of each worker, with new and with keep-alive
//! connections.

use std::net::SocketAddr;
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Result, anyhow};

use super::exposure::AccessPath;
use crate::load::request_loops;
use crate::load::request_loops::{RequestLoop, Schedule};
use crate::load::samples::{Clock, Sample};

/// The maximum requests per second of one client. At a higher rate, one slow response would delay the next request.
const MAX_RATE_PER_CLIENT: u32 = 10;

/// The results of one client on one access path.
pub(super) struct ClientResults {
    pub(super) access_path: AccessPath,
    /// Whether the client reused its connection.
    pub(super) keep_alive: bool,
    pub(super) samples: Vec<Sample>,
}

/// The running client threads.
pub(super) struct LoadClients {
    clock: Clock,
    threads: Vec<(AccessPath, bool, JoinHandle<Vec<Sample>>)>,
}

impl LoadClients {
    /// Starts clients that together send `rate` requests per second over all addresses.
    pub(super) fn start(addresses: &[(AccessPath, SocketAddr)], rate: u32) -> LoadClients {
        let (clock, kinds) =
            (Clock::start(), addresses.iter().flat_map(|address| [(*address, false), (*address, true)]));
        let count = u32::try_from(addresses.len() * 2).unwrap_or(u32::MAX);
        let per_kind = rate.div_ceil(MAX_RATE_PER_CLIENT * count).max(1);
        let total = count * per_kind;
        let schedules = Schedule::staggered(total, Duration::from_secs(1) * total / rate.max(1));
        let spawn_client =
            |(schedule, ((access_path, address), keep_alive)): (Schedule, ((AccessPath, SocketAddr), bool))| {
                let clock = clock.clone();
                let request_loop: RequestLoop =
                    if keep_alive { request_loops::with_keep_alive } else { request_loops::with_new_connections };
                (access_path, keep_alive, std::thread::spawn(move || request_loop(address, schedule, &clock)))
            };
        // Spread the clients of one kind evenly over the interval.
        let threads = schedules.zip((0..per_kind).flat_map(|_| kinds.clone())).map(spawn_client).collect();
        LoadClients { threads, clock }
    }

    /// Returns the time since the clients started.
    pub(super) fn now(&self) -> Duration {
        self.clock.now()
    }

    pub(super) fn stop(self) -> Result<Vec<ClientResults>> {
        self.clock.stop();
        let results = self.threads.into_iter().map(|(access_path, keep_alive, thread)| {
            let samples = thread.join().map_err(|_| anyhow!("a client thread panicked"))?;
            Ok(ClientResults { access_path, keep_alive, samples })
        });
        results.collect()
    }
}
