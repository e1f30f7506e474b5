//! What a status says beyond what the master that answers knows itself.

use xebec_proto::v1::{Certificate, ClusterStatusResponse};
use xebec_store::{Member, StoreStatus};

/// The other masters.
pub(crate) fn others(status: &StoreStatus) -> impl Iterator<Item = &Member> {
    status.members.iter().map(|one| &one.member).filter(|member| member.id != status.node_id)
}

/// Adds what the others have answered: the leader's knowledge of everybody's log, and how each one's snapshots go.
pub(super) fn complete(answer: &mut ClusterStatusResponse, others: Vec<ClusterStatusResponse>) {
    let others: Vec<_> = others.into_iter().filter(|other| other.cluster_id == answer.cluster_id).collect();
    let mut members = answer.members.iter().filter_map(|one| one.member.as_ref());
    let leader = members.find(|member| member.id == answer.leader_id).map(|member| member.name.clone());
    if let Some(leader) = others.iter().find(|other| leader.as_ref() == Some(&other.answered_by)) {
        answer.members.clone_from(&leader.members);
    }
    answer.heard_nodes.extend(others.iter().flat_map(|other| other.heard_nodes.iter().cloned()));
    answer.snapshots.extend(others.into_iter().flat_map(|other| other.snapshots));
}

/// Adds the certificates that end soon; the first of them by name.
pub(super) fn warn_of(answer: &mut ClusterStatusResponse, ending: Vec<Certificate>) {
    answer.ending_certificates = u32::try_from(ending.len()).unwrap_or(u32::MAX);
    answer.first_to_end = ending.into_iter().next();
}

#[cfg(test)]
mod tests {
    use xebec_proto::v1::{Member, MemberStatus, SnapshotStanding};

    use super::*;

    /// As one of three masters answers, of which the first leads.
    fn answer(cluster_id: &str, name: &str, lag: u64) -> ClusterStatusResponse {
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

    fn check(own: &str, others: &[(&str, &str)], lag: u64, masters: &[&str]) {
        let mut found = answer("c", own, 0);
        complete(
            &mut found,
            others.iter().map(|(cluster, name)| answer(cluster, name, name.len() as u64 + 5)).collect(),
        );
        assert_eq!(found.members[1].lag, lag, "{own} {others:?}");
        let told: Vec<&str> = found.snapshots.iter().map(|one| one.master.as_str()).collect();
        assert_eq!(told, masters, "{own} {others:?}");
    }

    #[test]
    fn the_leader_knows_of_logs_and_each_master_of_its_snapshots() {
        check("m2", &[("c", "m3"), ("c", "m1")], 7, &["m2", "m3", "m1"]);
        check("m1", &[("c", "m3")], 0, &["m1", "m3"]);
        check("m2", &[("c", "m3")], 0, &["m2", "m3"]);
        check("m2", &[("other", "m1")], 0, &["m2"]);
    }
}
