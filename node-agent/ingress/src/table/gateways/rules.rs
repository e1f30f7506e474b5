//! The rules of one route, and the order in which they are looked at.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use xebec_api::gateway::RouteKind;
use xebec_api::gateway::reference::{self, Referrer};
use xebec_api::gateway::rule::duration;
use xebec_api::gateway::spec::{self, BackendRef, Filter, Reference, Rule};

use super::matches::RouteMatch;
use super::objects::{GatewayObjects, RouteObject};
use super::{Gateways, ListenerKey};
use crate::table::annotations::Options;
use crate::table::backends::ServicePortRef;
use crate::table::filters::{Filters, Mirror};
use crate::table::route::{Kind, Limits, Owner, Retry, Route, Share};
use crate::table::world::Name;

/// Where a route wants no limit.
const A_YEAR: Duration = Duration::from_secs(365 * 24 * 3600);
/// Before the next try, where the route says nothing.
const BACKOFF: Duration = Duration::from_millis(25);
/// Of a route that names none.
static ALL_HOSTS: [String; 1] = [String::new()];

/// One way in which requests come to a rule.
pub(super) struct RankedRule<'a> {
    /// At one path, the smallest comes first: the one that wants most, then the oldest route's, then its first.
    pub(super) rank: (Reverse<(bool, usize, usize)>, &'a str, &'a Name, usize),
    pub(super) route_match: &'a RouteMatch,
    pub(super) route: Arc<Route>,
    pub(super) listener_keys: Arc<BTreeSet<ListenerKey>>,
    /// An empty one is every host.
    pub(super) hosts: &'a [String],
}

/// The rules of a route at these listeners, which pass TLS on or do not. Its backends become some of the Gateways'.
pub(super) fn of<'a>(
    (name, route): (&'a Name, &'a RouteObject),
    (listener_keys, passes_tls): (BTreeSet<ListenerKey>, bool),
    heard: &GatewayObjects,
    gateways: &mut Gateways,
) -> Vec<RankedRule<'a>> {
    let owner = Owner { kind: Kind::Route(route.kind), name: name.clone() };
    gateways.owners.insert(owner.clone());
    let mut making = RouteBuilder { kind: route.kind, passes_tls, owner, heard, gateways };
    let hosts = if route.spec.hostnames.is_empty() { &ALL_HOSTS[..] } else { &route.spec.hostnames };
    let listener_keys = Arc::new(listener_keys);
    let mut ranked = Vec::new();
    for (number, (rule, (matches, is_good))) in route.spec.rules.iter().zip(&route.rules).enumerate() {
        let leads = Arc::new(making.route(rule, *is_good));
        ranked.extend(matches.iter().map(|route_match| RankedRule {
            rank: (Reverse(route_match.conditions.weight()), route.created.as_str(), name, number),
            route_match,
            route: leads.clone(),
            listener_keys: listener_keys.clone(),
            hosts,
        }));
    }
    ranked
}

/// A route whose rules are made.
struct RouteBuilder<'a> {
    kind: RouteKind,
    /// From the client to the pod: policies that ask for TLS have it.
    passes_tls: bool,
    owner: Owner,
    heard: &'a GatewayObjects,
    gateways: &'a mut Gateways,
}

impl RouteBuilder<'_> {
    /// A rule that cannot be followed leads to nobody, so who asks is told of an error.
    fn route(&mut self, rule: &Rule, is_good: bool) -> Route {
        let (filters, backends) =
            if is_good { (&rule.filters[..], &rule.backend_refs[..]) } else { (&[][..], &[][..]) };
        let filters = self.filters(None, filters);
        Route {
            owner: self.owner.clone(),
            options: Arc::new(options(rule, self.kind)),
            limits: limits(rule),
            path: "/".to_owned(),
            rewrite: None,
            shares: backends.iter().map(|backend| self.share(backend, filters.as_ref())).collect(),
            filters,
            canary: None,
        }
    }

    fn share(&mut self, backend: &BackendRef, filters: Option<&Arc<Filters>>) -> Share {
        Share {
            backend: self.backend(&backend.reference),
            weight: backend.weight.unwrap_or(1),
            filters: self.filters(filters, &backend.filters),
        }
    }

    fn filters(&mut self, base: Option<&Arc<Filters>>, more: &[Filter]) -> Option<Arc<Filters>> {
        Filters::with(base, more, |filter| self.mirror(&filter.request_mirror))
    }

    fn mirror(&mut self, mirror: &spec::Mirror) -> Option<Mirror> {
        let backend = self.backend(&mirror.backend_ref)?;
        let (portion, whole) = match &mirror.fraction {
            Some(fraction) => (fraction.numerator, fraction.denominator.unwrap_or(100).max(1)),
            None => (mirror.percent.unwrap_or(100), 100),
        };
        Some(Mirror { backend, portion, whole })
    }

    /// The number of a backend, if it may be used.
    fn backend(&mut self, named: &Reference) -> Option<usize> {
        let from = Referrer::route(self.kind, &self.owner.name.namespace);
        let found = reference::service(named, from, &self.heard.any_grant()).ok()?;
        let wants_tls = self.heard.policies(found.namespace).any(|policy| policy.refusal(found.name).is_some());
        if wants_tls && !self.passes_tls {
            return None;
        }
        let wanted = ServicePortRef::by_route(self.kind, Name::new(found.namespace, found.name), found.port);
        Some(wanted.number(&mut self.gateways.wanted))
    }
}

/// A pod may be silent for as long as for an Ingress, or as the route allows. A call by gRPC may last, and TCP keepalive tells whether the pod does.
fn options(rule: &Rule, kind: RouteKind) -> Options {
    let spec::Timeouts { request, backend_request } = &rule.timeouts;
    let given = [request, backend_request].into_iter().flatten().filter_map(|text| duration(text));
    let silence = given
        .map(|time| if time.is_zero() { A_YEAR } else { time })
        .fold(Options::default().read_timeout, Duration::max);
    let silence = if kind == RouteKind::Grpc { A_YEAR } else { silence };
    Options { ssl_redirect: false, read_timeout: silence, send_timeout: silence, ..Options::default() }
}

fn limits(rule: &Rule) -> Limits {
    let time = |text: &str| duration(text).filter(|time| !time.is_zero());
    let retry = rule.retry.as_ref().map(|retry| Retry {
        attempts: retry.attempts.unwrap_or(1),
        codes: retry.codes.clone(),
        backoff: retry.backoff.as_deref().and_then(duration).unwrap_or(BACKOFF),
    });
    Limits {
        request: rule.timeouts.request.as_deref().and_then(time),
        attempt: rule.timeouts.backend_request.as_deref().and_then(time),
        retry,
    }
}
