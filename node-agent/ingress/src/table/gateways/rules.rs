//! Builds the rules of one Gateway API route and ranks them by precedence.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use xebec_gateway::RouteKind;
use xebec_gateway::reference::{self, Referrer};
use xebec_gateway::rule::duration;
use xebec_gateway::spec::{self, BackendRef, Reference, RouteFilter, RouteRule};

use super::matches::RouteMatch;
use super::objects::{GatewayObjects, RouteObject};
use super::{Gateways, ListenerKey};
use crate::table::annotations::Options;
use crate::table::backends::ServicePortRef;
use crate::table::filters::{Filters, Mirror};
use crate::table::ingress_path::IngressPath;
use crate::table::route::{Limits, Owner, OwnerKind, Retry, Route, WeightedBackend};
use crate::table::state::Name;

/// Used where a route disables a timeout.
const NO_TIMEOUT: Duration = Duration::from_secs(365 * 24 * 3600);
/// Delay before a retry if the route sets none.
const DEFAULT_RETRY_BACKOFF: Duration = Duration::from_millis(25);
/// The hostnames of a route that lists none.
static ALL_HOSTS: [String; 1] = [String::new()];

/// One match of a rule, with its precedence.
pub(super) struct RankedRule<'a> {
    /// For the same path, the smallest rank wins: most conditions, then oldest route, then first rule.
    pub(super) rank: (Reverse<(bool, usize, usize)>, &'a str, &'a Name, usize),
    pub(super) route_match: &'a RouteMatch,
    pub(super) route: Arc<Route>,
    pub(super) listener_keys: Arc<BTreeSet<ListenerKey>>,
    /// An empty string matches every host.
    pub(super) hosts: &'a [String],
}

/// Builds the rules of a route for a set of listeners that either all use TLS passthrough or all do not. Registers the
/// route's backends in `gateways`.
pub(super) fn build<'a>(
    (name, route): (&'a Name, &'a RouteObject),
    (listener_keys, is_passthrough): (BTreeSet<ListenerKey>, bool),
    objects: &GatewayObjects,
    gateways: &mut Gateways,
) -> Vec<RankedRule<'a>> {
    let owner = Owner { kind: OwnerKind::Route(route.kind), name: name.clone() };
    gateways.owners.insert(owner.clone());
    let mut builder = RouteBuilder { kind: route.kind, is_passthrough, owner, objects, gateways };
    let hosts = if route.spec.hostnames.is_empty() { &ALL_HOSTS[..] } else { &route.spec.hostnames };
    let listener_keys = Arc::new(listener_keys);
    let mut ranked = Vec::new();
    for (number, (rule, (matches, is_valid))) in route.spec.rules.iter().zip(&route.rules).enumerate() {
        let built = Arc::new(builder.route(rule, *is_valid));
        ranked.extend(matches.iter().map(|route_match| RankedRule {
            rank: (Reverse(route_match.conditions.precedence()), route.created.as_str(), name, number),
            route_match,
            route: built.clone(),
            listener_keys: listener_keys.clone(),
            hosts,
        }));
    }
    ranked
}

/// Builds the rules of one route.
struct RouteBuilder<'a> {
    kind: RouteKind,
    /// Whether TLS is passed through to the pod, which satisfies policies that require TLS.
    is_passthrough: bool,
    owner: Owner,
    objects: &'a GatewayObjects,
    gateways: &'a mut Gateways,
}

impl RouteBuilder<'_> {
    /// An invalid rule gets no backends, so its requests fail with an error.
    fn route(&mut self, rule: &RouteRule, is_valid: bool) -> Route {
        let (filters, backends) =
            if is_valid { (&rule.filters[..], &rule.backend_refs[..]) } else { (&[][..], &[][..]) };
        let filters = self.filters(None, filters);
        Route {
            owner: self.owner.clone(),
            options: Arc::new(options(rule, self.kind)),
            limits: limits(rule),
            path: "/".to_owned(),
            rewrite: None,
            ingress_path: IngressPath::default(),
            weighted_backends: backends
                .iter()
                .map(|backend| self.weighted_backend(backend, filters.as_ref()))
                .collect(),
            filters,
            canary: None,
        }
    }

    fn weighted_backend(&mut self, backend: &BackendRef, filters: Option<&Arc<Filters>>) -> WeightedBackend {
        WeightedBackend {
            backend: self.backend(&backend.reference),
            weight: backend.weight.unwrap_or(1),
            filters: self.filters(filters, &backend.filters),
        }
    }

    fn filters(&mut self, base: Option<&Arc<Filters>>, extra_filters: &[RouteFilter]) -> Option<Arc<Filters>> {
        Filters::with(base, extra_filters, |filter| self.mirror(&filter.request_mirror))
    }

    fn mirror(&mut self, mirror: &spec::Mirror) -> Option<Mirror> {
        let backend = self.backend(&mirror.backend_ref)?;
        let (numerator, denominator) = match &mirror.fraction {
            Some(fraction) => (fraction.numerator, fraction.denominator.unwrap_or(100).max(1)),
            None => (mirror.percent.unwrap_or(100), 100),
        };
        Some(Mirror { backend, numerator, denominator })
    }

    /// Returns the index of a backend, or `None` if the route may not use it.
    fn backend(&mut self, backend_ref: &Reference) -> Option<usize> {
        let from = Referrer::route(self.kind, &self.owner.name.namespace);
        let found = reference::service(backend_ref, from, &self.objects.any_grant()).ok()?;
        let requires_tls = self.objects.policies(found.namespace).any(|policy| policy.rejection(found.name).is_some());
        if requires_tls && !self.is_passthrough {
            return None;
        }
        let port_ref = ServicePortRef::for_route(self.kind, Name::new(found.namespace, found.name), found.port);
        Some(port_ref.backend_index(&mut self.gateways.backend_refs))
    }
}

/// The read and send timeouts are those of an Ingress, or longer if the route allows it. gRPC calls can be long-lived,
/// so they rely on TCP keepalive to detect a dead pod.
fn options(rule: &RouteRule, kind: RouteKind) -> Options {
    let spec::Timeouts { request, backend_request } = &rule.timeouts;
    let configured = [request, backend_request].into_iter().flatten().filter_map(|text| duration(text));
    let idle_timeout = configured
        .map(|time| if time.is_zero() { NO_TIMEOUT } else { time })
        .fold(Options::default().read_timeout, Duration::max);
    let idle_timeout = if kind == RouteKind::Grpc { NO_TIMEOUT } else { idle_timeout };
    Options { ssl_redirect: false, read_timeout: idle_timeout, send_timeout: idle_timeout, ..Options::default() }
}

fn limits(rule: &RouteRule) -> Limits {
    let time = |text: &str| duration(text).filter(|time| !time.is_zero());
    let retry = rule.retry.as_ref().map(|retry| Retry {
        attempts: retry.attempts.unwrap_or(1),
        codes: retry.codes.clone(),
        backoff: retry.backoff.as_deref().and_then(duration).unwrap_or(DEFAULT_RETRY_BACKOFF),
    });
    Limits {
        request: rule.timeouts.request.as_deref().and_then(time),
        attempt: rule.timeouts.backend_request.as_deref().and_then(time),
        retry,
    }
}
