//! Validates the cluster's CIDRs and derives well-known addresses from them.

use std::fmt::Display;
use std::net::IpAddr;

use ipnetwork::{IpNetwork, Ipv4Network, Ipv6Network};
use xebec_model::networking::family::{Cidrs, Family};

use crate::server::config::ServerConfig;
use crate::server::error::ServerError;
use crate::server::master_file::{Ipv6Cidrs, MasterFile};

const CLUSTER: &str = "cluster CIDR";
const SERVICE: &str = "service CIDR";

/// Each node gets a /24 of the IPv4 cluster CIDR.
const NODE_PREFIX: u8 = 24;
/// Each node gets a /64 of the IPv6 cluster CIDR.
const NODE_PREFIX_V6: u8 = 64;
/// A smaller Service CIDR would be exhausted immediately.
const MAX_SERVICE_PREFIX: u8 = 28;
/// The IPv6 Service CIDR has at least as many addresses as the smallest IPv4 one, and at most as many as one link.
const SERVICE_PREFIXES_V6: std::ops::RangeInclusive<u8> = 64..=124;

/// The names at which every master's API is served, besides its own.
const SHARED_NAMES: [&str; 7] = [
    "kubernetes",
    "kubernetes.default",
    "kubernetes.default.svc",
    "kubernetes.default.svc.cluster.local",
    "localhost",
    "127.0.0.1",
    "::1",
];

/// Parses the CIDRs from a join response: one per family, empty if the cluster does not have that family.
pub(in crate::server) fn parse_join_response(
    (cluster, cluster_v6): (&str, &str),
    (service, service_v6): (&str, &str),
) -> Result<[Cidrs; 2], ServerError> {
    let read = |what, v4: &str, v6: &str| {
        let cidr = [v4, v6].into_iter().filter(|range| !range.is_empty()).collect::<Vec<_>>().join(",");
        cidr.parse::<Cidrs>().map_err(|()| ServerError::Network { what, cidr, reason: "it is not ADDRESS/PREFIX" })
    };
    Ok([read(CLUSTER, cluster, cluster_v6)?, read(SERVICE, service, service_v6)?])
}

/// Validates the pod and Service CIDRs.
pub(in crate::server) fn check(cluster: &Cidrs, service: &Cidrs) -> Result<(), ServerError> {
    if let (Some(pods), Some(services)) = (cluster.v4, service.v4) {
        check_v4(pods, services)?;
    }
    if let (Some(pods), Some(services)) = (cluster.v6, service.v6) {
        check_v6(pods, services)?;
    }
    match (missing_family(service, cluster), missing_family(cluster, service)) {
        (None, None) => Ok(()),
        (Some(Family::V6), None) => {
            invalid(SERVICE, service, "like the cluster CIDR, it needs an IPv6 range after the IPv4 range")
        }
        (None, Some(Family::V6)) => {
            invalid(CLUSTER, cluster, "like the service CIDR, it needs an IPv6 range after the IPv4 range")
        }
        _ => invalid(SERVICE, service, "it must have the same IP families as the cluster CIDR"),
    }
}

/// Returns an address family that `others` has and `ranges` lacks.
fn missing_family(ranges: &Cidrs, others: &Cidrs) -> Option<Family> {
    Family::ALL.into_iter().find(|family| ranges.of(*family).is_none() && others.of(*family).is_some())
}

fn check_v4(pods: Ipv4Network, services: Ipv4Network) -> Result<(), ServerError> {
    if pods.prefix() > NODE_PREFIX {
        return invalid(CLUSTER, pods, "each node needs a /24 of it");
    }
    if services.prefix() > MAX_SERVICE_PREFIX {
        return invalid(SERVICE, services, "it must be /28 or larger");
    }
    if pods.overlaps(services) {
        return invalid(SERVICE, services, "it overlaps the cluster CIDR");
    }
    Ok(())
}

fn check_v6(pods: Ipv6Network, services: Ipv6Network) -> Result<(), ServerError> {
    if pods.prefix() > NODE_PREFIX_V6 {
        return invalid(CLUSTER, pods, "each node needs a /64 of it");
    }
    if !SERVICE_PREFIXES_V6.contains(&services.prefix()) {
        return invalid(SERVICE, services, "it must be between /64 and /124, for example a /112");
    }
    if pods.overlaps(services) {
        return invalid(SERVICE, services, "it overlaps the cluster CIDR");
    }
    Ok(())
}

fn invalid(setting: &'static str, cidr: impl Display, reason: &'static str) -> Result<(), ServerError> {
    Err(ServerError::Network { what: setting, cidr: cidr.to_string(), reason })
}

/// Returns the configured IPv6 CIDRs, if any. Fails if the configuration conflicts with the CIDRs that the cluster is
/// `known` to have.
pub(in crate::server) fn requested_ipv6(
    config: &ServerConfig,
    known: &MasterFile,
) -> Result<Option<Ipv6Cidrs>, ServerError> {
    let (cluster, service) = (config.cluster_cidr, config.service_cidr);
    if cluster.v6.is_none() && service.v6.is_none() {
        return Ok(None);
    }
    check(&cluster, &service)?;
    for (setting, configured, known) in
        [(CLUSTER, cluster, known.pod_cidrs()), (SERVICE, service, known.service_cidrs())]
    {
        let [configured_v4, known_v4] =
            [configured, known].map(|ranges| ranges.v4.map(|range| (range.network(), range.prefix())));
        if configured_v4 != known_v4 || known.v6.is_some_and(|known| configured.v6 != Some(known)) {
            return Err(ServerError::OtherNetwork {
                what: setting,
                given: configured.to_string(),
                known: known.to_string(),
            });
        }
    }
    Ok(Ipv6Cidrs::from_cidrs(&cluster, &service))
}

/// Returns the cluster IP of the `kubernetes` Service: the first address of the range.
pub(in crate::server) fn kubernetes_address(service: &Cidrs) -> Option<IpAddr> {
    nth(service, 1)
}

/// Returns the preferred cluster IP of the DNS Service: the tenth address of the range, as in other clusters.
pub(in crate::server) fn dns_address(service: &Cidrs) -> Option<IpAddr> {
    nth(service, 10)
}

/// Returns the address with this index in the range of the primary family.
fn nth(ranges: &Cidrs, number: u32) -> Option<IpAddr> {
    match ranges.all().next()? {
        IpNetwork::V4(range) => range.nth(number).map(IpAddr::V4),
        IpNetwork::V6(range) => range.nth(number.into()).map(IpAddr::V6),
    }
}

/// Returns the names and addresses at which every master's API is served.
pub(in crate::server) fn shared_names(service: &Cidrs) -> Vec<String> {
    let address = kubernetes_address(service).map(|address| address.to_string());
    SHARED_NAMES.iter().map(|name| (*name).to_owned()).chain(address).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check_pair(cluster: &str, service: &str, expect: Option<&str>) {
        let error = check(&cluster.parse().unwrap(), &service.parse().unwrap()).err();
        let reason = error.map(|error| error.to_string());
        assert_eq!(reason.as_deref(), expect, "{cluster} {service}");
    }

    #[test]
    fn cidrs_must_be_large_enough_and_disjoint() {
        check_pair("10.42.0.0/16", "10.43.0.0/16", None);
        check_pair(
            "10.42.0.0/25",
            "10.43.0.0/16",
            Some("cluster CIDR 10.42.0.0/25 cannot be used: each node needs a /24 of it"),
        );
        check_pair(
            "10.42.0.0/16",
            "10.43.0.0/30",
            Some("service CIDR 10.43.0.0/30 cannot be used: it must be /28 or larger"),
        );
        check_pair(
            "10.0.0.0/8",
            "10.43.0.0/16",
            Some("service CIDR 10.43.0.0/16 cannot be used: it overlaps the cluster CIDR"),
        );
    }

    #[test]
    fn dual_stack_needs_valid_ipv6_cidrs_for_pods_and_services() {
        let pods = "10.42.0.0/16,fd00:42::/56";
        check_pair(pods, "10.43.0.0/16,fd00:43::/112", None);
        check_pair(
            pods,
            "10.43.0.0/16",
            Some(
                "service CIDR 10.43.0.0/16 cannot be used: like the cluster CIDR, it needs an IPv6 range \
                 after the IPv4 range",
            ),
        );
        let check = |cluster: &str, service: &str, expect: &str| {
            let error = check(&cluster.parse().unwrap(), &service.parse().unwrap()).unwrap_err().to_string();
            assert!(error.ends_with(expect), "{error}");
        };
        check(
            "10.42.0.0/16",
            "10.43.0.0/16,fd00::/112",
            "like the service CIDR, it needs an IPv6 range after the IPv4 range",
        );
        check("10.42.0.0/16,fd00::/72", "10.43.0.0/16,fd00:43::/112", "each node needs a /64 of it");
        check(pods, "10.43.0.0/16,fd00:43::/48", "it must be between /64 and /124, for example a /112");
        check(pods, "10.43.0.0/16,fd00:42:0:7::/112", "it overlaps the cluster CIDR");
    }

    #[test]
    fn cidrs_may_be_ipv6_only() {
        check_pair("fd00:42::/56", "fd00:43::/112", None);
        let reason = "must have the same IP families as the cluster CIDR";
        for (cluster, service) in [("fd00:42::/56", "10.43.0.0/16"), ("10.42.0.0/16", "fd00:43::/112")] {
            let expect = format!("service CIDR {service} cannot be used: it {reason}");
            check_pair(cluster, service, Some(&expect));
        }
        check_pair(
            "fd00:42::/72",
            "fd00:43::/112",
            Some("cluster CIDR fd00:42::/72 cannot be used: each node needs a /64 of it"),
        );
    }

    #[test]
    fn configured_cidrs_must_match_those_of_the_cluster() {
        let mut file: MasterFile = serde_json::from_value(serde_json::json!({
            "clusterId": "c", "nodeId": 7, "name": "m1", "phase": "member", "listen": "0.0.0.0:6443",
            "peerListen": "0.0.0.0:6444", "advertiseAddress": "192.0.2.1",
            "clusterCidr": "10.52.0.0/16", "serviceCidr": "10.53.0.0/16",
        }))
        .unwrap();
        let requested_ipv6 = |file: &MasterFile, cluster: &str, service: &str| {
            let config = ServerConfig {
                cluster_cidr: cluster.parse().unwrap(),
                service_cidr: service.parse().unwrap(),
                ..ServerConfig::default()
            };
            requested_ipv6(&config, file).map_err(|error| error.to_string())
        };
        assert_eq!(
            requested_ipv6(&file, "10.42.0.0/16", "10.43.0.0/16"),
            Ok(None),
            "IPv4-only flags are ignored on a restart"
        );
        let other = requested_ipv6(&file, "10.42.0.0/16,fd00:42::/56", "10.53.0.0/16,fd00:43::/112");
        let expected_message = "cluster CIDR 10.42.0.0/16,fd00:42::/56 differs from the cluster's 10.52.0.0/16, which cannot be \
             changed";
        assert_eq!(other, Err(expected_message.to_owned()));

        let dual = ("10.52.0.0/16,fd00:42::/56", "10.53.0.0/16,fd00:43::/112");
        let ranges = requested_ipv6(&file, dual.0, dual.1).unwrap();
        file.ipv6 = ranges;
        assert_eq!((file.pod_cidrs().to_string().as_str(), file.service_cidrs().to_string().as_str()), dual);
        assert_eq!(requested_ipv6(&file, dual.0, dual.1), Ok(ranges));
        assert_eq!(requested_ipv6(&file, "10.52.0.0/16", "10.53.0.0/16"), Ok(None));
        assert!(requested_ipv6(&file, "10.52.0.0/16,fd00:44::/56", dual.1).is_err());
    }

    #[test]
    fn the_kubernetes_service_has_the_first_address() {
        assert_eq!(kubernetes_address(&"10.43.0.0/16".parse().unwrap()), Some("10.43.0.1".parse().unwrap()));
        assert_eq!(dns_address(&"10.43.0.0/28".parse().unwrap()), Some("10.43.0.10".parse().unwrap()));
        assert!(shared_names(&"10.43.0.0/16".parse().unwrap()).contains(&"10.43.0.1".to_owned()));
        let dual_stack = "10.43.0.0/16,fd00:43::/112".parse().unwrap();
        assert_eq!(kubernetes_address(&dual_stack), Some("10.43.0.1".parse().unwrap()));
        assert_eq!(dns_address(&"fd00:43::/112".parse().unwrap()), Some("fd00:43::a".parse().unwrap()));
    }
}
