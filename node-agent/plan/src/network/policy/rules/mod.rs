//! Applies incremental policy updates and maintains the resulting nftables table.

mod lines;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnetwork::IpNetwork;
use xebec_model::networking::family::Family;

use super::base::base;
use super::class::{self, DENY_ALL, PolicyClass};
use super::pod_identity::PodIdentity;
use super::table::PolicyTable;
use super::{Direction, PeerPort, Policy, PolicyName, PolicyPod, PolicyRule, Ports, Tier};
use crate::network::addresses::Addresses;
use crate::network::table::for_family;

/// The peers that were added to or removed from a rule.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PeersChange {
    pub added: Vec<IpAddr>,
    pub removed: Vec<IpAddr>,
    /// Added named ports of peers.
    pub ports_added: Vec<PeerPort>,
    /// Removed named ports of peers.
    pub ports_removed: Vec<PeerPort>,
}

struct NumberedPolicy {
    number: u32,
    policy: Policy,
}

/// The chain of a class, and the number of pods that use it.
struct ClassChain {
    number: u32,
    pods: usize,
}

/// The policy rules for one IP family. Policies are stored in full, but the rules include only that family's peers.
pub struct PolicyRules {
    family: Family,
    identity: PodIdentity,
    known: BTreeMap<PolicyName, NumberedPolicy>,
    /// The rule lines of cluster policies, by direction and policy number.
    lines: BTreeMap<(Direction, u32), Vec<String>>,
    pods: BTreeMap<(String, Direction), PolicyClass>,
    classes: BTreeMap<(Direction, PolicyClass), ClassChain>,
    /// Pods that were deleted from the cluster and may still be running.
    closed: BTreeSet<String>,
    name_server: Option<IpAddr>,
    /// Numbers are never reused.
    last_number: u32,
    table: PolicyTable,
}

impl PolicyRules {
    pub fn new(family: Family) -> PolicyRules {
        let (identity, known, lines, pods, classes, closed, name_server, last_number, table) = Default::default();
        PolicyRules { family, identity, known, lines, pods, classes, closed, name_server, last_number, table }
    }

    pub fn all(&self) -> impl Iterator<Item = (&PolicyName, &Policy)> {
        self.known.iter().map(|(name, known)| (name, &known.policy))
    }

    /// Adds or replaces a policy.
    pub fn set(&mut self, name: PolicyName, policy: Policy) {
        if self.known.get(&name).is_some_and(|known| known.policy == policy) {
            return;
        }
        self.remove(&name);
        let number = self.next_number();
        for (direction, rules) in directions(&policy) {
            let lines =
                rules.iter().enumerate().flat_map(|(index, rule)| self.make_rule(direction, number, index, rule));
            let lines = lines.collect();
            if policy.tier == Tier::Namespace {
                self.table.set_chain(&direction.policy_chain(number), lines);
            } else {
                self.lines.insert((direction, number), lines);
            }
        }
        for pod in &policy.pods {
            self.isolate(number, &policy, pod);
        }
        self.known.insert(name, NumberedPolicy { number, policy });
    }

    /// Removes a policy that was deleted or no longer selects a pod on this node.
    pub fn remove(&mut self, name: &PolicyName) {
        let Some(NumberedPolicy { number, policy }) = self.known.remove(name) else { return };
        for pod in &policy.pods {
            self.release(number, &policy, pod);
        }
        for (direction, _) in directions(&policy) {
            let chain = direction.policy_chain(number);
            self.table.drop_chain(&chain);
            self.lines.remove(&(direction, number));
            self.table.drop_sets(&format!("{chain}-"));
        }
    }

    /// Updates the pods that a policy selects. Returns `false` if there is no such policy.
    #[must_use]
    pub fn change_pods(&mut self, name: &PolicyName, added: Vec<PolicyPod>, removed: &BTreeSet<String>) -> bool {
        let Some(NumberedPolicy { number, mut policy }) = self.known.remove(name) else { return false };
        let updated: BTreeSet<&String> = added.iter().map(|pod| &pod.uid).collect();
        let is_replaced = |pod: &PolicyPod| removed.contains(&pod.uid) || updated.contains(&pod.uid);
        let stale: Vec<PolicyPod> = policy.pods.iter().filter(|pod| is_replaced(pod)).cloned().collect();
        for pod in stale {
            policy.pods.remove(&pod);
            self.release(number, &policy, &pod);
        }
        for pod in added {
            self.isolate(number, &policy, &pod);
            policy.pods.insert(pod);
        }
        self.known.insert(name.clone(), NumberedPolicy { number, policy });
        true
    }

    /// Adds and removes peers of a rule. Returns `false` if there is no such rule or it has no peers.
    #[must_use]
    pub fn change_peers(
        &mut self,
        name: &PolicyName,
        (direction, rule): (Direction, usize),
        change: &PeersChange,
    ) -> bool {
        let Some(NumberedPolicy { number, policy }) = self.known.get_mut(name) else { return false };
        let rules = match direction {
            Direction::Ingress => &mut policy.ingress,
            Direction::Egress => &mut policy.egress,
        };
        let set_prefix = set_prefix(direction, *number, rule);
        let Some(rule) = rules.as_mut().and_then(|rules| rules.get_mut(rule)) else { return false };
        let family = self.family;
        let addresses = rule.peers.as_mut().map(|peers| &mut peers.addresses);
        let ports = rule.ports.as_mut().filter(|ports| !ports.names.is_empty());
        let changes_addresses = !change.added.is_empty() || !change.removed.is_empty();
        let changes_ports = !change.ports_added.is_empty() || !change.ports_removed.is_empty();
        if (changes_addresses && addresses.is_none()) || (changes_ports && ports.is_none()) {
            return false;
        }
        if let Some(known) = addresses {
            let is_of_family = |address: &IpAddr| Family::of(*address) == family;
            replace((&mut self.table, &set_prefix), known, &change.removed, &change.added, is_of_family);
        }
        if let Some(ports) = ports.filter(|_| direction == Direction::Egress) {
            let set_prefix = format!("{set_prefix}-ports");
            let is_of_family = |port: &PeerPort| Family::of(port.address) == family;
            let (stale, new) = (&change.ports_removed, &change.ports_added);
            replace((&mut self.table, &set_prefix), &mut ports.at_peers, stale, new, is_of_family);
        }
        true
    }

    /// Identifies pods by these addresses rather than by interface from now on.
    pub fn set_addresses(&mut self, pods: &BTreeMap<String, Addresses>) {
        let after = PodIdentity::addresses(self.family, pods);
        let uids = self.pods.keys().map(|(uid, _)| uid);
        let changed: BTreeSet<String> =
            uids.filter(|uid| self.identity.key_of(uid) != after.key_of(uid)).cloned().collect();
        let stale: Vec<_> = changed.iter().flat_map(|uid| self.elements(uid)).collect();
        stale.iter().for_each(|(set_name, key, _)| self.table.remove_element(set_name, key));
        self.identity = after;
        let new: Vec<_> = changed.iter().flat_map(|uid| self.elements(uid)).collect();
        new.into_iter().for_each(|(set_name, key, value)| self.table.insert_element(&set_name, key, value));
    }

    /// Returns all table elements that refer to a pod.
    fn elements(&self, uid: &str) -> Vec<(String, String, String)> {
        let dispatch_elements =
            self.dispatch_elements(uid).into_iter().map(|(set_name, key, value)| (set_name.to_owned(), key, value));
        let known = self.known.values().flat_map(|known| known.policy.pods.iter().map(move |pod| (known, pod)));
        let of_pod = known.filter(|(_, pod)| pod.uid == uid);
        let ports = of_pod
            .flat_map(|(known, pod)| named_port_elements(known.number, &known.policy, pod, self.identity.key_of(uid)));
        dispatch_elements.chain(ports.map(|(set, key)| (set, key, String::new()))).collect()
    }

    /// Denies all traffic of a pod that was deleted from the cluster along with its policies, so that it stays isolated
    /// while it still runs.
    pub fn close(&mut self, uid: &str) {
        for direction in [Direction::Ingress, Direction::Egress] {
            if self.pods.contains_key(&(uid.to_owned(), direction)) {
                self.change_class(uid, direction, |class| class.insert(DENY_ALL));
                self.closed.insert(uid.to_owned());
            }
        }
    }

    /// Drops the closed pods for which `still_exists` returns false.
    pub fn forget_closed(&mut self, still_exists: impl Fn(&str) -> bool) {
        let stale: Vec<String> = self.closed.iter().filter(|uid| !still_exists(uid)).cloned().collect();
        stale.iter().for_each(|uid| self.open(uid));
    }

    /// Reverts `close` for a pod that exists again, so that its policies apply.
    pub fn open(&mut self, uid: &str) {
        if self.closed.remove(uid) {
            for direction in [Direction::Ingress, Direction::Egress] {
                self.change_class(uid, direction, |class| class.remove(&DENY_ALL));
            }
        }
    }

    /// Sets the cluster DNS address, if this node serves it.
    pub fn set_name_server(&mut self, address: Option<IpAddr>) {
        let before = std::mem::replace(&mut self.name_server, address);
        if before != address {
            before.iter().for_each(|before| self.table.remove_element("name-servers", &before.to_string()));
            address
                .iter()
                .for_each(|address| self.table.insert_element("name-servers", address.to_string(), String::new()));
        }
    }

    /// Returns the script for all changes since the last call; empty if there are none.
    pub fn take_changes(&mut self) -> String {
        let changes = self.table.take_changes();
        for_family(self.family, self.identity.translate(changes))
    }

    /// Returns the script that replaces the whole table. `services` are the cluster's Service CIDRs.
    pub fn full_script(&mut self, services: &[IpNetwork]) -> String {
        let full_script = base(services) + &self.table.fill();
        for_family(self.family, self.identity.translate(full_script))
    }

    fn next_number(&mut self) -> u32 {
        self.last_number += 1;
        self.last_number
    }

    fn isolate(&mut self, number: u32, policy: &Policy, pod: &PolicyPod) {
        for (direction, _) in directions(policy) {
            self.change_class(&pod.uid, direction, |class| class.insert((policy.tier, number)));
        }
        for (set, key) in named_port_elements(number, policy, pod, self.identity.key_of(&pod.uid)) {
            self.table.insert_element(&set, key, String::new());
        }
    }

    fn release(&mut self, number: u32, policy: &Policy, pod: &PolicyPod) {
        for (direction, _) in directions(policy) {
            self.change_class(&pod.uid, direction, |class| class.remove(&(policy.tier, number)));
        }
        for (set, key) in named_port_elements(number, policy, pod, self.identity.key_of(&pod.uid)) {
            self.table.remove_element(&set, &key);
        }
    }

    /// Changes a pod's set of policies in one direction and points it to the matching chain.
    fn change_class(&mut self, uid: &str, direction: Direction, change: impl FnOnce(&mut PolicyClass) -> bool) {
        let (stale, key) = (self.dispatch_elements(uid), (uid.to_owned(), direction));
        let before = self.pods.remove(&key).unwrap_or_default();
        let mut after = before.clone();
        change(&mut after);
        if !after.is_empty() {
            self.join_class(direction, &after);
            self.pods.insert(key, after);
        }
        stale.iter().for_each(|(set_name, key, _)| self.table.remove_element(set_name, key));
        self.dispatch_elements(uid)
            .into_iter()
            .for_each(|(set_name, key, value)| self.table.insert_element(set_name, key, value));
        self.leave_class(direction, before);
    }

    /// Returns the elements that dispatch to a pod's chains, as set name, key and value.
    fn dispatch_elements(&self, uid: &str) -> Vec<(&'static str, String, String)> {
        let Some(pod_key) = self.identity.key_of(uid) else { return Vec::new() };
        let mut dispatch_elements = Vec::new();
        for direction in [Direction::Ingress, Direction::Egress] {
            let Some(class) = self.pods.get(&(uid.to_owned(), direction)) else { continue };
            let Some(shared) = self.classes.get(&(direction, class.clone())) else { continue };
            dispatch_elements.push((
                direction.map_name(),
                pod_key.clone(),
                format!("goto {}", direction.class_chain(shared.number)),
            ));
            // Traffic from the node to its pods is not filtered.
            let to_node = class::node_chain(shared.number, class).filter(|_| direction == Direction::Egress);
            dispatch_elements.extend(to_node.map(|chain| ("callers", pod_key.clone(), format!("goto {chain}"))));
        }
        if !dispatch_elements.is_empty() {
            dispatch_elements.push(("themselves", format!("{pod_key} . {pod_key}"), String::new()));
        }
        dispatch_elements
    }

    fn join_class(&mut self, direction: Direction, class: &PolicyClass) {
        if let Some(shared) = self.classes.get_mut(&(direction, class.clone())) {
            shared.pods += 1;
            return;
        }
        let number = self.next_number();
        self.classes.insert((direction, class.clone()), ClassChain { number, pods: 1 });
        let lines = |policy: u32| self.lines.get(&(direction, policy)).map(Vec::as_slice).unwrap_or_default();
        for (name, rules) in class::chains((direction, number), class, lines) {
            self.table.set_chain(&name, rules);
        }
    }

    fn leave_class(&mut self, direction: Direction, class: PolicyClass) {
        let key = (direction, class);
        let Some(shared) = self.classes.get_mut(&key) else { return };
        shared.pods -= 1;
        if shared.pods == 0 {
            self.table.drop_chain(&direction.class_chain(shared.number));
            self.table.drop_chain(&direction.admin_chain(shared.number));
            self.classes.remove(&key);
        }
    }
}

/// Applies additions and removals to the cached set, and those of this family to the nftables set.
fn replace<T: Copy + Ord + ToString>(
    (table, set): (&mut PolicyTable, &str),
    known: &mut BTreeSet<T>,
    stale: &[T],
    new: &[T],
    is_of_family: impl Fn(&T) -> bool,
) {
    for item in stale {
        known.remove(item);
        table.remove_element(set, &item.to_string());
    }
    for item in new {
        known.insert(*item);
        if is_of_family(item) {
            table.insert_element(set, item.to_string(), String::new());
        }
    }
}

/// Returns the directions that the policy applies to, with their rules.
fn directions(policy: &Policy) -> impl Iterator<Item = (Direction, &Vec<PolicyRule>)> {
    let ingress = policy.ingress.iter().map(|rules| (Direction::Ingress, rules));
    ingress.chain(policy.egress.iter().map(|rules| (Direction::Egress, rules)))
}

/// Returns the name prefix of a rule's sets.
fn set_prefix(direction: Direction, policy: u32, rule: usize) -> String {
    format!("{}-{rule}", direction.policy_chain(policy))
}

/// Returns the elements that resolve the named ports in the policy's ingress rules on this pod.
fn named_port_elements(
    number: u32,
    policy: &Policy,
    pod: &PolicyPod,
    pod_key: Option<String>,
) -> Vec<(String, String)> {
    let (Some(pod_key), mut elements) = (pod_key, Vec::new()) else { return Vec::new() };
    for (index, rule) in policy.ingress.iter().flatten().enumerate() {
        let Some(Ports { names, .. }) = &rule.ports else { continue };
        let set = format!("{}-ports", set_prefix(Direction::Ingress, number, index));
        let matching = pod.ports.iter().filter(|(name, _)| names.contains(name));
        elements.extend(matching.map(|(name, port)| (set.clone(), format!("{pod_key} . {} . {port}", name.protocol))));
    }
    elements
}

#[cfg(test)]
mod tests;
