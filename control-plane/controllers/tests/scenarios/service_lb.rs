//! Load balancers get the nodes' addresses, unless somebody else gives them theirs.

use serde_json::Value;
use xebec_api::service::ANNOUNCED_BY;

use super::support::crash::same_end;
use super::*;

fn all() -> ObjectRef {
    ObjectRef::cluster(Resource::SERVICES, "")
}

fn machine(name: &str, ready: &str, address: &str) -> Value {
    with(node(name, ready), json!({"status": {"addresses": [{"type": "InternalIP", "address": address}]}}))
}

fn balanced(name: &str, port: u16) -> Value {
    with(service(name, name), json!({"spec": {"type": "LoadBalancer", "ports": [{"port": port, "protocol": "TCP"}]}}))
}

fn three() -> [Value; 3] {
    [machine("n1", "True", "192.0.2.1"), machine("n2", "False", "192.0.2.2"), machine("n3", "True", "192.0.2.3")]
}

/// The addresses of a service at rest.
fn addresses(cluster: &Cluster, name: &str) -> Vec<String> {
    let service = cluster.get(&ObjectRef::new(Resource::SERVICES, "default", name)).unwrap();
    let points = service["status"]["loadBalancer"]["ingress"].as_array().cloned().unwrap_or_default();
    points.iter().map(|point| point["ip"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn ready_nodes_answer_for_a_load_balancer() {
    let cluster = Cluster::of(three().into_iter().chain([balanced("web", 80)]));
    check(
        &cluster,
        Controller::ServiceLb,
        &all(),
        expect![[r#"
            patch status services/default/web@5 {"status":{"loadBalancer":{"ingress":[{"ip":"192.0.2.1","ipMode":"VIP","ports":[{"port":80,"protocol":"TCP"}]},{"ip":"192.0.2.3","ipMode":"VIP","ports":[{"port":80,"protocol":"TCP"}]}]}}}
        "#]],
    );
}

#[test]
fn a_load_balancer_has_the_nodes_addresses_of_its_families() {
    let second = json!({"status": {"addresses": [{"type": "InternalIP", "address": "192.0.2.1"},
        {"type": "InternalIP", "address": "2001:db8::1"}]}});
    let nodes = [with(node("n1", "True"), second), machine("n3", "True", "192.0.2.3")];
    let of = |name: &str, port: u16, families: &[&str]| {
        with(balanced(name, port), json!({"spec": {"ipFamilies": families}}))
    };
    let services = [of("both", 80, &["IPv4", "IPv6"]), of("four", 81, &["IPv4"]), of("six", 82, &["IPv6"])];
    let mut cluster = Cluster::of(nodes.into_iter().chain(services));
    cluster.settle();
    assert_eq!(addresses(&cluster, "both"), ["192.0.2.1", "2001:db8::1", "192.0.2.3"]);
    assert_eq!(addresses(&cluster, "four"), ["192.0.2.1", "192.0.2.3"]);
    assert_eq!(addresses(&cluster, "six"), ["2001:db8::1"]);
    cluster.create(pool("192.0.2.100/31")).unwrap();
    cluster.settle();
    assert_eq!(addresses(&cluster, "both").len(), 1);
    assert!(addresses(&cluster, "six").is_empty());
    assert!(cluster.would(Controller::ServiceLb, &all()).contains("xebec-network has no IPv6 addresses"));
}

#[test]
fn a_load_balancer_is_known_by_the_nodes_external_addresses() {
    let known_as = |name: &str, internal: &[&str], external: &str| {
        let internal = internal.iter().map(|address| json!({"type": "InternalIP", "address": address}));
        let addresses: Vec<Value> = internal.chain([json!({"type": "ExternalIP", "address": external})]).collect();
        with(node(name, "True"), json!({"status": {"addresses": addresses}}))
    };
    let nodes = [
        known_as("n1", &["10.0.0.1", "2001:db8::1"], "198.51.100.1"),
        known_as("n2", &["10.0.0.2"], "198.51.100.9"),
        known_as("n3", &["10.0.0.3"], "198.51.100.9"),
        machine("n4", "True", "10.0.0.4"),
    ];
    let of = |name: &str, port: u16, families: &[&str]| {
        with(balanced(name, port), json!({"spec": {"ipFamilies": families}}))
    };
    let services = [of("four", 80, &["IPv4"]), of("six", 81, &["IPv6"]), of("api", 6443, &["IPv4"])];
    let masters = json!({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
        "metadata": {"name": "kubernetes", "namespace": "default"}, "endpoints": [{"addresses": ["10.0.0.1"]}],
        "ports": [{"name": "https", "port": 6443, "protocol": "TCP"}]});
    let mut cluster = Cluster::of(nodes.into_iter().chain(services).chain([masters]));
    cluster.settle();
    assert_eq!(addresses(&cluster, "four"), ["198.51.100.1", "198.51.100.9", "10.0.0.4"]);
    assert_eq!(addresses(&cluster, "six"), ["2001:db8::1"]);
    assert_eq!(addresses(&cluster, "api"), ["198.51.100.9", "10.0.0.4"], "a master answers there");
    let moved =
        json!([{"type": "InternalIP", "address": "10.0.0.4"}, {"type": "ExternalIP", "address": "198.51.100.4"}]);
    cluster.edit(&ObjectRef::cluster(Resource::NODES, "n4"), json!({"status": {"addresses": moved}}));
    cluster.settle();
    assert_eq!(addresses(&cluster, "four"), ["198.51.100.1", "198.51.100.9", "198.51.100.4"]);
}

#[test]
fn a_service_gets_an_address_of_each_of_its_families_and_a_node_that_has_both() {
    let second = json!({"status": {"addresses": [{"type": "InternalIP", "address": "192.0.2.9"},
        {"type": "InternalIP", "address": "2001:db8::100"}]}});
    let nodes = three().into_iter().chain([with(node("n9", "True"), second)]);
    let of = |name: &str, families: &[&str]| with(balanced(name, 80), json!({"spec": {"ipFamilies": families}}));
    let services = [of("both", &["IPv6", "IPv4"]), of("four", &["IPv4"]), of("six", &["IPv6"])];
    let addresses_of_both = pool("192.0.2.100/31 2001:db8::100-2001:db8::101");
    let mut cluster = Cluster::of(nodes.chain(services).chain([addresses_of_both]));
    cluster.settle();
    let state = |cluster: &Cluster, name: &str| (addresses(cluster, name), announcer(cluster, name));
    let at = |addresses: &[&str], node: &str| {
        (addresses.iter().map(|address| (*address).to_owned()).collect::<Vec<_>>(), node.to_owned())
    };
    assert_eq!(state(&cluster, "both"), at(&["192.0.2.100", "2001:db8::101"], "n9"), "the other one is the node's");
    assert_eq!(state(&cluster, "four"), at(&["192.0.2.101"], "n1"));
    assert_eq!(state(&cluster, "six"), at(&[], ""));
    assert!(
        cluster.would(Controller::ServiceLb, &all()).contains("NoAddress: The load balancer lacks an address: all")
    );

    let labels = json!({"node.kubernetes.io/exclude-from-external-load-balancers": "true"});
    cluster.edit(&ObjectRef::cluster(Resource::NODES, "n9"), json!({"metadata": {"labels": labels}}));
    cluster.settle();
    assert_eq!(state(&cluster, "both"), at(&["192.0.2.100", "2001:db8::101"], "n3"), "it is reached by IPv4 still");
}

#[test]
fn a_port_is_the_oldest_services() {
    let mut cluster = Cluster::of(three().into_iter().chain([balanced("web", 80)]));
    cluster.now = 1;
    cluster.create(balanced("api", 80)).unwrap();
    cluster.settle();
    assert_eq!(addresses(&cluster, "web"), ["192.0.2.1", "192.0.2.3"]);
    check(
        &cluster,
        Controller::ServiceLb,
        &all(),
        expect![[r#"
            tell services/default/api Warning PortTaken: Port 80/TCP of the nodes is that of Service default/web
        "#]],
    );
    cluster.edit(&ObjectRef::new(Resource::SERVICES, "default", "web"), json!({"spec": {"type": "ClusterIP"}}));
    cluster.settle();
    assert!(addresses(&cluster, "web").is_empty());
    assert_eq!(addresses(&cluster, "api"), ["192.0.2.1", "192.0.2.3"]);
}

#[test]
fn only_nodes_with_endpoints_answer_where_traffic_stays() {
    let local = with(balanced("web", 80), json!({"spec": {"externalTrafficPolicy": "Local"}}));
    let mut cluster = Cluster::of(three().into_iter().chain([local]));
    cluster.settle();
    assert!(addresses(&cluster, "web").is_empty());
    cluster.create(with(pod("web-a", "web", json!({})), running("n3", "10.42.3.1"))).unwrap();
    cluster.settle();
    assert_eq!(addresses(&cluster, "web"), ["192.0.2.3"]);
}

#[test]
fn where_a_master_answers_no_service_does() {
    let masters = json!({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
        "metadata": {"name": "kubernetes", "namespace": "default"}, "endpoints": [{"addresses": ["192.0.2.1"]}],
        "ports": [{"name": "https", "port": 6443, "protocol": "TCP"}]});
    let mut cluster = Cluster::of(three().into_iter().chain([masters.clone(), balanced("web", 6443)]));
    cluster.settle();
    assert_eq!(addresses(&cluster, "web"), ["192.0.2.3"]);
    let alone = Cluster::of([machine("n1", "True", "192.0.2.1"), masters, balanced("web", 6443)]);
    check(
        &alone,
        Controller::ServiceLb,
        &all(),
        expect![[r#"
            tell services/default/web Warning PortTaken: Port 6443/TCP of the nodes is that of Service default/kubernetes
        "#]],
    );
}

#[test]
fn addresses_stay_while_every_node_is_silent() {
    let status = json!({"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.1", "ports": [{"port": 80, "protocol": "TCP"}]}]}}});
    let cluster = Cluster::of([machine("n1", "Unknown", "192.0.2.1"), with(balanced("web", 80), status)]);
    check(&cluster, Controller::ServiceLb, &all(), expect![["nothing\n"]]);
}

#[test]
fn the_masters_raft_ports_are_left_to_them() {
    let metadata =
        json!({"name": "kubernetes", "namespace": "default", "annotations": {"xebec.dev/raft-ports": "7444"}});
    let masters = json!({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
        "metadata": metadata, "endpoints": [{"addresses": ["192.0.2.1"]}], "ports": [{"port": 6443, "protocol": "TCP"}]});
    let mut cluster = Cluster::of(three().into_iter().chain([masters, balanced("a", 6444), balanced("b", 7444)]));
    cluster.settle();
    assert_eq!([addresses(&cluster, "a"), addresses(&cluster, "b")], [["192.0.2.3"]; 2]);
}

#[test]
fn a_load_balancer_gets_no_port_that_nodes_reserve() {
    let udp = |name: &str, port: u16| {
        with(balanced(name, port), json!({"spec": {"ports": [{"port": port, "protocol": "UDP"}]}}))
    };
    let services = [balanced("kubelet", 10250), udp("overlay", 8472), udp("vpn", 51820)];
    let mut plain = Cluster::of(three().into_iter().chain(services.clone()));
    plain.settle();
    assert_eq!(["kubelet", "overlay", "vpn"].map(|name| addresses(&plain, name).len()), [0, 0, 2]);
    let encryption = with(pool(""), json!({"data": {"load-balancer-addresses": null, "encryption": "wireguard"}}));
    check(
        &Cluster::of(three().into_iter().chain(services).chain([encryption])),
        Controller::ServiceLb,
        &all(),
        expect![[r#"
            tell services/default/kubelet Warning PortTaken: Port 10250/TCP of the nodes is reserved for the kubelet API; choose another port
            tell services/default/overlay Warning PortTaken: Port 8472/UDP of the nodes is reserved for the pod network (VXLAN); choose another port
            tell services/default/vpn Warning PortTaken: Port 51820/UDP of the nodes is reserved for encryption between nodes (WireGuard); choose another port
        "#]],
    );
}

/// The ConfigMap that sets these addresses aside.
pub(super) fn pool(addresses: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "xebec-network", "namespace": "kube-system"},
        "data": {"load-balancer-addresses": addresses}})
}

fn service_named(name: &str) -> ObjectRef {
    ObjectRef::new(Resource::SERVICES, "default", name)
}

/// The node that answers for a service at rest.
fn announcer(cluster: &Cluster, name: &str) -> String {
    let service = cluster.get(&service_named(name)).unwrap();
    service["metadata"]["annotations"]["xebec.dev/announced-by"].as_str().unwrap_or_default().to_owned()
}

#[test]
fn a_service_gets_an_address_of_the_pool_and_a_node_that_answers_for_it() {
    let cluster = Cluster::of(three().into_iter().chain([pool("192.0.2.100-192.0.2.101"), balanced("web", 80)]));
    check(
        &cluster,
        Controller::ServiceLb,
        &all(),
        expect![[r#"
            patch status services/default/web@6 {"status":{"loadBalancer":{"ingress":[{"ip":"192.0.2.100","ipMode":"VIP","ports":[{"port":80,"protocol":"TCP"}]}]}}}
            and then patch services/default/web {"metadata":{"annotations":{"xebec.dev/announced-by":"n1"}}}
        "#]],
    );
}

#[test]
fn services_are_given_what_people_ask_metallb_for() {
    let annotated =
        |service: Value, name: &str, value: &str| with(service, json!({"metadata": {"annotations": {name: value}}}));
    let dns = |name: &str, protocol: &str| {
        let ports = json!({"spec": {"ports": [{"port": 53, "protocol": protocol}]}});
        annotated(with(balanced(name, 53), ports), "metallb.io/allow-shared-ip", "dns")
    };
    let families = json!({"spec": {"ipFamilies": ["IPv4", "IPv6"]}});
    let services = [
        annotated(balanced("web", 80), "metallb.universe.tf/loadBalancerIPs", "192.0.2.100"),
        annotated(with(balanced("both", 80), families), "metallb.io/loadBalancerIPs", "2001:db8::107, 192.0.2.101"),
        annotated(balanced("lost", 80), "metallb.io/loadBalancerIPs", "192.0.2.1"),
        dns("tcp", "TCP"),
        dns("udp", "UDP"),
    ];
    let pool = pool("192.0.2.100-192.0.2.103 2001:db8::100/120");
    let mut cluster = Cluster::of(three().into_iter().chain([pool]).chain(services));
    cluster.settle();
    assert_eq!(addresses(&cluster, "web"), ["192.0.2.100"]);
    assert_eq!(addresses(&cluster, "both"), ["192.0.2.101", "2001:db8::107"]);
    assert!(addresses(&cluster, "lost").is_empty());
    let told = "NoAddress: The load balancer lacks an address: \"192.0.2.1\" is none of the addresses";
    assert!(cluster.would(Controller::ServiceLb, &all()).contains(told));
    let state = |name: &str| (addresses(&cluster, name), announcer(&cluster, name));
    assert_eq!((state("tcp").0, state("tcp")), (vec!["192.0.2.102".to_owned()], state("udp")));
}

#[test]
fn addresses_stay_when_the_node_that_answers_changes() {
    let services = ["web", "api"].map(|name| balanced(name, 80));
    let mut cluster = Cluster::of(three().into_iter().chain([pool("192.0.2.100/31")]).chain(services));
    cluster.settle();
    let state = |cluster: &Cluster| ["api", "web"].map(|name| (addresses(cluster, name), announcer(cluster, name)));
    let at = |last: u8, node: &str| (vec![format!("192.0.2.{last}")], node.to_owned());
    assert_eq!(state(&cluster), [at(100, "n1"), at(101, "n3")], "both have port 80, each at its own address");
    for excluded in [json!("true"), json!(null)] {
        let labels = json!({"node.kubernetes.io/exclude-from-external-load-balancers": excluded});
        cluster.edit(&ObjectRef::cluster(Resource::NODES, "n1"), json!({"metadata": {"labels": labels}}));
        cluster.settle();
        assert_eq!(state(&cluster), [at(100, "n3"), at(101, "n3")], "who answers goes on when others come");
    }
    cluster.create(balanced("late", 80)).unwrap();
    cluster.settle();
    assert!(addresses(&cluster, "late").is_empty());
    assert!(
        cluster.would(Controller::ServiceLb, &all()).contains("NoAddress: The load balancer lacks an address: all")
    );
    cluster.edit(&service_named("web"), json!({"spec": {"type": "ClusterIP"}}));
    cluster.settle();
    assert_eq!((addresses(&cluster, "web"), announcer(&cluster, "web")), (Vec::new(), String::new()));
    assert_eq!(addresses(&cluster, "late"), ["192.0.2.101"]);
}

#[test]
fn who_answers_for_a_service_that_keeps_traffic_on_its_node_has_endpoints() {
    let local = with(balanced("web", 80), json!({"spec": {"externalTrafficPolicy": "Local"}}));
    let mut cluster = Cluster::of(three().into_iter().chain([pool("192.0.2.100"), local]));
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
fn with_the_pool_services_change_to_its_addresses_and_back() {
    let mut cluster = Cluster::of(three().into_iter().chain([balanced("web", 80)]));
    cluster.settle();
    cluster.create(pool("192.0.2.100 10.42.9.0/24")).unwrap();
    cluster.settle();
    assert_eq!(addresses(&cluster, "web"), ["192.0.2.100"]);
    assert!(cluster.would(Controller::ServiceLb, &all()).contains("BadAddresses"));
    cluster.remove(&ObjectRef::new(Resource::CONFIG_MAPS, "kube-system", "xebec-network"));
    cluster.settle();
    assert_eq!(addresses(&cluster, "web"), ["192.0.2.1", "192.0.2.3"]);
    assert_eq!(announcer(&cluster, "web"), "");
}

#[test]
fn others_balancers_are_left_alone() {
    let theirs = json!({"status": {"loadBalancer": {"ingress": [{"ip": "203.0.113.1", "ipMode": "VIP"}]}}});
    let classed = with(balanced("api", 81), json!({"spec": {"loadBalancerClass": "example.com/metal"}}));
    let labelled = json!({"metadata": {"labels": {"service.kubernetes.io/service-proxy-name": "theirs"}}});
    let services = [with(balanced("web", 80), theirs), classed, with(balanced("db", 82), labelled)];
    let cluster = Cluster::of(three().into_iter().chain(services));
    check(&cluster, Controller::ServiceLb, &all(), expect![["nothing\n"]]);
}

#[test]
fn whoever_takes_over_finds_a_node_for_an_address_that_is_given() {
    let objects = || three().into_iter().chain([pool("192.0.2.100"), balanced("web", 80)]).collect::<Vec<Value>>();
    let state = |cluster: &Cluster| (addresses(cluster, "web"), announcer(cluster, "web"));
    let at = |node: &str| (vec!["192.0.2.100".to_owned()], node.to_owned());
    let actions = same_end(&[Resource::SERVICES], &objects, &|cluster| {
        cluster.settle();
        assert_eq!(state(cluster), at("n1"));
        let labels = json!({"node.kubernetes.io/exclude-from-external-load-balancers": "true"});
        cluster.edit(&ObjectRef::cluster(Resource::NODES, "n1"), json!({"metadata": {"labels": labels}}));
        cluster.settle();
        assert_eq!(state(cluster), at("n3"));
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
fn a_pod_that_comes_or_goes_has_all_services_looked_at_only_if_its_node_answers_for_one() {
    let local = with(balanced("web", 80), json!({"spec": {"externalTrafficPolicy": "Local"}}));
    let mut cluster = Cluster::of(three().into_iter().chain([local]));
    cluster.settle();
    cluster.create(with(pod("web-a", "web", json!({})), running("n3", "10.42.3.1"))).unwrap();
    assert_eq!(woken(&mut cluster), ["ServiceLb web"]);
    cluster.create(pool("192.0.2.100/31")).unwrap();
    cluster.settle();
    cluster.create(with(pod("web-b", "web", json!({})), running("n1", "10.42.1.1"))).unwrap();
    assert_eq!((woken(&mut cluster), announcer(&cluster, "web")), (Vec::new(), "n3".to_owned()));
    cluster.remove(&ObjectRef::new(Resource::PODS, "default", "web-a"));
    assert_eq!((woken(&mut cluster), announcer(&cluster, "web")), (vec!["ServiceLb ".to_owned()], "n1".to_owned()));
}

/// The keys of load balancers and Ingresses that are due, by their names; then all comes to rest.
fn woken(cluster: &mut Cluster) -> Vec<String> {
    let is_meant = |controller| [Controller::ServiceLb, Controller::IngressStatus].contains(controller);
    let keys = cluster.due.iter().filter(|key| is_meant(&key.controller));
    let mut names: Vec<String> = keys.map(|key| format!("{:?} {}", key.controller, key.object.name)).collect();
    names.sort();
    cluster.settle();
    names
}

#[test]
fn a_changed_load_balancer_concerns_only_those_that_want_its_ports() {
    let at = |name: &str, ports: &[u16]| {
        let ports: Vec<Value> = ports.iter().map(|port| json!({"port": port, "protocol": "TCP"})).collect();
        with(balanced(name, 1), json!({"spec": {"ports": ports}}))
    };
    let others = (0..20).map(|number| balanced(&format!("other-{number}"), 9000 + number));
    let mut cluster = Cluster::of(three().into_iter().chain(others));
    cluster.settle();
    // Each has a port of the one before it, and c gets its own only since b does without.
    for (name, ports) in [("a", [81, 82]), ("b", [82, 83]), ("c", [83, 84]), ("d", [81, 85])] {
        cluster.now += 1;
        cluster.create(at(name, &ports)).unwrap();
        assert!(
            woken(&mut cluster).iter().all(|key| ["a", name].map(|name| format!("ServiceLb {name}")).contains(key))
        );
    }
    let served = |cluster: &Cluster| ["b", "c", "d"].map(|name| !addresses(cluster, name).is_empty());
    assert_eq!(served(&cluster), [false, true, false]);
    cluster.remove(&service_named("a"));
    assert_eq!(woken(&mut cluster), ["ServiceLb a", "ServiceLb b", "ServiceLb d"]);
    assert_eq!(served(&cluster), [true, false, true]);
}

#[test]
fn addresses_of_the_pool_spread_over_the_first_nodes_of_many() {
    let nodes = (10..60).map(|number| machine(&format!("n{number}"), "True", &format!("198.51.100.{number}")));
    let last = with(balanced("a", 80), json!({"metadata": {"annotations": {ANNOUNCED_BY: "n59"}}}));
    let services = [last, balanced("b", 80), balanced("c", 80)];
    let mut cluster = Cluster::of(nodes.chain(services).chain([pool("198.51.100.58-198.51.100.70")]));
    cluster.settle();
    assert_eq!(["a", "b", "c"].map(|name| announcer(&cluster, name)), ["n59", "n10", "n11"]);
    assert_eq!(addresses(&cluster, "a"), ["198.51.100.60"], "nodes have those before it");
}
