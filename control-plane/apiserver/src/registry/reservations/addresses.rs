//! Allocates a Service's cluster IPs: one per IP family, from the cluster's range, and from additional ServiceCIDRs
//! once that is full.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnetwork::IpNetwork;
use serde_json::{Value, json};
use xebec_kinds::kinds::{IP_ADDRESS, SERVICE_CIDR};
use xebec_model::networking::family::Family;
use xebec_model::networking::service_cidr;
use xebec_model::{Status, value};

use super::families::{complete_families, is_external};
use super::{Allocation, Reservations, address_key, static_band};

impl Allocation<'_> {
    pub(super) fn addresses(&self, service: &mut Value, old: Option<&Value>) -> Result<(), Status> {
        if is_external(service) {
            return Ok(());
        }
        complete_families(service, old, &self.reservations.service_cidr)
            .map_err(|error| self.invalid(&error.field, error.found, error.reason))?;
        self.check_list(service, old)?;
        let previous = || old.and_then(|old| value::text(old, "/spec/clusterIP"));
        let addresses = match value::text(service, "/spec/clusterIP").or_else(previous).unwrap_or_default() {
            "None" => vec!["None".to_owned()],
            first => self.allocate_per_family(service, first)?,
        };
        service["spec"]["clusterIP"] = json!(addresses.first());
        service["spec"]["clusterIPs"] = json!(addresses);
        Ok(())
    }

    /// Returns the Service's existing or requested addresses, allocating any that are missing. `first` may be empty.
    fn allocate_per_family(&self, service: &Value, first: &str) -> Result<Vec<String>, Status> {
        let named = value::list(service, "/spec/ipFamilies").iter().filter_map(Value::as_str);
        let mut families: Vec<Family> = named.filter_map(Family::from_name).collect();
        if families.is_empty() {
            families.push(Family::of_text(first));
        }
        let others = value::list(service, "/spec/clusterIPs").iter().skip(1).filter_map(Value::as_str);
        let mut requested = std::iter::once(first).chain(others);
        let mut addresses = Vec::new();
        for family in families {
            let address = match requested.next().filter(|requested| !requested.is_empty()) {
                Some(requested) => self.check_address(requested).map(|()| requested.to_owned())?,
                None => match self.ranges(family).as_slice() {
                    // Only a master that is not yet configured with the second family lacks a range here.
                    [] => continue,
                    ranges => self.free_address(ranges)?.to_string(),
                },
            };
            addresses.push(address);
        }
        Ok(addresses)
    }

    /// Checks that `clusterIPs` starts with `clusterIP`. If an update leaves the list unchanged, it follows `clusterIP`
    /// instead.
    fn check_list(&self, service: &Value, old: Option<&Value>) -> Result<(), Status> {
        let listed = value::list(service, "/spec/clusterIPs");
        let single = value::text(service, "/spec/clusterIP").unwrap_or_default();
        let reason = match listed {
            [] => return Ok(()),
            _ if old.is_some_and(|old| value::list(old, "/spec/clusterIPs") == listed) => return Ok(()),
            _ if single.is_empty() => "must be empty when `clusterIP` is not specified",
            [first, ..] if first != single => "first value must match `clusterIP`",
            [_, _, ..] if single == "None" => "must contain only 'None' when there is no cluster IP",
            [_] | [_, _] => return Ok(()),
            _ => "may only hold one value for each IP family",
        };
        Err(self.invalid("spec.clusterIPs", json!(listed), reason))
    }

    /// Checks that a requested address is in range and free. A malformed one is left to validation.
    fn check_address(&self, requested: &str) -> Result<(), Status> {
        let Ok(address) = requested.parse::<IpAddr>() else { return Ok(()) };
        if self.before.contains(&address_key(address)) {
            return Ok(());
        }
        let ranges = self.ranges(Family::of(address));
        if !ranges.iter().any(|range| range.contains(address)) {
            let cidrs = &self.reservations.service_cidr;
            let network: Vec<String> = ranges.iter().map(IpNetwork::to_string).collect();
            let network = if network.is_empty() { cidrs.to_string() } else { network.join(", ") };
            let reason =
                format!("failed to allocate IP {requested}: the provided IP is not in the service network {network}");
            return Err(self.invalid("spec.clusterIPs", json!([requested]), &reason));
        }
        if self.is_unallocated(address) {
            return Ok(());
        }
        let reason = format!("failed to allocate IP {requested}: provided IP is already allocated");
        Err(self.invalid("spec.clusterIPs", json!([requested]), &reason))
    }

    /// Returns the Service ranges of a family: the cluster's own first, then those of additional ServiceCIDRs.
    fn ranges(&self, family: Family) -> Vec<IpNetwork> {
        let Reservations { cache, service_cidr: cidrs, .. } = self.reservations;
        let Some(primary) = cidrs.of(family) else { return Vec::new() };
        let known = cache.list(&SERVICE_CIDR, None).into_iter().map(|stored| stored.object);
        let added = known.filter(|object| object.meta().deletion_timestamp.is_none());
        let added = added.map(|object| object.to_value()).filter(service_cidr::is_usable);
        let added = added.flat_map(|object| service_cidr::ranges(&object).collect::<Vec<_>>());
        let added = added.filter(|range| Family::of(range.ip()) == family && *range != primary);
        std::iter::once(primary).chain(added).collect()
    }

    fn free_address(&self, ranges: &[IpNetwork]) -> Result<IpAddr, Status> {
        let found = ranges.iter().find_map(|range| self.free_in(*range));
        found.ok_or_else(|| self.exhausted("spec.clusterIPs", "the service network has no free address"))
    }

    fn free_in(&self, range: IpNetwork) -> Option<IpAddr> {
        let (all, count) = sizes(range);
        let found = self.find(count, static_band(all, 16, 256), |offset| {
            address(range, offset).is_some_and(|address| self.is_unallocated(address))
        });
        address(range, found?)
    }

    /// Whether no other Service has the address, and no user has created an IPAddress object for it.
    fn is_unallocated(&self, address: IpAddr) -> bool {
        let known = || self.reservations.cache.get(&IP_ADDRESS, None, &address.to_string());
        self.is_free(&address_key(address))
            && known().is_none_or(|known| service_cidr::is_managed_by_allocator(known.object.meta()))
    }
}

/// Returns the size of a range and the number of usable addresses, which excludes the network address and, in IPv4, the
/// broadcast address.
fn sizes(range: IpNetwork) -> (u64, u64) {
    match range {
        IpNetwork::V4(range) => (range.size().into(), u64::from(range.size()).saturating_sub(2)),
        IpNetwork::V6(range) => {
            let range_size = u64::try_from(range.size()).unwrap_or(u64::MAX);
            (range_size, range_size - 1)
        }
    }
}

/// Returns the usable address at this offset.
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
    fn usable_addresses_exclude_network_and_broadcast() {
        let check = |range: &str, expected: (u64, &str, &str)| {
            let range: IpNetwork = range.parse().unwrap();
            let count = sizes(range).1;
            let [first, last] = [0, count - 1].map(|offset| address(range, offset).unwrap().to_string());
            assert_eq!((count, first.as_str(), last.as_str()), expected);
        };
        check("10.43.0.0/28", (14, "10.43.0.1", "10.43.0.14"));
        check("255.255.0.0/16", (65_534, "255.255.0.1", "255.255.255.254"));
        check("fd00:43::/124", (15, "fd00:43::1", "fd00:43::f"));
        check("fd00:43::/64", (u64::MAX - 1, "fd00:43::1", "fd00:43::ffff:ffff:ffff:fffe"));
    }
}
