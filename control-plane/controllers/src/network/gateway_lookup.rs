//! Finds the Gateways that the ingress proxy serves, their certificates, and routes. The controllers in `ingress/` and
//! `gateway/` share these lookups.

use std::collections::BTreeSet;

use xebec_gateway::reference::{self, GrantPredicate, Referrer};
use xebec_gateway::spec::GatewaySpec;
use xebec_gateway::{CONTROLLER, RouteKind, listener};
use xebec_model::StringMap;

use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry};

/// Returns the Gateway's spec if its class belongs to this controller and it is not being deleted.
pub(super) fn managed_spec<'a>(state: &ClusterState, gateway: &'a Entry) -> Option<&'a GatewaySpec> {
    let spec = gateway.facts.gateway().filter(|_| !gateway.is_deleting())?;
    let class = state.get(&ObjectRef::cluster(Resource::GATEWAY_CLASSES, &spec.gateway_class_name))?;
    class.facts.gateway_class().filter(|class| class.controller_name == CONTROLLER).map(|_| spec)
}

/// Like [`managed_spec`], but only for Gateways that the proxy serves.
pub(super) fn served_spec<'a>(state: &ClusterState, gateway: &'a Entry) -> Option<&'a GatewaySpec> {
    managed_spec(state, gateway).filter(|spec| listener::rejection(spec).is_none())
}

/// Whether the proxy serves any Gateway.
pub(super) fn is_any_served(state: &ClusterState) -> bool {
    state.all(Resource::GATEWAYS).any(|gateway| served_spec(state, gateway).is_some())
}

/// Returns the Secrets in a namespace that Gateways refer to and are allowed to use as certificates.
pub(super) fn certificates<'a>(state: &'a ClusterState, namespace: &'a str) -> BTreeSet<&'a str> {
    let mut certificates = BTreeSet::new();
    for gateway in state.referrers_in(Resource::SECRETS, namespace) {
        let from = Referrer::gateway(&gateway.reference.namespace);
        let referenced = served_spec(state, gateway).into_iter().flat_map(GatewaySpec::certificates);
        let allowed = referenced.filter_map(|referenced| reference::secret(referenced, from, &any_grant(state)).ok());
        certificates
            .extend(allowed.filter(|(secret_namespace, _)| *secret_namespace == namespace).map(|(_, name)| name));
    }
    certificates
}

/// Returns a function that checks whether any ReferenceGrant in a namespace passes a test.
pub(super) fn any_grant(state: &ClusterState) -> impl Fn(&str, GrantPredicate<'_>) -> bool {
    move |namespace, test| {
        let mut grants = state.in_namespace(Resource::REFERENCE_GRANTS, namespace);
        grants.any(|entry| entry.facts.grant().is_some_and(test))
    }
}

/// Returns the routes of all kinds.
pub(super) fn routes(state: &ClusterState) -> impl Iterator<Item = &Entry> {
    RouteKind::ALL.into_iter().flat_map(move |kind| state.all(Resource::routes(kind)))
}

/// Returns the routes of all kinds in a namespace.
pub(super) fn routes_in<'a>(state: &'a ClusterState, namespace: &'a str) -> impl Iterator<Item = &'a Entry> {
    RouteKind::ALL.into_iter().flat_map(move |kind| state.in_namespace(Resource::routes(kind), namespace))
}

pub(super) fn labels(entry: &Entry) -> &StringMap {
    &entry.meta().labels
}
