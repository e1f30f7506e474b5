//! What this master knows of the cluster's shape: the masters' addresses as they change, and the facts that joiners are told.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use xebec_api::kinds::NODE;
use xebec_proto::endpoint::Endpoint;
use xebec_proto::ticks::every;
use xebec_store::{Store, StoreStatus};

use super::master_file::MasterFile;
use super::{ipv6, networks};
use crate::bootstrap::admit::ClusterFacts;
use crate::bootstrap::record::TokenRole;
use crate::bootstrap::service::Facts;
use crate::cache::Cache;
use crate::cluster::others;

/// Membership changes a few times in a cluster's life; a second late is early enough.
const MEMBERSHIP_INTERVAL: Duration = Duration::from_secs(1);

/// `host:port` of every master's API, sorted.
pub(super) fn masters(status: &StoreStatus) -> Vec<String> {
    let mut addresses: Vec<String> = status.members.iter().map(|member| member.member.api_address.clone()).collect();
    addresses.sort();
    addresses
}

/// The ports at which masters listen for each other.
pub(super) fn raft_ports(status: &StoreStatus) -> BTreeSet<u16> {
    let peers = status.members.iter().filter_map(|member| member.member.peer_address.parse::<Endpoint>().ok());
    peers.map(|peer| peer.port()).collect()
}

/// `host:port` of the other masters' APIs.
pub(super) fn other_masters(status: &StoreStatus) -> Vec<String> {
    others(status).map(|member| member.api_address.clone()).collect()
}

/// Keeps the masters' addresses until shutdown.
pub(super) async fn follow_masters(store: Store, to: watch::Sender<Vec<String>>, shutdown: CancellationToken) {
    let mut ticks = every(MEMBERSHIP_INTERVAL);
    while shutdown.run_until_cancelled(ticks.tick()).await.is_some() {
        let now = masters(&store.status());
        to.send_if_modified(|known| {
            let changed = *known != now && !now.is_empty();
            if changed {
                known.clone_from(&now);
            }
            changed
        });
    }
}

/// The facts that a joiner is told, from store and cache.
pub(super) struct View {
    pub(super) store: Store,
    pub(super) cache: Arc<Cache>,
    pub(super) file: MasterFile,
}

impl View {
    fn is_taken(&self, role: TokenRole, name: &str, status: &StoreStatus) -> bool {
        match role {
            TokenRole::Agent => self.cache.get(&NODE, None, name).is_some(),
            TokenRole::Server => status.members.iter().any(|member| member.member.name == name),
        }
    }
}

impl Facts for View {
    fn facts(&self, role: TokenRole, name: &str) -> ClusterFacts {
        let status = self.store.status();
        // The cluster may have got IPv6 since this master started.
        let ipv6 = ipv6::read(&self.store.state()).ok().flatten().or(self.file.ipv6);
        let ranges = MasterFile { ipv6, ..self.file.clone() };
        ClusterFacts {
            cluster_id: self.file.cluster_id.clone(),
            cluster_cidr: ranges.pods(),
            service_cidr: ranges.services(),
            masters: masters(&status),
            shared_names: networks::shared_names(&ranges.services()),
            supersedes: self.file.supersedes.clone(),
            name_taken: self.is_taken(role, name, &status),
        }
    }
}
