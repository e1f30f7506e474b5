//! Keeps a restart of the agent from making its node NotReady.
//!
//! The previous agent's network keeps working until the new one has the masters' state. Until then the agent omits the
//! Ready condition, so the Node keeps the one that it has.

use std::time::Duration;

use k8s_openapi::api::core::v1::NodeCondition;
use tokio::time::Instant;

/// How long programming the network may take once a master has been reached.
const NETWORK_GRACE_PERIOD: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RestartGrace {
    AwaitingMaster,
    Until(Instant),
    Over,
}

impl RestartGrace {
    /// A new or rebooted node has no network yet, and gets no grace period.
    pub(crate) fn new(is_restart: bool) -> RestartGrace {
        if is_restart { RestartGrace::AwaitingMaster } else { RestartGrace::Over }
    }

    /// Removes the Ready condition while it is false only because the network has not been programmed again.
    pub(crate) fn apply(&mut self, conditions: &mut Vec<NodeCondition>, has_reached_master: bool, now: Instant) {
        let awaits_network = |condition: &NodeCondition| condition.reason.as_deref() == Some("NetworkNotReady");
        *self = match *self {
            _ if !conditions.iter().any(awaits_network) => RestartGrace::Over,
            RestartGrace::AwaitingMaster if has_reached_master => RestartGrace::Until(now + NETWORK_GRACE_PERIOD),
            RestartGrace::Until(deadline) if now >= deadline => RestartGrace::Over,
            unchanged => unchanged,
        };
        if *self != RestartGrace::Over {
            conditions.retain(|condition| !awaits_network(condition));
        }
    }
}

#[cfg(test)]
mod tests {
    use xebec_node_plan::unix_millis::UnixMillis;

    use super::*;
    use crate::node_info::{Health, conditions};

    /// Each check has its second, whether a master was reached, whether the network is ready, and the reported status.
    fn check(is_restart: bool, checks: &[(u64, bool, bool, Option<&str>)]) {
        let mut grace = RestartGrace::new(is_restart);
        let start = Instant::now();
        for &(second, has_reached_master, network, expected) in checks {
            let mut all = conditions(Health::new(true, network, &Default::default()), &[], UnixMillis(0));
            grace.apply(&mut all, has_reached_master, start + Duration::from_secs(second));
            let ready = all.iter().find(|condition| condition.type_ == "Ready");
            assert_eq!(ready.map(|ready| ready.status.as_str()), expected, "at second {second}");
        }
    }

    #[test]
    fn ready_is_omitted_only_while_a_restarted_agent_takes_over() {
        check(false, &[(0, false, false, Some("False"))]);
        check(true, &[(0, true, false, None), (1, true, true, Some("True")), (2, true, false, Some("False"))]);
        check(true, &[(0, false, false, None), (600, true, false, None), (630, true, false, Some("False"))]);
    }
}
