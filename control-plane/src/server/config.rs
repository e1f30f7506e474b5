//! What a master is told at its start. Everything has a default except its name, data directory and address.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use ipnetwork::Ipv4Network;
use xebec_api::family::Cidrs;
use xebec_api::network_settings::Encryption;
use xebec_proto::endpoint::{API_PORT, Endpoint};
use xebec_proto::session::HeartbeatInterval;
use xebec_proto::token::JoinToken;
pub use xebec_store::Timing;

use crate::audit::AuditConfig;
use crate::authn::service_account::Issuers;
use crate::cache::Limits;
use crate::cluster::quota::QuotaSetting;
use crate::cluster::snapshots::SnapshotConfig;

/// The port of the Raft peers.
pub const PEER_PORT: u16 = xebec_api::reserved_ports::RAFT;

/// A running cluster to join, and the invitation.
#[derive(Clone, Debug)]
pub struct Join {
    /// Any master.
    pub server: Endpoint,
    /// With role `server`.
    pub token: JoinToken,
}

/// How a master is to run. A master that was started before takes cluster, name and addresses from its data directory, so only
/// `data_dir` and the listeners matter then, and ranges of IPv6, which a cluster may get later.
#[derive(Clone, Debug)]
pub struct ServerConfig {
    /// Unique among the masters; a DNS label.
    pub name: String,
    /// Certificates, keys, log, checkpoint. Created with mode 0700.
    pub data_dir: PathBuf,
    /// Where gRPC and REST are served. Port 0 takes a free one at the first start, and the same one later.
    pub listen: SocketAddr,
    /// Where the other masters' Raft is served. Port 0 as above.
    pub peer_listen: SocketAddr,
    /// Where the others reach this master: IP address or DNS name, without port.
    pub advertise_address: String,
    /// Start a new cluster when the data directory holds none.
    pub cluster_init: bool,
    /// Join this cluster when the data directory holds none.
    pub join: Option<Join>,
    /// Pods' addresses; each node gets a /24, and a /64 of IPv6. Taken from the cluster when joining.
    pub cluster_cidr: Cidrs,
    /// Services' addresses. Taken from the cluster when joining.
    pub service_cidr: Cidrs,
    /// Set for the whole cluster when this master starts. Without it, what is set stays.
    pub network_encryption: Option<Encryption>,
    /// More names and addresses for the serving certificate.
    pub extra_sans: Vec<String>,
    /// The issuer of ServiceAccount tokens, and where its public keys are published.
    pub service_account_issuers: Issuers,
    /// How often nodes say that they live.
    pub node_heartbeat_interval: HeartbeatInterval,
    /// How long a node may be silent before it is NotReady.
    pub node_monitor_grace: Duration,
    /// How long pods stay on a node that is not reachable.
    pub unreachable_toleration: Duration,
    /// How often the leading master shows itself, and how long the others wait for it.
    pub timing: Timing,
    /// Requests at once, long-running ones apart; above it callers are told to come back (429).
    pub max_requests: usize,
    /// Watches, logs and exec at once, and as many sessions of nodes; above it 429.
    pub max_streams: usize,
    /// TCP connections at once; above it new ones are closed.
    pub max_connections: usize,
    /// How many changes of each kind are kept for watches. Who is further behind is told to list again.
    pub history: Limits,
    /// Where requests are recorded, and how much of that is kept.
    pub audit: AuditConfig,
    /// When the state is saved, where to, and how much of that is kept.
    pub snapshots: SnapshotConfig,
    /// How large the state may become.
    pub store_quota: QuotaSetting,
}

impl Default for ServerConfig {
    fn default() -> Self {
        let any = |port| SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), port);
        Self {
            name: "master".to_owned(),
            data_dir: PathBuf::from("/var/lib/xebec"),
            listen: any(API_PORT),
            peer_listen: any(PEER_PORT),
            advertise_address: "127.0.0.1".to_owned(),
            cluster_init: false,
            join: None,
            cluster_cidr: network([10, 42, 0, 0], 16),
            service_cidr: network([10, 43, 0, 0], 16),
            network_encryption: None,
            extra_sans: Vec::new(),
            service_account_issuers: Issuers::default(),
            node_heartbeat_interval: HeartbeatInterval::default(),
            node_monitor_grace: Duration::from_secs(4),
            unreachable_toleration: Duration::from_secs(10),
            timing: Timing::default(),
            max_requests: 400,
            max_streams: 20_000,
            max_connections: 8_192,
            history: Limits::default(),
            audit: AuditConfig::default(),
            snapshots: SnapshotConfig::default(),
            store_quota: QuotaSetting::default(),
        }
    }
}

fn network(address: [u8; 4], prefix: u8) -> Cidrs {
    let v4 = Ipv4Network::new(Ipv4Addr::from(address), prefix).expect("a constant prefix of at most 32 bits");
    Cidrs { v4: Some(v4), v6: None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_readme_names_the_ports_that_are_used() {
        let readme = include_str!("../../../README.md");
        assert!(readme.contains(&format!("TCP {API_PORT} and {PEER_PORT}")));
    }
}
