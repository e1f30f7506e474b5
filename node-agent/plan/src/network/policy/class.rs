//! A class is the set of policies that apply to a pod. This module builds the chains that evaluate them in order.
//!
//! A NetworkPolicy has its own chain, to which the chains of its classes jump. The rules of a cluster policy are
//! inlined in the class chains instead, because a `Pass` rule skips the rest of its tier and so must know where that
//! ends.

use std::collections::BTreeSet;

use super::{Direction, Tier};

/// Policy numbers with their tiers, in evaluation order.
pub(super) type PolicyClass = BTreeSet<(Tier, u32)>;

/// A pseudo-policy that denies everything, added when a pod has been deleted from the cluster.
pub(super) const DENY_ALL: (Tier, u32) = (Tier::Namespace, 0);

/// The verdict for denied traffic. The sender gets an immediate error, and a reset also ends connections that predate
/// the policy.
pub(super) const REJECT: &str = "goto refuse";

/// A pod may always reach itself through a Service, as it can on loopback, regardless of NetworkPolicies.
const ALLOW_HAIRPIN: &str = "iifname . oifname @themselves accept";

/// Returns the chains of a class with their rules. `lines` returns the rules of a cluster policy.
pub(super) fn chains<'a>(
    (direction, number): (Direction, u32),
    class: &PolicyClass,
    lines: impl Fn(u32) -> &'a [String],
) -> Vec<(String, Vec<String>)> {
    let name = direction.class_chain(number);
    if class.contains(&DENY_ALL) {
        return vec![(name, vec![ALLOW_HAIRPIN.to_owned(), REJECT.to_owned()])];
    }
    let inlined = |predicate: fn(Tier) -> bool| -> Vec<String> {
        members(class, predicate).flat_map(|policy| lines(policy).to_vec()).collect()
    };
    let (mut chains, mut rules) = (Vec::new(), Vec::new());
    if has_admin(class) {
        let admin = direction.admin_chain(number);
        rules.push(format!("jump {admin}"));
        chains.push((admin, inlined(|tier| tier < Tier::Namespace)));
    }
    if isolates(class) {
        rules.push(ALLOW_HAIRPIN.to_owned());
        let policies = members(class, |tier| tier == Tier::Namespace);
        rules.extend(policies.map(|policy| format!("jump {}", direction.policy_chain(policy))));
        rules.push(REJECT.to_owned());
    } else {
        rules.extend(inlined(|tier| tier > Tier::Namespace));
    }
    chains.push((name, rules));
    chains
}

/// Returns the chain for traffic from pods of this class to their own node. NetworkPolicies never block that traffic.
pub(super) fn node_chain(number: u32, class: &PolicyClass) -> Option<String> {
    if class.contains(&DENY_ALL) || !isolates(class) {
        return Some(Direction::Egress.class_chain(number));
    }
    has_admin(class).then(|| Direction::Egress.admin_chain(number))
}

fn members(class: &PolicyClass, predicate: fn(Tier) -> bool) -> impl Iterator<Item = u32> {
    class.iter().filter(move |(tier, _)| predicate(*tier)).map(|(_, policy)| *policy)
}

fn isolates(class: &PolicyClass) -> bool {
    class.iter().any(|(tier, _)| *tier == Tier::Namespace)
}

fn has_admin(class: &PolicyClass) -> bool {
    class.first().is_some_and(|(tier, _)| *tier < Tier::Namespace)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ADMIN: (Tier, u32) = (Tier::Admin(9), 1);
    const LATER: (Tier, u32) = (Tier::Admin(10), 0);
    const NAMESPACED: (Tier, u32) = (Tier::Namespace, 2);
    const BASELINE: (Tier, u32) = (Tier::Baseline(0), 3);

    /// Checks the egress chains, and the chain for traffic to the node.
    fn check(class: &[(Tier, u32)], expect: &[(&str, &[&str])], to_node: Option<&str>) {
        let lines = [["later"], ["admin"], ["none"], ["baseline"]].map(|lines| lines.map(str::to_owned));
        let class: PolicyClass = class.iter().copied().collect();
        let chains = chains((Direction::Egress, 7), &class, |policy| &lines[policy as usize]);
        let chains: Vec<(&str, Vec<&str>)> =
            chains.iter().map(|(name, rules)| (name.as_str(), rules.iter().map(String::as_str).collect())).collect();
        assert_eq!(chains, expect.iter().map(|(name, rules)| (*name, rules.to_vec())).collect::<Vec<_>>());
        assert_eq!(node_chain(7, &class).as_deref(), to_node);
    }

    #[test]
    fn tiers_are_evaluated_in_order_and_network_policies_replace_the_baseline() {
        let admin: (&str, &[&str]) = ("from-7-admin", &["admin", "later"]);
        let namespaced = [ALLOW_HAIRPIN, "jump out-2", REJECT];
        check(&[NAMESPACED], &[("from-7", &namespaced)], None);
        check(&[BASELINE], &[("from-7", &["baseline"])], Some("from-7"));
        check(&[BASELINE, LATER, ADMIN], &[admin, ("from-7", &["jump from-7-admin", "baseline"])], Some("from-7"));
        let all_rules = [&["jump from-7-admin"][..], &namespaced].concat();
        check(&[BASELINE, LATER, ADMIN, NAMESPACED], &[admin, ("from-7", &all_rules)], Some("from-7-admin"));
    }

    #[test]
    fn deleted_pod_denies_all_traffic() {
        check(&[ADMIN, DENY_ALL, NAMESPACED, BASELINE], &[("from-7", &[ALLOW_HAIRPIN, REJECT])], Some("from-7"));
    }
}
