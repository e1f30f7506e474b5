//! Disconnects agents when this master loses quorum, because the state that it sends them may be stale.
//!
//! While agents are subscribed, this master runs a read barrier every two seconds. After repeated failures it closes
//! their subscriptions, and the agents fail over to another master. Pods are unaffected.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::hub::HubState;

const INTERVAL: Duration = Duration::from_secs(2);
/// A partitioned master fails much sooner. One that is merely slow keeps its agents, since their failover would add to
/// the load.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(15);
/// With fewer, a leader election would make all agents fail over.
const MAX_FAILURES: u32 = 3;

pub(super) async fn watch(shared: Arc<HubState>) {
    let mut failures = 0;
    loop {
        tokio::time::sleep(INTERVAL).await;
        if !shared.sessions.any_subscribed() {
            failures = 0;
            continue;
        }
        match shared.registry.read_barrier(Instant::now() + BARRIER_TIMEOUT).await {
            Ok(_) => failures = 0,
            Err(_) => failures += 1,
        }
        if failures >= MAX_FAILURES {
            tracing::warn!("this master has lost quorum; disconnecting subscribed nodes so that they fail over");
            shared.sessions.close_subscribed();
            failures = 0;
        }
    }
}
