//! The DNS server: listens, decides which clients are served, and builds replies.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use hickory_proto::ProtoError;
use hickory_proto::op::{Message, Query, ResponseCode};
use hickory_proto::rr::{Name, RecordType};
use nix::sys::socket::{setsockopt, sockopt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use xebec_node_host::shares::FairLimiter;
use xebec_node_plan::network::dns::{Answer, SoaData, Upstream, Zone};

use super::datagrams::{self, UdpReply};
use super::forwarder::Forwarder;
use super::metrics::QueryInfo;
use super::reply_cache::ReplyCache;
use super::{Resolvers, Transport, exchange, message};
use crate::{KnownNames, LocalAddresses};

/// Delay between attempts to listen.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Of the UDP socket; the kernel doubles it, and uses memory only for what is queued. The default holds 256 queries, less than the burst
/// that one pod is allowed (`xebec_node_plan::network::nft::packet_checks::dns_limit`).
const RECEIVE_BUFFER: usize = 8 << 20;
/// Maximum number of concurrent TCP connections; further ones are closed.
const MAX_CONNECTIONS: usize = 512;
/// Maximum number of concurrent TCP connections from one pod.
pub(crate) const MAX_CONNECTIONS_PER_CLIENT: usize = 64;
/// How long a stopping server keeps working on the queries that it has read.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for checking whether an NXDOMAIN from stale records lets a lookup succeed with another search domain. The
/// client's lookup waits for this check.
const ALTERNATIVES_TIMEOUT: Duration = Duration::from_millis(800);
/// Timeout for one TCP query and its reply. A client that is idle for this long is disconnected.
const TCP_IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum length of a CNAME chain; a longer one is treated as a loop.
const MAX_CNAME_CHAIN: usize = 8;

/// An encoded reply to a client.
struct Reply {
    bytes: Vec<u8>,
    /// The query type, if the reply can be cached until the records change.
    cacheable_type: Option<RecordType>,
}

impl Reply {
    fn uncacheable(bytes: Vec<u8>) -> Reply {
        Reply { bytes, cacheable_type: None }
    }
}

/// The node-local DNS server.
pub struct NameServer {
    zone: Zone,
    local: LocalAddresses,
    names: KnownNames,
    forwarder: Forwarder,
    connections: FairLimiter<IpAddr>,
    /// Addresses of pods that are not in `local`.
    other_clients: BTreeSet<IpAddr>,
    in_flight: TaskTracker,
}

impl NameServer {
    /// Creates a server for the zone's pods and the `local` addresses. It answers from `names` and forwards other
    /// queries to `resolvers`.
    pub fn new(zone: Zone, local: LocalAddresses, names: KnownNames, resolvers: Resolvers) -> Arc<NameServer> {
        Arc::new(NameServer::build(zone, local, names, resolvers))
    }

    pub(crate) fn build(zone: Zone, local: LocalAddresses, names: KnownNames, resolvers: Resolvers) -> NameServer {
        let forwarder = Forwarder::new(resolvers, names.clone());
        let connections = FairLimiter::new(MAX_CONNECTIONS, MAX_CONNECTIONS_PER_CLIENT);
        let (other_clients, in_flight) = Default::default();
        NameServer { zone, local, names, forwarder, connections, other_clients, in_flight }
    }

    pub(crate) fn with_other_clients(self, other_clients: BTreeSet<IpAddr>) -> Arc<NameServer> {
        Arc::new(NameServer { other_clients, ..self })
    }

    /// Serves on `listen` until the agent stops.
    pub async fn run(self: Arc<NameServer>, listen: SocketAddr, stop: CancellationToken) {
        stop.run_until_cancelled(self.keep_serving(listen, || bind(listen))).await;
    }

    /// Waits, after the server was stopped, until the queries that it has read are answered. No other process will see
    /// them.
    pub(crate) async fn drain(&self) {
        self.in_flight.close();
        timeout(DRAIN_TIMEOUT, self.in_flight.wait()).await.ok();
    }

    /// Serves on the sockets that `open` returns, and reopens them after a failure.
    pub(crate) async fn keep_serving<F>(self: Arc<NameServer>, listen: SocketAddr, open: impl Fn() -> F)
    where
        F: Future<Output = io::Result<(UdpSocket, TcpListener)>>,
    {
        loop {
            let served = match open().await {
                Ok(sockets) => self.serve(sockets).await,
                Err(error) => Err(error),
            };
            let Err(error) = served;
            tracing::warn!(%listen, %error, "DNS server failed; pods on this node cannot resolve names; retrying");
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    /// Serves until the UDP socket fails.
    pub(crate) async fn serve(self: &Arc<NameServer>, (udp, tcp): (UdpSocket, TcpListener)) -> io::Result<Infallible> {
        let new_handler = || {
            let (server, mut replies) = (self.clone(), ReplyCache::default());
            move |client, request: &[u8]| server.answer_datagram(&mut replies, client, request)
        };
        tokio::select! {
            result = datagrams::serve(udp.into_std()?, &self.in_flight, new_handler) => result,
            result = self.serve_connections(tcp) => result,
        }
    }

    /// Answers immediately if possible. A query that has to wait does not block later ones; the forwarder limits how
    /// many can wait.
    fn answer_datagram(self: &Arc<NameServer>, replies: &mut ReplyCache, client: IpAddr, request: &[u8]) -> UdpReply {
        if !self.serves(client) {
            return UdpReply::Now(None);
        }
        if let Some(reply) = self.cached_reply(replies, request, client) {
            return UdpReply::Now(Some(reply));
        }
        let (server, owned_request) = (self.clone(), request.to_vec());
        let mut answer = Box::pin(async move { server.answer(&owned_request, client, Transport::Udp).await });
        let Some(reply) = answer.as_mut().now_or_never() else {
            return UdpReply::Later(Box::pin(async move { Some(answer.await?.bytes) }));
        };
        if let Some(Reply { bytes, cacheable_type: Some(kind) }) = &reply {
            replies.put(request, *kind, bytes);
        }
        UdpReply::Now(reply.map(|reply| reply.bytes))
    }

    /// Returns the cached reply, if the same request was answered since the records last changed.
    fn cached_reply(&self, replies: &mut ReplyCache, request: &[u8], client: IpAddr) -> Option<Vec<u8>> {
        let start = Instant::now();
        let (kind, reply) = replies.get(self.names.changes(), request)?;
        let query = QueryInfo { transport: Transport::Udp, client, kind };
        self.names.metrics().record_query(&query, Some(&reply), start.elapsed());
        Some(reply)
    }

    /// Serves TCP connections. A temporary accept error, such as running out of file descriptors, does not stop the UDP
    /// server.
    async fn serve_connections(self: &Arc<NameServer>, listener: TcpListener) -> io::Result<Infallible> {
        loop {
            let (stream, client) = match listener.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    tracing::warn!(%error, "failed to accept DNS connection over TCP; retrying");
                    tokio::time::sleep(RETRY_INTERVAL).await;
                    continue;
                }
            };
            let slot = self.serves(client.ip()).then(|| self.connections.try_take(client.ip()));
            let Some(slot) = slot.flatten() else { continue };
            let server = self.clone();
            self.in_flight.spawn(async move {
                // Clients disconnect when they are done, so the error is expected.
                drop(server.serve_connection(stream, client.ip()).await);
                drop(slot);
            });
        }
    }

    /// Answers queries in sequence until the client disconnects.
    async fn serve_connection(&self, mut stream: TcpStream, client: IpAddr) -> io::Result<Infallible> {
        loop {
            let exchange = async {
                let request = exchange::read(&mut stream).await?;
                let reply = self.answer(&request, client, Transport::Tcp).await;
                exchange::write(&mut stream, &reply.ok_or(io::ErrorKind::InvalidData)?.bytes).await
            };
            timeout(TCP_IDLE_TIMEOUT, exchange).await??;
        }
    }

    /// Whether the client is a pod or the node itself. Pods on other nodes use their own node's server; any other
    /// client is external.
    fn serves(&self, client: IpAddr) -> bool {
        let is_pod = match client {
            IpAddr::V4(client) => self.zone.pods.contains(client),
            IpAddr::V6(client) => self.names.read().ranges_v6().is_some_and(|ranges| ranges.pods.contains(client)),
        };
        is_pod || self.other_clients.contains(&client) || self.local.contains(client)
    }

    async fn answer(&self, packet: &[u8], client: IpAddr, transport: Transport) -> Option<Reply> {
        let start = Instant::now();
        let request = match message::read(packet) {
            Ok(request) => request,
            Err(error_reply) => return error_reply.map(Reply::uncacheable),
        };
        let reply = self.reply(client, &request, packet, transport).await;
        let query = QueryInfo { transport, client, kind: request.queries[0].query_type };
        self.names.metrics().record_query(&query, reply.as_ref().map(|reply| &reply.bytes[..]), start.elapsed());
        reply
    }

    async fn reply(&self, client: IpAddr, request: &Message, packet: &[u8], transport: Transport) -> Option<Reply> {
        let (answer, authority) = self.look_up(&request.queries[0]);
        let failure = || message::reply(request, ResponseCode::ServFail);
        let reply = match answer {
            Answer::Elsewhere(servers) => match self.forwarder.forward(client, packet, transport, &servers).await {
                Some(reply) => return message::relay(reply, request, transport).map(Reply::uncacheable),
                None => failure(),
            },
            Answer::NoName if !self.may_return_nxdomain(client, &request.queries[0]).await => failure(),
            answer => self.build_reply(client, request, answer, &authority).await.unwrap_or_else(|_| failure()),
        };
        let cacheable_type = message::is_cacheable(&reply).then_some(request.queries[0].query_type);
        Some(Reply { bytes: message::encode(&reply, request, transport)?, cacheable_type })
    }

    fn look_up(&self, query: &Query) -> (Answer, SoaData) {
        let (question, names) = (message::question(query), self.names.read());
        (self.zone.answer(&names, &question), self.zone.authority(&names))
    }

    /// Whether NXDOMAIN may be returned for a name that is not in the records; see [`Zone::search_alternatives`].
    async fn may_return_nxdomain(&self, client: IpAddr, query: &Query) -> bool {
        if self.names.read().is_current() {
            return true;
        }
        let (question, search) = (message::question(query), self.forwarder.search_domains());
        let alternatives = self.zone.search_alternatives(&self.names.read(), &question, &search);
        let Some(alternatives) = alternatives else { return true };
        let lookups: FuturesUnordered<_> = alternatives.into_iter().map(|name| self.exists(client, name)).collect();
        timeout(ALTERNATIVES_TIMEOUT, lookups.any(std::future::ready)).await.unwrap_or(false)
    }

    /// Whether `name` resolves. Single-label names are not forwarded, because many Services are named like a top-level
    /// domain.
    async fn exists(&self, client: IpAddr, name: String) -> bool {
        let Ok(absolute) = Name::from_ascii(format!("{}.", name.trim_end_matches('.'))) else { return false };
        let query = Query::query(absolute, RecordType::A);
        match self.look_up(&query).0 {
            Answer::Records { .. } | Answer::Rewritten(_) => true,
            Answer::Elsewhere(servers) if name.contains('.') => {
                let Ok(request) = message::request(query) else { return false };
                let reply = self.query_upstream(client, &request, Transport::Udp, &servers).await;
                reply.is_some_and(|reply| reply.response_code == ResponseCode::NoError)
            }
            Answer::Elsewhere(_) | Answer::NoName | Answer::Nowhere | Answer::NotYet => false,
        }
    }

    /// Resolves a CNAME target. A name produced by a user's rewrite rule is not rewritten again.
    fn follow_cname(&self, query: &Query, is_rewritten: bool) -> Answer {
        let (question, names) = (message::question(query), self.names.read());
        match is_rewritten {
            true => self.zone.answer_without_rewrite(&names, &question),
            false => self.zone.answer(&names, &question),
        }
    }

    /// Builds the reply from the cluster's records. Resolvers in pods do not follow CNAMEs themselves, so they are
    /// followed here. As in CoreDNS, an ExternalName Service exists even if its target does not, and has no records if
    /// its target is a cluster name without any.
    async fn build_reply(
        &self,
        client: IpAddr,
        request: &Message,
        mut answer: Answer,
        authority: &SoaData,
    ) -> Result<Message, ProtoError> {
        let mut reply = message::reply(request, ResponseCode::NoError);
        let mut query = request.queries[0].clone();
        let zone = (self.zone.domain.as_str(), authority);
        let mut is_external_name = false;
        for _ in 0..MAX_CNAME_CHAIN {
            let is_rewritten = matches!(answer, Answer::Rewritten(_));
            let alias = message::add(&mut reply, &query, answer, zone)?;
            // Only negative answers have an authority section.
            if is_external_name && !reply.authorities.is_empty() {
                break;
            }
            let Some(alias) = alias else {
                message::rotate_addresses(&mut reply, rand::random::<u16>().into());
                return Ok(reply);
            };
            is_external_name |= !is_rewritten;
            query.name = alias;
            answer = self.follow_cname(&query, is_rewritten);
            let Answer::Elsewhere(servers) = &answer else { continue };
            self.add_upstream_answers(client, &mut reply, query, servers).await?;
            if is_external_name && reply.response_code == ResponseCode::NXDomain {
                reply.metadata.response_code = ResponseCode::NoError;
            }
            return Ok(reply);
        }
        message::no_data(request, zone)
    }

    async fn add_upstream_answers(
        &self,
        client: IpAddr,
        reply: &mut Message,
        query: Query,
        servers: &[Upstream],
    ) -> Result<(), ProtoError> {
        let request = message::request(query)?;
        let mut found = self.query_upstream(client, &request, Transport::Udp, servers).await;
        if found.as_ref().is_some_and(|found| found.truncation) {
            found = self.query_upstream(client, &request, Transport::Tcp, servers).await;
        }
        reply.metadata.response_code = found.as_ref().map_or(ResponseCode::ServFail, |found| found.response_code);
        reply.answers.extend(found.into_iter().flat_map(|found| found.answers));
        Ok(())
    }

    async fn query_upstream(
        &self,
        client: IpAddr,
        request: &[u8],
        transport: Transport,
        servers: &[Upstream],
    ) -> Option<Message> {
        let reply = self.forwarder.forward(client, request, transport, servers).await?;
        Message::from_vec(&reply).ok()
    }
}

/// Binds UDP and TCP on the same port.
pub(crate) async fn bind(listen: SocketAddr) -> io::Result<(UdpSocket, TcpListener)> {
    let tcp = TcpListener::bind(listen).await?;
    let udp = UdpSocket::bind(tcp.local_addr()?).await?;
    // Without privileges, `net.core.rmem_max` is the limit.
    setsockopt(&udp, sockopt::RcvBufForce, &RECEIVE_BUFFER)
        .or_else(|_| setsockopt(&udp, sockopt::RcvBuf, &RECEIVE_BUFFER))?;
    Ok((udp, tcp))
}
