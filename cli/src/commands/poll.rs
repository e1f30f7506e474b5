//! Follows an object until a condition holds. A watch shows every state, however brief. Polls cover users who may not
//! watch, and a watch that ends or stalls.

use std::time::Duration;

use anyhow::Result;
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tonic::Streaming;
use xebec_proto::v1::watch_event::Type;
use xebec_proto::v1::{Target, WatchEvent};

use crate::client::Session;

/// Time between polls.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Timeout of a poll that starts at the deadline. Without a quorum of masters, the poll would otherwise take the whole
/// --request-timeout.
const LAST_POLL_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a watch may be silent before the object is polled.
const WATCH_SILENCE: Duration = Duration::from_secs(5);
const FOREVER: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// Polls the object until `check` returns a value. `check` receives `None` while the object does not exist. Returns
/// `None` if the deadline passes first.
pub(super) async fn poll_until<T>(
    session: &Session,
    target: &Target,
    deadline: Option<Instant>,
    mut check: impl FnMut(Option<Value>) -> Result<Option<T>>,
) -> Result<Option<T>> {
    let mut events = None;
    let mut silence = POLL_INTERVAL;
    loop {
        let remaining = deadline.map_or(FOREVER, |deadline| deadline.saturating_duration_since(Instant::now()));
        let Ok(object) = timeout(remaining.max(LAST_POLL_TIMEOUT), session.find(target.clone())).await else {
            return Ok(None);
        };
        let object = object?;
        let revision = object.as_ref().and_then(|object| object["metadata"]["resourceVersion"].as_str()?.parse().ok());
        if let Some(found) = check(object)? {
            return Ok(Some(found));
        }
        if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            return Ok(None);
        }
        let until = deadline.unwrap_or(Instant::now() + FOREVER);
        if events.is_none() && target.subresource.is_empty() {
            let opened = timeout_at(until.min(Instant::now() + WATCH_SILENCE), session.watch_object(target)).await;
            events = opened.ok().and_then(Result::ok);
            // A new watch says nothing of an object that was deleted just before it.
            silence = POLL_INTERVAL;
        }
        while let Some((seen, object)) = next_state(&mut events, until.min(Instant::now() + silence)).await {
            // A master that lags behind starts with an older state than the poll saw.
            if revision.is_some_and(|polled: u64| seen < polled) {
                continue;
            }
            if let Some(found) = check(object)? {
                return Ok(Some(found));
            }
        }
        silence = WATCH_SILENCE;
        if events.is_none() {
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Returns the next revision and state of the object, or `None` at the deadline. Drops a watch that has ended.
async fn next_state(events: &mut Option<Streaming<WatchEvent>>, deadline: Instant) -> Option<(u64, Option<Value>)> {
    let message = timeout_at(deadline, events.as_mut()?.message()).await.ok()?;
    match message.ok().flatten().and_then(|event| Some((event.r#type(), event.object?))) {
        Some((Type::Added | Type::Modified, object)) => {
            Some((object.revision, Some(serde_json::from_slice(&object.json).ok()?)))
        }
        Some((Type::Deleted, object)) => Some((object.revision, None)),
        Some((Type::Bookmark | Type::Unspecified, _)) => None,
        Some((Type::Error, _)) | None => {
            *events = None;
            None
        }
    }
}
