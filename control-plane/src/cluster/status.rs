//! Completes a cluster status response with information that the responding master does not have itself.

use xebec_proto::v1::{Certificate, ClusterStatusResponse};
use xebec_store::{Member, StoreStatus};

/// Returns all members except this master.
pub(crate) fn others(status: &StoreStatus) -> impl Iterator<Item = &Member> {
    status.members.iter().map(|entry| &entry.member).filter(|member| member.id != status.node_id)
}

/// Removes the last known leader, which Raft keeps naming until another is elected.
pub(super) fn forget_leader(response: &mut ClusterStatusResponse) {
    response.leader_id = 0;
    for entry in &mut response.members {
        entry.leader = false;
    }
}

/// Merges the other masters' responses: the leader's view of each member's log, and each master's snapshot status.
pub(super) fn merge_peer_status(response: &mut ClusterStatusResponse, peers: Vec<ClusterStatusResponse>) {
    let peers: Vec<_> = peers.into_iter().filter(|other| other.cluster_id == response.cluster_id).collect();
    let mut members = response.members.iter().filter_map(|entry| entry.member.as_ref());
    let leader = members.find(|member| member.id == response.leader_id).map(|member| member.name.clone());
    if let Some(leader) = peers.iter().find(|other| leader.as_ref() == Some(&other.answered_by)) {
        response.members.clone_from(&leader.members);
    } else if leader.as_ref() != Some(&response.answered_by) {
        let has_answered = |name: &String| peers.iter().any(|other| other.answered_by == *name);
        for entry in &mut response.members {
            entry.reachable |= entry.member.as_ref().is_some_and(|member| has_answered(&member.name));
        }
    }
    response.heard_nodes.extend(peers.iter().flat_map(|other| other.heard_nodes.iter().cloned()));
    response.snapshots.extend(peers.into_iter().flat_map(|other| other.snapshots));
}

/// Adds the number of certificates that expire soon, and the first of them.
pub(super) fn add_expiring_certificates(response: &mut ClusterStatusResponse, expiring: Vec<Certificate>) {
    response.ending_certificates = u32::try_from(expiring.len()).unwrap_or(u32::MAX);
    response.first_to_end = expiring.into_iter().next();
}

#[cfg(test)]
mod tests {
    use xebec_proto::v1::{Member, MemberStatus, SnapshotStanding};

    use super::*;

    /// The response of one of three masters, where m1 is the leader.
    fn response(cluster_id: &str, name: &str, lag: u64) -> ClusterStatusResponse {
        let member = |id: u64| {
            let member = Member { id, name: format!("m{id}"), ..Member::default() };
            MemberStatus { member: Some(member), lag, ..MemberStatus::default() }
        };
        ClusterStatusResponse {
            cluster_id: cluster_id.to_owned(),
            answered_by: name.to_owned(),
            leader_id: 1,
            members: (1..=3).map(member).collect(),
            snapshots: vec![SnapshotStanding { master: name.to_owned(), ..SnapshotStanding::default() }],
            ..ClusterStatusResponse::default()
        }
    }

    fn check(own_name: &str, others: &[(&str, &str)], lag: u64, masters: &[&str]) {
        let mut found = response("c", own_name, 0);
        merge_peer_status(
            &mut found,
            others.iter().map(|(cluster, name)| response(cluster, name, name.len() as u64 + 5)).collect(),
        );
        assert_eq!(found.members[1].lag, lag, "{own_name} {others:?}");
        let reported: Vec<&str> = found.snapshots.iter().map(|entry| entry.master.as_str()).collect();
        assert_eq!(reported, masters, "{own_name} {others:?}");
    }

    #[test]
    fn merge_takes_lag_from_the_leader_and_snapshots_from_each_master() {
        check("m2", &[("c", "m3"), ("c", "m1")], 7, &["m2", "m3", "m1"]);
        check("m1", &[("c", "m3")], 0, &["m1", "m3"]);
        check("m2", &[("c", "m3")], 0, &["m2", "m3"]);
        check("m2", &[("other", "m1")], 0, &["m2"]);
    }

    #[test]
    fn without_a_leader_the_masters_that_answer_are_reachable() {
        let mut found = response("c", "m2", 0);
        forget_leader(&mut found);
        merge_peer_status(&mut found, vec![response("c", "m3", 0)]);
        assert_eq!((found.leader_id, found.members[0].reachable, found.members[2].reachable), (0, false, true));
    }
}
