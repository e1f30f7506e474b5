//! Computes the desired replica count by comparing the usage of the target's pods with the metric target.
//!
//! Pods that have just started use more CPU than they will later, and some pods have no metrics. Both are excluded at
//! first. If the remaining pods call for scaling, the excluded pods are counted conservatively: as idle for a scale-up,
//! and (those without metrics) as busy for a scale-down. This avoids scaling on incomplete data.

use std::time::Duration;

use jiff::SignedDuration;
use k8s_openapi::api::autoscaling::v2::{MetricSpec, MetricTarget};
use k8s_openapi::api::core::v1::ResourceRequirements;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity as ApiQuantity;
use serde::Deserialize;
use serde_json::{Value, json};
use xebec_model::Quantity;

use super::status::StatusReport;
use super::target::ScaleTarget;
use super::{Autoscaler, behavior, metrics_apis};
use crate::state::{Entry, MetricValue, Phase};
use crate::time::ClockReading;

const CPU: &str = "cpu";
const MEMORY: &str = "memory";
/// How long after a pod's creation its CPU usage may be due to startup.
const CPU_INITIALIZATION_PERIOD: Duration = Duration::from_secs(5 * 60);
/// How long a new pod may take to first report its readiness.
const INITIAL_READINESS_DELAY: SignedDuration = SignedDuration::from_secs(30);
/// The maximum age of a measurement.
const METRIC_WINDOW: Duration = Duration::from_secs(30);

/// A proposed replica count.
pub(super) struct Proposal {
    pub(super) replicas: i64,
    /// A description of the metric that produced it.
    pub(super) metric: String,
}

/// Why a metric could not be evaluated.
pub(super) struct MetricFailure {
    pub(super) reason: &'static str,
    pub(super) message: String,
}

/// Returns the highest proposal of all metrics. If any metric fails, the others can scale up but not down.
pub(super) fn propose(
    autoscaler: &Autoscaler<'_>,
    target: &ScaleTarget<'_>,
    report: &mut StatusReport<'_>,
) -> Option<Proposal> {
    let metrics = autoscaler.spec.metrics.as_deref().unwrap_or_default();
    let (mut best, mut failures, mut current): (Option<Proposal>, Vec<MetricFailure>, Vec<Value>) = Default::default();
    for metric in metrics {
        match measure(autoscaler, target, metric) {
            Ok((proposal, status)) => {
                current.push(status);
                let is_higher = best.as_ref().is_none_or(|best| proposal.replicas > best.replicas);
                best = if is_higher { Some(proposal) } else { best };
            }
            Err(failure) => {
                current.push(json!({"type": metric.type_}));
                failures.push(failure);
            }
        }
    }
    report.metrics(current);
    let count = failures.len();
    let first = failures.first().map(|failure| (failure.reason, failure.message.clone()));
    failures.into_iter().for_each(|failure| report.warn(failure.reason, failure.message));
    let best = best.filter(|best| count == 0 || best.replicas >= target.replicas);
    if let (None, Some((reason, message))) = (&best, first) {
        let text = format!("the HPA was unable to compute the replica count: {message}");
        report.condition("ScalingActive", false, reason, &text);
        let text = format!("invalid metrics ({count} invalid out of {}), first error is: {message}", metrics.len());
        report.warn("FailedComputeMetricsReplicas", text);
    }
    let best = best?;
    let message = format!("the HPA was able to successfully calculate a replica count from {}", best.metric);
    report.condition("ScalingActive", true, "ValidMetricFound", &message);
    Some(best)
}

/// Returns the proposal of one metric and its entry for the status.
fn measure(
    autoscaler: &Autoscaler<'_>,
    target: &ScaleTarget<'_>,
    metric: &MetricSpec,
) -> Result<(Proposal, Value), MetricFailure> {
    let load_for =
        |resource, container, goal| PodMetric { autoscaler, target, resource, container, goal, custom_values: None };
    if let Some(source) = &metric.resource {
        let (proposal, current) =
            load_for(&source.name, None, &source.target).propose().map_err(|error| MetricFailure {
                reason: "FailedGetResourceMetric",
                message: format!("failed to get {} {}: {error}", source.name, target_type_name(&source.target)),
            })?;
        return Ok((proposal, json!({"type": metric.type_, "resource": {"name": source.name, "current": current}})));
    }
    if let Some(source) = &metric.container_resource {
        let load = load_for(&source.name, Some(&source.container), &source.target);
        let (proposal, current) = load.propose().map_err(|error| MetricFailure {
            reason: "FailedGetContainerResourceMetric",
            message: format!("failed to get {} {}: {error}", source.name, target_type_name(&source.target)),
        })?;
        let status = json!({"name": source.name, "container": source.container, "current": current});
        return Ok((proposal, json!({"type": metric.type_, "containerResource": status})));
    }
    metrics_apis::measure(autoscaler, target, metric)
}

fn target_type_name(target: &MetricTarget) -> &'static str {
    if target.average_value.is_some() { "usage" } else { "utilization" }
}

/// A resource metric or a custom per-pod metric, with its target.
pub(super) struct PodMetric<'a> {
    pub(super) autoscaler: &'a Autoscaler<'a>,
    pub(super) target: &'a ScaleTarget<'a>,
    pub(super) resource: &'a str,
    pub(super) container: Option<&'a String>,
    pub(super) goal: &'a MetricTarget,
    /// Per-pod values from the custom metrics API. `None` for a resource metric, which nodes measure.
    pub(super) custom_values: Option<&'a [MetricValue]>,
}

/// Sums over pods, in hundredths of the metric's unit.
#[derive(Clone, Copy, Default)]
struct UsageSum {
    pods: i128,
    used: i128,
    /// The target usage.
    goal: i128,
    /// The usage to assume if the pods are busy.
    busy: i128,
    requested: i128,
}

impl UsageSum {
    fn add(&mut self, other: UsageSum) {
        self.pods += other.pods;
        self.used += other.used;
        self.goal += other.goal;
        self.busy += other.busy;
        self.requested += other.requested;
    }

    /// Returns the number of pods that brings each to the target usage.
    fn replicas(&self) -> i64 {
        i64::try_from((self.used * self.pods + self.goal - 1) / self.goal).unwrap_or(i64::MAX)
    }
}

/// Pods grouped by what is known about their usage.
#[derive(Default)]
struct PodGroups {
    measured: UsageSum,
    starting: UsageSum,
    unmeasured: UsageSum,
}

impl PodMetric<'_> {
    pub(super) fn propose(&self) -> Result<(Proposal, Value), String> {
        let pods = self.pods()?;
        let UsageSum { pods: count, used, goal, requested, .. } = pods.measured;
        if count == 0 {
            return Err("did not receive metrics for targeted pods (pods might be unready)".to_owned());
        }
        if goal == 0 {
            return Err("the pods have no request for this resource".to_owned());
        }
        let mut current = json!({"averageValue": self.format_quantity(used / 100 / count)});
        if self.goal.average_value.is_none() {
            current["averageUtilization"] = json!(i64::try_from(used / requested.max(1)).unwrap_or(i64::MAX));
        }
        let metric = match (self.goal.average_value.is_some(), self.container.is_some()) {
            (true, _) => format!("{} resource", self.resource),
            (false, false) => format!("{} resource utilization (percentage of request)", self.resource),
            (false, true) => format!("{} container resource utilization (percentage of request)", self.resource),
        };
        Ok((Proposal { replicas: self.replicas(&pods), metric }, current))
    }

    /// Returns the desired replicas. Keeps the current count if the excluded pods could reverse the scaling direction.
    fn replicas(&self, pods: &PodGroups) -> i64 {
        let current = self.target.replicas;
        let measured = pods.measured;
        let is_scale_up = measured.used > measured.goal;
        let mut all_pods = measured;
        if measured.used != measured.goal {
            all_pods.add(UsageSum { used: if is_scale_up { 0 } else { pods.unmeasured.busy }, ..pods.unmeasured });
        }
        if is_scale_up {
            all_pods.add(UsageSum { used: 0, ..pods.starting });
        }
        let direction_reversed =
            if is_scale_up { all_pods.used < all_pods.goal } else { all_pods.used > all_pods.goal };
        if direction_reversed || behavior::is_within_tolerance(&self.autoscaler.spec, all_pods.used, all_pods.goal) {
            return current;
        }
        let replicas = all_pods.replicas();
        if all_pods.pods == measured.pods || (replicas > current) == is_scale_up { replicas } else { current }
    }

    fn pods(&self) -> Result<PodGroups, String> {
        let entries = self.target.pods(self.autoscaler.state);
        if entries.is_empty() {
            return Err("no pods returned by selector while calculating replica count".to_owned());
        }
        let mut pods = PodGroups::default();
        for pod in entries {
            let used = self.used(pod);
            let sum = self.sum(pod, used.unwrap_or(0))?;
            let is_pending = pod.facts.pod().is_none_or(|info| info.phase == Phase::Pending);
            match used {
                _ if is_pending => pods.starting.add(sum),
                None => pods.unmeasured.add(sum),
                Some(_) if self.is_cpu() && is_starting(pod, self.autoscaler.now) => pods.starting.add(sum),
                Some(_) => pods.measured.add(sum),
            }
        }
        Ok(pods)
    }

    fn is_cpu(&self) -> bool {
        self.custom_values.is_none() && self.resource == CPU
    }

    /// Returns the measured usage of a pod, or of the selected container.
    fn used(&self, pod: &Entry) -> Option<i128> {
        if let Some(custom_values) = self.custom_values {
            return custom_values
                .iter()
                .find(|value| value.object == *pod.reference.name)
                .map(|value| value.milli.into());
        }
        let usage = self.autoscaler.state.usage(&pod.reference)?;
        let (cpu, memory) = match self.container {
            None => (usage.cpu_nanocores, usage.memory_bytes),
            Some(name) => {
                let container = usage.containers.iter().find(|container| container.name == *name)?;
                (container.cpu_nanocores, container.memory_bytes)
            }
        };
        match self.resource {
            CPU => Some(cpu.into()),
            MEMORY => Some(memory.into()),
            _ => None,
        }
    }

    fn sum(&self, pod: &Entry, used: i128) -> Result<UsageSum, String> {
        let sum = UsageSum { pods: 1, used: used * 100, ..UsageSum::default() };
        if let Some(average) = &self.goal.average_value {
            let goal = self.amount(average).unwrap_or(0) * 100;
            return Ok(UsageSum { goal, busy: goal, ..sum });
        }
        let requested = self.requested(pod)?;
        let percent = i128::from(self.goal.average_utilization.unwrap_or(100));
        Ok(UsageSum { goal: requested * percent, busy: requested * percent.max(100), requested, ..sum })
    }

    /// Returns the pod-level request, or else the sum of the requests of the relevant containers.
    fn requested(&self, pod: &Entry) -> Result<i128, String> {
        let Ok(Pod { spec }) = pod.object.decode::<Pod>() else { return Ok(0) };
        let pod_level = spec.resources.as_ref().and_then(|resources| resources.requests.as_ref()?.get(self.resource));
        if let Some(amount) = pod_level.filter(|_| self.container.is_none()).and_then(|item| self.amount(item)) {
            return Ok(amount);
        }
        let sidecars =
            spec.init_containers.iter().flatten().filter(|item| item.restart_policy.as_deref() == Some("Always"));
        let containers = spec.containers.iter().chain(sidecars);
        let mut counted = containers.filter(|item| self.container.is_none_or(|name| *name == item.name));
        counted.try_fold(0, |sum, container| {
            let requests = container.resources.as_ref().and_then(|resources| resources.requests.as_ref());
            let amount = requests.and_then(|requests| requests.get(self.resource)).and_then(|item| self.amount(item));
            let (resource, name) = (self.resource, &pod.reference.name);
            let missing = || format!("missing request for {resource} in container {} of Pod {name}", container.name);
            amount.map(|amount| sum + amount).ok_or_else(missing)
        })
    }

    /// Converts a quantity to nanocores for CPU, bytes for memory, or thousandths for a custom metric.
    fn amount(&self, quantity: &ApiQuantity) -> Option<i128> {
        let quantity = Quantity::parse(&quantity.0).ok()?;
        Some(match (self.custom_values, self.resource) {
            (Some(_), _) => quantity.milli_value().into(),
            (None, CPU) => i128::from(quantity.milli_value()) * 1_000_000,
            (None, _) => quantity.value().into(),
        })
    }

    fn format_quantity(&self, amount: i128) -> String {
        let amount = i64::try_from(amount).unwrap_or(i64::MAX);
        let quantity = match (self.custom_values, self.resource) {
            (Some(_), _) => Quantity::milli(amount),
            (None, CPU) => Quantity::milli(amount / 1_000_000),
            (None, _) => Quantity::whole(amount),
        };
        quantity.to_string()
    }
}

/// The parts of a pod that hold its resource requests.
#[derive(Deserialize)]
struct Pod {
    spec: PodSpec,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct PodSpec {
    resources: Option<ResourceRequirements>,
    init_containers: Option<Vec<Container>>,
    containers: Vec<Container>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Container {
    name: String,
    restart_policy: Option<String>,
    resources: Option<ResourceRequirements>,
}

/// Whether a pod's measured usage may be due to startup: it has never been ready, or was measured before it became
/// ready.
fn is_starting(pod: &Entry, now: ClockReading) -> bool {
    let Some(info) = pod.facts.pod() else { return true };
    let (Some(created), Some(since)) = (pod.created(), info.ready_since) else { return true };
    if now.until(created, CPU_INITIALIZATION_PERIOD).is_some() {
        return !info.ready || now.until(since, METRIC_WINDOW).is_some();
    }
    !info.ready && since.duration_since(created) < INITIAL_READINESS_DELAY
}
