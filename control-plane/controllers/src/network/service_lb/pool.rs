//! The load balancer address pool: parses the configured ranges and allocates addresses to Services.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::successors;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnetwork::IpNetwork;
use xebec_model::names;
use xebec_model::networking::family::Family;
use xebec_model::networking::service_cidr;
use xebec_model::settings::network_settings::{BALANCER_ADDRESSES, NAME, NAMESPACE};

use crate::action::{Action, EventType};
use crate::resource::{ObjectRef, Resource};
use crate::state::load_balancer::Port;
use crate::state::{ClusterState, Entry};

/// An inclusive address range and its source text.
#[derive(Debug, Clone, PartialEq, Eq)]
struct AddressRange {
    first: IpAddr,
    last: IpAddr,
    text: String,
}

impl AddressRange {
    fn read(text: &str) -> Option<Self> {
        let (first, last): (IpAddr, IpAddr) = match text.split_once('-') {
            Some((first, last)) => (first.parse().ok()?, last.parse().ok()?),
            None => {
                let block: IpNetwork = text.parse().ok()?;
                (block.network(), block.broadcast())
            }
        };
        let is_range = first.is_ipv4() == last.is_ipv4() && first <= last;
        is_range.then(|| Self { first, last, text: text.to_owned() })
    }

    fn family(&self) -> Family {
        Family::of(self.first)
    }

    fn overlaps(&self, other: &Self) -> bool {
        self.first <= other.last && other.first <= self.last
    }

    /// Returns the reason why this range cannot be used, if any.
    fn invalid_reason(&self) -> Option<String> {
        [self.first, self.last].iter().find_map(|address| names::non_special_ip(&address.to_string()).err())
    }

    fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        let last = self.last;
        successors(Some(self.first), next).take_while(move |address| *address <= last)
    }
}

fn next(address: &IpAddr) -> Option<IpAddr> {
    match address {
        IpAddr::V4(address) => address.to_bits().checked_add(1).map(|bits| Ipv4Addr::from_bits(bits).into()),
        IpAddr::V6(address) => address.to_bits().checked_add(1).map(|bits| Ipv6Addr::from_bits(bits).into()),
    }
}

/// Whether this is the first address of an IPv6 /64: the Subnet-Router anycast address, which every router on the link
/// accepts.
fn is_subnet_router_anycast(address: IpAddr) -> bool {
    matches!(address, IpAddr::V6(address) if address.segments()[4..] == [0; 4])
}

/// Whether the object is the ConfigMap that configures the pool.
pub(crate) fn is_pool_config(object: &ObjectRef) -> bool {
    object.resource == Resource::CONFIG_MAPS && (&*object.namespace, &*object.name) == (NAMESPACE, NAME)
}

/// The valid ranges, and the problems found while parsing.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Pool {
    ranges: Vec<AddressRange>,
    problems: Vec<String>,
}

/// Services with the same key may share an address, on different ports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SharingKey<'a> {
    /// Services that forward to the ingress proxy.
    Proxy,
    /// A key set by the user.
    Named {
        key: &'a str,
        /// The namespace and selector, with `externalTrafficPolicy: Local`.
        pods: Option<(&'a str, Option<&'a BTreeMap<String, String>>)>,
    },
}

/// A Service's current and requested address for one IP family.
#[derive(Debug, Clone, Copy)]
pub(super) struct AddressRequest<'a> {
    pub(super) family: Family,
    pub(super) current: Option<IpAddr>,
    pub(super) requested: Option<&'a str>,
    pub(super) ports: &'a [Port],
    /// `None` if the address is not shared.
    pub(super) sharing_key: Option<SharingKey<'a>>,
}

/// The sharing key of the Services on an address, and the ports that they use.
type PortsInUse<'a> = (SharingKey<'a>, BTreeSet<&'a Port>);

impl<'a> AddressRequest<'a> {
    fn fits(&self, (key, taken): &PortsInUse<'a>) -> bool {
        self.sharing_key == Some(*key) && self.ports.iter().all(|port| !taken.contains(port))
    }
}

struct Allocations<'a> {
    /// The allocated addresses. `None` means that one Service has exclusive use.
    allocated: BTreeMap<IpAddr, Option<PortsInUse<'a>>>,
    /// Whether an address is unavailable to all Services.
    is_taken: &'a dyn Fn(IpAddr) -> bool,
}

impl<'a> Allocations<'a> {
    /// Returns an address that is allocated with the same sharing key and has the requested ports free.
    fn shared(&self, request: &AddressRequest<'a>) -> Option<IpAddr> {
        let of_family = self.allocated.iter().filter(|(address, _)| Family::of(**address) == request.family);
        let mut shared = of_family.filter_map(|(address, in_use)| Some((*address, in_use.as_ref()?)));
        shared.find(|(_, in_use)| request.fits(in_use)).map(|(address, _)| address)
    }

    /// Tries to allocate the address for the request, and returns whether it succeeded.
    fn try_allocate(&mut self, address: IpAddr, request: &AddressRequest<'a>) -> bool {
        if (self.is_taken)(address) {
            return false;
        }
        let Some(existing) = self.allocated.get_mut(&address) else {
            self.allocated.insert(address, request.sharing_key.map(|key| (key, request.ports.iter().collect())));
            return true;
        };
        match existing {
            Some(in_use) if request.fits(in_use) => {
                in_use.1.extend(request.ports);
                true
            }
            _ => false,
        }
    }
}

impl Pool {
    /// Returns the cluster's pool and its ConfigMap, or `None` if no pool is configured.
    pub(super) fn of(state: &ClusterState) -> Option<(&Entry, Self)> {
        let map = state.get(&ObjectRef::new(Resource::CONFIG_MAPS, NAMESPACE, NAME))?;
        let data = map.object.to_value();
        let text = data["data"][BALANCER_ADDRESSES].as_str().filter(|text| !text.trim().is_empty())?;
        let mut services = Vec::new();
        for range in state.all(Resource::SERVICE_CIDRS) {
            services.extend(service_cidr::ranges(&range.object.to_value()).map(|range| range.to_string()));
        }
        let pods = state.settings().cluster_cidr.all().map(|range| range.to_string()).collect();
        Some((map, Self::read(text, &[services, pods].concat())))
    }

    /// Parses the configured ranges. Ignores those that overlap `cluster_cidrs`, the cluster's pod and Service CIDRs.
    fn read(text: &str, cluster_cidrs: &[String]) -> Self {
        let cluster_cidrs: Vec<AddressRange> =
            cluster_cidrs.iter().filter_map(|text| AddressRange::read(text)).collect();
        let mut pool = Self::default();
        for text in text.split([',', '\n', ' ', '\t', '\r']).filter(|text| !text.is_empty()) {
            let Some(range) = AddressRange::read(text) else {
                pool.problems.push(format!(
                    "{text:?} is not a valid address range; expected a form such as 192.0.2.10-192.0.2.20 or \
                     2001:db8::100/120"
                ));
                continue;
            };
            if let Some(reason) = range.invalid_reason() {
                pool.problems.push(format!("{text} is ignored: an address {reason}"));
                continue;
            }
            if let Some(other) = cluster_cidrs.iter().find(|other| other.overlaps(&range)) {
                pool.problems
                    .push(format!("{text} is ignored: it overlaps {}, which is a pod or Service CIDR", other.text));
                continue;
            }
            if let Some(other) = pool.ranges.iter().find(|other| other.overlaps(&range)) {
                pool.problems.push(format!("{text} overlaps {}", other.text));
            }
            pool.ranges.push(range);
        }
        pool
    }

    /// Whether the pool has addresses of this family.
    pub(super) fn has_family(&self, family: Family) -> bool {
        self.ranges.iter().any(|range| range.family() == family)
    }

    /// Whether `text` parses to an address in the pool.
    pub(super) fn contains_text(&self, text: &str) -> bool {
        text.parse().is_ok_and(|address| self.contains(address))
    }

    fn contains(&self, address: IpAddr) -> bool {
        self.ranges.iter().any(|range| (range.first..=range.last).contains(&address))
    }

    /// Allocates an address for each request, in order, or returns the reason why not. A Service keeps its current
    /// address. Addresses for which `is_taken` holds are never allocated.
    pub(super) fn allocate(
        &self,
        requests: &[AddressRequest<'_>],
        is_taken: impl Fn(IpAddr) -> bool,
    ) -> Vec<Result<IpAddr, String>> {
        let mut allocations = Allocations { allocated: BTreeMap::new(), is_taken: &is_taken };
        let matches_request = |request: &AddressRequest<'_>, address: IpAddr| {
            request.requested.is_none_or(|requested| requested.parse::<IpAddr>() == Ok(address))
        };
        let retained: Vec<Option<IpAddr>> = requests
            .iter()
            .map(|request| {
                request.current.filter(|address| {
                    self.contains(*address)
                        && matches_request(request, *address)
                        && allocations.try_allocate(*address, request)
                })
            })
            .collect();
        let requested: Vec<Option<Result<IpAddr, String>>> = requests
            .iter()
            .zip(retained)
            .map(|(request, retained)| {
                retained
                    .map(Ok)
                    .or_else(|| Some(self.allocate_requested(request.requested?, request, &mut allocations)))
            })
            .collect();
        let mut free: BTreeMap<Family, _> =
            Family::ALL.into_iter().map(|family| (family, self.auto_assignable(family))).collect();
        let results = requests.iter().zip(requested).map(|(request, results)| {
            results.unwrap_or_else(|| {
                let shared = allocations.shared(request).into_iter();
                let mut candidates = shared.chain(free.get_mut(&request.family).into_iter().flatten());
                candidates
                    .find(|address| allocations.try_allocate(*address, request))
                    .ok_or_else(|| self.exhausted_message(request.family))
            })
        });
        results.collect()
    }

    /// Returns the addresses that are assigned automatically.
    fn auto_assignable(&self, family: Family) -> impl Iterator<Item = IpAddr> {
        let ranges = self.ranges.iter().filter(move |range| range.family() == family);
        ranges.flat_map(AddressRange::addresses).filter(|address| !is_subnet_router_anycast(*address))
    }

    fn exhausted_message(&self, family: Family) -> String {
        let (name, config_location) = (family.name(), config_location());
        if self.has_family(family) {
            format!("all {name} addresses of {config_location} are taken")
        } else {
            format!("{config_location} has no {name} addresses")
        }
    }

    fn allocate_requested<'a>(
        &self,
        text: &str,
        request: &AddressRequest<'a>,
        allocations: &mut Allocations<'a>,
    ) -> Result<IpAddr, String> {
        match text.parse::<IpAddr>().ok().filter(|address| self.contains(*address)) {
            Some(address) if Family::of(address) != request.family => {
                Err(format!("{address} does not match the Service's IP family"))
            }
            Some(address) if allocations.try_allocate(address, request) => Ok(address),
            Some(address) if request.sharing_key.is_some() => Err(format!(
                "{address} is in use by a node, or by Services with the same port, a different sharing key or \
                 different pods"
            )),
            Some(address) => Err(format!("{address} is in use by another Service or by a node")),
            None => Err(format!("{text:?} is not in the address pool of {}", config_location())),
        }
    }

    /// Returns a warning event for each problem in the configuration.
    pub(super) fn warning_events(&self, map: &Entry, component: &'static str) -> impl Iterator<Item = Action> {
        self.problems.iter().map(move |problem| {
            let message = format!("{BALANCER_ADDRESSES}: {problem}");
            Action::Emit(map.event(component, EventType::Warning, "BadAddresses", message))
        })
    }
}

fn config_location() -> String {
    format!("ConfigMap {NAMESPACE}/{NAME}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pool(text: &str) -> Pool {
        Pool::read(text, &["10.43.0.0/16".to_owned()])
    }

    /// Allocates for IPv4 Services, each given as (current address, requested address). A node has 192.0.2.11.
    fn allocated(text: &str, requests: &[(&str, &str)]) -> Vec<String> {
        allocated_by_family(
            &requests.iter().map(|(current, requested)| (Family::V4, *current, *requested)).collect::<Vec<_>>(),
            text,
        )
    }

    fn allocated_by_family(requests: &[(Family, &str, &str)], text: &str) -> Vec<String> {
        let requests = requests.iter().map(|(family, current, requested)| AddressRequest {
            family: *family,
            current: current.parse().ok(),
            requested: Some(*requested).filter(|requested| !requested.is_empty()),
            ports: &[],
            sharing_key: None,
        });
        let results =
            pool(text).allocate(&requests.collect::<Vec<_>>(), |address| address == IpAddr::from([192, 0, 2, 11]));
        results.into_iter().map(|results| results.map_or_else(|reason| reason, |address| address.to_string())).collect()
    }

    #[test]
    fn cidrs_and_ranges_are_parsed_and_invalid_entries_reported() {
        let check = |text: &str, ranges: usize, problems: &[&str]| {
            let pool = pool(text);
            assert_eq!(pool.ranges.len(), ranges, "{text}");
            assert_eq!(pool.problems.len(), problems.len(), "{:?}", pool.problems);
            assert!(
                pool.problems.iter().zip(problems).all(|(problem, words)| problem.contains(words)),
                "{:?}",
                pool.problems
            );
        };
        check("192.0.2.8/29, 192.0.2.20-192.0.2.30\n192.0.2.40", 3, &[]);
        check("192.0.2.9-192.0.2.8 192.0.2.8-fd00::1 web", 0, &["192.0.2.9-192.0.2.8", "192.0.2.8-fd00::1", "web"]);
        check("2001:db8::100/120 2001:db8::200-2001:db8::2ff 2001:db8::300", 3, &[]);
        check("fe80::/64 ::1 192.0.2.8", 1, &["fe80::/64 is ignored", "::1 is ignored"]);
        check("192.0.2.8/29 192.0.2.15-192.0.2.20", 2, &["192.0.2.15-192.0.2.20 overlaps 192.0.2.8/29"]);
        check("10.43.9.0/24 192.0.2.8", 1, &["overlaps 10.43.0.0/16"]);
    }

    #[test]
    fn each_service_keeps_its_address_and_new_ones_get_the_next() {
        let text = "192.0.2.10-192.0.2.13";
        assert_eq!(allocated(text, &[("", ""), ("192.0.2.10", ""), ("", "")])[..2], ["192.0.2.12", "192.0.2.10"]);
        assert_eq!(allocated(text, &[("192.0.2.12", ""), ("192.0.2.12", "")]), ["192.0.2.12", "192.0.2.10"]);
        assert_eq!(
            allocated(text, &[("198.51.100.1", "")]),
            ["192.0.2.10"],
            "an address that is no longer in the pool is replaced"
        );
    }

    #[test]
    fn requested_address_is_allocated_or_rejected() {
        let text = "192.0.2.10-192.0.2.13";
        assert_eq!(allocated(text, &[("", ""), ("192.0.2.12", "192.0.2.13")]), ["192.0.2.10", "192.0.2.13"]);
        let errors = allocated(text, &[("192.0.2.12", ""), ("", "192.0.2.12"), ("", "192.0.2.11"), ("", "192.0.2.9")]);
        assert!(errors[1].contains("another Service") && errors[2].contains("by a node"), "{errors:?}");
        assert!(errors[3].contains("not in the address pool"), "{errors:?}");
    }

    #[test]
    fn services_with_one_key_share_an_address_at_different_ports() {
        let ports: Vec<Port> = [80, 443, 53].map(|port| ("TCP".to_owned(), port)).into();
        let request = |ports, sharing_key, requested| AddressRequest {
            family: Family::V4,
            current: None,
            requested: Some(requested),
            ports,
            sharing_key,
        };
        let (unshared, proxy, requested) = (None, Some(SharingKey::Proxy), "192.0.2.10");
        let requests = [
            request(&ports[..1], proxy, requested),
            request(&ports[1..], proxy, requested),
            request(&ports[2..], proxy, requested),
            request(&[], unshared, requested),
        ];
        let allocated = pool("192.0.2.10/31").allocate(&requests, |_| false);
        assert_eq!(allocated.iter().map(Result::is_ok).collect::<Vec<_>>(), [true, true, false, false]);
    }

    #[test]
    fn service_joins_an_address_with_the_same_key_and_free_ports() {
        let ports: Vec<Port> = [("TCP", 53), ("UDP", 53)].map(|(name, port)| (name.to_owned(), port)).into();
        let selector = BTreeMap::from([("app".to_owned(), "dns".to_owned())]);
        let named = |key, pods| Some(SharingKey::Named { key, pods });
        let request = |ports, sharing_key| AddressRequest {
            family: Family::V4,
            current: None,
            requested: None,
            ports,
            sharing_key,
        };
        let (default_pods, other_pods) = (Some(("default", Some(&selector))), Some(("other", Some(&selector))));
        let requests = [
            request(&ports[..1], named("dns", None)),
            request(&ports[1..], named("dns", None)),
            request(&ports[1..], named("dns", None)),
            request(&ports[1..], named("web", None)),
            request(&ports[..1], named("dns", default_pods)),
            request(&ports[1..], named("dns", other_pods)),
            request(&ports[1..], named("dns", default_pods)),
        ];
        let allocated = pool("192.0.2.10-192.0.2.20").allocate(&requests, |_| false).into_iter().map(Result::unwrap);
        let last = |address: IpAddr| address.to_string().rsplit('.').next().unwrap().to_owned();
        assert_eq!(allocated.map(last).collect::<Vec<_>>(), ["10", "10", "11", "12", "13", "14", "13"]);
    }

    #[test]
    fn exhausted_pool_returns_an_error() {
        let allocated = allocated("192.0.2.10/31 192.0.2.10", &[("", ""), ("", "")]);
        assert_eq!(allocated, ["192.0.2.10", "all IPv4 addresses of ConfigMap kube-system/xebec-network are taken"]);
    }

    #[test]
    fn each_family_has_its_own_addresses() {
        let both = "2001:db8:0:1::/64 192.0.2.10";
        let [new_v4, new_v6] = Family::ALL.map(|family| (family, "", ""));
        assert_eq!(
            allocated_by_family(&[new_v6, new_v4, new_v6], both),
            ["2001:db8:0:1::1", "192.0.2.10", "2001:db8:0:1::2"],
            "the Subnet-Router anycast address is skipped"
        );
        let retained = [new_v6, (Family::V6, "2001:db8:0:1::1", ""), (Family::V6, "", "2001:DB8:0:1::7")];
        assert_eq!(allocated_by_family(&retained, both), ["2001:db8:0:1::2", "2001:db8:0:1::1", "2001:db8:0:1::7"]);
        let errors = allocated_by_family(&[(Family::V4, "", "2001:db8:0:1::7")], both);
        assert!(errors[0].contains("does not match the Service's IP family"), "{errors:?}");
        let none = allocated_by_family(&[new_v6], "192.0.2.10");
        assert_eq!(none, ["ConfigMap kube-system/xebec-network has no IPv6 addresses"]);
    }
}
