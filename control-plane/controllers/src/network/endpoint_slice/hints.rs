//! Topology hints for the endpoints of a Service that sets `trafficDistribution`.

use serde_json::{Value, json};

/// Returns the hints, if any, for an endpoint on this node and in this zone.
pub(super) fn hints(distribution: Option<&str>, node: &str, zone: Option<&str>) -> Option<Value> {
    let by_node = match distribution? {
        "PreferSameNode" => true,
        "PreferSameZone" | "PreferClose" => false,
        _ => return None,
    };
    let mut hints = json!({});
    if let Some(zone) = zone {
        hints["forZones"] = json!([{"name": zone}]);
    }
    if by_node {
        hints["forNodes"] = json!([{"name": node}]);
    }
    (by_node || zone.is_some()).then_some(hints)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hints_follow_traffic_distribution() {
        let (zone, node) = (json!([{"name": "z1"}]), json!([{"name": "n1"}]));
        for (distribution, node_zone, expect) in [
            (None, Some("z1"), None),
            (Some("PreferClose"), Some("z1"), Some(json!({"forZones": zone}))),
            (Some("PreferSameZone"), Some("z1"), Some(json!({"forZones": zone}))),
            (Some("PreferSameZone"), None, None),
            (Some("PreferSameNode"), Some("z1"), Some(json!({"forNodes": node, "forZones": zone}))),
            (Some("PreferSameNode"), None, Some(json!({"forNodes": node}))),
        ] {
            assert_eq!(hints(distribution, "n1", node_zone), expect, "{distribution:?} {node_zone:?}");
        }
    }
}
