//! Ties forwarding to the pod's lifetime: from when it is running until it terminates. A replacement pod with the same
//! name does not count.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use serde_json::Value;
use tokio::time::{Instant, sleep};
use tokio_stream::StreamExt;
use xebec_model::pod::Phase;
use xebec_proto::v1::watch_event::Type;
use xebec_proto::v1::{Kind, Representation};

use crate::args::Filter;
use crate::client::{ListQuery, Session};
use crate::commands::{pods, poll};
use crate::print;

/// Delay before checking the pod again if it cannot be watched.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Waits until the pod is running.
pub(super) async fn wait_until_running(session: &Session, name: &str, timeout: Duration) -> Result<Value> {
    let (target, deadline) = (pods::target(session, name), Some(Instant::now() + timeout));
    let mut phase = Phase::Pending;
    let running = poll::poll_until(session, &target, deadline, |pod| {
        let pod = pod.with_context(|| format!("pod {name} was deleted"))?;
        phase = Phase::of_value(&pod);
        if phase.is_final() {
            bail!("{}", not_running_message(phase));
        }
        Ok((phase == Phase::Running).then_some(pod))
    });
    running.await?.with_context(|| not_running_message(phase))
}

/// Returns kubectl's error message.
fn not_running_message(phase: Phase) -> String {
    format!("unable to forward port because pod is not running. Current status={}", phase.as_str())
}

/// Waits until the pod has terminated. A temporarily unreachable API does not count.
pub(super) async fn wait_until_terminated(session: &Session, pod: &Value) {
    let target = pods::target(session, print::name(pod));
    loop {
        let found = session.find(target.clone()).await;
        let is_terminated = match &found {
            Ok(found) if has_ended(pod, found.as_ref()) => true,
            Ok(Some(found)) => watch(session, found).await.unwrap_or(false),
            _ => false,
        };
        if is_terminated {
            return;
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Watches the pod, and returns whether it terminated before the watch ended.
async fn watch(session: &Session, pod: &Value) -> Result<bool> {
    let revision = pod["metadata"]["resourceVersion"].as_str().unwrap_or_default();
    let revision = revision.parse::<u64>().context("parse the pod's resourceVersion")?;
    let kind = Kind { version: "v1".to_owned(), plural: "pods".to_owned(), namespaced: true, ..Kind::default() };
    let filter = Filter::default();
    let listed = ListQuery {
        kind: &kind,
        name: Some(print::name(pod)),
        filter: &filter,
        representation: Representation::Object,
    };
    let mut events = session.watch(&listed, revision).await?;
    while let Some(event) = events.next().await {
        let event = event?;
        let object = event.object.clone().unwrap_or_default();
        match event.r#type() {
            Type::Deleted => return Ok(true),
            Type::Added | Type::Modified if has_ended(pod, serde_json::from_slice(&object.json).ok().as_ref()) => {
                return Ok(true);
            }
            Type::Error => return Ok(false),
            _ => {}
        }
    }
    Ok(false)
}

fn has_ended(pod: &Value, now: Option<&Value>) -> bool {
    now.is_none_or(|now| now["metadata"]["uid"] != pod["metadata"]["uid"] || Phase::of_value(now).is_final())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn replacement_with_the_same_name_counts_as_terminated() {
        let pod = |uid: &str, phase: &str| json!({"metadata": {"uid": uid}, "status": {"phase": phase}});
        let old = pod("1", "Running");
        assert!(!has_ended(&old, Some(&old)));
        assert!(
            [Some(&pod("2", "Running")), Some(&pod("1", "Failed")), None].into_iter().all(|now| has_ended(&old, now))
        );
    }
}
