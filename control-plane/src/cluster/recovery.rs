//! A lost majority: on an operator's word, this master becomes a cluster of its own.
//!
//! Never while the masters that answer could elect a leader. They would go on as the old cluster beside the new one, and each would
//! acknowledge writes that the other does not have.

use tonic::Status;
use xebec_proto::v1::{ClusterStatusResponse, RecoverResponse};

use super::service::ClusterService;
use super::status::others;

impl ClusterService {
    /// Has this process stop, make its state a cluster of one, and start again.
    pub(super) async fn become_the_cluster(&self) -> Result<RecoverResponse, Status> {
        let status = self.store.status();
        if status.leadership.is_leader {
            return Err(Status::failed_precondition("nothing is lost: this master leads a majority of the masters"));
        }
        // One that is still joining has only a part of the state; it would go on joining, and become a cluster later.
        if !status.votes() {
            return Err(Status::failed_precondition("this master has no vote yet: recover from one that has"));
        }
        let addresses: Vec<String> = others(&status).map(|other| other.api_address.clone()).collect();
        let answers = self.masters.ask_all(&addresses).await;
        if let Some(masters) = majority_with_us(&answers, &status.cluster_id) {
            return Err(Status::failed_precondition(format!(
                "the cluster is not lost: with this master, {} are a majority of its masters, and elect a leader by themselves; \
                 if they are not to go on, stop them first",
                masters.join(" and ")
            )));
        }
        self.recovery.notify_one();
        Ok(RecoverResponse { cluster_id: status.cluster_id })
    }
}

/// The names of those that answer for this cluster, if they and one more are a majority of those that vote.
pub fn majority_with_us(answers: &[ClusterStatusResponse], cluster_id: &str) -> Option<Vec<String>> {
    majority(answers, cluster_id, 1)
}

/// The same if they are a majority by themselves.
pub(crate) fn majority_without_us(answers: &[ClusterStatusResponse], cluster_id: &str) -> Option<Vec<String>> {
    majority(answers, cluster_id, 0)
}

fn majority(answers: &[ClusterStatusResponse], cluster_id: &str, own_votes: usize) -> Option<Vec<String>> {
    let ours: Vec<_> = answers.iter().filter(|answer| answer.cluster_id == cluster_id).collect();
    let voters = ours.iter().map(|answer| voters(answer)).max()?;
    let is_majority = (ours.len() + own_votes) * 2 > voters;
    is_majority.then(|| ours.iter().map(|answer| answer.answered_by.clone()).collect())
}

fn voters(answer: &ClusterStatusResponse) -> usize {
    answer.members.iter().filter(|one| one.member.as_ref().is_some_and(|member| member.voter)).count()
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
    fn those_who_answer_and_this_master_may_be_a_majority() {
        assert_eq!(majority_with_us(&[], "c"), None, "nobody answers");
        assert_eq!(majority_with_us(&[answer("c", "m2", 3)], "c"), Some(vec!["m2".to_owned()]), "two of three");
        assert_eq!(majority_with_us(&[answer("c", "m2", 5)], "c"), None, "two of five");
        assert_eq!(majority_with_us(&[answer("c", "m2", 4)], "c"), None, "half");
        assert_eq!(majority_with_us(&[answer("other", "m2", 3)], "c"), None, "another cluster");
        assert_eq!(majority_without_us(&[answer("c", "m2", 3)], "c"), None, "one of three");
        assert!(majority_without_us(&[answer("c", "m2", 3), answer("c", "m3", 3)], "c").is_some(), "two of three");
    }
}
