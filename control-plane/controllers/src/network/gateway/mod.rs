//! Status controllers for the Gateway API. The ingress proxy also serves these resources and watches them itself; both
//! interpret them through [`xebec_gateway`]. This module decides:
//!
//! - the conditions of a GatewayClass (class.rs),
//! - which Gateways get their own address or ports (services.rs),
//! - the addresses and listener status of Gateways (status.rs),
//! - which Gateways accept a route (route.rs).
//!
//! These kinds exist only once their CustomResourceDefinitions are installed; from then on the cluster state includes
//! their objects.

pub(crate) mod class;
mod conditions;
pub(crate) mod route;
mod services;
pub(crate) mod status;

use xebec_gateway::Rejection;
use xebec_gateway::attach::{RouteCandidate, attach};
use xebec_gateway::listener::{self, ListenerValidation};
use xebec_gateway::protocol::ListenerProtocol;
use xebec_gateway::spec::{GatewaySpec, ParentRef};

use crate::network::gateway_lookup::{labels, managed_spec};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry, RouteInfo};

/// A Gateway and the validation result of each of its listeners.
struct Gateway<'a> {
    entry: &'a Entry,
    spec: &'a GatewaySpec,
    verdicts: Vec<ListenerValidation>,
}

impl<'a> Gateway<'a> {
    /// Returns `None` unless the Gateway's class belongs to this controller.
    fn of(state: &ClusterState, entry: &'a Entry) -> Option<Self> {
        let spec = managed_spec(state, entry)?;
        Some(Gateway { entry, spec, verdicts: listener::validate_listeners(spec) })
    }

    /// Returns the indexes of the listeners that accept a route, or the reason why none does.
    fn attach(&self, state: &ClusterState, route: &Entry, parent: &ParentRef) -> Result<Vec<usize>, Rejection> {
        let namespace = &*route.reference.namespace;
        let labels = || state.get(&ObjectRef::cluster(Resource::NAMESPACES, namespace)).map(labels);
        let Some(RouteInfo { kind, spec, .. }) = route.facts.route() else { return Ok(Vec::new()) };
        let route = RouteCandidate { kind: *kind, namespace, labels: &labels, hostnames: &spec.hostnames };
        attach(parent, route, (&self.entry.reference.namespace, self.spec), &self.verdicts)
    }

    /// Whether all listeners at these indexes use TLS passthrough.
    fn is_tls_passthrough(&self, indexes: &[usize]) -> bool {
        indexes
            .iter()
            .all(|index| self.spec.listeners[*index].listener_protocol() == Some(ListenerProtocol::Passthrough))
    }
}
