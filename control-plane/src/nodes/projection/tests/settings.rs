//! Nodes, who answers for load balancers, and what people set for the whole network.

use super::*;

#[test]
fn what_people_set_for_names_goes_to_all_nodes() {
    let mut story = story();
    let map = |namespace: &str, data| {
        json!({"apiVersion": "v1", "kind": "ConfigMap", "data": data,
            "metadata": {"name": "coredns-custom", "namespace": namespace}})
    };
    story.put(map("shop", json!({"a.server": "mine"})), expect![""]);
    let ours = map("kube-system", json!({"a.server": "corp {", "b.override": "hosts"}));
    story.put(
        ours.clone(),
        expect![[r#"
            all: network 2 name rules a.server="corp {" b.override="hosts"
        "#]],
    );
    story.put(with(ours, "/metadata/labels", json!({"a": "b"})), expect![""]);
    let whole: Vec<String> = story.projection.sync("n1", &story.store).iter().map(describe).collect();
    assert_eq!(whole[1], r#"network 3 name rules a.server="corp {" b.override="hosts""#);
    story.put(
        map("kube-system", json!({})),
        expect![[r#"
            all: network 4 name rules
        "#]],
    );
}

#[test]
fn only_the_nodes_concerned_hear_who_answers_for_a_load_balancer() {
    let mut story = story();
    let of = |name: &str, by: &[&str], address: &str| {
        let points = json!([{"ip": address, "ipMode": "VIP"}]);
        let by: BTreeMap<&str, &&str> = by.iter().map(|node| ("xebec.dev/announced-by", node)).collect();
        let service = with(service(), "/metadata/name", json!(name));
        let service = with(service, "/metadata/annotations", json!(by));
        with(service, "/status", json!({"loadBalancer": {"ingress": points}}))
    };
    let mut told = |service: Value| {
        let outgoing = lines(&story.put_at(0, service));
        outgoing.lines().filter(|line| !line.starts_with("all: ")).map(str::to_owned).collect::<Vec<_>>()
    };
    assert_eq!(told(of("a", &["n1"], "192.0.2.100")), [r#"n1: network 1 announced ["192.0.2.100"]"#]);
    assert_eq!(told(of("b", &["n1"], "192.0.2.101")), [r#"n1: network 2 announced ["192.0.2.100", "192.0.2.101"]"#]);
    assert_eq!(told(of("b", &["n1"], "192.0.2.101")), Vec::<String>::new());
    let moved = [r#"n1: network 4 announced ["192.0.2.101"]"#, r#"n2: network 4 announced ["192.0.2.100"]"#];
    assert_eq!(told(of("a", &["n2"], "192.0.2.100")), moved);
    assert_eq!(told(of("a", &[], "192.0.2.100")), ["n2: network 5 announced []"]);
}

#[test]
fn all_nodes_are_told_whether_and_by_which_keys_to_encrypt() {
    let mut story = story();
    let map = |data: Value| {
        json!({"apiVersion": "v1", "kind": "ConfigMap", "data": data,
            "metadata": {"name": "xebec-network", "namespace": "kube-system"}})
    };
    story.put(
        map(json!({"encryption": "wireguard\n"})),
        expect![[r#"
            all: network 1 settings "wireguard"
        "#]],
    );
    story.put(map(json!({"encryption": "wireguard", "other": "a"})), expect![""]);
    let node = |annotations: Value| {
        json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1", "annotations": annotations},
            "spec": {"podCIDR": "10.42.1.0/24"}})
    };
    story.put(
        node(json!({"xebec.dev/wireguard-keys": "7=A"})),
        expect![[r#"
            all: network 3 node n1  10.42.1.0/24 keys 7=A
        "#]],
    );
    story.put(
        node(json!({})),
        expect![[r#"
            n1: network 4 node n1  10.42.1.0/24
        "#]],
    );
    story.put(
        map(json!({})),
        expect![[r#"
            all: network 4 node n1  10.42.1.0/24
            all: network 5 settings ""
        "#]],
    );
}

#[test]
fn all_nodes_are_told_the_ranges_that_are_added_for_services() {
    let mut story = story();
    let range = |name: &str, cidrs: &[&str]| {
        json!({"apiVersion": "networking.k8s.io/v1", "kind": "ServiceCIDR", "metadata": {"name": name},
            "spec": {"cidrs": cidrs}})
    };
    story.put(range("kubernetes", &["10.43.0.0/16"]), expect![""]);
    let more = range("more", &["10.45.0.0/16", "fd00:45::/112"]);
    story.put(
        more.clone(),
        expect![[r#"
            all: network 2 settings "" services 10.45.0.0/16 services fd00:45::/112
        "#]],
    );
    story.put(with(more, "/metadata/labels", json!({"a": "b"})), expect![""]);
    story.put(range("again", &["10.45.0.0/16"]), expect![""]);
    story.delete(
        Resource::SERVICE_CIDRS,
        "more",
        expect![[r#"
            all: network 5 settings "" services 10.45.0.0/16
        "#]],
    );
}

#[test]
fn of_many_that_join_the_others_hear_together() {
    let mut story = story();
    let node = |number: u8| {
        json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": format!("n{number}")},
            "spec": {"podCIDR": format!("10.42.{number}.0/24")}})
    };
    story.put(
        node(1),
        expect![[r#"
            all: network 1 node n1  10.42.1.0/24
        "#]],
    );
    story.put(
        node(2),
        expect![[r#"
            n2: network 2 node n2  10.42.2.0/24
        "#]],
    );
    story.put(
        node(3),
        expect![[r#"
            n3: network 3 node n3  10.42.3.0/24
        "#]],
    );
    assert_eq!(story.projection.next_deadline(), Some(250));
    story.release(249, 0, expect![""]);
    story.release(
        250,
        0,
        expect![[r#"
            all: network 2 node n2  10.42.2.0/24
            all: network 3 node n3  10.42.3.0/24
        "#]],
    );
    assert_eq!(story.projection.next_deadline(), None);
}

#[test]
fn nodes_hear_of_who_joins_when_it_has_addresses_for_pods() {
    let mut story = story();
    let node = |spec: Value, status: Value| json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n2"}, "spec": spec, "status": status});
    let status = json!({"addresses": [{"type": "InternalIP", "address": "192.0.2.2"}]});
    story.put(node(json!({}), json!({})), expect![""]);
    story.put(node(json!({}), status.clone()), expect![""]);
    story.put(
        node(json!({"podCIDR": "10.42.2.0/24"}), status),
        expect![[r#"
            all: network 3 node n2 192.0.2.2 10.42.2.0/24
        "#]],
    );
}

#[test]
fn nodes_learn_whether_source_addresses_of_pods_are_enforced() {
    let mut story = story();
    let first = expect![[r#"
        all: network 1 settings ""
    "#]];
    let second = expect![[r#"
        all: network 2 settings ""
    "#]];
    for (value, is_enforced, sent) in [("enforce", true, first), ("warn", false, second)] {
        let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "data": {"pod-source-addresses": value},
            "metadata": {"name": "xebec-security", "namespace": "kube-system"}});
        story.put(map, sent);
        let NetworkItem::Settings(settings) = story.projection.settings.told() else { panic!("they are settings") };
        assert_eq!(settings.enforce_pod_source_addresses, is_enforced);
    }
}
