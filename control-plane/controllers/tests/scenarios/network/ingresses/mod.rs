//! The controllers around the ingress proxy: its DaemonSet, its permissions and the addresses of Ingresses.

mod missing_class;
mod protections;

use serde_json::Value;

use super::service_lb::pool;
use super::*;
use crate::support::crash::assert_crash_consistent;

fn proxy() -> ObjectRef {
    ObjectRef::new(Resource::DAEMON_SETS, "kube-system", "ingress")
}

fn class(name: &str, controller: &str) -> Value {
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "IngressClass", "metadata": {"name": name},
        "spec": {"controller": controller},
    })
}

/// Returns an Ingress with certificates from these Secrets.
fn ingress(name: &str, class: &str, secrets: &[&str]) -> Value {
    let backend = json!({"service": {"name": "web", "port": {"number": 80}}});
    let tls: Vec<Value> =
        secrets.iter().map(|secret| json!({"hosts": ["shop.example"], "secretName": secret})).collect();
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"name": name, "namespace": "default"},
        "spec": {"ingressClassName": class, "defaultBackend": backend, "tls": tls},
    })
}

/// Returns a cluster with two nodes, the first with an external IP, and two IngressClasses: Xebec's and another
/// controller's.
pub(super) fn cluster() -> Cluster {
    let machine = |name: &str, addresses: Value| with(node(name, "True"), json!({"status": {"addresses": addresses}}));
    let address = |kind: &str, address: &str| json!({"type": kind, "address": address});
    Cluster::of([
        machine("n1", json!([address("InternalIP", "192.0.2.1"), address("ExternalIP", "198.51.100.1")])),
        machine("n2", json!([address("InternalIP", "192.0.2.2")])),
        class("ours", "xebec.io/ingress"),
        class("theirs", "example.com/edge"),
    ])
}

/// Returns the key that covers all Ingresses.
fn all() -> ObjectRef {
    ObjectRef::cluster(Resource::INGRESSES, "")
}

fn ingress_ref(name: &str) -> ObjectRef {
    ObjectRef::new(Resource::INGRESSES, "default", name)
}

/// Makes the proxy pod for a node ready.
pub(super) fn start_proxy_on(cluster: &mut Cluster, node: &str) {
    cluster.settle();
    let is_for = |pod: &&Value| pod["spec"]["affinity"].to_string().contains(node);
    let pod = reference(cluster.all(Resource::PODS).into_iter().find(is_for).expect("there is a pod for each node"));
    cluster.edit(&pod, running(node, "10.42.0.1"));
    cluster.settle();
}

fn addresses(cluster: &Cluster, object: &ObjectRef) -> Vec<String> {
    let ingress_entries = cluster.get(object).unwrap()["status"]["loadBalancer"]["ingress"].as_array().cloned();
    ingress_entries.unwrap_or_default().iter().map(|point| point["ip"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn proxy_daemon_set_exists_only_while_an_ingress_needs_it() {
    let mut cluster = cluster();
    cluster.create(ingress("api", "theirs", &[])).unwrap();
    cluster.settle();
    assert_eq!(cluster.get(&proxy()), None);
    cluster.create(ingress("web", "ours", &[])).unwrap();
    check(
        &cluster,
        Controller::IngressDaemon,
        &proxy(),
        expect![[r#"
            create daemonsets.apps/kube-system/ingress {"metadata":{"labels":{"app.kubernetes.io/name":"xebec-ingress"}},"spec":{"selector":{"matchLabels":{"app.kubernetes.io/name":"xebec-ingress"}},"template":{"metadata":{"labels":{"app.kubernetes.io/name":"xebec-ingress"}},"spec":{"affinity":{"nodeAffinity":{"requiredDuringSchedulingIgnoredDuringExecution":{"nodeSelectorTerms":[{"matchExpressions":[{"key":"node.kubernetes.io/exclude-from-external-load-balancers","operator":"DoesNotExist"}]}]}}},"containers":[{"command":["xebec","ingress"],"image":"xebec.local/xebec","name":"ingress","ports":[{"containerPort":8080,"hostPort":80,"name":"http","protocol":"TCP"},{"containerPort":8443,"hostPort":443,"name":"https","protocol":"TCP"},{"containerPort":8081,"name":"metrics","protocol":"TCP"}],"readinessProbe":{"httpGet":{"path":"/ready","port":8081},"periodSeconds":5},"resources":{"requests":{"cpu":"50m","memory":"32Mi"}},"securityContext":{"allowPrivilegeEscalation":false,"capabilities":{"drop":["ALL"]},"readOnlyRootFilesystem":true}}],"priorityClassName":"xebec-ingress","securityContext":{"runAsGroup":65534,"runAsNonRoot":true,"runAsUser":65534,"seccompProfile":{"type":"RuntimeDefault"}},"serviceAccountName":"ingress","terminationGracePeriodSeconds":30,"tolerations":[{"operator":"Exists"}]}}}}
        "#]],
    );
    cluster.settle();
    assert!(cluster.get(&proxy()).is_some());
    cluster.remove(&ingress_ref("web"));
    cluster.settle();
    assert_eq!(cluster.get(&proxy()), None);
}

#[test]
fn classless_ingress_uses_the_default_class_but_does_not_deploy_the_proxy() {
    let mut cluster = cluster();
    let mut old = ingress("old", "", &["key"]);
    old["spec"].as_object_mut().unwrap().remove("ingressClassName");
    cluster.create(old).unwrap();
    cluster.create(ingress("far", "theirs", &[])).unwrap();
    cluster.settle();
    let role = ObjectRef::new(Resource::ROLES, "default", "system:ingress");
    assert_eq!(cluster.get(&role), None);
    let default = json!({"metadata": {"annotations": {"ingressclass.kubernetes.io/is-default-class": "true"}}});
    cluster.edit(&ObjectRef::cluster(Resource::INGRESS_CLASSES, "ours"), default);
    cluster.settle();
    assert!(cluster.get(&role).is_some());
    assert_eq!(cluster.get(&proxy()), None);
    let annotated = json!({"metadata": {"annotations": {"kubernetes.io/ingress.class": "ours"}}});
    cluster.edit(&ingress_ref("old"), annotated);
    cluster.settle();
    assert!(cluster.get(&proxy()).is_some());
}

#[test]
fn user_changes_to_the_proxy_are_preserved_except_its_image() {
    let mut cluster = cluster();
    cluster.create(ingress("web", "ours", &[])).unwrap();
    cluster.settle();
    let mut containers = cluster.get(&proxy()).unwrap()["spec"]["template"]["spec"]["containers"].clone();
    containers[0]["resources"] = json!({"limits": {"memory": "1Gi"}});
    containers[0]["args"] = json!(["--verbose"]);
    let customized = containers.clone();
    containers[0]["image"] = json!("nginx");
    let upgraded = json!({"status": {"nodeInfo": {"kubeletVersion": "2"}}});
    let edge = with(upgraded, json!({"metadata": {"labels": {"edge": "yes"}}}));
    cluster.edit(&ObjectRef::cluster(Resource::NODES, "n1"), edge);
    let spec = json!({"nodeSelector": {"edge": "yes"}, "containers": containers});
    cluster.edit(&proxy(), json!({"spec": {"template": {"spec": spec}}}));
    cluster.settle();
    cluster.remove(&ingress_ref("web"));
    cluster.settle();
    let template = &cluster.get(&proxy()).expect("a user-modified DaemonSet is retained")["spec"]["template"];
    let spec = &template["spec"];
    assert_eq!((&spec["nodeSelector"], &spec["containers"]), (&json!({"edge": "yes"}), &customized));
    assert_eq!(
        template["metadata"]["annotations"],
        json!({"xebec.dev/agent-version": "2"}),
        "the version of the only selected node"
    );
}

#[test]
fn proxy_is_upgraded_once_all_agents_have_the_same_version() {
    let mut cluster = cluster();
    let upgrade = |cluster: &mut Cluster, node: &str, version: &str| {
        let status = json!({"status": {"nodeInfo": {"kubeletVersion": version}}});
        cluster.edit(&ObjectRef::cluster(Resource::NODES, node), status);
        cluster.settle();
    };
    ["n1", "n2"].iter().for_each(|node| upgrade(&mut cluster, node, "1"));
    cluster.create(ingress("web", "ours", &[])).unwrap();
    cluster.settle();
    let state = |cluster: &Cluster| {
        let set = cluster.get(&proxy()).unwrap();
        let version = &set["spec"]["template"]["metadata"]["annotations"]["xebec.dev/agent-version"];
        (version.as_str().unwrap_or_default().to_owned(), set["metadata"]["generation"].as_i64().unwrap())
    };
    assert_eq!(state(&cluster), ("1".to_owned(), 1));
    upgrade(&mut cluster, "n1", "2");
    assert_eq!(state(&cluster), ("1".to_owned(), 1), "n2 would start the old binary again");
    upgrade(&mut cluster, "n2", "2");
    assert_eq!(state(&cluster), ("2".to_owned(), 2));
    upgrade(&mut cluster, "n1", "1");
    assert_eq!(state(&cluster), ("2".to_owned(), 2));
    upgrade(&mut cluster, "n1", "2");
    assert_eq!(state(&cluster), ("2".to_owned(), 2));
    cluster.remove(&ingress_ref("web"));
    cluster.settle();
    assert_eq!(cluster.get(&proxy()), None, "no user has modified the DaemonSet");
}

#[test]
fn proxy_role_lists_only_secrets_of_served_ingresses() {
    let mut cluster = cluster();
    let ingresses = [
        ingress("web", "ours", &["shop-key"]),
        ingress("api", "ours", &["api-key"]),
        ingress("old", "theirs", &["key"]),
    ];
    ingresses.into_iter().for_each(|ingress| cluster.create(ingress).unwrap());
    let namespace_ref = ObjectRef::cluster(Resource::NAMESPACES, "default");
    check(
        &cluster,
        Controller::IngressSecrets,
        &namespace_ref,
        expect![[r#"
            create roles.rbac.authorization.k8s.io/default/system:ingress {"metadata":{},"rules":[{"apiGroups":[""],"resourceNames":["api-key","shop-key"],"resources":["secrets"],"verbs":["get","list","watch"]}]}
            and then create rolebindings.rbac.authorization.k8s.io/default/system:ingress {"metadata":{},"roleRef":{"apiGroup":"rbac.authorization.k8s.io","kind":"Role","name":"system:ingress"},"subjects":[{"kind":"ServiceAccount","name":"ingress","namespace":"kube-system"}]}
        "#]],
    );
    cluster.settle();
    let role = ObjectRef::new(Resource::ROLES, "default", "system:ingress");
    cluster.remove(&ingress_ref("api"));
    cluster.settle();
    assert_eq!(cluster.get(&role).unwrap()["rules"][0]["resourceNames"], json!(["shop-key"]));
    cluster.remove(&ingress_ref("web"));
    cluster.settle();
    assert_eq!((cluster.get(&role), cluster.all(Resource::ROLE_BINDINGS).len()), (None, 0));
}

#[test]
fn ingress_status_lists_nodes_with_a_ready_proxy() {
    let mut cluster = cluster();
    cluster.create(ingress("web", "ours", &[])).unwrap();
    cluster.create(ingress("api", "theirs", &[])).unwrap();
    cluster.settle();
    assert!(addresses(&cluster, &ingress_ref("web")).is_empty());
    start_proxy_on(&mut cluster, "n1");
    assert_eq!(addresses(&cluster, &ingress_ref("web")), ["198.51.100.1"], "the node's external IP");
    start_proxy_on(&mut cluster, "n2");
    assert_eq!(addresses(&cluster, &ingress_ref("web")), ["198.51.100.1", "192.0.2.2"]);
    assert!(addresses(&cluster, &ingress_ref("api")).is_empty(), "the Ingress belongs to another controller");
    let excluded = json!({"metadata": {"labels": {"node.kubernetes.io/exclude-from-external-load-balancers": ""}}});
    cluster.edit(&ObjectRef::cluster(Resource::NODES, "n1"), excluded);
    cluster.settle();
    assert_eq!(addresses(&cluster, &ingress_ref("web")), ["192.0.2.2"]);
}

#[test]
fn proxy_pool_address_moves_when_its_node_is_not_ready() {
    let service = ObjectRef::new(Resource::SERVICES, "kube-system", "ingress");
    let mut cluster = cluster();
    cluster.create(ingress("web", "ours", &["key"])).unwrap();
    ["n1", "n2"].iter().for_each(|node| start_proxy_on(&mut cluster, node));
    assert_eq!((cluster.get(&service), addresses(&cluster, &ingress_ref("web")).len()), (None, 2));
    cluster.create(pool("192.0.2.100")).unwrap();
    cluster.settle();
    let state = |cluster: &Cluster| {
        let announcer = &cluster.get(&service).unwrap()["metadata"]["annotations"]["xebec.dev/announced-by"];
        (addresses(cluster, &ingress_ref("web")), announcer.as_str().unwrap_or_default().to_owned())
    };
    assert_eq!(state(&cluster), (vec!["192.0.2.100".to_owned()], "n1".to_owned()));
    let not_ready =
        json!({"status": {"conditions": [{"type": "Ready", "status": "False", "lastTransitionTime": START}]}});
    cluster.edit(&ObjectRef::cluster(Resource::NODES, "n1"), not_ready);
    cluster.settle();
    assert_eq!(state(&cluster), (vec!["192.0.2.100".to_owned()], "n2".to_owned()));
    cluster.remove(&ObjectRef::new(Resource::CONFIG_MAPS, "kube-system", "xebec-network"));
    cluster.settle();
    assert_eq!((cluster.get(&service), addresses(&cluster, &ingress_ref("web"))), (None, vec!["192.0.2.2".to_owned()]));
}

fn failover() -> ObjectRef {
    ObjectRef::new(Resource::SERVICES, "kube-system", "ingress-failover")
}

#[test]
fn node_ports_fail_over_while_its_proxy_is_replaced() {
    let mut cluster = cluster();
    cluster.create(ingress("web", "ours", &[])).unwrap();
    cluster.settle();
    assert_eq!(cluster.get(&failover()), None, "no proxy is ready on any node");
    start_proxy_on(&mut cluster, "n1");
    assert_eq!(addresses(&cluster, &failover()), ["192.0.2.2"]);
    let spec = &cluster.get(&failover()).unwrap()["spec"];
    let port = |name: &str, port: u16, pod_port: u16| json!({"name": name, "port": port, "protocol": "TCP", "targetPort": pod_port});
    assert_eq!(spec["ports"], json!([port("http", 80, 8080), port("https", 443, 8443)]));
    assert_eq!(spec["selector"], json!({"app.kubernetes.io/name": "xebec-ingress"}));
    start_proxy_on(&mut cluster, "n2");
    assert_eq!(cluster.get(&failover()), None);

    let is_on = |pod: &&Value| pod["spec"]["nodeName"] == "n1";
    let old = reference(cluster.all(Resource::PODS).into_iter().find(is_on).unwrap());
    cluster.delete(&old, None, None);
    cluster.settle();
    assert_eq!(addresses(&cluster, &failover()), ["192.0.2.1"], "the node's internal IP");
    cluster.remove(&old);
    assert!(
        cluster.describe_reconcile(Controller::IngressDaemon, &proxy()).contains("nothing"),
        "no change while the new pod does not exist"
    );
    start_proxy_on(&mut cluster, "n1");
    assert_eq!(cluster.get(&failover()), None);
}

#[test]
fn no_failover_if_ports_are_in_use_or_the_source_ip_matters() {
    let mut cluster = cluster();
    cluster.create(ingress("web", "ours", &[])).unwrap();
    start_proxy_on(&mut cluster, "n1");
    let has_failover = |cluster: &mut Cluster| {
        cluster.settle();
        cluster.get(&failover()).is_some()
    };
    assert!(has_failover(&mut cluster));
    let source_range = |ranges: Value| json!({"metadata": {"annotations": {"nginx.ingress.kubernetes.io/whitelist-source-range": ranges}}});
    cluster.edit(&ingress_ref("web"), source_range(json!("192.0.2.0/24")));
    assert!(!has_failover(&mut cluster), "the node's address could pass the source range check");
    cluster.edit(&ingress_ref("web"), source_range(Value::Null));
    assert!(has_failover(&mut cluster));
    let mut settings = pool("");
    settings["data"] = json!({"use-proxy-protocol": "True"});
    let map = reference(&settings);
    cluster.create(settings).unwrap();
    assert!(!has_failover(&mut cluster), "other proxies would not trust the node as a PROXY protocol peer");
    cluster.remove(&map);
    assert!(has_failover(&mut cluster));
    let ports = json!([{"containerPort": 80, "hostPort": 80}]);
    let foreign =
        json!({"spec": {"nodeName": "n2", "containers": [{"name": "main", "image": "shop", "ports": ports}]}});
    cluster.create(pod("theirs", "theirs", foreign)).unwrap();
    assert!(!has_failover(&mut cluster), "another pod uses the host port");
}

#[test]
fn foreign_service_with_the_proxy_name_is_ignored_and_node_addresses_are_used() {
    let mut cluster = cluster();
    let mut foreign = service("ingress", "theirs");
    foreign["metadata"]["namespace"] = json!("kube-system");
    cluster.create(foreign).unwrap();
    cluster.create(pool("192.0.2.100")).unwrap();
    cluster.create(ingress("web", "ours", &[])).unwrap();
    start_proxy_on(&mut cluster, "n2");
    assert_eq!(addresses(&cluster, &ingress_ref("web")), ["192.0.2.2"]);
}

#[test]
fn unneeded_proxy_role_is_removed_across_leader_changes() {
    let existing = cluster().objects;
    let objects = || {
        let base = existing.values().map(|(object, _)| object.clone());
        base.chain([ingress("web", "ours", &["shop-key"])]).collect::<Vec<Value>>()
    };
    let kinds = [Resource::INGRESSES, Resource::ROLES, Resource::ROLE_BINDINGS];
    let actions = assert_crash_consistent(&kinds, &objects, &|cluster| {
        start_proxy_on(cluster, "n1");
        assert_eq!(addresses(cluster, &ingress_ref("web")), ["198.51.100.1"]);
        cluster.remove(&ingress_ref("web"));
        cluster.settle();
        assert!(kinds.iter().all(|kind| cluster.all(*kind).is_empty()));
    });
    expect![[r#"
        create roles.rbac.authorization.k8s.io/default/system:ingress
        create rolebindings.rbac.authorization.k8s.io/default/system:ingress
        patch status ingresses.networking.k8s.io/default/web
        delete roles.rbac.authorization.k8s.io/default/system:ingress
        delete rolebindings.rbac.authorization.k8s.io/default/system:ingress
    "#]]
    .assert_eq(&actions);
}

#[test]
fn status_written_by_another_controller_is_not_reverted() {
    let mut cluster = cluster();
    cluster.create(ingress("web", "ours", &[])).unwrap();
    start_proxy_on(&mut cluster, "n1");
    cluster.edit(&ingress_ref("web"), json!({"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.9"}]}}}));
    cluster.settle();
    assert_eq!(addresses(&cluster, &ingress_ref("web")), ["192.0.2.9"]);
}

#[test]
fn ingress_gets_ipv6_addresses_if_the_proxy_pod_has_ipv6() {
    let mut cluster = cluster();
    let both =
        json!([{"type": "InternalIP", "address": "192.0.2.2"}, {"type": "InternalIP", "address": "2001:db8::2"}]);
    cluster.edit(&ObjectRef::cluster(Resource::NODES, "n2"), json!({"status": {"addresses": both}}));
    cluster.create(ingress("web", "ours", &[])).unwrap();
    start_proxy_on(&mut cluster, "n2");
    assert_eq!(addresses(&cluster, &ingress_ref("web")), ["192.0.2.2"]);
    let pods: Vec<ObjectRef> = cluster.all(Resource::PODS).into_iter().map(reference).collect();
    for pod in pods {
        cluster.edit(&pod, json!({"status": {"podIPs": [{"ip": "10.42.0.1"}, {"ip": "fd00:42::1"}]}}));
    }
    assert!(
        cluster
            .describe_reconcile(Controller::IngressStatus, &all())
            .contains(r#"{"ip":"192.0.2.2"},{"ip":"2001:db8::2"}"#)
    );
}

#[test]
fn oldest_claimant_gets_the_port_and_the_other_gets_an_event() {
    let load_balancer = |name: &str, port: u16| {
        with(
            service(name, name),
            json!({"spec": {"type": "LoadBalancer", "ports": [{"port": port, "protocol": "TCP"}]}}),
        )
    };
    let mut cluster = cluster();
    cluster.create(load_balancer("old", 80)).unwrap();
    cluster.now = 1;
    cluster.create(ingress("plain", "ours", &[])).unwrap();
    cluster.create(ingress("secure", "ours", &["key"])).unwrap();
    cluster.settle();
    cluster.now = 2;
    cluster.create(load_balancer("new", 443)).unwrap();
    start_proxy_on(&mut cluster, "n1");
    check(
        &cluster,
        Controller::IngressStatus,
        &all(),
        expect![[r#"
            emit event ingresses.networking.k8s.io/default/plain Warning PortTaken: Port 80/TCP on the nodes is already used by Service default/old
            emit event ingresses.networking.k8s.io/default/secure Warning PortTaken: Port 80/TCP on the nodes is already used by Service default/old
        "#]],
    );
    assert!(addresses(&cluster, &ingress_ref("plain")).is_empty());
    assert_eq!(addresses(&cluster, &ingress_ref("secure")), ["198.51.100.1"], "still reachable over HTTPS");
    check(
        &cluster,
        Controller::ServiceLb,
        &ObjectRef::cluster(Resource::SERVICES, ""),
        expect![[r#"
            emit event services/default/new Warning PortTaken: Port 443/TCP on the nodes is already used by DaemonSet kube-system/ingress
        "#]],
    );
}

#[test]
fn foreign_daemon_set_with_the_proxy_name_is_left_alone() {
    let labels = json!({"app": "ingress"});
    let foreign = json!({
        "apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "ingress", "namespace": "kube-system"},
        "spec": {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": {"containers": []}}},
    });
    let mut cluster = cluster();
    cluster.create(foreign.clone()).unwrap();
    cluster.create(ingress("web", "ours", &[])).unwrap();
    check(
        &cluster,
        Controller::IngressDaemon,
        &proxy(),
        expect![[r#"
            nothing
        "#]],
    );
    check(
        &cluster,
        Controller::IngressStatus,
        &all(),
        expect![[r#"
            emit event ingresses.networking.k8s.io/default/web Warning NameTaken: This Ingress is not served: DaemonSet kube-system/ingress already exists and is not the ingress proxy
        "#]],
    );
}

/// Settles a new cluster with these objects. Returns it and the default-class annotation of the IngressClass `xebec`.
fn settle_default_class(others: Vec<Value>) -> (Cluster, Option<Value>) {
    let mut cluster = Cluster::of(others.into_iter().chain([namespace("kube-system")]));
    cluster.settle();
    let class = cluster.get(&ObjectRef::cluster(Resource::INGRESS_CLASSES, "xebec")).cloned();
    let is_default =
        class.map(|class| class["metadata"]["annotations"]["ingressclass.kubernetes.io/is-default-class"].clone());
    (cluster, is_default)
}

#[test]
fn ingress_class_is_created_once_and_is_default_only_if_there_is_no_other() {
    let (mut cluster, is_default) = settle_default_class(Vec::new());
    assert_eq!(is_default, Some(json!("true")));
    assert_eq!(settle_default_class(vec![class("theirs", "example.com/edge")]).1, Some(json!("false")));
    let served = with(ingress("old", "", &[]), json!({"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.9"}]}}}));
    assert_eq!(
        settle_default_class(vec![served]).1,
        Some(json!("false")),
        "another controller already serves Ingresses"
    );
    let class = ObjectRef::cluster(Resource::INGRESS_CLASSES, "xebec");
    cluster.remove(&class);
    cluster.edit(&ObjectRef::cluster(Resource::NAMESPACES, "kube-system"), json!({"metadata": {"labels": {"a": "b"}}}));
    cluster.settle();
    assert_eq!(cluster.get(&class), None, "a deleted class is not recreated");
}
