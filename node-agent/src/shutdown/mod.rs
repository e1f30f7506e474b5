//! Graceful node shutdown: terminates pods before the machine powers off.
//!
//! ```text
//! systemd-logind ──shutdown starts──▶ node and pods become NotReady ──▶ pods stop, lowest priority first ──▶ shutdown continues
//!        ▲                                                                                                          │
//!        └──────────────── delays the shutdown while this agent holds an inhibitor lock ────────────────────────────┘
//! ```
//!
//! That applies to nodes with configured shutdown periods. On every node, even without logind, the service manager
//! stops the agent before the network; the daemon then calls [`Shutdown::before_exit`], which does the same. Without
//! configured periods, pods are only suspended, and run again after the reboot.
//!
//! The order and timing are decided in `xebec_node_plan::node::shutdown`.

pub(crate) mod logind;

use std::time::Duration;

use async_trait::async_trait;
use futures::future::join_all;
use logind::{Logind, LogindError};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use xebec_node_plan::desired::Desired;
use xebec_node_plan::node::shutdown::ShutdownGroup;
use xebec_node_plan::node::shutdown::ShutdownPeriods;
use xebec_node_plan::pod::event::PodEvent;
use xebec_node_plan::pod::observed::{Observed, Preparation};
use xebec_proto::causes::chain;

use crate::pods::{PodView, Pods};

/// Extra wait after a shutdown period. A pod may be signalled only at the end of its period; it is killed 2 s later,
/// and is gone within this time unless it is stuck in the kernel.
const KILL_TIMEOUT: Duration = Duration::from_secs(4);
/// Delay before reconnecting to logind.
const RECONNECT_INTERVAL: Duration = Duration::from_secs(60);

/// The source of shutdown notifications and inhibitor locks.
#[async_trait]
pub(crate) trait ShutdownInhibitor: Send {
    /// Takes an inhibitor lock that delays a shutdown for up to `max_delay`. Dropping the result releases it.
    async fn inhibit(&mut self, max_delay: Duration) -> Result<Box<dyn Send>, LogindError>;

    /// Waits until a shutdown starts (true) or is cancelled (false). Fails once no more notifications can arrive.
    async fn next(&mut self) -> Result<bool, LogindError>;
}

/// Delays during a shutdown, in addition to the pods' periods.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ShutdownDelays {
    /// Time for the masters to learn that the pods are not ready, and for all nodes to stop sending traffic to them.
    pub(crate) endpoints: Duration,
    /// Time for the masters to receive the pods' final status.
    pub(crate) final_status: Duration,
}

impl Default for ShutdownDelays {
    fn default() -> ShutdownDelays {
        ShutdownDelays { endpoints: Duration::from_secs(2), final_status: Duration::from_secs(1) }
    }
}

/// Terminates this node's pods on shutdown.
#[derive(Clone)]
pub(crate) struct Shutdown {
    periods: ShutdownPeriods,
    /// Whether the machine is shutting down.
    shutting_down: watch::Sender<bool>,
    pods: Pods,
    delays: ShutdownDelays,
}

impl Shutdown {
    pub(crate) fn new(
        periods: ShutdownPeriods,
        shutting_down: watch::Sender<bool>,
        pods: Pods,
        delays: ShutdownDelays,
    ) -> Shutdown {
        Shutdown { periods, shutting_down, pods, delays }
    }

    /// Listens for shutdowns until the agent stops; returns at once if no shutdown periods are configured.
    pub(crate) async fn run(self, stop: CancellationToken) {
        if !self.periods.total().is_zero() {
            stop.run_until_cancelled(self.listen()).await;
        }
    }

    async fn listen(&self) {
        let mut last_error = String::new();
        loop {
            let lost = match Logind::connect().await {
                Ok(mut logind) => self.handle_shutdowns(&mut logind).await,
                Err(error) => error,
            };
            let reason = chain(&lost);
            if reason != last_error {
                tracing::warn!(
                    error = reason,
                    "logind is unavailable; pods are only terminated when a shutdown stops this service"
                );
            }
            last_error = reason;
            tokio::time::sleep(RECONNECT_INTERVAL).await;
        }
    }

    /// Terminates the pods on each shutdown, until the connection to logind fails.
    pub(crate) async fn handle_shutdowns(&self, inhibitor: &mut dyn ShutdownInhibitor) -> LogindError {
        let ShutdownDelays { endpoints, final_status } = self.delays;
        let periods = &self.periods;
        let max_delay = periods.total() + endpoints + KILL_TIMEOUT * periods.count() + final_status;
        let mut lock = match inhibitor.inhibit(max_delay).await {
            Ok(lock) => Some(lock),
            Err(error) => return error,
        };
        tracing::info!("graceful node shutdown is enabled");
        loop {
            match inhibitor.next().await {
                Ok(true) => {
                    self.terminate_pods().await;
                    drop(lock.take());
                }
                Ok(false) => {
                    tracing::info!("node shutdown was cancelled");
                    self.shutting_down.send_replace(false);
                    lock = match inhibitor.inhibit(max_delay).await {
                        Ok(lock) => Some(lock),
                        Err(error) => return error,
                    };
                }
                Err(error) => return error,
            }
        }
    }

    /// Stops the pods because the agent is about to exit with its machine. Does nothing if the configured periods are
    /// zero, or if logind has announced the shutdown and the pods have stopped.
    pub(crate) async fn before_exit(&self) {
        let periods = &self.periods;
        let is_off = periods.total().is_zero() && periods.fallback().is_none();
        let is_announced = *self.shutting_down.borrow();
        let is_done = is_announced && !self.pods.views().iter().any(|view| view.observed.borrow().any_running());
        if !is_off && !is_done {
            self.terminate_pods().await;
        }
    }

    async fn terminate_pods(&self) {
        let configured = &self.periods;
        let (periods, event): (_, fn(Duration) -> PodEvent) = match configured.fallback() {
            Some(periods) => (periods, PodEvent::NodeSuspends),
            None => (configured.clone(), PodEvent::NodeShutdown),
        };
        tracing::info!("node is shutting down; terminating pods");
        self.shutting_down.send_replace(true);
        let desired: Vec<_> = self.pods.views().iter().map(|view| view.desired.borrow().clone()).collect();
        desired.iter().for_each(|pod| self.pods.send_node_event(&uid(pod), PodEvent::NodeLeaves));
        tokio::time::sleep(self.delays.endpoints).await;
        for group in periods.groups(desired.iter().map(|pod| (uid(pod), pod.spec()))) {
            self.terminate_group(group, event).await;
        }
        tokio::time::sleep(self.delays.final_status).await;
    }

    async fn terminate_group(&self, ShutdownGroup { pods, period }: ShutdownGroup, event: fn(Duration) -> PodEvent) {
        pods.iter().for_each(|uid| self.pods.send_node_event(uid, event(period)));
        let all_stopped = join_all(pods.iter().filter_map(|uid| self.pods.view(uid)).map(wait_until_stopped));
        if tokio::time::timeout(period + KILL_TIMEOUT, all_stopped).await.is_err() {
            tracing::warn!("some pods did not terminate within their shutdown period");
        }
    }
}

fn uid(desired: &Desired) -> String {
    desired.pod.metadata.uid.clone().unwrap_or_default()
}

/// Waits until none of the pod's containers is running, and no more will start.
async fn wait_until_stopped(view: PodView) {
    let mut observed = view.observed;
    let has_stopped = |observed: &Observed| {
        let is_over = observed.termination_reason().is_some() || observed.sandbox == Preparation::Absent;
        (is_over || observed.suspension_due.is_some()) && !observed.any_running()
    };
    // An error means that the pod has been removed.
    drop(observed.wait_for(has_stopped).await);
}
