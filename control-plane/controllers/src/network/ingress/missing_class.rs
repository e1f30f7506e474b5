//! Warns about Ingresses that no IngressClass applies to. The proxy cannot do that, because it is deployed only once
//! there is something to serve.

use xebec_model::networking::ingress_class::{NO_CLASS_REASON, RESERVATION_CLASS};

use super::{COMPONENT, CONTROLLER, IS_DEFAULT, is_default};
use crate::action::{Action, EventType};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry, Transition};

/// Returns the Ingresses that this change may leave without an IngressClass.
pub(super) fn affected<'a>(state: &'a ClusterState, change: &Transition<'_>) -> Vec<&'a Entry> {
    let mut ingresses = Vec::new();
    if change.object.resource != Resource::INGRESS_CLASSES {
        return ingresses;
    }
    if change.after.is_none() {
        ingresses.extend(state.ingresses_of(Some(&change.object.name)));
    }
    if change.before.is_some_and(is_default) && !change.after.is_some_and(is_default) {
        ingresses.extend(state.ingresses_of(None));
    }
    ingresses
}

pub(super) fn warning(state: &ClusterState, ingress: &Entry) -> Option<Action> {
    let cause = match ingress.facts.ingress()?.class.as_deref() {
        Some(RESERVATION_CLASS) => return None,
        Some(class) if state.get(&ObjectRef::cluster(Resource::INGRESS_CLASSES, class)).is_some() => return None,
        Some(class) => format!(
            "IngressClass {class} does not exist. Create it with spec.controller: {CONTROLLER}, or use a class from \
             `kubectl get ingressclasses`"
        ),
        None if state.all(Resource::INGRESS_CLASSES).any(is_default) => return None,
        None => format!(
            "it has no class, and no IngressClass has the annotation {IS_DEFAULT}=true. Set ingressClassName to a \
             class from `kubectl get ingressclasses`"
        ),
    };
    let message = format!("Xebec does not serve this Ingress: {cause}");
    Some(Action::Emit(ingress.event(COMPONENT, EventType::Warning, NO_CLASS_REASON, message)))
}
