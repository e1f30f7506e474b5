//! The parsed specs of Gateway API objects, decoded once per change.

use xebec_gateway::spec::{GatewayClassSpec, GatewaySpec, GrantSpec, Reference, RouteSpec, TlsPolicySpec};
use xebec_gateway::{Rejection, RouteKind};
use xebec_model::{Object, ObjectError, SpecOf};

use crate::resource::{ObjectRef, Resource};

/// A parsed Gateway API object, by kind.
#[derive(Clone, Debug, PartialEq)]
pub enum GatewayApiInfo {
    Class(GatewayClassSpec),
    Gateway(GatewaySpec),
    /// A route of any kind.
    Route(RouteInfo),
    Grant(GrantSpec),
    TlsPolicy(TlsPolicySpec),
}

/// A parsed route.
#[derive(Clone, Debug, PartialEq)]
pub struct RouteInfo {
    pub kind: RouteKind,
    pub spec: RouteSpec,
    /// The unsupported rules, by index, each with its reason.
    pub refused: Vec<(usize, Rejection)>,
}

impl GatewayApiInfo {
    /// Returns `None` for a Gateway API kind that no controller uses.
    pub(super) fn read(resource: Resource, object: &Object) -> Result<Option<Self>, ObjectError> {
        Ok(Some(match resource {
            Resource::GATEWAY_CLASSES => Self::Class(object.decode::<SpecOf<_>>()?.spec.unwrap_or_default()),
            Resource::GATEWAYS => Self::Gateway(object.decode::<SpecOf<_>>()?.spec.unwrap_or_default()),
            Resource::REFERENCE_GRANTS => Self::Grant(object.decode::<SpecOf<_>>()?.spec.unwrap_or_default()),
            Resource::BACKEND_TLS_POLICIES => Self::TlsPolicy(object.decode::<SpecOf<_>>()?.spec.unwrap_or_default()),
            _ => match resource.route_kind() {
                Some(kind) => Self::Route(RouteInfo::new(kind, object)?),
                None => return Ok(None),
            },
        }))
    }

    /// Returns the objects that an object in `namespace` refers to: a Gateway's certificates, or a route's Gateways and
    /// backend Services.
    pub(super) fn references(&self, namespace: &str) -> Vec<ObjectRef> {
        let object = |resource: Resource| {
            move |reference: &Reference| ObjectRef::new(resource, reference.namespace_or(namespace), &reference.name)
        };
        match self {
            Self::Gateway(gateway) => gateway.certificates().map(object(Resource::SECRETS)).collect(),
            Self::Route(route) => {
                let services = route.spec.backends().map(object(Resource::SERVICES));
                route.gateways(namespace).chain(services).collect()
            }
            Self::Class(_) | Self::Grant(_) | Self::TlsPolicy(_) => Vec::new(),
        }
    }
}

impl RouteInfo {
    fn new(kind: RouteKind, object: &Object) -> Result<Self, ObjectError> {
        let spec = kind.read(object)?;
        let rejected_rules =
            spec.rules.iter().enumerate().filter_map(|(index, rule)| Some((index, kind.rejection(index, rule)?)));
        Ok(Self { kind, refused: rejected_rules.collect(), spec })
    }

    /// Returns the route's parent Gateways, given the route's own namespace.
    pub fn gateways<'a>(&'a self, namespace: &'a str) -> impl Iterator<Item = ObjectRef> + use<'a> {
        let parents = self.spec.parent_refs.iter().filter_map(move |parent| parent.gateway(namespace));
        parents.map(|(namespace, name)| ObjectRef::new(Resource::GATEWAYS, namespace, name))
    }

    /// Returns the reason for rejecting the route, if none of its rules is supported.
    pub fn rejection(&self) -> Option<&Rejection> {
        self.refused.first().map(|(_, rejection)| rejection).filter(|_| self.refused.len() == self.spec.rules.len())
    }
}
