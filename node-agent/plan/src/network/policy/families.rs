//! Maintains a node's policy rules for each IP family of the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnetwork::IpNetwork;
use xebec_model::networking::family::Family;

use super::{Direction, PeersChange, Policy, PolicyName, PolicyPod, PolicyRules};
use crate::network::addresses::Addresses;

/// The policy rules of all IP families.
pub struct Policies {
    v4: PolicyRules,
    /// `None` until the cluster has IPv6.
    v6: Option<PolicyRules>,
    /// The pods' addresses, if pods are identified by address.
    pod_addresses: Option<BTreeMap<String, Addresses>>,
}

impl Default for Policies {
    fn default() -> Policies {
        Policies { v4: PolicyRules::new(Family::V4), v6: None, pod_addresses: None }
    }
}

impl Policies {
    /// Enables IPv6 rules, including for all existing policies.
    pub fn enable_v6(&mut self) {
        let (v4, pod_addresses) = (&self.v4, &self.pod_addresses);
        self.v6.get_or_insert_with(|| {
            let mut v6 = PolicyRules::new(Family::V6);
            pod_addresses.iter().for_each(|pods| v6.set_addresses(pods));
            v4.all().for_each(|(name, policy)| v6.set(name.clone(), policy.clone()));
            v6
        });
    }

    /// Identifies pods by these addresses rather than by interface from now on.
    pub fn set_addresses(&mut self, pods: BTreeMap<String, Addresses>) {
        self.families_mut().for_each(|rules| rules.set_addresses(&pods));
        self.pod_addresses = Some(pods);
    }

    fn families_mut(&mut self) -> impl Iterator<Item = &mut PolicyRules> {
        std::iter::once(&mut self.v4).chain(&mut self.v6)
    }

    pub fn all(&self) -> impl Iterator<Item = (&PolicyName, &Policy)> {
        self.v4.all()
    }

    /// Adds or replaces a policy.
    pub fn set(&mut self, name: PolicyName, policy: Policy) {
        if let Some(v6) = &mut self.v6 {
            v6.set(name.clone(), policy.clone());
        }
        self.v4.set(name, policy);
    }

    /// Removes a policy that was deleted or no longer selects a pod on this node.
    pub fn remove(&mut self, name: &PolicyName) {
        self.families_mut().for_each(|rules| rules.remove(name));
    }

    /// Updates the pods that a policy selects. Returns `false` if there is no such policy.
    #[must_use]
    pub fn change_pods(&mut self, name: &PolicyName, added: Vec<PolicyPod>, removed: &BTreeSet<String>) -> bool {
        let is_consistent = self.v6.as_mut().is_none_or(|v6| v6.change_pods(name, added.clone(), removed));
        self.v4.change_pods(name, added, removed) && is_consistent
    }

    /// Adds and removes peers of a rule. Returns `false` if there is no such rule or it has no peers.
    #[must_use]
    pub fn change_peers(&mut self, name: &PolicyName, rule: (Direction, usize), change: &PeersChange) -> bool {
        self.families_mut().all(|rules| rules.change_peers(name, rule, change))
    }

    /// Denies all traffic of a pod that was deleted from the cluster along with its policies, so that it stays isolated
    /// while it still runs.
    pub fn close(&mut self, uid: &str) {
        self.families_mut().for_each(|rules| rules.close(uid));
    }

    /// Reverts `close` for a pod that exists again, so that its policies apply.
    pub fn open(&mut self, uid: &str) {
        self.families_mut().for_each(|rules| rules.open(uid));
    }

    /// Drops the closed pods for which `still_exists` returns false.
    pub fn forget_closed(&mut self, still_exists: impl Fn(&str) -> bool) {
        self.families_mut().for_each(|rules| rules.forget_closed(&still_exists));
    }

    /// Sets the cluster DNS addresses, if this node serves them.
    pub fn set_name_server(&mut self, address: impl Fn(Family) -> Option<IpAddr>) {
        self.v4.set_name_server(address(Family::V4));
        self.v6.iter_mut().for_each(|rules| rules.set_name_server(address(Family::V6)));
    }

    /// Returns the script for all changes since the last call; empty if there are none.
    pub fn take_changes(&mut self) -> String {
        self.families_mut().map(PolicyRules::take_changes).collect()
    }

    /// Returns the script that replaces the whole tables. `services` are the cluster's Service CIDRs per family, IPv4
    /// first.
    pub fn full_script<'a>(&mut self, services: impl IntoIterator<Item = &'a [IpNetwork]>) -> String {
        self.families_mut().zip(services).map(|(rules, services)| rules.full_script(services)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::policy::{Peers, PolicyRule};

    #[test]
    fn enabling_ipv6_later_covers_existing_policies() {
        let name = PolicyName { namespace: "shop".into(), name: "web".into() };
        let addresses = BTreeSet::from(["10.42.2.1", "fd00::1"].map(|address| address.parse().unwrap()));
        let rule = PolicyRule { peers: Some(Peers { addresses, ..Peers::default() }), ..PolicyRule::default() };
        let mut policies = Policies::default();
        policies.set(name.clone(), Policy { ingress: Some(vec![rule]), ..Policy::default() });
        let services = ["10.43.0.0/16", "fd00:43::/112"].map(|network| [network.parse::<IpNetwork>().unwrap()]);
        let services = || services.iter().map(|ranges| &ranges[..]);
        assert!(!policies.full_script(services()).contains("fd00::1"));
        policies.enable_v6();
        let script = policies.full_script(services());
        assert!(script.contains("add element ip xebec-policy in-1-0 { 10.42.2.1 }"), "{script}");
        assert!(script.contains("add element ip6 xebec-policy in-1-0 { fd00::1 }"), "{script}");
        policies.remove(&name);
        assert!(policies.take_changes().contains("delete set ip6 xebec-policy in-1-0"));
    }
}
