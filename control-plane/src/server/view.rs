//! This master's view of the cluster: the current addresses of the masters, and the cluster information returned to
//! joining nodes and masters.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use xebec_apiserver::cache::Cache;
use xebec_kinds::kinds::NODE;
use xebec_proto::endpoint::Endpoint;
use xebec_proto::ticks::every;
use xebec_store::{Store, StoreStatus};

use super::master_file::MasterFile;
use super::startup::{ipv6, networks};
use crate::bootstrap::admit::JoinClusterInfo;
use crate::bootstrap::record::TokenRole;
use crate::bootstrap::service::ClusterInfoSource;
use crate::cluster::others;

/// Membership changes only a few times in a cluster's life, so a delay of a second is acceptable.
const MEMBERSHIP_INTERVAL: Duration = Duration::from_secs(1);

/// `host:port` of every master's API, sorted.
pub(super) fn masters(status: &StoreStatus) -> Vec<String> {
    let mut addresses: Vec<String> = status.members.iter().map(|member| member.member.api_address.clone()).collect();
    addresses.sort();
    addresses
}

/// Returns the Raft ports of all masters.
pub(super) fn raft_ports(status: &StoreStatus) -> BTreeSet<u16> {
    let peers = status.members.iter().filter_map(|member| member.member.peer_address.parse::<Endpoint>().ok());
    peers.map(|peer| peer.port()).collect()
}

/// `host:port` of the other masters' APIs.
pub(super) fn other_masters(status: &StoreStatus) -> Vec<String> {
    others(status).map(|member| member.api_address.clone()).collect()
}

/// Publishes the masters' addresses as they change, until shutdown.
pub(super) async fn watch_masters(store: Store, sender: watch::Sender<Vec<String>>, shutdown: CancellationToken) {
    let mut ticks = every(MEMBERSHIP_INTERVAL);
    while shutdown.run_until_cancelled(ticks.tick()).await.is_some() {
        let current = masters(&store.status());
        sender.send_if_modified(|known| {
            let changed = *known != current && !current.is_empty();
            if changed {
                known.clone_from(&current);
            }
            changed
        });
    }
}

/// Provides the cluster information for join responses, from the store and the cache.
pub(super) struct ClusterView {
    pub(super) store: Store,
    pub(super) cache: Arc<Cache>,
    pub(super) file: MasterFile,
}

impl ClusterView {
    fn is_taken(&self, role: TokenRole, name: &str, status: &StoreStatus) -> bool {
        match role {
            TokenRole::Agent => self.cache.get(&NODE, None, name).is_some(),
            TokenRole::Server => status.members.iter().any(|member| member.member.name == name),
        }
    }
}

impl ClusterInfoSource for ClusterView {
    fn facts(&self, role: TokenRole, name: &str) -> JoinClusterInfo {
        let status = self.store.status();
        // IPv6 may have been added to the cluster since this master started.
        let ipv6 = ipv6::read(&self.store.state()).ok().flatten().or(self.file.ipv6);
        let ranges = MasterFile { ipv6, ..self.file.clone() };
        JoinClusterInfo {
            cluster_id: self.file.cluster_id.clone(),
            cluster_cidr: ranges.pod_cidrs(),
            service_cidr: ranges.service_cidrs(),
            masters: masters(&status),
            shared_names: networks::shared_names(&ranges.service_cidrs()),
            supersedes: self.file.supersedes.clone(),
            name_taken: self.is_taken(role, name, &status),
        }
    }
}
