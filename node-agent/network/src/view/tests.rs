//! Tests how updates from the masters change the network view.

use xebec_node_plan::network::addresses::RangesV6;

use super::*;

fn change(generation: u64, change: Change) -> NetworkUpdate {
    NetworkUpdate::Change(Box::new(NetworkChange { generation, change: Some(change) }))
}

fn node(name: &str, address: &str, pod_cidr: &str) -> Change {
    let (name, address, pod_cidr) = (name.into(), address.into(), pod_cidr.into());
    Change::Node(NetworkNode { name, address, pod_cidr, ..NetworkNode::default() })
}

fn service(name: &str) -> Change {
    let name = v1::ServiceName { namespace: "default".into(), name: name.into() };
    Change::Service(NetworkService { name: Some(name), cluster_ip: "10.43.0.9".into(), ..Default::default() })
}

#[test]
fn partial_snapshot_is_not_programmed_and_a_full_one_removes_absent_objects() {
    let mut view = NetworkView::default();
    assert!(view.take_due().is_none());
    view.apply(NetworkUpdate::Resync);
    view.apply(change(5, node("n1", "192.0.2.1", "10.42.1.0/24")));
    view.apply(change(5, node("n2", "192.0.2.2", "")));
    view.apply(change(5, service("web")));
    assert!(view.take_due().is_none());
    view.apply(change(5, Change::SnapshotComplete(true)));
    let due = view.take_due().unwrap();
    assert_eq!((due.nodes, due.services.len(), due.generation), (true, 1, 5));
    assert_eq!(view.peers("n1"), [], "n2 has no subnet yet");

    view.apply(NetworkUpdate::Resync);
    view.apply(change(9, node("n1", "192.0.2.1", "10.42.1.0/24")));
    view.apply(change(9, Change::SnapshotComplete(true)));
    let due = view.take_due().unwrap();
    assert_eq!((due.nodes, due.services.len(), due.generation), (true, 1, 9));
    assert!(view.services().is_empty());
}

#[test]
fn node_has_ipv6_once_its_cidr_and_the_cluster_cidrs_are_known() {
    let records = KnownNames::default();
    let mut view = NetworkView::new("n1", records.clone());
    let Change::Node(n1) = node("n1", "192.0.2.1", "10.42.1.0/24") else { unreachable!("it is a node") };
    let n1 = NetworkNode { pod_cidr_v6: "fd00:42:0:1::/64".into(), ..n1 };
    snapshot(&mut view, 1);
    view.apply(change(2, Change::Node(n1)));
    view.take_due().unwrap();
    assert_eq!(view.v6("n1"), None);
    let ranges = RangesV6 { pods: "fd00:42::/56".parse().unwrap(), services: "fd00:43::/112".parse().unwrap() };
    for is_new in [true, false] {
        view.apply(NetworkUpdate::RangesV6(ranges));
        assert_eq!(view.take_due().unwrap().nodes, is_new);
    }
    let expect = NodeV6 { ranges, subnet: "fd00:42:0:1::/64".parse().unwrap() };
    assert_eq!((view.v6("n1"), view.v6("n2")), (Some(expect), None));
    assert_eq!(
        NetworkView::new("n1", records).names.read().ranges_v6(),
        Some(ranges),
        "the next agent knows the ranges from the start"
    );
}

#[test]
fn nodes_in_an_ipv6_only_cluster_get_pod_number_ranges() {
    let mut view = NetworkView::default().with_ipv6_only(true);
    snapshot(&mut view, 1);
    for (number, address) in [(1, "2001:db8::1"), (2, "2001:db8::2"), (3, "192.0.2.3")] {
        let Change::Node(node) = node(&format!("n{number}"), address, "") else { unreachable!("it is a node") };
        let pod_cidr_v6 = format!("fd00:42:0:{number}::/64");
        view.apply(change(2, Change::Node(NetworkNode { pod_cidr_v6, ..node })));
    }
    assert_eq!(view.subnet("n1"), "0.0.1.0/24".parse().ok());
    let underlays: Vec<String> = view.peers("n1").iter().map(|peer| peer.at.underlay.to_string()).collect();
    assert_eq!(underlays, ["2001:db8::2"], "all tunnels use the same IP family");
}

#[test]
fn unchanged_object_is_not_reprogrammed() {
    let mut view = NetworkView::default();
    for generation in 1..3 {
        view.apply(NetworkUpdate::Resync);
        view.apply(change(generation, node("n2", "192.0.2.2", "10.42.2.0/24")));
        view.apply(change(generation, service("web")));
        view.apply(change(generation, Change::SnapshotComplete(true)));
        let due = view.take_due().unwrap();
        assert_eq!(
            (due.nodes, due.services.is_empty(), due.generation),
            (generation == 1, generation == 2, generation)
        );
    }
    assert_eq!(view.peers("n1").len(), 1);
}

#[test]
fn wireguard_keys_are_retained_if_an_update_omits_them() {
    let mut view = NetworkView::default();
    snapshot(&mut view, 1);
    assert_eq!(view.encryption(), None);
    let settings = |encryption: &str| {
        Change::Settings(v1::NetworkSettings { encryption: encryption.into(), ..Default::default() })
    };
    view.apply(change(2, settings("wireguard")));
    assert!(view.take_due().unwrap().nodes);
    view.apply(change(3, settings("wireguard")));
    assert!(!view.take_due().unwrap().nodes);
    let encoded_keys = encryption::format_public_keys(&PublicKeys::from([(7, [1; 32])]));
    for (keys, expect) in [(Some(encoded_keys.as_str()), 1), (None, 1), (Some(""), 0)] {
        let Change::Node(mut n2) = node("n2", "192.0.2.2", "10.42.2.0/24") else { unreachable!("it is a node") };
        n2.wireguard_keys = keys.map(str::to_owned);
        view.apply(change(4, Change::Node(n2)));
        assert_eq!(view.peers("n1")[0].keys.len(), expect, "{keys:?}");
        assert_eq!(view.take_due().unwrap().nodes, keys.is_some());
    }
}

#[test]
fn service_cidr_that_contains_a_node_or_master_is_ignored() {
    let mut view = NetworkView::default();
    view.apply(NetworkUpdate::Resync);
    view.apply(change(1, node("n2", "192.0.2.2", "10.42.2.0/24")));
    let Change::Service(mut masters) = service("kubernetes") else { unreachable!("it is a service") };
    let endpoints = vec![v1::Endpoint { address: "198.51.100.1".into(), port: 6443 }];
    masters.ports = vec![NetworkPort { protocol: "TCP".into(), port: 443, endpoints, ..Default::default() }];
    view.apply(change(1, Change::Service(masters)));
    let service_cidrs = ["10.45.0.0/16", "192.0.2.0/24", "198.51.0.0/16"].map(str::to_owned).into();
    view.apply(change(1, Change::Settings(v1::NetworkSettings { service_cidrs, ..Default::default() })));
    view.apply(change(1, Change::SnapshotComplete(true)));
    assert_eq!(view.added_services(), BTreeSet::from(["10.45.0.0/16".parse().unwrap()]));
}

#[test]
fn service_port_on_a_node_address_is_dropped_while_the_cluster_reserves_it() {
    let mut view = NetworkView::default();
    view.apply(NetworkUpdate::Resync);
    view.apply(change(1, node("n2", "192.0.2.2", "10.42.2.0/24")));
    let Change::Service(mut vpn) = service("vpn") else { unreachable!("it is a service") };
    let port = |port| NetworkPort { name: format!("p{port}"), protocol: "UDP".into(), port, ..Default::default() };
    (vpn.ports, vpn.external_addresses) =
        ([8472, 51820].map(port).into(), vec!["192.0.2.2".into(), "192.0.2.100".into()]);
    view.apply(change(1, Change::Service(vpn)));
    view.apply(change(1, Change::SnapshotComplete(true)));
    let mut lost_with = |encryption: &str| -> Vec<String> {
        let settings = v1::NetworkSettings { encryption: encryption.into(), ..Default::default() };
        view.apply(change(2, Change::Settings(settings)));
        assert_eq!(view.take_due().unwrap().services.len(), 1, "its rules change");
        let conflicting_ports = view.services().values().flat_map(|service| &service.lost);
        conflicting_ports.map(|(address, _, port)| format!("{address}:{port}")).collect()
    };
    assert_eq!(lost_with("none"), ["192.0.2.2:8472"]);
    assert_eq!(lost_with("wireguard"), ["192.0.2.2:8472", "192.0.2.2:51820"]);
    assert_eq!(lost_with("none"), ["192.0.2.2:8472"]);
}

fn endpoints(service: &str, added: &[&str], removed: &[&str]) -> Change {
    let endpoint = |address: &&str| v1::Endpoint { address: (*address).into(), port: 8080 };
    let [added, removed] = [added, removed].map(|texts| texts.iter().map(endpoint).collect());
    let port = PortEndpoints { protocol: "TCP".into(), added, removed, ..Default::default() };
    let name = v1::ServiceName { namespace: "default".into(), name: service.into() };
    Change::Endpoints(v1::EndpointsChange { service: Some(name), ports: vec![port], ..Default::default() })
}

fn snapshot(view: &mut NetworkView, generation: u64) {
    let Change::Service(mut web) = service("web") else { unreachable!("it is a service") };
    web.ports = vec![NetworkPort { protocol: "TCP".into(), port: 80, ..Default::default() }];
    view.apply(NetworkUpdate::Resync);
    view.apply(change(generation, Change::Service(web)));
    view.apply(change(generation, Change::SnapshotComplete(true)));
}

#[test]
fn endpoint_change_is_programmed_incrementally() {
    let mut view = NetworkView::default();
    snapshot(&mut view, 1);
    view.take_due().unwrap();
    view.apply(change(2, endpoints("web", &["10.42.1.2"], &[])));
    let due = view.take_due().unwrap();
    let touched = BTreeSet::from([Endpoint { address: [10, 42, 1, 2].into(), port: 8080 }]);
    let changed = ServiceDelta::Endpoints(BTreeMap::from([((Protocol::Tcp, 80), touched.clone())]));
    assert_eq!((due.services.values().collect::<Vec<_>>(), due.generation), (vec![&changed], 2));
    assert_eq!(view.services().values().next().unwrap().ports[0].endpoints, touched);
    assert_eq!(view.take_mismatch(), None);
}

#[test]
fn mismatched_change_blocks_programming_until_a_full_snapshot() {
    for wrong in [endpoints("api", &["10.42.1.2"], &[]), endpoints("web", &[], &["10.42.1.2"])] {
        let mut view = NetworkView::default();
        snapshot(&mut view, 1);
        view.apply(change(2, wrong));
        assert!(view.take_mismatch().is_some());
        assert!(view.take_due().is_none());
        view.apply(change(3, endpoints("web", &["10.42.1.3"], &[])));
        assert!(view.take_due().is_none(), "later changes are also based on the other state");
        snapshot(&mut view, 4);
        assert_eq!(view.take_due().unwrap().generation, 4);
        assert!(view.services().values().all(|web| web.ports[0].endpoints.is_empty()));
        assert_eq!(view.take_mismatch(), None);
    }
}

#[test]
fn invalid_ports_are_skipped() {
    let port = NetworkPort { port: 70_000, ..Default::default() };
    assert_eq!(read_port(&port), None);
    let port = NetworkPort { port: 80, protocol: "SPX".into(), ..Default::default() };
    assert_eq!(read_port(&port), None);
}

#[test]
fn dns_records_follow_updates() {
    let records = KnownNames::default();
    let mut view = NetworkView::new("n1", records.clone());
    let host =
        |address: &str, hostname: &str| dns::Host { address: address.parse().unwrap(), hostname: hostname.into() };
    let endpoint_name =
        |host: &dns::Host| v1::EndpointName { address: host.address.to_string(), hostname: host.hostname.clone() };
    let (first, second) = (host("10.42.1.2", "db-0"), host("10.42.1.3", "db-1"));
    let expected = |generation, hosts: &[&dns::Host]| {
        let mut names = dns::Names::default();
        let name = ServiceName { namespace: "default".into(), name: "db".into() };
        let hosts = hosts.iter().copied().cloned();
        names.set(name, dns::Service::new(dns::Target::Endpoints, Vec::new(), hosts));
        names.complete(generation);
        names
    };
    let name = v1::ServiceName { namespace: "default".into(), name: "db".into() };
    let db = NetworkService { name: Some(name.clone()), names: vec![endpoint_name(&first)], ..Default::default() };
    view.apply(NetworkUpdate::Resync);
    view.apply(change(1, Change::Service(db)));
    view.apply(change(1, Change::SnapshotComplete(true)));
    assert_eq!(*records.read(), expected(1, &[&first]));
    let (names_added, names_removed) = (vec![endpoint_name(&second)], vec![endpoint_name(&first)]);
    let moved = v1::EndpointsChange { service: Some(name.clone()), names_added, names_removed, ..Default::default() };
    view.apply(change(2, Change::Endpoints(moved)));
    assert_eq!(*records.read(), expected(2, &[&second]));
    view.apply(change(3, Change::ServiceRemoved(name)));
    assert!(records.read().servers().is_empty());
    assert_ne!(*records.read(), expected(3, &[&second]));
}
