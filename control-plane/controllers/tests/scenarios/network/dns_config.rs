//! Warnings for DNS configuration that the nodes do not support.

use super::*;

const CUSTOM_CONFIG_MAP: &str = "coredns-custom";

fn settings(text: &str) -> serde_json::Value {
    json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": CUSTOM_CONFIG_MAP, "namespace": "kube-system"},
        "data": {"mine.override": text, "README": "not a rule"},
    })
}

fn kube_dns_service(selector: serde_json::Value) -> serde_json::Value {
    json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": "kube-dns", "namespace": "kube-system"},
        "spec": {"clusterIP": "10.43.0.10", "selector": selector},
    })
}

#[test]
fn unsupported_directives_are_reported_on_the_config_map() {
    let text = "template IN A example {\n answer x\n}\nacl {\n block\n}\nhosts {\n 10.0.0.5 git.example\n}\n";
    let name = reference(&settings(text));
    let cluster = Cluster::of([kube_dns_service(json!(null)), settings(text)]);
    assert!(cluster.due.contains(&Key::new(Controller::NameRules, name.clone())));
    check(
        &cluster,
        Controller::NameRules,
        &name,
        expect![[r#"
            emit event configmaps/kube-system/coredns-custom Warning NotServed: not supported by the nodes' DNS servers: acl; template IN A example
        "#]],
    );
    let directives: String = (0..30).map(|number| format!("unknown{number:02} {}\n", "x".repeat(200))).collect();
    let output = Cluster::of([settings(&directives)]).describe_reconcile(Controller::NameRules, &name);
    assert!(output.ends_with("; and 20 more\n") && output.len() < 1024, "the message must fit in an event: {output}");
}

#[test]
fn no_warning_if_all_is_supported_or_a_custom_dns_server_is_used() {
    let output = |text: &str, selector| {
        Cluster::of([kube_dns_service(selector), settings(text)])
            .describe_reconcile(Controller::NameRules, &reference(&settings(text)))
    };
    assert_eq!(output("rewrite name suffix .a .b", json!({})), "nothing\n");
    assert_eq!(
        output("template IN A", json!({"k8s-app": "kube-dns"})),
        "nothing\n",
        "a user-provided CoreDNS handles the configuration"
    );
    let other = json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": CUSTOM_CONFIG_MAP, "namespace": "shop"},
        "data": {"mine.override": "template IN A"},
    });
    let name = reference(&other);
    assert!(!Cluster::of([other]).due.contains(&Key::new(Controller::NameRules, name)));
}
