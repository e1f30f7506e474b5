//! What surrounds the proxy for Ingresses: its daemons, its rights, and the addresses that Ingresses get.

mod protections;

use serde_json::Value;

use super::service_lb::pool;
use super::support::crash::same_end;
use super::*;

fn proxy() -> ObjectRef {
    ObjectRef::new(Resource::DAEMON_SETS, "kube-system", "ingress")
}

fn class(name: &str, controller: &str) -> Value {
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "IngressClass", "metadata": {"name": name},
        "spec": {"controller": controller},
    })
}

/// One with certificates from these Secrets.
fn ingress(name: &str, class: &str, secrets: &[&str]) -> Value {
    let backend = json!({"service": {"name": "web", "port": {"number": 80}}});
    let tls: Vec<Value> =
        secrets.iter().map(|secret| json!({"hosts": ["shop.example"], "secretName": secret})).collect();
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"name": name, "namespace": "default"},
        "spec": {"ingressClassName": class, "defaultBackend": backend, "tls": tls},
    })
}

/// Two nodes, of which the first is known by another address outside, and a class of each kind.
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

/// Stands for all Ingresses.
fn all() -> ObjectRef {
    ObjectRef::cluster(Resource::INGRESSES, "")
}

fn named(name: &str) -> ObjectRef {
    ObjectRef::new(Resource::INGRESSES, "default", name)
}

/// The proxy's pod for a node becomes ready.
pub(super) fn run_on(cluster: &mut Cluster, node: &str) {
    cluster.settle();
    let is_for = |pod: &&Value| pod["spec"]["affinity"].to_string().contains(node);
    let pod = reference(cluster.all(Resource::PODS).into_iter().find(is_for).expect("there is a pod for each node"));
    cluster.edit(&pod, running(node, "10.42.0.1"));
    cluster.settle();
}

fn addresses(cluster: &Cluster, object: &ObjectRef) -> Vec<String> {
    let points = cluster.get(object).unwrap()["status"]["loadBalancer"]["ingress"].as_array().cloned();
    points.unwrap_or_default().iter().map(|point| point["ip"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn the_proxy_is_there_while_there_is_something_to_serve() {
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
    cluster.remove(&named("web"));
    cluster.settle();
    assert_eq!(cluster.get(&proxy()), None);
}

#[test]
fn an_ingress_without_a_class_is_served_by_the_default_and_brings_no_proxy() {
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
    cluster.edit(&named("old"), annotated);
    cluster.settle();
    assert!(cluster.get(&proxy()).is_some());
}

#[test]
fn people_change_everything_about_the_proxy_but_its_program() {
    let mut cluster = cluster();
    cluster.create(ingress("web", "ours", &[])).unwrap();
    cluster.settle();
    let mut containers = cluster.get(&proxy()).unwrap()["spec"]["template"]["spec"]["containers"].clone();
    containers[0]["resources"] = json!({"limits": {"memory": "1Gi"}});
    containers[0]["args"] = json!(["--verbose"]);
    let theirs = containers.clone();
    containers[0]["image"] = json!("nginx");
    let upgraded = json!({"status": {"nodeInfo": {"kubeletVersion": "2"}}});
    let edge = with(upgraded, json!({"metadata": {"labels": {"edge": "yes"}}}));
    cluster.edit(&ObjectRef::cluster(Resource::NODES, "n1"), edge);
    let spec = json!({"nodeSelector": {"edge": "yes"}, "containers": containers});
    cluster.edit(&proxy(), json!({"spec": {"template": {"spec": spec}}}));
    cluster.settle();
    cluster.remove(&named("web"));
    cluster.settle();
    let template = &cluster.get(&proxy()).expect("the next Ingress may come soon")["spec"]["template"];
    let spec = &template["spec"];
    assert_eq!((&spec["nodeSelector"], &spec["containers"]), (&json!({"edge": "yes"}), &theirs));
    assert_eq!(template["metadata"]["annotations"], json!({"xebec.dev/agent-version": "2"}), "that of its only node");
}

#[test]
fn the_proxy_changes_to_the_program_that_all_agents_have() {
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
    assert_eq!(state(&cluster), ("1".to_owned(), 1), "the other would start the old program again");
    upgrade(&mut cluster, "n2", "2");
    assert_eq!(state(&cluster), ("2".to_owned(), 2));
    upgrade(&mut cluster, "n1", "1");
    assert_eq!(state(&cluster), ("2".to_owned(), 2));
    upgrade(&mut cluster, "n1", "2");
    assert_eq!(state(&cluster), ("2".to_owned(), 2));
    cluster.remove(&named("web"));
    cluster.settle();
    assert_eq!(cluster.get(&proxy()), None, "nobody else has changed it");
}

#[test]
fn the_proxy_reads_the_secrets_that_its_ingresses_name() {
    let mut cluster = cluster();
    let ingresses = [
        ingress("web", "ours", &["shop-key"]),
        ingress("api", "ours", &["api-key"]),
        ingress("old", "theirs", &["key"]),
    ];
    ingresses.into_iter().for_each(|ingress| cluster.create(ingress).unwrap());
    let place = ObjectRef::cluster(Resource::NAMESPACES, "default");
    check(
        &cluster,
        Controller::IngressSecrets,
        &place,
        expect![[r#"
            create roles.rbac.authorization.k8s.io/default/system:ingress {"metadata":{},"rules":[{"apiGroups":[""],"resourceNames":["api-key","shop-key"],"resources":["secrets"],"verbs":["get","list","watch"]}]}
            and then create rolebindings.rbac.authorization.k8s.io/default/system:ingress {"metadata":{},"roleRef":{"apiGroup":"rbac.authorization.k8s.io","kind":"Role","name":"system:ingress"},"subjects":[{"kind":"ServiceAccount","name":"ingress","namespace":"kube-system"}]}
        "#]],
    );
    cluster.settle();
    let role = ObjectRef::new(Resource::ROLES, "default", "system:ingress");
    cluster.remove(&named("api"));
    cluster.settle();
    assert_eq!(cluster.get(&role).unwrap()["rules"][0]["resourceNames"], json!(["shop-key"]));
    cluster.remove(&named("web"));
    cluster.settle();
    assert_eq!((cluster.get(&role), cluster.all(Resource::ROLE_BINDINGS).len()), (None, 0));
}

#[test]
fn an_ingress_is_reached_where_the_proxy_is_ready() {
    let mut cluster = cluster();
    cluster.create(ingress("web", "ours", &[])).unwrap();
    cluster.create(ingress("api", "theirs", &[])).unwrap();
    cluster.settle();
    assert!(addresses(&cluster, &named("web")).is_empty());
    run_on(&mut cluster, "n1");
    assert_eq!(addresses(&cluster, &named("web")), ["198.51.100.1"], "its address outside");
    run_on(&mut cluster, "n2");
    assert_eq!(addresses(&cluster, &named("web")), ["198.51.100.1", "192.0.2.2"]);
    assert!(addresses(&cluster, &named("api")).is_empty(), "it is somebody else's");
    let excluded = json!({"metadata": {"labels": {"node.kubernetes.io/exclude-from-external-load-balancers": ""}}});
    cluster.edit(&ObjectRef::cluster(Resource::NODES, "n1"), excluded);
    cluster.settle();
    assert_eq!(addresses(&cluster, &named("web")), ["192.0.2.2"]);
}

#[test]
fn the_proxy_has_an_address_of_the_pool_that_moves_when_a_node_is_lost() {
    let service = ObjectRef::new(Resource::SERVICES, "kube-system", "ingress");
    let mut cluster = cluster();
    cluster.create(ingress("web", "ours", &["key"])).unwrap();
    ["n1", "n2"].iter().for_each(|node| run_on(&mut cluster, node));
    assert_eq!((cluster.get(&service), addresses(&cluster, &named("web")).len()), (None, 2));
    cluster.create(pool("192.0.2.100")).unwrap();
    cluster.settle();
    let state = |cluster: &Cluster| {
        let announcer = &cluster.get(&service).unwrap()["metadata"]["annotations"]["xebec.dev/announced-by"];
        (addresses(cluster, &named("web")), announcer.as_str().unwrap_or_default().to_owned())
    };
    assert_eq!(state(&cluster), (vec!["192.0.2.100".to_owned()], "n1".to_owned()));
    let lost = json!({"status": {"conditions": [{"type": "Ready", "status": "False", "lastTransitionTime": START}]}});
    cluster.edit(&ObjectRef::cluster(Resource::NODES, "n1"), lost);
    cluster.settle();
    assert_eq!(state(&cluster), (vec!["192.0.2.100".to_owned()], "n2".to_owned()));
    cluster.remove(&ObjectRef::new(Resource::CONFIG_MAPS, "kube-system", "xebec-network"));
    cluster.settle();
    assert_eq!((cluster.get(&service), addresses(&cluster, &named("web"))), (None, vec!["192.0.2.2".to_owned()]));
}

fn failover() -> ObjectRef {
    ObjectRef::new(Resource::SERVICES, "kube-system", "ingress-failover")
}

#[test]
fn while_the_proxy_of_a_node_is_replaced_its_ports_lead_to_others() {
    let mut cluster = cluster();
    cluster.create(ingress("web", "ours", &[])).unwrap();
    cluster.settle();
    assert_eq!(cluster.get(&failover()), None, "nobody is ready anywhere");
    run_on(&mut cluster, "n1");
    assert_eq!(addresses(&cluster, &failover()), ["192.0.2.2"]);
    let spec = &cluster.get(&failover()).unwrap()["spec"];
    let port = |name: &str, port: u16, pod_port: u16| json!({"name": name, "port": port, "protocol": "TCP", "targetPort": pod_port});
    assert_eq!(spec["ports"], json!([port("http", 80, 8080), port("https", 443, 8443)]));
    assert_eq!(spec["selector"], json!({"app.kubernetes.io/name": "xebec-ingress"}));
    run_on(&mut cluster, "n2");
    assert_eq!(cluster.get(&failover()), None);

    let is_on = |pod: &&Value| pod["spec"]["nodeName"] == "n1";
    let old = reference(cluster.all(Resource::PODS).into_iter().find(is_on).unwrap());
    cluster.delete(&old, None, None);
    cluster.settle();
    assert_eq!(addresses(&cluster, &failover()), ["192.0.2.1"], "by which other nodes know it");
    cluster.remove(&old);
    assert!(cluster.would(Controller::IngressDaemon, &proxy()).contains("nothing"), "before there is a new pod");
    run_on(&mut cluster, "n1");
    assert_eq!(cluster.get(&failover()), None);
}

#[test]
fn a_node_has_nobody_elses_proxy_where_its_ports_are_taken_or_clients_must_be_known() {
    let mut cluster = cluster();
    cluster.create(ingress("web", "ours", &[])).unwrap();
    run_on(&mut cluster, "n1");
    let is_there = |cluster: &mut Cluster| {
        cluster.settle();
        cluster.get(&failover()).is_some()
    };
    assert!(is_there(&mut cluster));
    let admitting = |ranges: Value| json!({"metadata": {"annotations": {"nginx.ingress.kubernetes.io/whitelist-source-range": ranges}}});
    cluster.edit(&named("web"), admitting(json!("192.0.2.0/24")));
    assert!(!is_there(&mut cluster), "the node's address may be admitted");
    cluster.edit(&named("web"), admitting(Value::Null));
    assert!(is_there(&mut cluster));
    let mut settings = pool("");
    settings["data"] = json!({"use-proxy-protocol": "True"});
    let map = reference(&settings);
    cluster.create(settings).unwrap();
    assert!(!is_there(&mut cluster), "other proxies would not believe the node");
    cluster.remove(&map);
    assert!(is_there(&mut cluster));
    let ports = json!([{"containerPort": 80, "hostPort": 80}]);
    let theirs = json!({"spec": {"nodeName": "n2", "containers": [{"name": "main", "image": "shop", "ports": ports}]}});
    cluster.create(pod("theirs", "theirs", theirs)).unwrap();
    assert!(!is_there(&mut cluster), "the port leads to their pod");
}

#[test]
fn a_service_of_the_name_that_is_somebody_elses_is_left_and_the_nodes_answer() {
    let mut cluster = cluster();
    let mut theirs = service("ingress", "theirs");
    theirs["metadata"]["namespace"] = json!("kube-system");
    cluster.create(theirs).unwrap();
    cluster.create(pool("192.0.2.100")).unwrap();
    cluster.create(ingress("web", "ours", &[])).unwrap();
    run_on(&mut cluster, "n2");
    assert_eq!(addresses(&cluster, &named("web")), ["192.0.2.2"]);
}

#[test]
fn whoever_takes_over_takes_the_rights_back_that_no_ingress_needs() {
    let present = cluster().objects;
    let objects = || {
        let surroundings = present.values().map(|(object, _)| object.clone());
        surroundings.chain([ingress("web", "ours", &["shop-key"])]).collect::<Vec<Value>>()
    };
    let kinds = [Resource::INGRESSES, Resource::ROLES, Resource::ROLE_BINDINGS];
    let actions = same_end(&kinds, &objects, &|cluster| {
        run_on(cluster, "n1");
        assert_eq!(addresses(cluster, &named("web")), ["198.51.100.1"]);
        cluster.remove(&named("web"));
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
fn a_status_that_somebody_else_writes_is_not_fought_over() {
    let mut cluster = cluster();
    cluster.create(ingress("web", "ours", &[])).unwrap();
    run_on(&mut cluster, "n1");
    cluster.edit(&named("web"), json!({"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.9"}]}}}));
    cluster.settle();
    assert_eq!(addresses(&cluster, &named("web")), ["192.0.2.9"]);
}

#[test]
fn ingresses_are_reached_by_ipv6_where_the_proxy_has_it() {
    let mut cluster = cluster();
    let both =
        json!([{"type": "InternalIP", "address": "192.0.2.2"}, {"type": "InternalIP", "address": "2001:db8::2"}]);
    cluster.edit(&ObjectRef::cluster(Resource::NODES, "n2"), json!({"status": {"addresses": both}}));
    cluster.create(ingress("web", "ours", &[])).unwrap();
    run_on(&mut cluster, "n2");
    assert_eq!(addresses(&cluster, &named("web")), ["192.0.2.2"]);
    let pods: Vec<ObjectRef> = cluster.all(Resource::PODS).into_iter().map(reference).collect();
    for pod in pods {
        cluster.edit(&pod, json!({"status": {"podIPs": [{"ip": "10.42.0.1"}, {"ip": "fd00:42::1"}]}}));
    }
    assert!(cluster.would(Controller::IngressStatus, &all()).contains(r#"{"ip":"192.0.2.2"},{"ip":"2001:db8::2"}"#));
}

#[test]
fn a_port_is_that_of_the_oldest_and_the_other_is_told() {
    let balanced = |name: &str, port: u16| {
        with(
            service(name, name),
            json!({"spec": {"type": "LoadBalancer", "ports": [{"port": port, "protocol": "TCP"}]}}),
        )
    };
    let mut cluster = cluster();
    cluster.create(balanced("old", 80)).unwrap();
    cluster.now = 1;
    cluster.create(ingress("plain", "ours", &[])).unwrap();
    cluster.create(ingress("secure", "ours", &["key"])).unwrap();
    cluster.settle();
    cluster.now = 2;
    cluster.create(balanced("new", 443)).unwrap();
    run_on(&mut cluster, "n1");
    check(
        &cluster,
        Controller::IngressStatus,
        &all(),
        expect![[r#"
            tell ingresses.networking.k8s.io/default/plain Warning PortTaken: Port 80/TCP of the nodes is that of Service default/old
            tell ingresses.networking.k8s.io/default/secure Warning PortTaken: Port 80/TCP of the nodes is that of Service default/old
        "#]],
    );
    assert!(addresses(&cluster, &named("plain")).is_empty());
    assert_eq!(addresses(&cluster, &named("secure")), ["198.51.100.1"], "by HTTPS");
    check(
        &cluster,
        Controller::ServiceLb,
        &ObjectRef::cluster(Resource::SERVICES, ""),
        expect![[r#"
            tell services/default/new Warning PortTaken: Port 443/TCP of the nodes is that of DaemonSet kube-system/ingress
        "#]],
    );
}

#[test]
fn a_daemon_set_of_the_name_that_is_somebody_elses_stays_as_it_is() {
    let labels = json!({"app": "ingress"});
    let theirs = json!({
        "apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "ingress", "namespace": "kube-system"},
        "spec": {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": {"containers": []}}},
    });
    let mut cluster = cluster();
    cluster.create(theirs.clone()).unwrap();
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
            tell ingresses.networking.k8s.io/default/web Warning NameTaken: Nobody serves this: DaemonSet kube-system/ingress is not the proxy's
        "#]],
    );
}

/// Whether the class that a cluster was given is the default.
fn given_beside(others: Vec<Value>) -> (Cluster, Option<Value>) {
    let mut cluster = Cluster::of(others.into_iter().chain([namespace("kube-system")]));
    cluster.settle();
    let class = cluster.get(&ObjectRef::cluster(Resource::INGRESS_CLASSES, "xebec")).cloned();
    let is_default =
        class.map(|class| class["metadata"]["annotations"]["ingressclass.kubernetes.io/is-default-class"].clone());
    (cluster, is_default)
}

#[test]
fn a_cluster_gets_its_class_once_and_as_the_default_if_there_is_no_other() {
    let (mut cluster, is_default) = given_beside(Vec::new());
    assert_eq!(is_default, Some(json!("true")));
    assert_eq!(given_beside(vec![class("theirs", "example.com/edge")]).1, Some(json!("false")));
    let served = with(ingress("old", "", &[]), json!({"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.9"}]}}}));
    assert_eq!(given_beside(vec![served]).1, Some(json!("false")), "somebody serves Ingresses");
    let class = ObjectRef::cluster(Resource::INGRESS_CLASSES, "xebec");
    cluster.remove(&class);
    cluster.edit(&ObjectRef::cluster(Resource::NAMESPACES, "kube-system"), json!({"metadata": {"labels": {"a": "b"}}}));
    cluster.settle();
    assert_eq!(cluster.get(&class), None, "whoever deleted it meant it");
}
