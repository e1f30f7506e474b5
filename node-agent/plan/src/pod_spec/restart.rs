//! Restart policies and the back-off between restarts.
//!
//! The first restart is immediate. Later ones wait 10 s, 20 s, 40 s … up to 5 min after the container's exit, or up to
//! a lower maximum if the node is configured with one. The back-off resets after 10 min without a restart. With a
//! shorter period, a container that crashes every 5 min would never back off; with a longer one, an old crash would
//! delay an unrelated restart.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Container, ContainerRestartRule, PodSpec};
use serde::{Deserialize, Serialize};

use crate::unix_millis::UnixMillis;

/// The delay before the second restart.
pub const INITIAL_BACK_OFF: Duration = Duration::from_secs(10);
/// The maximum delay. A node may be configured with a lower one.
pub const MAX_BACK_OFF: Duration = Duration::from_secs(300);
/// The back-off resets after this long without a restart.
pub const BACK_OFF_RESET_AFTER: Duration = Duration::from_secs(600);

/// When a container is restarted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestartPolicy {
    /// Regardless of the exit code.
    Always,
    /// Only after a non-zero exit code.
    OnFailure,
    Never,
}

impl RestartPolicy {
    fn parse(name: Option<&str>) -> Option<RestartPolicy> {
        match name {
            Some("Always") => Some(RestartPolicy::Always),
            Some("OnFailure") => Some(RestartPolicy::OnFailure),
            Some("Never") => Some(RestartPolicy::Never),
            _ => None,
        }
    }

    pub fn of_pod(spec: &PodSpec) -> RestartPolicy {
        RestartPolicy::parse(spec.restart_policy.as_deref()).unwrap_or(RestartPolicy::Always)
    }

    /// Returns the policy of a regular container: its own, or else the pod's.
    pub fn of_container(spec: &PodSpec, container: &Container) -> RestartPolicy {
        RestartPolicy::parse(container.restart_policy.as_deref()).unwrap_or_else(|| RestartPolicy::of_pod(spec))
    }

    /// Returns the policy of an init container: its own, as for sidecars; otherwise it is restarted at most until it
    /// succeeds.
    pub fn of_init_container(spec: &PodSpec, container: &Container) -> RestartPolicy {
        match (RestartPolicy::parse(container.restart_policy.as_deref()), RestartPolicy::of_pod(spec)) {
            (Some(own), _) => own,
            (None, RestartPolicy::Never) => RestartPolicy::Never,
            (None, RestartPolicy::Always | RestartPolicy::OnFailure) => RestartPolicy::OnFailure,
        }
    }

    /// Whether a container with this policy is restarted after exiting with `code`. Its `restartPolicyRules` take
    /// precedence.
    pub fn restarts(self, container: &Container, code: i32) -> bool {
        let has_rule = container.restart_policy_rules.iter().flatten().any(|rule| matches_exit_code(rule, code));
        match self {
            RestartPolicy::Always => true,
            RestartPolicy::OnFailure => has_rule || code != 0,
            RestartPolicy::Never => has_rule,
        }
    }
}

/// Whether a rule matches this exit code. The only possible action is to restart.
fn matches_exit_code(rule: &ContainerRestartRule, code: i32) -> bool {
    rule.exit_codes.as_ref().is_some_and(|codes| {
        let is_listed = codes.values.iter().flatten().any(|value| *value == code);
        is_listed == (codes.operator == "In")
    })
}

/// Whether an init container is a sidecar, which starts in order with the others and then keeps running alongside the
/// regular containers.
pub fn is_sidecar(container: &Container) -> bool {
    container.restart_policy.as_deref() == Some("Always")
}

/// Returns the containers of a pod that never run at the same time as this one, so that it can reuse their resources.
/// An init container exits before later containers start. Those may still have run earlier, in a previous sandbox.
pub fn non_concurrent_containers(spec: &PodSpec, name: &str) -> Vec<String> {
    let inits = spec.init_containers.iter().flatten().map(|init| (&init.name, !is_sidecar(init)));
    let all_containers: Vec<(&String, bool)> =
        inits.chain(spec.containers.iter().map(|main| (&main.name, false))).collect();
    let Some(position) = all_containers.iter().position(|(other, _)| *other == name) else { return Vec::new() };
    let after = if all_containers[position].1 { &all_containers[position + 1..] } else { &[] };
    let ended = all_containers[..position].iter().filter(|(_, ends)| *ends);
    ended.chain(after).map(|(other, _)| (*other).clone()).collect()
}

/// The back-off of a container or of any other retried operation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackOff {
    delay_ms: u64,
    updated: UnixMillis,
}

impl BackOff {
    /// Returns the delay after an exit at `ended`; zero if there is none.
    pub fn delay(&self, ended: UnixMillis) -> Duration {
        if ended.since(self.updated) > BACK_OFF_RESET_AFTER {
            Duration::ZERO
        } else {
            Duration::from_millis(self.delay_ms)
        }
    }

    /// Returns when a retry is allowed after an exit at `ended`.
    pub fn allowed_at(&self, ended: UnixMillis) -> UnixMillis {
        ended.after(self.delay(ended))
    }

    /// Records a retry at `now` after an exit at `ended`, and doubles the next delay.
    pub fn retried(&mut self, ended: UnixMillis, now: UnixMillis) {
        let delay = self.delay(ended);
        let next = if delay.is_zero() { INITIAL_BACK_OFF } else { xebec_backoff::delay(delay, MAX_BACK_OFF, 1) };
        self.delay_ms = u64::try_from(next.as_millis()).expect("the delay is at most five minutes");
        self.updated = now;
    }

    /// Caps the next delay.
    pub fn cap(&mut self, max: Duration) {
        self.delay_ms = self.delay_ms.min(u64::try_from(max.as_millis()).unwrap_or(u64::MAX));
    }
}

/// Returns the delay after consecutive failures to prepare volumes, a sandbox or an image: 1 s, doubling up to 1 min.
pub fn retry_delay(failures: u32) -> Duration {
    xebec_backoff::delay(Duration::from_secs(1), Duration::from_secs(60), failures.saturating_sub(1))
}

/// Returns the delay after consecutive image pull failures: 10 s, doubling up to 5 min.
pub fn pull_delay(failures: u32) -> Duration {
    xebec_backoff::delay(INITIAL_BACK_OFF, MAX_BACK_OFF, failures.saturating_sub(1))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn container_rules_and_policy_override_the_pod_policy() {
        let spec = PodSpec { restart_policy: Some("Never".to_owned()), ..PodSpec::default() };
        let restarts = |container: serde_json::Value| {
            let container: Container = serde_json::from_value(container).unwrap();
            [0, 1, 42].map(|code| RestartPolicy::of_container(&spec, &container).restarts(&container, code))
        };
        assert_eq!(restarts(serde_json::json!({"name": "c"})), [false, false, false]);
        assert_eq!(restarts(serde_json::json!({"name": "c", "restartPolicy": "OnFailure"})), [false, true, true]);
        let rule = |operator: &str| {
            let rules = [serde_json::json!({"action": "Restart", "exitCodes": {"operator": operator, "values": [42]}})];
            serde_json::json!({"name": "c", "restartPolicy": "Never", "restartPolicyRules": rules})
        };
        assert_eq!(restarts(rule("In")), [false, false, true]);
        assert_eq!(restarts(rule("NotIn")), [true, true, false]);
    }

    #[test]
    fn init_containers_are_not_concurrent_with_later_containers() {
        let names = |names: &[&str]| names.iter().map(|name| json!({ "name": name })).collect::<Vec<_>>();
        let mut init = names(&["a", "side", "b"]);
        init[1]["restartPolicy"] = json!("Always");
        let spec = json!({"initContainers": init, "containers": names(&["main", "other"])});
        let spec: PodSpec = serde_json::from_value(spec).unwrap();
        let check = |name: &str, expect: &[&str]| assert_eq!(non_concurrent_containers(&spec, name), expect, "{name}");
        check("a", &["side", "b", "main", "other"]);
        check("side", &["a"]);
        check("b", &["a", "main", "other"]);
        check("main", &["a", "b"]);
        check("other", &["a", "b"]);
    }

    #[test]
    fn delays_double_from_ten_seconds_to_five_minutes() {
        let (mut back_off, mut now, mut delays) = (BackOff::default(), UnixMillis(0), Vec::new());
        for _ in 0..8 {
            delays.push(back_off.delay(now).as_secs());
            let restart = back_off.allowed_at(now);
            back_off.retried(now, restart);
            now = restart.after(Duration::from_secs(1));
        }
        assert_eq!(delays, [0, 10, 20, 40, 80, 160, 300, 300]);
    }

    #[test]
    fn maximum_back_off_can_be_lowered() {
        for (max, expect) in [(60, [0, 10, 20, 40, 60, 60]), (4, [0, 4, 4, 4, 4, 4])] {
            let (mut back_off, mut now) = (BackOff::default(), UnixMillis(0));
            let delays = [(); 6].map(|()| {
                let (delay, restart) = (back_off.delay(now), back_off.allowed_at(now));
                back_off.retried(now, restart);
                back_off.cap(Duration::from_secs(max));
                now = restart;
                delay.as_secs()
            });
            assert_eq!(delays, expect);
        }
    }

    #[test]
    fn image_pull_delay_doubles_up_to_five_minutes() {
        assert_eq!(
            [0, 1, 2, 3, 5, 6, 99].map(|failures| pull_delay(failures).as_secs()),
            [10, 10, 20, 40, 160, 300, 300]
        );
    }

    #[test]
    fn ten_quiet_minutes_reset_the_delay() {
        let mut back_off = BackOff::default();
        back_off.retried(UnixMillis(0), UnixMillis(0));
        assert_eq!(back_off.delay(UnixMillis(600_000)), INITIAL_BACK_OFF);
        assert_eq!(back_off.delay(UnixMillis(600_001)), Duration::ZERO);
    }
}
