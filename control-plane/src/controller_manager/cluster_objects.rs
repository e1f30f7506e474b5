//! Feeds the scheduler with objects other than pods: nodes, namespaces, Services and PodDisruptionBudgets.

use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use xebec_controllers::{ObjectRef, Resource};
use xebec_model::{LabelSelector, Object};
use xebec_scheduler::{Budget, ChangeEffect, Snapshot};

/// Applies a change to any object that is not a pod.
pub(super) fn apply(snapshot: &mut Snapshot, object: &ObjectRef, current: Option<&Object>) -> ChangeEffect {
    let ObjectRef { namespace, name, .. } = object;
    match (object.resource, current) {
        (Resource::NODES, None) => snapshot.remove_node(name),
        (Resource::NODES, Some(current)) => match current.node() {
            Some(node) => snapshot.apply_node(name, &current.meta().labels, node),
            None => ChangeEffect::None,
        },
        (Resource::NAMESPACES, current) => {
            snapshot.apply_namespace(name, current.map(|namespace_object| &namespace_object.meta().labels))
        }
        (Resource::SERVICES, current) => {
            let selector = current.and_then(|service| service.service()?.spec.selector.as_ref());
            snapshot.apply_service(namespace, name, selector);
            ChangeEffect::None
        }
        (Resource::BUDGETS, current) => {
            snapshot.apply_budget(namespace, name, current.and_then(budget));
            ChangeEffect::None
        }
        _ => ChangeEffect::None,
    }
}

fn budget(object: &Object) -> Option<Budget> {
    let budget: PodDisruptionBudget = object.decode().ok()?;
    let selector = LabelSelector::from_typed(&budget.spec?.selector?).ok()?;
    let disruptions_allowed = budget.status.map_or(0, |status| status.disruptions_allowed.into());
    Some(Budget { selector, disruptions_allowed })
}
