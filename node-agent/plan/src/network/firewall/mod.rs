//! Lets pod traffic through a host firewall.
//!
//! A node forwards its pods' traffic, and a packet must be accepted by every table that filters forwarded packets.
//! Docker, ufw and firewalld accept only traffic that they know. So rules that accept pod traffic are added at the end
//! of their chains, after the administrator's explicit denials. A chain may jump unconditionally to other chains and
//! end there, as firewalld's do.
//!
//! The same firewalls also filter input to the node. The traffic that the node must receive for its pods is accepted in
//! the same way (`input_mark.rs`).

mod admin_rules;
mod input_mark;
pub mod iptables;
mod legacy;

use std::collections::BTreeMap;

pub use admin_rules::{mentions_nodes, mentions_source};
use input_mark::ACCEPT_MARK;
pub(crate) use input_mark::mark_rules;
use ipnetwork::IpNetwork;
pub use legacy::blocked_traffic_warning;
use serde_json::{Value, json};
use xebec_model::networking::family::Family;

/// The comments that identify our rules: for IPv4 pods, for IPv6 pods (one chain may need both), and for the node.
const COMMENTS: [&str; 3] = ["xebec: pods", "xebec: pods, IPv6", "xebec: node"];
/// The name prefix of our own tables.
const OWN_TABLE_PREFIX: &str = "xebec";
/// The statements that an unconditional drop or reject rule may contain.
const CATCH_ALL_STATEMENTS: [&str; 4] = ["counter", "log", "drop", "reject"];
/// The statements with which a packet can leave a chain without being dropped.
const LEAVING_STATEMENTS: [&str; 5] = ["accept", "return", "jump", "goto", "vmap"];

/// The traffic to accept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Traffic {
    /// Forwarded traffic from and to pods in this range.
    Pods(IpNetwork),
    /// Traffic to the node itself on behalf of pods in this range.
    Node(IpNetwork),
}

impl Traffic {
    /// Returns the netfilter hook at which the traffic is filtered.
    fn hook(self) -> &'static str {
        match self {
            Traffic::Pods(_) => "forward",
            Traffic::Node(_) => "input",
        }
    }

    /// Returns the pod CIDR.
    pub fn pods(self) -> IpNetwork {
        let (Traffic::Pods(pods) | Traffic::Node(pods)) = self;
        pods
    }

    fn family(self) -> Family {
        Family::of(self.pods().ip())
    }

    fn comment(self) -> &'static str {
        match self {
            Traffic::Pods(IpNetwork::V4(_)) => COMMENTS[0],
            Traffic::Pods(IpNetwork::V6(_)) => COMMENTS[1],
            Traffic::Node(_) => COMMENTS[2],
        }
    }

    /// Returns the nftables match expressions for the traffic.
    fn matches(self) -> Vec<String> {
        let word = if self.family() == Family::V4 { "ip" } else { "ip6" };
        match self {
            Traffic::Pods(pods) => ["saddr", "daddr"].map(|side| format!("{word} {side} {pods}")).to_vec(),
            Traffic::Node(_) => vec![format!("meta mark {ACCEPT_MARK:#010x}")],
        }
    }
}

/// A filter chain that belongs to another firewall.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FilterChain {
    /// `ip`, `ip6` or `inet`.
    pub family: String,
    pub table: String,
    pub name: String,
    /// Whether the chain's policy is `drop`.
    pub drops: bool,
}

/// Returns the base chains that this traffic traverses, from the output of `nft -j list chains`.
pub fn chains(listing: &Value, traffic: Traffic) -> Vec<FilterChain> {
    let other = if traffic.family() == Family::V4 { "ip6" } else { "ip" };
    chains_at_hooks(listing, &[traffic.hook()]).into_iter().filter(|chain| chain.family != other).collect()
}

/// Returns all base chains through which our rules may be reached.
pub fn all_chains(listing: &Value) -> Vec<FilterChain> {
    chains_at_hooks(listing, &["forward", "input"])
}

fn chains_at_hooks(listing: &Value, hooks: &[&str]) -> Vec<FilterChain> {
    let chains = entries(listing, "chain").filter(|chain| hooks.iter().any(|hook| chain["hook"] == *hook));
    let chains = chains.map(|chain| {
        let text = |field: &str| chain[field].as_str().unwrap_or_default().to_owned();
        FilterChain {
            family: text("family"),
            table: text("table"),
            name: text("name"),
            drops: chain["policy"] == "drop",
        }
    });
    chains
        .filter(|chain| matches!(&*chain.family, "ip" | "ip6" | "inet") && !chain.table.starts_with(OWN_TABLE_PREFIX))
        .collect()
}

/// Returns the chain and those that it jumps to unconditionally, each with its rules. `table` is the output of
/// `nft -j -a list table`.
pub fn traversed(first: &FilterChain, table: &Value) -> Vec<(FilterChain, Value)> {
    let (mut traversed, mut pending) = (Vec::<(FilterChain, Value)>::new(), vec![first.clone()]);
    while let Some(chain) = pending.pop() {
        if traversed.iter().any(|(known, _)| known.name == chain.name) {
            continue;
        }
        let rules: Vec<&Value> = entries(table, "rule").filter(|rule| rule["chain"] == chain.name).collect();
        let targets = rules.iter().filter_map(|rule| unconditional_target(rule));
        pending.extend(targets.map(|name| FilterChain { name: name.to_owned(), drops: false, ..chain.clone() }));
        let rules: Vec<Value> = rules.into_iter().map(|rule| json!({"rule": rule})).collect();
        traversed.push((chain, json!({"nftables": rules})));
    }
    traversed
}

/// Returns our rules in the table of `first`, by chain, however those chains are reached.
pub fn own_rules(first: &FilterChain, table: &Value) -> Vec<(FilterChain, Value)> {
    let mut by_chain = BTreeMap::<&str, Vec<Value>>::new();
    for rule in entries(table, "rule").filter(|rule| COMMENTS.iter().any(|comment| rule["comment"] == *comment)) {
        by_chain.entry(rule["chain"].as_str().unwrap_or_default()).or_default().push(json!({"rule": rule}));
    }
    let chain = |name: &str| FilterChain { name: name.to_owned(), drops: false, ..first.clone() };
    by_chain.into_iter().map(|(name, rules)| (chain(name), json!({"nftables": rules}))).collect()
}

/// Returns the target of an unconditional `jump` or `goto`.
fn unconditional_target(rule: &Value) -> Option<&str> {
    let mut statements = statements(rule).filter(|(name, _)| !matches!(name.as_str(), "counter" | "log"));
    let (_, verdict) = statements.next().filter(|(name, _)| matches!(name.as_str(), "jump" | "goto"))?;
    verdict["target"].as_str()
}

/// The place of a new rule in a chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Position {
    /// The handle of the rule that follows it; `None` at the end of the chain.
    pub before: Option<u64>,
}

/// Returns where the chain needs a rule that accepts the traffic. Rules after an unconditional drop have no effect.
pub fn missing_rule(chain: &FilterChain, listing: &Value, traffic: Traffic) -> Option<Position> {
    let is_ours = |rule: &Value| rule["comment"] == traffic.comment();
    match entries(listing, "rule").find(|rule| is_ours(rule) || drops_everything(rule)) {
        Some(rule) if is_ours(rule) => None,
        Some(rule) => Some(Position { before: rule["handle"].as_u64() }),
        None => chain.drops.then_some(Position { before: None }),
    }
}

/// Replaces each unconditional jump to a chain that only drops with a drop. Explicit denials use such chains too, for
/// logging, so our rules must stay out of them.
pub fn inline_drop_chains(table: &mut Value) {
    // Whether the first rule that can leave the chain drops everything.
    let mut only_drops = BTreeMap::new();
    for rule in entries(table, "rule") {
        let can_leave = statements(rule).any(|(name, _)| LEAVING_STATEMENTS.contains(&name.as_str()));
        if let Some(chain) = rule["chain"].as_str().filter(|_| can_leave || drops_everything(rule)) {
            only_drops.entry(chain.to_owned()).or_insert(!can_leave);
        }
    }
    let listed = table.get_mut("nftables").and_then(Value::as_array_mut).into_iter().flatten();
    for rule in listed.filter_map(|entry| entry.get_mut("rule")) {
        if unconditional_target(rule).is_some_and(|target| only_drops.get(target) == Some(&true)) {
            rule["expr"] = json!([{"drop": null}]);
        }
    }
}

/// Returns the script that accepts the traffic in a chain, given the output of `nft -j -a list chain`. Returns `None`
/// if the chain does not end by dropping packets, or already has our rule.
pub fn accept_script(chain: &FilterChain, listing: &Value, traffic: Traffic) -> Option<String> {
    let comment = traffic.comment();
    let FilterChain { family, table, name, .. } = chain;
    let command = match missing_rule(chain, listing, traffic)?.before {
        Some(handle) => format!("insert rule {family} {table} {name} handle {handle}"),
        None => format!("add rule {family} {table} {name}"),
    };
    let rule = |matched: String| format!("{command} {matched} counter accept comment \"{comment}\"\n");
    Some(traffic.matches().into_iter().map(rule).collect())
}

/// Returns the script that removes our rules from a chain; empty if there are none.
pub fn removal_script(chain: &FilterChain, listing: &Value) -> String {
    let FilterChain { family, table, name, .. } = chain;
    let is_agent_rule = |rule: &&Value| rule["comment"].as_str().is_some_and(|comment| COMMENTS.contains(&comment));
    let agent_rules = entries(listing, "rule").filter(is_agent_rule);
    let handles = agent_rules.filter_map(|rule| rule["handle"].as_u64());
    handles.map(|handle| format!("delete rule {family} {table} {name} handle {handle}\n")).collect()
}

fn entries<'a>(listing: &'a Value, kind: &'a str) -> impl Iterator<Item = &'a Value> {
    listing["nftables"].as_array().into_iter().flatten().filter_map(move |entry| entry.get(kind))
}

/// Returns a rule's matches and actions, in order.
fn statements(rule: &Value) -> impl Iterator<Item = (&String, &Value)> {
    rule["expr"].as_array().into_iter().flatten().filter_map(Value::as_object).flatten()
}

fn drops_everything(rule: &Value) -> bool {
    let names = || statements(rule).map(|(name, _)| name);
    names().all(|name| CATCH_ALL_STATEMENTS.contains(&name.as_str()))
        && names().any(|name| name == "drop" || name == "reject")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn chain(family: &str, table: &str, hook: &str, policy: &str) -> Value {
        json!({"chain": {"family": family, "table": table, "name": "FORWARD", "hook": hook, "policy": policy}})
    }

    fn pods(range: &str) -> Traffic {
        Traffic::Pods(range.parse().unwrap())
    }

    /// Returns the chain of a firewall that has only this one.
    fn first(family: &str, table: &str, hook: &str, policy: &str) -> FilterChain {
        let listing = json!({"nftables": [{"metainfo": {}}, chain(family, table, hook, policy)]});
        all_chains(&listing).remove(0)
    }

    fn check(policy: &str, rules: Value, expect: Option<&str>) {
        let chain = first("ip", "filter", "forward", policy);
        let rules: Vec<Value> = rules.as_array().unwrap().iter().map(|rule| json!({"rule": rule})).collect();
        let script = accept_script(&chain, &json!({"nftables": rules}), pods("10.42.0.0/16"));
        assert_eq!(script.as_deref().and_then(|script| script.split(" ip saddr").next()), expect);
    }

    #[test]
    fn accept_rule_is_added_after_explicit_denials() {
        let conditional_drop = json!({"handle": 4, "expr": [{"match": {}}, {"drop": null}]});
        let unconditional_rule = json!({"handle": 5, "expr": [{"counter": {}}, {"reject": null}]});
        let agent_rule = json!({"handle": 6, "comment": COMMENTS[0], "expr": [{"match": {}}, {"accept": null}]});
        check("drop", json!([conditional_drop]), Some("add rule ip filter FORWARD"));
        check("accept", json!([conditional_drop]), None);
        check("accept", json!([conditional_drop, unconditional_rule]), Some("insert rule ip filter FORWARD handle 5"));
        check("drop", json!([agent_rule, unconditional_rule]), None);
        check("drop", json!([unconditional_rule, agent_rule]), Some("insert rule ip filter FORWARD handle 5"));
        check("drop", json!([]), Some("add rule ip filter FORWARD"));
    }

    /// As in firewalld: packets from unknown interfaces are passed to another chain and rejected there.
    #[test]
    fn accept_rules_follow_unconditional_jumps() {
        let rule =
            |chain: &str, handle: u8, expr: Value| json!({"rule": {"chain": chain, "handle": handle, "expr": expr}});
        let interface_match = json!({"match": {"op": "==", "left": {"meta": {"key": "iifname"}}, "right": "docker0"}});
        let table = json!({"nftables": [
            rule("FORWARD", 1, json!([interface_match, {"jump": {"target": "known"}}])),
            rule("FORWARD", 2, json!([{"jump": {"target": "zones"}}])),
            rule("FORWARD", 3, json!([{"reject": null}])),
            rule("zones", 4, json!([{"counter": {}}, {"goto": {"target": "public"}}])),
            rule("public", 5, json!([{"jump": {"target": "zones"}}])),
            rule("public", 6, json!([{"log": {}}, {"reject": null}])),
            rule("known", 7, json!([{"drop": null}])),
        ]});
        let first = first("inet", "firewalld", "forward", "accept");
        let pass = |(chain, rules): (FilterChain, Value)| accept_script(&chain, &rules, pods("10.42.0.0/16"));
        let scripts = traversed(&first, &table).into_iter().filter_map(pass);
        let commands: Vec<String> =
            scripts.map(|script| script.split(" ip saddr").next().unwrap_or_default().to_owned()).collect();
        assert_eq!(
            commands,
            ["FORWARD handle 3", "public handle 6"].map(|position| format!("insert rule inet firewalld {position}"))
        );
    }

    #[test]
    fn inet_chain_gets_rules_for_both_families() {
        let chain = &first("inet", "filter", "forward", "drop");
        let agent_rules =
            json!({"nftables": [{"rule": {"handle": 6, "comment": COMMENTS[0], "expr": [{"accept": null}]}}]});
        let [v4, v6] = ["10.42.0.0/16", "fd00:42::/56"].map(pods);
        assert_eq!(accept_script(chain, &agent_rules, v4), None);
        let script = accept_script(chain, &agent_rules, v6).unwrap();
        let expect =
            "add rule inet filter FORWARD ip6 saddr fd00:42::/56 counter accept comment \"xebec: pods, IPv6\"\n";
        assert!(script.starts_with(expect), "{script}");
        assert_eq!(removal_script(chain, &agent_rules), "delete rule inet filter FORWARD handle 6\n");
    }

    #[test]
    fn input_chain_accepts_marked_packets() {
        let chain = &first("inet", "filter", "input", "drop");
        let [v4, v6] = ["10.42.0.0/16", "fd00:42::/56"].map(|pods| Traffic::Node(pods.parse().unwrap()));
        let script = "add rule inet filter FORWARD meta mark 0x78640000 counter accept comment \"xebec: node\"\n";
        assert_eq!(accept_script(chain, &Value::Null, v4).as_deref(), Some(script));
        let agent_rules =
            json!({"nftables": [{"rule": {"handle": 6, "comment": COMMENTS[2], "expr": [{"accept": null}]}}]});
        assert_eq!(accept_script(chain, &agent_rules, v6), None, "one rule is enough for both families");
        assert_eq!(removal_script(chain, &agent_rules), "delete rule inet filter FORWARD handle 6\n");
    }

    #[test]
    fn only_foreign_chains_on_the_traffic_path_are_selected() {
        let listing = json!({"nftables": [
            chain("ip", "filter", "forward", "drop"),
            chain("ip", "closed", "input", "drop"),
            chain("ip6", "filter", "forward", "drop"),
            chain("ip", "filter", "output", "drop"),
            chain("ip", "xebec-policy", "forward", "accept"),
        ]});
        let check = |traffic: Traffic, expect: &[[&str; 2]]| {
            let chains = chains(&listing, traffic);
            let found: Vec<_> = chains.iter().map(|chain| [chain.family.as_str(), chain.table.as_str()]).collect();
            assert_eq!(found, expect, "{traffic:?}");
        };
        check(pods("10.42.0.0/16"), &[["ip", "filter"]]);
        check(pods("fd00:42::/56"), &[["ip6", "filter"]]);
        check(Traffic::Node("10.42.0.0/16".parse().unwrap()), &[["ip", "closed"]]);
        assert_eq!((all_chains(&listing).len(), all_chains(&Value::Null)), (3, Vec::new()));
    }
}
