//! Builds the PodStatus that users see.

use k8s_openapi::api::core::v1::{
    Container, ContainerState, ContainerStateRunning, ContainerStateTerminated, ContainerStateWaiting, ContainerStatus,
    ContainerUser, HostIP, LinuxContainerUser, PodIP, PodStatus, VolumeMount, VolumeMountStatus,
};

use super::conditions::conditions;
use super::crashes::CRASH_LOOP;
use super::observed::{ContainerPhase, ContainerRecord, Exit, Observed, Preparation};
use super::phase::{Phase, is_terminal, phase};
use super::pid_namespace::waiting_message;
use super::stage::{PodStage, is_overdue, stage};
use crate::container::security::User;
use crate::desired::Desired;
use crate::images::normalize;
use crate::network::addresses::Addresses;
use crate::pod_spec::ephemeral;
use crate::pod_spec::restart::{RestartPolicy, is_sidecar};
use crate::resources::qos_class;
use crate::unix_millis::UnixMillis;

/// Derives the status. `previous` is the last derived status, which supplies the conditions' transition times.
pub fn status(
    desired: &Desired,
    observed: &Observed,
    previous: Option<&PodStatus>,
    host: Addresses,
    now: UnixMillis,
) -> PodStatus {
    let spec = desired.spec();
    let phase = phase(desired, observed, now);
    let may_restart =
        matches!(stage(desired, observed, now), PodStage::Preparing | PodStage::Initialising | PodStage::Running);
    let builder = StatusBuilder { desired, observed, may_restart: may_restart && observed.suspension_due.is_none() };
    let init = spec.init_containers.iter().flatten();
    let init = init.map(|container| builder.container(container, RestartPolicy::of_init_container(spec, container)));
    let main = spec.containers.iter();
    let main = main.map(|container| builder.container(container, RestartPolicy::of_container(spec, container)));
    let ephemeral = ephemeral::containers(spec).map(|container| builder.ephemeral(&container));
    let previous = previous.and_then(|status| status.conditions.as_deref()).unwrap_or_default();
    let (reason, message) = reason(desired, observed, phase, now);
    // With waiting containers, a rejected pod would be listed as starting.
    let has_containers = observed.rejection.is_none() || !observed.containers.is_empty();
    PodStatus {
        phase: Some(phase.as_str().to_owned()),
        conditions: Some(conditions(desired, observed, phase, previous, now)),
        container_statuses: has_containers.then(|| main.collect()),
        init_container_statuses: (has_containers && spec.init_containers.is_some()).then(|| init.collect()),
        ephemeral_container_statuses: spec.ephemeral_containers.is_some().then(|| ephemeral.collect()),
        host_ip: Some(host.first.to_string()),
        host_ips: Some(host.all().map(|address| HostIP { ip: address.to_string() }).collect()),
        pod_ip: observed.address.map(|address| address.to_string()),
        pod_ips: observed.addresses().map(|pod| pod.all().map(|address| PodIP { ip: address.to_string() }).collect()),
        start_time: observed.first_seen.map(UnixMillis::time),
        qos_class: Some(qos_class(spec).as_str().to_owned()),
        observed_generation: desired.pod.metadata.generation,
        reason,
        message,
        ..PodStatus::default()
    }
}

fn reason(desired: &Desired, observed: &Observed, phase: Phase, now: UnixMillis) -> (Option<String>, Option<String>) {
    if let Some(status) = desired.pod.status.as_ref().filter(|_| is_terminal(&desired.pod)) {
        return (status.reason.clone(), status.message.clone());
    }
    if let Some((reason, termination_message)) = observed.termination_reason().filter(|_| phase == Phase::Failed) {
        return (Some(reason.to_owned()), Some(termination_message.to_owned()));
    }
    if phase == Phase::Failed && is_overdue(desired, observed, now) {
        let message = "Pod was active on the node longer than the specified deadline".to_owned();
        return (Some("DeadlineExceeded".to_owned()), Some(message));
    }
    let blocked = [&observed.volumes, &observed.sandbox].into_iter().find_map(|preparation| match preparation {
        Preparation::Failed(failure) => Some(failure.message.clone()),
        Preparation::Absent | Preparation::Ready => None,
    });
    (None, blocked)
}

struct StatusBuilder<'a> {
    desired: &'a Desired,
    observed: &'a Observed,
    /// Whether the pod's containers may be restarted.
    may_restart: bool,
}

impl StatusBuilder<'_> {
    fn container(&self, container: &Container, policy: RestartPolicy) -> ContainerStatus {
        let record = self.observed.container(&container.name);
        let back_off = record.back_off_for(container);
        // The first restart has no back-off.
        let is_backing_off =
            |exit: &Exit| policy.restarts(container, exit.code) && !back_off.delay(exit.finished_at).is_zero();
        let restarting = self.may_restart && record.exit().is_some_and(is_backing_off);
        let is_init = self.desired.spec().init_containers.iter().flatten().any(|init| init.name == container.name);
        let completed = is_init && !is_sidecar(container) && record.exit().is_some_and(|exit| exit.code == 0);
        ContainerStatus {
            name: container.name.clone(),
            image: normalize(self.image(container, record)),
            image_id: image_id(record).to_owned(),
            container_id: container_id(record),
            restart_count: i32::try_from(record.restart_count()).unwrap_or(i32::MAX),
            ready: record.is_ready(container) || completed,
            started: Some(record.is_started(container)),
            state: Some(self.state(container, record, restarting)),
            last_state: Some(last_state(record, restarting)),
            resources: self.observed.allocation.resources(&container.name, record.running()),
            allocated_resources: self.observed.allocation.granted_requests(&container.name),
            user: record.shown.user.as_ref().map(user_status),
            volume_mounts: mounts(container, record),
            ..ContainerStatus::default()
        }
    }

    /// Returns the image of the running instance, even if the next one will use another.
    fn image<'b>(&self, container: &'b Container, record: &'b ContainerRecord) -> &'b str {
        let running_image = record.image.as_deref().filter(|_| record.running().is_some());
        running_image.or(container.image.as_deref()).unwrap_or_default()
    }

    /// Returns the waiting reason for containers whose start has not been attempted yet.
    fn initial_waiting_reason(&self) -> &'static str {
        let init = self.desired.spec().init_containers.as_deref().unwrap_or_default();
        if init.is_empty() { "ContainerCreating" } else { "PodInitializing" }
    }

    /// Ephemeral containers never report readiness.
    fn ephemeral(&self, container: &Container) -> ContainerStatus {
        ContainerStatus { ready: false, started: None, ..self.container(container, RestartPolicy::Never) }
    }

    fn state(&self, container: &Container, record: &ContainerRecord, restarting: bool) -> ContainerState {
        match &record.phase {
            ContainerPhase::Running(running) => ContainerState {
                running: Some(ContainerStateRunning { started_at: Some(running.started_at.time()) }),
                ..ContainerState::default()
            },
            ContainerPhase::Exited(exit) if restarting => self.crash_loop(container, record, exit),
            ContainerPhase::Exited(exit) => terminated(exit),
            ContainerPhase::Waiting(Some(failure)) => waiting(&failure.reason, &failure.message),
            ContainerPhase::Waiting(None) => waiting(
                self.initial_waiting_reason(),
                &waiting_message(self.desired.spec(), self.observed, &container.name),
            ),
        }
    }

    fn crash_loop(&self, container: &Container, record: &ContainerRecord, exit: &Exit) -> ContainerState {
        let delay = record.back_off_for(container).delay(exit.finished_at);
        let metadata = &self.desired.pod.metadata;
        let pod = format!(
            "{}_{}({})",
            metadata.name.as_deref().unwrap_or_default(),
            metadata.namespace.as_deref().unwrap_or_default(),
            metadata.uid.as_deref().unwrap_or_default()
        );
        let message = format!("back-off {}s restarting failed container={} pod={pod}", delay.as_secs(), container.name);
        waiting(CRASH_LOOP, &message)
    }
}

/// For a container that an older agent started, only the image's config digest is known.
fn image_id(record: &ContainerRecord) -> &str {
    if record.shown.image.is_empty() { &record.image_id } else { &record.shown.image }
}

fn container_id(record: &ContainerRecord) -> Option<String> {
    let running = record.running().map(|running| &running.id);
    let id = running.or_else(|| record.exit().or(record.last.as_ref()).map(|exit| &exit.id))?;
    Some(format!("containerd://{id}"))
}

fn user_status(user: &User) -> ContainerUser {
    let groups = user.additional.iter().copied().map(i64::from).collect();
    let linux = LinuxContainerUser { uid: user.uid.into(), gid: user.gid.into(), supplemental_groups: Some(groups) };
    ContainerUser { linux: Some(linux) }
}

/// Returns the mount statuses of a container that has been started, including whether read-only mounts are recursive.
fn mounts(container: &Container, record: &ContainerRecord) -> Option<Vec<VolumeMountStatus>> {
    let mounts = container.volume_mounts.as_ref().filter(|_| record.starts > 0)?;
    let recursion = |mount: &VolumeMount| {
        let is_requested = mount.recursive_read_only.as_deref().unwrap_or("Disabled") != "Disabled";
        let recursive = if is_requested { record.shown.recursive_read_only? } else { false };
        Some(if recursive { "Enabled" } else { "Disabled" }.to_owned())
    };
    let status = |mount: &VolumeMount| {
        let read_only = mount.read_only.filter(|read_only| *read_only);
        VolumeMountStatus {
            name: mount.name.clone(),
            mount_path: mount.mount_path.clone(),
            read_only,
            recursive_read_only: read_only.and_then(|_| recursion(mount)),
        }
    };
    Some(mounts.iter().map(status).collect())
}

fn last_state(record: &ContainerRecord, restarting: bool) -> ContainerState {
    let last = if restarting { record.exit() } else { record.last.as_ref() };
    last.map(terminated).unwrap_or_default()
}

fn waiting(reason: &str, message: &str) -> ContainerState {
    let message = (!message.is_empty()).then(|| message.to_owned());
    let waiting = ContainerStateWaiting { reason: Some(reason.to_owned()), message };
    ContainerState { waiting: Some(waiting), ..ContainerState::default() }
}

fn terminated(exit: &Exit) -> ContainerState {
    let terminated = ContainerStateTerminated {
        container_id: Some(format!("containerd://{}", exit.id)),
        exit_code: exit.code,
        reason: Some(exit.reason.clone()),
        message: (!exit.message.is_empty()).then(|| exit.message.clone()),
        started_at: Some(exit.started_at.time()),
        finished_at: Some(exit.finished_at.time()),
        signal: None,
    };
    ContainerState { terminated: Some(terminated), ..ContainerState::default() }
}
