//! The nftables table that the Service proxy, cluster DNS and the firewall add rules to, and its IPv6 counterpart.
//!
//! Rules are written once, in nft's IPv4 syntax, and translated for a separate IPv6 table if the cluster has IPv6. A
//! map holds addresses of only one length, so a combined table would need every map twice anyway, and IPv4-only
//! clusters would pay for it.

use xebec_model::networking::family::Family;

/// The name of the nftables table.
pub const TABLE: &str = "xebec";

/// IPv4 tokens and their IPv6 equivalents.
const TRANSLATIONS: [(&str, &str); 5] = [
    (" ip ", " ip6 "),
    ("\tip ", "\tip6 "),
    (" icmp ", " icmpv6 "),
    ("ipv4_addr", "ipv6_addr"),
    ("127.0.0.0/8", "::1"),
];

/// Translates a script written for IPv4 to this family.
pub(crate) fn for_family(family: Family, script: String) -> String {
    match family {
        Family::V4 => script,
        Family::V6 => TRANSLATIONS.iter().fold(script, |script, (word, other)| script.replace(word, other)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_family_keywords_are_translated() {
        let script =
            "add rule ip xebec vip-1 dnat ip to ip daddr map @x\n\tip saddr 127.0.0.0/8 type ipv4_addr; 10.0.0.1";
        assert_eq!(for_family(Family::V4, script.to_owned()), script);
        let expect = "add rule ip6 xebec vip-1 dnat ip6 to ip6 daddr map @x\n\tip6 saddr ::1 type ipv6_addr; 10.0.0.1";
        assert_eq!(for_family(Family::V6, script.to_owned()), expect);
    }
}
