//! The routing table for Gateways and their routes, indexed by port.
//!
//! A host belongs to the Gateway whose route matches it most specifically, or to the older Gateway on a tie, so a more
//! specific listener alone cannot take over another Gateway's host. Within that Gateway, the request goes to the most
//! specific listener, and then to the route with the most specific host that has a matching rule. For the same path,
//! rules with more conditions come first, then those of the older route. The input is [`GatewayObjects`], interpreted
//! as defined in [`xebec_gateway`].
//!
//! TLS, TCP and UDP routes have one rule, stored under the path `/`, so the most specific host decides, and then the
//! older route.

mod matches;
mod objects;
mod rules;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(super) use objects::GatewayObjects;
use objects::{GatewayObject, RouteObject};
use rules::RankedRule;
use xebec_gateway::attach::{RouteCandidate, attach};
use xebec_gateway::host::{self, Specificity};
use xebec_gateway::hosts::{HostOwner, OwnerRecord, owners_first};
use xebec_gateway::listener;
use xebec_gateway::listener::ListenerValidation;
use xebec_gateway::ports::{self, Exposure};
use xebec_gateway::protocol::{ListenerProtocol, PortProtocol};
use xebec_gateway::reference::{self, Referrer};
use xebec_gateway::spec::{GatewaySpec, Listener as ListenerSpec};

use super::RouteQuery;
use super::backends::ServicePortRef;
use super::conditions::Conditions;
use super::ownership::HostAccess;
use super::paths::Paths;
use super::problem::Problem;
use super::route::{Owner, Route, RuleMatch};
use super::state::Name;

/// A port with the UID of the Gateway that it is dedicated to, or `None` if it is shared.
pub(super) type Port = (Option<String>, ports::Port);

/// The listeners and rules of each port.
#[derive(Debug, Default)]
pub(super) struct Gateways {
    ports: BTreeMap<Port, Listeners>,
    /// The referenced backends, indexed from zero.
    pub(super) backend_refs: BTreeMap<ServicePortRef, usize>,
    /// The certificate Secrets of listeners, each with the problem to report on the Gateway if it is unusable.
    pub(super) secrets: BTreeSet<(Name, Problem)>,
    /// The routes that are being served.
    pub(super) owners: BTreeSet<Owner>,
    access: HostAccess,
}

/// The listeners of a port.
#[derive(Debug)]
struct Listeners {
    port_protocol: PortProtocol,
    /// Whether any listener forwards byte streams.
    has_streams: bool,
    /// Listeners by hostname pattern.
    by_host: BTreeMap<String, Listener>,
}

#[derive(Debug)]
struct Listener {
    /// The rank of its Gateway by age; 0 is the oldest.
    age: usize,
    /// The namespace of its Gateway.
    namespace: String,
    /// Hostnames of rejected, more specific listeners of the same Gateway. This listener must not serve them, because
    /// it lacks their settings.
    excluded: Vec<String>,
    listener_protocol: ListenerProtocol,
    certificates: Vec<Name>,
    /// The rules of attached routes, by route hostname pattern.
    hosts: BTreeMap<String, Paths<ListenerRule>>,
}

/// One match of a route rule.
#[derive(Clone, Debug)]
struct ListenerRule {
    conditions: Arc<Conditions>,
    route: Arc<Route>,
}

/// The route that forwards a connection as a byte stream.
#[derive(Debug)]
pub(super) struct StreamMatch<'a> {
    pub(super) route: &'a Arc<Route>,
    /// Specificity of the host match.
    pub(super) specificity: Specificity,
    /// Whether the proxy terminates TLS.
    pub(super) terminates_tls: bool,
}

/// Identifies a listener by port and hostname pattern.
type ListenerKey = (Port, String);

/// A Gateway that routes can attach to, and the keys of its listeners.
struct ServedGateway<'a> {
    spec: &'a GatewaySpec,
    verdicts: Vec<ListenerValidation>,
    /// `None` for a listener that is not served.
    listener_keys: Vec<Option<ListenerKey>>,
}

impl Gateways {
    pub(super) fn new(objects: &GatewayObjects, access: HostAccess, record: &OwnerRecord) -> Gateways {
        let mut served = objects.served();
        if access.is_enforced() {
            owners_first(&mut served, record, |(name, gateway)| (name.namespace.as_str(), &gateway.spec));
        }
        let names: Vec<String> = served.iter().map(|(name, _)| name.to_string()).collect();
        let specs = served.iter().map(|(_, gateway)| &gateway.spec);
        let exposures = ports::exposures(names.iter().map(String::as_str).zip(specs));
        let (mut gateways, mut parents) = (Gateways { access, ..Gateways::default() }, BTreeMap::new());
        for (age, ((name, gateway), reach)) in served.into_iter().zip(&exposures).enumerate() {
            parents.insert(name, gateways.add_listeners(age, (name, gateway), reach, objects));
        }
        let mut rules = Vec::new();
        for ((_, name), route) in &objects.routes {
            let listener_keys = listener_keys(name, route, &parents, objects);
            let (passthrough, terminating): (BTreeSet<ListenerKey>, _) =
                listener_keys.into_iter().partition(|listener_key| {
                    gateways.listener_protocol(listener_key) == Some(ListenerProtocol::Passthrough)
                });
            for listener_group in [(passthrough, true), (terminating, false)]
                .into_iter()
                .filter(|(listener_keys, _)| !listener_keys.is_empty())
            {
                rules.extend(rules::build((name, route), listener_group, objects, &mut gateways));
            }
        }
        rules.sort_by(|left, right| left.rank.cmp(&right.rank));
        rules.iter().for_each(|rule| gateways.add(rule));
        gateways
    }

    /// Adds the listeners of a Gateway.
    fn add_listeners<'a>(
        &mut self,
        age: usize,
        (name, gateway): (&Name, &'a GatewayObject),
        reach: &Exposure,
        objects: &GatewayObjects,
    ) -> ServedGateway<'a> {
        let verdicts = listener::validate_listeners(&gateway.spec);
        let mut listener_keys = Vec::new();
        for (listener, verdict) in gateway.spec.listeners.iter().zip(&verdicts) {
            let Some(listener_protocol) = listener.listener_protocol().filter(|_| verdict.refusal.is_none()) else {
                listener_keys.push(None);
                continue;
            };
            let certificates = certificates(name, listener, objects);
            self.secrets.extend(certificates.iter().map(|secret| (secret.clone(), gateway.certificate_problem(name))));
            let number = ports::Port::of(listener);
            let port = (reach.own.contains(&number).then(|| gateway.uid.clone()), number);
            let new = || Listeners {
                port_protocol: listener_protocol.port_protocol(),
                has_streams: false,
                by_host: BTreeMap::new(),
            };
            let listeners = self.ports.entry(port.clone()).or_insert_with(new);
            listeners.has_streams |= listener_protocol.is_stream();
            let (namespace, excluded) = (name.namespace.clone(), excluded(listener, &gateway.spec, &verdicts));
            let added = Listener { age, namespace, excluded, listener_protocol, certificates, hosts: BTreeMap::new() };
            listeners.by_host.insert(listener.hostname.clone(), added);
            listener_keys.push(Some((port, listener.hostname.clone())));
        }
        ServedGateway { spec: &gateway.spec, verdicts, listener_keys }
    }

    fn add(&mut self, rule: &RankedRule<'_>) {
        for (port, hostname) in &*rule.listener_keys {
            let listener = self.ports.get_mut(port).and_then(|listeners| listeners.by_host.get_mut(hostname));
            let Some(listener) = listener else { continue };
            for host in rule.hosts {
                let entry = ListenerRule { conditions: rule.route_match.conditions.clone(), route: rule.route.clone() };
                listener.hosts.entry(host.clone()).or_default().rules_mut(&rule.route_match.path).push(entry);
            }
        }
    }

    fn listener_protocol(&self, (port, hostname): &ListenerKey) -> Option<ListenerProtocol> {
        Some(self.ports.get(port)?.by_host.get(hostname)?.listener_protocol)
    }

    /// Returns the protocol that clients use on a port, if anything is served there.
    pub(super) fn port_protocol(&self, port: &Port) -> Option<PortProtocol> {
        self.ports.get(port).map(|listeners| listeners.port_protocol)
    }

    /// Whether a host is reserved for stream routes, so that unmatched connections are rejected. On a port shared with
    /// Ingresses, the listener must name the host: a catch-all listener would reject the clients of others.
    pub(super) fn is_reserved_for_streams(&self, port: &Port, host: &str) -> bool {
        let Some(listeners) = self.ports.get(port) else { return false };
        if port.0.is_some() {
            return listeners.has_streams;
        }
        let mut names = host::patterns(host).filter(|pattern| !pattern.is_empty());
        let is_permitted = |listener: &&Listener| self.access.permits(host, &listener.namespace);
        let most_specific = names.find_map(|pattern| listeners.by_host.get(&*pattern).filter(is_permitted));
        most_specific.is_some_and(|listener| listener.listener_protocol.is_stream())
    }

    /// Returns the stream route for a host. `host` is empty if the client sent no server name.
    pub(super) fn stream(&self, port: &Port, host: &str, is_usable: impl Fn(&Name) -> bool) -> Option<StreamMatch<'_>> {
        let found = self.listener(port, host, is_usable);
        let (hostname, listener) = found.filter(|(_, listener)| listener.listener_protocol.is_stream())?;
        let specificity = listener.specificity(hostname, host)?;
        let owner = self.owner(port, host);
        let mut rules = host::patterns(host).filter_map(|pattern| listener.hosts.get(&*pattern));
        let (rule, _) = rules.find_map(|rules| rules.find(b"/", |rule| rule.is_permitted_by(owner)))?;
        Some(StreamMatch {
            route: &rule.route,
            specificity,
            terminates_tls: listener.listener_protocol.terminates_tls(),
        })
    }

    /// Whether an HTTP or gRPC route may match requests for this host.
    pub(super) fn has_http_route(&self, port: &Port, host: &str, is_usable: impl Fn(&Name) -> bool) -> bool {
        let found =
            self.listener(port, host, is_usable).filter(|(_, listener)| !listener.listener_protocol.is_stream());
        found.is_some_and(|(hostname, listener)| listener.specificity(hostname, host).is_some())
    }

    /// Finds the rule for a request on this port. `is_usable` returns whether a certificate Secret is usable.
    pub(super) fn find(
        &self,
        port: &Port,
        query: &RouteQuery<'_>,
        is_usable: impl Fn(&Name) -> bool,
    ) -> Option<RuleMatch<'_>> {
        let found = self.listener(port, query.host, is_usable);
        let (hostname, listener) = found.filter(|(_, listener)| !listener.listener_protocol.is_stream())?;
        let owner = self.owner(port, query.host);
        let is_match = |rule: &ListenerRule| rule.is_permitted_by(owner) && rule.conditions.matches(query.request);
        host::patterns(query.host).find_map(|pattern| {
            let rules = listener.hosts.get(&*pattern)?;
            let (rule, matched) = rules.find(query.path, is_match)?;
            let specificity = host::specificity(&pattern).max(host::specificity(hostname));
            Some(RuleMatch { route: &rule.route, matched, specificity: Some(specificity) })
        })
    }

    /// Returns the certificate Secrets for a host and the specificity of their listener, which is `None` if none of its
    /// routes matches the host.
    pub(super) fn certificates(
        &self,
        port: &Port,
        host: &str,
        is_usable: impl Fn(&Name) -> bool,
    ) -> Option<(&[Name], Option<Specificity>)> {
        let (hostname, listener) = self.listener(port, host, is_usable)?;
        Some((listener.certificates.as_slice(), listener.specificity(hostname, host)))
    }

    /// Returns the host's owner. Ownership applies only on shared ports.
    fn owner(&self, port: &Port, host: &str) -> Option<&HostOwner> {
        if port.0.is_none() { self.access.owner(host) } else { None }
    }

    /// Returns the listener for a host and its hostname pattern. A listener that terminates TLS without a usable
    /// certificate is skipped.
    fn listener(&self, port: &Port, host: &str, is_usable: impl Fn(&Name) -> bool) -> Option<(&String, &Listener)> {
        let by_host = &self.ports.get(port)?.by_host;
        let mut gateways = BTreeSet::new();
        let matching = host::patterns(host).filter_map(|pattern| by_host.get_key_value(&*pattern));
        let owner = self.owner(port, host);
        let matching = matching.filter(|(_, listener)| listener.may_serve(host, owner));
        let most_specific = matching.filter(|(_, listener)| gateways.insert(listener.age));
        let usable = most_specific.filter(|(_, listener)| {
            !listener.listener_protocol.terminates_tls() || listener.certificates.iter().any(&is_usable)
        });
        usable.max_by_key(|(hostname, listener)| (listener.specificity(hostname, host), Reverse(listener.age)))
    }
}

impl ListenerRule {
    fn is_permitted_by(&self, owner: Option<&HostOwner>) -> bool {
        owner.is_none_or(|owner| owner.permits_route(&self.route.owner.name.namespace))
    }
}

impl Listener {
    fn may_serve(&self, host: &str, owner: Option<&HostOwner>) -> bool {
        owner.is_none_or(|owner| owner.permits(&self.namespace))
            && !self.excluded.iter().any(|pattern| host::matches(pattern, host))
    }

    /// Returns the higher specificity of the listener's hostname and that of its best matching route, or `None` if no
    /// route matches the host.
    fn specificity(&self, hostname: &str, host: &str) -> Option<Specificity> {
        let route = host::patterns(host).find(|pattern| self.hosts.contains_key(&**pattern))?;
        Some(host::specificity(&route).max(host::specificity(hostname)))
    }
}

/// Returns the hostnames of rejected listeners on the same port that are more specific than this one.
fn excluded(listener: &ListenerSpec, gateway: &GatewaySpec, verdicts: &[ListenerValidation]) -> Vec<String> {
    let listeners = gateway.listeners.iter().zip(verdicts);
    let rejected = listeners.filter(|(other, verdict)| verdict.refusal.is_some() && other.port == listener.port);
    let hostnames = rejected.map(|(other, _)| &other.hostname);
    hostnames.filter(|other| host::specificity(other) > host::specificity(&listener.hostname)).cloned().collect()
}

/// Returns the certificate Secrets that a listener is allowed to reference.
fn certificates(gateway: &Name, listener: &ListenerSpec, objects: &GatewayObjects) -> Vec<Name> {
    let from = Referrer::gateway(&gateway.namespace);
    let secret = |named| reference::secret(named, from, &objects.any_grant()).ok();
    let named = listener.tls.certificate_refs.iter().filter(|_| listener.terminates_tls()).filter_map(secret);
    named.map(|(namespace, name)| Name::new(namespace, name)).collect()
}

/// Returns the keys of the listeners that a route attaches to.
fn listener_keys(
    name: &Name,
    route: &RouteObject,
    parents: &BTreeMap<&Name, ServedGateway<'_>>,
    objects: &GatewayObjects,
) -> BTreeSet<ListenerKey> {
    let labels = || objects.namespaces.get(&name.namespace);
    let candidate = RouteCandidate {
        kind: route.kind,
        namespace: &name.namespace,
        labels: &labels,
        hostnames: &route.spec.hostnames,
    };
    let mut listener_keys = BTreeSet::new();
    for parent in &route.spec.parent_refs {
        let Some((namespace, gateway)) = parent.gateway(&name.namespace) else { continue };
        let Some(parents) = parents.get(&Name::new(namespace, gateway)) else { continue };
        let attached = attach(parent, candidate, (namespace, parents.spec), &parents.verdicts).unwrap_or_default();
        listener_keys.extend(attached.into_iter().filter_map(|index| parents.listener_keys.get(index)?.clone()));
    }
    listener_keys
}
