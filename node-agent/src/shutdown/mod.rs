//! Ends pods in time when the machine shuts down.
//!
//! ```text
//! systemd-logind ──it begins──▶ the node is not ready, nor are its pods ──▶ pods end, the least important first ──▶ it goes on
//!        ▲                                                                                                              │
//!        └────────────── holds the shutdown up for as long as this agent keeps a lock ──────────────────────────────────┘
//! ```
//!
//! That is for nodes with configured shutdown periods. On every node, and also without logind, the service manager stops the agent before
//! the network; the daemon then calls [`Shutdown::before_exit`], which does the same. Without configured periods, pods are only suspended
//! and run again after the reboot.
//!
//! Which pods end when is decided in `plan/src/shutdown.rs`.

pub(crate) mod logind;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::join_all;
use tokio_util::sync::CancellationToken;
use xebec_node_plan::pod::action::Desired;
use xebec_node_plan::pod::event::Event;
use xebec_node_plan::pod::observed::{Observed, Preparation};
use xebec_node_plan::shutdown::ShutdownGroup;
use xebec_proto::causes::chain;

use crate::node::Node;
use crate::pods::{PodView, Pods};
use logind::{Logind, LogindError};

/// A pod that has used up its time may be asked to end only then. It is killed after 2 s, and gone within this unless the kernel holds it.
const KILLED: Duration = Duration::from_secs(4);
/// Until logind is looked for again.
const RETRY: Duration = Duration::from_secs(60);

/// Who shuts the machine down.
#[async_trait]
pub(crate) trait Machine: Send {
    /// Keeps the lock by which a shutdown waits so long. It ends with what is returned.
    async fn hold(&mut self, longest: Duration) -> Result<Box<dyn Send>, LogindError>;

    /// Waits until a shutdown begins (true), or is called off. Fails when nothing will be heard any more.
    async fn next(&mut self) -> Result<bool, LogindError>;
}

/// What a shutdown waits for beside the pods.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pauses {
    /// For the masters to hear that pods are not ready, and for all nodes to send nothing to them any more.
    pub(crate) endpoints: Duration,
    /// For the masters to hear how pods have ended.
    pub(crate) told: Duration,
}

impl Default for Pauses {
    fn default() -> Pauses {
        Pauses { endpoints: Duration::from_secs(2), told: Duration::from_secs(1) }
    }
}

/// Ends this node's pods.
#[derive(Clone)]
pub(crate) struct Shutdown {
    node: Arc<Node>,
    pods: Pods,
    pauses: Pauses,
}

impl Shutdown {
    pub(crate) fn new(node: Arc<Node>, pods: Pods, pauses: Pauses) -> Shutdown {
        Shutdown { node, pods, pauses }
    }

    /// Listens until the agent stops; returns at once if shutdowns are not to wait.
    pub(crate) async fn run(self, stop: CancellationToken) {
        if !self.node.config.shutdown_periods.whole().is_zero() {
            stop.run_until_cancelled(self.listen()).await;
        }
    }

    async fn listen(&self) {
        let mut said = String::new();
        loop {
            let lost = match Logind::connect().await {
                Ok(mut logind) => self.follow(&mut logind).await,
                Err(error) => error,
            };
            let why = chain(&lost);
            if why != said {
                tracing::warn!(error = why, "without logind, pods are ended only when a shutdown stops this service");
            }
            said = why;
            tokio::time::sleep(RETRY).await;
        }
    }

    /// Ends pods at each shutdown, until nothing is heard any more.
    pub(crate) async fn follow(&self, machine: &mut dyn Machine) -> LogindError {
        let Pauses { endpoints, told } = self.pauses;
        let periods = &self.node.config.shutdown_periods;
        let longest = periods.whole() + endpoints + KILLED * periods.count() + told;
        let mut lock = match machine.hold(longest).await {
            Ok(lock) => Some(lock),
            Err(error) => return error,
        };
        tracing::info!("pods are ended in time when this machine shuts down");
        loop {
            match machine.next().await {
                Ok(true) => {
                    self.end_pods().await;
                    drop(lock.take());
                }
                Ok(false) => {
                    tracing::info!("the shutdown was called off");
                    self.node.shutting_down.send_replace(false);
                    lock = match machine.hold(longest).await {
                        Ok(lock) => Some(lock),
                        Err(error) => return error,
                    };
                }
                Err(error) => return error,
            }
        }
    }

    /// Stops the pods because the agent is about to exit with its machine. Does nothing if the configured periods are zero, or if logind
    /// has announced the shutdown and the pods have ended.
    pub(crate) async fn before_exit(&self) {
        let periods = &self.node.config.shutdown_periods;
        let is_off = periods.whole().is_zero() && periods.fallback().is_none();
        let is_announced = *self.node.shutting_down.borrow();
        let is_done = is_announced && !self.pods.views().iter().any(|view| view.observed.borrow().any_running());
        if !is_off && !is_done {
            self.end_pods().await;
        }
    }

    async fn end_pods(&self) {
        let configured = &self.node.config.shutdown_periods;
        let (periods, order): (_, fn(Duration) -> Event) = match configured.fallback() {
            Some(periods) => (periods, Event::NodeSuspends),
            None => (configured.clone(), Event::NodeShutdown),
        };
        tracing::info!("this machine shuts down: its pods end");
        self.node.shutting_down.send_replace(true);
        let desired: Vec<_> = self.pods.views().iter().map(|view| view.desired.borrow().clone()).collect();
        desired.iter().for_each(|pod| self.pods.order(&uid(pod), Event::NodeLeaves));
        tokio::time::sleep(self.pauses.endpoints).await;
        for group in periods.groups(desired.iter().map(|pod| (uid(pod), pod.spec()))) {
            self.end(group, order).await;
        }
        tokio::time::sleep(self.pauses.told).await;
    }

    async fn end(&self, ShutdownGroup { pods, period }: ShutdownGroup, order: fn(Duration) -> Event) {
        pods.iter().for_each(|uid| self.pods.order(uid, order(period)));
        let ended = join_all(pods.iter().filter_map(|uid| self.pods.view(uid)).map(ended));
        if tokio::time::timeout(period + KILLED, ended).await.is_err() {
            tracing::warn!("some pods have not ended in time");
        }
    }
}

fn uid(desired: &Desired) -> String {
    desired.pod.metadata.uid.clone().unwrap_or_default()
}

/// Waits until none of the pod's containers runs, and it is to start no more.
async fn ended(view: PodView) {
    let mut observed = view.observed;
    let has_ended = |observed: &Observed| {
        let is_over = observed.departure().is_some() || observed.sandbox == Preparation::Absent;
        (is_over || observed.suspension_due.is_some()) && !observed.any_running()
    };
    // An error says that the pod is forgotten.
    drop(observed.wait_for(has_ended).await);
}
