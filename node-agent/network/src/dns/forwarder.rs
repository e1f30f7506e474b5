//! Forwards queries for names outside the cluster to the upstream resolvers.
//!
//! Requests and replies are passed on unchanged, whatever they contain.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use xebec_node_host::shares::FairLimiter;
use xebec_node_plan::network::dns::Upstream;
use xebec_proto::tls::system_config;

use super::cache::Cache;
use super::exchange::query_upstream;
use super::{Resolvers, Transport};
use crate::KnownNames;

/// Maximum number of forwarded queries in flight; each has its own socket and task. Further queries fail immediately.
const MAX_IN_FLIGHT: usize = 1024;
/// Maximum number of forwarded queries in flight for one pod.
pub(super) const MAX_IN_FLIGHT_PER_CLIENT: usize = 256;
/// Resolvers in pods time out after 5 s; they should get an error before that.
const DEADLINE: Duration = Duration::from_millis(4500);
/// If a server has not replied after this long, the next one is queried in parallel.
const NEXT_SERVER_DELAY: Duration = Duration::from_secs(1);
/// SERVFAIL, NOTIMP and REFUSED: another server may still have an answer.
const RETRYABLE_RCODES: [u8; 3] = [2, 4, 5];

pub(super) struct Forwarder {
    resolvers: Resolvers,
    names: KnownNames,
    cache: Mutex<Cache>,
    in_flight: FairLimiter<IpAddr>,
    /// Index of the server that answered last. It is queried first.
    preferred: AtomicUsize,
    /// For DNS over TLS. Created on first use, since few nodes have such upstream servers.
    tls: LazyLock<TlsConnector>,
}

impl Forwarder {
    pub(super) fn new(resolvers: Resolvers, names: KnownNames) -> Forwarder {
        let (cache, in_flight, preferred) =
            (Mutex::default(), FairLimiter::new(MAX_IN_FLIGHT, MAX_IN_FLIGHT_PER_CLIENT), AtomicUsize::new(0));
        Forwarder { resolvers, names, cache, in_flight, preferred, tls: LazyLock::new(tls) }
    }

    /// Forwards the request to `servers`, or to the node's resolvers if `servers` is empty. Returns `None` if no server
    /// replies in time.
    pub(super) async fn forward(
        &self,
        client: IpAddr,
        request: &[u8],
        transport: Transport,
        servers: &[Upstream],
    ) -> Option<Vec<u8>> {
        if transport == Transport::Udp {
            let cached = self.cache().get(request, Instant::now());
            self.names.metrics().record_cache_lookup(cached.as_deref());
            if cached.is_some() {
                return cached;
            }
        }
        let Some(_slot) = self.in_flight.try_take(client) else {
            self.names.metrics().record_rejection();
            return None;
        };
        let reply =
            timeout(DEADLINE, self.query_servers(request, transport, self.ordered_servers(servers))).await.ok()??;
        if transport == Transport::Udp {
            self.cache().put(request, &reply, Instant::now());
        }
        Some(reply)
    }

    /// Queries the servers in order, in parallel with earlier ones that have not replied yet. An error reply is
    /// returned only if no server has a better one.
    async fn query_servers(
        &self,
        request: &[u8],
        transport: Transport,
        mut waiting: VecDeque<(usize, Upstream)>,
    ) -> Option<Vec<u8>> {
        let (mut pending, mut error_reply) = (FuturesUnordered::new(), None);
        loop {
            let next = waiting.pop_front();
            pending.extend(next.map(|(index, server)| async move {
                (index, query_upstream(&server, request, transport, &self.tls).await)
            }));
            let wait = if waiting.is_empty() { DEADLINE } else { NEXT_SERVER_DELAY };
            match timeout(wait, pending.next()).await {
                Ok(Some((_, Ok(reply)))) if RETRYABLE_RCODES.contains(&(reply[3] & 0x0f)) => error_reply = Some(reply),
                Ok(Some((index, Ok(reply)))) => {
                    self.preferred.store(index, Ordering::Relaxed);
                    return Some(reply);
                }
                Ok(Some((_, Err(error)))) => tracing::debug!(%error, "upstream DNS query failed"),
                Ok(None) => return error_reply,
                Err(_) => {}
            }
        }
    }

    /// Returns the servers in query order. Omits the cluster DNS server, which some nodes use too: it routes back here,
    /// so queries would loop.
    fn ordered_servers(&self, servers: &[Upstream]) -> VecDeque<(usize, Upstream)> {
        let servers: Vec<Upstream> = match servers {
            [] => self.resolvers.servers().iter().copied().map(Upstream::from).collect(),
            servers => servers.to_vec(),
        };
        let cluster_dns = self.names.read().servers();
        let others = servers.into_iter().filter(|server| !cluster_dns.contains(&server.address.ip()));
        let mut servers: VecDeque<_> = others.enumerate().collect();
        let preferred = self.preferred.load(Ordering::Relaxed);
        if preferred < servers.len() {
            servers.rotate_left(preferred);
        }
        servers
    }

    pub(super) fn search_domains(&self) -> Arc<[String]> {
        self.resolvers.search_domains()
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns a TLS connector that trusts the node's system CAs.
fn tls() -> TlsConnector {
    system_config(None).expect("system CA certificates are added individually, so loading cannot fail").into()
}
