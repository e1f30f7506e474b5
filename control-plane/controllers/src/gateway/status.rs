//! What is true of Gateways: which listeners are served, how many routes attach to each, and where they are reached.
//!
//! One key serves all Gateways, since they share the nodes and their ports. A route that comes or goes concerns only those that it names:
//! each has a key of its own too, for that.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};
use xebec_api::family::Family;
use xebec_api::gateway::listener::{self, Verdict};
use xebec_api::gateway::ports::{self, Reach};
use xebec_api::gateway::reference::{self, Referrer};
use xebec_api::gateway::spec::{GatewaySpec, Listener, Reference};
use xebec_api::gateway::{GROUP, Refusal, RouteKind, precedence};
use xebec_api::service::{ServiceFacts, families};
use xebec_api::value::list;

use super::conditions::{Condition, Stamp, merged};
use super::{Gateway, any_grant, asks_otherwise, labels, routes_in, served_wish, services};
use crate::action::{Action, Outcome};
use crate::controller::{Controller, Key};
use crate::ingress::hosts;
use crate::ingress::status::{addresses, is_reached_at, moves_proxy};
use crate::resource::{ObjectRef, Resource};
use crate::service_lb::{self, Port};
use crate::time::Moment;
use crate::world::{Entry, Transition, World};

/// A Gateway's status has no room for more.
const MOST_ADDRESSES: usize = 16;
/// Gateways that are written to in one look; the next follows at once.
const BATCH: usize = 500;

pub(crate) fn interest(world: &World, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let key = |gateway: ObjectRef| Key::new(Controller::GatewayStatus, gateway);
    let concerns_all = match change.object.resource {
        of if of.route_kind().is_some() => {
            let routes = change.sides().filter(|_| asks_otherwise(change));
            keys.extend(routes.flat_map(gateways_of).map(key));
            false
        }
        Resource::GATEWAYS | Resource::GATEWAY_CLASSES | Resource::REFERENCE_GRANTS => asks_otherwise(change),
        Resource::NAMESPACES => {
            let has_routes = || routes_in(world, &change.object.name).next().is_some();
            change.before.map(labels) != change.after.map(labels) && has_routes()
        }
        Resource::SECRETS => world.naming(change.object).next().is_some(),
        Resource::SERVICES => {
            let is_of_gateway = |service: &Entry| !services::of(service).is_empty();
            let has_rival = || service_lb::rivals_of(world, change).any(is_of_gateway);
            change.sides().any(is_of_gateway) || moves_proxy(world, change) || has_rival()
        }
        _ if hosts::affects_enforced_record(change.object) => world.all(Resource::GATEWAYS).nth(1).is_some(),
        _ => moves_proxy(world, change),
    };
    if concerns_all {
        keys.insert(key(ObjectRef::cluster(Resource::GATEWAYS, "")));
    }
}

/// Those that a route names.
fn gateways_of(route: &Entry) -> impl Iterator<Item = ObjectRef> {
    route.facts.route().into_iter().flat_map(|facts| facts.gateways(&route.reference.namespace))
}

/// Looks at one Gateway; without a name at all of them, and at the Services that they need.
pub(crate) fn reconcile(world: &World, object: &ObjectRef, now: Moment) -> Outcome {
    let is_for_all = object.name.is_empty();
    let meant = world.all(Resource::GATEWAYS).filter(|gateway| is_for_all || gateway.reference == *object);
    let gateways: Vec<Gateway<'_>> = meant.filter_map(|gateway| Gateway::of(world, gateway)).collect();
    if gateways.is_empty() && !is_for_all {
        return Outcome::default();
    }
    let reaches = reaches(world);
    let nodes = Nodes { has_pool: service_lb::has_pool(world), lost: service_lb::lost_by_proxy(world) };
    let now = now.stamp();
    let settle = |gateway: &Gateway<'_>| {
        let reach = reaches.get(&gateway.entry.reference).map(|(_, reach)| reach);
        let stamp = Stamp { now: &now, generation: gateway.entry.meta().generation };
        StatusInputs { world, gateway, reach, nodes: &nodes }.settle(stamp)
    };
    let mut actions = if is_for_all { services::settle(world, &reaches) } else { Vec::new() };
    let written: Vec<Action> = gateways.iter().filter_map(settle).take(BATCH).collect();
    let is_first_part = written.len() == BATCH;
    actions.extend(written);
    Outcome { actions, requeue: is_first_part.then_some(Duration::ZERO) }
}

/// Where each Gateway that the proxy serves is reached.
fn reaches(world: &World) -> BTreeMap<&ObjectRef, (&Entry, Reach)> {
    let all = world.all(Resource::GATEWAYS);
    let mut served: Vec<(&Entry, &GatewaySpec)> =
        all.filter_map(|gateway| Some((gateway, served_wish(world, gateway)?))).collect();
    served.sort_by_key(|(gateway, _)| precedence(gateway.meta()));
    let record = hosts::enforced_record(world);
    xebec_api::hosts::owners_first(&mut served, &record, |(gateway, spec)| (&*gateway.reference.namespace, *spec));
    let name =
        |(gateway, _): &(&Entry, &GatewaySpec)| format!("{}/{}", gateway.reference.namespace, gateway.reference.name);
    let names: Vec<String> = served.iter().map(name).collect();
    let reaches = ports::reaches(names.iter().map(String::as_str).zip(served.iter().map(|(_, spec)| *spec)));
    served.iter().zip(reaches).map(|((gateway, _), reach)| (&gateway.reference, (*gateway, reach))).collect()
}

/// What all Gateways share.
struct Nodes<'a> {
    /// Services have addresses set aside for them, and answer at no others.
    has_pool: bool,
    /// The ports of the nodes that the proxy does without, and who has them.
    lost: Vec<(Port, &'a ObjectRef)>,
}

/// A Gateway and all that its status depends on.
struct StatusInputs<'a> {
    world: &'a World,
    gateway: &'a Gateway<'a>,
    /// Absent: it is refused as a whole.
    reach: Option<&'a Reach>,
    nodes: &'a Nodes<'a>,
}

impl StatusInputs<'_> {
    fn settle(&self, stamp: Stamp<'_>) -> Option<Action> {
        let entry = self.gateway.entry;
        let present = entry.object.to_value();
        let (addresses, taken, attached) = (self.addresses(), self.taken(), self.attached());
        let listeners: Vec<ListenerStatus> =
            self.listeners().map(|(one, verdict)| self.judge(one, verdict, &taken)).collect();
        let show = |(judgement, attached): (&ListenerStatus<'_>, usize)| {
            let before = list(&present, "/status/listeners").iter().find(|one| one["name"] == judgement.listener.name);
            let conditions = before.map_or(&[][..], |before| list(before, "/conditions"));
            judgement.show(attached, addresses.is_ok(), conditions, stamp)
        };
        let shown: Vec<Value> = listeners.iter().zip(attached).map(show).collect();
        let conditions = merged(list(&present, "/status/conditions"), self.conditions(&listeners, &addresses), stamp);
        let address = |value: &String| json!({"type": "IPAddress", "value": value});
        let addresses: Vec<Value> = addresses.unwrap_or_default().iter().map(address).collect();
        let addresses = if addresses.is_empty() { json!(null) } else { json!(addresses) };
        let status = json!({"addresses": addresses, "conditions": conditions, "listeners": shown});
        let is_so =
            ["addresses", "conditions", "listeners"].iter().all(|field| present["status"][field] == status[field]);
        (!is_so).then(|| Action::Patch { target: entry.exactly(), status: true, patch: json!({"status": status}) })
    }

    fn listeners(&self) -> impl Iterator<Item = (&Listener, &Verdict)> {
        self.gateway.spec.listeners.iter().zip(&self.gateway.verdicts)
    }

    /// How many routes each listener has.
    fn attached(&self) -> Vec<usize> {
        let own = &self.gateway.entry.reference;
        let mut counts = vec![0; self.gateway.spec.listeners.len()];
        for route in self.world.naming(own) {
            let namespace = &route.reference.namespace;
            let accepted = route.facts.route().filter(|facts| facts.refusal().is_none());
            let parents = accepted.into_iter().flat_map(|facts| &facts.spec.parent_refs);
            let parents = parents.filter(|parent| parent.gateway(namespace) == Some((&*own.namespace, &*own.name)));
            let places = parents.filter_map(|parent| self.gateway.attach(self.world, route, parent).ok());
            // A route may name a listener twice.
            places.flatten().collect::<BTreeSet<usize>>().into_iter().for_each(|place| counts[place] += 1);
        }
        counts
    }

    /// Its ports of the nodes that somebody else has, who is no Gateway.
    fn taken(&self) -> BTreeMap<Port, String> {
        let Some(reach) = self.reach.filter(|reach| reach.obstacle.is_none()) else { return BTreeMap::new() };
        let told = |((_, port), owner): &(Port, &ObjectRef)| format!("port {port} of the nodes is that of {owner}");
        let mut taken: BTreeMap<Port, String> =
            self.nodes.lost.iter().map(|lost| (lost.0.clone(), told(lost))).collect();
        // A Service has all of its ports or none.
        if let Some(lost) = service_lb::lost_by(self.world, &services::reference(self.gateway.entry)).first() {
            taken.extend(reach.own.iter().map(|port| (of_nodes(*port), told(lost))));
        }
        taken
    }

    fn judge<'b>(
        &self,
        listener: &'b Listener,
        verdict: &'b Verdict,
        taken: &BTreeMap<Port, String>,
    ) -> ListenerStatus<'b> {
        let lost =
            taken.get(&of_nodes(ports::Port::of(listener))).map(|message| Refusal::new("PortUnavailable", message));
        let kinds = "allowedRoutes.kinds names kinds that are not supported here";
        let kinds = verdict.has_other_kinds.then(|| Refusal::new("InvalidRouteKinds", kinds));
        let certificates = if listener.ends_tls() { self.certificates(listener) } else { Ok(()) };
        ListenerStatus { listener, verdict, refusal: verdict.refusal.clone().or(lost), kinds, certificates }
    }

    /// Why there are none, or not all.
    fn certificates(&self, listener: &Listener) -> Result<(), Refusal> {
        let named = &listener.tls.certificate_refs;
        let unnamed = || Refusal::new("InvalidCertificateRef", "tls.certificateRefs names no Secret");
        named.first().ok_or_else(unnamed)?;
        named.iter().try_for_each(|named| self.certificate(named))
    }

    fn certificate(&self, named: &Reference) -> Result<(), Refusal> {
        let from = Referrer::gateway(&self.gateway.entry.reference.namespace);
        let (namespace, name) = reference::secret(named, from, &any_grant(self.world))?;
        let invalid = |why: &str| Refusal::new("InvalidCertificateRef", format!("Secret {namespace}/{name} {why}"));
        let secret = self.world.get(&ObjectRef::new(Resource::SECRETS, namespace, name));
        let data =
            secret.ok_or_else(|| invalid("is not there"))?.object.decode::<Secret>().ok().and_then(|read| read.data);
        let holds = |key: &str, what: &str| {
            let text = data.as_ref().and_then(|data| data.get(key)).map(|data| String::from_utf8_lossy(&data.0));
            text.is_some_and(|text| text.contains("-----BEGIN ") && text.contains(what))
        };
        match (holds("tls.crt", "CERTIFICATE-----"), holds("tls.key", "PRIVATE KEY-----")) {
            (true, true) => Ok(()),
            (false, _) => Err(invalid("has no certificate in tls.crt")),
            (_, false) => Err(invalid("has no private key in tls.key")),
        }
    }

    /// Where it is reached; or why it is not.
    fn addresses(&self) -> Result<Vec<String>, Refusal> {
        let message = "it has no address yet; it gets one when a node has a proxy that is ready";
        let pending = || Refusal::new("AddressNotAssigned", message);
        let reach = self.reach.filter(|_| addresses(self.world).next().is_some()).ok_or_else(pending)?;
        let service = self.world.get(&services::reference(self.gateway.entry)).and_then(|entry| entry.object.service());
        let is_led = |address: &str| reach.own.is_empty() || self.leads(service, address);
        let present: Vec<&str> = match reach.obstacle {
            None => addresses(self.world).filter(|address| is_led(address)).take(MOST_ADDRESSES).collect(),
            Some(_) => service.and_then(|service| service.spec.cluster_ip.as_deref()).into_iter().collect(),
        };
        let is_usable = |address: &str| match reach.obstacle {
            None => is_reached_at(self.world, address) && is_led(address),
            Some(_) => present.contains(&address),
        };
        let asked = self.gateway.spec.addresses.iter().map(|address| address.value.as_str());
        let asked: Vec<&str> = asked.filter(|value| !value.is_empty()).collect();
        if let Some(other) = asked.iter().find(|value| !is_usable(value)) {
            let message =
                format!("address {other} is none of those at which it can be reached: {}", present.join(", "));
            return Err(Refusal::new("AddressNotUsable", message));
        }
        let chosen = if asked.is_empty() { present } else { asked };
        let chosen: Vec<String> = chosen.into_iter().take(MOST_ADDRESSES).map(str::to_owned).collect();
        if chosen.is_empty() { Err(pending()) } else { Ok(chosen) }
    }

    /// Whether its Service leads ports of its own to the proxy at this address: at those of the Service's families, and of the pool only at
    /// those that it has.
    fn leads(&self, service: Option<&ServiceFacts>, address: &str) -> bool {
        let first = self.world.settings().cluster_cidr.first_family();
        let led = service.map_or_else(|| vec![first], |service| families(&service.spec));
        let mut points = service.into_iter().flat_map(|service| &service.ingress);
        let has_it = !self.nodes.has_pool || points.any(|point| point.ip.as_deref() == Some(address));
        has_it && led.contains(&Family::of_text(address))
    }

    fn conditions(&self, listeners: &[ListenerStatus<'_>], addresses: &Result<Vec<String>, Refusal>) -> Vec<Condition> {
        let refused: Vec<&str> =
            listeners.iter().filter(|one| one.refusal.is_some()).map(|one| one.listener.name.as_str()).collect();
        let told = format!("not served: listener {}", refused.join(", "));
        let whole = listener::refusal(self.gateway.spec);
        let accepted = match &whole {
            Some(refusal) => Condition::unless("Accepted", Some(refusal), ""),
            None if refused.is_empty() => Condition::unless("Accepted", None, ""),
            None => Condition::new("Accepted", refused.len() < listeners.len(), "ListenersNotValid", &told),
        };
        let idle = Refusal::new("Invalid", "no listener can be served");
        let is_idle = whole.is_some() || listeners.iter().all(|one| !one.is_served());
        let obstacle = self.reach.and_then(|reach| reach.obstacle.as_ref());
        let place =
            obstacle.map(|why| format!("reached at an address in the cluster, since {why}")).unwrap_or_default();
        vec![accepted, Condition::unless("Programmed", is_idle.then_some(&idle).or(addresses.as_ref().err()), &place)]
    }
}

/// As the nodes' ports are named.
fn of_nodes(port: ports::Port) -> Port {
    (port.transport.name().to_owned(), port.number.into())
}

/// What is true of a listener.
struct ListenerStatus<'a> {
    listener: &'a Listener,
    verdict: &'a Verdict,
    refusal: Option<Refusal>,
    kinds: Option<Refusal>,
    certificates: Result<(), Refusal>,
}

impl ListenerStatus<'_> {
    fn is_served(&self) -> bool {
        self.refusal.is_none() && self.certificates.is_ok()
    }

    fn show(&self, attached: usize, is_reached: bool, present: &[Value], stamp: Stamp<'_>) -> Value {
        let conflict = self.refusal.as_ref().filter(|_| self.verdict.is_conflicted);
        let conflicted = match conflict {
            Some(refusal) => Condition::new("Conflicted", true, refusal.reason, &refusal.message),
            None => Condition::new("Conflicted", false, "NoConflicts", ""),
        };
        let programmed = match (self.is_served(), is_reached) {
            (true, true) => Condition::unless("Programmed", None, ""),
            (true, false) => Condition::new("Programmed", false, "Pending", "the Gateway has no address"),
            (false, _) => Condition::new("Programmed", false, "Invalid", "the other conditions say why"),
        };
        let overlap = "another listener of this port has certificates for some of the same hosts";
        let conditions = vec![
            Condition::unless("Accepted", self.refusal.as_ref(), ""),
            conflicted,
            Condition::unless("ResolvedRefs", self.kinds.as_ref().or(self.certificates.as_ref().err()), ""),
            programmed,
            Condition::only_if(self.verdict.overlaps, "OverlappingTLSConfig", "OverlappingHostnames", overlap),
        ];
        let kind = |kind: &RouteKind| json!({"group": GROUP, "kind": kind.name()});
        json!({
            "name": self.listener.name,
            "supportedKinds": self.verdict.kinds.iter().map(kind).collect::<Vec<_>>(),
            "attachedRoutes": attached,
            "conditions": merged(present, conditions, stamp),
        })
    }
}
