//! The EndpointSlices of Services.

use serde_json::Value;

use super::*;

fn web() -> ObjectRef {
    ObjectRef::new(Resource::SERVICES, "default", "web")
}

#[test]
fn a_service_without_pods_has_one_empty_slice() {
    let cluster = Cluster::of([service("web", "web")]);
    check(
        &cluster,
        Controller::EndpointSlice,
        &web(),
        expect![[r#"
        create endpointslices.discovery.k8s.io/default/web-5gx6b {"addressType":"IPv4","endpoints":[],"metadata":{"labels":{"endpointslice.kubernetes.io/managed-by":"endpointslice-controller.k8s.io","kubernetes.io/service-name":"web"}},"ports":[]}
    "#]],
    );
}

/// Returns each slice's address family and addresses.
fn by_family(cluster: &Cluster) -> Vec<(String, Vec<String>)> {
    let slices = cluster.all(Resource::ENDPOINT_SLICES);
    let addresses = |slice: &Value| {
        let endpoints = slice["endpoints"].as_array().unwrap().iter();
        endpoints.map(|endpoint| endpoint["addresses"][0].as_str().unwrap().to_owned()).collect()
    };
    let mut found: Vec<_> =
        slices.iter().map(|slice| (slice["addressType"].as_str().unwrap().to_owned(), addresses(slice))).collect();
    found.sort();
    found
}

#[test]
fn service_gets_slices_for_each_of_its_ip_families() {
    let dual = json!({"status": {"podIPs": [{"ip": "10.42.0.1"}, {"ip": "fd00:42::1"}]}});
    let check = |families: &[&str], pods: &[Value], expect: &[(&str, &[&str])]| {
        let service = with(service("web", "web"), json!({"spec": {"ipFamilies": families}}));
        let mut cluster = Cluster::of(std::iter::once(service).chain(pods.iter().cloned()));
        cluster.settle();
        let texts = |items: &[&str]| items.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>();
        let expect: Vec<_> = expect.iter().map(|(family, items)| ((*family).to_owned(), texts(items))).collect();
        assert_eq!(by_family(&cluster), expect);
    };
    let pod = [pod("a", "web", with(running("n1", "10.42.0.1"), dual))];
    check(&["IPv4"], &pod, &[("IPv4", &["10.42.0.1"])]);
    check(&["IPv6"], &pod, &[("IPv6", &["fd00:42::1"])]);
    check(&["IPv4", "IPv6"], &pod, &[("IPv4", &["10.42.0.1"]), ("IPv6", &["fd00:42::1"])]);
    check(&["IPv6", "IPv4"], &[], &[("IPv4", &[]), ("IPv6", &[])]);
}

#[test]
fn endpoints_report_ready_serving_and_terminating_conditions() {
    let terminating = with(running("n1", "10.42.0.2"), json!({"metadata": {"deletionTimestamp": START}}));
    let unready = json!({"spec": {"nodeName": "n1"}, "status": {"phase": "Running", "podIP": "10.42.0.3"}});
    let done = json!({"spec": {"nodeName": "n1"}, "status": {"phase": "Succeeded", "podIP": "10.42.0.4"}});
    let cluster = Cluster::of([
        with(node("n1", "True"), json!({"metadata": {"labels": {"topology.kubernetes.io/zone": "z1"}}})),
        service("web", "web"),
        pod("ready", "web", running("n1", "10.42.0.1")),
        pod("leaving", "web", terminating),
        pod("unready", "web", unready),
        pod("done", "web", done),
        pod("other", "db", running("n1", "10.42.0.5")),
    ]);
    check(
        &cluster,
        Controller::EndpointSlice,
        &web(),
        expect![[r#"
        create endpointslices.discovery.k8s.io/default/web-5gx6b {"addressType":"IPv4","endpoints":[{"addresses":["10.42.0.1"],"conditions":{"ready":true,"serving":true,"terminating":false},"nodeName":"n1","targetRef":{"kind":"Pod","name":"ready","namespace":"default","uid":"uid-3"},"zone":"z1"},{"addresses":["10.42.0.2"],"conditions":{"ready":false,"serving":true,"terminating":true},"nodeName":"n1","targetRef":{"kind":"Pod","name":"leaving","namespace":"default","uid":"uid-4"},"zone":"z1"},{"addresses":["10.42.0.3"],"conditions":{"ready":false,"serving":false,"terminating":false},"nodeName":"n1","targetRef":{"kind":"Pod","name":"unready","namespace":"default","uid":"uid-5"},"zone":"z1"}],"metadata":{"labels":{"endpointslice.kubernetes.io/managed-by":"endpointslice-controller.k8s.io","kubernetes.io/service-name":"web"}},"ports":[{"name":"","port":8080,"protocol":"TCP"}]}
    "#]],
    );
}

#[test]
fn topology_hints_follow_the_node_zone() {
    let zone = |zone: &str| json!({"metadata": {"labels": {"topology.kubernetes.io/zone": zone}}});
    let mut cluster = Cluster::of([
        with(node("n1", "True"), zone("z1")),
        with(service("web", "web"), json!({"spec": {"trafficDistribution": "PreferSameNode"}})),
        pod("ready", "web", running("n1", "10.42.0.1")),
        pod(
            "unready",
            "web",
            json!({"spec": {"nodeName": "n1"}, "status": {"phase": "Running", "podIP": "10.42.0.3"}}),
        ),
    ]);
    let key = Key::new(Controller::EndpointSlice, web());
    let hints = |cluster: &mut Cluster| {
        cluster.reconcile_key(&key).actions.iter().for_each(|action| cluster.apply_action(action).unwrap());
        let slice = cluster.all(Resource::ENDPOINT_SLICES).remove(0);
        [0, 1].map(|index: usize| slice["endpoints"][index]["hints"].clone())
    };
    let expect = |zone: &str| json!({"forNodes": [{"name": "n1"}], "forZones": [{"name": zone}]});
    assert_eq!(hints(&mut cluster), [expect("z1"), json!(null)]);
    cluster.due.clear();
    cluster.edit(&ObjectRef::cluster(Resource::NODES, "n1"), zone("z2"));
    assert!(cluster.due.contains(&key), "{:?}", cluster.due);
    assert_eq!(hints(&mut cluster), [expect("z2"), json!(null)]);
}

#[test]
fn named_ports_are_looked_up_in_each_pod() {
    let listening = |port: i64| {
        let ports = json!([{"name": "http", "containerPort": port, "protocol": "TCP"}]);
        json!({"spec": {"containers": [{"name": "main", "image": "shop", "ports": ports}]}})
    };
    let cluster = Cluster::of([
        with(service("web", "web"), json!({"spec": {"ports": [{"name": "web", "port": 80, "targetPort": "http"}]}})),
        pod("old", "web", with(running("n1", "10.42.0.1"), listening(8080))),
        pod("new", "web", with(running("n1", "10.42.0.2"), listening(9090))),
    ]);
    check(
        &cluster,
        Controller::EndpointSlice,
        &web(),
        expect![[r#"
        create endpointslices.discovery.k8s.io/default/web-5gx6b {"addressType":"IPv4","endpoints":[{"addresses":["10.42.0.1"],"conditions":{"ready":true,"serving":true,"terminating":false},"nodeName":"n1","targetRef":{"kind":"Pod","name":"old","namespace":"default","uid":"uid-2"}}],"metadata":{"labels":{"endpointslice.kubernetes.io/managed-by":"endpointslice-controller.k8s.io","kubernetes.io/service-name":"web"}},"ports":[{"name":"web","port":8080,"protocol":"TCP"}]}
        create endpointslices.discovery.k8s.io/default/web-xg2rx {"addressType":"IPv4","endpoints":[{"addresses":["10.42.0.2"],"conditions":{"ready":true,"serving":true,"terminating":false},"nodeName":"n1","targetRef":{"kind":"Pod","name":"new","namespace":"default","uid":"uid-3"}}],"metadata":{"labels":{"endpointslice.kubernetes.io/managed-by":"endpointslice-controller.k8s.io","kubernetes.io/service-name":"web"}},"ports":[{"name":"web","port":9090,"protocol":"TCP"}]}
    "#]],
    );
}

#[test]
fn slice_holds_100_endpoints_and_a_pod_change_updates_one_slice() {
    let mut cluster = Cluster::of([service("web", "web")]);
    for n in 0..150 {
        cluster.create(pod(&format!("p{n:03}"), "web", running("n1", &format!("10.42.0.{n}")))).unwrap();
    }
    let key = xebec_controllers::Key::new(Controller::EndpointSlice, web());
    for _ in 0..2 {
        cluster.reconcile_key(&key).actions.iter().for_each(|action| cluster.apply_action(action).unwrap());
    }
    let slices = cluster.all(Resource::ENDPOINT_SLICES);
    let sizes: Vec<usize> = slices.iter().map(|slice| slice["endpoints"].as_array().unwrap().len()).collect();
    assert_eq!(sizes.iter().sum::<usize>(), 150);
    assert!(sizes.contains(&100) && sizes.len() == 2, "{sizes:?}");
    let deleted = ObjectRef::new(Resource::PODS, "default", "p007");
    cluster.remove(&deleted);
    assert_eq!(cluster.reconcile_key(&key).actions.len(), 1);
}

#[test]
fn service_and_slices_are_decoded_once_for_all_controllers() {
    let service = with(service("web", "web"), json!({"spec": {"type": "LoadBalancer"}}));
    let mut cluster = Cluster::of([service, pod("a", "web", running("n1", "10.42.0.1"))]);
    let keys = [
        Key::new(Controller::EndpointSlice, web()),
        Key::new(Controller::Endpoints, web()),
        Key::new(Controller::ServiceLb, ObjectRef::cluster(Resource::SERVICES, "")),
    ];
    for key in keys.iter().cycle().take(9) {
        cluster.reconcile_key(key).actions.iter().for_each(|action| cluster.apply_action(action).unwrap());
    }
    for resource in [Resource::SERVICES, Resource::ENDPOINT_SLICES] {
        let decodings: Vec<u32> = cluster.state.all(resource).map(|entry| entry.object.decode_count()).collect();
        // Once for the metadata when the object was built, and once for the parsed info.
        assert_eq!(decodings, [2], "{resource:?}");
    }
}
