//! Reserves values that only one object may hold: the cluster IPs and node ports of Services, the pod CIDRs and
//! internal IPs of Nodes, and the names of custom resources within their group.
//!
//! Each reservation is its own store key, acquired and released in the transaction that changes the object. Two masters
//! that choose the same address concurrently therefore cannot both succeed, and no repair loop has to look for leaks.
//! Nor can a deposed leader assign a CIDR to one node while the new leader assigns it to another.
//!
//! During an upgrade, masters of the older release may reserve and release fewer keys than newer ones. An object
//! therefore releases only reservations that it owns, and a reservation left by a deleted object counts as free.

mod addresses;
mod families;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use ipnetwork::IpNetwork;
use serde_json::{Value, json};
use xebec_kinds::Kind;
use xebec_kinds::custom::Names;
use xebec_kv::KeyValue;
use xebec_model::networking::family::{Cidrs, Family};
use xebec_model::{FieldError, FieldErrors, FieldPath, Object, Status, value};

use super::definitions::group_of;
use crate::backend::Backend;
use crate::cache::{Cache, keys};
use crate::environment::Environment;
use crate::request::Target;

/// The node port range.
const NODE_PORTS: std::ops::RangeInclusive<u16> = 30_000..=32_767;
/// Minimum size of the static band. A range of at most this size has none.
const MIN_STATIC_BAND: u64 = 16;
/// Random attempts before falling back to a linear search.
const RANDOM_ATTEMPTS: usize = 32;

/// Returns the reservation keys that an object holds.
pub(super) fn reserved_keys(kind: &Kind, object: &Object) -> BTreeSet<Bytes> {
    match (kind.group, kind.plural) {
        ("", "services") => service_keys(&object.to_value()),
        ("", "nodes") => node_keys(&object.to_value()),
        ("apiextensions.k8s.io", "customresourcedefinitions") => crd_keys(object),
        _ => BTreeSet::new(),
    }
}

/// Returns the owner that is stored in the target's reservations.
pub(super) fn owner(target: &Target) -> String {
    format!("{}/{}", target.namespace.as_deref().unwrap_or_default(), target.name)
}

fn is_service(kind: &Kind) -> bool {
    kind.group.is_empty() && kind.plural == "services"
}

fn service_keys(service: &Value) -> BTreeSet<Bytes> {
    let listed = value::list(service, "/spec/clusterIPs").iter().filter_map(Value::as_str);
    let addresses = value::text(service, "/spec/clusterIP").into_iter().chain(listed);
    let addresses = addresses.filter_map(|text| text.parse().ok()).map(address_key);
    let ports = value::list(service, "/spec/ports").iter().filter_map(node_port).chain(health_check_port(service));
    addresses.chain(ports.map(port_key)).collect()
}

/// Returns a Node's reservations. Other nodes send its pods' traffic to its internal IP, so that must be unique too.
fn node_keys(node: &Value) -> BTreeSet<Bytes> {
    let internal = |address: &&Value| value::text(address, "/type") == Some("InternalIP");
    let addresses = value::list(node, "/status/addresses").iter().filter(internal);
    let addresses = addresses.filter_map(|address| value::text(address, "/address")?.parse::<IpAddr>().ok());
    let addresses = addresses.map(|address| keys::reserved("node-addresses", &address.to_string()));
    addresses.chain(ranges_of(node)).collect()
}

/// Reserves a CRD's accepted names, so that two concurrently created CRDs cannot both find them free.
fn crd_keys(definition: &Object) -> BTreeSet<Bytes> {
    let group = group_of(&definition.meta().name);
    let mut names = Names::default();
    names.add(definition);
    names.iter().map(|(what, name)| keys::reserved("custom-names", &format!("{group}/{what}/{name}"))).collect()
}

fn ranges_of(node: &Value) -> BTreeSet<Bytes> {
    let listed = value::list(node, "/spec/podCIDRs").iter().filter_map(Value::as_str);
    let ranges = value::text(node, "/spec/podCIDR").into_iter().chain(listed);
    let ranges = ranges.filter_map(|text| text.parse::<IpNetwork>().ok());
    ranges.map(|range| keys::reserved("pod-ranges", &range.to_string())).collect()
}

fn address_key(address: IpAddr) -> Bytes {
    keys::reserved("cluster-addresses", &address.to_string())
}

fn port_key(port: i64) -> Bytes {
    keys::reserved("node-ports", &port.to_string())
}

fn node_port(port: &Value) -> Option<i64> {
    value::number(port, "/nodePort").filter(|port| *port > 0)
}

/// The port on which load balancers check whether a node has local endpoints.
fn health_check_port(service: &Value) -> Option<i64> {
    value::number(service, "/spec/healthCheckNodePort").filter(|port| *port > 0)
}

/// Health checks are needed only if some nodes must get no traffic.
fn needs_health_checks(service: &Value) -> bool {
    let is = |field: &str, word: &str| value::text(service, field) == Some(word);
    is("/spec/type", "LoadBalancer") && is("/spec/externalTrafficPolicy", "Local")
}

/// Allocates and checks the values that only one object may hold.
pub(super) struct Reservations {
    pub(super) store: Arc<dyn Backend>,
    pub(super) cache: Arc<Cache>,
    pub(super) environment: Arc<dyn Environment>,
    pub(super) service_cidr: Cidrs,
}

impl Reservations {
    /// Allocates a Service's cluster IPs and ports. Rejects those, and a Node's CIDRs and addresses, if another object
    /// holds them.
    pub(super) fn allocate(&self, target: &Target, object: &mut Value, old: Option<&Value>) -> Result<(), Status> {
        if target.kind.group.is_empty() && target.kind.plural == "nodes" {
            return self.check_node(target, object, old);
        }
        if !is_service(target.kind) {
            return Ok(());
        }
        let before = old.map(service_keys).unwrap_or_default();
        let allocation = Allocation { reservations: self, target, before };
        allocation.addresses(object, old)?;
        allocation.ports(object, old)?;
        allocation.health_checks(object, old)
    }

    /// In an IPv6-only cluster, defaults a Service's family to IPv6. Otherwise the kind's defaulting sets the family.
    pub(super) fn default_ip_family(&self, kind: &Kind, object: &mut Value, old: Option<&Value>) {
        if is_service(kind) && self.service_cidr.primary_family() == Family::V6 {
            families::default_to_ipv6(object, old);
        }
    }

    /// Returns the revision of a reservation whose owner of this kind is deleted, or 0 if there is no reservation or
    /// its owner exists.
    pub(super) fn stale_reservation(&self, kind: &Kind, key: &Bytes) -> u64 {
        let state = self.store.state();
        let is_stale = |reservation: &KeyValue| {
            let owner = std::str::from_utf8(&reservation.value).ok().and_then(|owner| owner.split_once('/'));
            owner.is_some_and(|(namespace, name)| state.get(&keys::object(kind, Some(namespace), name)).is_none())
        };
        state.get(key).filter(is_stale).map_or(0, |reservation| reservation.mod_revision)
    }

    fn check_node(&self, target: &Target, node: &Value, old: Option<&Value>) -> Result<(), Status> {
        let before = old.map(node_keys).unwrap_or_default();
        let state = self.store.state();
        let taken = |key: &&Bytes| !before.contains(*key) && state.get(key).is_some();
        let ranges = ranges_of(node);
        match node_keys(node).iter().find(taken) {
            None => Ok(()),
            Some(key) if ranges.contains(key) => {
                Err(Status::conflict(target.kind, &target.name, "another node already has this pod CIDR"))
            }
            Some(key) => {
                let last_part =
                    |path: &[u8]| String::from_utf8_lossy(path).rsplit('/').next().unwrap_or_default().to_owned();
                let owner = state.get(key).map(|reservation| last_part(&reservation.value)).unwrap_or_default();
                let reason = format!(
                    "node {owner} already has the internal IP {}; give each agent a --node-address at which the others \
                     reach it, or delete {owner} if it is gone",
                    last_part(key)
                );
                Err(Status::conflict(target.kind, &target.name, &reason))
            }
        }
    }
}

struct Allocation<'a> {
    reservations: &'a Reservations,
    target: &'a Target,
    /// The reservations that the Service already holds.
    before: BTreeSet<Bytes>,
}

impl Allocation<'_> {
    fn ports(&self, service: &mut Value, old: Option<&Value>) -> Result<(), Status> {
        let needs_node_ports = matches!(value::text(service, "/spec/type"), Some("NodePort" | "LoadBalancer"));
        let allocates = service.pointer("/spec/allocateLoadBalancerNodePorts") != Some(&Value::Bool(false));
        let health_checks = health_check_port(service);
        let Some(ports) = service.pointer_mut("/spec/ports").and_then(Value::as_array_mut) else { return Ok(()) };
        let before = old.map(|old| value::list(old, "/spec/ports")).unwrap_or_default();
        if !needs_node_ports {
            release_node_ports(ports, before);
            return Ok(());
        }
        let mut chosen: BTreeSet<i64> = ports.iter().filter_map(node_port).chain(health_checks).collect();
        // A port that is used with two protocols gets one node port.
        let mut by_port: BTreeMap<i64, i64> =
            ports.iter().filter_map(|port| Some((value::number(port, "/port")?, node_port(port)?))).collect();
        for (index, port) in ports.iter_mut().enumerate() {
            match node_port(port) {
                Some(number) => self.check_port(&format!("spec.ports[{index}].nodePort"), number)?,
                None if !allocates => {}
                None => {
                    let service_port = value::number(port, "/port").unwrap_or_default();
                    let previous = previous_node_port(port, before).filter(|previous| !chosen.contains(previous));
                    let number = previous.or_else(|| by_port.get(&service_port).copied());
                    let number = number.map_or_else(|| self.free_port(&chosen), Ok)?;
                    chosen.insert(number);
                    by_port.insert(service_port, number);
                    port["nodePort"] = json!(number);
                }
            }
        }
        Ok(())
    }

    /// A Service keeps its health check node port for as long as it needs one.
    fn health_checks(&self, service: &mut Value, old: Option<&Value>) -> Result<(), Status> {
        let before = old.and_then(health_check_port);
        let requested = health_check_port(service);
        if !needs_health_checks(service) {
            // A newly specified port is left for validation to reject.
            if let Some(spec) =
                value::child(service, "spec").filter(|_| requested == before).and_then(Value::as_object_mut)
            {
                spec.remove("healthCheckNodePort");
            }
            return Ok(());
        }
        if let Some(number) = requested {
            return self.check_port("spec.healthCheckNodePort", number);
        }
        let chosen = value::list(service, "/spec/ports").iter().filter_map(node_port).collect();
        let number = before.map_or_else(|| self.free_port(&chosen), Ok)?;
        service["spec"]["healthCheckNodePort"] = json!(number);
        Ok(())
    }

    fn check_port(&self, field: &str, number: i64) -> Result<(), Status> {
        if !NODE_PORTS.contains(&u16::try_from(number).unwrap_or_default()) {
            let reason = format!(
                "provided port is not in the valid range. The range of valid ports is {}-{}",
                NODE_PORTS.start(),
                NODE_PORTS.end()
            );
            return Err(self.invalid(field, json!(number), &reason));
        }
        if self.is_free(&port_key(number)) {
            return Ok(());
        }
        Err(self.invalid(field, json!(number), "provided port is already allocated"))
    }

    fn free_port(&self, chosen: &BTreeSet<i64>) -> Result<i64, Status> {
        let first = i64::from(*NODE_PORTS.start());
        let count = NODE_PORTS.len() as u64;
        let number = |offset: u64| first + offset as i64;
        let found = self.find(count, static_band(count, 32, 128), |offset| {
            !chosen.contains(&number(offset)) && self.is_free(&port_key(number(offset)))
        });
        found.map(number).ok_or_else(|| self.exhausted("spec.ports", "there is no free node port"))
    }

    /// Returns a free number below `count`, and one below `band_size` only if there is no other. Tries random numbers
    /// first, so that masters rarely collide, then searches linearly.
    fn find(&self, count: u64, band_size: u64, is_free: impl Fn(u64) -> bool) -> Option<u64> {
        let above = count.checked_sub(band_size).filter(|above| *above > 0)?;
        let environment = &self.reservations.environment;
        let guess = (0..RANDOM_ATTEMPTS).map(|_| band_size + environment.pick(above)).find(|guess| is_free(*guess));
        guess.or_else(|| (band_size..count).chain(0..band_size).find(|number| is_free(*number)))
    }

    fn is_free(&self, key: &Bytes) -> bool {
        let reservations = self.reservations;
        self.before.contains(key)
            || reservations.store.state().get(key).is_none()
            || reservations.stale_reservation(self.target.kind, key) > 0
    }

    fn invalid(&self, field: &str, found: Value, reason: &str) -> Status {
        let error = FieldError::invalid(&FieldPath::new(field), found, reason);
        Status::invalid(self.target.kind, &self.target.name, &FieldErrors::from_iter([error]))
    }

    fn exhausted(&self, field: &str, reason: &str) -> Status {
        self.invalid(field, Value::Null, reason)
    }
}

/// Releases the node ports of a Service that no longer has them. Newly specified ones are left for validation to
/// reject.
fn release_node_ports(ports: &mut [Value], before: &[Value]) {
    for port in ports {
        let is_previous = node_port(port).is_some_and(|number| before.iter().any(|old| node_port(old) == Some(number)));
        if let Some(fields) = port.as_object_mut().filter(|_| is_previous) {
            fields.remove("nodePort");
        }
    }
}

/// Returns the size of the static band at the start of a range. It is allocated last, so that explicitly requested
/// values (`nodePort: 30080`) tend to be free. As in Kubernetes, it is one in `one_in` of the range, at most `max`.
fn static_band(size: u64, one_in: u64, max: u64) -> u64 {
    if size <= MIN_STATIC_BAND { 0 } else { (size / one_in).clamp(MIN_STATIC_BAND, max) }
}

/// Returns the node port that the same port had before.
fn previous_node_port(port: &Value, before: &[Value]) -> Option<i64> {
    let same = |old: &&Value| ["port", "protocol"].iter().all(|field| old.get(field) == port.get(field));
    before.iter().find(same).and_then(node_port)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn static_band_size_matches_kubernetes() {
        let addresses = |prefix: u32| static_band(1 << (32 - prefix), 16, 256);
        assert_eq!([addresses(16), addresses(20), addresses(24), addresses(28)], [256, 256, 16, 0]);
        assert_eq!(static_band(NODE_PORTS.len() as u64, 32, 128), 86);
    }
}
