//! What was heard of the Gateway API's kinds.

use std::collections::BTreeMap;

use xebec_api::gateway::reference::Test;
use xebec_api::gateway::spec::{ClassSpec, GatewaySpec, GrantSpec, RouteSpec, TlsPolicySpec};
use xebec_api::gateway::{CONTROLLER, RouteKind, listener};
use xebec_api::hosts::{Claimant, ClaimantKind, Claims};
use xebec_api::{Object, SpecOf, StringMap};

use super::matches::{self, RouteMatch};
use crate::table::problem::Problem;
use crate::table::route::{Kind, Owner};
use crate::table::world::{Name, Source};

/// All that was heard.
#[derive(Default)]
pub(in crate::table) struct GatewayObjects {
    /// Whether each class is ours.
    classes: BTreeMap<String, bool>,
    gateways: BTreeMap<Name, GatewayObject>,
    pub(super) routes: BTreeMap<(RouteKind, Name), RouteObject>,
    grants: BTreeMap<Name, GrantSpec>,
    policies: BTreeMap<Name, TlsPolicySpec>,
    /// The labels of each.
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
    /// How requests come to each of its rules, and whether that can be followed.
    pub(super) rules: Vec<(Vec<RouteMatch>, bool)>,
}

impl RouteObject {
    fn new(kind: RouteKind, created: String, spec: RouteSpec, claimant: Claimant) -> RouteObject {
        let rules = spec.rules.iter().map(|rule| (matches::of(rule, kind), rule.refusal().is_none())).collect();
        RouteObject { kind, created, spec, claimant, rules }
    }
}

impl GatewayObjects {
    /// An object is there, or has changed. Says whether it says something else than before; `None`: it cannot be read.
    pub(in crate::table) fn set(&mut self, source: Source, name: &Name, object: &Object) -> Option<bool> {
        let created = || object.meta().creation_timestamp.clone().unwrap_or_default();
        Some(match source {
            Source::GatewayClass => {
                let spec = object.decode::<SpecOf<ClassSpec>>().ok()?.spec.unwrap_or_default();
                put(&mut self.classes, name.name.clone(), spec.controller_name == CONTROLLER)
            }
            // One that is on its way out leaves its ports to others.
            Source::Gateway if object.meta().deletion_timestamp.is_some() => self.remove(source, name),
            Source::Gateway => {
                let spec = object.decode::<SpecOf<GatewaySpec>>().ok()?.spec.unwrap_or_default();
                let claimant = Claimant::new(ClaimantKind::Gateway, object.meta());
                let gateway = GatewayObject { uid: object.meta().uid.clone(), created: created(), spec, claimant };
                put(&mut self.gateways, name.clone(), gateway)
            }
            Source::Route(kind) => {
                let (created, spec) = (created(), kind.read(object).ok()?);
                let (key, claimant) = ((kind, name.clone()), Claimant::new(ClaimantKind::Route(kind), object.meta()));
                let is_it = |present: &RouteObject| present.claimant == claimant && present.spec == spec;
                let is_new = !self.routes.get(&key).is_some_and(is_it);
                if is_new {
                    self.routes.insert(key, RouteObject::new(kind, created, spec, claimant));
                }
                is_new
            }
            Source::ReferenceGrant => {
                let spec = object.decode::<SpecOf<GrantSpec>>().ok()?.spec.unwrap_or_default();
                put(&mut self.grants, name.clone(), spec)
            }
            Source::BackendTlsPolicy => {
                let spec = object.decode::<SpecOf<TlsPolicySpec>>().ok()?.spec.unwrap_or_default();
                put(&mut self.policies, name.clone(), spec)
            }
            Source::Namespace => put(&mut self.namespaces, name.name.clone(), object.meta().labels.clone()),
            _ => false,
        })
    }

    /// An object is gone.
    pub(in crate::table) fn remove(&mut self, source: Source, name: &Name) -> bool {
        match source {
            Source::GatewayClass => self.classes.remove(&name.name).is_some(),
            Source::Gateway => self.gateways.remove(name).is_some(),
            Source::Route(kind) => self.routes.remove(&(kind, name.clone())).is_some(),
            Source::ReferenceGrant => self.grants.remove(name).is_some(),
            Source::BackendTlsPolicy => self.policies.remove(name).is_some(),
            Source::Namespace => self.namespaces.remove(&name.name).is_some(),
            _ => false,
        }
    }

    /// The Gateways that we serve, the oldest first.
    pub(super) fn served(&self) -> Vec<(&Name, &GatewayObject)> {
        let mut served: Vec<_> = self.gateways.iter().filter(|(name, _)| self.is_served(name)).collect();
        served.sort_by_key(|(name, gateway)| (&gateway.created, *name));
        served
    }

    pub(in crate::table) fn is_served(&self, gateway: &Name) -> bool {
        let is_ours = |spec: &GatewaySpec| self.classes.get(&spec.gateway_class_name) == Some(&true);
        self.gateways.get(gateway).is_some_and(|one| is_ours(&one.spec) && listener::refusal(&one.spec).is_none())
    }

    /// Adds the hosts that Gateways and routes name.
    pub(in crate::table) fn add_claims<'a>(&'a self, claims: &mut Claims<'a>) {
        let gateways: Vec<_> = self.gateways.values().map(|gateway| (&gateway.claimant, &gateway.spec)).collect();
        let routes: Vec<_> = self.routes.values().map(|route| (&route.claimant, &route.spec)).collect();
        claims.add_gateways(&gateways, &routes, &|namespace| self.namespaces.get(namespace));
    }

    /// Looks through the ReferenceGrants of a namespace.
    pub(super) fn any_grant(&self) -> impl Fn(&str, Test<'_>) -> bool {
        move |namespace, test| in_namespace(&self.grants, namespace).any(test)
    }

    /// The BackendTLSPolicies of a namespace.
    pub(super) fn policies(&self, namespace: &str) -> impl Iterator<Item = &TlsPolicySpec> {
        in_namespace(&self.policies, namespace)
    }
}

fn in_namespace<'a, T>(all: &'a BTreeMap<Name, T>, namespace: &str) -> impl Iterator<Item = &'a T> {
    let from = all.range(Name::new(namespace, "")..);
    from.take_while(move |(name, _)| name.namespace == namespace).map(|(_, one)| one)
}

impl GatewayObject {
    /// What to say if a certificate of its cannot be used, as far as that is known.
    pub(super) fn unsaid(&self, name: &Name) -> Problem {
        let owner = Owner { kind: Kind::Gateway, name: name.clone() };
        Problem { owner, uid: self.uid.clone(), reason: "NoCertificate", message: String::new() }
    }
}

fn put<K: Ord, V: PartialEq>(map: &mut BTreeMap<K, V>, key: K, value: V) -> bool {
    let is_new = map.get(&key) != Some(&value);
    if is_new {
        map.insert(key, value);
    }
    is_new
}
