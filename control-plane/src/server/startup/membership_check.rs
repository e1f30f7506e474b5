//! Detects that this master no longer belongs to its cluster.
//!
//! The store detects the removal of its own member. It cannot detect that the cluster was recovered or restored
//! elsewhere, leaving the old members behind. So a master without a leader queries the other masters, and a leader
//! queries those that it cannot reach: it must not keep acknowledging writes that will be discarded. A removed master
//! stops. One that was left behind joins the new cluster with an empty store and a new id.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use xebec_proto::ticks::every;
use xebec_proto::v1::ClusterStatusResponse;
use xebec_store::{MemberStatus, Store, StoreStatus};

use crate::cluster::peers::MasterClient;
use crate::pki::files;
use crate::server::error::ServerError;

const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Stores the other masters' addresses, so that they can be queried before the store is opened.
const FILE: &str = "masters.json";

/// Why a master no longer belongs to its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MembershipLoss {
    /// The master was removed.
    Removed,
    /// The cluster was recovered or restored without this master.
    LeftBehind {
        /// The id of the new cluster.
        cluster_id: String,
        /// The ids of all clusters that the new one supersedes.
        supersedes: Vec<String>,
        /// `host:port` of the APIs of the new cluster's masters.
        masters: Vec<String>,
    },
    /// The quorum is lost, and an operator requested recovery as a single-member cluster.
    Recovered,
}

/// Monitors whether this master still belongs to its cluster.
pub(in crate::server) struct MembershipCheck {
    pub(in crate::server) store: Store,
    pub(in crate::server) masters: MasterClient,
    /// `host:port` of this master's API.
    pub(in crate::server) own_address: String,
    /// A master outside the membership, which the operator has named.
    pub(in crate::server) contact: Option<String>,
    pub(in crate::server) data_dir: PathBuf,
    /// Notified when an operator requests a recovery.
    pub(in crate::server) recovery: Arc<Notify>,
}

impl MembershipCheck {
    /// Waits until this master loses its membership. Returns `None` on shutdown.
    pub(in crate::server) async fn lost(&self, shutdown: CancellationToken) -> Option<MembershipLoss> {
        tokio::select! {
            found = self.poll_until_lost(shutdown) => found,
            () = self.recovery.notified() => Some(MembershipLoss::Recovered),
        }
    }

    async fn poll_until_lost(&self, shutdown: CancellationToken) -> Option<MembershipLoss> {
        let mut ticks = every(CHECK_INTERVAL);
        let (mut known, mut leadership) = (Vec::new(), self.store.leadership());
        loop {
            tokio::select! {
                () = shutdown.cancelled() => return None,
                _ = ticks.tick() => {}
                // If the leader has left for a restored cluster, its successor must switch immediately too.
                Ok(()) = leadership.changed() => {}
            }
            let status = self.store.status();
            if status.removed {
                return Some(MembershipLoss::Removed);
            }
            self.save_addresses(&status, &mut known);
            if let Some(loss) = shutdown.run_until_cancelled(self.find_successor(&status)).await? {
                return Some(loss);
            }
        }
    }

    async fn find_successor(&self, own_status: &StoreStatus) -> Option<MembershipLoss> {
        let is_unreachable = |member: &&MemberStatus| !own_status.has_live_leader() || member.reachable == Some(false);
        let unreachable: Vec<String> = own_status
            .members
            .iter()
            .filter(is_unreachable)
            .map(|member_status| member_status.member.api_address.clone())
            .collect();
        let mut responses = self.masters.query_statuses(&others(&unreachable, &self.own_address)).await;
        // The contact may be a copy that was restored beside a living cluster.
        let has_leader =
            |response: &ClusterStatusResponse| response.cluster_id == own_status.cluster_id && response.leader_id != 0;
        if !own_status.has_live_leader() && !responses.iter().any(has_leader) {
            responses.extend(self.masters.query_statuses(self.contact.as_slice()).await);
        }
        responses.iter().find_map(|response| successor(response, &own_status.cluster_id))
    }

    fn save_addresses(&self, status: &StoreStatus, known: &mut Vec<String>) {
        let current = addresses(status);
        if current.is_empty() || current == *known {
            return;
        }
        let text = serde_json::to_string(&current).expect("addresses serialize to JSON");
        match files::write(&self.data_dir.join(FILE), text.as_bytes()) {
            Ok(()) => *known = current,
            Err(error) => tracing::warn!(%error, "failed to save the addresses of the other masters"),
        }
    }
}

/// Checks at startup whether another cluster has superseded `cluster_id`, by querying the masters known from an earlier
/// run.
pub(in crate::server) async fn left_behind(
    data_dir: &Path,
    cluster_id: &str,
    own_address: &str,
    masters: &MasterClient,
) -> Option<MembershipLoss> {
    let known = known_others(data_dir, own_address)
        .inspect_err(|error| tracing::warn!(%error, "rebuilding the list of masters"));
    let responses = masters.query_statuses(&known.unwrap_or_default()).await;
    responses.iter().find_map(|response| successor(response, cluster_id))
}

/// Returns the other masters known from an earlier run.
pub(in crate::server) fn known_others(data_dir: &Path, own_address: &str) -> Result<Vec<String>, ServerError> {
    let path = data_dir.join(FILE);
    if !path.exists() {
        return Ok(Vec::new());
    }
    let known: Vec<String> =
        serde_json::from_str(&files::read(&path)?).map_err(|source| ServerError::MasterFile { path, source })?;
    Ok(others(&known, own_address))
}

fn addresses(status: &StoreStatus) -> Vec<String> {
    status.members.iter().map(|member| member.member.api_address.clone()).collect()
}

/// Returns the API addresses of all members in a status response.
pub(in crate::server) fn api_addresses(response: &ClusterStatusResponse) -> Vec<String> {
    response
        .members
        .iter()
        .filter_map(|member_status| Some(member_status.member.as_ref()?.api_address.clone()))
        .collect()
}

fn others(known: &[String], own_address: &str) -> Vec<String> {
    known.iter().filter(|address| *address != own_address).cloned().collect()
}

/// Returns the cluster that supersedes ours, if the responding master is in one and knows its members. A master that is
/// still joining it does not.
fn successor(response: &ClusterStatusResponse, cluster_id: &str) -> Option<MembershipLoss> {
    let masters = api_addresses(response);
    let supersedes_ours = response.cluster_id != cluster_id && response.supersedes.iter().any(|old| old == cluster_id);
    (supersedes_ours && !masters.is_empty()).then(|| MembershipLoss::LeftBehind {
        cluster_id: response.cluster_id.clone(),
        supersedes: response.supersedes.clone(),
        masters,
    })
}

#[cfg(test)]
mod tests {
    use xebec_proto::v1::{Member, MemberStatus};

    use super::*;

    #[test]
    fn cluster_recovered_from_ours_is_its_successor() {
        let foreign = ClusterStatusResponse { cluster_id: "foreign".to_owned(), ..ClusterStatusResponse::default() };
        assert_eq!(successor(&foreign, "old"), None);
        let member = Member { api_address: "10.0.0.1:6443".to_owned(), ..Member::default() };
        let recovered = ClusterStatusResponse {
            cluster_id: "new".to_owned(),
            supersedes: vec!["older".to_owned(), "old".to_owned()],
            members: vec![MemberStatus { member: Some(member), ..MemberStatus::default() }],
            ..ClusterStatusResponse::default()
        };
        let Some(MembershipLoss::LeftBehind { cluster_id, masters, .. }) = successor(&recovered, "old") else {
            panic!("expected LeftBehind")
        };
        assert_eq!((cluster_id.as_str(), masters), ("new", vec!["10.0.0.1:6443".to_owned()]));
        assert_eq!(successor(&recovered, "new"), None, "a cluster does not supersede itself");
        let joining = ClusterStatusResponse { members: Vec::new(), ..recovered };
        assert_eq!(successor(&joining, "old"), None, "the response lists no master to join");
    }
}
