//! Custom and external metrics: of pods, of other objects, and of systems outside the cluster, such as a queue.
//!
//! They are served by the `custom.metrics.k8s.io` and `external.metrics.k8s.io` APIs. The leader queries them
//! periodically and caches the results in the cluster state, so no decision waits for a metrics server.

use k8s_openapi::api::autoscaling::v2::{
    CrossVersionObjectReference, ExternalMetricSource, MetricIdentifier, MetricSpec, MetricTarget, ObjectMetricSource,
    PodsMetricSource,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity as ApiQuantity;
use serde_json::{Value, json};
use xebec_model::{LabelSelector, Quantity};

use super::load::{MetricFailure, PodMetric, Proposal};
use super::target::ScaleTarget;
use super::{Autoscaler, behavior};
use crate::state::{ClusterState, MetricQuery, MetricValue};

const CUSTOM: &str = "custom.metrics.k8s.io";
const EXTERNAL: &str = "external.metrics.k8s.io";

#[derive(Clone, Copy)]
enum MetricSource<'a> {
    Pods(&'a PodsMetricSource),
    Object(&'a ObjectMetricSource),
    External(&'a ExternalMetricSource),
}

/// Returns the queries needed to evaluate an autoscaler's metrics, other than the resource metrics that nodes measure.
pub(super) fn queries(autoscaler: &Autoscaler<'_>) -> Vec<MetricQuery> {
    let sources: Vec<MetricSource<'_>> =
        autoscaler.spec.metrics.iter().flatten().filter_map(MetricSource::of).collect();
    let target = if sources.is_empty() { None } else { ScaleTarget::find(autoscaler).ok() };
    let Some(target) = target else { return Vec::new() };
    sources.into_iter().filter_map(|source| source.query(autoscaler.state, &target).ok()).collect()
}

/// Returns the proposal of a custom or external metric and its entry for the status.
pub(super) fn measure(
    autoscaler: &Autoscaler<'_>,
    target: &ScaleTarget<'_>,
    metric: &MetricSpec,
) -> Result<(Proposal, Value), MetricFailure> {
    let Some(source) = MetricSource::of(metric) else {
        return Err(MetricFailure {
            reason: "InvalidMetricSourceType",
            message: format!("unknown metric {:?}", metric.type_),
        });
    };
    let ((identifier, goal), (kind, reason)) = (source.identifier_and_target(), source.field_and_reason());
    let evaluated = source.values(autoscaler.state, target).and_then(|values| match source {
        MetricSource::Pods(_) => {
            let load = PodMetric {
                autoscaler,
                target,
                resource: &identifier.name,
                container: None,
                goal,
                custom_values: Some(values),
            };
            load.propose().map(|(proposal, current)| (proposal.replicas, current))
        }
        MetricSource::Object(_) | MetricSource::External(_) => replicas_for_value(autoscaler, target, goal, values),
    });
    let name = format!("{kind} metric {}", identifier.name);
    let (replicas, current) =
        evaluated.map_err(|error| MetricFailure { reason, message: format!("unable to get {name}: {error}") })?;
    let mut status = json!({"metric": identifier, "current": current});
    if let MetricSource::Object(source) = source {
        status["describedObject"] = json!(source.described_object);
    }
    Ok((Proposal { replicas, metric: name }, json!({"type": metric.type_, kind: status})))
}

impl<'a> MetricSource<'a> {
    /// Returns `None` for a resource metric.
    fn of(metric: &'a MetricSpec) -> Option<Self> {
        let (pods, object) = (metric.pods.as_ref().map(Self::Pods), metric.object.as_ref().map(Self::Object));
        pods.or(object).or_else(|| metric.external.as_ref().map(Self::External))
    }

    /// Returns the metric's identifier and target.
    fn identifier_and_target(self) -> (&'a MetricIdentifier, &'a MetricTarget) {
        match self {
            Self::Pods(source) => (&source.metric, &source.target),
            Self::Object(source) => (&source.metric, &source.target),
            Self::External(source) => (&source.metric, &source.target),
        }
    }

    /// Returns the metric's field name in the status, and the event reason for a failed query.
    fn field_and_reason(self) -> (&'static str, &'static str) {
        match self {
            Self::Pods(_) => ("pods", "FailedGetPodsMetric"),
            Self::Object(_) => ("object", "FailedGetObjectMetric"),
            Self::External(_) => ("external", "FailedGetExternalMetric"),
        }
    }

    fn values<'w>(self, state: &'w ClusterState, target: &ScaleTarget<'_>) -> Result<&'w [MetricValue], String> {
        match state.metric(&self.query(state, target)?) {
            Some(Ok(values)) if values.is_empty() => Err("no metrics returned".to_owned()),
            Some(Ok(values)) => Ok(values),
            Some(Err(error)) => Err(error.clone()),
            None => Err("the metric has not been queried yet".to_owned()),
        }
    }

    fn query(self, state: &ClusterState, target: &ScaleTarget<'_>) -> Result<MetricQuery, String> {
        let (identifier, _) = self.identifier_and_target();
        let series = identifier.selector.as_ref().map(LabelSelector::from_typed).transpose();
        let series = series.map_err(|error| error.to_string())?.unwrap_or_default().to_string();
        let (group, segments, selectors) = match self {
            Self::Pods(_) => {
                let pods = ("labelSelector", target.selector.to_string());
                (CUSTOM, vec!["pods".to_owned(), "*".to_owned()], vec![pods, ("metricLabelSelector", series)])
            }
            Self::Object(source) => {
                (CUSTOM, object_path(state, &source.described_object)?, vec![("metricLabelSelector", series)])
            }
            Self::External(_) => (EXTERNAL, Vec::new(), vec![("labelSelector", series)]),
        };
        let namespace = ["namespaces".to_owned(), target.entry.reference.namespace.to_string()];
        let path = namespace.into_iter().chain(segments).chain([identifier.name.clone()]).collect();
        let selectors = selectors.into_iter().filter(|(_, selector)| !selector.is_empty()).collect();
        Ok(MetricQuery { group, path, selectors })
    }
}

/// Returns the path segments, below the namespace, of the metrics of an object or of the namespace itself.
fn object_path(state: &ClusterState, object: &CrossVersionObjectReference) -> Result<Vec<String>, String> {
    let version = object.api_version.as_deref().unwrap_or("v1");
    let kind = state.catalogue().find_api_version(version, &object.kind);
    let kind = kind.ok_or_else(|| format!("no matches for kind {:?} in version {version:?}", object.kind))?;
    Ok(match kind.resource().as_str() {
        "namespaces" => vec!["metrics".to_owned()],
        resource => vec![resource.to_owned(), object.name.clone()],
    })
}

/// Returns the replica count that brings a value to its target (total or per replica), and the current value.
fn replicas_for_value(
    autoscaler: &Autoscaler<'_>,
    target: &ScaleTarget<'_>,
    goal: &MetricTarget,
    values: &[MetricValue],
) -> Result<(i64, Value), String> {
    let value: i128 = values.iter().map(|value| i128::from(value.milli)).sum();
    let replicas = i128::from(target.replicas);
    let (total_target, pod_count, current) = match (amount(goal.average_value.as_ref()), amount(goal.value.as_ref())) {
        (Some(per_replica), _) => {
            (per_replica * replicas, replicas, json!({"averageValue": format_milli(value / replicas.max(1))}))
        }
        (None, Some(total_target)) => {
            (total_target, target.ready(autoscaler.state), json!({"value": format_milli(value)}))
        }
        (None, None) => return Err("the target value must be greater than zero".to_owned()),
    };
    // With no ready pods, changing the replica count would have no effect.
    if pod_count == 0 || behavior::is_within_tolerance(&autoscaler.spec, value, total_target) {
        return Ok((target.replicas, current));
    }
    let desired = (value * pod_count + total_target - 1) / total_target;
    Ok((i64::try_from(desired.max(0)).unwrap_or(i64::MAX), current))
}

/// Converts a quantity to thousandths. Returns `None` unless it is positive.
fn amount(quantity: Option<&ApiQuantity>) -> Option<i128> {
    let quantity = Quantity::parse(&quantity?.0).ok()?;
    Some(i128::from(quantity.milli_value())).filter(|milli| *milli > 0)
}

fn format_milli(milli: i128) -> String {
    Quantity::milli(i64::try_from(milli).unwrap_or(i64::MAX)).to_string()
}
