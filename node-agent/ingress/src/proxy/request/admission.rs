//! Limits requests in progress, each of which holds a connection to a client or to a pod. The limits apply per client
//! and per namespace, so that a hanging backend does not block other tenants. Also enforces the per-client rate limits
//! of an Ingress.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::time::Instant;

use super::rejection::Rejection;
use crate::proxy::frontend::connections::client_key;
use crate::proxy::shares::{Permit, Shares};
use crate::table::{Rate, Route};

/// The number of clients whose rate is tracked in each of the [`RATE_SHARDS`].
const CLIENTS_PER_SHARD: usize = 2048;
/// Namespaces are hashed to shards, so that the clients of one namespace cannot evict all others.
const RATE_SHARDS: usize = 32;

/// Tracks requests in progress, and the recent requests of rate-limited clients.
pub(in crate::proxy) struct Admission {
    namespaces: Arc<Shares>,
    clients: Arc<Shares>,
    /// Less than a namespace's share, so that a single client cannot exhaust that either.
    client_limit: usize,
    /// Enforces `limit-connections`.
    connection_limits: Arc<Shares>,
    hasher: RandomState,
    /// For each Ingress, client and rate: the time at which its past requests will have drained at that rate (a leaky
    /// bucket).
    buckets: [Mutex<HashMap<u64, Instant>>; RATE_SHARDS],
}

/// The permits that an admitted request holds until its response ends.
pub(in crate::proxy) type Admitted = [Option<Permit>; 3];

impl Admission {
    /// `connections` is the proxy's limit on client connections.
    pub(in crate::proxy) fn new(connections: usize) -> Admission {
        Admission {
            namespaces: Shares::new(connections),
            clients: Shares::new(usize::MAX),
            client_limit: connections - connections / 3,
            connection_limits: Shares::new(usize::MAX),
            hasher: RandomState::new(),
            buckets: std::array::from_fn(|_| Mutex::default()),
        }
    }

    /// Admits a request. A request that is multiplexed on both of its connections does not count against the shares.
    pub(in crate::proxy) fn admit(
        &self,
        route: &Route,
        client: IpAddr,
        is_multiplexed: bool,
    ) -> Result<Admitted, Rejection> {
        let limited = self.apply_rate_limits(route, client, Instant::now())?;
        let mut admitted = if is_multiplexed { Admitted::default() } else { self.take_shares(route, client)? };
        admitted[0] = limited;
        Ok(admitted)
    }

    /// Admits a request regardless of the rate limits of its Ingress.
    pub(super) fn take_shares(&self, route: &Route, client: IpAddr) -> Result<Admitted, Rejection> {
        let of_client = self.clients.take_up_to(client_key(client), self.client_limit).ok_or(Rejection::Overloaded)?;
        let of_namespace = self.namespaces.take(&route.owner.name.namespace).ok_or(Rejection::Overloaded)?;
        Ok([None, Some(of_client), Some(of_namespace)])
    }

    fn apply_rate_limits(&self, route: &Route, client: IpAddr, now: Instant) -> Result<Option<Permit>, Rejection> {
        let (limits, name) = (&route.options.rate_limits, &route.owner.name);
        if limits.exempts(client) {
            return Ok(None);
        }
        let holder = (&name.namespace, &name.name, client_key(client));
        for rate in limits.rates() {
            if !self.charge(&name.namespace, self.hasher.hash_one((holder, rate.interval)), rate, now) {
                return Err(Rejection::RateLimited);
            }
        }
        limits
            .connections
            .map(|limit| self.connection_limits.take_up_to(holder, limit).ok_or(Rejection::RateLimited))
            .transpose()
    }

    /// Counts a request, unless the client is further ahead of the rate than its burst allows.
    fn charge(&self, namespace: &str, key: u64, rate: Rate, now: Instant) -> bool {
        let shard = &self.buckets[self.hasher.hash_one(namespace) as usize % RATE_SHARDS];
        let mut buckets = shard.lock().unwrap_or_else(PoisonError::into_inner);
        let drained_at = buckets.get(&key).map_or(now, |drained_at| now.max(*drained_at));
        if drained_at - now > rate.interval.saturating_mul(rate.burst) {
            return false;
        }
        if buckets.len() >= CLIENTS_PER_SHARD {
            evict_lighter_half(&mut buckets);
        }
        buckets.insert(key, drained_at + rate.interval);
        true
    }
}

fn evict_lighter_half(buckets: &mut HashMap<u64, Instant>) {
    let mut times: Vec<Instant> = buckets.values().copied().collect();
    let median = *times.select_nth_unstable(buckets.len() / 2).1;
    buckets.retain(|_, drained_at| *drained_at > median);
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use http::Request;
    use serde_json::json;

    use super::*;
    use crate::table::EntryPoint;
    use crate::table::testing::{backend, find, fixture, in_namespace, ingress};

    fn route(namespace: &str, limits: &[(&str, &str)]) -> Arc<Route> {
        let annotation =
            |(name, value): &(&str, &str)| (format!("nginx.ingress.kubernetes.io/limit-{name}"), json!(value));
        let spec = json!({"defaultBackend": backend("a")});
        let table =
            fixture(&[in_namespace(ingress("web", "", &limits.iter().map(annotation).collect(), spec), namespace)])
                .table();
        find(&table, EntryPoint::Http, &Request::get("http://a.example/").body(()).unwrap()).unwrap().route
    }

    fn client(number: u32) -> IpAddr {
        std::net::Ipv4Addr::from((10 << 24) + number).into()
    }

    #[test]
    fn neither_a_client_nor_a_namespace_gets_all_connections() {
        let (admission, hanging_route) = (Admission::new(100), route("shop", &[]));
        let held: Vec<Admitted> =
            std::iter::from_fn(|| admission.admit(&hanging_route, client(0), false).ok()).collect();
        assert!(
            held.len() < 100 && admission.admit(&hanging_route, client(1), false).is_ok(),
            "another client of the site"
        );
        let (admission, other) = (Admission::new(100), route("till", &[]));
        let held: Vec<Admitted> =
            (0..100).filter_map(|number| admission.admit(&hanging_route, client(number), false).ok()).collect();
        assert!(held.len() < 100 && admission.admit(&other, client(100), false).is_ok(), "another namespace");
    }

    #[test]
    fn rate_limit_allows_a_burst_and_then_the_steady_rate() {
        let (admission, start) = (Admission::new(100), Instant::now());
        let route = route("shop", &[("rps", "2"), ("whitelist", "10.0.0.9")]);
        let admitted = |number, seconds| {
            let now = start + Duration::from_secs(seconds);
            (0..20).filter(|_| admission.apply_rate_limits(&route, client(number), now).is_ok()).count()
        };
        assert_eq!([admitted(1, 0), admitted(1, 1), admitted(2, 1), admitted(9, 1)], [11, 2, 11, 20]);
        (100..10_000).for_each(|number| drop(admission.apply_rate_limits(&route, client(number), start)));
        assert!(admission.buckets.iter().all(|shard| shard.lock().unwrap().len() <= CLIENTS_PER_SHARD));
        assert_eq!(admitted(1, 1), 0, "many light clients do not clear a heavy one's record");
    }

    #[test]
    fn limit_connections_caps_concurrent_requests_per_client() {
        let (admission, route) = (Admission::new(100), route("shop", &[("connections", "1")]));
        let first = admission.admit(&route, client(1), true);
        assert!(first.is_ok() && admission.admit(&route, client(1), true).is_err());
        drop(first);
        assert!(admission.admit(&route, client(1), true).is_ok());
    }
}
