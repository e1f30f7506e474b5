//! States derived from a container's record: started, ready and finished.

use k8s_openapi::api::core::v1::{Container, PodSpec};

use super::observed::{ContainerPhase, ContainerRecord, HookState, Observed, Running};
use super::stage::stop_cause;
use crate::container::probe::{ProbeKind, ProbeVerdict};
use crate::desired::Desired;
use crate::pod_spec::restart::{BackOff, RestartPolicy, is_sidecar};
use crate::unix_millis::UnixMillis;

impl ContainerRecord {
    /// Whether the running instance has started: its `postStart` hook has finished and its startup probe, if any, has
    /// succeeded.
    pub fn is_started(&self, container: &Container) -> bool {
        let is_hook_done = self.running().is_some_and(|running| running.post_start == HookState::Done);
        is_hook_done
            && (container.startup_probe.is_none() || self.probe(ProbeKind::Startup).verdict == ProbeVerdict::Healthy)
    }

    /// Whether the running instance may receive traffic. One that is terminating with its pod may be a Service's last
    /// endpoint, so it stays ready as long as it can.
    pub fn is_ready(&self, container: &Container) -> bool {
        let serves = |running: &Running| running.stop.as_ref().is_none_or(|stop| stop.cause.is_deletion());
        let probed =
            container.readiness_probe.is_none() || self.probe(ProbeKind::Readiness).verdict == ProbeVerdict::Healthy;
        self.is_started(container) && self.running().is_some_and(serves) && probed
    }

    /// Whether the container has exited and will not be restarted.
    pub fn is_done(&self, container: &Container, policy: RestartPolicy) -> bool {
        self.exit().is_some_and(|exit| !policy.restarts(container, exit.code))
    }

    /// Whether the spec's image differs from that of the latest instance.
    pub fn has_image_changed(&self, container: &Container) -> bool {
        self.image.is_some() && self.image != container.image
    }

    /// Returns the back-off for the next start. It is reset when the image changes.
    pub fn back_off_for(&self, container: &Container) -> BackOff {
        if self.has_image_changed(container) { BackOff::default() } else { self.back_off }
    }
}

impl Observed {
    /// Whether the regular containers may run: every init container has succeeded and every sidecar has started.
    pub fn is_initialized(&self, spec: &PodSpec) -> bool {
        spec.init_containers.iter().flatten().all(|container| self.has_passed_init(container))
    }

    /// Whether an init container has progressed far enough for the next one to start.
    pub fn has_passed_init(&self, container: &Container) -> bool {
        let record = self.container(&container.name);
        if is_sidecar(container) { record.started_once } else { record.exit().is_some_and(|exit| exit.code == 0) }
    }

    /// Whether the pod has finished by itself: all regular containers are done, or an init container has failed
    /// permanently.
    pub fn is_finished(&self, spec: &PodSpec) -> bool {
        let failed = spec.init_containers.iter().flatten().any(|container| {
            let policy = RestartPolicy::of_init_container(spec, container);
            let record = self.container(&container.name);
            record.is_done(container, policy) && record.exit().is_some_and(|exit| exit.code != 0)
        });
        let done = |container: &Container| {
            let policy = RestartPolicy::of_container(spec, container);
            self.container(&container.name).is_done(container, policy) && !self.is_replaced(container)
        };
        failed || (!spec.containers.is_empty() && spec.containers.iter().all(done))
    }

    /// Whether a container that exited with `code` is restarted while its pod keeps running.
    fn restarts(&self, spec: &PodSpec, name: &str, code: i32) -> bool {
        let init = spec.init_containers.iter().flatten();
        let init = init.map(|container| (container, RestartPolicy::of_init_container(spec, container)));
        let main = spec.containers.iter().map(|container| (container, RestartPolicy::of_container(spec, container)));
        let will_restart =
            |container, policy: RestartPolicy| policy.restarts(container, code) || self.is_replaced(container);
        init.chain(main).any(|(container, policy)| container.name == name && will_restart(container, policy))
    }
}

/// Returns the number of a container's previous instance, which is the last one that exited. If no restart follows,
/// that exit is the container's current state, and the instance before it is returned.
pub fn previous_instance(desired: &Desired, observed: &Observed, name: &str, now: UnixMillis) -> Option<u32> {
    let record = observed.container(name);
    let awaits_another = match &record.phase {
        ContainerPhase::Waiting(_) => true,
        ContainerPhase::Running(_) => false,
        ContainerPhase::Exited(exit) => {
            stop_cause(desired, observed, now).is_none() && observed.restarts(desired.spec(), name, exit.code)
        }
    };
    record.starts.checked_sub(if awaits_another { 1 } else { 2 })
}
