//! Requests the certificates of `podCertificate` volume projections and renews them at the time set by their signer.
//!
//! Private keys exist only in memory: in the agent and in the volume's tmpfs. A restarted agent requests new
//! certificates; until they are issued, the volume keeps the old ones.

mod key;
mod request;

use std::time::Duration;

use k8s_openapi::api::core::v1::{PodCertificateProjection, PodSpec};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use xebec_model::certificates::pod_certificate::projections;
use xebec_node_plan::desired::certificates::Certificates;
use xebec_node_plan::pod_spec::restart::pull_delay;

use crate::steps::PodContext;

/// How long a pod waits for its signers before the wait is reported to users.
const REPORT_DELAY: Duration = Duration::from_secs(5);

/// The certificates of one pod, and the tasks that renew them.
pub(crate) struct PodCertificates {
    current: watch::Receiver<Certificates>,
    issued: watch::Sender<Certificates>,
    tasks: JoinSet<()>,
    since: Option<Instant>,
}

impl PodCertificates {
    pub(crate) fn new() -> Self {
        let (issued, current) = watch::channel(Certificates::default());
        Self { current, issued, tasks: JoinSet::new(), since: None }
    }

    /// Starts requesting and renewing the certificates, unless already started.
    pub(crate) fn start(&mut self, pod: &PodContext) {
        if self.since.is_some() {
            return;
        }
        self.since = Some(Instant::now());
        for source in projections(pod.desired.spec()) {
            self.tasks.spawn(renew(pod.clone(), source.clone(), self.issued.clone()));
        }
    }

    /// Stops all requests and renewals.
    pub(crate) fn stop(&mut self) {
        self.tasks.abort_all();
    }

    /// Whether a certificate is missing but was requested too recently to report that.
    pub(crate) fn are_expected(&self, spec: &PodSpec) -> bool {
        let is_missing = |source| self.current.borrow().get(source).is_none();
        self.since.is_some_and(|since| since.elapsed() < REPORT_DELAY) && projections(spec).any(is_missing)
    }

    /// Returns the issued certificates, if any.
    pub(crate) fn current(&self) -> Option<Certificates> {
        Some(self.current.borrow().clone()).filter(|current| !current.is_empty())
    }

    /// Waits until another certificate is issued.
    pub(crate) async fn changed(&mut self) {
        self.current.changed().await.expect("this struct holds the sender");
    }
}

async fn renew(pod: PodContext, source: PodCertificateProjection, issued: watch::Sender<Certificates>) {
    let mut failures = 0;
    loop {
        let pause = match request::obtain(&pod, &source).await {
            Ok((credential, refresh_after)) => {
                issued.send_modify(|certificates| certificates.insert(&source, credential));
                failures = 0;
                refresh_after
            }
            Err(error) => {
                let message = format!("failed to get a certificate from signer \"{}\": {error}", source.signer_name);
                pod.node.warning_event(&pod.desired.pod, "FailedCertificate", &message);
                failures += 1;
                pull_delay(failures)
            }
        };
        sleep(pause).await;
    }
}
