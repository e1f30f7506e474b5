//! Tests of the Service and endpoint updates sent to nodes, and of when a terminating pod may stop.

use super::*;

#[test]
fn service_is_sent_when_it_or_its_endpoints_change() {
    let mut scenario = scenario();
    scenario.put(slice(&[("a", true), ("b", false)]), expect![""]);
    scenario.put(
        service(),
        expect![[r#"
            all: network 2 service till 10.43.0.9 sticky 10800 ["80/TCP 10.42.0.2:8080"]
        "#]],
    );
    scenario.put(with(service(), "/metadata/labels", json!({"a": "b"})), expect![""]);
    scenario.put(
        slice(&[("a", true), ("b", true)]),
        expect![[r#"
            all: network 4 endpoints of till http/TCP +10.42.0.3:8080
        "#]],
    );
    scenario.delete(
        Resource::ENDPOINT_SLICES,
        "till-1",
        expect![[r#"
            all: network 5 endpoints of till http/TCP -10.42.0.2:8080 -10.42.0.3:8080
        "#]],
    );
    scenario.delete(
        Resource::SERVICES,
        "till",
        expect![[r#"
            all: network 6 service till removed
        "#]],
    );
    assert!(scenario.projection.network.services_is_empty());
}

#[test]
fn services_handled_by_another_proxy_are_flagged() {
    for label in ["service.kubernetes.io/service-proxy-name", "service.kubernetes.io/headless"] {
        let mut scenario = scenario();
        scenario.put(
            with(service(), "/metadata/labels", json!({label: ""})),
            expect![[r#"
                all: network 1 service till 10.43.0.9 sticky 10800 ["80/TCP "] left to others
            "#]],
        );
    }
}

#[test]
fn endpoint_hostnames_are_sent_only_when_dns_needs_them() {
    let mut scenario = scenario();
    let db = with(with(slice(&[("a", true)]), "/endpoints/0/hostname", json!("db-0")), "/ports", json!([]));
    scenario.put(db.clone(), expect![""]);
    scenario.put(
        with(with(service(), "/spec/clusterIP", json!("None")), "/spec/ports", json!([])),
        expect![[r#"
            all: network 2 service till  sticky 10800 []  "db-0"=10.42.0.2
        "#]],
    );
    let two = with(slice(&[("a", true), ("b", true), ("c", false)]), "/ports", json!([]));
    scenario.put(
        two,
        expect![[r#"
            all: network 3 endpoints of till +""=10.42.0.2 +""=10.42.0.3 -"db-0"=10.42.0.2
        "#]],
    );
    scenario.put(
        service(),
        expect![[r#"
            all: network 4 service till 10.43.0.9 sticky 10800 ["80/TCP "]
        "#]],
    );
    scenario.put(
        db,
        expect![[r#"
            all: network 5 endpoints of till +"db-0"=10.42.0.2
        "#]],
    );
    let external_name = json!({"type": "ExternalName", "externalName": "www.example.com"});
    scenario.put(
        with(service(), "/spec", external_name),
        expect![[r#"
            all: network 6 service till www.example.com sticky 0 []
        "#]],
    );
}

/// Creates a Service with `others` endpoints, then adds one more ready endpoint in a separate slice.
fn add_one_endpoint(others: usize) -> (Vec<Outgoing>, Scenario) {
    let (mut scenario, names) = (scenario(), (0..others).map(|index| format!("p{index}")).collect::<Vec<_>>());
    let ready: Vec<(&str, bool)> = names.iter().map(|name| (name.as_str(), true)).collect();
    scenario.put_at(0, service());
    scenario.put_at(0, slice(&ready));
    let last = with(slice(&[("last", true)]), "/metadata/name", json!("till-2"));
    let last = with(last, "/endpoints/0/addresses", json!(["10.42.9.9"]));
    (scenario.put_at(0, last), scenario)
}

#[test]
fn endpoint_update_size_is_independent_of_service_size() {
    let (sent, scenario) = add_one_endpoint(1000);
    assert_eq!(sent, add_one_endpoint(1).0);
    expect![[r#"
        all: network 3 endpoints of till http/TCP +10.42.9.9:8080
    "#]]
    .assert_eq(&lines(&sent));
    let Some(Message::NetworkChange(whole)) = scenario.projection.without_endpoints_change(&sent[0].message) else {
        panic!("expected a network change for older agents")
    };
    let Some(NetworkItem::Service(service)) = whole.change else { panic!("older agents must get the whole Service") };
    assert_eq!((whole.generation, service.ports[0].endpoints.len()), (3, 1001));
}

#[test]
fn endpoint_in_two_slices_is_removed_with_the_last_slice() {
    let mut scenario = scenario();
    scenario.put_at(0, service());
    scenario.put_at(0, slice(&[("a", true)]));
    scenario.put(with(slice(&[("a", true)]), "/metadata/name", json!("till-2")), expect![""]);
    scenario.delete(Resource::ENDPOINT_SLICES, "till-1", expect![""]);
    scenario.delete(
        Resource::ENDPOINT_SLICES,
        "till-2",
        expect![[r#"
            all: network 5 endpoints of till http/TCP -10.42.0.2:8080
        "#]],
    );
}

fn start_terminating(scenario: &mut Scenario) -> Vec<Outgoing> {
    scenario.put_at(0, pod("a", "n1", "u1"));
    scenario.put_at(0, service());
    scenario.put_at(0, slice(&[("a", true)]));
    scenario.put_at(100, with(pod("a", "n1", "u1"), "/metadata/deletionTimestamp", json!("2026-01-01T00:00:00Z")))
}

#[test]
fn terminating_pod_is_held_until_all_nodes_remove_its_endpoint() {
    let mut scenario = scenario();
    assert_eq!(start_terminating(&mut scenario), []);
    scenario.release(200, 4, expect![""]);
    scenario.put(
        slice(&[("a", false)]),
        expect![[r#"
            all: network 5 endpoints of till http/TCP -10.42.0.2:8080
        "#]],
    );
    scenario.release(300, 4, expect![""]);
    scenario.release(350, 5, expect![""]);
    assert_eq!(scenario.projection.next_deadline(), Some(400), "earlier packets may still be in flight");
    scenario.release(
        400,
        5,
        expect![[r#"
            n1: assigned "a"@4 terminating []
        "#]],
    );
    assert_eq!(scenario.projection.next_deadline(), None);
}

/// Builds a slice in which the endpoints that are not ready are terminating but still serving.
fn terminating_slice(pods: &[(&str, bool)]) -> Value {
    let conditions = json!({"ready": false, "serving": true, "terminating": true});
    let not_ready = (0..pods.len()).filter(|index| !pods[*index].1);
    not_ready
        .fold(slice(pods), |slice, index| with(slice, &format!("/endpoints/{index}/conditions"), conditions.clone()))
}

#[test]
fn terminating_endpoints_get_traffic_when_none_is_ready() {
    let mut scenario = scenario();
    assert_eq!(start_terminating(&mut scenario), []);
    scenario.put(
        terminating_slice(&[("a", false)]),
        expect![[r#"
            all: network 5 endpoints of till http/TCP -10.42.0.2:8080 leaving +10.42.0.2:8080
        "#]],
    );
    scenario.release(200, 5, expect![""]);
    scenario.release(
        250,
        5,
        expect![[r#"
            n1: assigned "a"@4 terminating []
        "#]],
    );
    scenario.put(
        with(service(), "/spec/clusterIP", json!("10.43.0.8")),
        expect![[r#"
            all: network 6 service till 10.43.0.8 sticky 10800 ["80/TCP 10.42.0.2:8080 leaving"]
        "#]],
    );
    scenario.put(
        terminating_slice(&[("a", false), ("b", true)]),
        expect![[r#"
            all: network 7 endpoints of till http/TCP +10.42.0.3:8080 leaving -10.42.0.2:8080
        "#]],
    );
    scenario.put(
        terminating_slice(&[("a", false), ("b", false)]),
        expect![[r#"
            all: network 8 endpoints of till http/TCP -10.42.0.3:8080 leaving +10.42.0.2:8080 +10.42.0.3:8080
        "#]],
    );
    scenario.delete(
        Resource::ENDPOINT_SLICES,
        "till-1",
        expect![[r#"
            all: network 9 endpoints of till http/TCP leaving -10.42.0.2:8080 -10.42.0.3:8080
        "#]],
    );
}

/// With a Local traffic policy, ready endpoints on other nodes are no substitute for a terminating local one.
#[test]
fn local_traffic_policy_always_sends_terminating_endpoints() {
    let mut scenario = scenario();
    scenario.put_at(0, with(service(), "/spec/externalTrafficPolicy", json!("Local")));
    scenario.put_at(0, slice(&[("a", true), ("b", true)]));
    scenario.put(
        terminating_slice(&[("a", false), ("b", true)]),
        expect![[r#"
            all: network 3 endpoints of till http/TCP -10.42.0.2:8080 leaving +10.42.0.2:8080
        "#]],
    );
}

#[test]
fn hold_ends_after_ten_seconds() {
    let mut scenario = scenario();
    start_terminating(&mut scenario);
    assert_eq!(scenario.projection.next_deadline(), Some(10_100));
    scenario.release(10_099, 0, expect![""]);
    scenario.release(
        10_100,
        0,
        expect![[r#"
            n1: assigned "a"@4 terminating []
        "#]],
    );
}

#[test]
fn a_pod_that_is_removed_by_force_is_not_held() {
    let mut scenario = scenario();
    start_terminating(&mut scenario);
    scenario.delete(
        Resource::PODS,
        "a",
        expect![[r#"
            n1: removed a u1
        "#]],
    );
    scenario.release(9_000, 9, expect![""]);
}
