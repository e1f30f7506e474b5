//! What people ask of the network in words that are not followed here.

use serde_json::Value;

use crate::field::FieldPath;
use crate::service::{SOURCE_RANGES, annotated_ranges};
use crate::value::list;
use crate::{Kind, reserved_ports};

/// Annotations by which Kubernetes keeps traffic in zones, in proportion to their cores.
const TOPOLOGY: [&str; 2] = ["service.kubernetes.io/topology-mode", "service.kubernetes.io/topology-aware-hints"];

pub(super) fn of(kind: &Kind, object: &Value) -> Vec<String> {
    match (kind.group, kind.plural) {
        ("", "services") => {
            [of_service(&object["metadata"]["annotations"]), reserved_service_ports(&object["spec"])].concat()
        }
        ("policy.networking.k8s.io", "adminnetworkpolicies" | "baselineadminnetworkpolicies") => {
            vec![format!(
                "nodes do not follow {}: write a ClusterNetworkPolicy, which has taken their place",
                kind.plural
            )]
        }
        _ => Vec::new(),
    }
}

fn of_service(annotations: &Value) -> Vec<String> {
    let is_on = |key: &&str| annotations[*key].as_str().is_some_and(|mode| mode.eq_ignore_ascii_case("auto"));
    let topology = TOPOLOGY.into_iter().filter(is_on).map(|key| {
        format!("metadata.annotations[{key}]: nothing acts on it; set spec.trafficDistribution to PreferSameZone")
    });
    let ranges = annotated_ranges(annotations[SOURCE_RANGES].as_str().unwrap_or_default());
    let wrong = ranges.filter(|range| range.parse::<ipnetwork::IpNetwork>().is_err()).map(|range| {
        format!(
            "metadata.annotations[{SOURCE_RANGES}]: \"{range}\" is no range such as 192.0.2.0/24, and lets nobody in"
        )
    });
    topology.chain(wrong).collect()
}

/// Only a Service that may be reached at the nodes' addresses can conflict with the cluster's own ports.
fn reserved_service_ports(spec: &Value) -> Vec<String> {
    let is_external = spec["type"] == "LoadBalancer" || !list(spec, "/externalIPs").is_empty();
    if is_external { reserved_ports_in(spec, "port", &FieldPath::new("spec")) } else { Vec::new() }
}

/// A warning for each of the `ports` of a Service's spec or of a container whose `field` names a reserved port.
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

    use super::*;
    use crate::kinds::SERVICE;

    #[test]
    fn annotations_that_do_nothing_are_told_of() {
        let said = |annotations: Value| of(&SERVICE, &json!({"metadata": {"annotations": annotations}}));
        assert!(said(json!({TOPOLOGY[0]: "Disabled", SOURCE_RANGES: "192.0.2.0/24, 2001:db8::/64"})).is_empty());
        let said = said(json!({TOPOLOGY[0]: "Auto", SOURCE_RANGES: "192.0.2.0/24,office"}));
        assert!(said[0].ends_with("set spec.trafficDistribution to PreferSameZone"), "{said:?}");
        assert!(said[1].contains("\"office\" is no range") && said.len() == 2, "{said:?}");
    }

    #[test]
    fn reserved_ports_get_a_warning_where_they_would_be_taken_from_a_machine() {
        let warnings = |kind: &Kind, spec: Value| crate::advice::of(kind, &json!({"spec": spec}), None);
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
    fn policies_of_earlier_forms_are_told_of() {
        let kind = Kind { group: "policy.networking.k8s.io", plural: "adminnetworkpolicies", ..SERVICE };
        assert!(of(&kind, &json!({}))[0].contains("write a ClusterNetworkPolicy"));
    }
}
