//! Where a namespace may send the proxy. These are decisions only: nothing is connected to.

use super::annotations::{annotations, to};
use super::*;
use crate::table::testing::{host_record, moved, security};

/// A Service of a namespace at 10.43.0.N, which selects a pod at 10.42.0.N.
fn selecting(namespace: &str, name: &str, number: u8) -> Vec<Value> {
    let mut objects = service(name, None, &[([10, 42, 0, number], 80).into()]);
    objects[0]["spec"]["clusterIP"] = json!(format!("10.43.0.{number}"));
    objects[1]["metadata"]["labels"]["endpointslice.kubernetes.io/managed-by"] =
        json!("endpointslice-controller.k8s.io");
    objects.into_iter().map(|object| moved(object, namespace)).collect()
}

/// An Ingress of `shop` that leads to Service `out`, beside `shop/own` (1) and `other/admin` (2).
fn cluster(mode: &str, pairs: &[(&str, &str)], out: Vec<Value>) -> World {
    let settings = vec![security("ingress-backends", mode), host_record(&json!({}), "10.42.0.0/16,10.43.0.0/16")];
    let web = vec![ingress("web", "", &annotations(pairs), to("a.example", &["/"], "out"))];
    world(&[settings, web, out, selecting("shop", "own", 1), selecting("other", "admin", 2)].concat())
}

fn external(host: &str) -> Vec<Value> {
    let mut objects = service("out", None, &[]);
    objects[0]["spec"] = json!({"type": "ExternalName", "externalName": host});
    objects
}

fn resolved(table: &Table) -> ResolvedRoute {
    find(table, EntryPoint::Http, &get("a.example/")).unwrap()
}

fn may_reach(table: &Table, address: &str) -> bool {
    table.may_reach(&resolved(table).route, address.parse().unwrap())
}

#[test]
fn an_external_name_does_not_lead_into_another_namespace() {
    for host in ["admin.other.svc.cluster.local", "Admin.other.svc", "admin.other", "10.43.0.2"] {
        for (mode, is_served, effect) in [("enforce", false, "refused"), ("warn", true, "ingress-backends=enforce")] {
            let table = cluster(mode, &[], external(host)).table();
            assert_eq!(resolved(&table).backend.unwrap().is_there(), is_served, "{host} {mode}");
            assert!(matches!(&messages(&table)[..], [one] if one.contains(effect)), "{:?}", messages(&table));
        }
    }
    for host in ["own.shop.svc.cluster.local", "api.example"] {
        assert_eq!(messages(&cluster("enforce", &[], external(host)).table()), [""; 0]);
    }
}

#[test]
fn whatever_a_name_resolves_to_is_checked() {
    let [enforced, warned] = ["enforce", "warn"].map(|mode| cluster(mode, &[], external("api.example")).table());
    for address in ["10.43.0.1", "10.42.0.1", "192.0.2.1"] {
        assert!(may_reach(&enforced, address), "{address}");
    }
    for address in ["10.43.0.2", "10.42.0.2", "10.42.7.7", "::ffff:10.43.0.2", "127.0.0.1"] {
        assert!(!may_reach(&enforced, address) && may_reach(&warned, address), "{address}");
    }
    for address in ["169.254.169.254", "100.100.100.200", "fd00:ec2::254", "64:ff9b::a9fe:a9fe"] {
        assert!(!may_reach(&warned, address), "{address}");
    }
}

#[test]
fn a_service_can_allow_the_logins_of_other_namespaces_and_take_that_back() {
    let mut world =
        cluster("enforce", &[("auth-url", "http://admin.other.svc:4180/auth")], selecting("shop", "out", 3));
    let mut admin = selecting("other", "admin", 2).remove(0);
    for (allowed, expected) in [("", false), ("till, shop", true), ("till", false)] {
        admin["metadata"]["annotations"] = json!({"xebec.dev/allow-ingresses-from": allowed});
        set(&mut world, &admin);
        assert!(world.has_changed());
        let table = world.table();
        let is_accepted = !table.refuses_auth_url(&resolved(&table).route);
        assert_eq!([is_accepted, may_reach(&table, "10.43.0.2"), table.problems().is_empty()], [expected; 3]);
    }
}

#[test]
fn hand_written_endpoints_reach_neither_other_namespaces_nor_metadata() {
    let addresses = [[10, 42, 0, 1], [10, 42, 0, 2], [100, 100, 100, 200], [192, 0, 2, 1]];
    let endpoints = addresses.map(|address: [u8; 4]| SocketAddr::from((address, 80)));
    let left = |mode| resolved(&cluster(mode, &[], service("out", None, &endpoints)).table()).backend.unwrap();
    assert_eq!(left("enforce").endpoints, [endpoints[0], endpoints[3]]);
    assert_eq!(left("warn").endpoints, [endpoints[0], endpoints[1], endpoints[3]]);
}
