//! Tests which destinations a namespace can direct the proxy to. Only the decisions are tested; no connections are
//! made.

use super::annotations::{annotations, rules_to};
use super::*;
use crate::table::testing::{host_record, in_namespace, security};

/// Returns a Service at 10.43.0.N that selects a pod at 10.42.0.N.
fn service_with_pod(namespace: &str, name: &str, number: u8) -> Vec<Value> {
    let mut objects = service(name, None, &[([10, 42, 0, number], 80).into()]);
    objects[0]["spec"]["clusterIP"] = json!(format!("10.43.0.{number}"));
    objects[1]["metadata"]["labels"]["endpointslice.kubernetes.io/managed-by"] =
        json!("endpointslice-controller.k8s.io");
    objects.into_iter().map(|object| in_namespace(object, namespace)).collect()
}

/// Returns a state with an Ingress in `shop` that routes to Service `out`, plus Services `shop/own` (N = 1) and
/// `other/admin` (N = 2).
fn cluster(mode: &str, pairs: &[(&str, &str)], service_objects: Vec<Value>) -> IngressState {
    let settings = vec![security("ingress-backends", mode), host_record(&json!({}), "10.42.0.0/16,10.43.0.0/16")];
    let web = vec![ingress("web", "", &annotations(pairs), rules_to("a.example", &["/"], "out"))];
    fixture(
        &[settings, web, service_objects, service_with_pod("shop", "own", 1), service_with_pod("other", "admin", 2)]
            .concat(),
    )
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
fn external_name_cannot_point_into_another_namespace() {
    for host in ["admin.other.svc.cluster.local", "Admin.other.svc", "admin.other", "10.43.0.2"] {
        for (mode, is_served, effect) in [("enforce", false, "refused"), ("warn", true, "ingress-backends=enforce")] {
            let table = cluster(mode, &[], external(host)).table();
            assert_eq!(resolved(&table).backend.unwrap().has_targets(), is_served, "{host} {mode}");
            assert!(matches!(&messages(&table)[..], [message] if message.contains(effect)), "{:?}", messages(&table));
        }
    }
    for host in ["own.shop.svc.cluster.local", "api.example"] {
        assert_eq!(messages(&cluster("enforce", &[], external(host)).table()), [""; 0]);
    }
}

#[test]
fn resolved_addresses_are_checked() {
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
fn service_can_grant_and_revoke_auth_url_access_for_other_namespaces() {
    let mut state =
        cluster("enforce", &[("auth-url", "http://admin.other.svc:4180/auth")], service_with_pod("shop", "out", 3));
    let mut admin = service_with_pod("other", "admin", 2).remove(0);
    for (allowed, expected) in [("", false), ("till, shop", true), ("till", false)] {
        admin["metadata"]["annotations"] = json!({"xebec.dev/allow-ingresses-from": allowed});
        set(&mut state, &admin);
        assert!(state.has_changed());
        let table = state.table();
        let is_accepted = !table.forbids_auth_url(&resolved(&table).route);
        assert_eq!([is_accepted, may_reach(&table, "10.43.0.2"), table.problems().is_empty()], [expected; 3]);
    }
}

#[test]
fn unmanaged_endpoints_reach_neither_other_namespaces_nor_metadata() {
    let addresses = [[10, 42, 0, 1], [10, 42, 0, 2], [100, 100, 100, 200], [192, 0, 2, 1]];
    let endpoints = addresses.map(|address: [u8; 4]| SocketAddr::from((address, 80)));
    let backend_in_mode =
        |mode| resolved(&cluster(mode, &[], service("out", None, &endpoints)).table()).backend.unwrap();
    assert_eq!(backend_in_mode("enforce").endpoints, [endpoints[0], endpoints[3]]);
    assert_eq!(backend_in_mode("warn").endpoints, [endpoints[0], endpoints[1], endpoints[3]]);
}
