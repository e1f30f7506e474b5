//! Questions about the rest of the world, which the node's resolvers answer.
//!
//! Requests and replies are handed on as they are, whatever is in them.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use xebec_node_plan::dns::Upstream;
use xebec_proto::tls::system_config;

use super::cache::Cache;
use super::exchange::ask;
use super::{Resolvers, Transport};
use crate::network::KnownNames;
use crate::shares::Shares;

/// Each has a socket, and a task of its own. Pods that ask more at a time are told at once that it is too much.
const UNDER_WAY: usize = 1024;
/// The most of these that one pod may have.
pub(super) const UNDER_WAY_PER_CLIENT: usize = 256;
/// Resolvers of pods wait for 5 s, and are told of a failure rather than of nothing.
const DEADLINE: Duration = Duration::from_millis(4500);
/// A server that is silent for so long is asked no longer alone.
const HEAD_START: Duration = Duration::from_secs(1);
/// Codes by which a server says that it cannot tell, or does not want to; another one may.
const UNWILLING: [u8; 3] = [2, 4, 5];

/// See the module's documentation.
pub(super) struct Forwarder {
    resolvers: Resolvers,
    names: KnownNames,
    cache: Mutex<Cache>,
    under_way: Shares<IpAddr>,
    /// Which server answered last: it is asked first.
    first: AtomicUsize,
    /// For servers that are asked by TLS. It is made for the first question, since few nodes have such servers.
    tls: LazyLock<TlsConnector>,
}

impl Forwarder {
    pub(super) fn new(resolvers: Resolvers, names: KnownNames) -> Forwarder {
        let (cache, under_way, first) =
            (Mutex::default(), Shares::new(UNDER_WAY, UNDER_WAY_PER_CLIENT), AtomicUsize::new(0));
        Forwarder { resolvers, names, cache, under_way, first, tls: LazyLock::new(tls) }
    }

    /// The reply of these servers, or, where there are none, of the node's resolvers. Nothing where nobody gives one in time.
    pub(super) async fn ask(
        &self,
        client: IpAddr,
        request: &[u8],
        transport: Transport,
        servers: &[Upstream],
    ) -> Option<Vec<u8>> {
        if transport == Transport::Udp {
            let known = self.cache().get(request, Instant::now());
            self.names.metrics().looked_up(known.as_deref());
            if known.is_some() {
                return known;
            }
        }
        let Some(_slot) = self.under_way.try_take(client) else {
            self.names.metrics().rejected();
            return None;
        };
        let reply = timeout(DEADLINE, self.ask_servers(request, transport, self.in_order(servers))).await.ok()??;
        if transport == Transport::Udp {
            self.cache().put(request, &reply, Instant::now());
        }
        Some(reply)
    }

    /// One after the other, and those that are silent beside each other. A refusal counts when nobody has anything better.
    async fn ask_servers(
        &self,
        request: &[u8],
        transport: Transport,
        mut waiting: VecDeque<(usize, Upstream)>,
    ) -> Option<Vec<u8>> {
        let (mut asked, mut refusal) = (FuturesUnordered::new(), None);
        loop {
            let next = waiting.pop_front();
            asked.extend(
                next.map(|(index, server)| async move { (index, ask(&server, request, transport, &self.tls).await) }),
            );
            let patience = if waiting.is_empty() { DEADLINE } else { HEAD_START };
            match timeout(patience, asked.next()).await {
                Ok(Some((_, Ok(reply)))) if UNWILLING.contains(&(reply[3] & 0x0f)) => refusal = Some(reply),
                Ok(Some((index, Ok(reply)))) => {
                    self.first.store(index, Ordering::Relaxed);
                    return Some(reply);
                }
                Ok(Some((_, Err(error)))) => tracing::debug!(%error, "a resolver of this node has no answer"),
                Ok(None) => return refusal,
                Err(_) => {}
            }
        }
    }

    /// Without the cluster's own name server, which some nodes ask too: it leads back here, and questions would go round.
    fn in_order(&self, servers: &[Upstream]) -> VecDeque<(usize, Upstream)> {
        let servers: Vec<Upstream> = match servers {
            [] => self.resolvers.servers().iter().copied().map(Upstream::from).collect(),
            servers => servers.to_vec(),
        };
        let own = self.names.read().servers();
        let others = servers.into_iter().filter(|server| !own.contains(&server.address.ip()));
        let mut servers: VecDeque<_> = others.enumerate().collect();
        let first = self.first.load(Ordering::Relaxed);
        if first < servers.len() {
            servers.rotate_left(first);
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

/// Trusts whom the node trusts.
fn tls() -> TlsConnector {
    system_config(None).expect("the system's authorities are taken one by one").into()
}
