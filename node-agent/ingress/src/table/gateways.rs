//! Gateways and their routes, by where requests come in.
//!
//! A host is the Gateway's whose route names it most closely, or the older one's of two: nobody takes another's host by a listener that is
//! closer. Of that Gateway, the closest listener has a request, and among its routes the one with the closest host that has a rule for it. At
//! one path, rules that want more of a request come before those that want less, and then those of the older route. What all this is made of
//! was heard ([`GatewayObjects`]), and means what [`xebec_api::gateway`] says.
//!
//! Routes that lead whole connections have one rule, which stands at the path `/`: so the closest host decides, and then the older route.

mod matches;
mod objects;
mod rules;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use xebec_api::gateway::attach::{Applicant, attach};
use xebec_api::gateway::host::{self, Closeness};
use xebec_api::gateway::listener::{self, Verdict};
use xebec_api::gateway::ports::{self, Reach};
use xebec_api::gateway::protocol::{ListenerProtocol, PortProtocol};
use xebec_api::gateway::reference::{self, Referrer};
use xebec_api::gateway::spec::{GatewaySpec, Listener as ListenerSpec};
use xebec_api::hosts::{HostOwner, Record, owners_first};

use super::RouteQuery;
use super::backends::ServicePortRef;
use super::conditions::Conditions;
use super::ownership::HostAccess;
use super::paths::Paths;
use super::problem::Problem;
use super::route::{Owner, Route, RuleMatch};
use super::world::Name;
pub(super) use objects::GatewayObjects;
use objects::{GatewayObject, RouteObject};
use rules::RankedRule;

/// A port of a Gateway that has it for itself, by its uid; or one that Gateways share.
pub(super) type Port = (Option<String>, ports::Port);

/// What is served at each port.
#[derive(Debug, Default)]
pub(super) struct Gateways {
    ports: BTreeMap<Port, Listeners>,
    /// The backends, numbered from zero.
    pub(super) wanted: BTreeMap<ServicePortRef, usize>,
    /// The Secrets that listeners have certificates from, with what to say to a Gateway that names one if it cannot be used.
    pub(super) secrets: BTreeSet<(Name, Problem)>,
    /// The routes that lead somewhere.
    pub(super) owners: BTreeSet<Owner>,
    access: HostAccess,
}

/// The listeners of a port.
#[derive(Debug)]
struct Listeners {
    port_protocol: PortProtocol,
    /// Some of them lead whole connections.
    has_streams: bool,
    /// By the pattern of their hosts.
    by_host: BTreeMap<String, Listener>,
}

#[derive(Debug)]
struct Listener {
    /// How many Gateways are older than its own.
    age: usize,
    /// That of its Gateway.
    namespace: String,
    /// The hosts of closer listeners of its Gateway that are refused. It must not serve them without what those ask for.
    excluded: Vec<String>,
    listener_protocol: ListenerProtocol,
    certificates: Vec<Name>,
    /// The rules of its routes, by the patterns of the routes' hosts.
    hosts: BTreeMap<String, Paths<Rule>>,
}

/// One way in which requests come to a route.
#[derive(Clone, Debug)]
struct Rule {
    conditions: Arc<Conditions>,
    route: Arc<Route>,
}

/// What leads a connection as a whole.
#[derive(Debug)]
pub(super) struct Stream<'a> {
    pub(super) route: &'a Arc<Route>,
    /// How close its host is.
    pub(super) closeness: Closeness,
    /// TLS ends here.
    pub(super) ends_tls: bool,
}

/// Where a listener is: at a port, for the hosts of a pattern.
type ListenerKey = (Port, String);

/// A Gateway that routes attach to, and where its listeners are.
struct ServedGateway<'a> {
    spec: &'a GatewaySpec,
    verdicts: Vec<Verdict>,
    /// Absent: the listener is not served.
    listener_keys: Vec<Option<ListenerKey>>,
}

impl Gateways {
    pub(super) fn new(heard: &GatewayObjects, access: HostAccess, record: &Record) -> Gateways {
        let mut served = heard.served();
        if access.is_enforced() {
            owners_first(&mut served, record, |(name, gateway)| (name.namespace.as_str(), &gateway.spec));
        }
        let names: Vec<String> = served.iter().map(|(name, _)| name.to_string()).collect();
        let specs = served.iter().map(|(_, gateway)| &gateway.spec);
        let reaches = ports::reaches(names.iter().map(String::as_str).zip(specs));
        let (mut gateways, mut taking) = (Gateways { access, ..Gateways::default() }, BTreeMap::new());
        for (age, ((name, gateway), reach)) in served.into_iter().zip(&reaches).enumerate() {
            taking.insert(name, gateways.open(age, (name, gateway), reach, heard));
        }
        let mut rules = Vec::new();
        for ((_, name), route) in &heard.routes {
            let listener_keys = listener_keys(name, route, &taking, heard);
            let (passing, ending): (BTreeSet<ListenerKey>, _) = listener_keys.into_iter().partition(|listener_key| {
                gateways.listener_protocol(listener_key) == Some(ListenerProtocol::Passthrough)
            });
            for listener_keys in
                [(passing, true), (ending, false)].into_iter().filter(|(listener_keys, _)| !listener_keys.is_empty())
            {
                rules.extend(rules::of((name, route), listener_keys, heard, &mut gateways));
            }
        }
        rules.sort_by(|one, other| one.rank.cmp(&other.rank));
        rules.iter().for_each(|rule| gateways.add(rule));
        gateways
    }

    /// Makes room for a Gateway's listeners.
    fn open<'a>(
        &mut self,
        age: usize,
        (name, gateway): (&Name, &'a GatewayObject),
        reach: &Reach,
        heard: &GatewayObjects,
    ) -> ServedGateway<'a> {
        let verdicts = listener::judge(&gateway.spec);
        let mut listener_keys = Vec::new();
        for (listener, verdict) in gateway.spec.listeners.iter().zip(&verdicts) {
            let Some(listener_protocol) = listener.listener_protocol().filter(|_| verdict.refusal.is_none()) else {
                listener_keys.push(None);
                continue;
            };
            let certificates = certificates(name, listener, heard);
            self.secrets.extend(certificates.iter().map(|secret| (secret.clone(), gateway.unsaid(name))));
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
            let opened = Listener { age, namespace, excluded, listener_protocol, certificates, hosts: BTreeMap::new() };
            listeners.by_host.insert(listener.hostname.clone(), opened);
            listener_keys.push(Some((port, listener.hostname.clone())));
        }
        ServedGateway { spec: &gateway.spec, verdicts, listener_keys }
    }

    fn add(&mut self, rule: &RankedRule<'_>) {
        for (port, hostname) in &*rule.listener_keys {
            let listener = self.ports.get_mut(port).and_then(|listeners| listeners.by_host.get_mut(hostname));
            let Some(listener) = listener else { continue };
            for host in rule.hosts {
                let entry = Rule { conditions: rule.route_match.conditions.clone(), route: rule.route.clone() };
                listener.hosts.entry(host.clone()).or_default().at(&rule.route_match.path).push(entry);
            }
        }
    }

    /// What is spoken at a listener.
    fn listener_protocol(&self, (port, hostname): &ListenerKey) -> Option<ListenerProtocol> {
        Some(self.ports.get(port)?.by_host.get(hostname)?.listener_protocol)
    }

    /// How clients begin at a port, if anything is served there.
    pub(super) fn port_protocol(&self, port: &Port) -> Option<PortProtocol> {
        self.ports.get(port).map(|listeners| listeners.port_protocol)
    }

    /// Whether a host is for whole connections alone, so that others are refused. At a port that Gateways share with Ingresses, a listener
    /// must name the host for that: one for all hosts would refuse clients of others.
    pub(super) fn keeps_for_streams(&self, port: &Port, host: &str) -> bool {
        let Some(listeners) = self.ports.get(port) else { return false };
        if port.0.is_some() {
            return listeners.has_streams;
        }
        let mut names = host::patterns(host).filter(|pattern| !pattern.is_empty());
        let is_permitted = |one: &&Listener| self.access.permits(host, &one.namespace);
        let closest = names.find_map(|pattern| listeners.by_host.get(&*pattern).filter(is_permitted));
        closest.is_some_and(|one| one.listener_protocol.is_stream())
    }

    /// Who gets a whole connection for a host, which is empty if the client names none.
    pub(super) fn stream(&self, port: &Port, host: &str, is_there: impl Fn(&Name) -> bool) -> Option<Stream<'_>> {
        let found = self.listener(port, host, is_there);
        let (hostname, listener) = found.filter(|(_, listener)| listener.listener_protocol.is_stream())?;
        let closeness = listener.closeness(hostname, host)?;
        let owner = self.owner(port, host);
        let mut rules = host::patterns(host).filter_map(|pattern| listener.hosts.get(&*pattern));
        let (rule, _) = rules.find_map(|rules| rules.find(b"/", |rule| rule.is_permitted_by(owner)))?;
        Some(Stream { route: &rule.route, closeness, ends_tls: listener.listener_protocol.ends_tls() })
    }

    /// Whether requests for a host may find a route here.
    pub(super) fn takes_requests(&self, port: &Port, host: &str, is_there: impl Fn(&Name) -> bool) -> bool {
        let found = self.listener(port, host, is_there).filter(|(_, listener)| !listener.listener_protocol.is_stream());
        found.is_some_and(|(hostname, listener)| listener.closeness(hostname, host).is_some())
    }

    /// Who gets a request that came in at this port. `is_there` knows the Secrets that can be used.
    pub(super) fn find(
        &self,
        port: &Port,
        query: &RouteQuery<'_>,
        is_there: impl Fn(&Name) -> bool,
    ) -> Option<RuleMatch<'_>> {
        let found = self.listener(port, query.host, is_there);
        let (hostname, listener) = found.filter(|(_, listener)| !listener.listener_protocol.is_stream())?;
        let owner = self.owner(port, query.host);
        let fits = |rule: &Rule| rule.is_permitted_by(owner) && rule.conditions.fit(query.request);
        host::patterns(query.host).find_map(|pattern| {
            let rules = listener.hosts.get(&*pattern)?;
            let (rule, matched) = rules.find(query.path, fits)?;
            let closeness = host::closeness(&pattern).max(host::closeness(hostname));
            Some(RuleMatch { route: &rule.route, matched, closeness: Some(closeness) })
        })
    }

    /// The Secrets with certificates for a host, and how close the listener is that has them; `None` if no route of its is for the host.
    pub(super) fn certificates(
        &self,
        port: &Port,
        host: &str,
        is_there: impl Fn(&Name) -> bool,
    ) -> Option<(&[Name], Option<Closeness>)> {
        let (hostname, listener) = self.listener(port, host, is_there)?;
        Some((listener.certificates.as_slice(), listener.closeness(hostname, host)))
    }

    /// Hosts have owners at the ports that namespaces share.
    fn owner(&self, port: &Port, host: &str) -> Option<&HostOwner> {
        if port.0.is_none() { self.access.owner(host) } else { None }
    }

    /// The listener that has a host, and the pattern of its hosts. One that ends TLS and has no certificate is closed.
    fn listener(&self, port: &Port, host: &str, is_there: impl Fn(&Name) -> bool) -> Option<(&String, &Listener)> {
        let by_host = &self.ports.get(port)?.by_host;
        let mut gateways = BTreeSet::new();
        let all = host::patterns(host).filter_map(|pattern| by_host.get_key_value(&*pattern));
        let owner = self.owner(port, host);
        let all = all.filter(|(_, listener)| listener.may_serve(host, owner));
        let closest = all.filter(|(_, listener)| gateways.insert(listener.age));
        let open = closest.filter(|(_, listener)| {
            !listener.listener_protocol.ends_tls() || listener.certificates.iter().any(&is_there)
        });
        open.max_by_key(|(hostname, listener)| (listener.closeness(hostname, host), Reverse(listener.age)))
    }
}

impl Rule {
    fn is_permitted_by(&self, owner: Option<&HostOwner>) -> bool {
        owner.is_none_or(|owner| owner.permits_route(&self.route.owner.name.namespace))
    }
}

impl Listener {
    fn may_serve(&self, host: &str, owner: Option<&HostOwner>) -> bool {
        owner.is_none_or(|owner| owner.permits(&self.namespace))
            && !self.excluded.iter().any(|pattern| host::matches(pattern, host))
    }

    /// How close the host of its closest route is, and its own; `None` if no route is for the host.
    fn closeness(&self, hostname: &str, host: &str) -> Option<Closeness> {
        let route = host::patterns(host).find(|pattern| self.hosts.contains_key(&**pattern))?;
        Some(host::closeness(&route).max(host::closeness(hostname)))
    }
}

/// The hostnames of the refused listeners that are closer than this one, at its port.
fn excluded(listener: &ListenerSpec, gateway: &GatewaySpec, verdicts: &[Verdict]) -> Vec<String> {
    let all = gateway.listeners.iter().zip(verdicts);
    let refused = all.filter(|(other, verdict)| verdict.refusal.is_some() && other.port == listener.port);
    let hostnames = refused.map(|(other, _)| &other.hostname);
    hostnames.filter(|other| host::closeness(other) > host::closeness(&listener.hostname)).cloned().collect()
}

/// The Secrets that a listener may have certificates from.
fn certificates(gateway: &Name, listener: &ListenerSpec, heard: &GatewayObjects) -> Vec<Name> {
    let from = Referrer::gateway(&gateway.namespace);
    let secret = |named| reference::secret(named, from, &heard.any_grant()).ok();
    let named = listener.tls.certificate_refs.iter().filter(|_| listener.ends_tls()).filter_map(secret);
    named.map(|(namespace, name)| Name::new(namespace, name)).collect()
}

/// Where the listeners are that take a route.
fn listener_keys(
    name: &Name,
    route: &RouteObject,
    taking: &BTreeMap<&Name, ServedGateway<'_>>,
    heard: &GatewayObjects,
) -> BTreeSet<ListenerKey> {
    let labels = || heard.namespaces.get(&name.namespace);
    let applicant =
        Applicant { kind: route.kind, namespace: &name.namespace, labels: &labels, hostnames: &route.spec.hostnames };
    let mut listener_keys = BTreeSet::new();
    for parent in &route.spec.parent_refs {
        let Some((namespace, gateway)) = parent.gateway(&name.namespace) else { continue };
        let Some(taking) = taking.get(&Name::new(namespace, gateway)) else { continue };
        let attached = attach(parent, applicant, (namespace, taking.spec), &taking.verdicts).unwrap_or_default();
        listener_keys.extend(attached.into_iter().filter_map(|index| taking.listener_keys.get(index)?.clone()));
    }
    listener_keys
}
