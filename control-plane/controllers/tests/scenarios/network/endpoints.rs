//! Endpoints: those that the controller writes for Services, and user-managed ones.

use serde_json::Value;

use super::*;
use crate::support::crash::assert_crash_consistent;

const CHANGED_ANNOTATION: &str = "endpoints.kubernetes.io/last-change-trigger-time";

fn web() -> ObjectRef {
    ObjectRef::new(Resource::SERVICES, "default", "web")
}

fn endpoints() -> ObjectRef {
    web().sibling(Resource::ENDPOINTS, "web")
}

/// Returns a Service whose endpoints are managed by the user.
fn without_selector() -> Value {
    with(service("web", "web"), json!({"spec": {"selector": null}}))
}

fn manual_endpoints(name: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Endpoints", "metadata": {"name": name, "namespace": "default", "labels": {"team": "tills"}},
        "subsets": [{
            "addresses": [{"ip": "192.0.2.7", "hostname": "till"}], "notReadyAddresses": [{"ip": "192.0.2.8"}],
            "ports": [{"port": 8080, "protocol": "TCP"}],
        }],
    })
}

#[test]
fn ready_and_unready_pods_are_listed_separately_and_terminating_pods_omitted() {
    let unready = json!({"spec": {"nodeName": "n1"}, "status": {"phase": "Running", "podIP": "10.42.0.2"}});
    let terminating = with(running("n1", "10.42.0.3"), json!({"metadata": {"deletionTimestamp": START}}));
    let named = with(running("n1", "10.42.0.1"), json!({"spec": {"hostname": "first", "subdomain": "web"}}));
    let cluster = Cluster::of([
        with(service("web", "web"), json!({"metadata": {"labels": {"team": "tills"}}})),
        pod("ready", "web", named),
        pod("unready", "web", unready),
        pod("leaving", "web", terminating),
        pod("other", "db", running("n1", "10.42.0.5")),
    ]);
    check(
        &cluster,
        Controller::Endpoints,
        &web(),
        expect![[r#"
        create endpoints/default/web {"metadata":{"annotations":{"endpoints.kubernetes.io/last-change-trigger-time":"2030-01-01T00:00:00Z"},"labels":{"endpoints.kubernetes.io/managed-by":"endpoint-controller","team":"tills"}},"subsets":[{"addresses":[{"hostname":"first","ip":"10.42.0.1","nodeName":"n1","targetRef":{"kind":"Pod","name":"ready","namespace":"default","uid":"uid-2"}}],"notReadyAddresses":[{"ip":"10.42.0.2","nodeName":"n1","targetRef":{"kind":"Pod","name":"unready","namespace":"default","uid":"uid-3"}}],"ports":[{"port":8080,"protocol":"TCP"}]}]}
    "#]],
    );
}

#[test]
fn a_service_without_pods_has_endpoints_without_addresses() {
    let mut cluster = Cluster::of([with(service("web", "web"), json!({"spec": {"clusterIP": "None"}}))]);
    check(
        &cluster,
        Controller::Endpoints,
        &web(),
        expect![[r#"
        create endpoints/default/web {"metadata":{"annotations":{"endpoints.kubernetes.io/last-change-trigger-time":"2030-01-01T00:00:00Z"},"labels":{"endpoints.kubernetes.io/managed-by":"endpoint-controller","service.kubernetes.io/headless":""}}}
    "#]],
    );
    cluster.settle();
    check(
        &cluster,
        Controller::Endpoints,
        &web(),
        expect![[r#"
        nothing
    "#]],
    );
}

#[test]
fn large_endpoints_are_truncated_to_1000_addresses_and_rate_limited() {
    let mut cluster = Cluster::of([service("web", "web")]);
    for n in 0..1200 {
        let address = format!("10.42.{}.{}", n / 200, n % 200);
        let ready = if n < 600 { json!({}) } else { json!({"status": {"conditions": null}}) };
        cluster.create(pod(&format!("p{n:04}"), "web", with(running("n1", &address), ready))).unwrap();
    }
    cluster.settle();
    let written = cluster.get(&endpoints()).unwrap().clone();
    let count = |written: &Value, field: &str| written["subsets"][0][field].as_array().unwrap().len();
    assert_eq!((count(&written, "addresses"), count(&written, "notReadyAddresses")), (600, 400));
    assert_eq!(written["metadata"]["annotations"]["endpoints.kubernetes.io/over-capacity"], "truncated");

    cluster.remove(&ObjectRef::new(Resource::PODS, "default", "p0007"));
    check(
        &cluster,
        Controller::Endpoints,
        &web(),
        expect![[r#"
        again in 1s
    "#]],
    );
    cluster.settle();
    cluster.advance_time(1, |_| {});
    let later = cluster.get(&endpoints()).unwrap();
    assert_eq!((count(later, "addresses"), count(later, "notReadyAddresses")), (599, 401));
    assert_ne!(
        later["metadata"]["annotations"][CHANGED_ANNOTATION],
        written["metadata"]["annotations"][CHANGED_ANNOTATION]
    );
}

#[test]
fn manual_endpoints_are_mirrored_until_the_service_has_a_selector() {
    let mut cluster = Cluster::of([without_selector(), manual_endpoints("web")]);
    cluster.settle();
    let slices = cluster.all(Resource::ENDPOINT_SLICES);
    let [slice] = slices.as_slice() else { panic!("one slice: {slices:?}") };
    let labels = json!({
        "endpointslice.kubernetes.io/managed-by": "endpointslicemirroring-controller.k8s.io",
        "kubernetes.io/service-name": "web", "team": "tills",
    });
    assert_eq!(slice["metadata"]["labels"], labels);
    assert_eq!(slice["ports"], json!([{"name": "", "port": 8080, "protocol": "TCP"}]));
    let ready = json!({"addresses": ["192.0.2.7"], "conditions": {"ready": true}, "hostname": "till"});
    assert_eq!(slice["endpoints"], json!([ready, {"addresses": ["192.0.2.8"], "conditions": {"ready": false}}]));

    cluster.edit(
        &endpoints(),
        json!({"subsets": [{"addresses": [{"ip": "192.0.2.9"}], "ports": [{"port": 8080, "protocol": "TCP"}]}]}),
    );
    cluster.settle();
    let slices = cluster.all(Resource::ENDPOINT_SLICES);
    assert_eq!(slices.len(), 1);
    assert_eq!(slices[0]["endpoints"], json!([{"addresses": ["192.0.2.9"], "conditions": {"ready": true}}]));

    cluster.edit(&web(), json!({"spec": {"selector": {"app": "web"}}}));
    cluster.settle();
    let slices = cluster.all(Resource::ENDPOINT_SLICES);
    assert_eq!(slices.len(), 1, "only the Service's own empty slice remains");
    assert_eq!(slices[0]["endpoints"], json!([]));
    assert!(cluster.get(&endpoints()).unwrap()["subsets"].is_null(), "the controller now manages the Endpoints too");
}

#[test]
fn only_managed_or_mirrored_endpoints_are_deleted_with_their_service() {
    let skipped = json!({"metadata": {"labels": {"endpointslice.kubernetes.io/skip-mirror": "true"}}});
    let elected = json!({"metadata": {"annotations": {"control-plane.alpha.kubernetes.io/leader": "{}"}}});
    for (service, manual, remaining) in [
        (service("web", "web"), None, 0),
        (without_selector(), Some(manual_endpoints("web")), 0),
        (without_selector(), Some(manual_endpoints("lock")), 1),
        (without_selector(), Some(with(manual_endpoints("web"), skipped)), 1),
        (without_selector(), Some(with(manual_endpoints("web"), elected)), 1),
    ] {
        let objects = || std::iter::once(service.clone()).chain(manual.clone()).collect::<Vec<Value>>();
        assert_crash_consistent(&[Resource::ENDPOINTS, Resource::ENDPOINT_SLICES], &objects, &|cluster| {
            cluster.settle();
            assert_eq!(cluster.all(Resource::ENDPOINTS).len(), 1);
            cluster.remove(&web());
            cluster.settle();
            assert_eq!(cluster.all(Resource::ENDPOINTS).len(), remaining, "{:?}", cluster.all(Resource::ENDPOINTS));
            assert_eq!(cluster.all(Resource::ENDPOINT_SLICES).len(), 0);
        });
    }
}
