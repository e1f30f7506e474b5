//! Detects whether the administrator has already allowed our traffic. Some tables can be changed only by their owner;
//! if such a table mentions the traffic that we would accept, it is assumed to be configured correctly.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnetwork::IpNetwork;
use serde_json::Value;

use super::{CATCH_ALL_STATEMENTS, entries, statements};
use crate::network::routes::OVERLAY_PORT;

/// Whether a rule in the table matches on a source range that covers `source`.
pub fn mentions_source(table: &Value, source: IpNetwork) -> bool {
    matches(table, "saddr").filter_map(network).any(|range| covers(range, source))
}

/// Whether `network` contains all of `part`.
pub(super) fn covers(network: IpNetwork, part: IpNetwork) -> bool {
    network.contains(part.network()) && network.contains(part.broadcast())
}

/// Whether the table has a rule for traffic from other nodes: by the overlay port, by their addresses, by a named set
/// that may contain them, or by accepting everything on their interface.
pub fn mentions_nodes(table: &Value, nodes: &BTreeSet<IpAddr>, device: Option<&str>) -> bool {
    let is_named_set = |source: &Value| source.as_str().is_some_and(|source| source.starts_with('@'));
    matches(table, "dport").any(|port| has_port(port, OVERLAY_PORT))
        || matches(table, "saddr").any(is_named_set)
        || nodes.iter().all(|node| mentions_source(table, (*node).into()))
        || device.is_some_and(|device| trusts(table, device))
}

/// Returns the values that the table's rules compare this packet field with.
fn matches<'a>(table: &'a Value, field: &'a str) -> impl Iterator<Item = &'a Value> {
    let matches = entries(table, "rule").flat_map(statements).filter(|(name, _)| *name == "match");
    let of_field = matches.filter(move |(_, matcher)| matcher["left"]["payload"]["field"] == field);
    of_field.flat_map(|(_, matcher)| values(&matcher["right"]))
}

/// Returns a single value, or the elements of an anonymous set.
fn values(right: &Value) -> &[Value] {
    right["set"].as_array().map_or(std::slice::from_ref(right), Vec::as_slice)
}

fn network(value: &Value) -> Option<IpNetwork> {
    let prefix = &value["prefix"];
    match (value.as_str(), prefix["len"].as_u64()) {
        (Some(address), _) => address.parse().ok(),
        (None, length) => IpNetwork::new(prefix["addr"].as_str()?.parse().ok()?, u8::try_from(length?).ok()?).ok(),
    }
}

fn has_port(value: &Value, port: u16) -> bool {
    let range = &value["range"];
    let [first, last] = if range.is_array() { [&range[0], &range[1]] } else { [value, value] };
    first.as_u64().zip(last.as_u64()).is_some_and(|(first, last)| (first..=last).contains(&port.into()))
}

/// Whether the table sends traffic from this interface to a chain that accepts everything, like firewalld's `trusted`
/// zone.
fn trusts(table: &Value, device: &str) -> bool {
    let is_by_device = |rule: &&Value| {
        let mut matches = statements(rule).filter(|(name, _)| *name == "match");
        matches.all(|(_, matcher)| matcher["left"]["meta"]["key"] == "iifname" && matcher["right"] == device)
    };
    let targets = entries(table, "rule").filter(is_by_device).flat_map(statements);
    let mut targets =
        targets.filter(|(name, _)| matches!(name.as_str(), "jump" | "goto")).map(|(_, verdict)| &verdict["target"]);
    targets.any(|chain| entries(table, "rule").any(|rule| rule["chain"] == *chain && accepts_all(rule)))
}

fn accepts_all(rule: &Value) -> bool {
    let statement_names = || statements(rule).map(|(name, _)| name.as_str());
    statement_names().all(|name| name == "accept" || CATCH_ALL_STATEMENTS.contains(&name))
        && statement_names().any(|name| name == "accept")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Returns a rule that matches `right` against `left` and goes to another chain.
    fn rule(left: Value, right: Value) -> Value {
        let found = json!({"match": {"op": "==", "left": left, "right": right}});
        json!({"rule": {"chain": "zones", "expr": [found, {"goto": {"target": "trusted"}}]}})
    }

    fn field(field: &str) -> Value {
        json!({"payload": {"protocol": "ip", "field": field}})
    }

    #[test]
    fn source_is_recognized_in_prefixes_and_sets() {
        let pods: IpNetwork = "10.42.0.0/16".parse().unwrap();
        let check = |right: Value, expect: bool| {
            let table = json!({"nftables": [rule(field("saddr"), right.clone())]});
            assert_eq!(mentions_source(&table, pods), expect, "{right}");
        };
        let prefix = |address: &str, length: u8| json!({"prefix": {"addr": address, "len": length}});
        check(prefix("10.42.0.0", 16), true);
        check(prefix("10.0.0.0", 8), true);
        check(prefix("10.42.0.0", 24), false);
        check(json!({"set": ["192.0.2.1", prefix("10.42.0.0", 16)]}), true);
        check(json!("10.42.0.0"), false);
    }

    #[test]
    fn node_traffic_is_recognized_by_port_address_or_interface() {
        let nodes = BTreeSet::from(["192.0.2.2", "192.0.2.3"].map(|node| node.parse::<IpAddr>().unwrap()));
        let check = |rules: &[Value], expect: bool| {
            let accepts = json!({"rule": {"chain": "trusted", "expr": [{"counter": {}}, {"accept": null}]}});
            let table = json!({"nftables": ([rules, &[accepts]].concat())});
            assert_eq!(mentions_nodes(&table, &nodes, Some("eth1")), expect, "{rules:?}");
        };
        let device = |name: &str| rule(json!({"meta": {"key": "iifname"}}), json!(name));
        check(&[], false);
        check(&[rule(field("dport"), json!(8472))], true);
        check(&[rule(field("dport"), json!({"set": [22, {"range": [8000, 9000]}]}))], true);
        check(&[rule(field("dport"), json!(22))], false);
        check(&[rule(field("saddr"), json!("192.0.2.2"))], false);
        check(&[rule(field("saddr"), json!({"set": ["192.0.2.2", "192.0.2.3"]}))], true);
        check(&[rule(field("saddr"), json!("@nodes"))], true);
        check(&[device("docker0")], false);
        check(&[device("eth1")], true);
    }
}
