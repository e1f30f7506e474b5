//! An nftables transaction and its script for `nft`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use xebec_model::networking::family::Family;

use super::{BalancerChain, Element, HostPort, NodeNetwork};
use crate::network::service::{Endpoint, Protocol};
use crate::network::table::{TABLE, for_family};

/// A destination whose UDP conntrack entries must be flushed, because they point to a removed endpoint or to none. UDP
/// has no teardown that would end them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct StaleUdpTarget {
    pub endpoint: Endpoint,
}

/// An atomic change to the programmed rules.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transaction {
    /// The IP family of the table.
    pub family: Family,
    /// Chains to create.
    pub chains: BTreeSet<BalancerChain>,
    /// Elements to delete. They are deleted before any are added.
    pub removed: BTreeSet<Element>,
    /// Elements to add.
    pub added: BTreeSet<Element>,
    /// UDP endpoints that were removed.
    pub stale_udp: BTreeSet<StaleUdpTarget>,
}

impl Transaction {
    pub(super) fn new(family: Family) -> Transaction {
        let (chains, removed, added, stale_udp) = Default::default();
        Transaction { family, chains, removed, added, stale_udp }
    }

    /// Whether there is nothing to do.
    pub fn is_empty(&self) -> bool {
        self.chains.is_empty() && self.removed.is_empty() && self.added.is_empty()
    }

    /// Returns the UDP host ports and external Service addresses that this transaction starts to forward. Their
    /// conntrack entries from before have no DNAT, so a client that keeps sending would otherwise never reach an
    /// endpoint.
    pub fn newly_forwarded_udp(&self, node_network: &NodeNetwork) -> BTreeSet<StaleUdpTarget> {
        let frontend = |element: &Element| match element {
            Element::Service { vip, protocol: Protocol::Udp, port, .. } => {
                Some(Endpoint { address: *vip, port: *port })
            }
            Element::HostPort(HostPort { address, protocol: Protocol::Udp, port, .. }) => {
                Some(Endpoint { address: address.or(node_network.node)?, port: *port })
            }
            _ => None,
        };
        let before: BTreeSet<Endpoint> = self.removed.iter().filter_map(frontend).collect();
        let forwarded = self.added.iter().filter_map(frontend).filter(|frontend| !before.contains(frontend));
        let is_cluster_ip =
            |frontend: &Endpoint| node_network.networks.services.iter().any(|range| range.contains(frontend.address));
        forwarded.filter(|frontend| !is_cluster_ip(frontend)).map(|endpoint| StaleUdpTarget { endpoint }).collect()
    }

    /// Returns the script for `nft -f`.
    pub fn script(&self) -> String {
        let mut script = String::new();
        for chain in &self.chains {
            push_chain(&mut script, chain, self.family);
        }
        push_elements(&mut script, "delete", &self.removed, Element::key);
        push_elements(&mut script, "add", &self.added, Element::entry);
        for_family(self.family, script)
    }
}

fn push_chain(script: &mut String, chain: &BalancerChain, family: Family) {
    let line = |script: &mut String, text: std::fmt::Arguments<'_>| {
        script.write_fmt(text).expect("writing to a String cannot fail");
        script.push('\n');
    };
    line(script, format_args!("add chain ip {TABLE} {chain}"));
    for rule in chain.rules(family) {
        line(script, format_args!("add rule ip {TABLE} {chain} {rule}"));
    }
}

/// Appends one command per map or set.
fn push_elements(script: &mut String, verb: &str, elements: &BTreeSet<Element>, text: fn(&Element) -> String) {
    let mut by_set: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for element in elements {
        by_set.entry(element.set_name()).or_default().push(text(element));
    }
    for (set_name, entries) in by_set {
        let entries = entries.join(", ");
        writeln!(script, "{verb} element ip {TABLE} {set_name} {{ {entries} }}")
            .expect("writing to a String cannot fail");
    }
}
