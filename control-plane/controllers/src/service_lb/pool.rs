//! The addresses that people have set aside for load balancers, and which Service gets which.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::successors;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnetwork::IpNetwork;
use xebec_api::family::Family;
use xebec_api::network_settings::{BALANCER_ADDRESSES, NAME, NAMESPACE};
use xebec_api::{names, service_cidr};

use super::Port;
use crate::action::{Action, EventType};
use crate::resource::{ObjectRef, Resource};
use crate::world::{Entry, World};

/// First and last address, with the text that says so.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Range {
    first: IpAddr,
    last: IpAddr,
    text: String,
}

impl Range {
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

    /// Why nobody can have addresses from here, if so.
    fn flaw(&self) -> Option<String> {
        [self.first, self.last].iter().find_map(|address| names::address_for_all(&address.to_string()).err())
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

/// The first address of a network of IPv6, which is a /64, is that of its routers: each of them takes what comes for it.
fn is_of_routers(address: IpAddr) -> bool {
    matches!(address, IpAddr::V6(address) if address.segments()[4..] == [0; 4])
}

/// Whether the object is the ConfigMap that has them.
pub(crate) fn is_in(object: &ObjectRef) -> bool {
    object.resource == Resource::CONFIG_MAPS && (&*object.namespace, &*object.name) == (NAMESPACE, NAME)
}

/// All of them, and what of the text cannot be used.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Pool {
    ranges: Vec<Range>,
    flaws: Vec<String>,
}

/// Services with the same one may have the same address, each at other ports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SharingKey<'a> {
    /// They lead to the proxy for Ingresses.
    Proxy,
    /// People have given them this key.
    Named {
        key: &'a str,
        /// Namespace and selector, if traffic stays on the node that it reaches.
        pods: Option<(&'a str, Option<&'a BTreeMap<String, String>>)>,
    },
}

/// What a Service has of one of its families, and what it asks for.
#[derive(Debug, Clone, Copy)]
pub(super) struct AddressRequest<'a> {
    pub(super) family: Family,
    pub(super) has: Option<IpAddr>,
    pub(super) asks: Option<&'a str>,
    pub(super) ports: &'a [Port],
    /// Absent: it has its address alone.
    pub(super) sharing_key: Option<SharingKey<'a>>,
}

/// The key of the Services that have an address, and their ports.
type PortsInUse<'a> = (SharingKey<'a>, BTreeSet<&'a Port>);

impl<'a> AddressRequest<'a> {
    fn fits(&self, (key, taken): &PortsInUse<'a>) -> bool {
        self.sharing_key == Some(*key) && self.ports.iter().all(|port| !taken.contains(port))
    }
}

struct Allocations<'a> {
    /// The addresses that are given. Those without ports in use are for one Service alone.
    given: BTreeMap<IpAddr, Option<PortsInUse<'a>>>,
    /// Whether an address is for none.
    is_taken: &'a dyn Fn(IpAddr) -> bool,
}

impl<'a> Allocations<'a> {
    /// An address that others with the same key have, and that has room for these ports.
    fn shared(&self, wish: &AddressRequest<'a>) -> Option<IpAddr> {
        let of_family = self.given.iter().filter(|(address, _)| Family::of(**address) == wish.family);
        let mut shared = of_family.filter_map(|(address, in_use)| Some((*address, in_use.as_ref()?)));
        shared.find(|(_, in_use)| wish.fits(in_use)).map(|(address, _)| address)
    }

    /// Whether the address is given.
    fn admit(&mut self, address: IpAddr, wish: &AddressRequest<'a>) -> bool {
        if (self.is_taken)(address) {
            return false;
        }
        let Some(present) = self.given.get_mut(&address) else {
            self.given.insert(address, wish.sharing_key.map(|key| (key, wish.ports.iter().collect())));
            return true;
        };
        match present {
            Some(in_use) if wish.fits(in_use) => {
                in_use.1.extend(wish.ports);
                true
            }
            _ => false,
        }
    }
}

impl Pool {
    /// That of the cluster; `None` if nobody has set any aside.
    pub(super) fn of(world: &World) -> Option<(&Entry, Self)> {
        let map = world.get(&ObjectRef::new(Resource::CONFIG_MAPS, NAMESPACE, NAME))?;
        let data = map.object.to_value();
        let text = data["data"][BALANCER_ADDRESSES].as_str().filter(|text| !text.trim().is_empty())?;
        let mut services = Vec::new();
        for range in world.all(Resource::SERVICE_CIDRS) {
            services.extend(service_cidr::ranges(&range.object.to_value()).map(|range| range.to_string()));
        }
        let pods = world.settings().cluster_cidr.all().map(|range| range.to_string()).collect();
        Some((map, Self::read(text, &[services, pods].concat())))
    }

    /// Reads the text. What lies in the `others`, the cluster's own ranges, is nobody's to give.
    fn read(text: &str, others: &[String]) -> Self {
        let others: Vec<Range> = others.iter().filter_map(|text| Range::read(text)).collect();
        let mut pool = Self::default();
        for text in text.split([',', '\n', ' ', '\t', '\r']).filter(|text| !text.is_empty()) {
            let Some(range) = Range::read(text) else {
                pool.flaws.push(format!(
                    "{text:?} is no range of addresses such as 192.0.2.10-192.0.2.20 or 2001:db8::100/120"
                ));
                continue;
            };
            if let Some(why) = range.flaw() {
                pool.flaws.push(format!("{text} is left out: an address {why}"));
                continue;
            }
            if let Some(other) = others.iter().find(|other| other.overlaps(&range)) {
                pool.flaws.push(format!("{text} is left out: it overlaps {}, which pods or Services have", other.text));
                continue;
            }
            if let Some(other) = pool.ranges.iter().find(|other| other.overlaps(&range)) {
                pool.flaws.push(format!("{text} overlaps {}", other.text));
            }
            pool.ranges.push(range);
        }
        pool
    }

    /// Whether any addresses of that family are set aside.
    pub(super) fn is_of(&self, family: Family) -> bool {
        self.ranges.iter().any(|range| range.family() == family)
    }

    /// Whether the address that the text names is one of them.
    pub(super) fn has_text(&self, text: &str) -> bool {
        text.parse().is_ok_and(|address| self.has(address))
    }

    fn has(&self, address: IpAddr) -> bool {
        self.ranges.iter().any(|range| (range.first..=range.last).contains(&address))
    }

    /// Grants each wish, the first ones first, or says why not. What a Service has it keeps. Those that are taken are nobody's.
    pub(super) fn give(
        &self,
        wishes: &[AddressRequest<'_>],
        is_taken: impl Fn(IpAddr) -> bool,
    ) -> Vec<Result<IpAddr, String>> {
        let mut allocations = Allocations { given: BTreeMap::new(), is_taken: &is_taken };
        let is_asked = |wish: &AddressRequest<'_>, address: IpAddr| {
            wish.asks.is_none_or(|asked| asked.parse::<IpAddr>() == Ok(address))
        };
        let kept: Vec<Option<IpAddr>> = wishes
            .iter()
            .map(|wish| wish.has.filter(|has| self.has(*has) && is_asked(wish, *has) && allocations.admit(*has, wish)))
            .collect();
        let asked: Vec<Option<Result<IpAddr, String>>> = wishes
            .iter()
            .zip(kept)
            .map(|(wish, kept)| kept.map(Ok).or_else(|| Some(self.asked(wish.asks?, wish, &mut allocations))))
            .collect();
        let mut free: BTreeMap<Family, _> = Family::ALL.into_iter().map(|family| (family, self.all(family))).collect();
        let given = wishes.iter().zip(asked).map(|(wish, given)| {
            given.unwrap_or_else(|| {
                let shared = allocations.shared(wish).into_iter();
                let mut all = shared.chain(free.get_mut(&wish.family).into_iter().flatten());
                all.find(|address| allocations.admit(*address, wish)).ok_or_else(|| self.lacks(wish.family))
            })
        });
        given.collect()
    }

    /// Those that Services get without asking for them.
    fn all(&self, family: Family) -> impl Iterator<Item = IpAddr> {
        let ranges = self.ranges.iter().filter(move |range| range.family() == family);
        ranges.flat_map(Range::addresses).filter(|address| !is_of_routers(*address))
    }

    fn lacks(&self, family: Family) -> String {
        let (name, place) = (family.name(), place());
        if self.is_of(family) {
            format!("all {name} addresses of {place} are taken")
        } else {
            format!("{place} has no {name} addresses")
        }
    }

    fn asked<'a>(
        &self,
        text: &str,
        wish: &AddressRequest<'a>,
        allocations: &mut Allocations<'a>,
    ) -> Result<IpAddr, String> {
        match text.parse::<IpAddr>().ok().filter(|address| self.has(*address)) {
            Some(address) if Family::of(address) != wish.family => {
                Err(format!("{address} is of another family than the Service"))
            }
            Some(address) if allocations.admit(address, wish) => Ok(address),
            Some(address) if wish.sharing_key.is_some() => Err(format!(
                "{address} is that of a node, or of Services that have the same port, another key or other pods"
            )),
            Some(address) => Err(format!("{address} is that of another Service or of a node")),
            None => Err(format!("{text:?} is none of the addresses of {}", place())),
        }
    }

    /// Tells people what of their text cannot be used.
    pub(super) fn complaints(&self, map: &Entry, component: &'static str) -> impl Iterator<Item = Action> {
        self.flaws.iter().map(move |flaw| {
            let message = format!("{BALANCER_ADDRESSES}: {flaw}");
            Action::Emit(map.event(component, EventType::Warning, "BadAddresses", message))
        })
    }
}

fn place() -> String {
    format!("ConfigMap {NAMESPACE}/{NAME}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pool(text: &str) -> Pool {
        Pool::read(text, &["10.43.0.0/16".to_owned()])
    }

    /// What Services of IPv4 get that have and ask for these addresses, where a node has 192.0.2.11.
    fn given(text: &str, wishes: &[(&str, &str)]) -> Vec<String> {
        given_of(&wishes.iter().map(|(has, asks)| (Family::V4, *has, *asks)).collect::<Vec<_>>(), text)
    }

    fn given_of(wishes: &[(Family, &str, &str)], text: &str) -> Vec<String> {
        let wishes = wishes.iter().map(|(family, has, asks)| AddressRequest {
            family: *family,
            has: has.parse().ok(),
            asks: Some(*asks).filter(|asks| !asks.is_empty()),
            ports: &[],
            sharing_key: None,
        });
        let given = pool(text).give(&wishes.collect::<Vec<_>>(), |address| address == IpAddr::from([192, 0, 2, 11]));
        given.into_iter().map(|given| given.map_or_else(|why| why, |address| address.to_string())).collect()
    }

    #[test]
    fn blocks_and_ranges_are_read_and_the_rest_is_named() {
        let check = |text: &str, ranges: usize, flaws: &[&str]| {
            let pool = pool(text);
            assert_eq!(pool.ranges.len(), ranges, "{text}");
            assert_eq!(pool.flaws.len(), flaws.len(), "{:?}", pool.flaws);
            assert!(pool.flaws.iter().zip(flaws).all(|(flaw, words)| flaw.contains(words)), "{:?}", pool.flaws);
        };
        check("192.0.2.8/29, 192.0.2.20-192.0.2.30\n192.0.2.40", 3, &[]);
        check("192.0.2.9-192.0.2.8 192.0.2.8-fd00::1 web", 0, &["192.0.2.9-192.0.2.8", "192.0.2.8-fd00::1", "web"]);
        check("2001:db8::100/120 2001:db8::200-2001:db8::2ff 2001:db8::300", 3, &[]);
        check("fe80::/64 ::1 192.0.2.8", 1, &["fe80::/64 is left out", "::1 is left out"]);
        check("192.0.2.8/29 192.0.2.15-192.0.2.20", 2, &["192.0.2.15-192.0.2.20 overlaps 192.0.2.8/29"]);
        check("10.43.9.0/24 192.0.2.8", 1, &["overlaps 10.43.0.0/16"]);
    }

    #[test]
    fn each_service_keeps_its_address_and_new_ones_get_the_next() {
        let text = "192.0.2.10-192.0.2.13";
        assert_eq!(given(text, &[("", ""), ("192.0.2.10", ""), ("", "")])[..2], ["192.0.2.12", "192.0.2.10"]);
        assert_eq!(given(text, &[("192.0.2.12", ""), ("192.0.2.12", "")]), ["192.0.2.12", "192.0.2.10"]);
        assert_eq!(given(text, &[("198.51.100.1", "")]), ["192.0.2.10"], "what is no longer in the pool goes");
    }

    #[test]
    fn who_asks_for_an_address_gets_that_or_none() {
        let text = "192.0.2.10-192.0.2.13";
        assert_eq!(given(text, &[("", ""), ("192.0.2.12", "192.0.2.13")]), ["192.0.2.10", "192.0.2.13"]);
        let refused = given(text, &[("192.0.2.12", ""), ("", "192.0.2.12"), ("", "192.0.2.11"), ("", "192.0.2.9")]);
        assert!(refused[1].contains("another Service") && refused[2].contains("of a node"), "{refused:?}");
        assert!(refused[3].contains("none of the addresses"), "{refused:?}");
    }

    #[test]
    fn services_with_one_key_share_an_address_at_different_ports() {
        let ports: Vec<Port> = [80, 443, 53].map(|port| ("TCP".to_owned(), port)).into();
        let wish = |ports, sharing_key, asks| AddressRequest {
            family: Family::V4,
            has: None,
            asks: Some(asks),
            ports,
            sharing_key,
        };
        let (own, proxy, asks) = (None, Some(SharingKey::Proxy), "192.0.2.10");
        let wishes = [
            wish(&ports[..1], proxy, asks),
            wish(&ports[1..], proxy, asks),
            wish(&ports[2..], proxy, asks),
            wish(&[], own, asks),
        ];
        let given = pool("192.0.2.10/31").give(&wishes, |_| false);
        assert_eq!(given.iter().map(Result::is_ok).collect::<Vec<_>>(), [true, true, false, false]);
    }

    #[test]
    fn who_has_the_key_of_another_moves_in_where_there_is_room() {
        let ports: Vec<Port> = [("TCP", 53), ("UDP", 53)].map(|(name, port)| (name.to_owned(), port)).into();
        let selector = BTreeMap::from([("app".to_owned(), "dns".to_owned())]);
        let named = |key, pods| Some(SharingKey::Named { key, pods });
        let wish =
            |ports, sharing_key| AddressRequest { family: Family::V4, has: None, asks: None, ports, sharing_key };
        let (here, there) = (Some(("default", Some(&selector))), Some(("other", Some(&selector))));
        let wishes = [
            wish(&ports[..1], named("dns", None)),
            wish(&ports[1..], named("dns", None)),
            wish(&ports[1..], named("dns", None)),
            wish(&ports[1..], named("web", None)),
            wish(&ports[..1], named("dns", here)),
            wish(&ports[1..], named("dns", there)),
            wish(&ports[1..], named("dns", here)),
        ];
        let given = pool("192.0.2.10-192.0.2.20").give(&wishes, |_| false).into_iter().map(Result::unwrap);
        let last = |address: IpAddr| address.to_string().rsplit('.').next().unwrap().to_owned();
        assert_eq!(given.map(last).collect::<Vec<_>>(), ["10", "10", "11", "12", "13", "14", "13"]);
    }

    #[test]
    fn when_all_are_taken_the_others_get_none() {
        let given = given("192.0.2.10/31 192.0.2.10", &[("", ""), ("", "")]);
        assert_eq!(given, ["192.0.2.10", "all IPv4 addresses of ConfigMap kube-system/xebec-network are taken"]);
    }

    #[test]
    fn each_family_has_its_own_addresses() {
        let both = "2001:db8:0:1::/64 192.0.2.10";
        let [new_v4, new_v6] = Family::ALL.map(|family| (family, "", ""));
        assert_eq!(
            given_of(&[new_v6, new_v4, new_v6], both),
            ["2001:db8:0:1::1", "192.0.2.10", "2001:db8:0:1::2"],
            "the very first one is the routers'"
        );
        let kept = [new_v6, (Family::V6, "2001:db8:0:1::1", ""), (Family::V6, "", "2001:DB8:0:1::7")];
        assert_eq!(given_of(&kept, both), ["2001:db8:0:1::2", "2001:db8:0:1::1", "2001:db8:0:1::7"]);
        let refused = given_of(&[(Family::V4, "", "2001:db8:0:1::7")], both);
        assert!(refused[0].contains("another family"), "{refused:?}");
        let none = given_of(&[new_v6], "192.0.2.10");
        assert_eq!(none, ["ConfigMap kube-system/xebec-network has no IPv6 addresses"]);
    }
}
