//! The routing table of the ingress proxy.
//!
//! An [`IngressState`] caches the relevant API objects and builds a [`Table`] from them:
//!
//! - `routes`: hosts and paths, from Ingresses and IngressClasses. This is the expensive part, rebuilt only when one of
//!   them changes.
//! - `gateways`: the same for Gateways, by listener port.
//! - `backends`: the pods behind each referenced Service, from Services and EndpointSlices.
//! - `certificates`: the TLS certificate for each host.
//! - `ownership`: which namespace may serve which host.
//! - `destinations`: which addresses a namespace may make the proxy connect to.
//! - `settings`: proxy-wide settings, such as the trusted proxies.
//!
//! The host is matched first, then the path among that host's rules. Exact hosts take precedence over wildcards, and
//! wildcards over rules without a host. Exact paths take precedence over prefixes and patterns, of which the longest
//! wins. If two Ingresses conflict, the older one wins. On ports shared by Ingresses and Gateways, the more specific
//! host wins, and the Ingress wins a tie. Configuration errors are returned as [`Problem`] values, to be reported as
//! events.
//!
//! Before any request, a connection has only a TLS server name, or no host at all for TCP and UDP. A
//! [`ConnectionRoute`] decides whether it is forwarded as a byte stream.

mod annotations;
mod backends;
mod certificates;
mod conditions;
mod destinations;
mod filters;
mod gateways;
mod ingress_path;
mod key_pair;
mod ownership;
mod passwords;
mod paths;
mod problem;
mod request_path;
mod rewrite;
mod route;
mod routes;
mod settings;
mod state;
mod stickiness;
mod template;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;
mod trusted_proxies;
mod values;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

pub(crate) use annotations::Rate;
pub use annotations::{Affinity, BasicAuth, ExternalAuth, Options, Redirects};
pub use backends::{Backend, Protocol};
use certificates::{Certificates, is_valid_for};
use destinations::Destinations;
pub use filters::{CorsPolicy, Filters, HeaderChange, change_headers};
use gateways::{Gateways, Port};
use http::HeaderValue;
use http::request::Parts;
use http::uri::Authority;
use passwords::Passwords;
pub(crate) use passwords::verify as password_fits;
pub use problem::Problem;
pub use request_path::normalize;
use route::RuleMatch;
pub use route::{Limits, Owner, OwnerKind, Random, Retry, Route};
use routes::Routes;
use rustls::sign::CertifiedKey;
use settings::Settings;
pub use state::{IngressState, Name, WatchedKind};
pub use template::RequestUrl;
pub(crate) use template::Variables;
pub(crate) use trusted_proxies::TrustedProxies;
use xebec_gateway::ports;
use xebec_gateway::protocol::PortProtocol;
use xebec_model::certificates::acme;

pub use crate::compat::deprecated_table_aliases::*;

/// The host of a request that names none, as in ingress-nginx.
pub(crate) const UNNAMED_HOST: &str = "_";

/// An immutable snapshot of the routing configuration.
#[derive(Debug, Default)]
pub struct Table {
    routes: Arc<Routes>,
    /// Backends of Ingresses, indexed by the numbers in `routes`.
    backends: Vec<Arc<Backend>>,
    destinations: Destinations,
    gateways: Arc<Gateways>,
    /// Backends of Gateway routes, indexed by the numbers in `gateways`. `None` if the Service does not exist.
    gateway_backends: Vec<Option<Arc<Backend>>>,
    /// Maps proxy ports to the dedicated Gateway ports that they serve.
    target_ports: BTreeMap<u16, Port>,
    certificates: Arc<Certificates>,
    /// ACME HTTP-01 challenge responses, by token.
    acme_responses: Arc<BTreeMap<String, String>>,
    settings: Arc<Settings>,
    /// Basic authentication credentials, by Secret.
    passwords: Arc<BTreeMap<Name, Passwords>>,
    problems: Vec<Problem>,
}

/// A port on which the proxy accepts clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EntryPoint {
    /// The HTTP port shared by Ingresses and Gateways.
    Http,
    /// The HTTPS port shared by Ingresses and Gateways.
    Https,
    /// A port dedicated to one Gateway.
    Own {
        /// The port that the proxy listens on.
        pod_port: u16,
        /// The Gateway's port, as seen by clients.
        port: u16,
        /// The protocol that clients use on this port.
        port_protocol: PortProtocol,
    },
}

impl EntryPoint {
    /// Returns the protocol that clients use on this port.
    pub fn port_protocol(self) -> PortProtocol {
        match self {
            EntryPoint::Http => PortProtocol::Http,
            EntryPoint::Https => PortProtocol::Tls,
            EntryPoint::Own { port_protocol, .. } => port_protocol,
        }
    }

    /// Whether the port uses TLS.
    pub fn is_secure(self) -> bool {
        self.port_protocol() == PortProtocol::Tls
    }

    /// Returns the port as seen by clients.
    pub fn port(self) -> u16 {
        match self {
            EntryPoint::Http => 80,
            EntryPoint::Https => 443,
            EntryPoint::Own { port, .. } => port,
        }
    }
}

/// The request attributes used for route matching.
#[derive(Clone, Copy, Debug)]
pub struct RouteQuery<'a> {
    pub entry_point: EntryPoint,
    /// In lower case and without a port.
    pub host: &'a str,
    /// Normalized by [`normalize`].
    pub path: &'a [u8],
    /// The complete request head.
    pub request: &'a Parts,
}

/// The result of routing a request.
#[derive(Clone, Debug)]
pub struct ResolvedRoute {
    /// The matching rule.
    pub route: Arc<Route>,
    /// Filters to apply to the request and the response.
    pub filters: Option<Arc<Filters>>,
    /// `None` if the rule has no valid backend.
    pub backend: Option<Arc<Backend>>,
    /// Backends that get a copy of the request.
    pub mirrors: Vec<Arc<Backend>>,
    /// The rewritten path for the pod or the redirect, if it differs from the requested path.
    pub path: Option<String>,
}

/// How a connection or a UDP flow is handled.
#[derive(Clone, Debug)]
pub enum ConnectionRoute {
    /// Serve HTTP and route each request separately.
    Requests,
    /// Forward the connection as a byte stream.
    Stream(Stream),
    /// No route accepts the connection.
    Nowhere,
}

/// The destination of a connection that is forwarded as a byte stream.
#[derive(Clone, Debug)]
pub struct Stream {
    /// The matching rule.
    pub route: Arc<Route>,
    /// `None` if the rule has no valid backend.
    pub backend: Option<Arc<Backend>>,
    /// Whether the proxy terminates TLS, rather than the pod.
    pub ends_tls: bool,
}

impl Table {
    /// Routes a connection by its TLS server name. `host` is empty if there is none.
    pub fn route_connection(&self, entry_point: EntryPoint, host: &str, random: Random<'_>) -> ConnectionRoute {
        if let Some(route) = self.routes.passthrough(host).filter(|_| entry_point == EntryPoint::Https) {
            let backend = route.backends().next().and_then(|index| self.backends.get(index?).cloned());
            return ConnectionRoute::Stream(Stream { route: route.clone(), backend, ends_tls: false });
        }
        let is_usable = |secret: &Name| self.certificates.has(secret);
        let Some(port) = self.port(entry_point) else { return ConnectionRoute::Nowhere };
        let ingress_match = if entry_point == EntryPoint::Https { self.certificates.find(host) } else { None };
        let ingress_match = ingress_match.map(|(_, specificity)| specificity);
        let stream = self.gateways.stream(&port, host, is_usable);
        if let Some(stream) = stream.filter(|stream| ingress_match < Some(Some(stream.specificity))) {
            let backend =
                stream.route.pick_backend(random).and_then(|share| self.gateway_backends.get(share.backend?)?.clone());
            return ConnectionRoute::Stream(Stream {
                route: stream.route.clone(),
                backend,
                ends_tls: stream.terminates_tls,
            });
        }
        let has_http_route = || {
            let has_ingress = ingress_match.is_some() || (entry_point == EntryPoint::Https && self.routes.has(host));
            has_ingress || self.gateways.has_http_route(&port, host, is_usable)
        };
        let takes_requests = match entry_point.port_protocol() {
            PortProtocol::Http => true,
            // Unknown hosts get an HTTP error response.
            PortProtocol::Tls => !self.gateways.is_reserved_for_streams(&port, host) || has_http_route(),
            PortProtocol::Tcp | PortProtocol::Udp => false,
        };
        if takes_requests { ConnectionRoute::Requests } else { ConnectionRoute::Nowhere }
    }

    /// Routes a request. `random` chooses among weighted backends.
    pub fn find(&self, query: &RouteQuery<'_>, random: Random<'_>) -> Option<ResolvedRoute> {
        let authority = query.host.parse().unwrap_or(Authority::from_static(UNNAMED_HOST));
        let url =
            RequestUrl { is_secure: query.entry_point.is_secure(), authority: &authority, uri: &query.request.uri };
        self.find_with(query, Variables { request: Some(query.request), ..url.into() }, random)
    }

    /// Like [`Table::find`], with the values for a rewritten path.
    pub(crate) fn find_with(
        &self,
        query: &RouteQuery<'_>,
        variables: Variables<'_>,
        random: Random<'_>,
    ) -> Option<ResolvedRoute> {
        let is_usable = |secret: &Name| self.certificates.has(secret);
        let gateway_match = self.port(query.entry_point).and_then(|port| self.gateways.find(&port, query, is_usable));
        let is_shared = !matches!(query.entry_point, EntryPoint::Own { .. });
        let ingress_match = if is_shared { self.routes.find(query.host, query.path) } else { None };
        // `max_by_key` returns the last maximum, so the Ingress wins a tie.
        let hit = gateway_match.into_iter().chain(ingress_match).max_by_key(|hit| hit.specificity)?;
        Some(self.resolve(&hit, query, variables, random))
    }

    fn resolve(
        &self,
        hit: &RuleMatch<'_>,
        query: &RouteQuery<'_>,
        variables: Variables<'_>,
        random: Random<'_>,
    ) -> ResolvedRoute {
        let (route, path) = (hit.route, query.path);
        let backend = |number: usize| match route.owner.kind {
            OwnerKind::Ingress => self.backends.get(number).cloned(),
            _ => self.gateway_backends.get(number).cloned().flatten(),
        };
        let canary = self.canary(route, query.request, random);
        let share = route.pick_backend(random);
        let filters = share.map_or(&route.filters, |share| &share.filters).clone();
        let mirrors = filters.iter().flat_map(|filters| &filters.mirrors);
        let mirrors = mirrors.filter(|mirror| random(mirror.denominator) < mirror.numerator);
        let path = match &route.rewrite {
            Some(rewrite) => rewrite.path(Variables { route: Some(route), ..variables }),
            None => filters.as_ref().and_then(|filters| filters.path(query.request.uri.path(), path, hit.matched)),
        };
        ResolvedRoute {
            route: route.clone(),
            backend: canary.or_else(|| share.and_then(|share| backend(share.backend?))),
            mirrors: mirrors.filter_map(|mirror| backend(mirror.backend)).collect(),
            path,
            filters,
        }
    }

    /// Returns the canary backend if it should get this request. While the canary has no pods, the primary gets all
    /// requests.
    fn canary(&self, route: &Route, request: &Parts, random: Random<'_>) -> Option<Arc<Backend>> {
        let canary = route.canary.as_ref()?;
        let canary_backend = self.backends.get(canary.backend).filter(|canary_backend| canary_backend.has_targets())?;
        let primary = route.backends().next().and_then(|primary| self.backends.get(primary?));
        let is_sticky = !canary.options.affinity.is_legacy_canary;
        let has_affinity_to =
            |backend: &Backend| is_sticky && route.options.affinity.find(request, &backend.endpoints).is_some();
        let use_canary = match primary {
            Some(primary) if has_affinity_to(primary) => false,
            _ => has_affinity_to(canary_backend) || canary.options.canary.selects(request, random),
        };
        use_canary.then(|| canary_backend.clone())
    }

    /// Returns the backend named by `default-backend`, if it has pods. The route must come from this table.
    pub(crate) fn default_backend(&self, route: &Route) -> Option<Arc<Backend>> {
        self.backends.get(route.ingress_path.default_backend?).filter(|backend| backend.has_targets()).cloned()
    }

    /// Returns the backend for the error pages of a route of this table, if it has any.
    pub(crate) fn error_backend(&self, route: &Route) -> Option<Arc<Backend>> {
        let global = || self.backends.get(self.routes.global_error_backend(&route.owner.name.namespace)?).cloned();
        route.options.error_pages.is_enabled().then(|| self.default_backend(route).or_else(global))?
    }

    /// Returns the certificate for a host. Without a host name, returns one that applies to all hosts.
    pub fn certificate(&self, entry_point: EntryPoint, host: Option<&str>) -> Option<Arc<CertifiedKey>> {
        let host = host.unwrap_or_default();
        let is_usable = |secret: &Name| self.certificates.has(secret);
        let gateway_match = self.port(entry_point).and_then(|port| self.gateways.certificates(&port, host, is_usable));
        let gateway_match = gateway_match
            .and_then(|(secrets, specificity)| Some((self.certificates.choose(secrets, host)?, specificity)));
        let ingress_match = if entry_point == EntryPoint::Https { self.certificates.find(host) } else { None };
        let both_match = gateway_match.is_some() && ingress_match.is_some();
        let matches = gateway_match.into_iter().chain(ingress_match);
        matches
            .max_by_key(|(found, specificity)| (both_match && is_valid_for(found, host), *specificity))
            .map(|(found, _)| found)
    }

    /// Whether the proxy may connect to an address that an ExternalName Service or the `auth-url` of this rule resolves
    /// to.
    pub(crate) fn may_reach(&self, route: &Route, address: IpAddr) -> bool {
        self.destinations.permits(address, &route.owner.name.namespace)
    }

    /// Whether the rule's `auth-url` names a host that it is not allowed to reach.
    pub(crate) fn forbids_auth_url(&self, route: &Route) -> bool {
        self.destinations.forbidden_auth_urls.contains(&route.owner.name)
    }

    /// Whether clients of this host can be redirected to HTTPS.
    pub fn has_https(&self, host: &str) -> bool {
        self.certificates.has_own(host)
    }

    /// Returns the HSTS header value, if HSTS is enabled and the host has a certificate.
    pub(crate) fn hsts(&self, host: &str) -> Option<&HeaderValue> {
        self.settings.hsts.as_ref().filter(|_| self.has_https(host))
    }

    /// Returns the ACME HTTP-01 challenge response for a request path.
    pub fn acme_response(&self, path: &str) -> Option<&str> {
        self.acme_responses.get(path.strip_prefix(acme::CHALLENGE_PATH)?).map(String::as_str)
    }

    /// Whether the rule's basic authentication Secret has usable credentials.
    pub(crate) fn has_passwords(&self, route: &Route) -> bool {
        self.passwords(route).is_some_and(|passwords| passwords.is_usable(route.options.login.is_auth_map))
    }

    /// Returns the password hash of a user.
    pub(crate) fn password(&self, route: &Route, name: &str) -> Option<String> {
        self.passwords(route)?.hash_of(name, route.options.login.is_auth_map).map(str::to_owned)
    }

    /// Returns the hash to verify instead if the user does not exist.
    pub(crate) fn decoy_password(&self, route: &Route, name: &str) -> Option<String> {
        self.passwords(route)?.decoy_hash(name, route.options.login.is_auth_map).map(str::to_owned)
    }

    /// Returns the rule's credentials, only from its own namespace. The table also holds Secrets that Ingresses in
    /// other namespaces reference.
    fn passwords(&self, route: &Route) -> Option<&Passwords> {
        let namespace = &route.owner.name.namespace;
        let secret = route.options.login.secret(namespace);
        self.passwords.get(&secret).filter(|_| secret.namespace == *namespace)
    }

    /// Returns the proxies that are trusted to report the client address.
    pub(crate) fn trusted_proxies(&self) -> &TrustedProxies {
        &self.settings.trusted_proxies
    }

    /// Returns the configuration problems of Ingresses, Gateways and the proxy's settings.
    pub fn problems(&self) -> &[Problem] {
        &self.problems
    }

    /// Returns the dedicated entry points of Gateways.
    pub(crate) fn entry_points(&self) -> BTreeSet<EntryPoint> {
        let entry_point = |(pod_port, port): (&u16, &Port)| {
            let port_protocol = self.gateways.port_protocol(port)?;
            Some(EntryPoint::Own { pod_port: *pod_port, port: port.1.number, port_protocol })
        };
        self.target_ports.iter().filter_map(entry_point).collect()
    }

    /// Returns the Ingresses and routes that are being served.
    pub(crate) fn owners(&self) -> BTreeSet<&Owner> {
        self.routes.backend_problems.iter().map(|(_, route)| &route.owner).chain(&self.gateways.owners).collect()
    }

    /// Returns all pod endpoints that may receive requests.
    pub(crate) fn endpoints(&self) -> impl Iterator<Item = (SocketAddr, Protocol)> {
        let backends = self.backends.iter().chain(self.gateway_backends.iter().flatten());
        backends.flat_map(|backend| backend.endpoints.iter().map(|endpoint| (*endpoint, backend.protocol)))
    }

    fn port(&self, entry_point: EntryPoint) -> Option<Port> {
        match entry_point {
            EntryPoint::Own { pod_port, .. } => self.target_ports.get(&pod_port).cloned(),
            shared => Some((None, ports::Port::tcp(shared.port()))),
        }
    }
}

/// Returns the lookup keys for a host, most specific first: the host, a wildcard for its first label, and the empty key
/// for all hosts.
fn host_keys(host: &str) -> impl Iterator<Item = Cow<'_, str>> {
    let wildcard = host.split_once('.').into_iter().map(|(_, rest)| Cow::from(["*.", rest].concat()));
    [Cow::from(host)].into_iter().chain(wildcard).chain([Cow::from("")])
}
