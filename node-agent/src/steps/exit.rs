//! Waits for the end of a container, and says how it ended.

use std::time::Duration;

use xebec_node_plan::moment::Moment;
use xebec_node_plan::pod::event::{ContainerEvent, Event, container_of};
use xebec_node_plan::pod::observed::{Exit, Running};
use xebec_proto::causes::chain;

use super::PodContext;
use super::start::termination_log;
use crate::containerd::TaskEnd;
use crate::files::beginning;
use crate::logs::{LogKey, Pump, tail};
use crate::node::now;

/// A runtime that does not answer is asked again after this.
const AGAIN: Duration = Duration::from_millis(250);
/// A termination message is cut after so many bytes.
const LONGEST_MESSAGE: u64 = 4096;
const KILLED: i32 = 137;

/// Waits; the log is complete when this returns.
pub async fn watch(pod: PodContext, container: String, attempt: u32, running: Running, pump: Option<Pump>) -> Event {
    let Running { id, started_at, .. } = running;
    let end = end(&pod, &id).await;
    if let Some(pump) = pump {
        pump.finish().await;
    }
    let exit = match end {
        Some(end) => Exit {
            reason: reason(&pod, &id, end.code).to_owned(),
            message: message(&pod, &container, attempt, end.code),
            id,
            code: end.code,
            // The start is noted when the runtime has answered, and a short program has ended by then.
            started_at: started_at.min(Moment::from(end.at)),
            finished_at: Moment::from(end.at),
        },
        None => lost(id, started_at),
    };
    Event::Container(container, ContainerEvent::Exited(exit))
}

/// Waits for the end only. Absent: the runtime does not know the container (the machine was restarted, or its shim was killed).
pub(super) async fn end(pod: &PodContext, id: &str) -> Option<TaskEnd> {
    loop {
        match pod.node.runtime.wait(id).await {
            Ok(end) => return Some(end),
            Err(error) if error.is_not_found() => return None,
            Err(error) => {
                tracing::debug!(%id, error = chain(&error), "waiting for a container was cut short; asking again");
                tokio::time::sleep(AGAIN).await;
            }
        }
    }
}

fn reason(pod: &PodContext, id: &str, code: i32) -> &'static str {
    // A program that lost a process for this may end with a code of its own.
    match code {
        _ if pod.node.cgroups.oom_kills(&pod.node.cgroups.container(pod.uid(), id)) > 0 => "OOMKilled",
        0 => "Completed",
        _ => "Error",
    }
}

/// What the container has written for this; the end of its log if it failed without a word, and asked for that.
fn message(pod: &PodContext, container: &str, attempt: u32, code: i32) -> String {
    let written = beginning(&termination_log(pod, container), LONGEST_MESSAGE).unwrap_or_default();
    if code == 0 || !written.is_empty() || !falls_back_to_logs(pod, container) {
        return written;
    }
    let log = pod.node.logs.path(&LogKey::new(&pod.desired.pod, container, attempt));
    tail(&log).unwrap_or_default()
}

fn falls_back_to_logs(pod: &PodContext, container: &str) -> bool {
    let container = container_of(pod.desired.spec(), container);
    container.is_some_and(|one| one.termination_message_policy.as_deref() == Some("FallbackToLogsOnError"))
}

fn lost(id: String, started_at: Moment) -> Exit {
    Exit {
        id,
        code: KILLED,
        reason: "ContainerStatusUnknown".to_owned(),
        message: "The container could not be located".to_owned(),
        started_at,
        finished_at: now(),
    }
}
