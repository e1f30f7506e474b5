//! Evaluates a Job's `podFailurePolicy` for a failed pod.

use k8s_openapi::api::batch::v1::{
    PodFailurePolicy, PodFailurePolicyOnExitCodesRequirement, PodFailurePolicyOnPodConditionsPattern,
    PodFailurePolicyRule,
};
use k8s_openapi::api::core::v1::PodStatus;
use serde::Deserialize;

use crate::state::Entry;

/// The effect of a pod failure on its Job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum FailureAction {
    /// The failure counts towards the backoff limits.
    Count,
    /// The failure is not counted.
    Ignore,
    /// The pod's index fails and is not retried.
    FailIndex,
    /// The Job fails with this message.
    FailJob(String),
}

#[derive(Deserialize)]
struct Pod {
    #[serde(default)]
    status: PodStatus,
}

/// Applies the first matching rule. If no rule matches, the failure is counted.
pub(super) fn evaluate_policy(policy: Option<&PodFailurePolicy>, pod: &Entry) -> FailureAction {
    let Some(policy) = policy else { return FailureAction::Count };
    let Ok(Pod { status }) = pod.object.decode::<Pod>() else { return FailureAction::Count };
    let mut rules = policy.rules.iter().enumerate();
    let action = rules.find_map(|(index, rule)| Some(apply(rule, index, describe_match(rule, &status, pod)?)));
    action.unwrap_or(FailureAction::Count)
}

fn apply(rule: &PodFailurePolicyRule, index: usize, description: String) -> FailureAction {
    match rule.action.as_str() {
        "Ignore" => FailureAction::Ignore,
        "FailIndex" => FailureAction::FailIndex,
        "FailJob" => FailureAction::FailJob(format!("{description} matching FailJob rule at index {index}")),
        _ => FailureAction::Count,
    }
}

/// Describes how the pod matches `rule`, or returns `None` if it does not.
fn describe_match(rule: &PodFailurePolicyRule, status: &PodStatus, pod: &Entry) -> Option<String> {
    let name = format!("{}/{}", pod.reference.namespace, pod.reference.name);
    if let Some(codes) = &rule.on_exit_codes {
        let (container, code) = matching_exit_code(codes, status)?;
        return Some(format!("Container {container} for pod {name} failed with exit code {code}"));
    }
    let condition_type = condition(rule.on_pod_conditions.as_deref().unwrap_or_default(), status)?;
    Some(format!("Pod {name} has condition {condition_type}"))
}

/// Returns the first container whose exit code meets the requirement. Exit code 0 never matches.
fn matching_exit_code<'a>(
    codes: &PodFailurePolicyOnExitCodesRequirement,
    status: &'a PodStatus,
) -> Option<(&'a str, i32)> {
    let containers = status.container_statuses.iter().chain(&status.init_container_statuses).flatten();
    let named = containers.filter(|container| codes.container_name.as_ref().is_none_or(|name| *name == container.name));
    let mut exits = named.filter_map(|container| {
        Some((container.name.as_str(), container.state.as_ref()?.terminated.as_ref()?.exit_code))
    });
    exits.find(|(_, code)| *code != 0 && codes.values.contains(code) == (codes.operator == "In"))
}

fn condition<'a>(patterns: &[PodFailurePolicyOnPodConditionsPattern], status: &'a PodStatus) -> Option<&'a str> {
    let mut conditions = status.conditions.iter().flatten();
    let found = conditions.find(|actual| {
        let status_matches =
            |p: &PodFailurePolicyOnPodConditionsPattern| p.status.as_deref().unwrap_or("True") == actual.status;
        patterns.iter().any(|pattern| pattern.type_ == actual.type_ && status_matches(pattern))
    });
    found.map(|condition| condition.type_.as_str())
}
