//! Resolves the masters to IP addresses. A master may advertise a DNS name, but Service endpoints must be addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use xebec_model::networking::family::Family;
use xebec_proto::endpoint::Endpoint;

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// Caches the most recent DNS results for the masters' names.
pub(super) struct MasterAddresses {
    /// The address family of the Service, which forwards only to endpoints of that family.
    pub(super) family: Family,
    cached: BTreeMap<String, Vec<IpAddr>>,
    unreachable: BTreeSet<String>,
}

/// The masters, with names replaced by addresses.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ResolvedMasters {
    /// `address:port` of each master.
    pub(super) masters: Vec<String>,
    /// Whether a master is missing only because its name could not be resolved.
    pub(super) is_partial: bool,
}

impl MasterAddresses {
    pub(super) fn new(family: Family) -> Self {
        Self { family, cached: BTreeMap::new(), unreachable: BTreeSet::new() }
    }

    /// Resolves the names in `masters`, which are `host:port`. The last result for a name is used until a lookup
    /// succeeds again.
    pub(super) async fn resolve(&mut self, masters: &[String]) -> ResolvedMasters {
        let endpoints: Vec<Endpoint> = masters.iter().filter_map(|master| master.parse().ok()).collect();
        for endpoint in endpoints.iter().filter(|endpoint| is_name(endpoint)) {
            let lookup = tokio::net::lookup_host((endpoint.host(), endpoint.port()));
            if let Ok(Ok(found)) = tokio::time::timeout(LOOKUP_TIMEOUT, lookup).await {
                let found = usable_addresses(found.map(|address| address.ip()).collect(), self.family);
                self.cached.insert(endpoint.host().to_owned(), found);
            }
        }
        self.warn(&endpoints);
        resolved(&endpoints, &self.cached)
    }

    /// Like `resolve`, but only with the results of earlier lookups.
    pub(super) fn cached(&self, masters: &[String]) -> ResolvedMasters {
        let endpoints: Vec<Endpoint> = masters.iter().filter_map(|master| master.parse().ok()).collect();
        resolved(&endpoints, &self.cached)
    }

    /// Warns about masters that pods cannot reach, once each and not on every pass.
    fn warn(&mut self, endpoints: &[Endpoint]) {
        let (unreachable, family) = (unreachable(endpoints, &self.cached, self.family), self.family.name());
        for host in unreachable.difference(&self.unreachable) {
            tracing::warn!(
                master = host,
                "pods cannot reach this master through the kubernetes Service: it resolves to no {family} \
                 address here, or only to loopback; set its --advertise-address to an {family} address"
            );
        }
        self.unreachable = unreachable;
    }
}

fn is_name(endpoint: &Endpoint) -> bool {
    endpoint.host().parse::<IpAddr>().is_err()
}

/// Returns the masters that a Service of this family cannot forward to.
fn unreachable(endpoints: &[Endpoint], cached: &BTreeMap<String, Vec<IpAddr>>, family: Family) -> BTreeSet<String> {
    let is_of_family = |address: &IpAddr| Family::of(*address) == family;
    let is_reachable = |host: &str| match host.parse::<IpAddr>() {
        Ok(address) => is_of_family(&address) || address.is_loopback(),
        Err(_) => cached.get(host).is_some_and(|found| found.iter().any(is_of_family)),
    };
    endpoints.iter().map(Endpoint::host).filter(|host| !is_reachable(host)).map(str::to_owned).collect()
}

/// Returns the addresses that pods can use: no loopback, and only those of `family` if there are any.
fn usable_addresses(mut found: Vec<IpAddr>, family: Family) -> Vec<IpAddr> {
    let is_of_family = |address: &IpAddr| Family::of(*address) == family;
    found.retain(|address| !address.is_loopback());
    if found.iter().any(is_of_family) {
        found.retain(is_of_family);
    }
    found.sort();
    found.dedup();
    found
}

fn resolved(endpoints: &[Endpoint], cached: &BTreeMap<String, Vec<IpAddr>>) -> ResolvedMasters {
    let mut resolved = ResolvedMasters { masters: Vec::new(), is_partial: false };
    for endpoint in endpoints {
        if !is_name(endpoint) {
            resolved.masters.push(endpoint.to_string());
            continue;
        }
        let at = |address: &IpAddr| Endpoint::new(address.to_string(), endpoint.port()).to_string();
        match cached.get(endpoint.host()) {
            Some(addresses) => resolved.masters.extend(addresses.iter().map(at)),
            None => resolved.is_partial = true,
        }
    }
    resolved
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(texts: &[&str]) -> Vec<IpAddr> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    #[test]
    fn names_resolve_to_addresses_that_pods_can_reach() {
        let usable = |found: &[&str], family| usable_addresses(addresses(found), family);
        let check = |found: &[&str], expect: &[&str]| assert_eq!(usable(found, Family::V4), addresses(expect));
        check(&["10.0.0.2", "fd00::2", "10.0.0.1", "10.0.0.2"], &["10.0.0.1", "10.0.0.2"]);
        assert_eq!(usable(&["10.0.0.2", "fd00::2"], Family::V6), addresses(&["fd00::2"]));
        check(&["fd00::2"], &["fd00::2"]);
        check(&["127.0.1.1", "::1"], &[]);
    }

    #[test]
    fn unresolved_name_makes_the_result_partial() {
        let cached = BTreeMap::from([("m1.example".to_owned(), addresses(&["10.0.0.1", "10.0.0.9"]))]);
        let check = |masters: &[&str], expect: &[&str], is_partial| {
            let endpoints: Vec<Endpoint> = masters.iter().map(|master| master.parse().unwrap()).collect();
            let masters = expect.iter().map(|master| (*master).to_owned()).collect();
            assert_eq!(resolved(&endpoints, &cached), ResolvedMasters { masters, is_partial });
        };
        check(&["m1.example:7443", "10.0.0.2:6443"], &["10.0.0.1:7443", "10.0.0.9:7443", "10.0.0.2:6443"], false);
        check(&["m2.example:6443", "[fd00::1]:6443"], &["[fd00::1]:6443"], true);
    }

    #[test]
    fn pods_reach_masters_of_their_own_family() {
        let cached = BTreeMap::from([
            ("m1.example".to_owned(), addresses(&["10.0.0.1"])),
            ("m2.example".to_owned(), addresses(&["fd00::2"])),
        ]);
        let masters =
            ["m1.example:6443", "m2.example:6443", "m3.example:6443", "10.0.0.4:6443", "[fd00::5]:6443", "[::1]:6443"];
        let endpoints: [Endpoint; 6] = masters.map(|master| master.parse().unwrap());
        let expect = ["m2.example", "m3.example", "fd00::5"].map(str::to_owned);
        assert_eq!(unreachable(&endpoints, &cached, Family::V4), BTreeSet::from(expect));
        let expect = ["m1.example", "m3.example", "10.0.0.4"].map(str::to_owned);
        assert_eq!(unreachable(&endpoints, &cached, Family::V6), BTreeSet::from(expect));
    }

    #[tokio::test]
    async fn localhost_yields_no_endpoint() {
        let resolved = MasterAddresses::new(Family::V4).resolve(&["localhost:6443".to_owned()]).await;
        assert_eq!(resolved, ResolvedMasters { masters: Vec::new(), is_partial: false });
    }
}
