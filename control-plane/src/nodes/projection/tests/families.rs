//! What nodes are told where pods and Services have addresses of IPv6 too.

use super::*;

fn dual_service() -> Value {
    let service = with(service(), "/spec/clusterIPs", json!(["10.43.0.9", "fd00:43::9"]));
    with(service, "/spec/ipFamilies", json!(["IPv4", "IPv6"]))
}

/// The Service of the last message that tells a whole one.
fn told(outgoing: &[Outgoing]) -> xebec_proto::v1::NetworkService {
    let service = |one: &Outgoing| match &one.message {
        Message::NetworkChange(NetworkChange { change: Some(NetworkItem::Service(service)), .. }) => {
            Some(service.clone())
        }
        _ => None,
    };
    outgoing.iter().rev().find_map(service).unwrap()
}

#[test]
fn nodes_and_services_are_told_with_both_addresses() {
    let mut story = story();
    story.put(
        json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"},
            "spec": {"podCIDR": "10.42.1.0/24", "podCIDRs": ["10.42.1.0/24", "fd00:42::/64"]},
            "status": {"addresses": [{"type": "InternalIP", "address": "192.0.2.1"},
                {"type": "InternalIP", "address": "2001:db8::1"}]}}),
        expect![[r#"
            all: network 1 node n1 192.0.2.1 10.42.1.0/24 and fd00:42::/64
        "#]],
    );
    story.put(
        dual_service(),
        expect![[r#"
            all: network 2 service till 10.43.0.9 and fd00:43::9 sticky 10800 ["80/TCP "]
        "#]],
    );
    story.put(
        slice(&[("a", true)]),
        expect![[r#"
            all: network 3 endpoints of till http/TCP +10.42.0.2:8080
        "#]],
    );
    let of_ipv6 = with(slice(&[("a", true)]), "/metadata/name", json!("till-2"));
    let of_ipv6 = with(of_ipv6, "/addressType", json!("IPv6"));
    story.put(
        with(of_ipv6, "/endpoints/0/addresses", json!(["fd00:42::2"])),
        expect![[r#"
            all: network 4 endpoints of till http/TCP +fd00:42::2:8080
        "#]],
    );
}

#[test]
fn the_first_address_may_be_of_ipv6_and_the_only_one() {
    let mut story = story();
    let spec =
        |addresses: &[&str]| json!({"clusterIP": addresses[0], "clusterIPs": addresses, "ports": [{"port": 80}]});
    let mut check = |addresses: &[&str], expect: (&str, &str, bool)| {
        let service = told(&story.put_at(0, with(service(), "/spec", spec(addresses))));
        assert_eq!((service.cluster_ip.as_str(), service.cluster_ip_v6.as_str(), service.ipv6_first), expect);
    };
    check(&["fd00:43::9", "10.43.0.9"], ("10.43.0.9", "fd00:43::9", true));
    check(&["fd00:43::9"], ("", "fd00:43::9", true));
    check(&["10.43.0.9"], ("10.43.0.9", "", false));
    check(&["None"], ("", "", false));
}

#[test]
fn nodes_are_told_who_may_come_by_which_way() {
    let mut story = story();
    let mut service =
        with(service(), "/metadata/annotations", json!({xebec_api::service::SOURCE_RANGES: "192.0.2.0/31, x"}));
    let spec = json!({"type": "LoadBalancer", "externalTrafficPolicy": "Local", "healthCheckNodePort": 30_007,
        "externalIPs": ["198.51.100.7"]});
    spec.as_object().unwrap().iter().for_each(|(field, value)| service["spec"][field] = value.clone());
    let first = told(&story.put_at(0, service.clone()));
    assert_eq!((first.external_local, first.health_check_port), (true, 30_007));
    assert_eq!(first.external_addresses, ["198.51.100.7"]);
    assert_eq!(first.source_ranges.iter().map(|range| &range.last).collect::<Vec<_>>(), ["192.0.2.1"]);
    let listed = with(service, "/spec/loadBalancerSourceRanges", json!(["203.0.113.0/24"]));
    assert_eq!(told(&story.put_at(0, listed)).source_ranges[0].last, "203.0.113.255", "the field counts");
}

/// Agents of older releases read ranges of IPv4 only, and take none for everybody.
#[test]
fn source_ranges_of_ipv6_let_nobody_in_by_ipv4() {
    let mut story = story();
    let mut check = |listed: &[&str], expect: &[(&str, &str)]| {
        let service = with(service(), "/spec/loadBalancerSourceRanges", json!(listed));
        let ranges = told(&story.put_at(0, with(service, "/spec/type", json!("LoadBalancer")))).source_ranges;
        let ranges: Vec<_> = ranges.iter().map(|range| (range.first.as_str(), range.last.as_str())).collect();
        assert_eq!(ranges, expect);
    };
    check(&["2001:db8::/127"], &[("0.0.0.0", "0.0.0.0"), ("2001:db8::", "2001:db8::1")]);
    check(&["2001:db8::/127", "192.0.2.0/31"], &[("192.0.2.0", "192.0.2.1"), ("2001:db8::", "2001:db8::1")]);
    check(&[], &[]);
}

#[test]
fn policies_name_pods_and_blocks_of_both_families() {
    let mut story = story();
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
    story.put_at(0, policy);
    story.put_at(0, pod("client", "n2", &["10.42.2.1", "fd00:42::1"]));
    let outgoing = story.put_at(0, pod("web", "n1", &[]));
    let Message::NetworkChange(NetworkChange { change: Some(NetworkItem::Policy(policy)), .. }) = &outgoing[0].message
    else {
        panic!("{outgoing:?}")
    };
    let rule = &policy.ingress_rules[0];
    assert_eq!(rule.addresses, ["10.42.2.1", "fd00:42::1"]);
    assert_eq!((rule.ranges[0].first.as_str(), rule.ranges[0].last.as_str()), ("2001:db8::", "2001:db8::1"));
    story.put(
        pod("client", "n2", &["10.42.2.1"]),
        expect![[r#"
            n1: network 4 peers of web 0 +[] -["fd00:42::1"]
        "#]],
    );
}
