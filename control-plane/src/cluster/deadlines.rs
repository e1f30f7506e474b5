//! The deadlines of changes that the leader makes, from the innermost to the outermost.
//!
//! Each is longer than those inside it, so that the caller gets the leader's result or error instead of a timeout of
//! its own.

use std::time::Duration;

/// For the leader's reads and writes in one change, and for another master to find the leader.
pub(super) const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);
/// For a change that was forwarded to the leader, which may also distribute keys and read the result.
pub(super) const FORWARDED_CHANGE_TIMEOUT: Duration = Duration::from_secs(40);
/// For the leader to add a member. A learner gets the whole state before it is made a voter.
pub(super) const JOIN_TIMEOUT: Duration = Duration::from_secs(60);
/// For a join that was forwarded to the leader.
pub(super) const FORWARDED_JOIN_TIMEOUT: Duration = Duration::from_secs(65);
/// For a starting master's request to be added or removed, which any master may receive.
pub(crate) const MEMBERSHIP_CALL_TIMEOUT: Duration = Duration::from_secs(80);

#[cfg(test)]
mod tests {
    use xebec_apiserver::request::RequestClass;

    use super::*;
    use crate::cluster::key_distribution::KEY_EXCHANGE_TIMEOUT;
    use crate::cluster::service::LEADER_CONNECT_TIMEOUT;

    #[test]
    fn each_deadline_is_longer_than_those_inside_it() {
        let request = RequestClass::Request.timeout().unwrap();
        // The change, two rounds of distributing a key, and the read of the result.
        let at_leader = CHANGE_TIMEOUT + 2 * KEY_EXCHANGE_TIMEOUT + CHANGE_TIMEOUT;
        // The search for the leader, the last attempt, and the read of the result.
        let at_follower = CHANGE_TIMEOUT + LEADER_CONNECT_TIMEOUT + FORWARDED_CHANGE_TIMEOUT + CHANGE_TIMEOUT;
        let change = [at_leader, FORWARDED_CHANGE_TIMEOUT, at_follower, request, MEMBERSHIP_CALL_TIMEOUT];
        let join = [JOIN_TIMEOUT, FORWARDED_JOIN_TIMEOUT, LEADER_CONNECT_TIMEOUT + FORWARDED_JOIN_TIMEOUT, request];
        for deadlines in [change.as_slice(), join.as_slice()] {
            assert!(deadlines.is_sorted_by(|inner, outer| inner < outer), "{deadlines:?}");
        }
    }
}
