//! Looks for a living cluster before a new one is created, because a first master that was reinstalled runs the same
//! command again.
//!
//! Such a cluster answers at its API address or name, and its masters keep dialling this one's Raft port. Silence counts
//! only while the network is known to work.

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures::future::join_all;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, lookup_host};
use tokio::time::{Instant, sleep, timeout};
use xebec_node_network::neighbours::{LinkState, link_state};
use xebec_proto::dial::{DialError, Endpoint, Route, dial_via};
use xebec_proto::tls::unverified_config;

use super::identity::listen_addresses;
use crate::server::config::{ServerConfig, StartOptions};
use crate::server::shared_address::SharedAddress;

/// Masters redial a lost member several times a second, but the kernel repeats an unanswered attempt only after one.
const LISTEN_TIME: Duration = Duration::from_millis(1500);
const LISTEN_TIME_ON_LOOPBACK: Duration = Duration::from_millis(500);
/// Some load balancers are silent until the first master runs. Shorter than the wait of `xebec install`.
const MAX_DOUBT: Duration = Duration::from_secs(60);
const WARNING_INTERVAL: Duration = Duration::from_secs(30);
const TLS_HANDSHAKE_RECORD: u8 = 0x16;

/// From the weakest to the strongest.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Finding {
    Nothing,
    /// Also seen at an ordinary first start.
    Doubt(String),
    LinkDown(String),
    /// Where a cluster runs.
    Cluster(String),
}

/// Returns where a cluster runs that a new one would compete with. Waits while that cannot be known.
pub(super) async fn find(config: &ServerConfig, options: &StartOptions) -> Option<String> {
    let mut doubt_since = Instant::now();
    let mut next_warning = Instant::now();
    loop {
        let cause = match look(config, options).await {
            Finding::Nothing => return None,
            Finding::Cluster(place) => return Some(place),
            Finding::Doubt(cause) if doubt_since.elapsed() >= MAX_DOUBT => {
                tracing::warn!(cause, "creating a new cluster, because none has shown itself for a minute");
                return None;
            }
            Finding::Doubt(cause) => cause,
            Finding::LinkDown(cause) => {
                doubt_since = Instant::now();
                cause
            }
        };
        if Instant::now() >= next_warning {
            next_warning += WARNING_INTERVAL;
            tracing::warn!(
                cause,
                "waiting to learn whether a cluster already runs; repair the network or, if there is certainly no \
                 cluster, add --force-cluster-init"
            );
        }
        sleep(LISTEN_TIME_ON_LOOPBACK).await;
    }
}

async fn look(config: &ServerConfig, options: &StartOptions) -> Finding {
    let [api, peers] = listen_addresses(config);
    let own_address = config.advertise_address.parse::<IpAddr>().ok();
    let is_loopback = api.ip().is_loopback()
        || config.advertise_address == "localhost"
        || own_address.is_some_and(|address| address.is_loopback());
    // Before the others, which prove nothing if the link comes up meanwhile.
    let link = if is_loopback { Finding::Nothing } else { check_link(config, own_address).await };
    let endpoints = SharedAddress::default().with_flags(options).endpoints(api.port());
    let (callers, answers) = tokio::join!(
        listen_for_masters(peers, if is_loopback { LISTEN_TIME_ON_LOOPBACK } else { LISTEN_TIME }),
        join_all(endpoints.iter().map(|endpoint| ask(endpoint, options)))
    );
    match answers.into_iter().fold(link, Finding::max).max(callers) {
        Finding::Doubt(_) if is_loopback => Finding::Nothing,
        finding => finding,
    }
}

async fn check_link(config: &ServerConfig, address: Option<IpAddr>) -> Finding {
    match link_state(address, config.service_cidr.primary_family()).await {
        Ok(LinkState::Down(cause)) => Finding::LinkDown(cause),
        Ok(LinkState::Silent(cause)) => Finding::Doubt(cause),
        Ok(LinkState::Unconfigured) if address.is_some() => {
            Finding::Doubt("this machine has neither its --advertise-address nor a default route".to_owned())
        }
        // Only root can ask the gateway.
        _ => Finding::Nothing,
    }
}

/// A port that is in use is left for the start to report.
async fn listen_for_masters(address: SocketAddr, time: Duration) -> Finding {
    let Some(listener) = xebec_proto::listen::listen(address).ok().filter(|_| address.port() != 0) else {
        return Finding::Nothing;
    };
    let caller = timeout(time, next_master(&listener)).await.ok().flatten();
    caller.map_or(Finding::Nothing, |caller| {
        Finding::Cluster(format!("{caller}, whose master dials this one's Raft port"))
    })
}

/// Skips health checks and port scans, which start no TLS handshake.
async fn next_master(listener: &TcpListener) -> Option<IpAddr> {
    loop {
        let (mut stream, from) = listener.accept().await.ok()?;
        if let Ok(Ok(TLS_HANDSHAKE_RECORD)) = timeout(LISTEN_TIME_ON_LOOPBACK, stream.read_u8()).await {
            return Some(from.ip().to_canonical());
        }
    }
}

async fn ask(endpoint: &Endpoint, options: &StartOptions) -> Finding {
    let Ok(Ok(addresses)) = timeout(LISTEN_TIME, lookup_host((endpoint.host(), endpoint.port()))).await else {
        // A person may add the name later, but the machines of an unattended installation need it now.
        let doubt = Finding::Doubt(format!("{} cannot be resolved", endpoint.host()));
        return if options.init_token.is_some() { doubt } else { Finding::Nothing };
    };
    let answers = join_all(addresses.map(|address| ask_at(endpoint, address, options))).await;
    answers.into_iter().fold(Finding::Nothing, Finding::max)
}

/// A load balancer accepts connections even without masters, so only TLS proves one. Any certificate does, because the
/// CAs may be unknown or rotated. No request is sent.
async fn ask_at(endpoint: &Endpoint, address: SocketAddr, options: &StartOptions) -> Finding {
    let Ok(tls) = unverified_config(None) else { return Finding::Nothing };
    let route = Route { server_name: Some(endpoint.host().to_owned()), ..Route::default() };
    match dial_via(&route, &Endpoint::new(address.ip().to_string(), address.port()), tls, LISTEN_TIME).await {
        Ok(_) => Finding::Cluster(endpoint.url()),
        // A free virtual address is silent.
        Err(_) if options.api_address == Some(Some(address.ip())) => Finding::Nothing,
        Err(DialError::Connect { source, .. }) if source.kind() == ErrorKind::ConnectionRefused => Finding::Nothing,
        Err(DialError::Connect { .. } | DialError::Timeout { .. }) => {
            Finding::Doubt(format!("{} does not answer at {address}", endpoint.host()))
        }
        Err(_) => Finding::Nothing,
    }
}
