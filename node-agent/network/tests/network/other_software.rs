//! Tests that the agent leaves the traffic, routes and rules of other software alone.

use crate::fixture::{Fixture, Node, Pod, eventually, service, set_node_port};

/// Waits until the agent has compared everything with its desired state, and returns all that it has repaired.
fn repairs_after_a_full_check(fixture: &Fixture, n1: &Node) -> Vec<String> {
    fixture.shell(1, "echo 60 > /proc/sys/net/netfilter/nf_conntrack_tcp_timeout_close_wait");
    n1.expect_warning("close_wait");
    fixture.shell(1, "ip address del 169.254.1.53/32 dev lo");
    n1.expect_warning("name server");
    let warnings = n1.warnings();
    let items = warnings.iter().flat_map(|text| text.rsplit(": ").next().unwrap().split(", "));
    items.filter(|item| !item.contains("close_wait") && !item.contains("name server")).map(str::to_owned).collect()
}

#[test]
fn port_that_another_program_forwards_keeps_the_client_address() {
    let Some(fixture) = Fixture::with_iptables("oa") else { return };
    let [n1, n2] = [1, 2].map(|number| Node::start(&fixture, number));
    let mut external = service("external", "10.43.0.10:80", &["172.17.0.2:8080"]);
    set_node_port(&mut external, 30080);
    n1.sync(5, &[external]);
    fixture.add_container(1, "container");
    fixture.shell(1, "iptables -t nat -A PREROUTING -p tcp --dport 8000 -j DNAT --to-destination 172.17.0.2:8080");
    assert_eq!(n2.request("192.0.2.1:8000").unwrap().client, "192.0.2.2");
    assert_eq!(n2.request("192.0.2.1:30080").unwrap().client, "172.17.0.1", "a Service's clients are masqueraded");
}

#[test]
fn routes_to_a_vpn_pod_on_another_node_are_kept() {
    let Some(fixture) = Fixture::new("ob") else { return };
    let [n1, n2] = [1, 2].map(|number| Node::start(&fixture, number));
    n1.sync_dual_stack(5, &[]);
    n2.sync_dual_stack(5, &[]);
    let [web, vpn] = [Pod::attach(&n1, "web"), Pod::attach(&n2, "vpn")];
    vpn.add_address("198.51.100.5");
    fixture.shell(2, "ip route add 198.51.100.0/24 via 10.42.2.1");
    fixture.shell(
        1,
        "ip route add 198.51.100.0/24 via 10.42.2.0 dev xebec-vx onlink proto static
         ip route add 203.0.113.0/25 via 10.42.2.0 dev xebec-vx onlink
         ip route add 203.0.113.128/25 dev xebec-vx proto static
         ip neighbour add 203.0.113.129 lladdr 0e:78:0a:2a:02:00 dev xebec-vx
         ip route add 2001:db8:7::/64 via fd00:42:0:2::a2a:200 dev xebec-vx onlink proto static",
    );
    let entries = || fixture.shell(1, "ip -4 route; ip -6 route show proto static; ip neighbour show nud permanent");
    let before = entries();
    assert_eq!(repairs_after_a_full_check(&fixture, &n1), [""; 0]);
    assert_eq!(entries(), before);
    assert_eq!(web.request("198.51.100.5:8080").unwrap().server, "vpn");
    let server = web.endpoint();
    let reply = vpn.inside(move || {
        let client = std::net::UdpSocket::bind("198.51.100.5:0")?;
        client.set_read_timeout(Some(std::time::Duration::from_secs(3)))?;
        client.send_to(b"?", server)?;
        client.recv(&mut [0; 64])
    });
    reply.expect("a client of the VPN reaches the pod");

    fixture.shell(1, "ip route add 10.42.9.0/24 via 10.42.9.0 dev xebec-vx onlink proto static");
    eventually(|| entries() == before);
}

#[test]
fn block_lists_cause_neither_notifications_nor_repairs() {
    let Some(fixture) = Fixture::new("oc") else { return };
    let n1 = Node::start(&fixture, 1);
    n1.sync_dual_stack(5, &[]);
    n1.apply_change(6, crate::repairs::deny_all(&Pod::attach(&n1, "a")));
    let handle = || fixture.shell(1, "nft --handle list table ip xebec | head -n 1");
    let before = handle();
    fixture.load_rules(1, "table inet bans { set clients { type ipv4_addr; }; }");
    for n in 7..27 {
        fixture.load_rules(1, &format!("add element inet bans clients {{ 203.0.113.{n} }}"));
        n1.change(n, service(&format!("s{n}"), &format!("10.43.1.{n}:80"), &["10.42.2.1:8080"]));
    }
    assert_eq!(repairs_after_a_full_check(&fixture, &n1), [""; 0]);
    assert_eq!(handle(), before, "the table was not replaced");
    // With a subscriber, the kernel allocates a page for each element that is loaded.
    assert_eq!(fixture.shell(1, "awk '$2 == 12 && $4 != 0' /proc/net/netlink"), "");
}
