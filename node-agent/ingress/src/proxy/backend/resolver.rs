//! Resolves external host names through DNS. Results are cached briefly, and for longer while lookups fail.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::net::lookup_host;
use tokio::time::{Instant, timeout};
use xebec_model::networking::addresses::may_be_dialled;

/// How long a cached result is used without a new lookup.
const CACHE_TTL: Duration = Duration::from_secs(5);
/// Maximum age of a result that other callers may use while one caller refreshes it.
const MAX_STALE_AGE: Duration = Duration::from_secs(60);
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of cached names. Clients may influence the names.
const MAX_ENTRIES: usize = 1024;

/// Lookup time and addresses, by host and port.
type AddressCache = BTreeMap<(String, u16), (Instant, Vec<SocketAddr>)>;

/// A caching DNS resolver.
#[derive(Default)]
pub(in crate::proxy) struct Resolver(Mutex<AddressCache>);

impl Resolver {
    /// Returns the addresses of a host. The list is empty if it has no address that the proxy may connect to.
    pub(in crate::proxy) async fn resolve(&self, host: &str, port: u16) -> Vec<SocketAddr> {
        let key = (host.to_owned(), port);
        if let Some(addresses) = self.fresh(&key) {
            return addresses;
        }
        // IPv6 literals are enclosed in brackets.
        let host = host.trim_matches(['[', ']']);
        match timeout(LOOKUP_TIMEOUT, lookup_host((host, port))).await {
            Ok(Ok(found)) => {
                // A name that resolves to loopback would make the proxy forward to itself endlessly.
                let is_name = host.parse::<IpAddr>().is_err();
                let is_loopback_name = |address: IpAddr| is_name && address.to_canonical().is_loopback();
                let allowed = found.filter(|address| may_be_dialled(address.ip()) && !is_loopback_name(address.ip()));
                let addresses: Vec<SocketAddr> = allowed.collect();
                self.store(key, addresses.clone());
                return addresses;
            }
            Ok(Err(error)) => tracing::debug!(host, %error, "DNS lookup failed"),
            Err(_) => tracing::debug!(host, "DNS lookup timed out"),
        }
        let known = self.cache().get(&key).map(|(_, addresses)| addresses.clone()).unwrap_or_default();
        self.store(key, known.clone());
        known
    }

    /// Returns the cached result unless it needs a refresh. Only the first caller to find it stale does the lookup.
    fn fresh(&self, key: &(String, u16)) -> Option<Vec<SocketAddr>> {
        let mut cache = self.cache();
        let (since, addresses) = cache.get_mut(key)?;
        let age = since.elapsed();
        if age < CACHE_TTL {
            return Some(addresses.clone());
        }
        if age < MAX_STALE_AGE {
            *since = Instant::now();
        }
        None
    }

    /// Caches a result.
    pub(in crate::proxy) fn store(&self, key: (String, u16), addresses: Vec<SocketAddr>) {
        let mut cache = self.cache();
        if cache.len() >= MAX_ENTRIES {
            cache.clear();
        }
        cache.insert(key, (Instant::now(), addresses));
    }

    fn cache(&self) -> MutexGuard<'_, AddressCache> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn ip_literals_are_resolved_and_cached() {
        let resolver = Resolver::default();
        assert_eq!(resolver.resolve("127.0.0.1", 80).await, [([127, 0, 0, 1], 80).into()]);
        assert_eq!(resolver.resolve("[::1]", 443).await, ["[::1]:443".parse().unwrap()]);
        assert_eq!(resolver.cache().len(), 2);
    }

    #[tokio::test]
    async fn names_do_not_resolve_to_loopback() {
        assert!(Resolver::default().resolve("localhost", 80).await.is_empty());
    }

    #[test]
    fn only_one_caller_refreshes_a_stale_entry() {
        let (resolver, key) = (Resolver::default(), ("a.example".to_owned(), 80));
        let addresses = vec![([192, 0, 2, 1], 80).into()];
        resolver.store(key.clone(), addresses.clone());
        resolver.cache().get_mut(&key).unwrap().0 -= CACHE_TTL;
        assert_eq!([resolver.fresh(&key), resolver.fresh(&key)], [None, Some(addresses)]);
        resolver.cache().get_mut(&key).unwrap().0 -= MAX_STALE_AGE;
        assert_eq!([resolver.fresh(&key), resolver.fresh(&key)], [None, None]);
    }

    #[test]
    fn link_local_unspecified_and_multicast_addresses_are_not_dialled() {
        let is_allowed = |address: &str| may_be_dialled(address.parse().unwrap());
        assert_eq!(["10.0.0.1", "192.0.2.1", "fd00::1"].map(is_allowed), [true; 3]);
        assert_eq!(
            ["169.254.0.1", "0.0.0.0", "224.0.0.1", "fe80::1", "::ffff:169.254.0.1"].map(is_allowed),
            [false; 5]
        );
    }
}
