//! Computes a PodDisruptionBudget's expected pod count and how many of those pods must be healthy.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde::Deserialize;
use xebec_model::Subresource;
use xebec_model::value::number;

use crate::int_or_percent::{Rounding, scaled_value};
use crate::resource::Resource;
use crate::state::{ClusterState, Entry};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct BudgetSpec {
    min_available: Option<IntOrString>,
    max_unavailable: Option<IntOrString>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BudgetRequirement {
    /// The status field `expectedPods`.
    pub(super) expected: i64,
    /// The status field `desiredHealthy`.
    pub(super) healthy: i64,
}

/// An integer `minAvailable` is compared with the existing pods. All other forms use the owners' desired replicas, so
/// that a missing pod counts as unavailable.
pub(super) fn compute(state: &ClusterState, spec: &BudgetSpec, pods: &[&Entry]) -> Result<BudgetRequirement, String> {
    match (&spec.max_unavailable, &spec.min_available) {
        (Some(max_unavailable), _) => {
            let expected = expected_scale(state, pods)?;
            Ok(BudgetRequirement {
                expected,
                healthy: (expected - scaled_value(max_unavailable, expected, Rounding::Up)).max(0),
            })
        }
        (None, Some(IntOrString::Int(min_available))) => Ok(BudgetRequirement {
            expected: i64::try_from(pods.len()).unwrap_or(i64::MAX),
            healthy: i64::from(*min_available),
        }),
        (None, Some(percentage)) => {
            let expected = expected_scale(state, pods)?;
            Ok(BudgetRequirement { expected, healthy: scaled_value(percentage, expected, Rounding::Up) })
        }
        (None, None) => Ok(BudgetRequirement { expected: 0, healthy: 0 }),
    }
}

/// Returns the total desired replicas of the pods' controllers. Pods without a controller are not counted.
fn expected_scale(state: &ClusterState, pods: &[&Entry]) -> Result<i64, String> {
    let mut owners = BTreeMap::new();
    for pod in pods {
        let Some(uid) = pod.controller_uid() else { continue };
        let owner = state.by_uid(uid).map(|owner| scale_owner(state, owner));
        if owner.is_some_and(|owner| owners.contains_key(&owner.reference)) {
            continue;
        }
        let found = owner.and_then(|owner| Some((&owner.reference, replicas(state, owner)?)));
        let name = &pod.reference.name;
        let (owner, replicas) = found.ok_or_else(|| format!("pod \"{name}\" has no controller with a scale"))?;
        owners.insert(owner, replicas);
    }
    Ok(owners.into_values().sum())
}

/// Returns the Deployment that controls a ReplicaSet, or else the owner itself.
fn scale_owner<'a>(state: &'a ClusterState, owner: &'a Entry) -> &'a Entry {
    let parent = owner.controller_uid().and_then(|uid| state.by_uid(uid));
    parent.filter(|parent| parent.reference.resource == Resource::DEPLOYMENTS).unwrap_or(owner)
}

/// Returns the owner's desired replicas, or `None` if it has no scale subresource.
fn replicas(state: &ClusterState, owner: &Entry) -> Option<i64> {
    let Resource { group, plural } = owner.reference.resource;
    let kind = state.catalogue().resource(group, plural).filter(|kind| kind.has(Subresource::Scale))?;
    number(&state.catalogue().scale(kind, &owner.object.to_value()), "/spec/replicas")
}
