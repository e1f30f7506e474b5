//! A pod's worker task: plans, acts, reports, and waits for the next event.

mod actions;
mod repair;

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::PodStatus;
use tokio::sync::watch;
use tokio::task::{JoinError, JoinSet};
use tokio_util::sync::CancellationToken;
use xebec_node_client::TokenKeyWatch;
use xebec_node_host::clock::now;
use xebec_node_plan::desired::Desired;
use xebec_node_plan::desired::tokens::Tokens;
use xebec_node_plan::pod::crashes::new_crashes;
use xebec_node_plan::pod::event::PodEvent;
use xebec_node_plan::pod::lifecycle::plan;
use xebec_node_plan::pod::observed::{Observed, Preparation};
use xebec_node_plan::pod::phase::is_terminal;
use xebec_node_plan::pod::stage::stop_cause;
use xebec_node_plan::pod::status::status;
use xebec_node_plan::resources::allocation::{NodeAllocations, ResizeRejection};
use xebec_node_plan::unix_millis::UnixMillis;
use xebec_proto::causes::chain;

use super::mounting::{MountProgress, PodVolumeMounter};
use super::probe_counts::ProbeCounts;
use super::repair::{PodMounts, RepairRound};
use super::state::SavedPod;
use super::volume_holders::VolumeHold;
use crate::linux::drift::DriftReport;
use crate::node::Node;
use crate::plugins::PluginChanges;
use crate::pods::certificates::PodCertificates;
use crate::steps::volumes::TokenResult;
use crate::steps::{self, PodContext};

/// Delay after a failed action that has no retry time of its own.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// An idle pod is re-evaluated after this long, in case an event was missed.
const RESYNC_INTERVAL: Duration = Duration::from_secs(60);

/// A worker's input channels.
pub(super) struct WorkerInputs {
    pub(super) desired: watch::Receiver<Arc<Desired>>,
    pub(super) images: watch::Receiver<u64>,
    /// Node-level events for the pod, such as an eviction or a shutdown.
    pub(super) node_events: watch::Receiver<Option<PodEvent>>,
    /// Changes when it is time to check the pod's mounts and cgroups.
    pub(super) rounds: watch::Receiver<Arc<RepairRound>>,
    pub(super) volumes: VolumeHold,
    pub(super) stop: CancellationToken,
}

pub(super) struct PodWorker {
    node: Arc<Node>,
    inputs: WorkerInputs,
    observed: Observed,
    last_status: Option<PodStatus>,
    saved: Option<SavedPod>,
    /// Whether the last report is still current. Probe results that do not change a verdict, the most common events,
    /// leave it set.
    is_reported: bool,
    /// Whether the last wait ended because its timer expired.
    timer_expired: bool,
    published: watch::Sender<Observed>,
    tasks: JoinSet<PodEvent>,
    /// The desired state from which the volumes were last written.
    rendered: Arc<Desired>,
    /// The tokens projected into volumes. Not saved: a restarted agent requests new ones.
    tokens: Tokens,
    token_key: TokenKeyWatch,
    /// Holds at most one round of token requests. Masters can be slow to respond, so nothing else of the pod waits for
    /// them.
    token_requests: JoinSet<Vec<TokenResult>>,
    certificates: PodCertificates,
    mounting: PodVolumeMounter,
    mounts: PodMounts,
    mount_report: DriftReport,
    cgroup_report: DriftReport,
    /// Changes of the registered DRA drivers.
    device_drivers: PluginChanges,
    /// Consecutive failures to tear the pod down, and the time of the next attempt.
    release: (u32, UnixMillis),
    is_releasing: bool,
    paused: bool,
    /// The node's resource allocations for all pods.
    allocations: watch::Receiver<NodeAllocations>,
    pub(super) probes: ProbeCounts,
}

/// Whether the worker continues.
enum Next {
    Continue,
    Stop,
}

impl PodWorker {
    /// Creates the worker and reattaches to running containers, so that their logs can be followed as soon as the pod
    /// is visible.
    pub(super) fn new(
        node: Arc<Node>,
        inputs: WorkerInputs,
        observed: Observed,
        last_status: Option<PodStatus>,
        published: watch::Sender<Observed>,
    ) -> PodWorker {
        let (rendered, allocations) = (inputs.desired.borrow().clone(), node.promises.subscribe());
        let (mounting, device_drivers) = (PodVolumeMounter::new(&node.csi), node.device_claims.changes());
        let token_key = node.uplink.watch_token_key();
        let mut worker = PodWorker {
            node,
            inputs,
            observed,
            last_status,
            saved: None,
            is_reported: false,
            timer_expired: false,
            published,
            tasks: JoinSet::new(),
            rendered,
            tokens: Tokens::default(),
            token_key,
            token_requests: JoinSet::new(),
            certificates: PodCertificates::new(),
            mounting,
            mounts: PodMounts::default(),
            mount_report: DriftReport::for_mounts(),
            cgroup_report: DriftReport::for_cgroups(),
            device_drivers,
            release: (0, UnixMillis::default()),
            is_releasing: false,
            paused: false,
            allocations,
            probes: ProbeCounts::default(),
        };
        worker.resume();
        worker
    }

    /// Runs until the pod is removed or the agent stops.
    pub(super) async fn run(mut self) {
        loop {
            // An update may have arrived during an action, which does not wait for updates.
            let (has_changed, desired) = {
                let newest = self.inputs.desired.borrow_and_update();
                (newest.has_changed(), newest.clone())
            };
            if has_changed {
                self.handle_update(&desired).await;
            }
            let now = now();
            self.observed.record_seen(&desired, now);
            self.observed.shorten_back_off(self.node.config.longest_back_off);
            if !self.is_reported {
                self.update_allocation(&desired, now);
            }
            // A pod that has lost its sandbox ends without a teardown.
            if self.observed.volumes == Preparation::Absent && stop_cause(&desired, &self.observed, now).is_some() {
                self.inputs.volumes.release();
            }
            let plan = plan(&desired, &self.observed, now);
            // Due actions are executed and reported afterwards. If the timer expired and nothing is due, the passage of
            // time itself has changed the status, for example past a pod's deadline.
            self.is_reported &= !(std::mem::take(&mut self.timer_expired) && plan.actions.is_empty());
            let acting = !plan.actions.is_empty() && !self.paused;
            if acting && let Next::Stop = self.run_actions(&desired, plan.actions).await {
                return;
            }
            if !self.is_reported {
                self.report(&desired);
            }
            self.publish();
            if acting && !self.paused {
                continue;
            }
            if self.observed.volumes == Preparation::Ready && !desired.is_terminating() {
                self.mounting.renew(&self.context(&desired), &self.tokens);
            }
            self.renew_certificates(&desired);
            let renewal = self.renew_tokens(&desired).map_or(RESYNC_INTERVAL, |wake| wake.since(now).max(RETRY_DELAY));
            let wait = plan.wake.map_or(RESYNC_INTERVAL, |wake| wake.since(now)).min(if self.paused {
                RETRY_DELAY
            } else {
                RESYNC_INTERVAL
            });
            let wait = wait.min(renewal);
            self.paused = false;
            if let Next::Stop = self.wait(wait).await {
                return;
            }
        }
    }

    fn resume(&mut self) {
        let desired = self.inputs.desired.borrow().clone();
        self.clone_mounts(&self.context(&desired));
        let running = self.observed.containers.iter().filter_map(|(name, record)| {
            Some((name.clone(), record.starts.saturating_sub(1), record.running()?.clone()))
        });
        for (name, attempt, running) in running.collect::<Vec<_>>() {
            let pod = self.context(&desired);
            let pump = steps::adopt::reopen(&pod, &name, attempt, &running);
            self.tasks.spawn(steps::exit::watch(pod, name, attempt, running, pump));
        }
    }

    /// Returns the pod as steps see it: with its allocated rather than its requested resources, and with its
    /// certificates.
    fn context(&self, desired: &Arc<Desired>) -> PodContext {
        let mut desired = self.observed.allocation.applied_to(desired).map_or_else(|| desired.clone(), Arc::new);
        if let Some(certificates) = self.certificates.current() {
            Arc::make_mut(&mut desired).references = desired.references.with_certificates(certificates);
        }
        PodContext { node: self.node.clone(), desired, addresses: self.observed.addresses() }
    }

    /// Updates the pod's resource allocation with the node.
    fn update_allocation(&mut self, desired: &Desired, now: UnixMillis) {
        let before = self.observed.allocation.rejection().cloned();
        self.allocations.mark_unchanged();
        self.node.promises.send_if_modified(|allocations| self.observed.update_allocation(desired, allocations, now));
        match self.observed.allocation.rejection() {
            rejection if rejection == before.as_ref() => {}
            Some(ResizeRejection::Deferred(message)) => {
                self.node.warning_event(&desired.pod, "ResizeDeferred", message)
            }
            Some(ResizeRejection::Infeasible(message)) => {
                self.node.warning_event(&desired.pod, "ResizeInfeasible", message)
            }
            None => {}
        }
    }

    fn record(&mut self, desired: &Desired, event: PodEvent) {
        let probe = event.probe().map(|(container, kind)| (container.to_owned(), kind));
        let verdict = |observed: &Observed| {
            probe.as_ref().map(|(container, kind)| observed.container(container).probe(*kind).verdict)
        };
        let before = verdict(&self.observed);
        self.observed.record(desired.spec(), event, now());
        self.is_reported &= before.is_some() && before == verdict(&self.observed);
    }

    /// Reports the status to the masters and saves the state to disk, if they have changed.
    fn report(&mut self, desired: &Arc<Desired>) {
        let host = self.node.addresses();
        let status = status(desired, &self.observed, self.last_status.as_ref(), host, now());
        let pod = self.context(desired);
        for container in new_crashes(self.last_status.as_ref(), &status) {
            let pod_ref = format!("pod {}_{}({})", pod.name(), pod.namespace(), pod.uid());
            let message = format!("Back-off restarting failed container {container} in {pod_ref}");
            self.node.warning_event(&desired.pod, "BackOff", &message);
        }
        // For a pod that terminated before this node saw it, the masters' status is more complete.
        let unknown = is_terminal(&desired.pod) && self.observed.containers.is_empty();
        if !unknown && (self.last_status.as_ref() != Some(&status) || self.saved.is_none()) {
            self.node.uplink.pod_status(pod.namespace(), pod.name(), pod.uid(), &status);
        }
        self.last_status = Some(status.clone());
        let record = SavedPod::new(desired.pod.clone(), &self.observed, status);
        if self.saved.as_ref() != Some(&record) {
            if let Err(error) = record.write(&pod.directory()) {
                tracing::warn!(pod = pod.name(), error = chain(&error), "failed to save pod state");
            }
            self.saved = Some(record);
        }
        self.is_reported = true;
    }

    /// Publishes the observed state to the rest of the agent.
    fn publish(&self) {
        if *self.published.borrow() != self.observed {
            self.published.send_replace(self.observed.clone());
        }
    }

    async fn wait(&mut self, wait: Duration) -> Next {
        let desired = self.inputs.desired.borrow().clone();
        let lacks_volumes = matches!(self.observed.volumes, Preparation::Failed(_));
        let lacks_sandbox = matches!(self.observed.sandbox, Preparation::Failed(_));
        let event = tokio::select! {
            changed = self.inputs.desired.changed() => return self.handle_change(changed).await,
            Ok(()) = self.inputs.images.changed() => PodEvent::RetryNow,
            () = self.device_drivers.next(), if lacks_sandbox => PodEvent::RetryNow,
            Ok(Some(order)) = next_node_event(&mut self.inputs.node_events) => order,
            Ok(()) = self.allocations.changed(), if self.observed.allocation.rejection().is_some() => {
                self.is_reported = false;
                return Next::Continue;
            }
            Some(done) = self.tasks.join_next() => match done.inspect_err(log_failed_step) {
                Ok(event) => event,
                Err(_) => return Next::Continue,
            },
            Some(result) = self.token_requests.join_next() => {
                self.handle_tokens(&desired, result).await;
                return Next::Continue;
            }
            () = self.token_key.changed() => return Next::Continue,
            () = self.certificates.changed() => {
                self.refresh_volumes(&desired).await;
                PodEvent::RetryNow
            }
            outcome = self.mounting.next_outcome(lacks_volumes) => {
                let pod = self.context(&desired);
                match self.mounting.handle_outcome(&pod, outcome, now()) {
                    Some(event) => event,
                    None => return Next::Continue,
                }
            }
            Ok(()) = self.inputs.rounds.changed() => {
                self.repair(&desired).await;
                return Next::Continue;
            }
            () = tokio::time::sleep(wait) => {
                self.timer_expired = true;
                return Next::Continue;
            }
            () = self.inputs.stop.cancelled() => return Next::Stop,
        };
        self.probes.record(&event);
        self.record(&desired, event);
        Next::Continue
    }

    /// Handles a change of the desired state, or the manager's exit.
    async fn handle_change(&mut self, changed: Result<(), watch::error::RecvError>) -> Next {
        if changed.is_err() {
            return Next::Stop;
        }
        let desired = self.inputs.desired.borrow().clone();
        self.handle_update(&desired).await;
        Next::Continue
    }

    /// Keeps projected tokens fresh while containers may read them. Returns when the next request is due, unless one is
    /// in progress.
    fn renew_tokens(&mut self, desired: &Arc<Desired>) -> Option<UnixMillis> {
        let is_needed = self.observed.volumes == Preparation::Ready && !desired.is_terminating();
        self.token_key.sync(&mut self.tokens, is_needed.then(|| desired.spec()));
        if !is_needed || self.request_tokens(&self.context(desired)) {
            return None;
        }
        self.tokens.next_due(desired.spec())
    }

    /// Keeps pod certificates fresh while containers may read them; they have their own tasks.
    fn renew_certificates(&mut self, desired: &Arc<Desired>) {
        if desired.is_terminating() || is_terminal(&desired.pod) {
            self.certificates.stop();
        } else if self.observed.volumes == Preparation::Ready {
            self.certificates.start(&self.context(desired));
        }
    }

    /// Whether certificates are still pending. Requests them if that has not happened yet.
    fn expects_certificates(&mut self, pod: &PodContext) -> bool {
        self.certificates.start(pod);
        self.certificates.are_expected(pod.desired.spec())
    }

    /// Updates the volumes' contents, if containers may read them.
    async fn refresh_volumes(&self, desired: &Arc<Desired>) {
        if self.observed.volumes == Preparation::Ready && !desired.is_terminating() {
            steps::volumes::refresh(&self.context(desired), &self.tokens).await;
        }
    }

    /// Whether the pod's CSI volumes are mounted. If not, starts mounting them.
    fn are_mounted(&mut self, pod: &PodContext) -> bool {
        let progress = self.mounting.start(pod, &self.tokens);
        if progress == MountProgress::Started {
            self.record(&pod.desired, PodEvent::MountBegun);
        }
        progress == MountProgress::Done
    }

    /// Requests missing or expiring tokens in the background. Returns whether requests are in progress.
    fn request_tokens(&mut self, pod: &PodContext) -> bool {
        self.tokens.set_driver_tokens(self.node.csi.tokens(&pod.desired));
        let due = self.tokens.due(pod.desired.spec(), now());
        if self.token_requests.is_empty() && !due.is_empty() {
            self.token_requests.spawn(steps::volumes::request_tokens(pod.clone(), due));
        }
        !self.token_requests.is_empty()
    }

    async fn handle_tokens(&mut self, desired: &Arc<Desired>, result: Result<Vec<TokenResult>, JoinError>) {
        let responses = result.expect("the token task does not panic, and is only cancelled with its worker");
        let pod = self.context(desired);
        if steps::volumes::store_tokens(&pod, &mut self.tokens, responses) {
            self.refresh_volumes(desired).await;
        }
    }

    /// Handles a resent pod, or an update of an object that it refers to.
    async fn handle_update(&mut self, desired: &Arc<Desired>) {
        self.record(desired, PodEvent::DesiredAgain);
        if has_relevant_change(&self.rendered, desired) {
            self.tokens.retry_now();
            self.mounting.retry_now();
            self.refresh_volumes(desired).await;
            self.rendered = desired.clone();
            self.record(desired, PodEvent::RetryNow);
        }
    }
}

/// Whether the inputs of volumes and containers have changed. The status is ignored: the masters send it back as this
/// node reported it, and the echo of a failure is no reason to retry at once.
fn has_relevant_change(before: &Desired, now: &Desired) -> bool {
    let inputs = |desired: &Desired| {
        let metadata = &desired.pod.metadata;
        (metadata.labels.clone(), metadata.annotations.clone(), desired.pod.spec.clone(), desired.references.clone())
    };
    inputs(before) != inputs(now)
}

fn log_failed_step(error: &JoinError) {
    tracing::error!(%error, "pod task failed");
}

/// Waits for the next node-level event.
async fn next_node_event(
    node_events: &mut watch::Receiver<Option<PodEvent>>,
) -> Result<Option<PodEvent>, watch::error::RecvError> {
    node_events.changed().await?;
    Ok(node_events.borrow_and_update().clone())
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Pod;
    use xebec_node_plan::desired::references::References;

    use super::*;

    #[test]
    fn status_echo_is_not_a_relevant_change() {
        let before = Desired { pod: Pod::default(), removed: false, references: References::default() };
        let mut now = before.clone();
        now.pod.status = Some(PodStatus { message: Some("no such image".to_owned()), ..PodStatus::default() });
        now.pod.metadata.resource_version = Some("7".to_owned());
        assert!(!has_relevant_change(&before, &now));
        now.pod.metadata.labels = Some([("a".to_owned(), "b".to_owned())].into());
        assert!(has_relevant_change(&before, &now));
    }
}
