//! Cache of the Gateway API objects.

use std::collections::BTreeMap;

use xebec_gateway::hosts::{Claimant, ClaimantKind, Claims};
use xebec_gateway::reference::GrantPredicate;
use xebec_gateway::spec::{GatewayClassSpec, GatewaySpec, GrantSpec, RouteSpec, TlsPolicySpec};
use xebec_gateway::{CONTROLLER, RouteKind, listener};
use xebec_model::{Object, SpecOf, StringMap};

use super::matches::{self, RouteMatch};
use crate::table::problem::Problem;
use crate::table::route::{Owner, OwnerKind};
use crate::table::state::{Name, WatchedKind};

#[derive(Default)]
pub(in crate::table) struct GatewayObjects {
    /// Whether each GatewayClass names this controller.
    classes: BTreeMap<String, bool>,
    gateways: BTreeMap<Name, GatewayObject>,
    pub(super) routes: BTreeMap<(RouteKind, Name), RouteObject>,
    grants: BTreeMap<Name, GrantSpec>,
    policies: BTreeMap<Name, TlsPolicySpec>,
    /// The labels of each namespace.
    pub(super) namespaces: BTreeMap<String, StringMap>,
}

#[derive(Debug, PartialEq)]
pub(super) struct GatewayObject {
    pub(super) uid: String,
    created: String,
    pub(super) spec: GatewaySpec,
    claimant: Claimant,
}

#[derive(Debug)]
pub(super) struct RouteObject {
    pub(super) kind: RouteKind,
    pub(super) created: String,
    pub(super) spec: RouteSpec,
    claimant: Claimant,
    /// For each rule, its compiled matches and whether it is valid.
    pub(super) rules: Vec<(Vec<RouteMatch>, bool)>,
}

impl RouteObject {
    fn new(kind: RouteKind, created: String, spec: RouteSpec, claimant: Claimant) -> RouteObject {
        let rules = spec.rules.iter().map(|rule| (matches::compile(rule, kind), rule.rejection().is_none())).collect();
        RouteObject { kind, created, spec, claimant, rules }
    }
}

impl GatewayObjects {
    /// Adds or updates an object. Returns whether anything relevant changed, or `None` if the object cannot be decoded.
    pub(in crate::table) fn set(&mut self, source: WatchedKind, name: &Name, object: &Object) -> Option<bool> {
        let created = || object.meta().creation_timestamp.clone().unwrap_or_default();
        Some(match source {
            WatchedKind::GatewayClass => {
                let spec = object.decode::<SpecOf<GatewayClassSpec>>().ok()?.spec.unwrap_or_default();
                insert_if_changed(&mut self.classes, name.name.clone(), spec.controller_name == CONTROLLER)
            }
            // A Gateway that is being deleted releases its ports.
            WatchedKind::Gateway if object.meta().deletion_timestamp.is_some() => self.remove(source, name),
            WatchedKind::Gateway => {
                let spec = object.decode::<SpecOf<GatewaySpec>>().ok()?.spec.unwrap_or_default();
                let claimant = Claimant::new(ClaimantKind::Gateway, object.meta());
                let gateway = GatewayObject { uid: object.meta().uid.clone(), created: created(), spec, claimant };
                insert_if_changed(&mut self.gateways, name.clone(), gateway)
            }
            WatchedKind::Route(kind) => {
                let (created, spec) = (created(), kind.read(object).ok()?);
                let (key, claimant) = ((kind, name.clone()), Claimant::new(ClaimantKind::Route(kind), object.meta()));
                let is_unchanged = |existing: &RouteObject| existing.claimant == claimant && existing.spec == spec;
                let changed = !self.routes.get(&key).is_some_and(is_unchanged);
                if changed {
                    self.routes.insert(key, RouteObject::new(kind, created, spec, claimant));
                }
                changed
            }
            WatchedKind::ReferenceGrant => {
                let spec = object.decode::<SpecOf<GrantSpec>>().ok()?.spec.unwrap_or_default();
                insert_if_changed(&mut self.grants, name.clone(), spec)
            }
            WatchedKind::BackendTlsPolicy => {
                let spec = object.decode::<SpecOf<TlsPolicySpec>>().ok()?.spec.unwrap_or_default();
                insert_if_changed(&mut self.policies, name.clone(), spec)
            }
            WatchedKind::Namespace => {
                insert_if_changed(&mut self.namespaces, name.name.clone(), object.meta().labels.clone())
            }
            _ => false,
        })
    }

    /// Removes an object and returns whether it was cached.
    pub(in crate::table) fn remove(&mut self, source: WatchedKind, name: &Name) -> bool {
        match source {
            WatchedKind::GatewayClass => self.classes.remove(&name.name).is_some(),
            WatchedKind::Gateway => self.gateways.remove(name).is_some(),
            WatchedKind::Route(kind) => self.routes.remove(&(kind, name.clone())).is_some(),
            WatchedKind::ReferenceGrant => self.grants.remove(name).is_some(),
            WatchedKind::BackendTlsPolicy => self.policies.remove(name).is_some(),
            WatchedKind::Namespace => self.namespaces.remove(&name.name).is_some(),
            _ => false,
        }
    }

    /// Returns the Gateways that this controller serves, oldest first.
    pub(super) fn served(&self) -> Vec<(&Name, &GatewayObject)> {
        let mut served: Vec<_> = self.gateways.iter().filter(|(name, _)| self.is_served(name)).collect();
        served.sort_by_key(|(name, gateway)| (&gateway.created, *name));
        served
    }

    pub(in crate::table) fn is_served(&self, gateway: &Name) -> bool {
        let has_our_class = |spec: &GatewaySpec| self.classes.get(&spec.gateway_class_name) == Some(&true);
        self.gateways
            .get(gateway)
            .is_some_and(|entry| has_our_class(&entry.spec) && listener::rejection(&entry.spec).is_none())
    }

    /// Adds the hosts claimed by Gateways and routes.
    pub(in crate::table) fn add_claims<'a>(&'a self, claims: &mut Claims<'a>) {
        let gateways: Vec<_> = self.gateways.values().map(|gateway| (&gateway.claimant, &gateway.spec)).collect();
        let routes: Vec<_> = self.routes.values().map(|route| (&route.claimant, &route.spec)).collect();
        claims.add_gateways(&gateways, &routes, &|namespace| self.namespaces.get(namespace));
    }

    /// Returns a function that tests whether any ReferenceGrant in a namespace satisfies a predicate.
    pub(super) fn any_grant(&self) -> impl Fn(&str, GrantPredicate<'_>) -> bool {
        move |namespace, test| in_namespace(&self.grants, namespace).any(test)
    }

    pub(super) fn policies(&self, namespace: &str) -> impl Iterator<Item = &TlsPolicySpec> {
        in_namespace(&self.policies, namespace)
    }
}

fn in_namespace<'a, T>(objects: &'a BTreeMap<Name, T>, namespace: &str) -> impl Iterator<Item = &'a T> {
    let from = objects.range(Name::new(namespace, "")..);
    from.take_while(move |(name, _)| name.namespace == namespace).map(|(_, entry)| entry)
}

impl GatewayObject {
    /// Returns the problem to report for an unusable certificate, with the message left empty.
    pub(super) fn certificate_problem(&self, name: &Name) -> Problem {
        let owner = Owner { kind: OwnerKind::Gateway, name: name.clone() };
        Problem { owner, uid: self.uid.clone(), reason: "NoCertificate", message: String::new() }
    }
}

fn insert_if_changed<K: Ord, V: PartialEq>(map: &mut BTreeMap<K, V>, key: K, value: V) -> bool {
    let changed = map.get(&key) != Some(&value);
    if changed {
        map.insert(key, value);
    }
    changed
}
