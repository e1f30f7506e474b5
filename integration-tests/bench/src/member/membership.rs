//! The leader adds missing members, so that the cluster reaches its full size regardless of start order.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use xebec_store::{Member, Store};

use super::options::MemberAddress;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const ADD_MEMBER_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs until all configured members are voters. Only the leader adds members.
pub(super) async fn add_missing_members(store: Store, configured: Vec<MemberAddress>) {
    while let Some(entry) = missing(&store, &configured) {
        let is_leader = store.leadership().borrow().is_leader;
        let (address, api_address) = (entry.address.clone(), entry.address.clone());
        let member = Member { id: entry.id, name: entry.name(), peer_address: address, api_address };
        if is_leader && let Err(error) = store.add_member(member, Instant::now() + ADD_MEMBER_TIMEOUT).await {
            tracing::warn!(%error, id = entry.id, "failed to add a member; retrying");
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn missing<'a>(store: &Store, configured: &'a [MemberAddress]) -> Option<&'a MemberAddress> {
    let members = store.status().members;
    let is_voter = |entry: &MemberAddress| members.iter().any(|status| status.member.id == entry.id && status.voter);
    configured.iter().find(|entry| !is_voter(entry))
}
