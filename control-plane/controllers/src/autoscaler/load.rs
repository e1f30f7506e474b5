//! What the pods of a target use, held against what they should, and how many pods would do.
//!
//! Pods that have just started use more CPU than they will, and some were not measured. They are left out at first. If the others say
//! that there should be more or fewer, they count as what speaks against it: as idle, or as busy. So nobody acts on half the picture.

use std::time::Duration;

use jiff::SignedDuration;
use k8s_openapi::api::autoscaling::v2::{MetricSpec, MetricTarget};
use k8s_openapi::api::core::v1::ResourceRequirements;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity as ApiQuantity;
use serde::Deserialize;
use serde_json::{Value, json};
use xebec_api::Quantity;

use super::status::Report;
use super::target::Target;
use super::{Autoscaler, metrics_apis, rate};
use crate::time::Moment;
use crate::world::{Entry, MetricValue, Phase};

const CPU: &str = "cpu";
const MEMORY: &str = "memory";
/// How long after its creation what a pod uses may be due to its start.
const STARTING: Duration = Duration::from_secs(5 * 60);
/// How long a pod may take at first until it says whether it is ready.
const FIRST_WORD: SignedDuration = SignedDuration::from_secs(30);
/// How old a measurement may be.
const MEASURED: Duration = Duration::from_secs(30);

/// How many replicas would do.
pub(super) struct Proposal {
    pub(super) replicas: i64,
    /// By what.
    pub(super) metric: String,
}

/// Why a metric says nothing.
pub(super) struct MetricFailure {
    pub(super) reason: &'static str,
    pub(super) message: String,
}

/// The greatest of what the metrics propose. Where one says nothing, the others may ask for more replicas but not for fewer.
pub(super) fn propose(autoscaler: &Autoscaler<'_>, target: &Target<'_>, report: &mut Report<'_>) -> Option<Proposal> {
    let metrics = autoscaler.spec.metrics.as_deref().unwrap_or_default();
    let (mut best, mut failures, mut current): (Option<Proposal>, Vec<MetricFailure>, Vec<Value>) = Default::default();
    for metric in metrics {
        match measure(autoscaler, target, metric) {
            Ok((proposal, status)) => {
                current.push(status);
                let is_more = best.as_ref().is_none_or(|best| proposal.replicas > best.replicas);
                best = if is_more { Some(proposal) } else { best };
            }
            Err(unable) => {
                current.push(json!({"type": metric.type_}));
                failures.push(unable);
            }
        }
    }
    report.metrics(current);
    let count = failures.len();
    let first = failures.first().map(|unable| (unable.reason, unable.message.clone()));
    failures.into_iter().for_each(|unable| report.warn(unable.reason, unable.message));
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

/// What one metric proposes, and what the status tells of it.
fn measure(
    autoscaler: &Autoscaler<'_>,
    target: &Target<'_>,
    metric: &MetricSpec,
) -> Result<(Proposal, Value), MetricFailure> {
    let of = |resource, container, goal| Load { autoscaler, target, resource, container, goal, told: None };
    if let Some(source) = &metric.resource {
        let (proposal, current) = of(&source.name, None, &source.target).propose().map_err(|why| MetricFailure {
            reason: "FailedGetResourceMetric",
            message: format!("failed to get {} {}: {why}", source.name, word(&source.target)),
        })?;
        return Ok((proposal, json!({"type": metric.type_, "resource": {"name": source.name, "current": current}})));
    }
    if let Some(source) = &metric.container_resource {
        let load = of(&source.name, Some(&source.container), &source.target);
        let (proposal, current) = load.propose().map_err(|why| MetricFailure {
            reason: "FailedGetContainerResourceMetric",
            message: format!("failed to get {} {}: {why}", source.name, word(&source.target)),
        })?;
        let status = json!({"name": source.name, "container": source.container, "current": current});
        return Ok((proposal, json!({"type": metric.type_, "containerResource": status})));
    }
    metrics_apis::measure(autoscaler, target, metric)
}

fn word(target: &MetricTarget) -> &'static str {
    if target.average_value.is_some() { "usage" } else { "utilization" }
}

/// One resource of the pods, or another metric, and how much of it they should have.
pub(super) struct Load<'a> {
    pub(super) autoscaler: &'a Autoscaler<'a>,
    pub(super) target: &'a Target<'a>,
    pub(super) resource: &'a str,
    pub(super) container: Option<&'a String>,
    pub(super) goal: &'a MetricTarget,
    /// What a server tells of each pod; `None`: it is a resource, which nodes measure.
    pub(super) told: Option<&'a [MetricValue]>,
}

/// Sums over pods, in hundredths of what they are measured in.
#[derive(Clone, Copy, Default)]
struct Sum {
    pods: i128,
    used: i128,
    /// What they should use.
    goal: i128,
    /// What they use if they are busy.
    busy: i128,
    requested: i128,
}

impl Sum {
    fn add(&mut self, other: Sum) {
        self.pods += other.pods;
        self.used += other.used;
        self.goal += other.goal;
        self.busy += other.busy;
        self.requested += other.requested;
    }

    /// As many pods as bring each to its goal.
    fn replicas(&self) -> i64 {
        i64::try_from((self.used * self.pods + self.goal - 1) / self.goal).unwrap_or(i64::MAX)
    }
}

/// Pods by what is known of their load.
#[derive(Default)]
struct Pods {
    measured: Sum,
    starting: Sum,
    unmeasured: Sum,
}

impl Load<'_> {
    pub(super) fn propose(&self) -> Result<(Proposal, Value), String> {
        let pods = self.pods()?;
        let Sum { pods: count, used, goal, requested, .. } = pods.measured;
        if count == 0 {
            return Err("did not receive metrics for targeted pods (pods might be unready)".to_owned());
        }
        if goal == 0 {
            return Err("the pods request nothing of it".to_owned());
        }
        let mut current = json!({"averageValue": self.written(used / 100 / count)});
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

    /// How many would do. Where those that were left out could turn the answer round, things stay as they are.
    fn replicas(&self, pods: &Pods) -> i64 {
        let current = self.target.replicas;
        let first = pods.measured;
        let is_more = first.used > first.goal;
        let mut all = first;
        if first.used != first.goal {
            all.add(Sum { used: if is_more { 0 } else { pods.unmeasured.busy }, ..pods.unmeasured });
        }
        if is_more {
            all.add(Sum { used: 0, ..pods.starting });
        }
        let has_turned = if is_more { all.used < all.goal } else { all.used > all.goal };
        if has_turned || rate::is_tolerable(&self.autoscaler.spec, all.used, all.goal) {
            return current;
        }
        let replicas = all.replicas();
        if all.pods == first.pods || (replicas > current) == is_more { replicas } else { current }
    }

    fn pods(&self) -> Result<Pods, String> {
        let entries = self.target.pods(self.autoscaler.world);
        if entries.is_empty() {
            return Err("no pods returned by selector while calculating replica count".to_owned());
        }
        let mut pods = Pods::default();
        for pod in entries {
            let used = self.used(pod);
            let sum = self.sum(pod, used.unwrap_or(0))?;
            let is_pending = pod.facts.pod().is_none_or(|facts| facts.phase == Phase::Pending);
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
        self.told.is_none() && self.resource == CPU
    }

    /// What a pod, or a container of it, was measured to use.
    fn used(&self, pod: &Entry) -> Option<i128> {
        if let Some(told) = self.told {
            return told.iter().find(|value| value.object == *pod.reference.name).map(|value| value.milli.into());
        }
        let usage = self.autoscaler.world.usage(&pod.reference)?;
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

    fn sum(&self, pod: &Entry, used: i128) -> Result<Sum, String> {
        let sum = Sum { pods: 1, used: used * 100, ..Sum::default() };
        if let Some(average) = &self.goal.average_value {
            let goal = self.amount(average).unwrap_or(0) * 100;
            return Ok(Sum { goal, busy: goal, ..sum });
        }
        let requested = self.requested(pod)?;
        let percent = i128::from(self.goal.average_utilization.unwrap_or(100));
        Ok(Sum { goal: requested * percent, busy: requested * percent.max(100), requested, ..sum })
    }

    /// What the pod requests as a whole, or else the containers that count together.
    fn requested(&self, pod: &Entry) -> Result<i128, String> {
        let Ok(Pod { spec }) = pod.object.decode::<Pod>() else { return Ok(0) };
        let whole = spec.resources.as_ref().and_then(|resources| resources.requests.as_ref()?.get(self.resource));
        if let Some(amount) = whole.filter(|_| self.container.is_none()).and_then(|one| self.amount(one)) {
            return Ok(amount);
        }
        let sidecars =
            spec.init_containers.iter().flatten().filter(|one| one.restart_policy.as_deref() == Some("Always"));
        let containers = spec.containers.iter().chain(sidecars);
        let mut counted = containers.filter(|one| self.container.is_none_or(|name| *name == one.name));
        counted.try_fold(0, |sum, container| {
            let requests = container.resources.as_ref().and_then(|resources| resources.requests.as_ref());
            let amount = requests.and_then(|requests| requests.get(self.resource)).and_then(|one| self.amount(one));
            let (resource, name) = (self.resource, &pod.reference.name);
            let missing = || format!("missing request for {resource} in container {} of Pod {name}", container.name);
            amount.map(|amount| sum + amount).ok_or_else(missing)
        })
    }

    /// Nanocores, or bytes; of another metric thousandths.
    fn amount(&self, quantity: &ApiQuantity) -> Option<i128> {
        let quantity = Quantity::parse(&quantity.0).ok()?;
        Some(match (self.told, self.resource) {
            (Some(_), _) => quantity.milli_value().into(),
            (None, CPU) => i128::from(quantity.milli_value()) * 1_000_000,
            (None, _) => quantity.value().into(),
        })
    }

    fn written(&self, amount: i128) -> String {
        let amount = i64::try_from(amount).unwrap_or(i64::MAX);
        let quantity = match (self.told, self.resource) {
            (Some(_), _) => Quantity::milli(amount),
            (None, CPU) => Quantity::milli(amount / 1_000_000),
            (None, _) => Quantity::whole(amount),
        };
        quantity.to_string()
    }
}

/// A pod, as far as its requests.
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

/// Whether what a pod was measured to use may be due to its start: it has never been ready, or was measured before it was.
fn is_starting(pod: &Entry, now: Moment) -> bool {
    let Some(facts) = pod.facts.pod() else { return true };
    let (Some(created), Some(since)) = (pod.created(), facts.ready_since) else { return true };
    if now.until(created, STARTING).is_some() {
        return !facts.ready || now.until(since, MEASURED).is_some();
    }
    !facts.ready && since.duration_since(created) < FIRST_WORD
}
