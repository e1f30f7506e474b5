//! Runs a container's probe or lifecycle hook.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use k8s_openapi::api::core::v1::LifecycleHandler;
use xebec_node_host::clock::now;
use xebec_node_plan::container::probe::ProbeKind;
use xebec_node_plan::pod::event::{ContainerEvent, PodEvent};
use xebec_node_plan::pod_spec::lookup::container_of;
use xebec_node_plan::unix_millis::UnixMillis;
use xebec_proto::causes::chain;

use super::{PodContext, exit};
use crate::containerd::RuntimeError;
use crate::probes::{ProbeError, ProbeTarget, run_hook, run_probe};

/// A `postStart` hook may take as long as its container runs.
const POST_START_TIMEOUT: Duration = Duration::MAX;

/// Runs a probe once.
pub async fn probe(pod: PodContext, container: String, id: String, kind: ProbeKind) -> PodEvent {
    let target = target(&pod, &container, id);
    let configured = target.as_ref().and_then(|target| kind.of(&target.container).map(|probe| (target, probe)));
    let event = match configured {
        None => ContainerEvent::ProbeDone(kind, false),
        Some((target, probe)) => {
            let started = std::time::Instant::now();
            let outcome = run_probe(target, probe).await;
            if outcome.is_err() && pod.node.cgroups.was_frozen_since(pod.uid(), started) {
                return PodEvent::Container(container, ContainerEvent::ProbeMissed(kind));
            }
            if let Some((reason, message)) = probe_event(kind, &outcome) {
                pod.node.warning_event(&pod.desired.pod, reason, &message);
            }
            result(kind, &outcome)
        }
    };
    PodEvent::Container(container, event)
}

/// An unavailable runtime does not count as a failure of the container, which keeps running.
fn result(kind: ProbeKind, outcome: &Result<Option<String>, ProbeError>) -> ContainerEvent {
    match outcome {
        Err(ProbeError::Lost | ProbeError::Runtime(RuntimeError::Unavailable { .. })) => {
            ContainerEvent::ProbeMissed(kind)
        }
        outcome => ContainerEvent::ProbeDone(kind, outcome.is_ok()),
    }
}

/// Returns the reason and message of the event for a probe result, if it needs one.
fn probe_event(kind: ProbeKind, outcome: &Result<Option<String>, ProbeError>) -> Option<(&'static str, String)> {
    let kind = kind.as_str();
    match outcome {
        Ok(None) => None,
        Ok(Some(warning)) => Some(("ProbeWarning", format!("{kind} probe warning: {warning}"))),
        Err(error) => Some(("Unhealthy", format!("{kind} probe failed: {}", chain(error)))),
    }
}

/// Runs the `postStart` hook until it finishes or its container exits.
pub async fn post_start(pod: PodContext, container: String, id: String) -> PodEvent {
    let target = target(&pod, &container, id.clone());
    let handler = |target: &ProbeTarget| target.container.lifecycle.as_ref().and_then(|hooks| hooks.post_start.clone());
    let success = tokio::select! {
        biased;
        success = run(&pod, target, handler, POST_START_TIMEOUT, "FailedPostStartHook") => success,
        _ = exit::wait_for_exit(&pod, &id) => false,
    };
    PodEvent::Container(container, ContainerEvent::PostStartDone(id, success))
}

/// Runs the `preStop` hook until it finishes or the deadline passes.
pub async fn pre_stop(pod: PodContext, container: String, id: String, deadline: UnixMillis) -> PodEvent {
    let target = target(&pod, &container, id);
    let handler = |target: &ProbeTarget| target.container.lifecycle.as_ref().and_then(|hooks| hooks.pre_stop.clone());
    run(&pod, target, handler, deadline.since(now()), "FailedPreStopHook").await;
    PodEvent::Container(container, ContainerEvent::PreStopDone)
}

async fn run(
    pod: &PodContext,
    target: Option<ProbeTarget>,
    handler: impl Fn(&ProbeTarget) -> Option<LifecycleHandler>,
    timeout: Duration,
    reason: &str,
) -> bool {
    let Some(target) = target else { return false };
    let Some(handler) = handler(&target) else { return true };
    match run_hook(&target, &handler, timeout).await {
        Ok(()) => true,
        Err(error) => {
            pod.node.warning_event(&pod.desired.pod, reason, &chain(&error));
            false
        }
    }
}

fn target(pod: &PodContext, container: &str, id: String) -> Option<ProbeTarget> {
    Some(ProbeTarget {
        runtime: pod.node.runtime.clone(),
        id,
        container: container_of(pod.desired.spec(), container)?.into_owned(),
        address: pod.addresses.map_or(IpAddr::V4(Ipv4Addr::LOCALHOST), |pod| pod.first),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exec_probe_interrupted_by_a_runtime_outage_is_not_a_failure() {
        let result = |error| result(ProbeKind::Liveness, &Err(error));
        assert_eq!(result(ProbeError::Lost), ContainerEvent::ProbeMissed(ProbeKind::Liveness));
        let failed = ProbeError::Command { code: 255, output: String::new() };
        assert_eq!(result(failed), ContainerEvent::ProbeDone(ProbeKind::Liveness, false));
    }

    #[test]
    fn failed_and_warning_probes_emit_events() {
        let check = |outcome, expect: Option<(&'static str, &str)>| {
            let expect = expect.map(|(reason, message)| (reason, message.to_owned()));
            assert_eq!(probe_event(ProbeKind::Liveness, &outcome), expect);
        };
        check(Ok(None), None);
        check(Ok(Some("it was odd".into())), Some(("ProbeWarning", "Liveness probe warning: it was odd")));
        let failed = "Liveness probe failed: HTTP probe failed with statuscode: 500";
        check(Err(ProbeError::Status(500)), Some(("Unhealthy", failed)));
    }
}
