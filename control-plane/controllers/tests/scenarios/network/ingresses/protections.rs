//! Ingress security: which nodes run the proxy, which Secrets it may read, and which namespace owns a host.

use super::*;

const LABEL: &str = "node-restriction.kubernetes.io/ingress";

fn config_map(name: &str) -> ObjectRef {
    ObjectRef::new(Resource::CONFIG_MAPS, "kube-system", name)
}

fn cluster_with_mode(mode: &str) -> Cluster {
    let mut cluster = cluster();
    let metadata = json!({"name": "xebec-security", "namespace": "kube-system"});
    let settings =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"ingress-nodes": mode}});
    cluster.create(settings).unwrap();
    cluster
}

/// Returns the nodes that have a proxy pod.
fn proxy_nodes(cluster: &mut Cluster) -> Vec<&'static str> {
    cluster.settle();
    let pods = cluster.all(Resource::PODS);
    let has_pod =
        |node: &&str| pods.iter().any(|pod| pod["spec"]["affinity"].to_string().contains(&format!("\"{node}\"")));
    ["n1", "n2", "n3"].into_iter().filter(has_pod).collect()
}

fn edit_node(cluster: &mut Cluster, name: &str, patch: Value) {
    cluster.edit(&ObjectRef::cluster(Resource::NODES, name), patch);
}

fn tainted() -> Value {
    json!({"spec": {"taints": [{"key": "builds", "effect": "NoSchedule"}]}})
}

fn control_plane() -> Value {
    json!({"metadata": {"labels": {"node-role.kubernetes.io/control-plane": "true"}}})
}

/// Returns a cluster that enforces the node label, in which n1 and n2 are masters.
fn cluster_of_masters() -> Cluster {
    let mut cluster = cluster_with_mode("enforce");
    edit_node(&mut cluster, "n1", control_plane());
    edit_node(&mut cluster, "n2", control_plane());
    cluster
}

#[test]
fn a_worker_that_joined_before_the_first_ingress_gets_no_proxy() {
    let mut cluster = cluster_of_masters();
    cluster.create(node("n3", "True")).unwrap();
    cluster.create(ingress("web", "ours", &[])).unwrap();
    assert_eq!(proxy_nodes(&mut cluster), ["n1", "n2"]);
}

#[test]
fn an_ingress_without_a_proxy_node_gets_an_event_with_the_remedy() {
    let mut cluster = cluster_with_mode("enforce");
    cluster.create(ingress("web", "ours", &[])).unwrap();
    assert!(proxy_nodes(&mut cluster).is_empty());
    let actions = cluster.describe_reconcile(Controller::IngressStatus, &all());
    assert!(actions.contains("NoProxyNode") && actions.contains(&format!("--overwrite {LABEL}=true")), "{actions}");
    edit_node(&mut cluster, "n2", json!({"metadata": {"labels": {LABEL: "true"}}}));
    assert_eq!(proxy_nodes(&mut cluster), ["n2"]);
    assert!(!cluster.describe_reconcile(Controller::IngressStatus, &all()).contains("NoProxyNode"));
    edit_node(&mut cluster, "n2", json!({"metadata": {"labels": {LABEL: "false"}}}));
    assert!(cluster.due.contains(&Key::new(Controller::IngressStatus, all())));
}

#[test]
fn a_node_that_joins_later_gets_no_proxy_until_an_administrator_labels_it() {
    let mut cluster = cluster_of_masters();
    cluster.create(ingress("web", "ours", &[])).unwrap();
    assert_eq!(proxy_nodes(&mut cluster), ["n1", "n2"]);
    cluster.create(node("n3", "True")).unwrap();
    assert_eq!(proxy_nodes(&mut cluster), ["n1", "n2"]);
    cluster.remove(&proxy());
    assert_eq!(proxy_nodes(&mut cluster), ["n1", "n2"], "a recreated DaemonSet does not select n3 either");
    edit_node(&mut cluster, "n3", with(tainted(), json!({"metadata": {"labels": {LABEL: "true"}}})));
    assert_eq!(proxy_nodes(&mut cluster), ["n1", "n2", "n3"]);
}

#[test]
fn tainted_and_excluded_nodes_get_no_proxy() {
    let mut cluster = cluster_of_masters();
    let excluded =
        |value| json!({"metadata": {"labels": {"node.kubernetes.io/exclude-from-external-load-balancers": value}}});
    cluster.create(with(with(node("n3", "True"), control_plane()), excluded(json!("")))).unwrap();
    cluster.create(ingress("web", "ours", &[])).unwrap();
    assert_eq!(proxy_nodes(&mut cluster), ["n1", "n2"]);
    edit_node(&mut cluster, "n3", excluded(Value::Null));
    edit_node(&mut cluster, "n2", tainted());
    assert_eq!(proxy_nodes(&mut cluster), ["n1"]);
    edit_node(&mut cluster, "n2", json!({"spec": {"taints": null}}));
    assert_eq!(proxy_nodes(&mut cluster), ["n1", "n2"]);
}

#[test]
fn the_first_node_of_a_cluster_gets_the_proxy_only_with_the_control_plane_role() {
    let mut cluster = cluster_with_mode("enforce");
    ["n1", "n2"].iter().for_each(|name| cluster.remove(&ObjectRef::cluster(Resource::NODES, name)));
    cluster.create(ingress("web", "ours", &[])).unwrap();
    cluster.settle();
    cluster.create(node("n3", "True")).unwrap();
    assert!(proxy_nodes(&mut cluster).is_empty());
    edit_node(&mut cluster, "n3", control_plane());
    assert_eq!(proxy_nodes(&mut cluster), ["n3"]);
}

#[test]
fn an_upgraded_cluster_is_warned_and_keeps_its_proxies_until_it_enforces_the_label() {
    let mut cluster = cluster_with_mode("warn");
    cluster.create(ingress("web", "ours", &[])).unwrap();
    cluster.settle();
    cluster.create(with(node("n3", "True"), tainted())).unwrap();
    let n3 = ObjectRef::cluster(Resource::NODES, "n3");
    assert!(cluster.due.contains(&Key::new(Controller::IngressDaemon, n3.clone())));
    assert!(cluster.describe_reconcile(Controller::IngressDaemon, &n3).contains("IngressKeysExposed"));
    assert_eq!(proxy_nodes(&mut cluster), ["n1", "n2", "n3"]);
    cluster.edit(&config_map("xebec-security"), json!({"data": {"ingress-nodes": "enforce"}}));
    assert_eq!(proxy_nodes(&mut cluster), ["n1", "n2"]);
    cluster.edit(&config_map("xebec-security"), json!({"data": {"ingress-nodes": "warn"}}));
    assert_eq!(proxy_nodes(&mut cluster), ["n1", "n2", "n3"]);
    cluster.remove(&ingress_ref("web"));
    cluster.settle();
    assert_eq!(cluster.get(&proxy()), None, "no user has changed it");
}

#[test]
fn the_proxy_may_not_read_secrets_that_hold_no_certificate() {
    let mut cluster = cluster();
    cluster.create(ingress("web", "ours", &["database", "key", "registry"])).unwrap();
    cluster.settle();
    for (name, kind, key) in [
        ("database", "Opaque", "password"),
        ("key", "kubernetes.io/tls", "tls.key"),
        ("registry", "kubernetes.io/dockerconfigjson", "tls.key"),
    ] {
        let metadata = json!({"name": name, "namespace": "default"});
        let secret =
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": kind, "data": {key: "eA=="}});
        cluster.create(secret).unwrap();
    }
    cluster.settle();
    let role = cluster.get(&ObjectRef::new(Resource::ROLES, "default", "system:ingress")).unwrap();
    assert_eq!(role["rules"][0]["resourceNames"], json!(["key"]));
}

#[test]
fn a_host_stays_with_the_namespace_that_claimed_it_first() {
    let mut cluster = cluster();
    cluster.create(ingress("old", "ours", &[])).unwrap();
    cluster.advance_time(2, |_| {});
    let rules = json!({"spec": {"rules": [{"host": "*.shop.example"}]}});
    let owner = with(ingress("web", "ours", &[]), with(rules.clone(), json!({"metadata": {"namespace": "shop"}})));
    cluster.create(owner).unwrap();
    cluster.settle();
    cluster.edit(&ingress_ref("old"), rules);
    cluster.settle();
    let record = |cluster: &Cluster| cluster.get(&config_map("xebec-hosts")).unwrap().clone();
    assert_eq!(record(&cluster)["data"], json!({"_.shop.example": "shop"}));
    assert_eq!(record(&cluster)["metadata"]["annotations"]["xebec.dev/cluster-ranges"], "10.42.0.0/16");
    cluster.remove(&ObjectRef::new(Resource::INGRESSES, "shop", "web"));
    cluster.settle();
    assert_eq!(record(&cluster)["data"], json!({"_.shop.example": "default"}));
}

#[test]
fn recorded_wildcard_that_only_a_certificate_names_is_released() {
    let mut cluster = cluster();
    let spec = json!({"rules": [{"host": "www.home.example"}], "tls": [{"hosts": ["*.home.example"]}]});
    cluster.create(with(ingress("web", "ours", &[]), json!({"spec": spec}))).unwrap();
    cluster.settle();
    cluster.edit(&config_map("xebec-hosts"), json!({"data": {"_.home.example": "default"}}));
    let wiki = json!({"metadata": {"namespace": "shop"}, "spec": {"rules": [{"host": "wiki.home.example"}]}});
    cluster.create(with(ingress("wiki", "ours", &[]), wiki)).unwrap();
    cluster.settle();
    let expected = json!({"wiki.home.example": "shop", "www.home.example": "default"});
    assert_eq!(cluster.get(&config_map("xebec-hosts")).unwrap()["data"], expected);
}

#[test]
fn ingress_of_an_unknown_class_reserves_its_host() {
    let mut cluster = cluster();
    let in_shop = |name, class| with(ingress(name, class, &["key"]), json!({"metadata": {"namespace": "shop"}}));
    cluster.create(in_shop("web", "ours")).unwrap();
    cluster.settle();
    cluster.create(ingress("waiting", "ours", &["key"])).unwrap();
    cluster.create(in_shop("reserved-hosts", "none")).unwrap();
    cluster.remove(&ObjectRef::new(Resource::INGRESSES, "shop", "web"));
    cluster.settle();
    assert_eq!(cluster.get(&config_map("xebec-hosts")).unwrap()["data"], json!({"shop.example": "shop"}));
}

#[test]
fn one_namespace_cannot_exhaust_the_host_ownership_record() {
    let mut cluster = cluster();
    let rules: Vec<Value> = (0..5_000).map(|number| json!({"host": format!("{number}.many.example")})).collect();
    cluster.create(with(ingress("many", "ours", &[]), json!({"spec": {"rules": rules}}))).unwrap();
    cluster.create(with(ingress("web", "ours", &["key"]), json!({"metadata": {"namespace": "shop"}}))).unwrap();
    cluster.settle();
    let data = cluster.get(&config_map("xebec-hosts")).unwrap()["data"].as_object().unwrap();
    assert!(data.len() < 2_000 && data["shop.example"] == "shop", "{}", data.len());
}
