//! Limits the requests in progress, each of which holds a client's connection or one to a pod: for each namespace, so that a backend that
//! hangs does not block other tenants, and for each client. It also applies the rate limits that an Ingress sets for each client.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::time::Instant;

use super::connections::client_key;
use super::refusal::Refusal;
use super::shares::{Permit, Shares};
use crate::table::{Rate, Route};

/// Clients whose rate is tracked, for each of [`RATE_SHARDS`].
const CLIENTS_PER_SHARD: usize = 2048;
/// Namespaces are spread over these, so that the clients of one do not push out all others.
const RATE_SHARDS: usize = 32;

/// The requests in progress, and the recent ones of clients with a rate limit.
pub(super) struct Admission {
    namespaces: Arc<Shares>,
    clients: Arc<Shares>,
    /// Less than a namespace's share, so that one client cannot use that up either.
    client_limit: usize,
    /// For `limit-connections`.
    limited: Arc<Shares>,
    hasher: RandomState,
    /// For each Ingress, client and rate, when its requests so far will have been paid off at that rate.
    debts: [Mutex<HashMap<u64, Instant>>; RATE_SHARDS],
}

/// What an admitted request holds until its response has ended.
pub(super) type Admitted = [Option<Permit>; 3];

impl Admission {
    /// For a proxy with so many client connections.
    pub(super) fn new(connections: usize) -> Admission {
        Admission {
            namespaces: Shares::new(connections),
            clients: Shares::new(usize::MAX),
            client_limit: connections - connections / 3,
            limited: Shares::new(usize::MAX),
            hasher: RandomState::new(),
            debts: std::array::from_fn(|_| Mutex::default()),
        }
    }

    /// Admits a request. One that shares both of its connections with others takes nothing from the shares.
    pub(super) fn admit(&self, route: &Route, client: IpAddr, is_multiplexed: bool) -> Result<Admitted, Refusal> {
        let mut admitted = [self.apply_rate_limits(route, client, Instant::now())?, None, None];
        if !is_multiplexed {
            admitted[1] =
                Some(self.clients.take_up_to(client_key(client), self.client_limit).ok_or(Refusal::Overloaded)?);
            admitted[2] = Some(self.namespaces.take(&route.owner.name.namespace).ok_or(Refusal::Overloaded)?);
        }
        Ok(admitted)
    }

    fn apply_rate_limits(&self, route: &Route, client: IpAddr, now: Instant) -> Result<Option<Permit>, Refusal> {
        let (limits, name) = (&route.options.rate_limits, &route.owner.name);
        if limits.exempts(client) {
            return Ok(None);
        }
        let holder = (&name.namespace, &name.name, client_key(client));
        for rate in limits.rates() {
            if !self.charge(&name.namespace, self.hasher.hash_one((holder, rate.interval)), rate, now) {
                return Err(Refusal::RateLimited);
            }
        }
        limits.connections.map(|limit| self.limited.take_up_to(holder, limit).ok_or(Refusal::RateLimited)).transpose()
    }

    /// Counts a request, unless the client is further ahead of the rate than its burst allows.
    fn charge(&self, namespace: &str, key: u64, rate: Rate, now: Instant) -> bool {
        let shard = &self.debts[self.hasher.hash_one(namespace) as usize % RATE_SHARDS];
        let mut debts = shard.lock().unwrap_or_else(PoisonError::into_inner);
        let paid_off = debts.get(&key).map_or(now, |paid_off| now.max(*paid_off));
        if paid_off - now > rate.interval.saturating_mul(rate.burst) {
            return false;
        }
        if debts.len() >= CLIENTS_PER_SHARD {
            forget_lighter_half(&mut debts);
        }
        debts.insert(key, paid_off + rate.interval);
        true
    }
}

fn forget_lighter_half(debts: &mut HashMap<u64, Instant>) {
    let mut times: Vec<Instant> = debts.values().copied().collect();
    let median = *times.select_nth_unstable(debts.len() / 2).1;
    debts.retain(|_, paid_off| *paid_off > median);
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use http::Request;
    use serde_json::json;

    use super::*;
    use crate::table::EntryPoint;
    use crate::table::testing::{backend, find, ingress, moved, world};

    fn route(namespace: &str, limits: &[(&str, &str)]) -> Arc<Route> {
        let annotation =
            |(name, value): &(&str, &str)| (format!("nginx.ingress.kubernetes.io/limit-{name}"), json!(value));
        let spec = json!({"defaultBackend": backend("a")});
        let table =
            world(&[moved(ingress("web", "", &limits.iter().map(annotation).collect(), spec), namespace)]).table();
        find(&table, EntryPoint::Http, &Request::get("http://a.example/").body(()).unwrap()).unwrap().route
    }

    fn client(number: u32) -> IpAddr {
        std::net::Ipv4Addr::from((10 << 24) + number).into()
    }

    #[test]
    fn neither_a_client_nor_a_namespace_gets_all_connections() {
        let (admission, hanging) = (Admission::new(100), route("shop", &[]));
        let held: Vec<Admitted> = std::iter::from_fn(|| admission.admit(&hanging, client(0), false).ok()).collect();
        assert!(held.len() < 100 && admission.admit(&hanging, client(1), false).is_ok(), "another client of the site");
        let (admission, other) = (Admission::new(100), route("till", &[]));
        let held: Vec<Admitted> =
            (0..100).filter_map(|number| admission.admit(&hanging, client(number), false).ok()).collect();
        assert!(held.len() < 100 && admission.admit(&other, client(100), false).is_ok(), "another namespace");
    }

    #[test]
    fn a_client_gets_its_burst_and_then_the_rate() {
        let (admission, start) = (Admission::new(100), Instant::now());
        let route = route("shop", &[("rps", "2"), ("whitelist", "10.0.0.9")]);
        let admitted = |number, seconds| {
            let now = start + Duration::from_secs(seconds);
            (0..20).filter(|_| admission.apply_rate_limits(&route, client(number), now).is_ok()).count()
        };
        assert_eq!([admitted(1, 0), admitted(1, 1), admitted(2, 1), admitted(9, 1)], [11, 2, 11, 20]);
        (100..10_000).for_each(|number| drop(admission.apply_rate_limits(&route, client(number), start)));
        assert!(admission.debts.iter().all(|shard| shard.lock().unwrap().len() <= CLIENTS_PER_SHARD));
        assert_eq!(admitted(1, 1), 0, "many light clients do not clear a heavy one's record");
    }

    #[test]
    fn a_client_has_no_more_requests_in_progress_than_the_ingress_allows() {
        let (admission, route) = (Admission::new(100), route("shop", &[("connections", "1")]));
        let first = admission.admit(&route, client(1), true);
        assert!(first.is_ok() && admission.admit(&route, client(1), true).is_err());
        drop(first);
        assert!(admission.admit(&route, client(1), true).is_ok());
    }
}
