//! Tests that the agent restores network state that other processes removed or changed, and reports an event.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use xebec_node_plan::network::nft::standby::{from_standby, standby_name};
use xebec_node_plan::network::routes::host_device;
use xebec_proto::v1::network_change::Change;
use xebec_proto::v1::{Announced, NetworkPolicy, PolicyName, PolicyPod};

use crate::CLUSTER_IP;
use crate::fixture::{Fixture, Node, Pod, assert_unreachable, eventually, service, until};

/// Dumps all network state except nftables rules. Omits what the kernel changes by itself: device indexes, counters and
/// link-local addresses.
const DUMP_NETWORK: &str = r"{
    ip -4 route; ip -6 route; ip neighbour show nud permanent; ip neighbour show proxy
    bridge fdb show | grep dst || true
    ip -brief address | sed -E 's/@\S+//; s/fe80\S+//; s/ +/ /g'
    ip -oneline link | grep -E ' (xv|xebec)' | sed -E 's/^[0-9]+: //; s/@\S+//; s/link-netns.*//'
    cd /proc/sys/net; grep -H . ipv4/ip_forward ipv6/conf/all/forwarding ipv4/conf/x*/rp_filter ipv4/conf/x*/forwarding \
        ipv4/conf/cable/forwarding \
        ipv6/conf/x*/accept_ra netfilter/nf_conntrack_tcp_timeout_close_wait netfilter/nf_conntrack_tcp_timeout_established
} 2>/dev/null | grep -v ^fe80 | sort";
const DUMP_RULES: &str = "nft list table ip xebec && nft list table ip xebec-policy || true";

/// A node with a client pod, a Service whose endpoint is on the other node, and a pod that denies all ingress.
struct Scenario {
    n1: Node,
    _n2: Node,
    client: Pod,
    isolated: Pod,
}

impl Scenario {
    fn start(fixture: &Arc<Fixture>) -> Scenario {
        let [n1, n2] = [Node::start(fixture, 1), Node::start(fixture, 2)];
        n1.sync(5, &[]);
        n2.sync(5, &[]);
        let [client, isolated, web] = [Pod::attach(&n1, "client"), Pod::attach(&n1, "closed"), Pod::attach(&n2, "web")];
        n1.change(6, service("web", CLUSTER_IP, &[&web.endpoint()]));
        n1.apply_change(7, deny_all(&isolated));
        Scenario { n1, _n2: n2, client, isolated }
    }
}

pub(crate) fn deny_all(pod: &Pod) -> Change {
    let name = Some(PolicyName { namespace: "default".into(), name: "deny".into() });
    let pods = vec![PolicyPod { uid: pod.uid.clone(), ports: Vec::new() }];
    Change::Policy(NetworkPolicy { name, pods, ingress: true, ..Default::default() })
}

fn assert_network_works(client: &Pod, isolated: &Pod) {
    assert_eq!(client.request(CLUSTER_IP).unwrap().server, "web");
    assert_unreachable(client, &isolated.endpoint());
}

fn has_table(fixture: &Fixture, table: &str) -> bool {
    fixture.shell(1, "nft list tables").contains(&format!("table ip {table}\n"))
}

/// Runs `check` repeatedly while `disturb` runs.
fn check_during(check: impl Fn() + Sync, disturb: impl FnOnce() + Send) {
    let has_checked = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let disturbing = scope.spawn(|| {
            until(|| has_checked.load(Ordering::Relaxed));
            disturb();
        });
        while !disturbing.is_finished() {
            check();
            has_checked.store(true, Ordering::Relaxed);
        }
    });
}

#[test]
fn ruleset_flush_neither_fails_requests_nor_bypasses_policies() {
    let Some(fixture) = Fixture::new("ra") else { return };
    let scenario = Scenario::start(&fixture);
    let flush = || {
        fixture.shell(1, "nft flush ruleset");
        until(|| has_table(&fixture, "xebec") && has_table(&fixture, "xebec-policy"));
    };
    let Scenario { n1, client, isolated, .. } = &scenario;
    check_during(|| assert_network_works(client, isolated), || (0..5).for_each(|_| flush()));
    n1.expect_warning("NetworkRepaired: restored what another program had removed or changed: nftables rules");
    assert!(n1.ready());
}

#[test]
fn standby_tables_mirror_changes_and_are_restored_when_their_owner_dies() {
    let Some(fixture) = Fixture::new("rj") else { return };
    let n1 = Node::start(&fixture, 1);
    n1.sync_dual_stack(5, &[]);
    let handle = || fixture.shell(1, "nft --handle list table ip xebec-standby | head -n 1");
    let before = handle();
    let a = Pod::attach(&n1, "a");
    n1.change(6, service("web", CLUSTER_IP, &[&a.endpoint()]));
    let many: Vec<String> = (1..100).map(|n| format!("10.42.2.{n}:8080")).collect();
    n1.change_endpoints(7, "web", &many.iter().map(String::as_str).collect::<Vec<_>>(), &[&a.endpoint()]);
    n1.apply_change(8, deny_all(&a));
    let are_equal = || {
        ["ip xebec", "ip xebec-policy", "ip6 xebec", "ip6 xebec-policy"].iter().all(|table| {
            let list = |table: &str| fixture.shell(1, &format!("nft --numeric-priority list table {table} || true"));
            let listings = [list(table), from_standby(&list(&standby_name(table)))];
            let [ordinary, copy] = listings.map(|text| text.lines().map(str::to_owned).collect::<BTreeSet<_>>());
            ordinary == copy
        })
    };
    assert!(are_equal());
    assert_eq!(handle(), before, "no update failed and forced the agent to rebuild the table");

    // Finds the table's owner, the only process in the node's namespace with this argument.
    let owner = r#"for p in $(ip netns pids $(ip netns identify)); do grep -qs interactive$ /proc/$p/cmdline -z && echo $p; done; true"#;
    let first = fixture.shell(1, owner);
    fixture.shell(1, &format!("kill -9 {}", first.trim().parse::<u32>().unwrap()));
    eventually(|| fixture.shell(1, owner) != first && are_equal());
}

#[test]
fn changed_rules_are_restored() {
    let Some(fixture) = Fixture::new("rb") else { return };
    let scenario = Scenario::start(&fixture);
    // More elements than the kernel lists in one message.
    let many: Vec<_> = (0..1000)
        .map(|n| service(&format!("s{n}"), &format!("10.43.{}.{}:80", 1 + n / 250, n % 250), &["10.42.2.1:8080"]))
        .collect();
    let sorted = || {
        let mut lines: Vec<String> = fixture.shell(1, DUMP_RULES).lines().map(str::to_owned).collect();
        lines.sort();
        lines
    };
    for services in [&[][..], &many] {
        if !services.is_empty() {
            scenario.n1.sync(8, services);
        }
        let before = sorted();
        for change in [
            "flush map ip xebec services",
            "delete element ip xebec nodes { 192.0.2.2 }",
            "insert rule ip xebec-policy arriving accept",
            "flush chain ip xebec dispatch",
            "add table ip xebec { flags dormant; }",
            "delete table ip xebec-policy",
        ] {
            fixture.load_rules(1, change);
            eventually(|| sorted() == before);
        }
    }
    scenario.n1.expect_warning("nftables rules");
}

#[test]
fn devices_addresses_routes_neighbours_and_sysctls_are_restored() {
    let Some(fixture) = Fixture::new("rc") else { return };
    let [n1, n2] = [Node::start(&fixture, 1), Node::start(&fixture, 2)];
    n1.sync_dual_stack(5, &[]);
    n2.sync_dual_stack(5, &[]);
    n1.apply_change(6, Change::Announced(Announced { addresses: vec!["192.0.2.100".into()] }));
    let [a, b] = [Pod::attach(&n1, "a"), Pod::attach(&n2, "b")];
    let (before, pod) = (fixture.shell(1, DUMP_NETWORK), host_device(&a.uid));
    assert!(before.contains("timeout_established:86400"), "{before}");
    for change in [
        "ip route del 10.42.1.1",
        "ip route flush dev xebec-vx; ip route del unreachable 10.42.1.0/24",
        "ip -6 route del fd00:42:0:1::a2a:101",
        "ip neighbour flush nud permanent; ip neighbour del proxy 192.0.2.100 dev cable",
        "bridge fdb del 0e:78:0a:2a:02:00 dev xebec-vx",
        "ip address flush dev xebec-vx",
        "ip address del 169.254.1.53/32 dev lo",
        "ip link set xebec-vx down mtu 1300",
        "ip link del xebec-vx",
        &format!("ip link set {pod} down group 0 mtu 1300 address 02:00:00:00:00:01"),
        &format!("ip link del {pod}"),
        "echo 0 > /proc/sys/net/ipv4/conf/cable/forwarding",
        "cd /proc/sys/net; echo 0 > ipv4/ip_forward; echo 0 > ipv6/conf/all/forwarding",
        &format!(
            "cd /proc/sys/net; echo 1 > ipv4/conf/{pod}/rp_filter; echo 60 > netfilter/nf_conntrack_tcp_timeout_close_wait"
        ),
    ] {
        println!("{change}");
        let warned = n1.warnings().len();
        fixture.shell(1, change);
        eventually(|| n1.warnings().len() > warned);
        eventually(|| fixture.shell(1, DUMP_NETWORK) == before);
    }
    for address in [a.endpoint(), a.endpoint_v6()] {
        assert_eq!(b.request(&address).unwrap().server, "a");
    }
    assert_eq!(n2.warnings(), [""; 0], "nothing was changed on the other node");
}

#[test]
fn pod_network_survives_a_node_address_flap() {
    let Some(fixture) = Fixture::new("rd") else { return };
    let Scenario { n1, client, _n2, .. } = Scenario::start(&fixture);
    let (local, routes) = (Pod::attach(&n1, "near"), fixture.shell(1, "ip route"));
    let flap = || {
        fixture.shell(1, "ip address del 192.0.2.1/24 dev cable; sleep 0.2; ip address add 192.0.2.1/24 dev cable");
        until(|| fixture.shell(1, "ip route") == routes);
    };
    check_during(|| assert_eq!(client.request(&local.endpoint()).unwrap().server, "near"), flap);
    assert_eq!(client.request(CLUSTER_IP).unwrap().server, "web");
    assert_eq!(n1.request(&local.endpoint()).unwrap().client, "192.0.2.1");
    n1.expect_warning("route to pod 10.42.1.1");

    fixture.shell(1, "ip address del 192.0.2.1/24 dev cable; ip address add 192.0.2.77/24 dev cable");
    eventually(|| !n1.ready());
    n1.expect_warning("the node's address 192.0.2.1 is no longer on any device");
    assert_eq!(n1.get("127.0.0.1:10256/healthz"), "HTTP/1.1 503 Service Unavailable");
    fixture.shell(1, "ip address add 192.0.2.1/24 dev cable");
    until(|| n1.ready());
}

#[test]
fn node_works_behind_nat() {
    let Some(fixture) = Fixture::new("re") else { return };
    fixture.shell(1, "ip address del 192.0.2.1/24 dev cable; ip address add 192.0.2.77/24 dev cable");
    fixture.shell(2, "ip route add 192.0.2.1 via 192.0.2.77");
    // Stateless NAT, like a cloud gateway that translates packets before the node sees them.
    fixture.load_rules(
        1,
        "table ip cloud {
            chain in { type filter hook prerouting priority -500; ip daddr 192.0.2.1 ip daddr set 192.0.2.77; }
            chain out { type filter hook postrouting priority 500; oifname cable ip saddr set 192.0.2.1; }
        }",
    );
    let Scenario { n1, client, isolated, _n2 } = Scenario::start(&fixture);
    assert_network_works(&client, &isolated);
    assert_eq!(n1.request(CLUSTER_IP).unwrap().server, "web");
    assert_eq!(n1.request(&client.endpoint()).unwrap().server, "client");
}

#[test]
fn node_that_cannot_restore_rules_is_not_ready_but_enforces_policies() {
    let Some(fixture) = Fixture::new("rf") else { return };
    let Scenario { n1, client, isolated, _n2 } = Scenario::start(&fixture);
    let rules = "flush ruleset; add table ip xebec-policy { flags owner; }; add table inet own { flags owner; }";
    let mut owner = fixture.load_owned_rules(1, rules);
    eventually(|| !n1.ready());
    n1.expect_warning("NetworkRepairFailed: the node is not ready");
    assert_eq!(n1.get("127.0.0.1:10256/healthz"), "HTTP/1.1 503 Service Unavailable");
    assert_network_works(&client, &isolated);
    owner.kill().unwrap();
    owner.wait().unwrap();
    until(|| n1.ready() && has_table(&fixture, "xebec"));
}

#[test]
fn agent_without_masters_keeps_the_rules_or_isolates_its_pods() {
    let Some(fixture) = Fixture::new("rg") else { return };
    let Scenario { n1, client, isolated, _n2 } = Scenario::start(&fixture);
    let stop = |node: Node| {
        drop(node);
        until(|| !has_table(&fixture, "xebec-standby"));
    };
    stop(n1);
    let n1 = Node::start(&fixture, 1);
    n1.adopt(&[&client, &isolated]);
    eventually(|| has_table(&fixture, "xebec-standby"));
    fixture.shell(1, "nft flush ruleset; ip route flush 10.42.1.1");
    n1.expect_warning("nftables rules");
    n1.expect_warning("route to pod 10.42.1.1");
    stop(n1);
    assert_network_works(&client, &isolated);

    fixture.shell(1, "nft flush ruleset");
    let n1 = Node::start(&fixture, 1);
    client.request(&isolated.endpoint()).expect_err("the pod is isolated while its policy is unknown");
    n1.sync(8, &[]);
    assert_eq!(client.request(&isolated.endpoint()).unwrap().server, "closed", "the masters no longer have the policy");
}

/// An event for the last of these changes shows that the agent has run a full comparison since the earlier ones.
#[test]
fn unrelated_changes_trigger_no_repair() {
    for fixture in [Fixture::new("rh"), Fixture::ipv6_only("ri")].into_iter().flatten() {
        let n1 = Node::start(&fixture, 1);
        n1.sync(5, &[]);
        let [a, b] = [Pod::attach(&n1, "a"), Pod::attach(&n1, "b")];
        n1.detach(&b);
        let n1 = n1.restart();
        n1.adopt(&[&a]);
        n1.sync(6, &[]);
        let handles = || fixture.shell(1, "nft --handle list table ip xebec | head -n 1");
        let before = handles();
        fixture.shell(1, "nft add table inet other; ip link add one type veth peer name two; ip link del one");
        fixture.shell(1, "echo 60 > /proc/sys/net/netfilter/nf_conntrack_tcp_timeout_close_wait");
        n1.expect_warning("close_wait");
        fixture.shell(1, "ip address del 169.254.1.53/32 dev lo");
        n1.expect_warning("name server");
        let repaired: Vec<String> = n1.warnings().iter().map(|text| text.rsplit(": ").next().unwrap().into()).collect();
        let expect =
            ["sysctl net.netfilter.nf_conntrack_tcp_timeout_close_wait", "address 169.254.1.53 of the name server"];
        assert_eq!(repaired, expect);
        assert_eq!(handles(), before, "the table was not replaced");
    }
}
