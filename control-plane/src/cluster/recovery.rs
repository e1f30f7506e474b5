//! Recovery from quorum loss: at an operator's request, this master becomes a new single-member cluster.
//!
//! Recovery is rejected while the reachable masters could still elect a leader. They would continue as the old cluster
//! next to the new one (split brain), and each side would acknowledge writes that the other does not have.

use tonic::Status;
use xebec_proto::v1::{ClusterStatusResponse, RecoverResponse};

use super::service::ClusterService;
use super::status::others;
pub use crate::compat::deprecated_cluster_recovery_aliases::*;

impl ClusterService {
    /// Signals this process to stop, convert its state to a single-member cluster, and restart.
    pub(super) async fn recover_as_single_member(&self) -> Result<RecoverResponse, Status> {
        let status = self.store.status();
        if status.leadership.is_leader {
            return Err(Status::failed_precondition(
                "the cluster has not lost quorum: this master is the leader of a majority of the masters",
            ));
        }
        // A master that is still joining has only part of the state. It would resume joining, and form a new cluster
        // only later.
        if !status.is_voter() {
            return Err(Status::failed_precondition(
                "this master is not a voting member yet: run the recovery on a voting master",
            ));
        }
        let addresses: Vec<String> = others(&status).map(|other| other.api_address.clone()).collect();
        let responses = self.masters.query_statuses(&addresses).await;
        if let Some(masters) = quorum_with_self(&responses, &status.cluster_id) {
            return Err(Status::failed_precondition(format!(
                "the cluster is not lost: this master and {} form a majority and can elect a leader; to \
                 recover without them, stop them first",
                masters.join(" and ")
            )));
        }
        self.recovery.notify_one();
        Ok(RecoverResponse { cluster_id: status.cluster_id })
    }
}

/// Returns the names of the responding masters of this cluster, if together with this master they form a majority of
/// the voters.
pub fn quorum_with_self(responses: &[ClusterStatusResponse], cluster_id: &str) -> Option<Vec<String>> {
    majority(responses, cluster_id, 1)
}

/// Like [`quorum_with_self`], but without counting this master's vote.
pub(crate) fn quorum_without_self(responses: &[ClusterStatusResponse], cluster_id: &str) -> Option<Vec<String>> {
    majority(responses, cluster_id, 0)
}

fn majority(responses: &[ClusterStatusResponse], cluster_id: &str, own_votes: usize) -> Option<Vec<String>> {
    let same_cluster: Vec<_> = responses.iter().filter(|answer| answer.cluster_id == cluster_id).collect();
    let voters = same_cluster.iter().map(|answer| voters(answer)).max()?;
    let is_majority = (same_cluster.len() + own_votes) * 2 > voters;
    is_majority.then(|| same_cluster.iter().map(|answer| answer.answered_by.clone()).collect())
}

fn voters(answer: &ClusterStatusResponse) -> usize {
    answer.members.iter().filter(|status| status.member.as_ref().is_some_and(|member| member.voter)).count()
}

#[cfg(test)]
mod tests {
    use xebec_proto::v1::{Member, MemberStatus};

    use super::*;

    fn answer(cluster_id: &str, name: &str, voters: usize) -> ClusterStatusResponse {
        let voter =
            MemberStatus { member: Some(Member { voter: true, ..Member::default() }), ..MemberStatus::default() };
        ClusterStatusResponse {
            cluster_id: cluster_id.to_owned(),
            answered_by: name.to_owned(),
            members: vec![voter; voters],
            ..ClusterStatusResponse::default()
        }
    }

    #[test]
    fn quorum_counts_responding_masters_of_the_same_cluster() {
        assert_eq!(quorum_with_self(&[], "c"), None, "no master responds");
        assert_eq!(quorum_with_self(&[answer("c", "m2", 3)], "c"), Some(vec!["m2".to_owned()]), "two of three");
        assert_eq!(quorum_with_self(&[answer("c", "m2", 5)], "c"), None, "two of five");
        assert_eq!(quorum_with_self(&[answer("c", "m2", 4)], "c"), None, "half");
        assert_eq!(quorum_with_self(&[answer("other", "m2", 3)], "c"), None, "another cluster");
        assert_eq!(quorum_without_self(&[answer("c", "m2", 3)], "c"), None, "one of three");
        assert!(quorum_without_self(&[answer("c", "m2", 3), answer("c", "m3", 3)], "c").is_some(), "two of three");
    }
}
