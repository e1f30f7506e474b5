//! Waits for a container to exit, and determines its termination state.

use std::time::Duration;

use xebec_node_host::clock::now;
use xebec_node_host::files::read_prefix;
use xebec_node_plan::pod::event::{ContainerEvent, PodEvent};
use xebec_node_plan::pod::observed::{Exit, Running};
use xebec_node_plan::pod_spec::lookup::container_of;
use xebec_node_plan::unix_millis::UnixMillis;
use xebec_proto::causes::chain;
use xebec_proto::log_retry;
use xebec_proto::retries::FailureStreak;

use super::PodContext;
use super::start::termination_log;
use crate::containerd::TaskExit;
use crate::logs::{LogKey, Pump, tail};

/// Delay before retrying a wait that the runtime failed.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// A termination message is truncated to this many bytes.
const MAX_MESSAGE_BYTES: u64 = 4096;
const SIGKILL_EXIT_CODE: i32 = 137;

/// Waits for the container to exit. Its log is complete when this returns.
pub async fn watch(pod: PodContext, container: String, attempt: u32, running: Running, pump: Option<Pump>) -> PodEvent {
    let Running { id, started_at, .. } = running;
    let task_end = wait_for_exit(&pod, &id).await;
    if let Some(pump) = pump {
        pump.finish().await;
    }
    let exit = match task_end {
        Some(task_end) => Exit {
            reason: reason(&pod, &id, task_end.code).to_owned(),
            message: message(&pod, &container, attempt, task_end.code),
            id,
            code: task_end.code,
            // The start time is recorded when the runtime responds, and a short-lived process may have exited by then.
            started_at: started_at.min(UnixMillis::from(task_end.at)),
            finished_at: UnixMillis::from(task_end.at),
        },
        None => unknown_exit(id, started_at),
    };
    PodEvent::Container(container, ContainerEvent::Exited(exit))
}

/// Waits for the exit only. Returns `None` if the runtime does not know the container (after a reboot, or if its shim
/// was killed).
pub(super) async fn wait_for_exit(pod: &PodContext, id: &str) -> Option<TaskExit> {
    let mut failures = FailureStreak::default();
    loop {
        match pod.node.runtime.wait(id).await {
            Ok(task_end) => return Some(task_end),
            Err(error) if error.is_not_found() => return None,
            Err(error) => {
                log_retry!(failures, %id, error = chain(&error), "cannot wait for a container; check containerd's log");
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        }
    }
}

fn reason(pod: &PodContext, id: &str, code: i32) -> &'static str {
    // If only a child was OOM-killed, the container may exit with a code of its own.
    match code {
        _ if pod.node.cgroups.oom_kills(&pod.node.cgroups.container(pod.uid(), id)) > 0 => "OOMKilled",
        0 => "Completed",
        _ => "Error",
    }
}

/// Returns the container's termination message, or the end of its log if it failed without one and has
/// `FallbackToLogsOnError`.
fn message(pod: &PodContext, container: &str, attempt: u32, code: i32) -> String {
    let written = read_prefix(&termination_log(pod, container), MAX_MESSAGE_BYTES).unwrap_or_default();
    if code == 0 || !written.is_empty() || !falls_back_to_logs(pod, container) {
        return written;
    }
    let log = pod.node.logs.path(&LogKey::new(&pod.desired.pod, container, attempt));
    tail(&log).unwrap_or_default()
}

fn falls_back_to_logs(pod: &PodContext, container: &str) -> bool {
    let container = container_of(pod.desired.spec(), container);
    container.is_some_and(|spec| spec.termination_message_policy.as_deref() == Some("FallbackToLogsOnError"))
}

fn unknown_exit(id: String, started_at: UnixMillis) -> Exit {
    Exit {
        id,
        code: SIGKILL_EXIT_CODE,
        reason: "ContainerStatusUnknown".to_owned(),
        message: "The container could not be located".to_owned(),
        started_at,
        finished_at: now(),
    }
}
