//! LoadBalancer Services: node addresses, the address pool, announcers and port conflicts.

use serde_json::Value;
use xebec_model::networking::service::ANNOUNCED_BY;

use super::*;
use crate::support::crash::assert_crash_consistent;

fn all_services_key() -> ObjectRef {
    ObjectRef::cluster(Resource::SERVICES, "")
}

fn node_with_ip(name: &str, ready: &str, address: &str) -> Value {
    with(node(name, ready), json!({"status": {"addresses": [{"type": "InternalIP", "address": address}]}}))
}

fn load_balancer(name: &str, port: u16) -> Value {
    with(service(name, name), json!({"spec": {"type": "LoadBalancer", "ports": [{"port": port, "protocol": "TCP"}]}}))
}

fn three_nodes() -> [Value; 3] {
    [
        node_with_ip("n1", "True", "192.0.2.1"),
        node_with_ip("n2", "False", "192.0.2.2"),
        node_with_ip("n3", "True", "192.0.2.3"),
    ]
}

/// Returns a Service's load balancer addresses.
fn addresses(cluster: &Cluster, name: &str) -> Vec<String> {
    let service = cluster.get(&ObjectRef::new(Resource::SERVICES, "default", name)).unwrap();
    let ingress_entries = service["status"]["loadBalancer"]["ingress"].as_array().cloned().unwrap_or_default();
    ingress_entries.iter().map(|point| point["ip"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn load_balancer_gets_the_addresses_of_ready_nodes() {
    let cluster = Cluster::of(three_nodes().into_iter().chain([load_balancer("web", 80)]));
    check(
        &cluster,
        Controller::ServiceLb,
        &all_services_key(),
        expect![[r#"
            patch status services/default/web@5 {"status":{"loadBalancer":{"ingress":[{"ip":"192.0.2.1","ipMode":"VIP","ports":[{"port":80,"protocol":"TCP"}]},{"ip":"192.0.2.3","ipMode":"VIP","ports":[{"port":80,"protocol":"TCP"}]}]}}}
        "#]],
    );
}

#[test]
fn load_balancer_gets_only_node_addresses_in_its_ip_families() {
    let dual_stack_status = json!({"status": {"addresses": [{"type": "InternalIP", "address": "192.0.2.1"},
        {"type": "InternalIP", "address": "2001:db8::1"}]}});
    let nodes = [with(node("n1", "True"), dual_stack_status), node_with_ip("n3", "True", "192.0.2.3")];
    let with_families = |name: &str, port: u16, families: &[&str]| {
        with(load_balancer(name, port), json!({"spec": {"ipFamilies": families}}))
    };
    let services = [
        with_families("both", 80, &["IPv4", "IPv6"]),
        with_families("four", 81, &["IPv4"]),
        with_families("six", 82, &["IPv6"]),
    ];
    let mut cluster = Cluster::of(nodes.into_iter().chain(services));
    cluster.settle();
    assert_eq!(addresses(&cluster, "both"), ["192.0.2.1", "2001:db8::1", "192.0.2.3"]);
    assert_eq!(addresses(&cluster, "four"), ["192.0.2.1", "192.0.2.3"]);
    assert_eq!(addresses(&cluster, "six"), ["2001:db8::1"]);
    cluster.create(pool("192.0.2.100/31")).unwrap();
    cluster.settle();
    assert_eq!(addresses(&cluster, "both").len(), 1);
    assert!(addresses(&cluster, "six").is_empty());
    assert!(
        cluster
            .describe_reconcile(Controller::ServiceLb, &all_services_key())
            .contains("xebec-network has no IPv6 addresses")
    );
}

#[test]
fn load_balancer_prefers_the_nodes_external_addresses() {
    let node_with_external_ip = |name: &str, internal: &[&str], external: &str| {
        let internal = internal.iter().map(|address| json!({"type": "InternalIP", "address": address}));
        let addresses: Vec<Value> = internal.chain([json!({"type": "ExternalIP", "address": external})]).collect();
        with(node(name, "True"), json!({"status": {"addresses": addresses}}))
    };
    let nodes = [
        node_with_external_ip("n1", &["10.0.0.1", "2001:db8::1"], "198.51.100.1"),
        node_with_external_ip("n2", &["10.0.0.2"], "198.51.100.9"),
        node_with_external_ip("n3", &["10.0.0.3"], "198.51.100.9"),
        node_with_ip("n4", "True", "10.0.0.4"),
    ];
    let with_families = |name: &str, port: u16, families: &[&str]| {
        with(load_balancer(name, port), json!({"spec": {"ipFamilies": families}}))
    };
    let services = [
        with_families("four", 80, &["IPv4"]),
        with_families("six", 81, &["IPv6"]),
        with_families("api", 6443, &["IPv4"]),
    ];
    let masters = json!({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
        "metadata": {"name": "kubernetes", "namespace": "default"}, "endpoints": [{"addresses": ["10.0.0.1"]}],
        "ports": [{"name": "https", "port": 6443, "protocol": "TCP"}]});
    let mut cluster = Cluster::of(nodes.into_iter().chain(services).chain([masters]));
    cluster.settle();
    assert_eq!(addresses(&cluster, "four"), ["198.51.100.1", "198.51.100.9", "10.0.0.4"]);
    assert_eq!(addresses(&cluster, "six"), ["2001:db8::1"]);
    assert_eq!(addresses(&cluster, "api"), ["198.51.100.9", "10.0.0.4"], "a master uses this port on n1");
    let moved =
        json!([{"type": "InternalIP", "address": "10.0.0.4"}, {"type": "ExternalIP", "address": "198.51.100.4"}]);
    cluster.edit(&ObjectRef::cluster(Resource::NODES, "n4"), json!({"status": {"addresses": moved}}));
    cluster.settle();
    assert_eq!(addresses(&cluster, "four"), ["198.51.100.1", "198.51.100.9", "198.51.100.4"]);
}

#[test]
fn dual_stack_service_gets_both_addresses_and_a_dual_stack_announcer() {
    let dual_stack_status = json!({"status": {"addresses": [{"type": "InternalIP", "address": "192.0.2.9"},
        {"type": "InternalIP", "address": "2001:db8::100"}]}});
    let nodes = three_nodes().into_iter().chain([with(node("n9", "True"), dual_stack_status)]);
    let with_families =
        |name: &str, families: &[&str]| with(load_balancer(name, 80), json!({"spec": {"ipFamilies": families}}));
    let services =
        [with_families("both", &["IPv6", "IPv4"]), with_families("four", &["IPv4"]), with_families("six", &["IPv6"])];
    let dual_stack_pool = pool("192.0.2.100/31 2001:db8::100-2001:db8::101");
    let mut cluster = Cluster::of(nodes.chain(services).chain([dual_stack_pool]));
    cluster.settle();
    let state = |cluster: &Cluster, name: &str| (addresses(cluster, name), announcer(cluster, name));
    let expected = |addresses: &[&str], node: &str| {
        (addresses.iter().map(|address| (*address).to_owned()).collect::<Vec<_>>(), node.to_owned())
    };
    assert_eq!(
        state(&cluster, "both"),
        expected(&["192.0.2.100", "2001:db8::101"], "n9"),
        "the first IPv6 address belongs to the node"
    );
    assert_eq!(state(&cluster, "four"), expected(&["192.0.2.101"], "n1"));
    assert_eq!(state(&cluster, "six"), expected(&[], ""));
    assert!(
        cluster
            .describe_reconcile(Controller::ServiceLb, &all_services_key())
            .contains("NoAddress: Failed to allocate a load balancer address: all")
    );

    let labels = json!({"node.kubernetes.io/exclude-from-external-load-balancers": "true"});
    cluster.edit(&ObjectRef::cluster(Resource::NODES, "n9"), json!({"metadata": {"labels": labels}}));
    cluster.settle();
    assert_eq!(
        state(&cluster, "both"),
        expected(&["192.0.2.100", "2001:db8::101"], "n3"),
        "the Service is still reachable over IPv4"
    );
}

#[test]
fn oldest_service_wins_a_port_conflict() {
    let mut cluster = Cluster::of(three_nodes().into_iter().chain([load_balancer("web", 80)]));
    cluster.now = 1;
    cluster.create(load_balancer("api", 80)).unwrap();
    cluster.settle();
    assert_eq!(addresses(&cluster, "web"), ["192.0.2.1", "192.0.2.3"]);
    check(
        &cluster,
        Controller::ServiceLb,
        &all_services_key(),
        expect![[r#"
            emit event services/default/api Warning PortTaken: Port 80/TCP on the nodes is already used by Service default/web
        "#]],
    );
    cluster.edit(&ObjectRef::new(Resource::SERVICES, "default", "web"), json!({"spec": {"type": "ClusterIP"}}));
    cluster.settle();
    assert!(addresses(&cluster, "web").is_empty());
    assert_eq!(addresses(&cluster, "api"), ["192.0.2.1", "192.0.2.3"]);
}

#[test]
fn local_traffic_policy_lists_only_nodes_with_endpoints() {
    let local = with(load_balancer("web", 80), json!({"spec": {"externalTrafficPolicy": "Local"}}));
    let mut cluster = Cluster::of(three_nodes().into_iter().chain([local]));
    cluster.settle();
    assert!(addresses(&cluster, "web").is_empty());
    cluster.create(with(pod("web-a", "web", json!({})), running("n3", "10.42.3.1"))).unwrap();
    cluster.settle();
    assert_eq!(addresses(&cluster, "web"), ["192.0.2.3"]);
}

#[test]
fn api_server_port_is_not_used_on_master_addresses() {
    let masters = json!({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
        "metadata": {"name": "kubernetes", "namespace": "default"}, "endpoints": [{"addresses": ["192.0.2.1"]}],
        "ports": [{"name": "https", "port": 6443, "protocol": "TCP"}]});
    let mut cluster = Cluster::of(three_nodes().into_iter().chain([masters.clone(), load_balancer("web", 6443)]));
    cluster.settle();
    assert_eq!(addresses(&cluster, "web"), ["192.0.2.3"]);
    let single_service_cluster =
        Cluster::of([node_with_ip("n1", "True", "192.0.2.1"), masters, load_balancer("web", 6443)]);
    check(
        &single_service_cluster,
        Controller::ServiceLb,
        &all_services_key(),
        expect![[r#"
            emit event services/default/web Warning PortTaken: Port 6443/TCP on the nodes is already used by Service default/kubernetes
        "#]],
    );
}

#[test]
fn addresses_are_retained_while_all_nodes_are_unreachable() {
    let status = json!({"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.1", "ports": [{"port": 80, "protocol": "TCP"}]}]}}});
    let cluster = Cluster::of([node_with_ip("n1", "Unknown", "192.0.2.1"), with(load_balancer("web", 80), status)]);
    check(&cluster, Controller::ServiceLb, &all_services_key(), expect![["nothing\n"]]);
}

#[test]
fn raft_ports_are_not_used_on_master_addresses() {
    let metadata =
        json!({"name": "kubernetes", "namespace": "default", "annotations": {"xebec.dev/raft-ports": "7444"}});
    let masters = json!({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
        "metadata": metadata, "endpoints": [{"addresses": ["192.0.2.1"]}], "ports": [{"port": 6443, "protocol": "TCP"}]});
    let mut cluster =
        Cluster::of(three_nodes().into_iter().chain([masters, load_balancer("a", 6444), load_balancer("b", 7444)]));
    cluster.settle();
    assert_eq!([addresses(&cluster, "a"), addresses(&cluster, "b")], [["192.0.2.3"]; 2]);
}

#[test]
fn pool_hands_out_no_address_of_the_masters() {
    let metadata =
        json!({"name": "kubernetes", "namespace": "default", "annotations": {"xebec.dev/api-address": "192.0.2.10"}});
    let masters = json!({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
        "metadata": metadata, "endpoints": [{"addresses": ["192.0.2.11"]}]});
    let mut cluster =
        Cluster::of(three_nodes().into_iter().chain([masters, pool("192.0.2.10-192.0.2.12"), load_balancer("a", 80)]));
    cluster.settle();
    assert_eq!(addresses(&cluster, "a"), ["192.0.2.12"]);
}

#[test]
fn a_load_balancer_gets_no_port_that_nodes_reserve() {
    let udp = |name: &str, port: u16| {
        with(load_balancer(name, port), json!({"spec": {"ports": [{"port": port, "protocol": "UDP"}]}}))
    };
    let services = [load_balancer("kubelet", 10250), udp("overlay", 8472), udp("vpn", 51820)];
    let mut plain = Cluster::of(three_nodes().into_iter().chain(services.clone()));
    plain.settle();
    assert_eq!(["kubelet", "overlay", "vpn"].map(|name| addresses(&plain, name).len()), [0, 0, 2]);
    let encryption = with(pool(""), json!({"data": {"load-balancer-addresses": null, "encryption": "wireguard"}}));
    check(
        &Cluster::of(three_nodes().into_iter().chain(services).chain([encryption])),
        Controller::ServiceLb,
        &all_services_key(),
        expect![[r#"
            emit event services/default/kubelet Warning PortTaken: Port 10250/TCP of the nodes is reserved for the kubelet API; choose another port
            emit event services/default/overlay Warning PortTaken: Port 8472/UDP of the nodes is reserved for the pod network (VXLAN); choose another port
            emit event services/default/vpn Warning PortTaken: Port 51820/UDP of the nodes is reserved for encryption between nodes (WireGuard); choose another port
        "#]],
    );
}

/// Returns the ConfigMap that configures this address pool.
pub(crate) fn pool(addresses: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "xebec-network", "namespace": "kube-system"},
        "data": {"load-balancer-addresses": addresses}})
}

fn service_named(name: &str) -> ObjectRef {
    ObjectRef::new(Resource::SERVICES, "default", name)
}

/// Returns the node that announces a Service's addresses.
fn announcer(cluster: &Cluster, name: &str) -> String {
    let service = cluster.get(&service_named(name)).unwrap();
    service["metadata"]["annotations"]["xebec.dev/announced-by"].as_str().unwrap_or_default().to_owned()
}

#[test]
fn service_gets_a_pool_address_and_an_announcer() {
    let cluster =
        Cluster::of(three_nodes().into_iter().chain([pool("192.0.2.100-192.0.2.101"), load_balancer("web", 80)]));
    check(
        &cluster,
        Controller::ServiceLb,
        &all_services_key(),
        expect![[r#"
            patch status services/default/web@6 {"status":{"loadBalancer":{"ingress":[{"ip":"192.0.2.100","ipMode":"VIP","ports":[{"port":80,"protocol":"TCP"}]}]}}}
            and then patch services/default/web {"metadata":{"annotations":{"xebec.dev/announced-by":"n1"}}}
        "#]],
    );
}

#[test]
fn metallb_annotations_request_and_share_addresses() {
    let annotated =
        |service: Value, name: &str, value: &str| with(service, json!({"metadata": {"annotations": {name: value}}}));
    let dns = |name: &str, protocol: &str| {
        let ports = json!({"spec": {"ports": [{"port": 53, "protocol": protocol}]}});
        annotated(with(load_balancer(name, 53), ports), "metallb.io/allow-shared-ip", "dns")
    };
    let families = json!({"spec": {"ipFamilies": ["IPv4", "IPv6"]}});
    let services = [
        annotated(load_balancer("web", 80), "metallb.universe.tf/loadBalancerIPs", "192.0.2.100"),
        annotated(
            with(load_balancer("both", 80), families),
            "metallb.io/loadBalancerIPs",
            "2001:db8::107, 192.0.2.101",
        ),
        annotated(load_balancer("lost", 80), "metallb.io/loadBalancerIPs", "192.0.2.1"),
        dns("tcp", "TCP"),
        dns("udp", "UDP"),
    ];
    let pool = pool("192.0.2.100-192.0.2.103 2001:db8::100/120");
    let mut cluster = Cluster::of(three_nodes().into_iter().chain([pool]).chain(services));
    cluster.settle();
    assert_eq!(addresses(&cluster, "web"), ["192.0.2.100"]);
    assert_eq!(addresses(&cluster, "both"), ["192.0.2.101", "2001:db8::107"]);
    assert!(addresses(&cluster, "lost").is_empty());
    let message = "NoAddress: Failed to allocate a load balancer address: \"192.0.2.1\" is not in the address pool";
    assert!(cluster.describe_reconcile(Controller::ServiceLb, &all_services_key()).contains(message));
    let state = |name: &str| (addresses(&cluster, name), announcer(&cluster, name));
    assert_eq!((state("tcp").0, state("tcp")), (vec!["192.0.2.102".to_owned()], state("udp")));
}

#[test]
fn addresses_are_retained_when_the_announcer_changes() {
    let services = ["web", "api"].map(|name| load_balancer(name, 80));
    let mut cluster = Cluster::of(three_nodes().into_iter().chain([pool("192.0.2.100/31")]).chain(services));
    cluster.settle();
    let state = |cluster: &Cluster| ["api", "web"].map(|name| (addresses(cluster, name), announcer(cluster, name)));
    let expected = |last: u8, node: &str| (vec![format!("192.0.2.{last}")], node.to_owned());
    assert_eq!(
        state(&cluster),
        [expected(100, "n1"), expected(101, "n3")],
        "both use port 80, each on its own address"
    );
    for excluded in [json!("true"), json!(null)] {
        let labels = json!({"node.kubernetes.io/exclude-from-external-load-balancers": excluded});
        cluster.edit(&ObjectRef::cluster(Resource::NODES, "n1"), json!({"metadata": {"labels": labels}}));
        cluster.settle();
        assert_eq!(
            state(&cluster),
            [expected(100, "n3"), expected(101, "n3")],
            "the announcer does not change when other nodes become eligible"
        );
    }
    cluster.create(load_balancer("late", 80)).unwrap();
    cluster.settle();
    assert!(addresses(&cluster, "late").is_empty());
    assert!(
        cluster
            .describe_reconcile(Controller::ServiceLb, &all_services_key())
            .contains("NoAddress: Failed to allocate a load balancer address: all")
    );
    cluster.edit(&service_named("web"), json!({"spec": {"type": "ClusterIP"}}));
    cluster.settle();
    assert_eq!((addresses(&cluster, "web"), announcer(&cluster, "web")), (Vec::new(), String::new()));
    assert_eq!(addresses(&cluster, "late"), ["192.0.2.101"]);
}

#[test]
fn local_traffic_policy_requires_an_announcer_with_endpoints() {
    let local = with(load_balancer("web", 80), json!({"spec": {"externalTrafficPolicy": "Local"}}));
    let mut cluster = Cluster::of(three_nodes().into_iter().chain([pool("192.0.2.100"), local]));
    cluster.settle();
    assert_eq!(
        (addresses(&cluster, "web"), announcer(&cluster, "web")),
        (vec!["192.0.2.100".to_owned()], String::new())
    );
    cluster.create(with(pod("web-a", "web", json!({})), running("n3", "10.42.3.1"))).unwrap();
    cluster.settle();
    assert_eq!(announcer(&cluster, "web"), "n3");
}

#[test]
fn services_switch_between_node_and_pool_addresses() {
    let mut cluster = Cluster::of(three_nodes().into_iter().chain([load_balancer("web", 80)]));
    cluster.settle();
    cluster.create(pool("192.0.2.100 10.42.9.0/24")).unwrap();
    cluster.settle();
    assert_eq!(addresses(&cluster, "web"), ["192.0.2.100"]);
    assert!(cluster.describe_reconcile(Controller::ServiceLb, &all_services_key()).contains("BadAddresses"));
    cluster.remove(&ObjectRef::new(Resource::CONFIG_MAPS, "kube-system", "xebec-network"));
    cluster.settle();
    assert_eq!(addresses(&cluster, "web"), ["192.0.2.1", "192.0.2.3"]);
    assert_eq!(announcer(&cluster, "web"), "");
}

#[test]
fn services_of_other_load_balancers_are_left_alone() {
    let foreign_status = json!({"status": {"loadBalancer": {"ingress": [{"ip": "203.0.113.1", "ipMode": "VIP"}]}}});
    let classed = with(load_balancer("api", 81), json!({"spec": {"loadBalancerClass": "example.com/metal"}}));
    let labelled = json!({"metadata": {"labels": {"service.kubernetes.io/service-proxy-name": "theirs"}}});
    let services = [with(load_balancer("web", 80), foreign_status), classed, with(load_balancer("db", 82), labelled)];
    let cluster = Cluster::of(three_nodes().into_iter().chain(services));
    check(&cluster, Controller::ServiceLb, &all_services_key(), expect![["nothing\n"]]);
}

#[test]
fn allocated_address_gets_an_announcer_across_leader_changes() {
    let objects =
        || three_nodes().into_iter().chain([pool("192.0.2.100"), load_balancer("web", 80)]).collect::<Vec<Value>>();
    let state = |cluster: &Cluster| (addresses(cluster, "web"), announcer(cluster, "web"));
    let expected = |node: &str| (vec!["192.0.2.100".to_owned()], node.to_owned());
    let actions = assert_crash_consistent(&[Resource::SERVICES], &objects, &|cluster| {
        cluster.settle();
        assert_eq!(state(cluster), expected("n1"));
        let labels = json!({"node.kubernetes.io/exclude-from-external-load-balancers": "true"});
        cluster.edit(&ObjectRef::cluster(Resource::NODES, "n1"), json!({"metadata": {"labels": labels}}));
        cluster.settle();
        assert_eq!(state(cluster), expected("n3"));
        cluster.edit(&service_named("web"), json!({"spec": {"type": "ClusterIP"}}));
        cluster.settle();
        assert_eq!(state(cluster), (Vec::new(), String::new()));
    });
    expect![[r#"
        patch status services/default/web
        patch services/default/web
        patch services/default/web
        patch status services/default/web
        patch services/default/web
    "#]]
    .assert_eq(&actions);
}

#[test]
fn pod_change_requeues_all_services_only_if_its_node_is_an_announcer() {
    let local = with(load_balancer("web", 80), json!({"spec": {"externalTrafficPolicy": "Local"}}));
    let mut cluster = Cluster::of(three_nodes().into_iter().chain([local]));
    cluster.settle();
    cluster.create(with(pod("web-a", "web", json!({})), running("n3", "10.42.3.1"))).unwrap();
    assert_eq!(queued_keys(&mut cluster), ["ServiceLb web"]);
    cluster.create(pool("192.0.2.100/31")).unwrap();
    cluster.settle();
    cluster.create(with(pod("web-b", "web", json!({})), running("n1", "10.42.1.1"))).unwrap();
    assert_eq!((queued_keys(&mut cluster), announcer(&cluster, "web")), (Vec::new(), "n3".to_owned()));
    cluster.remove(&ObjectRef::new(Resource::PODS, "default", "web-a"));
    assert_eq!(
        (queued_keys(&mut cluster), announcer(&cluster, "web")),
        (vec!["ServiceLb ".to_owned()], "n1".to_owned())
    );
}

/// Returns the names of the queued load balancer and Ingress keys, then settles the cluster.
fn queued_keys(cluster: &mut Cluster) -> Vec<String> {
    let is_relevant = |controller| [Controller::ServiceLb, Controller::IngressStatus].contains(controller);
    let keys = cluster.due.iter().filter(|key| is_relevant(&key.controller));
    let mut names: Vec<String> = keys.map(|key| format!("{:?} {}", key.controller, key.object.name)).collect();
    names.sort();
    cluster.settle();
    names
}

#[test]
fn service_change_requeues_only_services_with_conflicting_ports() {
    let with_ports = |name: &str, ports: &[u16]| {
        let ports: Vec<Value> = ports.iter().map(|port| json!({"port": port, "protocol": "TCP"})).collect();
        with(load_balancer(name, 1), json!({"spec": {"ports": ports}}))
    };
    let others = (0..20).map(|number| load_balancer(&format!("other-{number}"), 9000 + number));
    let mut cluster = Cluster::of(three_nodes().into_iter().chain(others));
    cluster.settle();
    // Each Service shares a port with an earlier one; c gets its ports only because b loses a conflict.
    for (name, ports) in [("a", [81, 82]), ("b", [82, 83]), ("c", [83, 84]), ("d", [81, 85])] {
        cluster.now += 1;
        cluster.create(with_ports(name, &ports)).unwrap();
        assert!(
            queued_keys(&mut cluster)
                .iter()
                .all(|key| ["a", name].map(|name| format!("ServiceLb {name}")).contains(key))
        );
    }
    let served = |cluster: &Cluster| ["b", "c", "d"].map(|name| !addresses(cluster, name).is_empty());
    assert_eq!(served(&cluster), [false, true, false]);
    cluster.remove(&service_named("a"));
    assert_eq!(queued_keys(&mut cluster), ["ServiceLb a", "ServiceLb b", "ServiceLb d"]);
    assert_eq!(served(&cluster), [true, false, true]);
}

#[test]
fn announcers_are_spread_over_the_first_nodes_of_a_large_cluster() {
    let nodes = (10..60).map(|number| node_with_ip(&format!("n{number}"), "True", &format!("198.51.100.{number}")));
    let last = with(load_balancer("a", 80), json!({"metadata": {"annotations": {ANNOUNCED_BY: "n59"}}}));
    let services = [last, load_balancer("b", 80), load_balancer("c", 80)];
    let mut cluster = Cluster::of(nodes.chain(services).chain([pool("198.51.100.58-198.51.100.70")]));
    cluster.settle();
    assert_eq!(["a", "b", "c"].map(|name| announcer(&cluster, name)), ["n59", "n10", "n11"]);
    assert_eq!(addresses(&cluster, "a"), ["198.51.100.60"], "the lower pool addresses belong to nodes");
}
