//! Changes the members and transfers leadership. Any master accepts the request, and the leader performs it.
//!
//! During a leader change there may briefly be no leader, so the master that received the request retries until its
//! deadline.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tonic::transport::Channel;
use tonic::{Code, Status};
use xebec_proto::v1::cluster_client::ClusterClient;
use xebec_proto::v1::{RemoveMemberRequest, RemoveMemberResponse, Role, TransferLeaderRequest, TransferLeaderResponse};
use xebec_store::{Member, MemberStatus, StoreError, StoreStatus};

use super::deadlines::{CHANGE_TIMEOUT, FORWARDED_CHANGE_TIMEOUT};
use super::peers::forwarded;
use super::service::{ClusterService, LEADER_CONNECT_TIMEOUT, leader_address, wire_member};
use super::store_status;

const RETRY_DELAY: Duration = Duration::from_millis(200);

impl ClusterService {
    /// On the leader, fails unless the master can be reached at the address that it advertises.
    pub(super) async fn check_reachable(&self, member: &Member) -> Result<(), Status> {
        let status = self.store.status();
        // A master behind NAT may be unable to reach its own address.
        if !status.leadership.is_leader || member.id == status.node_id {
            return Ok(());
        }
        self.store.probe_member(member).await.map_err(|cause| {
            let Member { name, peer_address, .. } = member;
            let message = format!(
                "the leader cannot reach master {name:?} at {peer_address} ({cause}): set its --advertise-address to an \
                 address that the other masters can reach, and open that port"
            );
            self.certificates.nodes.warnings().about_masters("MasterUnreachable", &message);
            Status::unavailable(message)
        })
    }

    /// Makes the master a voter at these addresses, even if it is a member at others.
    pub(super) async fn add_or_move(&self, member: Member, deadline: Instant) -> Result<(), StoreError> {
        let has_moved = |known: &Member| known.id == member.id && known.name == member.name && *known != member;
        if self.store.status().members.iter().any(|entry| has_moved(&entry.member)) {
            self.store.move_member(member.clone(), deadline).await?;
            tracing::warn!(name = member.name, address = member.peer_address, "a master has changed its address");
        }
        self.store.add_member(member, deadline).await
    }

    /// Removes the member with this name or ID.
    pub(super) async fn remove(&self, name_or_id: &str, may_forward: bool) -> Result<RemoveMemberResponse, Status> {
        retry_until_leader(may_forward, |deadline| self.remove_once(name_or_id, may_forward, deadline)).await
    }

    /// Transfers leadership to the member with this name or ID. If `to` is empty, picks the follower with the most
    /// up-to-date log.
    pub(super) async fn transfer(&self, to: &str, may_forward: bool) -> Result<TransferLeaderResponse, Status> {
        retry_until_leader(may_forward, |deadline| self.transfer_once(to, may_forward, deadline)).await
    }

    async fn remove_once(
        &self,
        name_or_id: &str,
        may_forward: bool,
        deadline: Instant,
    ) -> Result<RemoveMemberResponse, Status> {
        let status = self.store.status();
        if !status.leadership.is_leader {
            let request = forwarded(RemoveMemberRequest { member: name_or_id.to_owned() }, FORWARDED_CHANGE_TIMEOUT);
            return Ok(self.leader(&status, may_forward).await?.remove_member(request).await?.into_inner());
        }
        let member = find(&status, name_or_id)?;
        check_majority(&status, member)?;
        self.store.remove_member(member.member.id, deadline).await.map_err(store_status)?;
        let released = self.names.release(Role::Server, &member.member.name, deadline).await;
        released.map_err(|error| Status::unavailable(error.to_string()))?;
        let remaining = self.store.status().members.iter().map(wire_member).collect();
        Ok(RemoveMemberResponse { removed: Some(wire_member(member)), members: remaining })
    }

    async fn transfer_once(
        &self,
        to: &str,
        may_forward: bool,
        deadline: Instant,
    ) -> Result<TransferLeaderResponse, Status> {
        let status = self.store.status();
        if !status.leadership.is_leader {
            let request = forwarded(TransferLeaderRequest { to: to.to_owned() }, FORWARDED_CHANGE_TIMEOUT);
            return Ok(self.leader(&status, may_forward).await?.transfer_leader(request).await?.into_inner());
        }
        let member = if to.is_empty() { successor(&status)? } else { find(&status, to)? };
        if !member.leader {
            check_successor(member)?;
            self.store.transfer_leader(member.member.id, deadline).await.map_err(store_status)?;
        }
        Ok(TransferLeaderResponse { leader: Some(wire_member(member)) })
    }

    pub(super) async fn leader(
        &self,
        status: &StoreStatus,
        may_forward: bool,
    ) -> Result<ClusterClient<Channel>, Status> {
        let address = leader_address(status).filter(|_| may_forward);
        let address = address
            .ok_or_else(|| Status::unavailable("this master is not the leader and does not know the current leader"))?;
        self.masters.cluster(&address, LEADER_CONNECT_TIMEOUT).await
    }
}

/// Retries `once` while the leader is unavailable, until the deadline.
pub(super) async fn retry_until_leader<T, F>(may_forward: bool, attempt: impl Fn(Instant) -> F) -> Result<T, Status>
where
    F: Future<Output = Result<T, Status>>,
{
    let deadline = Instant::now() + CHANGE_TIMEOUT;
    loop {
        let result = attempt(deadline).await;
        let is_unavailable = matches!(&result, Err(status) if status.code() == Code::Unavailable);
        if !is_unavailable || !may_forward || Instant::now() + RETRY_DELAY >= deadline {
            return result;
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Finds a member by name or by hexadecimal ID.
fn find<'a>(status: &'a StoreStatus, name_or_id: &str) -> Result<&'a MemberStatus, Status> {
    let id = u64::from_str_radix(name_or_id, 16).ok();
    let by_name = status.members.iter().find(|candidate| candidate.member.name == name_or_id);
    let found = by_name.or_else(|| status.members.iter().find(|candidate| Some(candidate.member.id) == id));
    found.ok_or_else(|| {
        let mut names: Vec<&str> = status.members.iter().map(|candidate| candidate.member.name.as_str()).collect();
        names.sort_unstable();
        Status::not_found(format!("there is no master {name_or_id:?}; the masters are {}", names.join(", ")))
    })
}

fn successor(status: &StoreStatus) -> Result<&MemberStatus, Status> {
    let others = status
        .members
        .iter()
        .filter(|candidate| candidate.voter && !candidate.leader && candidate.reachable == Some(true));
    let best = others.max_by_key(|candidate| candidate.matched_index);
    best.ok_or_else(|| Status::failed_precondition("no other master can be reached"))
}

fn check_successor(member: &MemberStatus) -> Result<(), Status> {
    let name = &member.member.name;
    if !member.voter {
        return Err(Status::failed_precondition(format!(
            "{name} is not a voting member, so it cannot become the leader"
        )));
    }
    if member.reachable != Some(true) {
        return Err(Status::failed_precondition(format!("{name} cannot be reached")));
    }
    Ok(())
}

/// Rejects a removal that would leave the reachable voters without a majority.
fn check_majority(status: &StoreStatus, removed: &MemberStatus) -> Result<(), Status> {
    let remaining =
        status.members.iter().filter(|candidate| candidate.voter && candidate.member.id != removed.member.id);
    let (voters, reachable) = remaining.fold((0, 0), |(voters, reachable), candidate| {
        (voters + 1, reachable + usize::from(candidate.reachable == Some(true)))
    });
    if removed.voter && voters == 0 {
        return Err(Status::failed_precondition("the last master cannot be removed"));
    }
    if removed.voter && reachable * 2 <= voters {
        return Err(Status::failed_precondition(format!(
            "without {} only {reachable} of {voters} masters would be reachable, which is no majority: the \
             cluster could not accept writes",
            removed.member.name
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use xebec_store::{Leadership, Member};

    use super::*;

    fn status(members: &[(&str, bool)]) -> StoreStatus {
        let member = |(index, (name, reachable)): (usize, &(&str, bool))| MemberStatus {
            member: Member {
                id: 0xa0 + index as u64,
                name: (*name).to_owned(),
                peer_address: String::new(),
                api_address: String::new(),
            },
            voter: true,
            leader: index == 0,
            reachable: Some(*reachable),
            matched_index: Some(index as u64),
        };
        StoreStatus {
            cluster_id: "c".to_owned(),
            node_id: 0xa0,
            leadership: Leadership { leader: Some(0xa0), term: 1, is_leader: true },
            revision: 1,
            compact_revision: 0,
            last_log_index: 9,
            applied_index: 9,
            snapshot_index: 0,
            purged_index: 0,
            members: members.iter().enumerate().map(member).collect(),
            committed_members: Vec::new(),
            leader_heard: None,
            no_space: false,
            removed: false,
        }
    }

    fn removable(members: &[(&str, bool)], name: &str) -> bool {
        let status = status(members);
        check_majority(&status, find(&status, name).unwrap()).is_ok()
    }

    #[test]
    fn member_is_found_by_name_or_id() {
        let status = status(&[("m1", true), ("m2", true)]);
        assert_eq!(find(&status, "m2").unwrap().member.id, 0xa1);
        assert_eq!(find(&status, "a1").unwrap().member.name, "m2");
        let error = find(&status, "m9").unwrap_err();
        assert_eq!(error.message(), "there is no master \"m9\"; the masters are m1, m2");
    }

    #[test]
    fn removal_that_loses_quorum_is_rejected() {
        assert!(removable(&[("m1", true), ("m2", true), ("m3", true)], "m2"));
        assert!(removable(&[("m1", true), ("m2", true), ("m3", false)], "m3"));
        assert!(!removable(&[("m1", true), ("m2", true), ("m3", false)], "m2"));
        assert!(removable(&[("m1", true), ("m2", true)], "m2"));
        assert!(!removable(&[("m1", true)], "m1"));
    }

    #[test]
    fn successor_must_be_reachable_voter() {
        let some = status(&[("m1", true), ("m2", true), ("m3", false)]);
        assert_eq!(successor(&some).unwrap().member.name, "m2");
        assert!(check_successor(find(&some, "m3").unwrap()).is_err());
        assert!(successor(&status(&[("m1", true)])).is_err());
    }
}
