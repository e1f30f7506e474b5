//! Who gets a request.
//!
//! A [`World`] keeps what the API says, as far as it matters here, and makes a [`Table`] of it:
//!
//! - `routes`: hosts and paths, from Ingresses and their classes. The costly part, made anew only when one of these changes.
//! - `gateways`: the same for Gateways, by the ports where requests come in.
//! - `backends`: the pods behind each Service that a rule names, from Services and EndpointSlices.
//! - `certificates`: what to show to who asks for a host over TLS.
//! - `ownership`: which namespace may serve which host. `destinations`: where it may send the proxy.
//! - `settings`: among them, who may say for whom it asks.
//!
//! The host is chosen first, and then the path among those of that host: exact hosts before wildcards before rules without a host; exact
//! paths before prefixes and patterns, and of these the longest. Of two Ingresses that claim the same, the older has it. At the ports that
//! Ingresses and Gateways share, the closer host has a request, and an Ingress where both are as close. Whatever is wrong with one is a
//! [`Problem`], a value for who writes events.
//!
//! Before there is a request, a client over TLS names a host, and one over TCP or UDP none: a [`ConnectionRoute`] says whether its
//! connection is led as a whole.

mod annotations;
mod backends;
mod certificates;
mod conditions;
mod destinations;
mod filters;
mod gateways;
mod ownership;
mod passwords;
mod paths;
mod problem;
mod request_path;
mod rewrite;
mod route;
mod routes;
mod settings;
mod template;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;
mod trusted;
mod values;
mod world;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use http::HeaderValue;
use http::request::Parts;
use rustls::sign::CertifiedKey;
use xebec_api::acme;
use xebec_api::gateway::ports;
use xebec_api::gateway::protocol::PortProtocol;

pub(crate) use annotations::Rate;
pub use annotations::{Affinity, ExternalAuth, Login, Options, Redirects};
pub use backends::{Backend, Protocol};
use certificates::{Certificates, is_for};
use destinations::Destinations;
pub use filters::{CorsPolicy, Filters, HeaderChange, change_headers};
use gateways::{Gateways, Port};
use passwords::Passwords;
pub(crate) use passwords::fits as password_fits;
use paths::Matched;
pub use problem::Problem;
pub use request_path::normal;
use route::RuleMatch;
pub use route::{Kind, Limits, Owner, Random, Retry, Route};
use routes::Routes;
use settings::Settings;
pub use template::RequestUrl;
pub(crate) use trusted::TrustedProxies;
pub use world::{Name, Source, World};

/// Who gets a request, at one moment.
#[derive(Debug, Default)]
pub struct Table {
    routes: Arc<Routes>,
    /// As the routes number them.
    backends: Vec<Arc<Backend>>,
    destinations: Destinations,
    gateways: Arc<Gateways>,
    /// As the Gateways number them; absent: there is no such Service.
    of_gateways: Vec<Option<Arc<Backend>>>,
    /// The proxy's ports for those that Gateways do not share.
    target_ports: BTreeMap<u16, Port>,
    certificates: Arc<Certificates>,
    /// For certificate authorities, by token.
    answers: Arc<BTreeMap<String, String>>,
    settings: Arc<Settings>,
    /// Of who may log in.
    passwords: Arc<BTreeMap<Name, Passwords>>,
    problems: Vec<Problem>,
}

/// Where clients connect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EntryPoint {
    /// For HTTP, to Ingresses and Gateways.
    Http,
    /// For HTTPS, to Ingresses and Gateways.
    Https,
    /// To one Gateway.
    Own {
        /// The proxy's port.
        pod_port: u16,
        /// The Gateway's, which clients know.
        port: u16,
        /// How clients begin.
        port_protocol: PortProtocol,
    },
}

impl EntryPoint {
    /// How clients begin there.
    pub fn port_protocol(self) -> PortProtocol {
        match self {
            EntryPoint::Http => PortProtocol::Http,
            EntryPoint::Https => PortProtocol::Tls,
            EntryPoint::Own { port_protocol, .. } => port_protocol,
        }
    }

    /// Whether it speaks TLS.
    pub fn is_secure(self) -> bool {
        self.port_protocol() == PortProtocol::Tls
    }

    /// The port as clients know it.
    pub fn port(self) -> u16 {
        match self {
            EntryPoint::Http => 80,
            EntryPoint::Https => 443,
            EntryPoint::Own { port, .. } => port,
        }
    }
}

/// What a client wants.
#[derive(Clone, Copy, Debug)]
pub struct RouteQuery<'a> {
    /// Where it came in.
    pub entry_point: EntryPoint,
    /// In lower case and without a port.
    pub host: &'a str,
    /// As [`normal`] makes it.
    pub path: &'a [u8],
    /// All the rest.
    pub request: &'a Parts,
}

/// Where a request goes.
#[derive(Clone, Debug)]
pub struct ResolvedRoute {
    /// By which rule.
    pub route: Arc<Route>,
    /// What is changed on the way.
    pub filters: Option<Arc<Filters>>,
    /// Who stands behind it; absent: nobody who can be asked.
    pub backend: Option<Arc<Backend>>,
    /// Who gets a copy.
    pub mirrors: Vec<Arc<Backend>>,
    /// What the pod is asked for, or the client is sent to, where that is not what the client asks for.
    pub path: Option<String>,
}

/// What becomes of a connection, or of the datagrams of a client.
#[derive(Clone, Debug)]
pub enum ConnectionRoute {
    /// Requests come over it, and each is led by itself.
    Requests,
    /// It is led as a whole.
    Stream(Stream),
    /// Nobody takes it.
    Nowhere,
}

/// Where something is led as a whole.
#[derive(Clone, Debug)]
pub struct Stream {
    /// By which rule.
    pub route: Arc<Route>,
    /// Who stands behind it; absent: nobody who can be asked.
    pub backend: Option<Arc<Backend>>,
    /// TLS ends here, and not in the pod.
    pub ends_tls: bool,
}

impl Table {
    /// Who gets a connection whose client names this host; an empty one is none.
    pub fn route_connection(&self, entry_point: EntryPoint, host: &str, random: Random<'_>) -> ConnectionRoute {
        let can_be_used = |secret: &Name| self.certificates.has(secret);
        let Some(port) = self.port(entry_point) else { return ConnectionRoute::Nowhere };
        let of_ingress = if entry_point == EntryPoint::Https { self.certificates.find(host) } else { None };
        let of_ingress = of_ingress.map(|(_, closeness)| closeness);
        let stream = self.gateways.stream(&port, host, can_be_used);
        if let Some(stream) = stream.filter(|stream| of_ingress < Some(Some(stream.closeness))) {
            let backend = stream.route.share(random).and_then(|share| self.of_gateways.get(share.backend?)?.clone());
            return ConnectionRoute::Stream(Stream { route: stream.route.clone(), backend, ends_tls: stream.ends_tls });
        }
        let is_asked_for = || {
            let is_of_ingress = of_ingress.is_some() || (entry_point == EntryPoint::Https && self.routes.has(host));
            is_of_ingress || self.gateways.takes_requests(&port, host, can_be_used)
        };
        let takes_requests = match entry_point.port_protocol() {
            PortProtocol::Http => true,
            // Who is unknown hears so by HTTP.
            PortProtocol::Tls => !self.gateways.keeps_for_streams(&port, host) || is_asked_for(),
            PortProtocol::Tcp | PortProtocol::Udp => false,
        };
        if takes_requests { ConnectionRoute::Requests } else { ConnectionRoute::Nowhere }
    }

    /// Who gets a request. Where several share it, `random` says who.
    pub fn find(&self, query: &RouteQuery<'_>, random: Random<'_>) -> Option<ResolvedRoute> {
        let can_be_used = |secret: &Name| self.certificates.has(secret);
        let of_gateway = self.port(query.entry_point).and_then(|port| self.gateways.find(&port, query, can_be_used));
        let is_shared = !matches!(query.entry_point, EntryPoint::Own { .. });
        let of_ingress = if is_shared { self.routes.find(query.host, query.path) } else { None };
        // Of two that are as close, the last.
        let hit = of_gateway.into_iter().chain(of_ingress).max_by_key(|hit| hit.closeness)?;
        Some(self.lead(&hit, query, random))
    }

    fn lead(&self, hit: &RuleMatch<'_>, query: &RouteQuery<'_>, random: Random<'_>) -> ResolvedRoute {
        let (route, path) = (hit.route, query.path);
        let backend = |number: usize| match route.owner.kind {
            Kind::Ingress => self.backends.get(number).cloned(),
            _ => self.of_gateways.get(number).cloned().flatten(),
        };
        let canary = self.canary(route, query.request, random);
        let share = route.share(random);
        let filters = share.map_or(&route.filters, |share| &share.filters).clone();
        let mirrors = filters.iter().flat_map(|filters| &filters.mirrors);
        let mirrors = mirrors.filter(|mirror| random(mirror.whole) < mirror.portion);
        let path = match (&route.rewrite, hit.matched) {
            (Some(rewrite), Matched::Pattern(regex)) => Some(rewrite.apply(regex.captures(path).as_ref())),
            (Some(rewrite), _) => Some(rewrite.apply(None)),
            (None, matched) => filters.as_ref().and_then(|filters| filters.path(path, matched)),
        };
        ResolvedRoute {
            route: route.clone(),
            backend: canary.or_else(|| share.and_then(|share| backend(share.backend?))),
            mirrors: mirrors.filter_map(|mirror| backend(mirror.backend)).collect(),
            path,
            filters,
        }
    }

    /// The second version, if this request is for it. While it has no pods, the first has all requests.
    fn canary(&self, route: &Route, request: &Parts, random: Random<'_>) -> Option<Arc<Backend>> {
        let canary = route.canary.as_ref()?;
        let second = self.backends.get(canary.backend).filter(|second| second.is_there())?;
        let first = route.backends().next().and_then(|first| self.backends.get(first?));
        let may_stay = !canary.options.affinity.forgets_versions;
        let has = |backend: &Backend| may_stay && route.options.affinity.find(request, &backend.endpoints).is_some();
        let is_for_second = match first {
            Some(first) if has(first) => false,
            _ => has(second) || canary.options.canary.takes(request, random),
        };
        is_for_second.then(|| second.clone())
    }

    /// The certificate for a host. Without a name, one that is for all.
    pub fn certificate(&self, entry_point: EntryPoint, host: Option<&str>) -> Option<Arc<CertifiedKey>> {
        let host = host.unwrap_or_default();
        let can_be_used = |secret: &Name| self.certificates.has(secret);
        let of_gateway = self.port(entry_point).and_then(|port| self.gateways.certificates(&port, host, can_be_used));
        let of_gateway =
            of_gateway.and_then(|(secrets, close)| Some((self.certificates.choose(secrets, host)?, close)));
        let of_ingress = if entry_point == EntryPoint::Https { self.certificates.find(host) } else { None };
        let are_both = of_gateway.is_some() && of_ingress.is_some();
        let all = of_gateway.into_iter().chain(of_ingress);
        all.max_by_key(|(found, closeness)| (are_both && is_for(found, host), *closeness)).map(|(found, _)| found)
    }

    /// Whether the proxy may connect to an address that an ExternalName Service or `auth-url` of this rule resolves to.
    pub(crate) fn may_reach(&self, route: &Route, address: IpAddr) -> bool {
        self.destinations.permits(address, &route.owner.name.namespace)
    }

    /// Whether the rule's `auth-url` names a host that it may not reach.
    pub(crate) fn refuses_auth_url(&self, route: &Route) -> bool {
        self.destinations.refused_logins.contains(&route.owner.name)
    }

    /// Whether clients of this host can be sent to HTTPS.
    pub fn has_https(&self, host: &str) -> bool {
        self.certificates.has_own(host)
    }

    /// What browsers are told of how to ask this host, which has a certificate.
    pub(crate) fn hsts(&self, host: &str) -> Option<&HeaderValue> {
        self.settings.hsts.as_ref().filter(|_| self.has_https(host))
    }

    /// What a certificate authority waits for that asks for this path.
    pub fn answer(&self, path: &str) -> Option<&str> {
        self.answers.get(path.strip_prefix(acme::PATH)?).map(String::as_str)
    }

    /// Whether there are passwords where a rule wants them.
    pub(crate) fn has_passwords(&self, route: &Route) -> bool {
        self.passwords(route).is_some_and(|passwords| passwords.can_be_used(route.options.login.are_keys))
    }

    /// The hash of the password by which somebody comes in.
    pub(crate) fn password(&self, route: &Route, name: &str) -> Option<String> {
        self.passwords(route)?.of(name, route.options.login.are_keys).map(str::to_owned)
    }

    /// Those of another namespace are there too if an Ingress of that one names them.
    fn passwords(&self, route: &Route) -> Option<&Passwords> {
        let namespace = &route.owner.name.namespace;
        let secret = route.options.login.secret(namespace);
        self.passwords.get(&secret).filter(|_| secret.namespace == *namespace)
    }

    /// Who may say who asks.
    pub(crate) fn trusted_proxies(&self) -> &TrustedProxies {
        &self.settings.trusted_proxies
    }

    /// What is wrong with Ingresses and Gateways, and with the proxy's settings.
    pub fn problems(&self) -> &[Problem] {
        &self.problems
    }

    /// Those of single Gateways.
    pub(crate) fn entry_points(&self) -> BTreeSet<EntryPoint> {
        let entry_point = |(pod_port, port): (&u16, &Port)| {
            let port_protocol = self.gateways.port_protocol(port)?;
            Some(EntryPoint::Own { pod_port: *pod_port, port: port.1.number, port_protocol })
        };
        self.target_ports.iter().filter_map(entry_point).collect()
    }

    /// The Ingresses and routes that lead somewhere.
    pub(crate) fn owners(&self) -> BTreeSet<&Owner> {
        self.routes.naming.iter().map(|(_, unsaid)| &unsaid.owner).chain(&self.gateways.owners).collect()
    }

    /// Every pod that may get requests.
    pub(crate) fn endpoints(&self) -> impl Iterator<Item = (SocketAddr, Protocol)> {
        let backends = self.backends.iter().chain(self.of_gateways.iter().flatten());
        backends.flat_map(|backend| backend.endpoints.iter().map(|endpoint| (*endpoint, backend.protocol)))
    }

    fn port(&self, entry_point: EntryPoint) -> Option<Port> {
        match entry_point {
            EntryPoint::Own { pod_port, .. } => self.target_ports.get(&pod_port).cloned(),
            shared => Some((None, ports::Port::tcp(shared.port()))),
        }
    }
}

/// The keys under which something for a host may stand, the closest first: the host, a wildcard for its first label, all hosts.
fn host_keys(host: &str) -> impl Iterator<Item = Cow<'_, str>> {
    let wildcard = host.split_once('.').into_iter().map(|(_, rest)| Cow::from(["*.", rest].concat()));
    [Cow::from(host)].into_iter().chain(wildcard).chain([Cow::from("")])
}
