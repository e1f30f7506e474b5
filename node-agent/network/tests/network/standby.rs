//! Tests that the standby tables keep enforcing policies while the agent restarts. The test holds the lease in place of
//! the DNS standby.

use xebec_node_network::{NetworkScope, StandbyLease};
use xebec_proto::v1::network_change::Change;
use xebec_proto::v1::{NetworkPolicy, PolicyName, PolicyPod};

use crate::CLUSTER_IP;
use crate::fixture::{Fixture, Node, Pod, assert_unreachable, eventually, service};

fn lease(node: &Node) -> StandbyLease {
    StandbyLease::take(node.keys_file().parent().unwrap()).unwrap()
}

fn standby_tables(fixture: &Fixture) -> String {
    fixture.shell(1, "nft list tables | grep -o 'xebec-standby.*' | sort | xargs")
}

#[test]
fn ruleset_flush_during_agent_restart_does_not_bypass_policies() {
    let Some(fixture) = Fixture::new("sa") else { return };
    let n1 = Node::start(&fixture, 1);
    let lease = lease(&n1);
    n1.sync(5, &[]);
    let [client, isolated, web] = ["client", "closed", "web"].map(|name| Pod::attach(&n1, name));
    n1.change(6, service("web", CLUSTER_IP, &[&web.endpoint()]));
    let name = Some(PolicyName { namespace: "default".into(), name: "closed".into() });
    let pods = vec![PolicyPod { uid: isolated.uid.clone(), ports: Vec::new() }];
    n1.apply_change(7, Change::Policy(NetworkPolicy { name, pods, ingress: true, ..Default::default() }));
    let check = || {
        assert_eq!(client.request(CLUSTER_IP).unwrap().server, "web");
        assert_unreachable(&client, &isolated.endpoint());
    };

    drop(n1);
    fixture.shell(1, "nft flush ruleset");
    check();

    // Without a master, the next agent restores the ordinary tables and replaces the copies.
    let n1 = Node::start(&fixture, 1);
    n1.adopt(&[&client, &isolated, &web]);
    n1.expect_warning("nftables rules");
    eventually(|| standby_tables(&fixture) == "xebec-standby2 xebec-standby2-policy\n");
    check();

    let n1 = n1.restart();
    n1.adopt(&[&client, &isolated, &web]);
    n1.sync(8, &[]);
    assert_eq!(
        client.request(&isolated.endpoint()).unwrap().server,
        "closed",
        "no standby table has the deleted policy"
    );

    drop((n1, lease));
    eventually(|| standby_tables(&fixture).trim().is_empty());
}

#[test]
fn agent_that_manages_no_rules_removes_inherited_standby_tables() {
    let Some(fixture) = Fixture::new("sb") else { return };
    let n1 = Node::start(&fixture, 1);
    let _lease = lease(&n1);
    n1.sync(5, &[]);
    drop(n1);
    assert_eq!(standby_tables(&fixture), "xebec-standby xebec-standby-policy\n");
    let _n1 = Node::start_with_scope(&fixture, 1, NetworkScope::Nothing);
    eventually(|| standby_tables(&fixture).trim().is_empty());
}
