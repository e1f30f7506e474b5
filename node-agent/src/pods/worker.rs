//! One pod's task: plans, acts, tells, and waits for something to happen.

mod actions;
mod repair;

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::PodStatus;
use tokio::sync::watch;
use tokio::task::{JoinError, JoinSet};
use tokio_util::sync::CancellationToken;
use xebec_node_plan::moment::Moment;
use xebec_node_plan::pod::action::Desired;
use xebec_node_plan::pod::crashes::new_crashes;
use xebec_node_plan::pod::event::Event;
use xebec_node_plan::pod::lifecycle::plan;
use xebec_node_plan::pod::observed::{Observed, Preparation};
use xebec_node_plan::pod::phase::is_over;
use xebec_node_plan::pod::status::status;
use xebec_node_plan::promises::{Promises, Refusal};
use xebec_node_plan::tokens::Tokens;
use xebec_proto::causes::chain;

use super::mounting::{Mounting, Progress};
use super::probe_counts::ProbeCounts;
use super::repair::{PodMounts, Round};
use super::state::SavedPod;
use crate::certificates::PodCertificates;
use crate::drift::DriftReport;
use crate::link::TokenKeyWatch;
use crate::node::{Node, now};
use crate::plugins::Changes;
use crate::steps::volumes::Answer;
use crate::steps::{self, PodContext};

/// After an action that failed without a retry time of its own.
const PAUSE: Duration = Duration::from_secs(1);
/// A pod without anything due is looked at again after this, in case an event was missed.
const LOOK: Duration = Duration::from_secs(60);

/// What a worker listens to.
pub(super) struct Inputs {
    pub(super) desired: watch::Receiver<Arc<Desired>>,
    pub(super) images: watch::Receiver<u64>,
    /// What the node makes of the pod.
    pub(super) orders: watch::Receiver<Option<Event>>,
    /// Changes when it is time to check the pod's mounts and cgroups.
    pub(super) rounds: watch::Receiver<Arc<Round>>,
    pub(super) stop: CancellationToken,
}

/// One pod's task.
pub(super) struct Worker {
    node: Arc<Node>,
    inputs: Inputs,
    observed: Observed,
    last_status: Option<PodStatus>,
    saved: Option<SavedPod>,
    /// Nothing has happened since it was told but probes that found what they had found before, which is most of what happens to a pod.
    is_told: bool,
    /// It has waited for a moment, and that has come.
    is_time: bool,
    published: watch::Sender<Observed>,
    under_way: JoinSet<Event>,
    /// What the volumes were last made or renewed from.
    rendered: Arc<Desired>,
    /// The tokens that volumes show. Not saved: an agent that starts again asks for new ones.
    tokens: Tokens,
    token_key: TokenKeyWatch,
    /// One round of asking for tokens at a time. Masters may be long in answering; nothing else of the pod waits for them.
    asking: JoinSet<Vec<Answer>>,
    certificates: PodCertificates,
    mounting: Mounting,
    mounts: PodMounts,
    mount_report: DriftReport,
    cgroup_report: DriftReport,
    /// Drivers of devices that pods claim.
    device_drivers: Changes,
    /// How often in a row the pod could not be taken down, and when that is tried again.
    release: (u32, Moment),
    is_releasing: bool,
    paused: bool,
    /// What the node has promised to all pods.
    promises: watch::Receiver<Promises>,
    pub(super) probes: ProbeCounts,
}

/// Whether the pod's task goes on.
enum Next {
    GoOn,
    End,
}

impl Worker {
    /// Takes up what runs already: whoever sees the pod can follow its logs.
    pub(super) fn new(
        node: Arc<Node>,
        inputs: Inputs,
        observed: Observed,
        last_status: Option<PodStatus>,
        published: watch::Sender<Observed>,
    ) -> Worker {
        let (rendered, promises) = (inputs.desired.borrow().clone(), node.promises.subscribe());
        let (mounting, device_drivers) = (Mounting::new(&node.csi), node.device_claims.changes());
        let token_key = TokenKeyWatch::new(&node.uplink);
        let mut worker = Worker {
            node,
            inputs,
            observed,
            last_status,
            saved: None,
            is_told: false,
            is_time: false,
            published,
            under_way: JoinSet::new(),
            rendered,
            tokens: Tokens::default(),
            token_key,
            asking: JoinSet::new(),
            certificates: PodCertificates::new(),
            mounting,
            mounts: PodMounts::default(),
            mount_report: DriftReport::of_mounts(),
            cgroup_report: DriftReport::of_cgroups(),
            device_drivers,
            release: (0, Moment::default()),
            is_releasing: false,
            paused: false,
            promises,
            probes: ProbeCounts::default(),
        };
        worker.resume();
        worker
    }

    /// Runs until the pod is forgotten or the agent stops.
    pub(super) async fn run(mut self) {
        loop {
            // It may have come while something was done, which has not waited for it.
            let (has_changed, desired) = {
                let newest = self.inputs.desired.borrow_and_update();
                (newest.has_changed(), newest.clone())
            };
            if has_changed {
                self.take_news(&desired).await;
            }
            let now = now();
            self.observed.notice(&desired, now);
            self.observed.shorten_back_off(self.node.config.longest_back_off);
            if !self.is_told {
                self.settle(&desired, now);
            }
            let plan = plan(&desired, &self.observed, now);
            // What is due is done, and told thereafter; else time itself has changed something, such as a pod whose deadline is over.
            self.is_told &= !(std::mem::take(&mut self.is_time) && plan.actions.is_empty());
            let acting = !plan.actions.is_empty() && !self.paused;
            if acting && let Next::End = self.act_all(&desired, plan.actions).await {
                return;
            }
            if !self.is_told {
                self.tell(&desired);
            }
            self.publish();
            if acting && !self.paused {
                continue;
            }
            if self.observed.volumes == Preparation::Ready && !desired.is_leaving() {
                self.mounting.renew(&self.context(&desired), &self.tokens);
            }
            self.renew_certificates(&desired);
            let renewal = self.renew_tokens(&desired).map_or(LOOK, |wake| wake.since(now).max(PAUSE));
            let wait = plan.wake.map_or(LOOK, |wake| wake.since(now)).min(if self.paused { PAUSE } else { LOOK });
            let wait = wait.min(renewal);
            self.paused = false;
            if let Next::End = self.wait(wait).await {
                return;
            }
        }
    }

    fn resume(&mut self) {
        let desired = self.inputs.desired.borrow().clone();
        self.hold_mounts(&self.context(&desired));
        let running = self.observed.containers.iter().filter_map(|(name, record)| {
            Some((name.clone(), record.starts.saturating_sub(1), record.running()?.clone()))
        });
        for (name, attempt, running) in running.collect::<Vec<_>>() {
            let pod = self.context(&desired);
            let pump = steps::adopt::reopen(&pod, &name, attempt, &running);
            self.under_way.spawn(steps::exit::watch(pod, name, attempt, running, pump));
        }
    }

    /// The pod as steps see it: with what it was granted, not with what it asks for, and with its certificates.
    fn context(&self, desired: &Arc<Desired>) -> PodContext {
        let mut desired = self.observed.allocation.applied_to(desired).map_or_else(|| desired.clone(), Arc::new);
        if let Some(certificates) = self.certificates.held() {
            Arc::make_mut(&mut desired).references = desired.references.with_certificates(certificates);
        }
        PodContext { node: self.node.clone(), desired, addresses: self.observed.addresses() }
    }

    /// Settles with the node what the pod may have.
    fn settle(&mut self, desired: &Desired, now: Moment) {
        let before = self.observed.allocation.refusal().cloned();
        self.promises.mark_unchanged();
        self.node.promises.send_if_modified(|promises| self.observed.settle(desired, promises, now));
        match self.observed.allocation.refusal() {
            refusal if refusal == before.as_ref() => {}
            Some(Refusal::Deferred(why)) => self.node.warning(&desired.pod, "ResizeDeferred", why),
            Some(Refusal::Infeasible(why)) => self.node.warning(&desired.pod, "ResizeInfeasible", why),
            None => {}
        }
    }

    fn record(&mut self, desired: &Desired, event: Event) {
        let probe = event.probe().map(|(container, kind)| (container.to_owned(), kind));
        let found = |observed: &Observed| {
            probe.as_ref().map(|(container, kind)| observed.container(container).probe(*kind).verdict)
        };
        let before = found(&self.observed);
        self.observed.record(desired.spec(), event, now());
        self.is_told &= before.is_some() && before == found(&self.observed);
    }

    /// Tells the masters and the disk what is known, where it has changed.
    fn tell(&mut self, desired: &Arc<Desired>) {
        let host = self.node.addresses();
        let status = status(desired, &self.observed, self.last_status.as_ref(), host, now());
        let pod = self.context(desired);
        for container in new_crashes(self.last_status.as_ref(), &status) {
            let whose = format!("pod {}_{}({})", pod.name(), pod.namespace(), pod.uid());
            let message = format!("Back-off restarting failed container {container} in {whose}");
            self.node.warning(&desired.pod, "BackOff", &message);
        }
        // Of a pod that ended before this node knew it, the masters know more than we do.
        let unknown = is_over(&desired.pod) && self.observed.containers.is_empty();
        if !unknown && (self.last_status.as_ref() != Some(&status) || self.saved.is_none()) {
            self.node.uplink.pod_status(pod.namespace(), pod.name(), pod.uid(), &status);
        }
        self.last_status = Some(status.clone());
        let record = SavedPod::new(desired.pod.clone(), &self.observed, status);
        if self.saved.as_ref() != Some(&record) {
            if let Err(error) = record.write(&pod.directory()) {
                tracing::warn!(pod = pod.name(), error = chain(&error), "a pod's record could not be written");
            }
            self.saved = Some(record);
        }
        self.is_told = true;
    }

    /// Shows the rest of the node what is known.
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
            changed = self.inputs.desired.changed() => return self.take_change(changed).await,
            Ok(()) = self.inputs.images.changed() => Event::RetryNow,
            () = self.device_drivers.next(), if lacks_sandbox => Event::RetryNow,
            Ok(Some(order)) = next_order(&mut self.inputs.orders) => order,
            Ok(()) = self.promises.changed(), if self.observed.allocation.refusal().is_some() => {
                self.is_told = false;
                return Next::GoOn;
            }
            Some(done) = self.under_way.join_next() => match done.inspect_err(log_failed_step) {
                Ok(event) => event,
                Err(_) => return Next::GoOn,
            },
            Some(answered) = self.asking.join_next() => {
                self.take_tokens(&desired, answered).await;
                return Next::GoOn;
            }
            () = self.token_key.changed() => return Next::GoOn,
            () = self.certificates.changed() => {
                self.refresh_volumes(&desired).await;
                Event::RetryNow
            }
            answer = self.mounting.answer(lacks_volumes) => {
                let pod = self.context(&desired);
                match self.mounting.take(&pod, answer, now()) {
                    Some(event) => event,
                    None => return Next::GoOn,
                }
            }
            Ok(()) = self.inputs.rounds.changed() => {
                self.repair(&desired).await;
                return Next::GoOn;
            }
            () = tokio::time::sleep(wait) => {
                self.is_time = true;
                return Next::GoOn;
            }
            () = self.inputs.stop.cancelled() => return Next::End,
        };
        self.probes.note(&event);
        self.record(&desired, event);
        Next::GoOn
    }

    /// What is wanted of the pod has changed, or the manager is gone.
    async fn take_change(&mut self, changed: Result<(), watch::error::RecvError>) -> Next {
        if changed.is_err() {
            return Next::End;
        }
        let desired = self.inputs.desired.borrow().clone();
        self.take_news(&desired).await;
        Next::GoOn
    }

    /// Volumes show a token for as long as containers may read it. When one is to be asked for next, if none is now.
    fn renew_tokens(&mut self, desired: &Arc<Desired>) -> Option<Moment> {
        let is_needed = self.observed.volumes == Preparation::Ready && !desired.is_leaving();
        self.token_key.sync(&mut self.tokens, is_needed.then(|| desired.spec()));
        if !is_needed || self.ask_for_tokens(&self.context(desired)) {
            return None;
        }
        self.tokens.wake(desired.spec())
    }

    /// The same for certificates, which have tasks of their own.
    fn renew_certificates(&mut self, desired: &Arc<Desired>) {
        if desired.is_leaving() || is_over(&desired.pod) {
            self.certificates.stop();
        } else if self.observed.volumes == Preparation::Ready {
            self.certificates.keep(&self.context(desired));
        }
    }

    /// Whether certificates are about to come. They are asked for if they have not been.
    fn expects_certificates(&mut self, pod: &PodContext) -> bool {
        self.certificates.keep(pod);
        self.certificates.are_expected(pod.desired.spec())
    }

    /// Has volumes show what is true now, if containers may read them.
    async fn refresh_volumes(&self, desired: &Arc<Desired>) {
        if self.observed.volumes == Preparation::Ready && !desired.is_leaving() {
            steps::volumes::refresh(&self.context(desired), &self.tokens).await;
        }
    }

    /// Whether storage drivers have done their part of the pod's volumes. If not, they are asked.
    fn are_mounted(&mut self, pod: &PodContext) -> bool {
        let progress = self.mounting.begin(pod, &self.tokens);
        if progress == Progress::Begun {
            self.record(&pod.desired, Event::MountBegun);
        }
        progress == Progress::Done
    }

    /// Asks for the tokens that are missing or have aged, beside all else. Whether answers are still to come.
    fn ask_for_tokens(&mut self, pod: &PodContext) -> bool {
        self.tokens.want_for_drivers(self.node.csi.tokens(&pod.desired));
        let due = self.tokens.due(pod.desired.spec(), now());
        if self.asking.is_empty() && !due.is_empty() {
            self.asking.spawn(steps::volumes::ask_for(pod.clone(), due));
        }
        !self.asking.is_empty()
    }

    async fn take_tokens(&mut self, desired: &Arc<Desired>, answered: Result<Vec<Answer>, JoinError>) {
        let answers = answered.expect("asking does not panic, and ends with its worker");
        let pod = self.context(desired);
        if steps::volumes::take_tokens(&pod, &mut self.tokens, answers) {
            self.refresh_volumes(desired).await;
        }
    }

    /// The masters sent the pod again, or something it refers to.
    async fn take_news(&mut self, desired: &Arc<Desired>) {
        self.record(desired, Event::DesiredAgain);
        if is_news(&self.rendered, desired) {
            self.tokens.retry_now();
            self.mounting.retry_now();
            self.refresh_volumes(desired).await;
            self.rendered = desired.clone();
            self.record(desired, Event::RetryNow);
        }
    }
}

/// Whether what volumes and containers are made from has changed. The status has not: it comes back from the masters as this
/// node told it, and an echo of a failure is no reason to try again at once.
fn is_news(before: &Desired, now: &Desired) -> bool {
    let made_from = |desired: &Desired| {
        let metadata = &desired.pod.metadata;
        (metadata.labels.clone(), metadata.annotations.clone(), desired.pod.spec.clone(), desired.references.clone())
    };
    made_from(before) != made_from(now)
}

fn log_failed_step(error: &JoinError) {
    tracing::error!(%error, "a step of a pod ended badly");
}

/// Waits until the node makes something of the pod.
async fn next_order(orders: &mut watch::Receiver<Option<Event>>) -> Result<Option<Event>, watch::error::RecvError> {
    orders.changed().await?;
    Ok(orders.borrow_and_update().clone())
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Pod;
    use xebec_node_plan::references::References;

    use super::*;

    #[test]
    fn the_echo_of_a_status_is_no_news() {
        let before = Desired { pod: Pod::default(), removed: false, references: References::default() };
        let mut now = before.clone();
        now.pod.status = Some(PodStatus { message: Some("no such image".to_owned()), ..PodStatus::default() });
        now.pod.metadata.resource_version = Some("7".to_owned());
        assert!(!is_news(&before, &now));
        now.pod.metadata.labels = Some([("a".to_owned(), "b".to_owned())].into());
        assert!(is_news(&before, &now));
    }
}
