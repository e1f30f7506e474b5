//! Reaches the masters through a load balancer, for a node that cannot reach their own addresses.
//!
//! A node needs a session with each master, and a stream must return to the master that requested it. So the node
//! connects repeatedly, until the load balancer picks that master.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{FusedFuture, FutureExt, select_ok};
use rustls::ClientConfig;
use tokio::time::{sleep, timeout};
use tonic::codegen::{Service, http};
use tonic::transport::Channel;
use xebec_proto::dial::{DialError, MASTER_HEADER, dial_session};
use xebec_proto::endpoint::Endpoint;
use xebec_proto::v1::network_change::Change;
use xebec_proto::v1::{self, NetworkChange, ServiceName};

const DIAL_TIMEOUT: Duration = Duration::from_secs(5);
/// The load balancer may still pick a dead master.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a master's own address is preferred.
const HEAD_START: Duration = Duration::from_millis(500);
/// Few, because a session is retried for as long as its master is down.
const SESSION_ATTEMPTS: usize = 6;
/// A random choice among three masters misses this often less than once in a million times.
pub(crate) const STREAM_ATTEMPTS: usize = 40;
/// Keeps concurrent attempts from falling into step with a round-robin load balancer.
const MAX_JITTER: Duration = Duration::from_millis(20);

/// Connects to a master for a session, directly if possible. Returns the load balancer if one was used.
pub(crate) async fn connect(
    master: &Endpoint,
    tls: &Arc<ClientConfig>,
    balancers: &[Endpoint],
) -> Result<(Channel, Option<Endpoint>), DialError> {
    let direct = async |limit| dial_session(master, tls.clone(), limit).await.map(|channel| (channel, None));
    if balancers.is_empty() {
        return direct(DIAL_TIMEOUT).await;
    }
    let through = async |balancer: Endpoint| {
        dial_through(&balancer, master, tls, SESSION_ATTEMPTS).await.map(|channel| (channel, Some(balancer)))
    };
    let mut attempts = Vec::new();
    for balancer in balancers {
        attempts.push(Box::pin(through(balancer.clone())));
    }
    let mut indirect = std::pin::pin!(
        async {
            sleep(HEAD_START).await;
            let (connected, _) = timeout(DIAL_TIMEOUT, select_ok(attempts)).await.ok()?.ok()?;
            // The network may have come back only just now.
            Some(direct(HEAD_START).await.unwrap_or(connected))
        }
        .fuse()
    );
    let error = tokio::select! {
        result = direct(DIAL_TIMEOUT) => match result {
            Ok(connected) => return Ok(connected),
            Err(error) => error,
        },
        Some(connected) = &mut indirect => return Ok(connected),
    };
    if indirect.is_terminated() { Err(error) } else { indirect.await.ok_or(error) }
}

/// Connects to `balancer` until the connection ends at `master`.
pub(crate) async fn dial_through(
    balancer: &Endpoint,
    master: &Endpoint,
    tls: &Arc<ClientConfig>,
    attempts: usize,
) -> Result<Channel, DialError> {
    for _ in 0..attempts {
        match dial_session(balancer, tls.clone(), ATTEMPT_TIMEOUT).await {
            Ok(channel) if timeout(ATTEMPT_TIMEOUT, leads_to(channel.clone(), master)).await == Ok(Some(true)) => {
                return Ok(channel);
            }
            Err(error @ DialError::Connect { .. }) => return Err(error),
            _ => sleep(MAX_JITTER.mul_f64(rand::random())).await,
        }
    }
    let source = io::Error::other(format!("it does not forward to {master}"));
    Err(DialError::Connect { endpoint: balancer.clone(), source })
}

async fn leads_to(mut channel: Channel, master: &Endpoint) -> Option<bool> {
    std::future::poll_fn(|cx| channel.poll_ready(cx)).await.ok()?;
    let response = channel.call(http::Request::get("/livez").body(tonic::body::Body::empty()).ok()?).await.ok()?;
    // Every master rejects a revoked certificate, and the session reports that.
    Some(
        response.status() == http::StatusCode::UNAUTHORIZED
            || *response.headers().get(MASTER_HEADER)? == master.to_string(),
    )
}

/// Returns the addresses at which pods can reach the load balancer.
pub(crate) async fn addresses(balancer: Option<&Endpoint>) -> Vec<SocketAddr> {
    let Some(balancer) = balancer else { return Vec::new() };
    let found = timeout(ATTEMPT_TIMEOUT, tokio::net::lookup_host((balancer.host(), balancer.port()))).await;
    found.into_iter().flatten().flatten().filter(|address| !address.ip().is_loopback()).collect()
}

/// Makes the load balancer the endpoint of the Service `default/kubernetes`, since pods cannot reach the masters either.
/// The masters remain as fallback endpoints, which keeps their ports reserved.
pub(crate) fn redirect_api_service(change: &mut NetworkChange, balancer: &[SocketAddr]) {
    let is_api = |name: &Option<ServiceName>| {
        !balancer.is_empty()
            && name.as_ref().is_some_and(|name| name.namespace == "default" && name.name == "kubernetes")
    };
    let endpoint = |at: &SocketAddr| v1::Endpoint { address: at.ip().to_string(), port: at.port().into() };
    match &mut change.change {
        Some(Change::Service(service)) if is_api(&service.name) => {
            for port in &mut service.ports {
                port.leaving.append(&mut port.endpoints);
                port.endpoints.extend(balancer.iter().map(endpoint));
            }
        }
        Some(Change::Endpoints(delta)) if is_api(&delta.service) => delta.ports.clear(),
        _ => {}
    }
}
