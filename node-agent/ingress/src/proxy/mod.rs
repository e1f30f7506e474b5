//! Forwards HTTP requests, whole TCP connections and UDP datagrams from clients to pods, according to the current
//! routing table.
//!
//! ```text
//! client ─▶ frontend ─┬▶ request (HTTP; a tunnel after an upgrade) ─┬▶ backend ─▶ pod
//!                     ├▶ stream (TCP, TLS passthrough) ─────────────┘
//!                     └▶ udp ─▶ pod
//! ```
//!
//! Nothing is buffered: bodies are streamed at the pace of the slower end. A request keeps the rule and the pods that
//! it started with, and the next request uses the latest table, so a configuration change interrupts nothing.
//!
//! **Graceful shutdown.** The proxy first fails its readiness check (`/ready`) and keeps serving until load balancers
//! have noticed. Then it drains: each HTTP/1 response instructs the client to reconnect, since otherwise its next
//! request could race with the close. New connections are still served in this phase, because there may be no other
//! proxy. Finally it stops accepting connections, closes idle ones, finishes the requests in progress, and closes
//! whatever is still open.

mod access;
pub(crate) mod backend;
pub(crate) mod frontend;
mod metrics;
pub(crate) mod raw_target;
pub(crate) mod request;
mod shares;
mod status;
mod stream;
#[cfg(test)]
mod tests;
mod tunnel;
pub(crate) mod udp;

use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::available_parallelism;
use std::time::Duration;

use arc_swap::ArcSwap;
use backend::connect::Connector;
use backend::peers::Peers;
use backend::resolver::Resolver;
use frontend::connections::Connections;
use frontend::gateway_listeners;
use frontend::gateway_listeners::GatewayListeners;
use frontend::listener;
use frontend::listener::Listener;
use frontend::tls;
use frontend::workers::Workers;
use http::StatusCode;
use metrics::Metrics;
use request::admission::Admission;
use request::auth::PasswordVerifier;
use request::mirror;
use rustls::sign::CertifiedKey;
use shares::Shares;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use crate::table::{Backend, ConnectionRoute, EntryPoint, Route, Table};

/// The longest that a caller waits for the table to reach an endpoints revision.
const REVISION_WAIT_TIMEOUT: Duration = Duration::from_secs(2);
/// The drain period divided by this is the time that clients get to reconnect.
const RECONNECT_PERIOD_DIVISOR: u32 = 4;
/// How often pooled connections are swept.
const SWEEP_INTERVAL: Duration = Duration::from_secs(15);

/// The sockets that clients connect to. Listeners dedicated to a Gateway are opened on the same IP address as the HTTP
/// one.
pub struct Listeners {
    pub http: TcpListener,
    pub https: TcpListener,
    /// Serves `/ready`, `/endpoints` and `/metrics`.
    pub status: TcpListener,
}

/// Connection limits and shutdown timing.
#[derive(Clone, Copy, Debug)]
pub struct Config {
    /// The maximum number of concurrent client connections, and separately of UDP flows.
    pub connections: usize,
    /// On shutdown, how long the proxy keeps serving while it reports that it is not ready.
    pub notice: Duration,
    /// After that, how long clients have to disconnect and requests have to finish.
    pub drain: Duration,
}

/// An error that prevents the proxy from starting.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("failed to generate the default certificate")]
    Certificate(#[source] rcgen::Error),
    #[error("failed to load the key of the default certificate")]
    Key(#[source] xebec_proto::tls::TlsError),
    #[error("failed to set up TLS")]
    Tls(#[source] rustls::Error),
    #[error("failed to get the address of the HTTP listener")]
    Address(#[source] std::io::Error),
    #[error("failed to start the worker threads")]
    Threads(#[source] std::io::Error),
}

/// State shared by all connections.
struct Shared {
    table: ArcSwap<Table>,
    peers: Peers,
    connector: Connector,
    resolver: Resolver,
    logins: PasswordVerifier,
    connections: Arc<Connections>,
    admission: Admission,
    gateway_listeners: GatewayListeners,
    /// One permit per mirrored request, by namespace.
    mirrors: Arc<Shares>,
    /// One permit per UDP flow, by namespace.
    flows: Arc<Shares>,
    /// Presented for hosts that have no certificate.
    default_certificate: Arc<CertifiedKey>,
    metrics: Metrics,
    has_table: AtomicBool,
    /// The revision up to which the table reflects endpoint changes.
    endpoints_revision: watch::Sender<u64>,
    /// Cancelled when shutdown starts and the readiness check begins to fail.
    terminating: CancellationToken,
    /// Cancelled when HTTP/1 clients should be instructed to reconnect.
    draining: CancellationToken,
    /// Cancelled when no more connections or requests are accepted.
    closing: CancellationToken,
    /// Cancelled when everything that is still open must be closed.
    force_close: CancellationToken,
    tasks: TaskTracker,
    workers: Workers,
}

/// A running proxy.
pub struct Proxy {
    shared: Arc<Shared>,
    config: Config,
    /// The status server and the sweeper, which run until the proxy is dropped.
    background_tasks: [JoinHandle<()>; 2],
    _stop_workers: DropGuard,
}

impl Proxy {
    /// Starts accepting connections. The proxy becomes ready once it has a table.
    pub fn start(listeners: Listeners, config: Config) -> Result<Proxy, StartError> {
        let address = listeners.http.local_addr().map_err(StartError::Address)?;
        let force_close = CancellationToken::new();
        let stop_workers = force_close.clone().drop_guard();
        let threads = available_parallelism().unwrap_or(NonZeroUsize::MIN);
        let shared = Arc::new(Shared {
            table: ArcSwap::default(),
            peers: Peers::default(),
            connector: Connector::new().map_err(StartError::Tls)?,
            resolver: Resolver::default(),
            logins: PasswordVerifier::default(),
            connections: Connections::new(config.connections),
            admission: Admission::new(config.connections),
            gateway_listeners: GatewayListeners::new(address.ip()),
            mirrors: Shares::new(mirror::MAX_IN_FLIGHT),
            flows: Shares::new(config.connections),
            default_certificate: Arc::new(tls::fallback_certificate()?),
            metrics: Metrics::default(),
            has_table: AtomicBool::new(false),
            endpoints_revision: watch::Sender::new(0),
            terminating: CancellationToken::new(),
            draining: CancellationToken::new(),
            closing: CancellationToken::new(),
            workers: Workers::start(threads, &force_close).map_err(StartError::Threads)?,
            force_close,
            tasks: TaskTracker::new(),
        });
        for (entry_point, socket) in [(EntryPoint::Http, listeners.http), (EntryPoint::Https, listeners.https)] {
            let tls = tls::server_configs(&shared, entry_point).map_err(StartError::Tls)?;
            let listener = Listener { entry_point, socket, tls, closing: shared.closing.clone() };
            shared.tasks.spawn(listener::run(shared.clone(), listener));
        }
        let status = tokio::spawn(status::run(shared.clone(), listeners.status));
        let sweep_task = tokio::spawn(sweep(shared.clone()));
        Ok(Proxy { shared, config, background_tasks: [status, sweep_task], _stop_workers: stop_workers })
    }

    /// Routes all new requests with this table.
    pub fn publish(&self, table: Table) {
        self.shared.table.store(Arc::new(table));
        self.shared.has_table.store(true, Ordering::Relaxed);
        self.shared.prune();
        gateway_listeners::reconcile(&self.shared);
    }

    /// Records that the last published table includes all endpoint changes up to this revision.
    pub fn set_endpoints_revision(&self, revision: u64) {
        self.shared.endpoints_revision.send_replace(revision);
    }

    /// Shuts down gracefully.
    pub async fn shutdown(&self) {
        self.shared.terminating.cancel();
        tokio::time::sleep(self.config.notice).await;
        let deadline = Instant::now() + self.config.drain;
        self.shared.draining.cancel();
        if timeout(self.config.drain / RECONNECT_PERIOD_DIVISOR, self.shared.connections.wait_until_empty())
            .await
            .is_err()
        {
            tracing::debug!(
                connections = self.shared.connections.open(),
                "some clients are still connected after draining"
            );
        }
        self.shared.closing.cancel();
        self.shared.tasks.close();
        if timeout_at(deadline, self.shared.tasks.wait()).await.is_err() {
            tracing::info!(
                connections = self.shared.connections.open(),
                "drain timeout exceeded; closing the remaining connections"
            );
            self.shared.force_close.cancel();
            self.shared.tasks.wait().await;
        }
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.background_tasks.iter().for_each(JoinHandle::abort);
        self.shared.closing.cancel();
    }
}

impl Shared {
    /// Whether load balancers should send clients here.
    fn is_ready(&self) -> bool {
        self.has_table.load(Ordering::Relaxed) && !self.terminating.is_cancelled()
    }

    /// Waits briefly until routing reflects endpoint changes up to this revision, and returns whether it does. This is
    /// trivially true without a table, because nothing is routed.
    async fn wait_for_endpoints_revision(&self, revision: u64) -> bool {
        let mut current = self.endpoints_revision.subscribe();
        let reached = current.wait_for(|current| *current >= revision || !self.has_table.load(Ordering::Relaxed));
        matches!(timeout(REVISION_WAIT_TIMEOUT, reached).await, Ok(Ok(_)))
    }

    /// Routes a connection by its host name (empty if it has none), or a datagram. Traffic without a route is counted
    /// in the metrics.
    fn route_connection(&self, entry_point: EntryPoint, host: &str) -> ConnectionRoute {
        let route = self.table.load().route_connection(entry_point, host, &mut random_below);
        if matches!(route, ConnectionRoute::Nowhere) {
            self.metrics.count(None, StatusCode::NOT_FOUND, Duration::ZERO);
        }
        route
    }

    /// Returns the backend with its current addresses, resolving them if it is a DNS name.
    async fn resolve(&self, backend: &Arc<Backend>, route: &Route) -> Arc<Backend> {
        let Some((host, port)) = &backend.outside else { return backend.clone() };
        let endpoints = Box::pin(self.addresses(host, *port, route)).await;
        Arc::new(Backend { endpoints, ..(**backend).clone() })
    }

    /// Resolves a host to the addresses that this route is allowed to reach.
    async fn addresses(&self, host: &str, port: u16, route: &Route) -> Vec<SocketAddr> {
        let mut addresses = self.resolver.resolve(host, port).await;
        let table = self.table.load();
        addresses.retain(|address| table.may_reach(route, address.ip()));
        addresses
    }

    /// Drops connections and metrics for what is no longer in the table.
    fn prune(&self) {
        let table = self.table.load();
        self.peers.sweep(&table);
        self.metrics.retain_owners(&table.owners());
    }
}

fn random_below(limit: u32) -> u32 {
    rand::random_range(0..limit)
}

async fn sweep(shared: Arc<Shared>) {
    let mut ticks = tokio::time::interval(SWEEP_INTERVAL);
    loop {
        ticks.tick().await;
        shared.prune();
        gateway_listeners::reconcile(&shared);
    }
}
