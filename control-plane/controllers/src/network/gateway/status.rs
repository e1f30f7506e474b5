//! Gateway status: which listeners are served, how many routes are attached to each, and the Gateway's addresses.
//!
//! One key covers all Gateways, because they share the nodes and their ports. Each Gateway also has its own key,
//! because a route change affects only the Gateways that the route refers to.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};
use xebec_gateway::listener::{self, ListenerValidation};
use xebec_gateway::ports::{self, Exposure};
use xebec_gateway::reference::{self, Referrer};
use xebec_gateway::spec::{GatewaySpec, Listener, Reference};
use xebec_gateway::{GROUP, Rejection, RouteKind, precedence};
use xebec_model::networking::family::Family;
use xebec_model::networking::service::{ServiceInfo, families};
use xebec_model::value::list;

use super::conditions::{Condition, ConditionStamp, merged};
use super::{Gateway, services};
use crate::action::{Action, Outcome};
use crate::key::{Controller, Key};
use crate::network::gateway_lookup::{any_grant, labels, routes_in, served_spec};
use crate::network::ingress::hosts;
use crate::network::ingress::status::{addresses, affects_proxy_address, is_proxy_address};
use crate::network::service_lb;
use crate::resource::{ObjectRef, Resource};
use crate::state::load_balancer::Port;
use crate::state::{ClusterState, Entry, Transition};
use crate::time::ClockReading;

/// The API's limit on `status.addresses`.
const MAX_ADDRESSES: usize = 16;
/// Maximum number of Gateways patched per reconcile; the next batch follows immediately.
const BATCH: usize = 500;

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let key = |gateway: ObjectRef| Key::new(Controller::GatewayStatus, gateway);
    let affects_all = match change.object.resource {
        resource if resource.route_kind().is_some() => {
            let routes = change.sides().filter(|_| change.spec_changed());
            keys.extend(routes.flat_map(gateways_of).map(key));
            false
        }
        Resource::GATEWAYS | Resource::GATEWAY_CLASSES | Resource::REFERENCE_GRANTS => change.spec_changed(),
        Resource::NAMESPACES => {
            let has_routes = || routes_in(state, &change.object.name).next().is_some();
            change.before.map(labels) != change.after.map(labels) && has_routes()
        }
        Resource::SECRETS => state.referrers(change.object).next().is_some(),
        Resource::SERVICES => {
            let is_of_gateway = |service: &Entry| !services::target_ports(service).is_empty();
            let has_conflict = || service_lb::affected_claimants(state, change).any(is_of_gateway);
            change.sides().any(is_of_gateway) || affects_proxy_address(state, change) || has_conflict()
        }
        _ if hosts::affects_enforced_record(change.object) => state.all(Resource::GATEWAYS).nth(1).is_some(),
        _ => affects_proxy_address(state, change),
    };
    if affects_all {
        keys.insert(key(ObjectRef::cluster(Resource::GATEWAYS, "")));
    }
}

/// Returns the Gateways that a route refers to.
fn gateways_of(route: &Entry) -> impl Iterator<Item = ObjectRef> {
    route.facts.route().into_iter().flat_map(|info| info.gateways(&route.reference.namespace))
}

/// Reconciles one Gateway, or, for an empty name, all Gateways and their Services.
pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef, now: ClockReading) -> Outcome {
    let is_for_all = object.name.is_empty();
    let selected = state.all(Resource::GATEWAYS).filter(|gateway| is_for_all || gateway.reference == *object);
    let gateways: Vec<Gateway<'_>> = selected.filter_map(|gateway| Gateway::of(state, gateway)).collect();
    if gateways.is_empty() && !is_for_all {
        return Outcome::default();
    }
    let reaches = reaches(state);
    let nodes =
        NodeExposure { has_pool: service_lb::has_pool(state), unavailable_ports: service_lb::proxy_conflicts(state) };
    let now = now.rfc3339();
    let status_patch = |gateway: &Gateway<'_>| {
        let reach = reaches.get(&gateway.entry.reference).map(|(_, reach)| reach);
        let stamp = ConditionStamp { now: &now, generation: gateway.entry.meta().generation };
        StatusInputs { state, gateway, reach, nodes: &nodes }.status_patch(stamp)
    };
    let mut actions = if is_for_all { services::reconcile_services(state, &reaches) } else { Vec::new() };
    let patches: Vec<Action> = gateways.iter().filter_map(status_patch).take(BATCH).collect();
    let has_more = patches.len() == BATCH;
    actions.extend(patches);
    Outcome { actions, requeue: has_more.then_some(Duration::ZERO) }
}

/// Computes how each Gateway that the proxy serves is exposed.
fn reaches(state: &ClusterState) -> BTreeMap<&ObjectRef, (&Entry, Exposure)> {
    let gateways = state.all(Resource::GATEWAYS);
    let mut served: Vec<(&Entry, &GatewaySpec)> =
        gateways.filter_map(|gateway| Some((gateway, served_spec(state, gateway)?))).collect();
    served.sort_by_key(|(gateway, _)| precedence(gateway.meta()));
    let record = hosts::enforced_record(state);
    xebec_gateway::hosts::owners_first(&mut served, &record, |(gateway, spec)| (&*gateway.reference.namespace, *spec));
    let name =
        |(gateway, _): &(&Entry, &GatewaySpec)| format!("{}/{}", gateway.reference.namespace, gateway.reference.name);
    let names: Vec<String> = served.iter().map(name).collect();
    let reaches = ports::exposures(names.iter().map(String::as_str).zip(served.iter().map(|(_, spec)| *spec)));
    served.iter().zip(reaches).map(|((gateway, _), reach)| (&gateway.reference, (*gateway, reach))).collect()
}

/// The node-level state that all Gateways share.
struct NodeExposure<'a> {
    /// Whether a load balancer address pool exists. Services are then reachable only at their pool addresses.
    has_pool: bool,
    /// The node ports that the proxy cannot use, and their owners.
    unavailable_ports: Vec<(Port, &'a ObjectRef)>,
}

/// A Gateway and everything that its status depends on.
struct StatusInputs<'a> {
    state: &'a ClusterState,
    gateway: &'a Gateway<'a>,
    /// `None` if the whole Gateway is rejected.
    reach: Option<&'a Exposure>,
    nodes: &'a NodeExposure<'a>,
}

impl StatusInputs<'_> {
    fn status_patch(&self, stamp: ConditionStamp<'_>) -> Option<Action> {
        let entry = self.gateway.entry;
        let current = entry.object.to_value();
        let (addresses, taken, attached) = (self.addresses(), self.taken(), self.attached());
        let listeners: Vec<ListenerStatus> =
            self.listeners().map(|(item, verdict)| self.evaluate_listener(item, verdict, &taken)).collect();
        let to_status = |(status, attached): (&ListenerStatus<'_>, usize)| {
            let before = list(&current, "/status/listeners").iter().find(|item| item["name"] == status.listener.name);
            let conditions = before.map_or(&[][..], |before| list(before, "/conditions"));
            status.to_status(attached, addresses.is_ok(), conditions, stamp)
        };
        let listener_statuses: Vec<Value> = listeners.iter().zip(attached).map(to_status).collect();
        let conditions = merged(list(&current, "/status/conditions"), self.conditions(&listeners, &addresses), stamp);
        let address = |value: &String| json!({"type": "IPAddress", "value": value});
        let addresses: Vec<Value> = addresses.unwrap_or_default().iter().map(address).collect();
        let addresses = if addresses.is_empty() { json!(null) } else { json!(addresses) };
        let status = json!({"addresses": addresses, "conditions": conditions, "listeners": listener_statuses});
        let is_current =
            ["addresses", "conditions", "listeners"].iter().all(|field| current["status"][field] == status[field]);
        (!is_current).then(|| Action::Patch {
            target: entry.exact_target(),
            status: true,
            patch: json!({"status": status}),
        })
    }

    fn listeners(&self) -> impl Iterator<Item = (&Listener, &ListenerValidation)> {
        self.gateway.spec.listeners.iter().zip(&self.gateway.verdicts)
    }

    /// Returns the number of attached routes per listener.
    fn attached(&self) -> Vec<usize> {
        let gateway_ref = &self.gateway.entry.reference;
        let mut counts = vec![0; self.gateway.spec.listeners.len()];
        for route in self.state.referrers(gateway_ref) {
            let namespace = &route.reference.namespace;
            let accepted = route.facts.route().filter(|info| info.rejection().is_none());
            let parents = accepted.into_iter().flat_map(|info| &info.spec.parent_refs);
            let parents = parents
                .filter(|parent| parent.gateway(namespace) == Some((&*gateway_ref.namespace, &*gateway_ref.name)));
            let indexes = parents.filter_map(|parent| self.gateway.attach(self.state, route, parent).ok());
            // A route may refer to the same listener twice.
            indexes.flatten().collect::<BTreeSet<usize>>().into_iter().for_each(|index| counts[index] += 1);
        }
        counts
    }

    /// Returns the Gateway's node ports that are in use by something other than a Gateway, with a message for each.
    fn taken(&self) -> BTreeMap<Port, String> {
        let Some(reach) = self.reach.filter(|reach| reach.obstacle.is_none()) else { return BTreeMap::new() };
        let describe =
            |((_, port), owner): &(Port, &ObjectRef)| format!("port {port} on the nodes is already used by {owner}");
        let mut taken: BTreeMap<Port, String> = self
            .nodes
            .unavailable_ports
            .iter()
            .map(|unavailable| (unavailable.0.clone(), describe(unavailable)))
            .collect();
        // A Service gets all of its ports or none.
        if let Some(unavailable) =
            service_lb::service_conflicts(self.state, &services::reference(self.gateway.entry)).first()
        {
            taken.extend(reach.own.iter().map(|port| (to_node_port(*port), describe(unavailable))));
        }
        taken
    }

    fn evaluate_listener<'b>(
        &self,
        listener: &'b Listener,
        verdict: &'b ListenerValidation,
        taken: &BTreeMap<Port, String>,
    ) -> ListenerStatus<'b> {
        let conflicts = taken
            .get(&to_node_port(ports::Port::of(listener)))
            .map(|message| Rejection::new("PortUnavailable", message));
        let kinds = "allowedRoutes.kinds contains unsupported route kinds";
        let kinds = verdict.has_other_kinds.then(|| Rejection::new("InvalidRouteKinds", kinds));
        let certificates = if listener.terminates_tls() { self.certificates(listener) } else { Ok(()) };
        ListenerStatus { listener, verdict, rejection: verdict.refusal.clone().or(conflicts), kinds, certificates }
    }

    /// Checks that the listener has certificates and that all of them are usable.
    fn certificates(&self, listener: &Listener) -> Result<(), Rejection> {
        let reference = &listener.tls.certificate_refs;
        let missing_refs =
            || Rejection::new("InvalidCertificateRef", "tls.certificateRefs must refer to at least one Secret");
        reference.first().ok_or_else(missing_refs)?;
        reference.iter().try_for_each(|reference| self.certificate(reference))
    }

    fn certificate(&self, reference: &Reference) -> Result<(), Rejection> {
        let from = Referrer::gateway(&self.gateway.entry.reference.namespace);
        let (namespace, name) = reference::secret(reference, from, &any_grant(self.state))?;
        let invalid =
            |problem: &str| Rejection::new("InvalidCertificateRef", format!("Secret {namespace}/{name} {problem}"));
        let secret = self.state.get(&ObjectRef::new(Resource::SECRETS, namespace, name));
        let data =
            secret.ok_or_else(|| invalid("not found"))?.object.decode::<Secret>().ok().and_then(|read| read.data);
        let contains_pem = |key: &str, label: &str| {
            let text = data.as_ref().and_then(|data| data.get(key)).map(|data| String::from_utf8_lossy(&data.0));
            text.is_some_and(|text| text.contains("-----BEGIN ") && text.contains(label))
        };
        match (contains_pem("tls.crt", "CERTIFICATE-----"), contains_pem("tls.key", "PRIVATE KEY-----")) {
            (true, true) => Ok(()),
            (false, _) => Err(invalid("has no certificate in tls.crt")),
            (_, false) => Err(invalid("has no private key in tls.key")),
        }
    }

    /// Returns the Gateway's addresses, or the reason why it has none.
    fn addresses(&self) -> Result<Vec<String>, Rejection> {
        let message = "no address assigned yet; waiting for a ready proxy on a node";
        let pending = || Rejection::new("AddressNotAssigned", message);
        let reach = self.reach.filter(|_| addresses(self.state).next().is_some()).ok_or_else(pending)?;
        let service = self.state.get(&services::reference(self.gateway.entry)).and_then(|entry| entry.object.service());
        let is_forwarded = |address: &str| reach.own.is_empty() || self.forwards_at(service, address);
        let current: Vec<&str> = match reach.obstacle {
            None => addresses(self.state).filter(|address| is_forwarded(address)).take(MAX_ADDRESSES).collect(),
            Some(_) => service.and_then(|service| service.spec.cluster_ip.as_deref()).into_iter().collect(),
        };
        let is_usable = |address: &str| match reach.obstacle {
            None => is_proxy_address(self.state, address) && is_forwarded(address),
            Some(_) => current.contains(&address),
        };
        let requested = self.gateway.spec.addresses.iter().map(|address| address.value.as_str());
        let requested: Vec<&str> = requested.filter(|value| !value.is_empty()).collect();
        if let Some(other) = requested.iter().find(|value| !is_usable(value)) {
            let message = format!("address {other} is not usable; available addresses: {}", current.join(", "));
            return Err(Rejection::new("AddressNotUsable", message));
        }
        let chosen = if requested.is_empty() { current } else { requested };
        let chosen: Vec<String> = chosen.into_iter().take(MAX_ADDRESSES).map(str::to_owned).collect();
        if chosen.is_empty() { Err(pending()) } else { Ok(chosen) }
    }

    /// Whether the Gateway's Service forwards its dedicated ports to the proxy at this address. The address must be of
    /// one of the Service's families and, if there is a pool, be assigned to the Service.
    fn forwards_at(&self, service: Option<&ServiceInfo>, address: &str) -> bool {
        let first = self.state.settings().cluster_cidr.primary_family();
        let service_families = service.map_or_else(|| vec![first], |service| families(&service.spec));
        let mut ingress_entries = service.into_iter().flat_map(|service| &service.ingress);
        let is_assigned = !self.nodes.has_pool || ingress_entries.any(|point| point.ip.as_deref() == Some(address));
        is_assigned && service_families.contains(&Family::of_text(address))
    }

    fn conditions(
        &self,
        listeners: &[ListenerStatus<'_>],
        addresses: &Result<Vec<String>, Rejection>,
    ) -> Vec<Condition> {
        let rejected: Vec<&str> =
            listeners.iter().filter(|item| item.rejection.is_some()).map(|item| item.listener.name.as_str()).collect();
        let summary = format!("not served: listener {}", rejected.join(", "));
        let gateway_rejection = listener::rejection(self.gateway.spec);
        let accepted = match &gateway_rejection {
            Some(rejection) => Condition::true_unless("Accepted", Some(rejection), ""),
            None if rejected.is_empty() => Condition::true_unless("Accepted", None, ""),
            None => Condition::new("Accepted", rejected.len() < listeners.len(), "ListenersNotValid", &summary),
        };
        let no_listeners = Rejection::new("Invalid", "no listener can be served");
        let serves_nothing = gateway_rejection.is_some() || listeners.iter().all(|item| !item.is_served());
        let obstacle = self.reach.and_then(|reach| reach.obstacle.as_ref());
        let message =
            obstacle.map(|cause| format!("exposed on a cluster IP only, because {cause}")).unwrap_or_default();
        vec![
            accepted,
            Condition::true_unless(
                "Programmed",
                serves_nothing.then_some(&no_listeners).or(addresses.as_ref().err()),
                &message,
            ),
        ]
    }
}

/// Converts a listener port to the form used for node ports.
fn to_node_port(port: ports::Port) -> Port {
    (port.transport.name().to_owned(), port.number.into())
}

/// The evaluated state of a listener.
struct ListenerStatus<'a> {
    listener: &'a Listener,
    verdict: &'a ListenerValidation,
    rejection: Option<Rejection>,
    kinds: Option<Rejection>,
    certificates: Result<(), Rejection>,
}

impl ListenerStatus<'_> {
    fn is_served(&self) -> bool {
        self.rejection.is_none() && self.certificates.is_ok()
    }

    fn to_status(&self, attached: usize, has_address: bool, current: &[Value], stamp: ConditionStamp<'_>) -> Value {
        let conflict = self.rejection.as_ref().filter(|_| self.verdict.is_conflicted);
        let conflicted = match conflict {
            Some(rejection) => Condition::new("Conflicted", true, rejection.reason, &rejection.message),
            None => Condition::new("Conflicted", false, "NoConflicts", ""),
        };
        let programmed = match (self.is_served(), has_address) {
            (true, true) => Condition::true_unless("Programmed", None, ""),
            (true, false) => Condition::new("Programmed", false, "Pending", "the Gateway has no address"),
            (false, _) => {
                Condition::new("Programmed", false, "Invalid", "see the listener's other conditions for the cause")
            }
        };
        let overlap = "another listener on this port has certificates for overlapping hostnames";
        let conditions = vec![
            Condition::true_unless("Accepted", self.rejection.as_ref(), ""),
            conflicted,
            Condition::true_unless("ResolvedRefs", self.kinds.as_ref().or(self.certificates.as_ref().err()), ""),
            programmed,
            Condition::only_if(self.verdict.overlaps, "OverlappingTLSConfig", "OverlappingHostnames", overlap),
        ];
        let kind = |kind: &RouteKind| json!({"group": GROUP, "kind": kind.name()});
        json!({
            "name": self.listener.name,
            "supportedKinds": self.verdict.kinds.iter().map(kind).collect::<Vec<_>>(),
            "attachedRoutes": attached,
            "conditions": merged(current, conditions, stamp),
        })
    }
}
