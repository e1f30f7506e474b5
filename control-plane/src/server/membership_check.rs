//! Whether this master still belongs to its cluster.
//!
//! The store finds out when its member was removed. A cluster that was recovered or restored elsewhere has left its old members
//! behind, and the store knows nothing of it; so a master that hears no leader asks the other masters, and a leader asks those that do
//! not follow it: it must not go on acknowledging writes that will be discarded. What it finds ends it: a removed master stops; one that
//! was left behind joins the new cluster with an empty disk and a new id.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use xebec_proto::ticks::every;
use xebec_proto::v1::ClusterStatusResponse;
use xebec_store::{MemberStatus, Store, StoreStatus};

use super::error::ServerError;
use crate::cluster::peers::MasterClient;
use crate::pki::files;

const INTERVAL: Duration = Duration::from_secs(2);
/// Where the other masters' addresses are kept, to ask them before anything runs.
const FILE: &str = "masters.json";

/// Why a master does not belong to its cluster any more.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MembershipLoss {
    /// It was removed.
    Removed,
    /// Its cluster was recovered or restored without it.
    LeftBehind {
        /// The cluster that has taken its place.
        cluster_id: String,
        /// All that it was made from.
        supersedes: Vec<String>,
        /// `host:port` of its masters' APIs.
        masters: Vec<String>,
    },
    /// An operator has it made a cluster of its own, since the majority is lost.
    Recovered,
}

/// Watches whether one master belongs to its cluster.
pub(super) struct MembershipCheck {
    pub(super) store: Store,
    pub(super) masters: MasterClient,
    /// `host:port` of this master's API.
    pub(super) own_address: String,
    pub(super) data_dir: PathBuf,
    /// An operator's word.
    pub(super) recovery: Arc<Notify>,
}

impl MembershipCheck {
    /// Waits until this master does not belong any more; `None`: it was shut down before.
    pub(super) async fn lost(&self, shutdown: CancellationToken) -> Option<MembershipLoss> {
        tokio::select! {
            found = self.found_out(shutdown) => found,
            () = self.recovery.notified() => Some(MembershipLoss::Recovered),
        }
    }

    async fn found_out(&self, shutdown: CancellationToken) -> Option<MembershipLoss> {
        let mut ticks = every(INTERVAL);
        let (mut known, mut leadership) = (Vec::new(), self.store.leadership());
        loop {
            tokio::select! {
                () = shutdown.cancelled() => return None,
                _ = ticks.tick() => {}
                // The successor of a leader that has left for a restored cluster must follow it at once.
                Ok(()) = leadership.changed() => {}
            }
            let status = self.store.status();
            if status.removed {
                return Some(MembershipLoss::Removed);
            }
            self.remember(&status, &mut known);
            if let Some(loss) = shutdown.run_until_cancelled(self.ask(&status)).await? {
                return Some(loss);
            }
        }
    }

    async fn ask(&self, own: &StoreStatus) -> Option<MembershipLoss> {
        let is_silent = |member: &&MemberStatus| !own.is_led() || member.reachable == Some(false);
        let silent: Vec<String> =
            own.members.iter().filter(is_silent).map(|one| one.member.api_address.clone()).collect();
        let answers = self.masters.ask_all(&others(&silent, &self.own_address)).await;
        answers.iter().find_map(|answer| successor(answer, &own.cluster_id))
    }

    fn remember(&self, status: &StoreStatus, known: &mut Vec<String>) {
        let now = addresses(status);
        if now.is_empty() || now == *known {
            return;
        }
        let text = serde_json::to_string(&now).expect("addresses have a JSON form");
        match files::write(&self.data_dir.join(FILE), text.as_bytes()) {
            Ok(()) => *known = now,
            Err(error) => tracing::warn!(%error, "cannot note the other masters' addresses"),
        }
    }
}

/// Before anything runs: whether a cluster has taken the place of `cluster_id`. Asks the masters that an earlier run knew.
pub(super) async fn left_behind(
    data_dir: &Path,
    cluster_id: &str,
    own_address: &str,
    masters: &MasterClient,
) -> Result<Option<MembershipLoss>, ServerError> {
    let answers = masters.ask_all(&known_others(data_dir, own_address)?).await;
    Ok(answers.iter().find_map(|answer| successor(answer, cluster_id)))
}

/// The other masters that an earlier run knew.
pub(super) fn known_others(data_dir: &Path, own_address: &str) -> Result<Vec<String>, ServerError> {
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

/// Of all members that a master knows.
pub(super) fn api_addresses(answer: &ClusterStatusResponse) -> Vec<String> {
    answer.members.iter().filter_map(|one| Some(one.member.as_ref()?.api_address.clone())).collect()
}

fn others(known: &[String], own: &str) -> Vec<String> {
    known.iter().filter(|address| *address != own).cloned().collect()
}

/// A cluster that has taken the place of ours, from a master that knows its members: one that is joining it itself does not yet.
fn successor(answer: &ClusterStatusResponse, cluster_id: &str) -> Option<MembershipLoss> {
    let masters = api_addresses(answer);
    let takes_our_place = answer.cluster_id != cluster_id && answer.supersedes.iter().any(|old| old == cluster_id);
    (takes_our_place && !masters.is_empty()).then(|| MembershipLoss::LeftBehind {
        cluster_id: answer.cluster_id.clone(),
        supersedes: answer.supersedes.clone(),
        masters,
    })
}

#[cfg(test)]
mod tests {
    use xebec_proto::v1::{Member, MemberStatus};

    use super::*;

    #[test]
    fn a_cluster_made_from_ours_takes_us_in() {
        let foreign = ClusterStatusResponse { cluster_id: "foreign".to_owned(), ..ClusterStatusResponse::default() };
        assert_eq!(successor(&foreign, "old"), None);
        let member = Member { api_address: "10.0.0.1:6443".to_owned(), ..Member::default() };
        let made = ClusterStatusResponse {
            cluster_id: "new".to_owned(),
            supersedes: vec!["older".to_owned(), "old".to_owned()],
            members: vec![MemberStatus { member: Some(member), ..MemberStatus::default() }],
            ..ClusterStatusResponse::default()
        };
        let Some(MembershipLoss::LeftBehind { cluster_id, masters, .. }) = successor(&made, "old") else {
            panic!("it stays")
        };
        assert_eq!((cluster_id.as_str(), masters), ("new", vec!["10.0.0.1:6443".to_owned()]));
        assert_eq!(successor(&made, "new"), None, "it is ours");
        let joining = ClusterStatusResponse { members: Vec::new(), ..made };
        assert_eq!(successor(&joining, "old"), None, "it knows nobody who could take us in");
    }
}
