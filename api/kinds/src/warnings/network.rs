//! Warnings for network settings that are unsupported or likely to conflict.

use serde_json::Value;
use xebec_model::field::FieldPath;
use xebec_model::networking::reserved_ports;
use xebec_model::networking::service::{SOURCE_RANGES, annotated_ranges};
use xebec_model::value::list;

use crate::Kind;

/// Annotations for Kubernetes' topology aware routing, which keeps traffic within zones in proportion to their CPU
/// cores.
const TOPOLOGY_ANNOTATIONS: [&str; 2] =
    ["service.kubernetes.io/topology-mode", "service.kubernetes.io/topology-aware-hints"];

pub(super) fn for_object(kind: &Kind, object: &Value) -> Vec<String> {
    match (kind.group, kind.plural) {
        ("", "services") => {
            [annotation_warnings(&object["metadata"]["annotations"]), reserved_service_ports(&object["spec"])].concat()
        }
        ("policy.networking.k8s.io", "adminnetworkpolicies" | "baselineadminnetworkpolicies") => {
            vec![format!("{} are not enforced: use a ClusterNetworkPolicy, which replaces them", kind.plural)]
        }
        _ => Vec::new(),
    }
}

fn annotation_warnings(annotations: &Value) -> Vec<String> {
    let is_on = |key: &&str| annotations[*key].as_str().is_some_and(|mode| mode.eq_ignore_ascii_case("auto"));
    let topology = TOPOLOGY_ANNOTATIONS.into_iter().filter(is_on).map(|key| {
        format!(
            "metadata.annotations[{key}]: annotation has no effect; set spec.trafficDistribution to \
             PreferSameZone"
        )
    });
    let ranges = annotated_ranges(annotations[SOURCE_RANGES].as_str().unwrap_or_default());
    let invalid = ranges.filter(|range| range.parse::<ipnetwork::IpNetwork>().is_err()).map(|range| {
        format!(
            "metadata.annotations[{SOURCE_RANGES}]: \"{range}\" is not a valid CIDR (e.g. 192.0.2.0/24) and \
             matches no clients"
        )
    });
    topology.chain(invalid).collect()
}

/// Only a Service that is reachable on node addresses can conflict with the cluster's own ports.
fn reserved_service_ports(spec: &Value) -> Vec<String> {
    let is_external = spec["type"] == "LoadBalancer" || !list(spec, "/externalIPs").is_empty();
    if is_external { reserved_ports_in(spec, "port", &FieldPath::new("spec")) } else { Vec::new() }
}

/// Returns a warning for each entry in the `ports` of a Service spec or container whose `field` is a reserved port.
pub(super) fn reserved_ports_in(owner: &Value, field: &str, path: &FieldPath) -> Vec<String> {
    let warning = |(index, port): (usize, &Value)| {
        let warning = reserved_ports::warning(port["protocol"].as_str().unwrap_or("TCP"), port[field].as_i64()?)?;
        Some(format!("{}: {warning}", path.child("ports").index(index).child(field)))
    };
    list(owner, "/ports").iter().enumerate().filter_map(warning).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use xebec_model::kinds::KindDescriptor;

    use super::*;
    use crate::kinds::SERVICE;

    #[test]
    fn warns_about_ineffective_annotations() {
        let warnings = |annotations: Value| for_object(&SERVICE, &json!({"metadata": {"annotations": annotations}}));
        assert!(
            warnings(json!({TOPOLOGY_ANNOTATIONS[0]: "Disabled", SOURCE_RANGES: "192.0.2.0/24, 2001:db8::/64"}))
                .is_empty()
        );
        let warnings = warnings(json!({TOPOLOGY_ANNOTATIONS[0]: "Auto", SOURCE_RANGES: "192.0.2.0/24,office"}));
        assert!(warnings[0].ends_with("set spec.trafficDistribution to PreferSameZone"), "{warnings:?}");
        assert!(warnings[1].contains("\"office\" is not a valid CIDR") && warnings.len() == 2, "{warnings:?}");
    }

    #[test]
    fn warns_about_reserved_ports_exposed_on_hosts() {
        let warnings = |kind: &Kind, spec: Value| crate::warnings::for_object(kind, &json!({"spec": spec}), None);
        let ports = json!([{"port": 80}, {"port": 6444}, {"port": 8472, "protocol": "UDP"}]);
        assert!(warnings(&SERVICE, json!({"ports": ports})).is_empty());
        let balanced = warnings(&SERVICE, json!({"type": "LoadBalancer", "ports": ports}));
        assert!(
            balanced[0].starts_with("spec.ports[1].port: 6444/TCP is reserved on masters for Raft"),
            "{balanced:?}"
        );
        assert!(balanced[1].starts_with("spec.ports[2].port: 8472/UDP is reserved on nodes"), "{balanced:?}");
        let containers = json!([{"ports": [{"containerPort": 80, "hostPort": 10250}]}]);
        let pod = warnings(&crate::kinds::POD, json!({"containers": containers}));
        assert!(pod[0].starts_with("spec.containers[0].ports[0].hostPort: 10250/TCP is reserved"), "{pod:?}");
        assert!(warnings(&crate::kinds::POD, json!({"hostNetwork": true, "containers": containers})).is_empty());
    }

    #[test]
    fn warns_about_superseded_policy_kinds() {
        static POLICY: KindDescriptor = KindDescriptor {
            group: "policy.networking.k8s.io",
            plural: "adminnetworkpolicies",
            ..KindDescriptor::BASE
        };
        let kind = Kind { descriptor: &POLICY, ..SERVICE };
        assert!(for_object(&kind, &json!({}))[0].contains("use a ClusterNetworkPolicy"));
    }
}
