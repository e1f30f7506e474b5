//! What other programs remove from a node's network comes back, with an event.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use xebec_node_plan::nft::standby::{from_standby, standby_name};
use xebec_node_plan::routes::host_device;
use xebec_proto::v1::network_change::Change;
use xebec_proto::v1::{Announced, NetworkPolicy, PolicyName, PolicyPod};

use crate::CLUSTER_IP;
use crate::world::{Node, Pod, World, eventually, nobody_answers, service, until};

/// Everything but rules, without what the kernel changes by itself: indexes of devices, counters and link-local addresses.
const LINKS: &str = r"{
    ip -4 route; ip -6 route; ip neighbour show nud permanent; ip neighbour show proxy
    bridge fdb show | grep dst || true
    ip -brief address | sed -E 's/@\S+//; s/fe80\S+//; s/ +/ /g'
    ip -oneline link | grep -E ' (xv|xebec)' | sed -E 's/^[0-9]+: //; s/@\S+//; s/link-netns.*//'
    cd /proc/sys/net; grep -H . ipv4/ip_forward ipv6/conf/all/forwarding ipv4/conf/x*/rp_filter ipv4/conf/x*/forwarding \
        ipv6/conf/x*/accept_ra netfilter/nf_conntrack_tcp_timeout_close_wait netfilter/nf_conntrack_tcp_timeout_established
} 2>/dev/null | grep -v ^fe80 | sort";
const RULES: &str = "nft list table ip xebec && nft list table ip xebec-policy || true";

/// A node with a client, a Service that leads to the other node, and a pod that accepts no connections.
struct Shop {
    n1: Node,
    _n2: Node,
    client: Pod,
    closed: Pod,
}

impl Shop {
    fn open(world: &Arc<World>) -> Shop {
        let [n1, n2] = [Node::start(world, 1), Node::start(world, 2)];
        n1.sync(5, &[]);
        n2.sync(5, &[]);
        let [client, closed, web] = [Pod::attach(&n1, "client"), Pod::attach(&n1, "closed"), Pod::attach(&n2, "web")];
        n1.change(6, service("web", CLUSTER_IP, &[&web.endpoint()]));
        n1.tell(7, deny_all(&closed));
        Shop { n1, _n2: n2, client, closed }
    }
}

fn deny_all(pod: &Pod) -> Change {
    let name = Some(PolicyName { namespace: "default".into(), name: "deny".into() });
    let pods = vec![PolicyPod { uid: pod.uid.clone(), ports: Vec::new() }];
    Change::Policy(NetworkPolicy { name, pods, ingress: true, ..Default::default() })
}

fn works(client: &Pod, closed: &Pod) {
    assert_eq!(client.ask(CLUSTER_IP).unwrap().answerer, "web");
    nobody_answers(client, &closed.endpoint());
}

fn has_table(world: &World, table: &str) -> bool {
    world.shell(1, "nft list tables").contains(&format!("table ip {table}\n"))
}

/// Runs `check` again and again, for as long as `disturb` runs.
fn throughout(check: impl Fn() + Sync, disturb: impl FnOnce() + Send) {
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
fn flushing_the_ruleset_fails_no_request_and_opens_no_policy() {
    let Some(world) = World::new("ra") else { return };
    let shop = Shop::open(&world);
    let flush = || {
        world.shell(1, "nft flush ruleset");
        until(|| has_table(&world, "xebec") && has_table(&world, "xebec-policy"));
    };
    let Shop { n1, client, closed, .. } = &shop;
    throughout(|| works(client, closed), || (0..5).for_each(|_| flush()));
    n1.expect_warning("NetworkRepaired: restored what another program had removed or changed: nftables rules");
    assert!(n1.ready());
}

#[test]
fn the_standby_tables_follow_every_change_and_come_back_when_their_owner_dies() {
    let Some(world) = World::new("rj") else { return };
    let n1 = Node::start(&world, 1);
    n1.sync_both(5, &[]);
    let handle = || world.shell(1, "nft --handle list table ip xebec-standby | head -n 1");
    let before = handle();
    let a = Pod::attach(&n1, "a");
    n1.change(6, service("web", CLUSTER_IP, &[&a.endpoint()]));
    let many: Vec<String> = (1..100).map(|n| format!("10.42.2.{n}:8080")).collect();
    n1.change_endpoints(7, "web", &many.iter().map(String::as_str).collect::<Vec<_>>(), &[&a.endpoint()]);
    n1.tell(8, deny_all(&a));
    let are_equal = || {
        ["ip xebec", "ip xebec-policy", "ip6 xebec", "ip6 xebec-policy"].iter().all(|table| {
            let list = |table: &str| world.shell(1, &format!("nft --numeric-priority list table {table} || true"));
            let listings = [list(table), from_standby(&list(&standby_name(table)))];
            let [ordinary, copy] = listings.map(|text| text.lines().map(str::to_owned).collect::<BTreeSet<_>>());
            ordinary == copy
        })
    };
    assert!(are_equal());
    assert_eq!(handle(), before, "no change has failed and made the agent start over");

    // The only process in the node's namespace that is called so.
    let owner = r#"for p in $(ip netns pids $(ip netns identify)); do grep -qs interactive$ /proc/$p/cmdline -z && echo $p; done; true"#;
    let first = world.shell(1, owner);
    world.shell(1, &format!("kill -9 {}", first.trim().parse::<u32>().unwrap()));
    eventually(|| world.shell(1, owner) != first && are_equal());
}

#[test]
fn changed_rules_are_restored() {
    let Some(world) = World::new("rb") else { return };
    let shop = Shop::open(&world);
    // More than the agent writes while it listens to notifications.
    let many: Vec<_> = (0..1000)
        .map(|n| service(&format!("s{n}"), &format!("10.43.{}.{}:80", 1 + n / 250, n % 250), &["10.42.2.1:8080"]))
        .collect();
    let sorted = || {
        let mut lines: Vec<String> = world.shell(1, RULES).lines().map(str::to_owned).collect();
        lines.sort();
        lines
    };
    for services in [&[][..], &many] {
        if !services.is_empty() {
            shop.n1.sync(8, services);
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
            world.load_rules(1, change);
            eventually(|| sorted() == before);
        }
    }
    shop.n1.expect_warning("nftables rules (changed by nft)");
}

#[test]
fn devices_addresses_routes_neighbours_and_sysctls_are_restored() {
    let Some(world) = World::new("rc") else { return };
    let [n1, n2] = [Node::start(&world, 1), Node::start(&world, 2)];
    n1.sync_both(5, &[]);
    n2.sync_both(5, &[]);
    n1.tell(6, Change::Announced(Announced { addresses: vec!["192.0.2.100".into()] }));
    let [a, b] = [Pod::attach(&n1, "a"), Pod::attach(&n2, "b")];
    let (before, pod) = (world.shell(1, LINKS), host_device(&a.uid));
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
        "cd /proc/sys/net; echo 0 > ipv4/ip_forward; echo 0 > ipv6/conf/all/forwarding",
        &format!(
            "cd /proc/sys/net; echo 1 > ipv4/conf/{pod}/rp_filter; echo 60 > netfilter/nf_conntrack_tcp_timeout_close_wait"
        ),
    ] {
        println!("{change}");
        let warned = n1.warnings().len();
        world.shell(1, change);
        eventually(|| n1.warnings().len() > warned);
        eventually(|| world.shell(1, LINKS) == before);
    }
    for address in [a.endpoint(), a.endpoint_v6()] {
        assert_eq!(b.ask(&address).unwrap().answerer, "a");
    }
    assert_eq!(n2.warnings(), [""; 0], "nothing was changed there");
}

#[test]
fn pods_keep_their_network_when_the_nodes_address_goes_and_comes() {
    let Some(world) = World::new("rd") else { return };
    let Shop { n1, client, _n2, .. } = Shop::open(&world);
    let (near, routes) = (Pod::attach(&n1, "near"), world.shell(1, "ip route"));
    let flap = || {
        world.shell(1, "ip address del 192.0.2.1/24 dev cable; sleep 0.2; ip address add 192.0.2.1/24 dev cable");
        until(|| world.shell(1, "ip route") == routes);
    };
    throughout(|| assert_eq!(client.ask(&near.endpoint()).unwrap().answerer, "near"), flap);
    assert_eq!(client.ask(CLUSTER_IP).unwrap().answerer, "web");
    assert_eq!(n1.ask(&near.endpoint()).unwrap().client, "192.0.2.1");
    n1.expect_warning("route to pod 10.42.1.1");

    world.shell(1, "ip address del 192.0.2.1/24 dev cable; ip address add 192.0.2.77/24 dev cable");
    eventually(|| !n1.ready());
    n1.expect_warning("the node's address 192.0.2.1 is on no device any more");
    assert_eq!(n1.get("127.0.0.1:10256/healthz"), "HTTP/1.1 503 Service Unavailable");
    world.shell(1, "ip address add 192.0.2.1/24 dev cable");
    until(|| n1.ready());
}

#[test]
fn a_node_works_behind_nat() {
    let Some(world) = World::new("re") else { return };
    world.shell(1, "ip address del 192.0.2.1/24 dev cable; ip address add 192.0.2.77/24 dev cable");
    world.shell(2, "ip route add 192.0.2.1 via 192.0.2.77");
    // Stateless, as a cloud's gateway translates before the node sees a packet.
    world.load_rules(
        1,
        "table ip gateway {
            chain in { type filter hook prerouting priority -500; ip daddr 192.0.2.1 ip daddr set 192.0.2.77; }
            chain out { type filter hook postrouting priority 500; oifname cable ip saddr set 192.0.2.1; }
        }",
    );
    let Shop { n1, client, closed, _n2 } = Shop::open(&world);
    works(&client, &closed);
    assert_eq!(n1.ask(CLUSTER_IP).unwrap().answerer, "web");
    assert_eq!(n1.ask(&client.endpoint()).unwrap().answerer, "client");
}

#[test]
fn a_node_that_cannot_restore_its_rules_is_not_ready_and_keeps_its_policies() {
    let Some(world) = World::new("rf") else { return };
    let Shop { n1, client, closed, _n2 } = Shop::open(&world);
    let rules = "flush ruleset; add table ip xebec-policy { flags owner; }; add table inet own { flags owner; }";
    let mut owner = world.keep_rules(1, rules);
    eventually(|| !n1.ready());
    n1.expect_warning("NetworkRepairFailed: the node is not ready");
    assert_eq!(n1.get("127.0.0.1:10256/healthz"), "HTTP/1.1 503 Service Unavailable");
    works(&client, &closed);
    owner.kill().unwrap();
    owner.wait().unwrap();
    until(|| n1.ready() && has_table(&world, "xebec"));
}

#[test]
fn an_agent_without_masters_keeps_the_rules_or_isolates_its_pods() {
    let Some(world) = World::new("rg") else { return };
    let Shop { n1, client, closed, _n2 } = Shop::open(&world);
    let stop = |node: Node| {
        drop(node);
        until(|| !has_table(&world, "xebec-standby"));
    };
    stop(n1);
    let n1 = Node::start(&world, 1);
    n1.adopt(&[&client, &closed]);
    eventually(|| has_table(&world, "xebec-standby"));
    world.shell(1, "nft flush ruleset; ip route flush 10.42.1.1");
    n1.expect_warning("nftables rules");
    n1.expect_warning("route to pod 10.42.1.1");
    stop(n1);
    works(&client, &closed);

    world.shell(1, "nft flush ruleset");
    let n1 = Node::start(&world, 1);
    client.ask(&closed.endpoint()).expect_err("its policy is not known");
    n1.sync(8, &[]);
    assert_eq!(client.ask(&closed.endpoint()).unwrap().answerer, "closed", "the masters have no policy any more");
}

/// An event about the last of these changes shows that the agent has compared everything since the others.
#[test]
fn changes_that_are_not_the_agents_concern_cause_no_repair() {
    for world in [World::new("rh"), World::of_ipv6("ri")].into_iter().flatten() {
        let n1 = Node::start(&world, 1);
        n1.sync(5, &[]);
        let [a, b] = [Pod::attach(&n1, "a"), Pod::attach(&n1, "b")];
        n1.detach(&b);
        let n1 = n1.restart();
        n1.adopt(&[&a]);
        n1.sync(6, &[]);
        let handles = || world.shell(1, "nft --handle list table ip xebec | head -n 1");
        let before = handles();
        world.shell(1, "nft add table inet other; ip link add one type veth peer name two; ip link del one");
        world.shell(1, "echo 60 > /proc/sys/net/netfilter/nf_conntrack_tcp_timeout_close_wait");
        n1.expect_warning("close_wait");
        world.shell(1, "ip address del 169.254.1.53/32 dev lo");
        n1.expect_warning("name server");
        let things: Vec<String> = n1.warnings().iter().map(|text| text.rsplit(": ").next().unwrap().into()).collect();
        let expect =
            ["sysctl net.netfilter.nf_conntrack_tcp_timeout_close_wait", "address 169.254.1.53 of the name server"];
        assert_eq!(things, expect);
        assert_eq!(handles(), before, "the table was not replaced");
    }
}
