//! What one change costs: as many objects are read for it, and for all that follows from it, in a cluster as in one of three times its size.

use serde_json::Value;

use super::service_lb::pool;
use super::*;

/// Makes a change.
type Change = fn(&mut Cluster);

fn object(api_version: &str, kind: &str, (namespace, name): (&str, &str), spec: Value) -> Value {
    let mut object = json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, "spec": spec});
    if !namespace.is_empty() {
        object["metadata"]["namespace"] = json!(namespace);
    }
    object
}

fn of_gateways(kind: &str, name: (&str, &str), spec: Value) -> Value {
    object("gateway.networking.k8s.io/v1", kind, name, spec)
}

fn machine(number: usize) -> Value {
    let addresses = json!([{"type": "InternalIP", "address": format!("192.0.2.{number}")}]);
    let status = json!({"addresses": addresses, "nodeInfo": {"kubeletVersion": "1"}});
    with(node(&format!("n{number:03}"), "True"), json!({ "status": status }))
}

fn ingress(name: (&str, &str)) -> Value {
    object("networking.k8s.io/v1", "Ingress", name, json!({"ingressClassName": "ours"}))
}

fn route(name: &str) -> Value {
    of_gateways("HTTPRoute", ("default", name), json!({"parentRefs": [{"name": "door"}]}))
}

fn balancer(name: &str, app: &str, port: usize) -> Value {
    let ports = json!([{"port": port, "protocol": "TCP"}]);
    with(
        service(name, app),
        json!({"spec": {"type": "LoadBalancer", "externalTrafficPolicy": "Local", "ports": ports}}),
    )
}

/// A volume that is bound, and its claim.
fn storage(name: &str, node: &str) -> [Value; 2] {
    let uid = format!("uid-of-claim-{name}");
    let spec = json!({"accessModes": ["ReadWriteOnce"], "volumeName": name, "volumeAttributesClassName": "quick"});
    let metadata = json!({"uid": uid, "annotations": {"pv.kubernetes.io/bind-completed": "yes"}});
    let claim = with(object("v1", "PersistentVolumeClaim", ("default", name), spec), json!({ "metadata": metadata }));
    let spec = json!({
        "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, "local": {"path": "/data"},
        "claimRef": {"namespace": "default", "name": name, "uid": uid},
    });
    let notes =
        json!({"pv.kubernetes.io/provisioned-by": "xebec.dev/local-path", "volume.kubernetes.io/selected-node": node});
    [claim, with(object("v1", "PersistentVolume", ("", name), spec), json!({"metadata": {"annotations": notes}}))]
}

/// What a cluster has once more with each node.
fn share(number: usize) -> Vec<Value> {
    let name = format!("app{number:03}");
    let address = json!({"spec": {"clusterIP": format!("10.43.0.{number}")}});
    let budget = json!({"minAvailable": 1, "selector": {"matchLabels": {"app": name}}});
    let mut objects = vec![
        machine(number),
        namespace(&name),
        ingress((&name, "web")),
        deployment(&name, 2, "shop"),
        with(service(&name, &name), address),
        object("policy/v1", "PodDisruptionBudget", ("default", &name), budget),
    ];
    objects.extend(storage(&name, &format!("n{number:03}")));
    objects
}

/// Runs each pod that waits: the proxy's on their nodes, the others on that of their number.
fn run_pods(cluster: &mut Cluster) {
    cluster.settle();
    let waiting = cluster.all(Resource::PODS).into_iter().filter(|pod| pod["spec"]["nodeName"].is_null());
    let place = |pod: &Value| {
        let terms = "/spec/affinity/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution/nodeSelectorTerms";
        let own = pod.pointer(&format!("{terms}/0/matchFields/0/values/0"));
        own.unwrap_or(&pod["metadata"]["labels"]["app"]).as_str().unwrap().replace("app", "n")
    };
    for (pod, node) in waiting.map(|pod| (reference(pod), place(pod))).collect::<Vec<_>>() {
        cluster.edit(&pod, running(&node, "10.42.0.1"));
    }
    cluster.settle();
}

/// Nodes with the proxy, which has an address of the pool or is reached at all of them.
fn cluster(nodes: usize, has_pool: bool) -> Cluster {
    let listeners = json!([{"name": "http", "port": 80, "protocol": "HTTP"}]);
    let once = [
        namespace("default"),
        object("networking.k8s.io/v1", "IngressClass", ("", "ours"), json!({"controller": "xebec.io/ingress"})),
        of_gateways("GatewayClass", ("", "xebec"), json!({"controllerName": "xebec.io/gateway"})),
        of_gateways("Gateway", ("default", "door"), json!({"gatewayClassName": "xebec", "listeners": listeners})),
        route("first"),
        balancer("front", "app001", 8000),
        object("storage.k8s.io/v1", "VolumeAttributesClass", ("", "slow"), Value::Null),
    ];
    let pool = has_pool.then(|| pool("198.51.100.0/28"));
    let mut cluster = Cluster::of(once.into_iter().chain(pool).chain((1..=nodes).flat_map(share)));
    run_pods(&mut cluster);
    cluster
}

fn node_named(name: &str) -> ObjectRef {
    ObjectRef::cluster(Resource::NODES, name)
}

fn pod_on(cluster: &Cluster, namespace: &str, node: &str) -> ObjectRef {
    let is_meant = |pod: &&Value| pod["metadata"]["namespace"] == namespace && pod["spec"]["nodeName"] == node;
    reference(cluster.all(Resource::PODS).into_iter().find(is_meant).unwrap())
}

fn unready() -> Value {
    json!({"status": {"conditions": [{"type": "Ready", "status": "False", "lastTransitionTime": START}]}})
}

/// Those whose results are the same in any cluster.
const ANYWHERE: [(&str, Change); 16] = [
    ("a pod is not ready", |cluster| cluster.edit(&pod_on(cluster, "default", "n002"), unready())),
    ("a pod is gone", |cluster| cluster.remove(&pod_on(cluster, "default", "n003"))),
    ("a pod with a port of its node", |cluster| {
        let containers = json!([{"name": "main", "image": "shop", "ports": [{"containerPort": 53, "hostPort": 53}]}]);
        cluster.create(pod("own", "own", json!({"spec": {"nodeName": "n004", "containers": containers}}))).unwrap();
    }),
    ("a Deployment", |cluster| cluster.create(deployment("new", 2, "shop")).unwrap()),
    ("a Service", |cluster| cluster.create(service("new", "app005")).unwrap()),
    ("a load balancer", |cluster| cluster.create(balancer("back", "app005", 8001)).unwrap()),
    ("a route", |cluster| cluster.create(route("second")).unwrap()),
    ("a namespace", |cluster| cluster.create(namespace("new")).unwrap()),
    ("a volume", |cluster| storage("new", "n006").into_iter().for_each(|one| cluster.create(one).unwrap())),
    ("a driver", |cluster| cluster.create(object("storage.k8s.io/v1", "CSIDriver", ("", "d"), json!({}))).unwrap()),
    ("a class goes", |cluster| cluster.delete(&ObjectRef::cluster(Resource::ATTRIBUTES_CLASSES, "slow"), None, None)),
    ("a range for Services comes and goes", |cluster| {
        let range = object("networking.k8s.io/v1", "ServiceCIDR", ("", "more"), json!({"cidrs": ["10.44.0.0/16"]}));
        cluster.create(range).unwrap();
        cluster.settle();
        cluster.delete(&ObjectRef::cluster(Resource::SERVICE_CIDRS, "more"), None, None);
    }),
    ("a node has a label", |cluster| cluster.edit(&node_named("n007"), json!({"metadata": {"labels": {"a": "b"}}}))),
    ("a node has another agent", |cluster| {
        cluster.edit(&node_named("n008"), json!({"status": {"nodeInfo": {"kubeletVersion": "2"}}}));
    }),
    ("a node is cordoned", |cluster| cluster.edit(&node_named("n009"), json!({"spec": {"unschedulable": true}}))),
    ("a node without a proxy goes", |cluster| {
        let excluded = json!({"node.kubernetes.io/exclude-from-external-load-balancers": ""});
        cluster.create(with(machine(200), json!({"metadata": {"labels": excluded}}))).unwrap();
        cluster.settle();
        cluster.remove(&node_named("n200"));
    }),
];

/// Those whose results name each node, unless the proxy has an address of its own.
const WITH_A_POOL: [(&str, Change); 2] = [
    ("an Ingress", |cluster| cluster.create(ingress(("app010", "new"))).unwrap()),
    ("a node is not ready", |cluster| cluster.edit(&node_named("n011"), unready())),
];

fn check_costs(has_pool: bool, changes: &[(&str, Change)]) {
    let [small, large] = [20, 60].map(|nodes| {
        let mut cluster = cluster(nodes, has_pool);
        let cost = |(_, change): &(&str, Change)| {
            let before = cluster.world.reads();
            change(&mut cluster);
            cluster.settle();
            cluster.world.reads() - before
        };
        changes.iter().map(cost).collect::<Vec<_>>()
    });
    assert!(small.iter().all(|reads| *reads > 0), "{small:?}");
    let costs = changes.iter().map(|(what, _)| *what).zip(small.into_iter().zip(large));
    assert_eq!(costs.filter(|(_, (small, large))| large > small).collect::<Vec<_>>(), []);
}

#[test]
fn a_change_costs_no_more_in_a_larger_cluster() {
    check_costs(false, &ANYWHERE);
}

#[test]
fn nor_where_load_balancers_have_addresses_of_a_pool() {
    check_costs(true, &[&ANYWHERE[..], &WITH_A_POOL].concat());
}
