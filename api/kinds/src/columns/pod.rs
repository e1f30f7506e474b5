//! The table cells of a Pod: ready containers, status and restarts.
//!
//! The status is the most specific state available: a container's waiting reason takes precedence over the phase,
//! `Init:1/2` is shown while init containers run, and `Terminating` once deletion has started.

use jiff::Timestamp;
use serde_json::{Value, json};
use xebec_model::pod::{Phase, readiness};
use xebec_model::value::{list, number, text};

use super::age;

/// The state of a pod, aggregated over its containers.
#[derive(Debug, Default)]
struct Summary {
    ready: usize,
    total: usize,
    restarts: i64,
    last_restart: Option<Timestamp>,
    status_text: String,
}

/// The ready and total containers, such as `1/2`.
pub fn ready(pod: &Value, _: Timestamp) -> Value {
    let summary = summarize(pod);
    json!(format!("{}/{}", summary.ready, summary.total))
}

/// The status, such as `Running`.
pub fn status(pod: &Value, _: Timestamp) -> Value {
    json!(summarize(pod).status_text)
}

/// The restart count and time of the last restart, such as `2 (3m ago)`.
pub fn restarts(pod: &Value, now: Timestamp) -> Value {
    let summary = summarize(pod);
    match summary.last_restart {
        Some(at) if summary.restarts > 0 => {
            json!(format!("{} ({} ago)", summary.restarts, age::human(now.as_second() - at.as_second())))
        }
        _ => json!(summary.restarts.to_string()),
    }
}

fn summarize(pod: &Value) -> Summary {
    let phase = text(pod, "/status/phase").unwrap_or_default();
    let reason = text(pod, "/status/reason");
    let gated = xebec_model::meta::conditions::find(pod, "PodScheduled").and_then(|c| text(c, "/reason"))
        == Some("SchedulingGated");
    let status_text = if gated { "SchedulingGated" } else { reason.unwrap_or(phase) };
    let sidecars = list(pod, "/spec/initContainers").iter().filter(|c| is_sidecar(c)).count();
    let mut summary = Summary {
        total: list(pod, "/spec/containers").len() + sidecars,
        status_text: status_text.to_owned(),
        ..Summary::default()
    };
    let initializing = init_containers(pod, &mut summary);
    if !initializing || xebec_model::meta::conditions::is_true(pod, "Initialized") {
        containers(pod, &mut summary, initializing);
    }
    deletion(pod, phase, &mut summary);
    summary
}

fn is_sidecar(container: &Value) -> bool {
    text(container, "/restartPolicy") == Some("Always")
}

fn record_restarts(container: &Value, summary: &mut Summary) {
    let finished = text(container, "/lastState/terminated/finishedAt").and_then(|t| t.parse().ok());
    summary.last_restart = summary.last_restart.max(finished);
    summary.restarts += number(container, "/restartCount").unwrap_or(0);
}

/// Returns whether an init container has not finished yet, and if so sets the status from it.
fn init_containers(pod: &Value, summary: &mut Summary) -> bool {
    let specs = list(pod, "/spec/initContainers");
    for (index, container) in list(pod, "/status/initContainerStatuses").iter().enumerate() {
        record_restarts(container, summary);
        let spec = specs.iter().find(|s| s.get("name") == container.get("name"));
        let sidecar = spec.is_some_and(is_sidecar);
        if sidecar && container["started"] == true {
            summary.ready += usize::from(container["ready"] == true);
            continue;
        }
        if number(container, "/state/terminated/exitCode") == Some(0) {
            continue;
        }
        summary.status_text = init_status(container, index, specs.len());
        return true;
    }
    false
}

fn init_status(container: &Value, index: usize, total: usize) -> String {
    if let Some(terminated) = container.pointer("/state/terminated").filter(|t| t.is_object()) {
        return format!("Init:{}", terminated_status(terminated));
    }
    match text(container, "/state/waiting/reason").filter(|reason| *reason != "PodInitializing") {
        Some(reason) => format!("Init:{reason}"),
        None => format!("Init:{index}/{total}"),
    }
}

fn terminated_status(terminated: &Value) -> String {
    match (text(terminated, "/reason"), number(terminated, "/signal").filter(|s| *s != 0)) {
        (Some(reason), _) => reason.to_owned(),
        (None, Some(signal)) => format!("Signal:{signal}"),
        (None, None) => format!("ExitCode:{}", number(terminated, "/exitCode").unwrap_or(0)),
    }
}

fn containers(pod: &Value, summary: &mut Summary, initializing: bool) {
    let mut running = false;
    for container in list(pod, "/status/containerStatuses").iter().rev() {
        record_restarts(container, summary);
        let terminated = container.pointer("/state/terminated").filter(|t| t.is_object());
        if let Some(reason) = text(container, "/state/waiting/reason") {
            reason.clone_into(&mut summary.status_text);
        } else if let Some(terminated) = terminated {
            summary.status_text = terminated_status(terminated);
        } else if container["ready"] == true && container["state"]["running"].is_object() {
            running = true;
            summary.ready += 1;
        }
    }
    if summary.status_text == "Completed" && running && !initializing {
        let status_text = if readiness::is_ready(pod) { "Running" } else { "NotReady" };
        status_text.clone_into(&mut summary.status_text);
    }
}

fn deletion(pod: &Value, phase: &str, summary: &mut Summary) {
    if text(pod, "/metadata/deletionTimestamp").is_none() {
        return;
    }
    if text(pod, "/status/reason") == Some("NodeLost") {
        "Unknown".clone_into(&mut summary.status_text);
    } else if !Phase::read(Some(phase)).is_final() {
        "Terminating".clone_into(&mut summary.status_text);
    }
}
