//! Applies an autoscaler's `behavior`, or the defaults: tolerance, stabilization windows and scaling policies.

use k8s_openapi::api::autoscaling::v2::{HPAScalingPolicy, HPAScalingRules, HorizontalPodAutoscalerSpec};
use xebec_model::Quantity;

use super::Autoscaler;
use super::status::StatusReport;

/// The default scale-down stabilization window, in seconds.
const DEFAULT_SCALE_DOWN_WINDOW: i32 = 300;
/// The default tolerance between usage and target, in thousandths.
const DEFAULT_TOLERANCE: i64 = 100;

/// Whether the usage is within the tolerance of its target.
pub(super) fn is_within_tolerance(spec: &HorizontalPodAutoscalerSpec, used: i128, goal: i128) -> bool {
    let thousandths = |rules: Option<&HPAScalingRules>| {
        let tolerance = rules.and_then(|rules| Quantity::parse(&rules.tolerance.as_ref()?.0).ok());
        i128::from(tolerance.map_or(DEFAULT_TOLERANCE, |tolerance| tolerance.milli_value()))
    };
    let behavior = spec.behavior.as_ref();
    let up = thousandths(behavior.and_then(|behavior| behavior.scale_up.as_ref()));
    let down = thousandths(behavior.and_then(|behavior| behavior.scale_down.as_ref()));
    (goal * (1000 - down)..=goal * (1000 + up)).contains(&(used * 1000))
}

/// Returns the next replica count on the way to the proposed one, after stabilization and limits.
pub(super) fn limit(autoscaler: &Autoscaler<'_>, current: i64, proposed: i64, report: &mut StatusReport<'_>) -> i64 {
    let behavior = autoscaler.spec.behavior.clone().unwrap_or_default();
    let up = rules(behavior.scale_up, 0, vec![policy("Pods", 4), policy("Percent", 100)]);
    let down = rules(behavior.scale_down, DEFAULT_SCALE_DOWN_WINDOW, vec![policy("Percent", 100)]);
    let stable = stabilize(current, proposed, [&up, &down], report);
    let (limit, reason, message) = match () {
        () if stable > current => {
            let rate_limit = policy_limit(&up, current, 1, report).max(current);
            let max_replicas = autoscaler.max_replicas();
            let limit = max_replicas.min(rate_limit);
            if max_replicas > rate_limit {
                (limit, "ScaleUpLimit", "the desired replica count is increasing faster than the maximum scale rate")
            } else {
                (limit, "TooManyReplicas", "the desired replica count is more than the maximum replica count")
            }
        }
        () => {
            let rate_limit = policy_limit(&down, current, -1, report).min(current);
            let min_replicas = autoscaler.min_replicas();
            let limit = min_replicas.max(rate_limit);
            if min_replicas < rate_limit {
                (limit, "ScaleDownLimit", "the desired replica count is decreasing faster than the maximum scale rate")
            } else {
                (limit, "TooFewReplicas", "the desired replica count is less than the minimum replica count")
            }
        }
    };
    let is_limited = if stable > current { stable > limit } else { stable < limit };
    if is_limited {
        report.condition("ScalingLimited", true, reason, message);
        return limit;
    }
    let message = "the desired count is within the acceptable range";
    report.condition("ScalingLimited", false, "DesiredWithinRange", message);
    stable
}

fn policy(type_: &str, value: i32) -> HPAScalingPolicy {
    HPAScalingPolicy { type_: type_.to_owned(), value, period_seconds: 15 }
}

/// Returns the scaling rules of one direction with defaults filled in.
fn rules(configured: Option<HPAScalingRules>, window: i32, policies: Vec<HPAScalingPolicy>) -> HPAScalingRules {
    let mut rules = configured.unwrap_or_default();
    rules.stabilization_window_seconds.get_or_insert(window);
    rules.policies.get_or_insert(policies);
    rules
}

/// Returns the recommendation closest to the current size within the stabilization window of its direction.
fn stabilize(current: i64, proposed: i64, [up, down]: [&HPAScalingRules; 2], report: &mut StatusReport<'_>) -> i64 {
    let window = |rules: &HPAScalingRules| i64::from(rules.stabilization_window_seconds.unwrap_or(0));
    let lowest = report.history.recommended(window(up)).fold(proposed, i64::min);
    let highest = report.history.recommended(window(down)).fold(proposed, i64::max);
    report.history.recommend(proposed, window(up).max(window(down)));
    let stable = current.max(lowest).min(highest);
    let (reason, message) = match () {
        () if stable == proposed => ("ReadyForNewScale", "recommended size matches current size"),
        () if proposed >= current => (
            "ScaleUpStabilized",
            "recent recommendations were lower than current one, applying the lowest recent recommendation",
        ),
        () => (
            "ScaleDownStabilized",
            "recent recommendations were higher than current one, applying the highest recent recommendation",
        ),
    };
    report.condition("AbleToScale", true, reason, message);
    stable
}

/// Returns the furthest size that the policies allow in one direction: 1 is up, -1 is down.
fn policy_limit(rules: &HPAScalingRules, current: i64, direction: i64, report: &StatusReport<'_>) -> i64 {
    let select = rules.select_policy.as_deref();
    if select == Some("Disabled") {
        return current;
    }
    let changes = rules.policies.iter().flatten().map(|policy| {
        let period_start_replicas = current - report.history.scaled(policy.period_seconds.into());
        let value = i64::from(policy.value);
        match (policy.type_.as_str(), direction) {
            ("Percent", 1) => (period_start_replicas * (100 + value) + 99) / 100,
            ("Percent", _) => period_start_replicas * (100 - value).max(0) / 100,
            _ => period_start_replicas + direction * value,
        }
    });
    // The largest change is the largest size when scaling up, and the smallest when scaling down.
    let limit = if (select == Some("Min")) == (direction > 0) { changes.min() } else { changes.max() };
    limit.unwrap_or(current)
}
