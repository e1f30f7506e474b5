//! The cost of one change: handling it, and everything that follows from it, reads no more objects in a cluster of
//! three times the size.

use serde_json::Value;

use super::network::service_lb::pool;
use super::*;

/// Applies a change to the cluster.
type Change = fn(&mut Cluster);

fn object(api_version: &str, kind: &str, (namespace, name): (&str, &str), spec: Value) -> Value {
    let mut object = json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, "spec": spec});
    if !namespace.is_empty() {
        object["metadata"]["namespace"] = json!(namespace);
    }
    object
}

fn gateway_object(kind: &str, name: (&str, &str), spec: Value) -> Value {
    object("gateway.networking.k8s.io/v1", kind, name, spec)
}

fn numbered_node(number: usize) -> Value {
    let addresses = json!([{"type": "InternalIP", "address": format!("192.0.2.{number}")}]);
    let status = json!({"addresses": addresses, "nodeInfo": {"kubeletVersion": "1"}});
    with(node(&format!("n{number:03}"), "True"), json!({ "status": status }))
}

fn ingress(name: (&str, &str)) -> Value {
    object("networking.k8s.io/v1", "Ingress", name, json!({"ingressClassName": "ours"}))
}

fn route(name: &str) -> Value {
    gateway_object("HTTPRoute", ("default", name), json!({"parentRefs": [{"name": "door"}]}))
}

fn load_balancer(name: &str, app: &str, port: usize) -> Value {
    let ports = json!([{"port": port, "protocol": "TCP"}]);
    with(
        service(name, app),
        json!({"spec": {"type": "LoadBalancer", "externalTrafficPolicy": "Local", "ports": ports}}),
    )
}

/// Returns a claim and its bound volume.
fn storage(name: &str, node: &str) -> [Value; 2] {
    let uid = format!("uid-of-claim-{name}");
    let spec = json!({"accessModes": ["ReadWriteOnce"], "volumeName": name, "volumeAttributesClassName": "quick"});
    let metadata = json!({"uid": uid, "annotations": {"pv.kubernetes.io/bind-completed": "yes"}});
    let claim = with(object("v1", "PersistentVolumeClaim", ("default", name), spec), json!({ "metadata": metadata }));
    let spec = json!({
        "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, "local": {"path": "/data"},
        "claimRef": {"namespace": "default", "name": name, "uid": uid},
    });
    let annotations =
        json!({"pv.kubernetes.io/provisioned-by": "xebec.dev/local-path", "volume.kubernetes.io/selected-node": node});
    [claim, with(object("v1", "PersistentVolume", ("", name), spec), json!({"metadata": {"annotations": annotations}}))]
}

/// Returns the objects that are added to the cluster with each node.
fn objects_per_node(number: usize) -> Vec<Value> {
    let name = format!("app{number:03}");
    let address = json!({"spec": {"clusterIP": format!("10.43.0.{number}")}});
    let budget = json!({"minAvailable": 1, "selector": {"matchLabels": {"app": name}}});
    let mut objects = vec![
        numbered_node(number),
        namespace(&name),
        ingress((&name, "web")),
        deployment(&name, 2, "shop"),
        with(service(&name, &name), address),
        object("policy/v1", "PodDisruptionBudget", ("default", &name), budget),
    ];
    objects.extend(storage(&name, &format!("n{number:03}")));
    objects
}

/// Starts every pending pod: proxy pods on their own nodes, the others on the node with their number.
fn run_pods(cluster: &mut Cluster) {
    cluster.settle();
    let waiting = cluster.all(Resource::PODS).into_iter().filter(|pod| pod["spec"]["nodeName"].is_null());
    let node_for = |pod: &Value| {
        let terms = "/spec/affinity/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution/nodeSelectorTerms";
        let target_node = pod.pointer(&format!("{terms}/0/matchFields/0/values/0"));
        target_node.unwrap_or(&pod["metadata"]["labels"]["app"]).as_str().unwrap().replace("app", "n")
    };
    for (pod, node) in waiting.map(|pod| (reference(pod), node_for(pod))).collect::<Vec<_>>() {
        cluster.edit(&pod, running(&node, "10.42.0.1"));
    }
    cluster.settle();
}

/// Returns a cluster with the ingress proxy, which is exposed on a pool address or on all nodes.
fn cluster(nodes: usize, has_pool: bool) -> Cluster {
    let listeners = json!([{"name": "http", "port": 80, "protocol": "HTTP"}]);
    let once = [
        namespace("default"),
        object("networking.k8s.io/v1", "IngressClass", ("", "ours"), json!({"controller": "xebec.io/ingress"})),
        gateway_object("GatewayClass", ("", "xebec"), json!({"controllerName": "xebec.io/gateway"})),
        gateway_object("Gateway", ("default", "door"), json!({"gatewayClassName": "xebec", "listeners": listeners})),
        route("first"),
        load_balancer("front", "app001", 8000),
        object("storage.k8s.io/v1", "VolumeAttributesClass", ("", "slow"), Value::Null),
    ];
    let pool = has_pool.then(|| pool("198.51.100.0/28"));
    let mut cluster = Cluster::of(once.into_iter().chain(pool).chain((1..=nodes).flat_map(objects_per_node)));
    run_pods(&mut cluster);
    cluster
}

fn node_named(name: &str) -> ObjectRef {
    ObjectRef::cluster(Resource::NODES, name)
}

fn pod_on(cluster: &Cluster, namespace: &str, node: &str) -> ObjectRef {
    let is_match = |pod: &&Value| pod["metadata"]["namespace"] == namespace && pod["spec"]["nodeName"] == node;
    reference(cluster.all(Resource::PODS).into_iter().find(is_match).unwrap())
}

fn unready() -> Value {
    json!({"status": {"conditions": [{"type": "Ready", "status": "False", "lastTransitionTime": START}]}})
}

/// Changes whose results do not depend on the cluster size.
const SIZE_INDEPENDENT: [(&str, Change); 16] = [
    ("a pod is not ready", |cluster| cluster.edit(&pod_on(cluster, "default", "n002"), unready())),
    ("a pod is deleted", |cluster| cluster.remove(&pod_on(cluster, "default", "n003"))),
    ("a pod with a host port", |cluster| {
        let containers = json!([{"name": "main", "image": "shop", "ports": [{"containerPort": 53, "hostPort": 53}]}]);
        cluster.create(pod("own", "own", json!({"spec": {"nodeName": "n004", "containers": containers}}))).unwrap();
    }),
    ("a Deployment", |cluster| cluster.create(deployment("new", 2, "shop")).unwrap()),
    ("a Service", |cluster| cluster.create(service("new", "app005")).unwrap()),
    ("a load balancer", |cluster| cluster.create(load_balancer("back", "app005", 8001)).unwrap()),
    ("a route", |cluster| cluster.create(route("second")).unwrap()),
    ("a namespace", |cluster| cluster.create(namespace("new")).unwrap()),
    ("a volume", |cluster| storage("new", "n006").into_iter().for_each(|item| cluster.create(item).unwrap())),
    ("a CSIDriver", |cluster| cluster.create(object("storage.k8s.io/v1", "CSIDriver", ("", "d"), json!({}))).unwrap()),
    ("a VolumeAttributesClass is deleted", |cluster| {
        cluster.delete(&ObjectRef::cluster(Resource::ATTRIBUTES_CLASSES, "slow"), None, None)
    }),
    ("a ServiceCIDR is created and deleted", |cluster| {
        let range = object("networking.k8s.io/v1", "ServiceCIDR", ("", "more"), json!({"cidrs": ["10.44.0.0/16"]}));
        cluster.create(range).unwrap();
        cluster.settle();
        cluster.delete(&ObjectRef::cluster(Resource::SERVICE_CIDRS, "more"), None, None);
    }),
    ("a node is labelled", |cluster| cluster.edit(&node_named("n007"), json!({"metadata": {"labels": {"a": "b"}}}))),
    ("a node's agent is upgraded", |cluster| {
        cluster.edit(&node_named("n008"), json!({"status": {"nodeInfo": {"kubeletVersion": "2"}}}));
    }),
    ("a node is cordoned", |cluster| cluster.edit(&node_named("n009"), json!({"spec": {"unschedulable": true}}))),
    ("a node without a proxy is deleted", |cluster| {
        let excluded = json!({"node.kubernetes.io/exclude-from-external-load-balancers": ""});
        cluster.create(with(numbered_node(200), json!({"metadata": {"labels": excluded}}))).unwrap();
        cluster.settle();
        cluster.remove(&node_named("n200"));
    }),
];

/// Changes whose results list every node, unless the proxy has its own address.
const SIZE_INDEPENDENT_WITH_POOL: [(&str, Change); 2] = [
    ("an Ingress", |cluster| cluster.create(ingress(("app010", "new"))).unwrap()),
    ("a node is not ready", |cluster| cluster.edit(&node_named("n011"), unready())),
];

fn check_costs(has_pool: bool, changes: &[(&str, Change)]) {
    let [small, large] = [20, 60].map(|nodes| {
        let mut cluster = cluster(nodes, has_pool);
        let cost = |(_, change): &(&str, Change)| {
            let before = cluster.state.reads();
            change(&mut cluster);
            cluster.settle();
            cluster.state.reads() - before
        };
        changes.iter().map(cost).collect::<Vec<_>>()
    });
    assert!(small.iter().all(|reads| *reads > 0), "{small:?}");
    let costs = changes.iter().map(|(name, _)| *name).zip(small.into_iter().zip(large));
    assert_eq!(costs.filter(|(_, (small, large))| large > small).collect::<Vec<_>>(), []);
}

#[test]
fn cost_of_a_change_is_independent_of_cluster_size() {
    check_costs(false, &SIZE_INDEPENDENT);
}

#[test]
fn cost_of_a_change_is_independent_of_cluster_size_with_an_address_pool() {
    check_costs(true, &[&SIZE_INDEPENDENT[..], &SIZE_INDEPENDENT_WITH_POOL].concat());
}
