//! Converts IP blocks with exceptions to disjoint, non-adjacent address ranges.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnetwork::IpNetwork;
use xebec_model::networking::family::Family;
use xebec_proto::v1::AddressRange;

/// First and last address of one family.
type Range = (u128, u128);

/// A CIDR block and the subnets excluded from it.
pub(super) struct Block {
    pub(super) cidr: IpNetwork,
    pub(super) except: Vec<IpNetwork>,
}

/// Returns the addresses of all blocks, each without its own exceptions. IPv4 ranges come first.
pub(super) fn ranges(blocks: &[Block]) -> Vec<AddressRange> {
    Family::ALL.into_iter().flat_map(|family| of_family(family, blocks)).collect()
}

fn of_family(family: Family, blocks: &[Block]) -> Vec<AddressRange> {
    let in_family = |range: &IpNetwork| Family::of(range.ip()) == family;
    let parts = blocks.iter().filter(|block| in_family(&block.cidr)).flat_map(|block| {
        let except = merged(block.except.iter().filter(|range| in_family(range)).map(range).collect());
        subtract(range(&block.cidr), &except)
    });
    let all = merged(parts.collect()).into_iter();
    all.map(|(first, last)| AddressRange { first: text(family, first), last: text(family, last) }).collect()
}

fn range(block: &IpNetwork) -> Range {
    (number(block.network()), number(block.broadcast()))
}

fn number(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => address.to_bits().into(),
        IpAddr::V6(address) => address.to_bits(),
    }
}

/// The inverse of [`number`], formatted as text.
fn text(family: Family, number: u128) -> String {
    match family {
        Family::V4 => Ipv4Addr::from_bits(u32::try_from(number).unwrap_or(u32::MAX)).to_string(),
        Family::V6 => Ipv6Addr::from_bits(number).to_string(),
    }
}

/// Subtracts `except`, which must be sorted and disjoint, from a range.
fn subtract((first, last): Range, except: &[Range]) -> Vec<Range> {
    let (mut remaining, mut next) = (Vec::new(), Some(first));
    for (from, to) in except.iter().filter(|(from, to)| *to >= first && *from <= last) {
        let Some(start) = next else { break };
        if *from > start {
            remaining.push((start, from - 1));
        }
        next = to.checked_add(1);
    }
    remaining.extend(next.filter(|start| *start <= last).map(|start| (start, last)));
    remaining
}

/// Sorts ranges and merges those that overlap or are adjacent.
fn merged(mut ranges: Vec<Range>) -> Vec<Range> {
    ranges.sort_unstable();
    let mut merged: Vec<Range> = Vec::new();
    for (first, last) in ranges {
        match merged.last_mut() {
            Some((_, end)) if first <= end.saturating_add(1) => *end = last.max(*end),
            _ => merged.push((first, last)),
        }
    }
    merged
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(blocks: &[(&str, &[&str])], expected: &[&str]) {
        let block = |(cidr, except): &(&str, &[&str])| Block {
            cidr: cidr.parse().unwrap(),
            except: except.iter().map(|text| text.parse().unwrap()).collect(),
        };
        let blocks: Vec<Block> = blocks.iter().map(block).collect();
        let texts: Vec<String> =
            ranges(&blocks).iter().map(|range| format!("{}-{}", range.first, range.last)).collect();
        assert_eq!(texts, expected);
    }

    #[test]
    fn exceptions_apply_only_to_their_own_block() {
        check(&[("10.0.0.0/24", &["10.0.0.0/30", "10.0.0.128/25"])], &["10.0.0.4-10.0.0.127"]);
        check(
            &[("10.0.0.0/24", &["10.0.0.64/26"]), ("10.0.0.64/32", &[])],
            &["10.0.0.0-10.0.0.64", "10.0.0.128-10.0.0.255"],
        );
        check(&[("0.0.0.0/0", &["255.0.0.0/8"]), ("10.0.0.0/8", &[])], &["0.0.0.0-254.255.255.255"]);
        check(&[("0.0.0.0/0", &[]), ("0.0.0.0/0", &["0.0.0.0/1"])], &["0.0.0.0-255.255.255.255"]);
        check(&[("10.0.0.0/24", &["10.0.0.0/25", "10.0.0.128/25"])], &[]);
    }

    #[test]
    fn address_families_are_handled_separately() {
        check(
            &[("fd00::/126", &["fd00::1/128"]), ("10.0.0.0/31", &[]), ("::/0", &["8000::/1", "::/2"])],
            &[
                "10.0.0.0-10.0.0.1",
                "4000::-7fff:ffff:ffff:ffff:ffff:ffff:ffff:ffff",
                "fd00::-fd00::",
                "fd00::2-fd00::3",
            ],
        );
        check(&[("::/0", &[]), ("ffff::/16", &[])], &["::-ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff"]);
    }
}
