//! The cluster addresses of a Service: one of each of its families, from the range that the cluster has for that, and when that is full from
//! those of further ServiceCIDRs.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnetwork::IpNetwork;
use serde_json::{Value, json};
use xebec_api::family::Family;
use xebec_api::kinds::{IP_ADDRESS, SERVICE_CIDR};
use xebec_api::{Status, service_cidr, value};

use super::families::{is_external, settle};
use super::{Allocation, address_key, band};

impl Allocation<'_> {
    pub(super) fn addresses(&self, service: &mut Value, old: Option<&Value>) -> Result<(), Status> {
        if is_external(service) {
            return Ok(());
        }
        settle(service, old, &self.registry.parts.service_cidr)
            .map_err(|refusal| self.refuse(&refusal.field, refusal.found, refusal.why))?;
        self.check_list(service, old)?;
        let kept = || old.and_then(|old| value::text(old, "/spec/clusterIP"));
        let addresses = match value::text(service, "/spec/clusterIP").or_else(kept).unwrap_or_default() {
            "None" => vec!["None".to_owned()],
            first => self.of_each_family(service, first)?,
        };
        service["spec"]["clusterIP"] = json!(addresses.first());
        service["spec"]["clusterIPs"] = json!(addresses);
        Ok(())
    }

    /// What the Service has or asks for, and free ones where that says nothing. The `first` may be empty.
    fn of_each_family(&self, service: &Value, first: &str) -> Result<Vec<String>, Status> {
        let named = value::list(service, "/spec/ipFamilies").iter().filter_map(Value::as_str);
        let mut families: Vec<Family> = named.filter_map(Family::named).collect();
        if families.is_empty() {
            families.push(Family::of_text(first));
        }
        let others = value::list(service, "/spec/clusterIPs").iter().skip(1).filter_map(Value::as_str);
        let mut wanted = std::iter::once(first).chain(others);
        let mut addresses = Vec::new();
        for family in families {
            let address = match wanted.next().filter(|wanted| !wanted.is_empty()) {
                Some(wanted) => self.check_address(wanted).map(|()| wanted.to_owned())?,
                None => match self.ranges(family).as_slice() {
                    // Only a master that has not been told of the second family yet lacks a range here.
                    [] => continue,
                    ranges => self.free_address(ranges)?.to_string(),
                },
            };
            addresses.push(address);
        }
        Ok(addresses)
    }

    /// `clusterIPs` begins with `clusterIP`. Where an update has left it as it was, it follows that.
    fn check_list(&self, service: &Value, old: Option<&Value>) -> Result<(), Status> {
        let listed = value::list(service, "/spec/clusterIPs");
        let single = value::text(service, "/spec/clusterIP").unwrap_or_default();
        let why = match listed {
            [] => return Ok(()),
            _ if old.is_some_and(|old| value::list(old, "/spec/clusterIPs") == listed) => return Ok(()),
            _ if single.is_empty() => "must be empty when `clusterIP` is not specified",
            [first, ..] if first != single => "first value must match `clusterIP`",
            [_, _, ..] if single == "None" => "must be 'None' alone where there is no cluster IP",
            [_] | [_, _] => return Ok(()),
            _ => "may only hold one value for each IP family",
        };
        Err(self.refuse("spec.clusterIPs", json!(listed), why))
    }

    /// An address somebody asks for; what is no address at all is left to validation.
    fn check_address(&self, wanted: &str) -> Result<(), Status> {
        let Ok(address) = wanted.parse::<IpAddr>() else { return Ok(()) };
        if self.before.contains(&address_key(address)) {
            return Ok(());
        }
        let ranges = self.ranges(Family::of(address));
        if !ranges.iter().any(|range| range.contains(address)) {
            let cidrs = &self.registry.parts.service_cidr;
            let network: Vec<String> = ranges.iter().map(IpNetwork::to_string).collect();
            let network = if network.is_empty() { cidrs.to_string() } else { network.join(", ") };
            let why =
                format!("failed to allocate IP {wanted}: the provided IP is not in the service network {network}");
            return Err(self.refuse("spec.clusterIPs", json!([wanted]), &why));
        }
        if self.is_nobodys(address) {
            return Ok(());
        }
        let why = format!("failed to allocate IP {wanted}: provided IP is already allocated");
        Err(self.refuse("spec.clusterIPs", json!([wanted]), &why))
    }

    /// Where Services have addresses of a family: in the cluster's own range, then in those that people have added.
    fn ranges(&self, family: Family) -> Vec<IpNetwork> {
        let parts = &self.registry.parts;
        let Some(own) = parts.service_cidr.of(family) else { return Vec::new() };
        let known = parts.cache.list(&SERVICE_CIDR, None).into_iter().map(|stored| stored.object);
        let added = known.filter(|object| object.meta().deletion_timestamp.is_none());
        let added = added.map(|object| object.to_value()).filter(service_cidr::is_usable);
        let added = added.flat_map(|object| service_cidr::ranges(&object).collect::<Vec<_>>());
        let added = added.filter(|range| Family::of(range.ip()) == family && *range != own);
        std::iter::once(own).chain(added).collect()
    }

    fn free_address(&self, ranges: &[IpNetwork]) -> Result<IpAddr, Status> {
        let found = ranges.iter().find_map(|range| self.free_in(*range));
        found.ok_or_else(|| self.exhausted("spec.clusterIPs", "the service network has no free address"))
    }

    fn free_in(&self, range: IpNetwork) -> Option<IpAddr> {
        let (all, count) = sizes(range);
        let found = self.find(count, band(all, 16, 256), |offset| {
            address(range, offset).is_some_and(|address| self.is_nobodys(address))
        });
        address(range, found?)
    }

    /// Whether no other Service has the address, and nobody has made an IPAddress of it.
    fn is_nobodys(&self, address: IpAddr) -> bool {
        let known = || self.registry.parts.cache.get(&IP_ADDRESS, None, &address.to_string());
        self.is_free(&address_key(address)) && known().is_none_or(|known| service_cidr::is_shown(known.object.meta()))
    }
}

/// How many addresses a range has, and how many of them Services can have: neither the range's own nor, in IPv4, the last, which is for
/// broadcasts.
fn sizes(range: IpNetwork) -> (u64, u64) {
    match range {
        IpNetwork::V4(range) => (range.size().into(), u64::from(range.size()).saturating_sub(2)),
        IpNetwork::V6(range) => {
            let all = u64::try_from(range.size()).unwrap_or(u64::MAX);
            (all, all - 1)
        }
    }
}

/// Those that Services can have, by number.
fn address(range: IpNetwork, offset: u64) -> Option<IpAddr> {
    match range {
        IpNetwork::V4(range) => {
            let bits = u64::from(range.network().to_bits()).checked_add(1)?.checked_add(offset)?;
            Some(Ipv4Addr::from_bits(u32::try_from(bits).ok()?).into())
        }
        IpNetwork::V6(range) => {
            let bits = range.network().to_bits().checked_add(1)?.checked_add(offset.into())?;
            Some(Ipv6Addr::from_bits(bits).into())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn services_get_the_addresses_between_the_ends_of_a_range() {
        let check = |range: &str, expect: (u64, &str, &str)| {
            let range: IpNetwork = range.parse().unwrap();
            let count = sizes(range).1;
            let [first, last] = [0, count - 1].map(|offset| address(range, offset).unwrap().to_string());
            assert_eq!((count, first.as_str(), last.as_str()), expect);
        };
        check("10.43.0.0/28", (14, "10.43.0.1", "10.43.0.14"));
        check("255.255.0.0/16", (65_534, "255.255.0.1", "255.255.255.254"));
        check("fd00:43::/124", (15, "fd00:43::1", "fd00:43::f"));
        check("fd00:43::/64", (u64::MAX - 1, "fd00:43::1", "fd00:43::ffff:ffff:ffff:fffe"));
    }
}
