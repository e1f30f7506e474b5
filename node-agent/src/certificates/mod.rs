//! The certificates that a pod's volumes show (`podCertificate`): asked for, and renewed when their signer has said.
//!
//! Keys are in memory only: the agent's, and that of the volume. An agent that starts again asks for new ones, and until then the volume
//! shows those that it has.

mod key;
mod request;

use std::time::Duration;

use k8s_openapi::api::core::v1::{PodCertificateProjection, PodSpec};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use xebec_api::pod_certificate::projections;
use xebec_node_plan::certificates::Certificates;
use xebec_node_plan::restart::pull_delay;

use crate::steps::PodContext;

/// So long a pod waits for its signers before people are told that it does.
const QUIET: Duration = Duration::from_secs(5);

/// Those of one pod, and the tasks that keep them fresh.
pub(crate) struct PodCertificates {
    held: watch::Receiver<Certificates>,
    issued: watch::Sender<Certificates>,
    tasks: JoinSet<()>,
    since: Option<Instant>,
}

impl PodCertificates {
    pub(crate) fn new() -> Self {
        let (issued, held) = watch::channel(Certificates::default());
        Self { held, issued, tasks: JoinSet::new(), since: None }
    }

    /// Has them asked for from now on, unless they are already.
    pub(crate) fn keep(&mut self, pod: &PodContext) {
        if self.since.is_some() {
            return;
        }
        self.since = Some(Instant::now());
        for source in projections(pod.desired.spec()) {
            self.tasks.spawn(renew(pod.clone(), source.clone(), self.issued.clone()));
        }
    }

    /// Asks for no more.
    pub(crate) fn stop(&mut self) {
        self.tasks.abort_all();
    }

    /// Whether one is missing that was asked for only just now.
    pub(crate) fn are_expected(&self, spec: &PodSpec) -> bool {
        let is_missing = |source| self.held.borrow().get(source).is_none();
        self.since.is_some_and(|since| since.elapsed() < QUIET) && projections(spec).any(is_missing)
    }

    /// Those that are issued, if there are any.
    pub(crate) fn held(&self) -> Option<Certificates> {
        Some(self.held.borrow().clone()).filter(|held| !held.is_empty())
    }

    /// Waits until another one is issued.
    pub(crate) async fn changed(&mut self) {
        self.held.changed().await.expect("the sender is beside it");
    }
}

async fn renew(pod: PodContext, source: PodCertificateProjection, issued: watch::Sender<Certificates>) {
    let mut failures = 0;
    loop {
        let pause = match request::obtain(&pod, &source).await {
            Ok((credential, fresh)) => {
                issued.send_modify(|all| all.put(&source, credential));
                failures = 0;
                fresh
            }
            Err(why) => {
                let message = format!("no certificate of signer \"{}\": {why}", source.signer_name);
                pod.node.warning(&pod.desired.pod, "FailedCertificate", &message);
                failures += 1;
                pull_delay(failures)
            }
        };
        sleep(pause).await;
    }
}
