//! The agent's own check of its host: the node is not Ready while a check fails, and becomes Ready when the cause is
//! fixed.
//!
//! A task repeats the checks. Kernel features and the overlay port are checked only until they pass; cgroups and
//! binaries for as long as the agent runs.

use std::time::Duration;

use k8s_openapi::api::core::v1::NodeCondition;
use tokio::sync::watch;
use xebec_node_client::Uplink;
use xebec_node_host::clock::now;
use xebec_node_plan::unix_millis::UnixMillis;
use xebec_proto::task;

use super::kernel::NFTABLES;
use super::{Finding, Status, clock, file_checks, kernel_probes, known_masters, masters, ports, search_path};
use crate::config::AgentConfig;
use crate::node_info::conditions::condition;

const INTERVAL: Duration = Duration::from_secs(5);
const REASON: &str = "HostCheckFailed";

/// The currently failing checks; `None` before the first result. The task stops when this is dropped.
pub(crate) struct HostMonitor(watch::Receiver<Option<Vec<Finding>>>);

impl HostMonitor {
    /// Starts checking in the background.
    pub(crate) fn start(config: &AgentConfig) -> HostMonitor {
        let (sender, failures) = watch::channel(None);
        let config = config.clone();
        task::spawn(async move {
            tokio::select! {
                _ = async { tokio::join!(check_loop(&config, &sender), log_clock_and_masters(&config)) } => {}
                () = sender.closed() => {}
            }
        });
        HostMonitor(failures)
    }

    /// Waits for the first result, and then for as long as nftables does not work. The agent cannot start its network without it, so this
    /// reports the node's condition meanwhile.
    pub(crate) async fn wait_for_nftables(&mut self, uplink: &Uplink) {
        let mut reported = Vec::new();
        loop {
            let failures = self.0.borrow_and_update().clone();
            match failures {
                Some(failures) if failures.iter().all(|failure| failure.check != NFTABLES) => return,
                Some(failures) => {
                    reported = vec![not_ready(&failures, &reported, now())];
                    uplink.conditions(&reported);
                }
                None => {}
            }
            if self.0.changed().await.is_err() {
                return;
            }
        }
    }

    /// Overrides the Ready condition while a check fails, since that is the root cause of anything else that is not
    /// ready. A shutdown takes precedence.
    pub(crate) fn apply(&self, conditions: &mut [NodeCondition], previous: &[NodeCondition], now: UnixMillis) {
        let failures = self.0.borrow().clone().unwrap_or_default();
        let ready = conditions.iter_mut().find(|condition| condition.type_ == "Ready");
        if let Some(ready) =
            ready.filter(|ready| !failures.is_empty() && ready.reason.as_deref() != Some("NodeShutdown"))
        {
            *ready = not_ready(&failures, previous, now);
        }
    }
}

fn not_ready(failures: &[Finding], previous: &[NodeCondition], now: UnixMillis) -> NodeCondition {
    let line = |failure: &Finding| format!("{}: {}. To fix it: {}", failure.check, failure.message, failure.remedy);
    let message = failures.iter().map(line).collect::<Vec<_>>().join(". ");
    condition("Ready", (false, REASON, &message), previous, now)
}

async fn check_loop(config: &AgentConfig, failures: &watch::Sender<Option<Vec<Finding>>>) {
    let (mut probed, mut logged): (Vec<Finding>, Vec<Finding>) = (Vec::new(), Vec::new());
    let mut has_passed = false;
    loop {
        if !has_passed {
            probed = kernel_probes(config, &search_path()).await;
            probed.extend(ports::overlay_port(config));
            has_passed = !probed.iter().any(Finding::is_failure);
        }
        let findings = [file_checks(config, &search_path()), probed.clone()].concat();
        findings.iter().filter(|finding| !logged.contains(finding)).for_each(log);
        let failing: Vec<Finding> = findings.iter().filter(|finding| finding.is_failure()).cloned().collect();
        if failing.is_empty() && logged.iter().any(Finding::is_failure) {
            tracing::info!("the host checks pass again");
        }
        failures.send_replace(Some(failing));
        logged = findings;
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Checks the clock and the masters, and only logs the result: a node that reaches no master cannot report it, and one
/// that does has an accurate enough clock.
async fn log_clock_and_masters(config: &AgentConfig) {
    log(&clock().into_warning());
    let findings = masters(&known_masters(config)).await;
    let is_worth_logging = |finding: &Finding| finding.is_failure() || finding.check == "clock";
    findings.into_iter().filter(is_worth_logging).for_each(|finding| log(&finding.into_warning()));
}

fn log(Finding { check, status, message, remedy }: &Finding) {
    match status {
        Status::Passed => {}
        Status::Warning => tracing::warn!(check, problem = message, remedy, "host check warning"),
        Status::Failed => {
            tracing::error!(check, problem = message, remedy, "host check failed; the node is NotReady")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node_info::{Health, conditions};

    #[test]
    fn a_node_is_not_ready_while_a_check_fails() {
        let failure = Finding::failed("cgroups", "no memory controller", "cgroup_enable=memory");
        let (sender, failures) = watch::channel(Some(vec![failure]));
        let monitor = HostMonitor(failures);
        let ready = |previous: &[NodeCondition], second: i64| {
            let mut node_conditions =
                conditions(Health::new(true, true, &Default::default()), previous, UnixMillis(second * 1000));
            monitor.apply(&mut node_conditions, previous, UnixMillis(second * 1000));
            node_conditions.into_iter().find(|condition| condition.type_ == "Ready").unwrap()
        };
        let first = ready(&[], 1);
        assert_eq!((first.status.as_str(), first.reason.as_deref()), ("False", Some(REASON)));
        assert!(first.message.as_deref().unwrap().contains("cgroup_enable=memory"));
        assert_eq!(ready(std::slice::from_ref(&first), 2), first, "the transition time is unchanged");
        sender.send_replace(Some(Vec::new()));
        assert_eq!(ready(&[first], 3).status, "True");
    }
}
