//! Addresses of hosts that only DNS knows. An answer is kept for a moment, and for longer while there is no other.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::net::lookup_host;
use tokio::time::{Instant, timeout};
use xebec_api::addresses::may_be_dialled;

/// How long an answer is not asked for again.
const FRESH: Duration = Duration::from_secs(5);
/// How old it may be for those who come while one asks again.
const USABLE: Duration = Duration::from_secs(60);
/// For an answer.
const PATIENCE: Duration = Duration::from_secs(5);
/// Names that are kept. Clients may have a part in them.
const MOST: usize = 1024;

/// By host and port, when it was found out where that is.
type AddressCache = BTreeMap<(String, u16), (Instant, Vec<SocketAddr>)>;

/// What was found out.
#[derive(Default)]
pub(super) struct Resolver(Mutex<AddressCache>);

impl Resolver {
    /// Where a host is, at a port. Nowhere if it has no address that may be asked.
    pub(super) async fn resolve(&self, host: &str, port: u16) -> Vec<SocketAddr> {
        let key = (host.to_owned(), port);
        if let Some(addresses) = self.fresh(&key) {
            return addresses;
        }
        // An address of IPv6 stands in brackets.
        let host = host.trim_matches(['[', ']']);
        match timeout(PATIENCE, lookup_host((host, port))).await {
            Ok(Ok(found)) => {
                // By a name for its own address, the proxy would ask itself without end.
                let is_name = host.parse::<IpAddr>().is_err();
                let is_own = |address: IpAddr| is_name && address.to_canonical().is_loopback();
                let meant = found.filter(|address| may_be_dialled(address.ip()) && !is_own(address.ip()));
                let addresses: Vec<SocketAddr> = meant.collect();
                self.keep(key, addresses.clone());
                return addresses;
            }
            Ok(Err(error)) => tracing::debug!(host, %error, "a host has no address"),
            Err(_) => tracing::debug!(host, "no answer in time where a host is"),
        }
        let known = self.all().get(&key).map(|(_, addresses)| addresses.clone()).unwrap_or_default();
        self.keep(key, known.clone());
        known
    }

    /// An answer that need not be asked for again. Only the first who finds it too old asks.
    fn fresh(&self, key: &(String, u16)) -> Option<Vec<SocketAddr>> {
        let mut all = self.all();
        let (since, addresses) = all.get_mut(key)?;
        let age = since.elapsed();
        if age < FRESH {
            return Some(addresses.clone());
        }
        if age < USABLE {
            *since = Instant::now();
        }
        None
    }

    /// Remembers an answer.
    pub(super) fn keep(&self, key: (String, u16), addresses: Vec<SocketAddr>) {
        let mut all = self.all();
        if all.len() >= MOST {
            all.clear();
        }
        all.insert(key, (Instant::now(), addresses));
    }

    fn all(&self) -> MutexGuard<'_, AddressCache> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn hosts_are_asked_where_they_are() {
        let resolver = Resolver::default();
        assert_eq!(resolver.resolve("127.0.0.1", 80).await, [([127, 0, 0, 1], 80).into()]);
        assert_eq!(resolver.resolve("[::1]", 443).await, ["[::1]:443".parse().unwrap()]);
        assert_eq!(resolver.all().len(), 2);
    }

    #[tokio::test]
    async fn no_name_leads_back_to_the_proxy() {
        assert!(Resolver::default().resolve("localhost", 80).await.is_empty());
    }

    #[test]
    fn one_asks_again_for_an_old_answer() {
        let (resolver, key) = (Resolver::default(), ("a.example".to_owned(), 80));
        let addresses = vec![([192, 0, 2, 1], 80).into()];
        resolver.keep(key.clone(), addresses.clone());
        resolver.all().get_mut(&key).unwrap().0 -= FRESH;
        assert_eq!([resolver.fresh(&key), resolver.fresh(&key)], [None, Some(addresses)]);
        resolver.all().get_mut(&key).unwrap().0 -= USABLE;
        assert_eq!([resolver.fresh(&key), resolver.fresh(&key)], [None, None]);
    }

    #[test]
    fn what_is_of_the_machine_alone_is_not_asked() {
        let may = |address: &str| may_be_dialled(address.parse().unwrap());
        assert_eq!(["10.0.0.1", "192.0.2.1", "fd00::1"].map(may), [true; 3]);
        assert_eq!(["169.254.0.1", "0.0.0.0", "224.0.0.1", "fe80::1", "::ffff:169.254.0.1"].map(may), [false; 5]);
    }
}
