//! Service: a stable address in front of a set of pods.

use jiff::Timestamp;
use serde_json::{Value, json};
use xebec_model::field::FieldErrors;
use xebec_model::networking::family::Family;
use xebec_model::value::{self, entries, list, number, text};
use xebec_model::{kinds as descriptors, names};

use crate::checks;
use crate::checks::rule::FieldRule;
use crate::columns::{Column, cells};
use crate::defaults::FieldDefault;
use crate::kind::{Kind, Strategy};
use crate::validation;

pub static SERVICE: Kind = Kind {
    shown_deleted: true,
    name_rule: names::dns_1035_label,
    columns: &[
        Column::NAME,
        Column::text("Type", "How the Service is exposed.", |o, _| json!(text(o, "/spec/type").unwrap_or_default())),
        Column::text("Cluster-IP", "The cluster IP address.", |o, _| cells::or_none(o, "/spec/clusterIP")),
        Column::text("External-IP", "The external addresses.", external_ip),
        Column::text("Port(s)", "The ports, with the node port where there is one.", ports),
        Column::AGE,
        Column::text("Selector", "The label selector for the backend pods.", |o, _| cells::map(o, "/spec/selector"))
            .wide(),
    ],
    selectable: |o| {
        vec![
            ("spec.clusterIP", text(o, "/spec/clusterIP").unwrap_or_default().to_owned()),
            ("spec.type", text(o, "/spec/type").unwrap_or_default().to_owned()),
        ]
    },
    defaults: &[FieldDefault::text("spec.type", "ClusterIP"), FieldDefault::text("spec.sessionAffinity", "None")],
    rules: &[
        FieldRule::one_of("spec.ipFamilyPolicy", &["PreferDualStack", "RequireDualStack", "SingleStack"]),
        FieldRule::max_items("spec.ipFamilies", 2),
        FieldRule::one_of("spec.ipFamilies[]", &["IPv4", "IPv6"]),
        FieldRule::one_of("spec.trafficDistribution", &["PreferClose", "PreferSameNode", "PreferSameZone"]),
        FieldRule::named("spec.loadBalancerClass", names::qualified_name),
        FieldRule::within("spec.healthCheckNodePort", 0, 65_535),
        FieldRule::named("spec.ports[].appProtocol", names::qualified_name),
    ],
    strategy: &ServiceStrategy,
    ..Kind::new(&descriptors::SERVICE)
};

fn external_ip(service: &Value, _: Timestamp) -> Value {
    let listed = list(service, "/spec/externalIPs").iter().filter_map(Value::as_str);
    let ingress = list(service, "/status/loadBalancer/ingress");
    let balancer = ingress.iter().filter_map(|i| text(i, "/ip").or_else(|| text(i, "/hostname")));
    match text(service, "/spec/type") {
        Some("ExternalName") => cells::or_none(service, "/spec/externalName"),
        Some("LoadBalancer") if ingress.is_empty() && list(service, "/spec/externalIPs").is_empty() => {
            json!("<pending>")
        }
        Some("LoadBalancer") => cells::join(balancer.chain(listed)),
        _ => cells::join(listed),
    }
}

fn ports(service: &Value, _: Timestamp) -> Value {
    let port = |p: &Value| {
        let (port_number, protocol) = (number(p, "/port").unwrap_or(0), text(p, "/protocol").unwrap_or("TCP"));
        match number(p, "/nodePort").filter(|n| *n > 0) {
            Some(node_port) => format!("{port_number}:{node_port}/{protocol}"),
            None => format!("{port_number}/{protocol}"),
        }
    };
    let texts: Vec<String> = list(service, "/spec/ports").iter().map(port).collect();
    cells::join(texts.iter().map(String::as_str))
}

/// The registry allocates the cluster IP, because that requires knowing which addresses are in use.
struct ServiceStrategy;

impl Strategy for ServiceStrategy {
    fn default(&self, service: &mut Value) {
        let Some(spec) = value::child(service, "spec") else { return };
        traffic_defaults(spec);
        value::items(spec, "ports").for_each(port_defaults);
    }

    fn prepare_create(&self, service: &mut Value) {
        let Some(spec) = value::child(service, "spec") else { return };
        if !is_external_name(spec) {
            family_defaults(spec);
        }
    }

    fn prepare_update(&self, new: &mut Value, old: &Value) {
        let Some(spec) = value::child(new, "spec") else { return };
        drop_fields_of_old_type(spec, &old["spec"]);
        match (is_external_name(&old["spec"]), is_external_name(spec)) {
            (_, true) => return,
            (true, false) => return family_defaults(spec),
            (false, false) => {}
        }
        for key in ["clusterIP", "clusterIPs", "ipFamilies", "ipFamilyPolicy"] {
            if let Some(before) = old.pointer(&format!("/spec/{key}")) {
                value::fill(spec, key, before.clone());
            }
        }
        keep_node_ports(spec, old);
    }

    fn validate(&self, service: &Value) -> FieldErrors {
        checks::typed(service, validation::networking::service::validate)
    }

    fn validate_update(&self, new: &Value, old: &Value) -> FieldErrors {
        validation::networking::service::validate_update(new, old)
    }
}

/// Whether the Service is of type ExternalName, which has no address and so no IP family.
fn is_external_name(spec: &Value) -> bool {
    text(spec, "/type") == Some("ExternalName")
}

/// Defaults the first IP family from the cluster IP. The registry adds the second family, and defaults the policy of a
/// headless Service without a selector.
fn family_defaults(spec: &mut Value) {
    let address = text(spec, "/clusterIP").unwrap_or_default();
    let is_headless_without_selector = address == "None" && entries(spec, "/selector").next().is_none();
    let family = Family::of_text(address).name();
    value::fill(spec, "ipFamilies", json!([family]));
    if !is_headless_without_selector {
        value::fill(spec, "ipFamilyPolicy", "SingleStack");
    }
}

fn port_defaults(port: &mut Value) {
    value::fill(port, "protocol", "TCP");
    let unset = port.get("targetPort").is_none_or(|target| value::is_unset(target) || *target == 0);
    if let Some(number) = port.get("port").filter(|_| unset).cloned() {
        port["targetPort"] = number;
    }
}

/// Whether the Service type has node ports.
fn has_node_ports(spec: &Value) -> bool {
    matches!(text(spec, "/type"), Some("NodePort" | "LoadBalancer"))
}

/// Handles a type change that leaves behind fields which the new type does not support. Unchanged fields are dropped;
/// fields that the client changed are kept, so that validation rejects them.
fn drop_fields_of_old_type(spec: &mut Value, old: &Value) {
    const ADDRESSES: [&str; 5] = ["clusterIP", "clusterIPs", "ipFamilies", "ipFamilyPolicy", "internalTrafficPolicy"];
    let is = |spec: &Value, word: &str| text(spec, "/type") == Some(word);
    if is(spec, "ExternalName") && !is(old, "ExternalName") {
        drop_unchanged(spec, old, &ADDRESSES);
    }
    if has_node_ports(old) && !has_node_ports(spec) {
        drop_unchanged(spec, old, &["externalTrafficPolicy"]);
        for port in value::items(spec, "ports") {
            let before = list(old, "/ports").iter().find(|p| same_port(p, port));
            drop_unchanged(port, before.unwrap_or(&Value::Null), &["nodePort"]);
        }
    }
    if is(old, "LoadBalancer") && !is(spec, "LoadBalancer") {
        drop_unchanged(spec, old, &["allocateLoadBalancerNodePorts", "loadBalancerClass", "healthCheckNodePort"]);
    }
}

fn drop_unchanged(new: &mut Value, old: &Value, keys: &[&str]) {
    for key in keys.iter().filter(|key| new.get(**key) == old.get(**key)).copied().collect::<Vec<_>>() {
        new.as_object_mut().and_then(|map| map.remove(key));
    }
}

fn same_port(a: &Value, b: &Value) -> bool {
    a.get("port") == b.get("port") && a.get("protocol") == b.get("protocol")
}

fn traffic_defaults(spec: &mut Value) {
    let has_client_ip_affinity = spec["sessionAffinity"] == "ClientIP";
    let config = has_client_ip_affinity.then(|| value::child(spec, "sessionAffinityConfig")).flatten();
    if let Some(client) = config.and_then(|config| value::child(config, "clientIP")) {
        value::fill(client, "timeoutSeconds", 10_800);
    }
    if spec["sessionAffinity"] == "None"
        && let Some(spec) = spec.as_object_mut()
    {
        spec.remove("sessionAffinityConfig");
    }
    let kind = text(spec, "/type").map(str::to_owned);
    if kind.as_deref() != Some("ExternalName") {
        value::fill(spec, "internalTrafficPolicy", "Cluster");
    }
    if matches!(kind.as_deref(), Some("NodePort" | "LoadBalancer")) {
        value::fill(spec, "externalTrafficPolicy", "Cluster");
    }
    if kind.as_deref() == Some("LoadBalancer") {
        value::fill(spec, "allocateLoadBalancerNodePorts", true);
    }
}

/// Keeps the existing node port of each port that the update leaves without one, if the Service type still has node
/// ports.
fn keep_node_ports(spec: &mut Value, old: &Value) {
    if !has_node_ports(spec) {
        return;
    }
    for port in value::items(spec, "ports") {
        let before = list(old, "/spec/ports").iter().find(|p| same_port(p, port)).and_then(|p| number(p, "/nodePort"));
        if let Some(before) = before {
            value::fill_number(port, "nodePort", before);
        }
    }
}
