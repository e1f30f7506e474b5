//! Polls an object until a condition holds.

use std::time::Duration;

use anyhow::Result;
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout};
use xebec_proto::v1::Target;

use crate::client::Session;

/// Time between polls.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Timeout of a poll that starts at the deadline. Without a quorum of masters, the poll would otherwise take the whole
/// --request-timeout.
const LAST_POLL_TIMEOUT: Duration = Duration::from_secs(5);
const FOREVER: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// Polls the object until `check` returns a value. `check` receives `None` while the object does not exist. Returns
/// `None` if the deadline passes first.
pub(super) async fn poll_until<T>(
    session: &Session,
    target: &Target,
    deadline: Option<Instant>,
    mut check: impl FnMut(Option<Value>) -> Result<Option<T>>,
) -> Result<Option<T>> {
    loop {
        let remaining = deadline.map_or(FOREVER, |deadline| deadline.saturating_duration_since(Instant::now()));
        let Ok(object) = timeout(remaining.max(LAST_POLL_TIMEOUT), session.find(target.clone())).await else {
            return Ok(None);
        };
        if let Some(found) = check(object?)? {
            return Ok(Some(found));
        }
        if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            return Ok(None);
        }
        sleep(POLL_INTERVAL).await;
    }
}
