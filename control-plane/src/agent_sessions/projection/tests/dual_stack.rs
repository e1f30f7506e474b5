//! Tests of the updates sent to nodes in dual-stack and IPv6 clusters.

use super::*;

fn dual_service() -> Value {
    let service = with(service(), "/spec/clusterIPs", json!(["10.43.0.9", "fd00:43::9"]));
    with(service, "/spec/ipFamilies", json!(["IPv4", "IPv6"]))
}

/// Returns the Service of the last message that contains a whole one.
fn last_service(outgoing: &[Outgoing]) -> xebec_proto::v1::NetworkService {
    let service = |sent: &Outgoing| match &sent.message {
        Message::NetworkChange(NetworkChange { change: Some(NetworkItem::Service(service)), .. }) => {
            Some(service.clone())
        }
        _ => None,
    };
    outgoing.iter().rev().find_map(service).unwrap()
}

#[test]
fn nodes_and_services_are_sent_with_both_families() {
    let mut scenario = scenario();
    scenario.put(
        json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"},
            "spec": {"podCIDR": "10.42.1.0/24", "podCIDRs": ["10.42.1.0/24", "fd00:42::/64"]},
            "status": {"addresses": [{"type": "InternalIP", "address": "192.0.2.1"},
                {"type": "InternalIP", "address": "2001:db8::1"}]}}),
        expect![[r#"
            all: network 1 node n1 192.0.2.1 10.42.1.0/24 and fd00:42::/64
        "#]],
    );
    scenario.put(
        dual_service(),
        expect![[r#"
            all: network 2 service till 10.43.0.9 and fd00:43::9 sticky 10800 ["80/TCP "]
        "#]],
    );
    scenario.put(
        slice(&[("a", true)]),
        expect![[r#"
            all: network 3 endpoints of till http/TCP +10.42.0.2:8080
        "#]],
    );
    let ipv6_slice = with(slice(&[("a", true)]), "/metadata/name", json!("till-2"));
    let ipv6_slice = with(ipv6_slice, "/addressType", json!("IPv6"));
    scenario.put(
        with(ipv6_slice, "/endpoints/0/addresses", json!(["fd00:42::2"])),
        expect![[r#"
            all: network 4 endpoints of till http/TCP +fd00:42::2:8080
        "#]],
    );
}

#[test]
fn primary_or_only_cluster_ip_may_be_ipv6() {
    let mut scenario = scenario();
    let spec =
        |addresses: &[&str]| json!({"clusterIP": addresses[0], "clusterIPs": addresses, "ports": [{"port": 80}]});
    let mut check = |addresses: &[&str], expected: (&str, &str, bool)| {
        let service = last_service(&scenario.put_at(0, with(service(), "/spec", spec(addresses))));
        assert_eq!((service.cluster_ip.as_str(), service.cluster_ip_v6.as_str(), service.ipv6_first), expected);
    };
    check(&["fd00:43::9", "10.43.0.9"], ("10.43.0.9", "fd00:43::9", true));
    check(&["fd00:43::9"], ("", "fd00:43::9", true));
    check(&["10.43.0.9"], ("10.43.0.9", "", false));
    check(&["None"], ("", "", false));
}

#[test]
fn external_ips_traffic_policy_and_source_ranges_are_sent() {
    let mut scenario = scenario();
    let mut service = with(
        service(),
        "/metadata/annotations",
        json!({xebec_model::networking::service::SOURCE_RANGES: "192.0.2.0/31, x"}),
    );
    let spec = json!({"type": "LoadBalancer", "externalTrafficPolicy": "Local", "healthCheckNodePort": 30_007,
        "externalIPs": ["198.51.100.7"]});
    spec.as_object().unwrap().iter().for_each(|(field, value)| service["spec"][field] = value.clone());
    let first = last_service(&scenario.put_at(0, service.clone()));
    assert_eq!((first.external_local, first.health_check_port), (true, 30_007));
    assert_eq!(first.external_addresses, ["198.51.100.7"]);
    assert_eq!(first.source_ranges.iter().map(|range| &range.last).collect::<Vec<_>>(), ["192.0.2.1"]);
    let listed = with(service, "/spec/loadBalancerSourceRanges", json!(["203.0.113.0/24"]));
    assert_eq!(
        last_service(&scenario.put_at(0, listed)).source_ranges[0].last,
        "203.0.113.255",
        "the field takes precedence over the annotation"
    );
}

/// Agents of older releases read only IPv4 ranges, and treat an empty list as allowing all clients.
#[test]
fn ipv6_only_source_ranges_deny_all_ipv4_clients() {
    let mut scenario = scenario();
    let mut check = |listed: &[&str], expect: &[(&str, &str)]| {
        let service = with(service(), "/spec/loadBalancerSourceRanges", json!(listed));
        let ranges =
            last_service(&scenario.put_at(0, with(service, "/spec/type", json!("LoadBalancer")))).source_ranges;
        let ranges: Vec<_> = ranges.iter().map(|range| (range.first.as_str(), range.last.as_str())).collect();
        assert_eq!(ranges, expect);
    };
    check(&["2001:db8::/127"], &[("0.0.0.0", "0.0.0.0"), ("2001:db8::", "2001:db8::1")]);
    check(&["2001:db8::/127", "192.0.2.0/31"], &[("192.0.2.0", "192.0.2.1"), ("2001:db8::", "2001:db8::1")]);
    check(&[], &[]);
}

#[test]
fn policies_include_pods_and_ip_blocks_of_both_families() {
    let mut scenario = scenario();
    let pod = |name: &str, node: &str, ips: &[&str]| {
        let ips: Vec<Value> = ips.iter().map(|ip| json!({"ip": ip})).collect();
        json!({"apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": name, "namespace": "shop", "uid": format!("u-{name}"), "labels": {"app": name}},
            "spec": {"nodeName": node, "containers": [{"name": "c"}]}, "status": {"podIPs": ips}})
    };
    let from = json!([{"podSelector": {"matchLabels": {"app": "client"}}},
        {"ipBlock": {"cidr": "2001:db8::/126", "except": ["2001:db8::2/127"]}}]);
    let spec = json!({"podSelector": {"matchLabels": {"app": "web"}}, "ingress": [{"from": from}]});
    let metadata = json!({"name": "web", "namespace": "shop"});
    let policy =
        json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": metadata, "spec": spec});
    scenario.put_at(0, policy);
    scenario.put_at(0, pod("client", "n2", &["10.42.2.1", "fd00:42::1"]));
    let outgoing = scenario.put_at(0, pod("web", "n1", &[]));
    let Message::NetworkChange(NetworkChange { change: Some(NetworkItem::Policy(policy)), .. }) = &outgoing[0].message
    else {
        panic!("{outgoing:?}")
    };
    let rule = &policy.ingress_rules[0];
    assert_eq!(rule.addresses, ["10.42.2.1", "fd00:42::1"]);
    assert_eq!((rule.ranges[0].first.as_str(), rule.ranges[0].last.as_str()), ("2001:db8::", "2001:db8::1"));
    scenario.put(
        pod("client", "n2", &["10.42.2.1"]),
        expect![[r#"
            n1: network 4 peers of web 0 +[] -["fd00:42::1"]
        "#]],
    );
}
