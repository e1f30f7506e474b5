//! Checks whether a pod's PodDisruptionBudget allows an eviction, and consumes one disruption.
//!
//! The disruption controller publishes in the budget's status how many pods may be evicted. An eviction decrements that
//! in a transaction on the budget before the pod is deleted, so concurrent evictions never exceed it. The pod is listed
//! in the budget until the controller has observed its deletion.

use std::sync::Arc;

use jiff::Timestamp;
use serde_json::{Value, json};
use xebec_kinds::kinds::POD_DISRUPTION_BUDGET;
use xebec_model::meta::conditions::{self, Condition};
use xebec_model::pod::{Phase, readiness};
use xebec_model::{Cause, Details, LabelSelector, Object, Reason, Status, StringMap, value};

use crate::cache::{Cache, Stored};
use crate::environment::{Environment, rfc3339};
use crate::registry::guaranteed_update::{Decide, UpdateAction, Updater};
use crate::request::{RequestContext, Target};

/// More unconfirmed evictions than this mean that the controller is not running.
const MAX_DISRUPTED_PODS: usize = 2_000;
/// The `Retry-After` in seconds while the controller has not processed a budget yet.
const RETRY_SECONDS: u32 = 10;

/// The condition under which a pod may be deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EvictionPermit {
    /// Regardless of changes in the meantime.
    Unconditional,
    /// Only if it is unchanged: it consumed no disruption because it is not healthy, but it may become so at any time.
    IfUnchanged,
}

pub(crate) struct DisruptionBudgets {
    pub(crate) updater: Arc<Updater>,
    pub(crate) cache: Arc<Cache>,
    pub(crate) environment: Arc<dyn Environment>,
}

impl DisruptionBudgets {
    /// Consumes one disruption from the pod's budget, if a budget applies.
    pub(super) async fn consume_disruption(
        &self,
        cx: &RequestContext,
        pod: &Target,
        stored: &Stored,
        dry_run: bool,
    ) -> Result<EvictionPermit, Status> {
        let value = stored.to_value();
        if ignores_budget(&value) {
            let may_become_healthy = Phase::of_value(&value) == Phase::Pending;
            return Ok(if may_become_healthy { EvictionPermit::IfUnchanged } else { EvictionPermit::Unconditional });
        }
        let Some(budget) = self.budget_of(pod, stored)? else { return Ok(EvictionPermit::Unconditional) };
        let target = Target::new(&POD_DISRUPTION_BUDGET, pod.namespace.as_deref(), &budget.object.meta().name);
        let decide: &Decide<'_> = &|current| {
            let step = decrement_budget(&current.object.to_value(), &value, &pod.name, self.environment.now());
            Box::pin(std::future::ready(step))
        };
        let budget = self.updater.guaranteed_update(cx, &target, dry_run, decide).await?.stored.object.to_value();
        // Repeat the check of `take` on the resulting budget, to learn whether the eviction was free or consumed a
        // disruption.
        Ok(if can_evict_unhealthy(&budget, &value) {
            EvictionPermit::IfUnchanged
        } else {
            EvictionPermit::Unconditional
        })
    }

    fn budget_of(&self, pod: &Target, stored: &Stored) -> Result<Option<Stored>, Status> {
        let labels = &stored.object.meta().labels;
        let namespace_budgets = self.cache.list(&POD_DISRUPTION_BUDGET, pod.namespace.as_deref());
        let mut matching = namespace_budgets.into_iter().filter(|budget| selects(&budget.to_value(), labels));
        match (matching.next(), matching.next()) {
            (_, Some(_)) => Err(Status::new(
                Reason::InternalError,
                "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.",
            )),
            (budget, None) => Ok(budget),
        }
    }
}

fn selects(budget: &Value, labels: &StringMap) -> bool {
    let selector = budget.pointer("/spec/selector").unwrap_or(&Value::Null);
    LabelSelector::from_json(selector).is_ok_and(|selector| selector.matches(labels))
}

/// Whether the pod is pending, terminal or terminating, so that evicting it causes no disruption.
fn ignores_budget(pod: &Value) -> bool {
    let phase = Phase::of_value(pod);
    value::text(pod, "/metadata/deletionTimestamp").is_some() || phase == Phase::Pending || phase.is_final()
}

/// Whether the pod is not ready and the budget allows evicting such pods for free.
fn can_evict_unhealthy(budget: &Value, pod: &Value) -> bool {
    if readiness::is_ready(pod) {
        return false;
    }
    let count = |field: &str| value::number(budget, &format!("/status/{field}")).unwrap_or(0);
    let healthy = count("currentHealthy") >= count("desiredHealthy") && count("desiredHealthy") > 0;
    healthy || value::text(budget, "/spec/unhealthyPodEvictionPolicy") == Some("AlwaysAllow")
}

/// Returns the budget with one disruption consumed.
fn decrement_budget(budget: &Value, pod: &Value, name: &str, now: Timestamp) -> Result<UpdateAction, Status> {
    if can_evict_unhealthy(budget, pod) {
        return Ok(UpdateAction::Keep);
    }
    let count = |pointer: &str| value::number(budget, pointer).unwrap_or(0);
    let budget_name = value::text(budget, "/metadata/name").unwrap_or_default();
    if count("/status/observedGeneration") < count("/metadata/generation") {
        let reason = format!("The disruption budget {budget_name} is still being processed by the server.");
        return Err(violation(budget_name, reason).retry_after(RETRY_SECONDS));
    }
    if value::entries(budget, "/status/disruptedPods").count() > MAX_DISRUPTED_PODS {
        let reason = "DisruptedPods map too big - too many evictions not confirmed by PDB controller";
        return Err(Status::forbidden(&POD_DISRUPTION_BUDGET, budget_name, reason));
    }
    let remaining = count("/status/disruptionsAllowed") - 1;
    if remaining < 0 {
        let (needed, healthy) = (count("/status/desiredHealthy"), count("/status/currentHealthy"));
        let reason =
            format!("The disruption budget {budget_name} needs {needed} healthy pods and has {healthy} currently");
        return Err(violation(budget_name, reason));
    }
    let mut budget = budget.clone();
    let now = rfc3339(now);
    budget["status"]["disruptionsAllowed"] = json!(remaining);
    budget["status"]["disruptedPods"][name] = json!(now);
    if remaining == 0 {
        let insufficient =
            Condition { condition_type: "DisruptionAllowed", status: "False", reason: "InsufficientPods", message: "" };
        conditions::set(&mut budget, insufficient, &now);
    }
    Object::from_value(budget).map(UpdateAction::Put)
}

fn violation(budget: &str, reason: String) -> Status {
    let cause = Cause { reason: "DisruptionBudget".to_owned(), message: reason, field: String::new() };
    let details = Details { name: budget.to_owned(), causes: vec![cause], ..Details::default() };
    let message = "Cannot evict pod as it would violate the pod's disruption budget.";
    Status::new(Reason::TooManyRequests, message).with_details(details)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn budget(allowed: i64, policy: &str) -> Value {
        json!({
            "kind": "PodDisruptionBudget", "metadata": {"name": "b", "generation": 1},
            "spec": {"unhealthyPodEvictionPolicy": policy},
            "status": {"observedGeneration": 1, "disruptionsAllowed": allowed, "desiredHealthy": 2, "currentHealthy": 1},
        })
    }

    fn pod(ready: &str) -> Value {
        json!({"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": ready}]}})
    }

    fn check(budget: &Value, pod: &Value) -> Result<UpdateAction, Status> {
        decrement_budget(budget, pod, "p", "2030-01-01T00:00:00Z".parse().unwrap())
    }

    #[test]
    fn eviction_decrements_the_budget_and_records_the_pod() {
        let Ok(UpdateAction::Put(object)) = check(&budget(1, ""), &pod("True")) else {
            panic!("the eviction must be allowed")
        };
        let status = &object.to_value()["status"];
        assert_eq!(status["disruptionsAllowed"], 0);
        assert_eq!(status["disruptedPods"]["p"], "2030-01-01T00:00:00Z");
        assert_eq!(status["conditions"][0]["reason"], "InsufficientPods");
        assert_eq!(status["conditions"][0]["observedGeneration"], 1);
    }

    #[test]
    fn exhausted_budget_returns_429() {
        let status = check(&budget(0, ""), &pod("True")).unwrap_err();
        let cause = &status.details.as_ref().unwrap().causes[0];
        assert_eq!((status.code, cause.reason.as_str()), (429, "DisruptionBudget"));
        assert_eq!(cause.message, "The disruption budget b needs 2 healthy pods and has 1 currently");
    }

    #[test]
    fn unprocessed_budget_allows_no_eviction() {
        let mut new = budget(1, "");
        new["metadata"]["generation"] = json!(2);
        let status = check(&new, &pod("True")).unwrap_err();
        assert_eq!((status.code, status.details.unwrap().retry_after_seconds), (429, RETRY_SECONDS));
    }

    #[test]
    fn unready_pod_is_evicted_if_the_policy_allows_it() {
        assert!(check(&budget(0, "IfHealthyBudget"), &pod("False")).is_err());
        assert_eq!(check(&budget(0, "AlwaysAllow"), &pod("False")).unwrap(), UpdateAction::Keep);
        assert!(ignores_budget(&json!({"status": {"phase": "Succeeded"}})));
        assert!(!ignores_budget(&pod("True")));
    }
}
