//! Checks iptables-legacy rules. Only that tool can change its tables, so the agent adds nothing there and instead
//! reports which rules the administrator should add.

use std::collections::BTreeSet;

use ipnetwork::IpNetwork;

use super::admin_rules::covers;
use super::{ACCEPT_MARK, Traffic};

/// Returns a warning with the fix if `command` blocks the traffic. `rules` is its `filter` table as listed by `-S`.
pub fn blocked_traffic_warning(command: &str, rules: &str, traffic: Traffic) -> Option<String> {
    let (reachable, closed) = reachable_rules(rules);
    let mut accepted = reachable.into_iter().filter(|rule| rule.ends_with("-j ACCEPT"));
    let drops = |chain: &str| closed.contains(chain) || rules.lines().any(|rule| rule == format!("-P {chain} DROP"));
    let add = |chain: &str| format!("{command} {} {chain}", if closed.contains(chain) { "-I" } else { "-A" });
    match traffic {
        Traffic::Pods(pods) => {
            let is_accepted = accepted.any(|rule| rule.starts_with("-A FORWARD ") && rule.contains(&pods.to_string()));
            let problem = format!("drops forwarded packets: allow pod traffic with {} -s {pods}", add("FORWARD"));
            (drops("FORWARD") && !is_accepted)
                .then(|| format!("{command} {problem} -j ACCEPT, and the same rule with -d"))
        }
        Traffic::Node(pods) => {
            let (mark, range) = (format!("--mark {ACCEPT_MARK:#x}"), pods.to_string());
            let markers = [mark.as_str(), range.as_str(), "--dport 1053"];
            let is_accepted =
                |rule: &str| markers.iter().any(|word| rule.contains(word)) || accepts_all_pod_traffic(rule, pods);
            let is_accepted = accepted.any(|rule| !rule.starts_with("-A FORWARD ") && is_accepted(rule));
            let problem = "drops DNS queries from pods to this node, and packets from other nodes for its pods";
            let rule = format!("{} -m mark {mark} -j ACCEPT", add("INPUT"));
            (drops("INPUT") && !is_accepted).then(|| format!("{command} {problem}: allow them with {rule}"))
        }
    }
}

/// Returns the rules that packets can reach, and the chains that have an unconditional drop or reject rule.
fn reachable_rules(rules: &str) -> (Vec<&str>, BTreeSet<&str>) {
    let mut reachable = Vec::new();
    let mut closed = BTreeSet::new();
    for rule in rules.lines() {
        let Some((chain, rest)) = rule.strip_prefix("-A ").and_then(|rule| rule.split_once(' ')) else { continue };
        let Some((matches, target)) = rest.rsplit_once("-j ") else { continue };
        let is_unconditional = matches.is_empty() || (matches.starts_with("-m comment ") && !matches.contains(" -m "));
        if is_unconditional && matches!(target.split(' ').next(), Some("DROP" | "REJECT")) {
            closed.insert(chain);
        } else if !closed.contains(chain) {
            reachable.push(rule);
        }
    }
    (reachable, closed)
}

/// Whether a rule accepts all packets from a non-loopback interface or from a network that contains the pod CIDR. Any
/// such interface may carry pod and node traffic.
fn accepts_all_pod_traffic(rule: &str, pods: IpNetwork) -> bool {
    let (matches, _) = rule.split_once(" -m comment ").or_else(|| rule.split_once(" -j ")).unwrap_or((rule, ""));
    let words: Vec<&str> = matches.split_whitespace().collect();
    match words[..] {
        ["-A", _, "-i", device] => device != "lo",
        ["-A", _, "!", "-i", _] => true,
        ["-A", _, "-s", source] => source.parse::<IpNetwork>().is_ok_and(|source| covers(source, pods)),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(rules: &str, [pods, node]: [bool; 2]) {
        let range = "10.42.0.0/16".parse().unwrap();
        let found =
            [Traffic::Pods(range), Traffic::Node(range)].map(|traffic| blocked_traffic_warning("ipt", rules, traffic));
        assert_eq!(found.map(|found| found.is_some()), [pods, node], "{rules}");
    }

    #[test]
    fn blocked_traffic_is_reported_with_a_working_fix() {
        check("-P INPUT ACCEPT\n-P FORWARD ACCEPT\n", [false, false]);
        let closed = "-P INPUT DROP\n-P FORWARD DROP\n-A INPUT -i lo -j ACCEPT\n";
        check(closed, [true, true]);
        check(&format!("{closed}-A FORWARD -s 10.42.0.0/16 -j ACCEPT\n"), [false, true]);
        check(&format!("{closed}-A ufw-user-input -s 10.42.0.0/16 -j ACCEPT\n"), [true, false]);
        check(&format!("{closed}-A INPUT -i eth1 -j ACCEPT\n"), [true, false]);
        check(&format!("{closed}-A INPUT ! -i eth0 -j ACCEPT\n"), [true, false]);
        check(&format!("{closed}-A INPUT -s 10.0.0.0/8 -m comment --comment \"our own\" -j ACCEPT\n"), [true, false]);
        check(&format!("{closed}-A INPUT -s 10.0.0.0/8 -p tcp -m tcp --dport 22 -j ACCEPT\n"), [true, true]);
        check(&format!("{closed}-A INPUT -s 192.168.0.0/16 -j ACCEPT\n"), [true, true]);
        let problem = blocked_traffic_warning("ipt", closed, Traffic::Node("10.42.0.0/16".parse().unwrap())).unwrap();
        let (_, rule) = problem.split_once("allow them with ipt ").unwrap();
        check(&format!("{closed}{rule}\n"), [true, false]);
    }

    #[test]
    fn final_reject_rule_blocks_like_a_policy() {
        let closed =
            "-A INPUT -j REJECT --reject-with icmp-host-prohibited\n-A FORWARD -m comment --comment x -j DROP\n";
        let fix = "-A INPUT -m mark --mark 0x78640000 -j ACCEPT\n";
        check(&format!("{closed}{fix}"), [true, true]);
        check(&format!("{fix}{closed}"), [true, false]);
        check("-A INPUT -s 192.0.2.9/32 -j REJECT\n-A FORWARD -j DROP-LIST\n", [false, false]);
        let problem = blocked_traffic_warning("ipt", closed, Traffic::Node("10.42.0.0/16".parse().unwrap())).unwrap();
        assert!(problem.ends_with("ipt -I INPUT -m mark --mark 0x78640000 -j ACCEPT"), "{problem}");
    }
}
