//! Executes the planned actions of a pod's worker.

use std::sync::Arc;

use xebec_node_host::clock::now;
use xebec_node_plan::container::probe::ProbeKind;
use xebec_node_plan::desired::Desired;
use xebec_node_plan::node::volume_guard::Obstacle;
use xebec_node_plan::pod::action::{PodAction, Signal, StopCause};
use xebec_node_plan::pod::event::{ContainerEvent, PodEvent, Problem};
use xebec_node_plan::pod::observed::Preparation;
use xebec_node_plan::pod::pid_namespace;
use xebec_node_plan::pod_spec::lookup::INIT;
use xebec_node_plan::pod_spec::lookup::container_of;
use xebec_node_plan::pod_spec::restart::{RestartPolicy, retry_delay};
use xebec_node_plan::resources::device_claims;
use xebec_proto::causes::chain;
use xebec_proto::task::{self, JoinSetExt};

use super::{Next, PodWorker};
use crate::pods::repair::{PodMounts, RepairRound};
use crate::pods::state::SavedPod;
use crate::steps::start::InstanceContext;
use crate::steps::{self, PodContext};

impl PodWorker {
    pub(super) async fn run_actions(&mut self, desired: &Arc<Desired>, actions: Vec<PodAction>) -> Next {
        for action in actions {
            if let Next::Stop = self.act(desired, action).await {
                return Next::Stop;
            }
        }
        Next::Continue
    }

    async fn act(&mut self, desired: &Arc<Desired>, action: PodAction) -> Next {
        let pod = self.context(desired);
        match action {
            // After the agent's start, claims, ConfigMaps and Secrets are unknown until a master sends the pod.
            PodAction::PrepareVolumes if desired.references.are_awaited(&desired.pod) => self.paused = true,
            // Retried as soon as the tokens arrive.
            PodAction::PrepareVolumes
                if self.request_tokens(&pod) && self.tokens.is_missing_any(desired.spec(), now()) =>
            {
                self.paused = true;
            }
            PodAction::PrepareVolumes if self.expects_certificates(&pod) => self.paused = true,
            PodAction::PrepareVolumes => self.prepare_volumes(desired, pod).await,
            PodAction::CreateSandbox => self.create_sandbox(&pod).await,
            PodAction::Start { container, attempt } => self.start(&pod, container, attempt).await,
            PodAction::HoldImage { container } => self.hold_image(&pod, container),
            PodAction::Resize { container } => self.resize(&pod, container).await,
            PodAction::PostStart { container } => self.post_start(pod, container),
            PodAction::Probe { container, kind } => self.probe(pod, container, kind),
            PodAction::PreStop { container, cause, deadline } => {
                let started = ContainerEvent::PreStopBegun(cause, deadline);
                if let Some(id) = self.running_id(&container) {
                    self.tasks.spawn_boxed(steps::probe::pre_stop(pod, container.clone(), id, deadline));
                }
                self.record(desired, PodEvent::Container(container, started));
            }
            PodAction::Signal { container, cause, signal, deadline } => {
                if self.signal(&pod, &container, signal, &cause).await {
                    let sent = ContainerEvent::Signalled(cause, signal, deadline);
                    self.record(desired, PodEvent::Container(container, sent));
                }
            }
            PodAction::Release if now() < self.release.1 => self.paused = true,
            PodAction::Release => self.release(&pod).await,
            PodAction::ReportTerminated => {
                self.node.uplink.pod_terminated(pod.namespace(), pod.name(), pod.uid());
                self.record(desired, PodEvent::ReportedTerminated);
            }
            PodAction::Forget => return self.forget(&pod).await,
        }
        Next::Continue
    }

    async fn prepare_volumes(&mut self, desired: &Arc<Desired>, mut pod: PodContext) {
        let settled = match self.inputs.volumes.acquire(self.node.uplink.sync_progress().is_syncing()) {
            Ok(settled) => settled,
            Err(obstacle) => return self.wait_for_volume(desired, obstacle),
        };
        if !self.are_mounted(&pod) {
            // Retried as soon as the CSI drivers are done.
            self.paused = true;
            return;
        }
        self.mounting.reset();
        self.rendered = desired.clone();
        if !settled.is_empty() {
            Arc::make_mut(&mut pod.desired).references.set_settled_volumes(settled);
        }
        let event = steps::volumes::prepare(&pod, &self.tokens).await;
        self.record(desired, event);
    }

    /// Reports an obstacle once, and tries again without a back-off, because the pod is not at fault.
    fn wait_for_volume(&mut self, desired: &Desired, obstacle: Obstacle) {
        self.paused = true;
        let Obstacle::InUse(message) = obstacle else { return };
        if !matches!(&self.observed.volumes, Preparation::Failed(failure) if failure.message == message) {
            self.node.warning_event(&desired.pod, "FailedMount", &message);
            self.record(desired, PodEvent::VolumesFailed(Problem { reason: "FailedMount".to_owned(), message }));
            self.record(desired, PodEvent::RetryNow);
        }
    }

    /// Makes the result of a finished pod durable. Its containers, which are deleted next, are the only other evidence
    /// on the node that it has run.
    async fn save_result(&mut self, pod: &PodContext) {
        let desired = self.inputs.desired.borrow().clone();
        self.report(&desired);
        let directory = pod.directory();
        if let Ok(Err(error)) = task::spawn_blocking(move || SavedPod::sync(&directory)).await {
            tracing::warn!(pod = pod.name(), %error, "failed to sync pod state");
        }
    }

    /// Prepares the pod's claimed devices, then creates the sandbox. DRA drivers can be slow to respond, so the wait is
    /// abandoned if the pod terminates or the agent stops.
    async fn create_sandbox(&mut self, pod: &PodContext) {
        self.mounts = PodMounts::default();
        if device_claims::claims_any(&pod.desired.pod) {
            self.record(&pod.desired, PodEvent::MountBegun);
        }
        let mut updates = self.inputs.desired.clone();
        let is_leaving = async { drop(updates.wait_for(|desired| desired.is_terminating()).await) };
        let events = tokio::select! {
            prepared = steps::device_claims::prepare(pod) => match prepared {
                Ok(()) => steps::sandbox::create(pod, self.observed.runtime.clone()).await,
                Err(problem) => vec![PodEvent::SandboxFailed(problem)],
            },
            () = is_leaving => Vec::new(),
            () = self.inputs.stop.cancelled() => Vec::new(),
        };
        self.paused |= events.is_empty();
        events.into_iter().for_each(|event| self.record(&pod.desired, event));
        self.clone_mounts(pod);
    }

    fn running_id(&self, container: &str) -> Option<String> {
        self.observed.container(container).running().map(|running| running.id.clone())
    }

    async fn start(&mut self, pod: &PodContext, container: String, attempt: u32) {
        let is_awaited = container_of(pod.desired.spec(), &container)
            .is_some_and(|spec| pod.desired.references.are_awaited_by(&spec));
        let is_frozen = self.node.cgroups.was_frozen_since(pod.uid(), std::time::Instant::now());
        if is_awaited || is_frozen || !self.restore_mounts(pod, &RepairRound::default()).await {
            self.paused = true;
            return;
        }
        let runner = pid_namespace::runner(&self.observed, &container);
        let outcome = if container == INIT {
            steps::init::start(pod, attempt, runner).await
        } else {
            // The plan starts no container whose PID namespace does not exist yet.
            let pid_namespace = pid_namespace::namespace(pod.desired.spec(), &self.observed, &container);
            let Some(context) = pid_namespace.map(|processes| InstanceContext { runner, processes }) else { return };
            steps::start::start(pod, &container, attempt, context, self.observed.container(&container)).await
        };
        self.clone_mounts(pod);
        if let ContainerEvent::FetchBegun(image) = &outcome.event {
            self.tasks.spawn_boxed(steps::image::fetch(pod.clone(), container.clone(), image.clone()));
        }
        self.record(&pod.desired, PodEvent::Container(container.clone(), outcome.event));
        let running = self.observed.container(&container).running().cloned();
        if let Some(running) = running {
            let watch = steps::exit::watch(pod.clone(), container, attempt, running, outcome.pump);
            self.tasks.spawn_boxed(watch);
        }
    }

    fn hold_image(&mut self, pod: &PodContext, name: String) {
        if let Some(container) = container_of(pod.desired.spec(), &name) {
            steps::image::report_back_off(pod, self.observed.container(&name).missing_image(&container));
        }
        self.record(&pod.desired, PodEvent::Container(name, ContainerEvent::ImageHeld));
    }

    async fn resize(&mut self, pod: &PodContext, name: String) {
        let running = self.running_id(&name).zip(container_of(pod.desired.spec(), &name));
        let Some((id, container)) = running else { return };
        let has_sandboxed_runtime = self.observed.has_runtime_sandbox();
        let outcome = steps::resize::resize(pod, &container, &id, has_sandboxed_runtime).await;
        self.record(&pod.desired, PodEvent::Resized(name, outcome));
    }

    fn post_start(&mut self, pod: PodContext, container: String) {
        let desired = pod.desired.clone();
        if let Some(id) = self.running_id(&container) {
            self.tasks.spawn_boxed(steps::probe::post_start(pod, container.clone(), id));
        }
        self.record(&desired, PodEvent::Container(container, ContainerEvent::PostStartBegun));
    }

    fn probe(&mut self, pod: PodContext, container: String, kind: ProbeKind) {
        let desired = pod.desired.clone();
        if let Some(id) = self.running_id(&container) {
            self.tasks.spawn_boxed(steps::probe::probe(pod, container.clone(), id, kind));
        }
        self.record(&desired, PodEvent::Container(container, ContainerEvent::ProbeBegun(kind)));
    }

    async fn signal(&mut self, pod: &PodContext, container: &str, signal: Signal, cause: &StopCause) -> bool {
        let target = self.running_id(container).zip(container_of(pod.desired.spec(), container));
        let Some((id, container)) = target else { return false };
        match steps::stop::signal(pod, &container, &id, signal, cause).await {
            Ok(()) => true,
            Err(error) => {
                tracing::warn!(pod = pod.name(), error = chain(&error), "failed to signal container; retrying");
                self.paused = true;
                false
            }
        }
    }

    async fn release(&mut self, pod: &PodContext) {
        self.mounting.stop().await;
        if !self.is_releasing && RestartPolicy::of_pod(pod.desired.spec()) != RestartPolicy::Always {
            self.save_result(pod).await;
        }
        // Nothing is restored from here on, even if the teardown fails halfway.
        (self.mounts, self.is_releasing) = (PodMounts::default(), true);
        let released = steps::release::release(pod, &self.observed);
        // A CSI driver can be slow to respond. If the agent stops, the next one continues the teardown.
        let outcome = self.inputs.stop.run_until_cancelled(released).await;
        // Even after a failure: the containers have exited, and the successor may be the plugin that the teardown needs.
        self.inputs.volumes.release();
        match outcome {
            None => self.paused = true,
            Some(Ok(())) => {
                self.is_releasing = false;
                self.record(&pod.desired, PodEvent::Released);
            }
            Some(Err(error)) => {
                tracing::warn!(pod = pod.name(), error = chain(&error), "failed to tear down pod; retrying");
                let failures = self.release.0 + 1;
                self.release = (failures, now().after(retry_delay(failures)));
                self.paused = true;
            }
        }
    }

    async fn forget(&mut self, pod: &PodContext) -> Next {
        let context = pod.clone();
        let removed = task::spawn_blocking(move || steps::release::remove_files(&context)).await;
        match removed.expect("the removal task neither panics nor is cancelled") {
            Ok(()) => Next::Stop,
            Err(error) => {
                tracing::warn!(pod = pod.name(), error = chain(&error), "failed to remove pod files; retrying");
                self.paused = true;
                Next::Continue
            }
        }
    }
}
