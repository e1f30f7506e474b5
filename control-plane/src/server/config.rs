//! The startup configuration of a master. Everything has a default except the name, data directory and address.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ipnetwork::Ipv4Network;
use xebec_apiserver::audit::AuditConfig;
use xebec_apiserver::authn::oidc::OidcAuthenticator;
use xebec_apiserver::authn::service_account::Issuers;
use xebec_apiserver::cache::Limits;
pub use xebec_history::HistoryConfig;
use xebec_model::networking::family::Cidrs;
use xebec_model::pod::outage::DEFAULT_TOLERATION_SECONDS;
use xebec_model::settings::network_settings::Encryption;
use xebec_proto::endpoint::{API_PORT, Endpoint};
use xebec_proto::session::HeartbeatInterval;
use xebec_proto::token::JoinToken;
pub use xebec_store::Timing;

use crate::bootstrap::init_token::InitToken;
use crate::cluster::quota::QuotaSetting;
use crate::cluster::snapshots::SnapshotConfig;
pub use crate::volumes::VolumeBackupConfig;

/// The default Raft port.
pub const PEER_PORT: u16 = xebec_model::networking::reserved_ports::RAFT;

/// A running cluster to join, and the token for it.
#[derive(Clone, Debug)]
pub struct Join {
    /// The address of any master.
    pub server: Endpoint,
    /// A join token with the role `server`.
    pub token: JoinToken,
}

/// Settings beside [`ServerConfig`], for [`Master::start_with`](super::Master::start_with).
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct StartOptions {
    /// The flags that the user has set, without dashes. Only those are compared with the data directory.
    pub explicit_flags: BTreeSet<String>,
    /// Sets or removes the cluster's virtual address. `None` keeps the current setting.
    pub api_address: Option<Option<IpAddr>>,
    /// Like `api_address`, for a name that leads to the masters: `HOST` or `HOST:PORT`.
    pub api_host: Option<Option<String>>,
    /// Where a master without a leader looks for its recovered cluster.
    pub contact: Option<Endpoint>,
    /// The secrets for a new cluster.
    pub init_token: Option<InitToken>,
    /// Creates a cluster without looking for an existing one.
    pub force_cluster_init: bool,
    /// The OpenID Connect providers, which the caller may change while the master runs.
    pub oidc: Arc<OidcAuthenticator>,
    /// The limits of the journal behind `xebec history`.
    pub journal: HistoryConfig,
    pub volume_backups: VolumeBackupConfig,
}

/// The configuration of a master. On a restart, the cluster, name and IPv4 CIDRs come from the data directory, and so
/// does the advertise address unless [`StartOptions::explicit_flags`] names it.
#[derive(Clone, Debug)]
pub struct ServerConfig {
    /// Unique among the masters; a DNS label.
    pub name: String,
    /// Holds certificates, keys, the Raft log and the checkpoint. Created with mode 0700.
    pub data_dir: PathBuf,
    /// The address for gRPC and REST. Port 0 picks a free port on the first start and reuses it later.
    pub listen: SocketAddr,
    /// The address for Raft traffic from other masters. Port 0 works as for `listen`.
    pub peer_listen: SocketAddr,
    /// The IP address or DNS name at which others reach this master, without a port.
    pub advertise_address: String,
    /// Whether to create a new cluster if the data directory holds none.
    pub cluster_init: bool,
    /// The cluster to join if the data directory holds none.
    pub join: Option<Join>,
    /// The pod CIDRs. Each node gets an IPv4 /24 and an IPv6 /64. Taken from the cluster when joining.
    pub cluster_cidr: Cidrs,
    /// The Service CIDRs. Taken from the cluster when joining.
    pub service_cidr: Cidrs,
    /// Applied to the whole cluster when this master starts. `None` leaves the current setting unchanged.
    pub network_encryption: Option<Encryption>,
    /// Additional names and addresses for the serving certificate.
    pub extra_sans: Vec<String>,
    /// The issuer of ServiceAccount tokens, and where its public keys are published.
    pub service_account_issuers: Issuers,
    /// How often nodes send heartbeats.
    pub node_heartbeat_interval: HeartbeatInterval,
    /// How long a node may send no heartbeat before it is NotReady.
    pub node_monitor_grace: Duration,
    /// How long pods stay on an unreachable node.
    pub unreachable_toleration: Duration,
    /// The Raft heartbeat interval and election timeout.
    pub timing: Timing,
    /// The maximum number of concurrent requests, excluding long-running ones. Further requests get 429.
    pub max_requests: usize,
    /// The maximum number of concurrent watch, log and exec streams, and separately of node sessions. Further ones
    /// get 429.
    pub max_streams: usize,
    /// The maximum number of TCP connections. Further ones are closed.
    pub max_connections: usize,
    /// How many changes of each kind are retained for watches. A client that is further behind must relist.
    pub history: Limits,
    /// The location and retention of the audit log.
    pub audit: AuditConfig,
    /// The schedule, location and retention of snapshots.
    pub snapshots: SnapshotConfig,
    /// The size limit of the store.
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
            unreachable_toleration: Duration::from_secs(DEFAULT_TOLERATION_SECONDS.into()),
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

impl ServerConfig {
    /// Returns `unreachable_toleration` if the operator has chosen it.
    pub(super) fn configured_toleration(&self, options: &StartOptions) -> Option<Duration> {
        let is_chosen = options.explicit_flags.contains("unreachable-toleration")
            || self.unreachable_toleration != Self::default().unreachable_toleration;
        is_chosen.then_some(self.unreachable_toleration)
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
    fn readme_lists_the_default_ports() {
        let readme = include_str!("../../../README.md");
        assert!(readme.contains(&format!("TCP {API_PORT} and {PEER_PORT}")));
    }
}
