//! Keeps our rules in iptables' tables readable by every version of iptables.
//!
//! `iptables-save` 1.8.7 omits the matches that it does not know, including nftables' own `meta mark`. Restoring its
//! output turns our rule for marked packets into one that accepts everything. So in these tables the rule uses
//! iptables' `mark` extension. All versions know the address matches of our other rules.

use serde_json::Value;

use super::{ACCEPT_MARK, COMMENTS, FilterChain, entries, statements};

/// The packet mark that the rule accepts.
pub const RULE_MARK: u32 = ACCEPT_MARK;
/// The comment of that rule.
pub const RULE_COMMENT: &str = COMMENTS[2];

/// Whether iptables manages this base chain. A native table can have the same names, and without iptables' libraries
/// `nft list ruleset` would not print an extension in a form that it can load.
pub fn manages(chain: &FilterChain, table: &Value, is_installed: bool) -> bool {
    let has_names = matches!(&*chain.family, "ip" | "ip6")
        && matches!(&*chain.table, "filter" | "mangle" | "security")
        && matches!(&*chain.name, "INPUT" | "FORWARD");
    has_names && (is_installed || entries(table, "rule").any(|rule| has_statement(rule, "xt")))
}

/// A rule for marked packets that must be replaced.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct UnsafeRule {
    pub chain: String,
    pub handle: u64,
    /// Whether it has lost its match already.
    pub accepts_everything: bool,
}

/// Returns our rules in a table of iptables that have lost their match, or would lose it when they are saved.
pub fn unsafe_rules(table: &Value) -> Vec<UnsafeRule> {
    let rules = entries(table, "rule").filter(|rule| rule["comment"] == RULE_COMMENT && !has_statement(rule, "xt"));
    let describe = |rule: &Value| {
        Some(UnsafeRule {
            chain: rule["chain"].as_str()?.to_owned(),
            handle: rule["handle"].as_u64()?,
            accepts_everything: !has_statement(rule, "match"),
        })
    };
    rules.filter_map(describe).collect()
}

fn has_statement(rule: &Value, kind: &str) -> bool {
    statements(rule).any(|(name, _)| name == kind)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn native_tables_get_no_extension() {
        let chain = |family: &str, name: &str| FilterChain {
            family: family.into(),
            table: "filter".into(),
            name: name.into(),
            drops: true,
        };
        let with_extension = json!({"nftables": [{"rule": {"expr": [{"xt": null}]}}]});
        assert!(manages(&chain("ip", "INPUT"), &Value::Null, true));
        assert!(manages(&chain("ip6", "INPUT"), &with_extension, false));
        assert!(!manages(&chain("ip", "INPUT"), &Value::Null, false));
        assert!(!manages(&chain("ip", "input"), &Value::Null, true));
        assert!(!manages(&chain("inet", "INPUT"), &Value::Null, true));
    }
}
