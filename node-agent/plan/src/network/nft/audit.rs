//! Accounts for every nftables transaction on the node, to detect when another process changes the agent's tables.
//!
//! The kernel numbers transactions (the ruleset generation), and notifies listeners of each object that a transaction
//! touches and then of its number. This avoids listing the tables, which takes seconds with thousands of Services. A
//! transaction that cannot be accounted for may have changed anything.

use super::packet_checks::{DNS_CLIENTS, SPOOFING_INTERFACES};
use crate::network::policy;
use crate::network::table::TABLE;

/// These sets are filled by packets rather than by the agent. An administrator may flush them.
const DYNAMIC_SETS: [&str; 3] = ["affinity", SPOOFING_INTERFACES, DNS_CLIENTS];

/// Tracks the nftables transactions seen through kernel notifications.
#[derive(Debug, Default)]
pub struct TransactionAudit {
    /// The last transaction that is accounted for.
    generation: u32,
    /// Whether the transaction whose notifications are being read touches the agent's tables.
    is_touching: bool,
    /// The number of transactions that changed the agent's tables and that the agent has not claimed as its own.
    writes: u32,
    /// The name of the process that committed the last of them.
    process_name: String,
    has_gap: bool,
    has_firewall_changed: bool,
}

impl TransactionAudit {
    /// Starts auditing after this generation.
    pub fn new(generation: u32) -> TransactionAudit {
        TransactionAudit { generation, ..TransactionAudit::default() }
    }

    /// Records that the current transaction changes an object in `table`. For a set element, `set` names the set.
    pub fn changed(&mut self, table: &str, set: Option<&str>) {
        let is_dynamic = set.is_some_and(|set| DYNAMIC_SETS.contains(&set));
        self.is_touching |= [TABLE, policy::TABLE].contains(&table) && !is_dynamic;
        self.has_firewall_changed |= !table.starts_with(TABLE) && set.is_none();
    }

    /// Records that the current transaction is complete.
    pub fn committed(&mut self, generation: u32, process_name: &str) {
        let is_new = self.catch_up(generation, 1);
        if std::mem::take(&mut self.is_touching) && is_new {
            self.writes = self.writes.saturating_add(1);
            process_name.clone_into(&mut self.process_name);
        }
    }

    /// Advances to the kernel's generation, given that `known` transactions since the last one are accounted for.
    /// Returns whether the generation is new.
    pub fn catch_up(&mut self, generation: u32, known: u32) -> bool {
        let distance = generation.wrapping_sub(self.generation);
        let is_new = distance.cast_signed() > 0;
        if is_new {
            self.generation = generation;
        }
        if is_new && distance > known {
            self.missed();
        }
        is_new
    }

    /// Records that notifications were lost.
    pub fn missed(&mut self) {
        (self.has_gap, self.has_firewall_changed) = (true, true);
    }

    /// Returns the number of unclaimed transactions that changed the agent's tables.
    pub fn writes(&self) -> u32 {
        self.writes
    }

    /// Claims the one transaction that the agent committed since [`TransactionAudit::writes`] returned `before`. A
    /// transaction that changed nothing is not counted.
    pub fn claim(&mut self, before: u32) {
        self.writes -= u32::from(self.writes > before);
    }

    /// Returns the name of the process that changed the agent's tables since the last call, if any.
    pub fn take_foreign_writer(&mut self) -> Option<String> {
        (std::mem::take(&mut self.writes) > 0).then(|| self.process_name.clone())
    }

    /// Whether a transaction since the last call is not accounted for.
    pub fn take_gap(&mut self) -> bool {
        std::mem::take(&mut self.has_gap)
    }

    /// Whether the chains or rules of other software may have changed since the last call.
    pub fn take_firewall_change(&mut self) -> bool {
        std::mem::take(&mut self.has_firewall_changed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn transaction(audit: &mut TransactionAudit, generation: u32, table: &str, process_name: &str) {
        audit.changed(table, None);
        audit.committed(generation, process_name);
    }

    #[test]
    fn only_unclaimed_changes_of_the_agents_tables_are_foreign() {
        let mut audit = TransactionAudit::new(u32::MAX - 1);
        transaction(&mut audit, u32::MAX, "xebec", "nft");
        audit.claim(0);
        transaction(&mut audit, 0, "xebec-standby", "nft");
        assert!(!audit.take_firewall_change());
        audit.changed("xebec", Some("affinity"));
        transaction(&mut audit, 1, "filter", "dockerd");
        assert_eq!((audit.take_foreign_writer(), audit.take_gap(), audit.take_firewall_change()), (None, false, true));
        transaction(&mut audit, 2, "xebec-policy", "firewalld");
        // The agent's next transaction changes nothing, so there is nothing to claim.
        audit.claim(audit.writes());
        assert_eq!(audit.take_foreign_writer().as_deref(), Some("firewalld"));
        assert_eq!(audit.take_foreign_writer(), None);
    }

    #[test]
    fn transaction_without_notifications_is_reported_as_a_gap() {
        let mut audit = TransactionAudit::new(7);
        audit.catch_up(8, 1);
        transaction(&mut audit, 8, "xebec", "nft");
        assert_eq!((audit.take_gap(), audit.writes()), (false, 0), "it was accounted for before it was read");
        transaction(&mut audit, 10, "filter", "nft");
        assert!(audit.take_gap());
        audit.catch_up(10, 0);
        assert!(!audit.take_gap());
        audit.catch_up(11, 0);
        assert!(audit.take_gap());
    }
}
