//! Recovers what has run when a pod's saved state is lost or outdated, so that nothing runs twice that must not.

use k8s_openapi::api::core::v1::{ContainerStatus, Pod, PodSpec};

use super::event::PodEvent;
use super::observed::{ContainerPhase, ContainerRecord, Exit, Observed};
use super::phase::is_terminal;
use super::reboot::{LOST, SHUT_DOWN};
use crate::pod_spec::lookup::{INIT, container_of};
use crate::unix_millis::UnixMillis;

impl Observed {
    /// Returns the state of a pod that the agent has no record of: empty, unless its status says that it has run.
    pub fn from_status(pod: &Pod, now: UnixMillis) -> Observed {
        let mut observed = Observed::default();
        let Some((spec, status)) = pod.spec.as_ref().zip(pod.status.as_ref()).filter(|_| !is_terminal(pod)) else {
            return observed;
        };
        let lists = [&status.init_container_statuses, &status.container_statuses, &status.ephemeral_container_statuses];
        for container in lists.into_iter().flatten().flatten() {
            if let Some(exit) = last_exit(container, now) {
                observed.set_exited(&container.name, u32::try_from(container.restart_count).unwrap_or(0), exit);
            }
        }
        for (name, record) in &mut observed.containers {
            if record.exit().is_some_and(|exit| exit.reason == SHUT_DOWN.reason) {
                record.record_suspension(spec, name);
            }
        }
        if !observed.containers.is_empty() {
            observed.first_seen = status.start_time.as_ref().map(|time| time.0.into());
            observed.record(spec, PodEvent::SandboxLost, now);
        }
        observed
    }

    /// Records an instance that only the runtime remembered, and that has ended since.
    pub fn record_lost_instance(&mut self, spec: &PodSpec, name: &str, attempt: u32, id: &str, now: UnixMillis) {
        if name != INIT && container_of(spec, name).is_some() && attempt >= self.container(name).starts {
            self.set_exited(name, attempt, unknown_exit(id, now));
        }
    }

    fn set_exited(&mut self, name: &str, attempt: u32, exit: Exit) {
        let phase = ContainerPhase::Exited(exit);
        let record = ContainerRecord { phase, starts: attempt.saturating_add(1), ..ContainerRecord::default() };
        self.containers.insert(name.to_owned(), record);
        // What the pod has left on the node is torn down even if it never starts again.
        self.has_mounts = true;
    }
}

fn unknown_exit(id: &str, now: UnixMillis) -> Exit {
    Exit {
        id: id.to_owned(),
        code: 137,
        reason: LOST.reason.to_owned(),
        message: LOST.message.to_owned(),
        started_at: now,
        finished_at: now,
    }
}

/// Returns how a container's latest instance ended, or `None` if it has had none.
fn last_exit(container: &ContainerStatus, now: UnixMillis) -> Option<Exit> {
    let id = container.container_id.as_deref()?.trim_start_matches("containerd://");
    let state = container.state.as_ref()?;
    if let Some(running) = &state.running {
        let started_at = running.started_at.as_ref().map_or(now, |time| time.0.into());
        return Some(Exit { started_at, ..unknown_exit(id, now) });
    }
    let ended = state.terminated.as_ref().or_else(|| container.last_state.as_ref()?.terminated.as_ref())?;
    Some(Exit {
        id: id.to_owned(),
        code: ended.exit_code,
        reason: ended.reason.clone().unwrap_or_default(),
        message: ended.message.clone().unwrap_or_default(),
        started_at: ended.started_at.as_ref().map_or(now, |time| time.0.into()),
        finished_at: ended.finished_at.as_ref().map_or(now, |time| now.min(time.0.into())),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::desired::Desired;
    use crate::desired::references::References;
    use crate::pod::phase::{Phase, phase};

    #[test]
    fn pod_without_a_record_continues_from_its_status() {
        let [waiting, running] = ["waiting", "running"].map(|state| json!({state: {}}));
        let done = json!({"terminated": {"exitCode": 0}});
        let suspended = json!({"terminated": {"exitCode": 0, "reason": "NodeShutdown"}});
        let cases = [
            ("Never", &waiting, &waiting, Phase::Pending),
            ("Never", &running, &waiting, Phase::Failed),
            ("Never", &done, &waiting, Phase::Failed),
            ("Never", &done, &running, Phase::Failed),
            ("Never", &done, &done, Phase::Succeeded),
            ("OnFailure", &done, &done, Phase::Succeeded),
            ("OnFailure", &done, &running, Phase::Running),
            ("OnFailure", &done, &suspended, Phase::Running),
            ("Always", &done, &done, Phase::Running),
        ];
        for (policy, init, main, expected) in cases {
            let status = |name, state| json!([{"name": name, "containerID": "containerd://1", "state": state}]);
            let pod = json!({
                "spec": {"restartPolicy": policy, "initContainers": [{"name": "i"}], "containers": [{"name": "m"}]},
                "status": {"initContainerStatuses": status("i", init), "containerStatuses": status("m", main)},
            });
            let desired = Desired {
                pod: serde_json::from_value(pod).unwrap(),
                removed: false,
                references: References::default(),
            };
            let observed = Observed::from_status(&desired.pod, UnixMillis(0));
            assert_eq!(phase(&desired, &observed, UnixMillis(0)), expected, "{policy} {init} {main}");
        }
    }
}
