//! What people ask of the network in words that are not followed here.

use serde_json::Value;

use crate::Kind;
use crate::service::{SOURCE_RANGES, annotated_ranges};

/// Annotations by which Kubernetes keeps traffic in zones, in proportion to their cores.
const TOPOLOGY: [&str; 2] = ["service.kubernetes.io/topology-mode", "service.kubernetes.io/topology-aware-hints"];

pub(super) fn of(kind: &Kind, object: &Value) -> Vec<String> {
    match (kind.group, kind.plural) {
        ("", "services") => of_service(&object["metadata"]["annotations"]),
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
    fn policies_of_earlier_forms_are_told_of() {
        let kind = Kind { group: "policy.networking.k8s.io", plural: "adminnetworkpolicies", ..SERVICE };
        assert!(of(&kind, &json!({}))[0].contains("write a ClusterNetworkPolicy"));
    }
}
