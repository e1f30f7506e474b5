//! Determines which pool addresses a Service requests and which Services it shares them with. Uses MetalLB's
//! annotations.

use std::net::IpAddr;

use xebec_gateway::ports::target_ports;
use xebec_model::networking::family::Family;
use xebec_model::networking::service::{ANNOUNCED_BY, ServiceInfo, families};

use super::pool::{AddressRequest, Pool, SharingKey};
use super::{PortClaimant, is_local};
use crate::network::proxy;
use crate::state::{ClusterState, Entry};

/// The prefixes of MetalLB's annotations; the second is from its older releases.
const METALLB_PREFIXES: [&str; 2] = ["metallb.io", "metallb.universe.tf"];

/// Returns one request per IP family that both the Service and the pool have. If they have none in common, returns a
/// request that will fail.
pub(super) fn address_requests<'a>(
    state: &'a ClusterState,
    claimant: &'a PortClaimant<'_>,
    pool: &Pool,
) -> Vec<AddressRequest<'a>> {
    let Some(service) = claimant.service else { return Vec::new() };
    let is_gateway_service = !target_ports(claimant.entry.meta(), &service.spec).is_empty();
    let proxy = proxy::service(state).filter(|proxy| is_gateway_service || proxy.reference == claimant.entry.reference);
    let pool_families = common_families(service, pool);
    let requested = requested_addresses(claimant.entry, service);
    let wrong_family = requested.iter().find(|address| !pool_families.contains(&Family::of_text(address)));
    let requested_ip = |family: Family| {
        let requested_address = requested.iter().find(|address| Family::of_text(address) == family);
        requested_address.or(wrong_family.filter(|_| pool_families.first() == Some(&family))).copied()
    };
    let current = || service.ingress.iter().filter_map(|point| point.ip.as_deref()?.parse::<IpAddr>().ok());
    let request = |family: Family| AddressRequest {
        family,
        current: current().find(|address| Family::of(*address) == family),
        requested: requested_ip(family),
        ports: &claimant.ports,
        sharing_key: if proxy.is_some() { Some(SharingKey::Proxy) } else { sharing_key(claimant.entry, service) },
    };
    let Some(proxy) = proxy.filter(|_| is_gateway_service) else {
        return pool_families.iter().copied().map(request).collect();
    };
    let pool_address = |info: &'a ServiceInfo, family: Family| {
        let mut addresses = info.ingress.iter().filter_map(|point| point.ip.as_deref());
        addresses.find(|pool_address| Family::of_text(pool_address) == family && pool.contains_text(pool_address))
    };
    // Until the proxy has an address, a Gateway keeps the one that is already announced, and the proxy joins it there.
    let announced_service = Some(service).filter(|_| claimant.entry.meta().annotations.contains_key(ANNOUNCED_BY));
    let share_with_proxy = |family: Family| {
        let requested_ip = [proxy.object.service(), announced_service]
            .into_iter()
            .flatten()
            .find_map(|info| pool_address(info, family))?;
        Some(AddressRequest { requested: Some(requested_ip), ..request(family) })
    };
    pool_families.iter().copied().filter_map(share_with_proxy).collect()
}

fn common_families(service: &ServiceInfo, pool: &Pool) -> Vec<Family> {
    let service_families = families(&service.spec);
    let mut shared: Vec<Family> = service_families.iter().copied().filter(|family| pool.has_family(*family)).collect();
    if shared.is_empty() {
        shared.extend(service_families.first());
    }
    shared.sort();
    shared
}

/// Returns the requested addresses. `spec.loadBalancerIP` holds one; the annotation can hold one per family.
fn requested_addresses<'a>(entry: &'a Entry, service: &'a ServiceInfo) -> Vec<&'a str> {
    let value =
        metallb_annotation(entry, "loadBalancerIPs").or(service.spec.load_balancer_ip.as_deref()).unwrap_or_default();
    value.split(',').map(str::trim).filter(|address| !address.is_empty()).collect()
}

/// With `externalTrafficPolicy: Local`, Services share an address only if they select the same pods, because a single
/// node announces it.
fn sharing_key<'a>(entry: &'a Entry, service: &'a ServiceInfo) -> Option<SharingKey<'a>> {
    let key = metallb_annotation(entry, "allow-shared-ip")?;
    let pods = is_local(&service.spec).then(|| (&*entry.reference.namespace, service.spec.selector.as_ref()));
    Some(SharingKey::Named { key, pods })
}

fn metallb_annotation<'a>(service: &'a Entry, name: &str) -> Option<&'a str> {
    let annotations = &service.meta().annotations;
    let value = METALLB_PREFIXES.iter().find_map(|prefix| annotations.get(&format!("{prefix}/{name}")))?;
    Some(value.trim()).filter(|value| !value.is_empty())
}
