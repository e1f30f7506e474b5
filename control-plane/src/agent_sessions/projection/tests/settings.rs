//! Tests of node updates, load balancer announcements and cluster-wide network settings.

use super::*;

#[test]
fn custom_dns_rules_are_sent_to_all_nodes() {
    let mut scenario = scenario();
    let map = |namespace: &str, data| {
        json!({"apiVersion": "v1", "kind": "ConfigMap", "data": data,
            "metadata": {"name": "coredns-custom", "namespace": namespace}})
    };
    scenario.put(map("shop", json!({"a.server": "mine"})), expect![""]);
    let custom = map("kube-system", json!({"a.server": "corp {", "b.override": "hosts"}));
    scenario.put(
        custom.clone(),
        expect![[r#"
            all: network 2 name rules a.server="corp {" b.override="hosts"
        "#]],
    );
    scenario.put(with(custom, "/metadata/labels", json!({"a": "b"})), expect![""]);
    let full_sync: Vec<String> = scenario.projection.sync("n1", &scenario.store).iter().map(describe).collect();
    assert_eq!(full_sync[1], r#"network 3 name rules a.server="corp {" b.override="hosts""#);
    scenario.put(
        map("kube-system", json!({})),
        expect![[r#"
            all: network 4 name rules
        "#]],
    );
}

#[test]
fn load_balancer_announcements_are_sent_only_to_affected_nodes() {
    let mut scenario = scenario();
    let announced_service = |name: &str, by: &[&str], address: &str| {
        let ingress = json!([{"ip": address, "ipMode": "VIP"}]);
        let by: BTreeMap<&str, &&str> = by.iter().map(|node| ("xebec.dev/announced-by", node)).collect();
        let service = with(service(), "/metadata/name", json!(name));
        let service = with(service, "/metadata/annotations", json!(by));
        with(service, "/status", json!({"loadBalancer": {"ingress": ingress}}))
    };
    let mut updates = |service: Value| {
        let outgoing = lines(&scenario.put_at(0, service));
        outgoing.lines().filter(|line| !line.starts_with("all: ")).map(str::to_owned).collect::<Vec<_>>()
    };
    assert_eq!(updates(announced_service("a", &["n1"], "192.0.2.100")), [r#"n1: network 1 announced ["192.0.2.100"]"#]);
    assert_eq!(
        updates(announced_service("b", &["n1"], "192.0.2.101")),
        [r#"n1: network 2 announced ["192.0.2.100", "192.0.2.101"]"#]
    );
    assert_eq!(updates(announced_service("b", &["n1"], "192.0.2.101")), Vec::<String>::new());
    let moved = [r#"n1: network 4 announced ["192.0.2.101"]"#, r#"n2: network 4 announced ["192.0.2.100"]"#];
    assert_eq!(updates(announced_service("a", &["n2"], "192.0.2.100")), moved);
    assert_eq!(updates(announced_service("a", &[], "192.0.2.100")), ["n2: network 5 announced []"]);
}

#[test]
fn encryption_setting_and_wireguard_keys_are_sent_to_all_nodes() {
    let mut scenario = scenario();
    let map = |data: Value| {
        json!({"apiVersion": "v1", "kind": "ConfigMap", "data": data,
            "metadata": {"name": "xebec-network", "namespace": "kube-system"}})
    };
    scenario.put(
        map(json!({"encryption": "wireguard\n"})),
        expect![[r#"
            all: network 1 settings "wireguard"
        "#]],
    );
    scenario.put(map(json!({"encryption": "wireguard", "other": "a"})), expect![""]);
    let node = |annotations: Value| {
        json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1", "annotations": annotations},
            "spec": {"podCIDR": "10.42.1.0/24"}})
    };
    scenario.put(
        node(json!({"xebec.dev/wireguard-keys": "7=A"})),
        expect![[r#"
            all: network 3 node n1  10.42.1.0/24 keys 7=A
        "#]],
    );
    scenario.put(
        node(json!({})),
        expect![[r#"
            n1: network 4 node n1  10.42.1.0/24
        "#]],
    );
    scenario.put(
        map(json!({})),
        expect![[r#"
            all: network 4 node n1  10.42.1.0/24
            all: network 5 settings ""
        "#]],
    );
}

#[test]
fn additional_service_cidrs_are_sent_to_all_nodes() {
    let mut scenario = scenario();
    let range = |name: &str, cidrs: &[&str]| {
        json!({"apiVersion": "networking.k8s.io/v1", "kind": "ServiceCIDR", "metadata": {"name": name},
            "spec": {"cidrs": cidrs}})
    };
    scenario.put(range("kubernetes", &["10.43.0.0/16"]), expect![""]);
    let more = range("more", &["10.45.0.0/16", "fd00:45::/112"]);
    scenario.put(
        more.clone(),
        expect![[r#"
            all: network 2 settings "" services 10.45.0.0/16 services fd00:45::/112
        "#]],
    );
    scenario.put(with(more, "/metadata/labels", json!({"a": "b"})), expect![""]);
    scenario.put(range("again", &["10.45.0.0/16"]), expect![""]);
    scenario.delete(
        Resource::SERVICE_CIDRS,
        "more",
        expect![[r#"
            all: network 5 settings "" services 10.45.0.0/16
        "#]],
    );
}

#[test]
fn joining_nodes_are_sent_in_batches() {
    let mut scenario = scenario();
    let node = |number: u8| {
        json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": format!("n{number}")},
            "spec": {"podCIDR": format!("10.42.{number}.0/24")}})
    };
    scenario.put(
        node(1),
        expect![[r#"
            all: network 1 node n1  10.42.1.0/24
        "#]],
    );
    scenario.put(
        node(2),
        expect![[r#"
            n2: network 2 node n2  10.42.2.0/24
        "#]],
    );
    scenario.put(
        node(3),
        expect![[r#"
            n3: network 3 node n3  10.42.3.0/24
        "#]],
    );
    assert_eq!(scenario.projection.next_deadline(), Some(250));
    scenario.release(249, 0, expect![""]);
    scenario.release(
        250,
        0,
        expect![[r#"
            all: network 2 node n2  10.42.2.0/24
            all: network 3 node n3  10.42.3.0/24
        "#]],
    );
    assert_eq!(scenario.projection.next_deadline(), None);
}

#[test]
fn joining_node_is_sent_once_it_has_a_pod_cidr() {
    let mut scenario = scenario();
    let node = |spec: Value, status: Value| json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n2"}, "spec": spec, "status": status});
    let status = json!({"addresses": [{"type": "InternalIP", "address": "192.0.2.2"}]});
    scenario.put(node(json!({}), json!({})), expect![""]);
    scenario.put(node(json!({}), status.clone()), expect![""]);
    scenario.put(
        node(json!({"podCIDR": "10.42.2.0/24"}), status),
        expect![[r#"
            all: network 3 node n2 192.0.2.2 10.42.2.0/24
        "#]],
    );
}

#[test]
fn pod_source_address_enforcement_is_sent_to_nodes() {
    let mut scenario = scenario();
    let first = expect![[r#"
        all: network 1 settings ""
    "#]];
    let second = expect![[r#"
        all: network 2 settings ""
    "#]];
    for (value, is_enforced, sent) in [("enforce", true, first), ("warn", false, second)] {
        let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "data": {"pod-source-addresses": value},
            "metadata": {"name": "xebec-security", "namespace": "kube-system"}});
        scenario.put(map, sent);
        let NetworkItem::Settings(settings) = scenario.projection.settings.current() else {
            panic!("expected a settings item")
        };
        assert_eq!(settings.enforce_pod_source_addresses, is_enforced);
    }
}
