//! Translates scripts between the agent's tables and their standby copies.
//!
//! `nft flush ruleset` skips tables with the `owner` flag, but those disappear with the process that created them. So
//! each table exists twice: the ordinary one outlives any process, and the owned copy survives a flush. Every chain of
//! the copy runs just after its original, so the copy translates no connection while the original exists, and a packet
//! must pass the filters of both.

use super::{Element, Transaction};
use crate::network::table::TABLE;

/// What follows [`TABLE`] in the names of the copies: `xebec-standby` and `xebec-standby-policy`.
const SUFFIX: &str = "-standby";
const OWNER: &str = "flags owner";

/// One of two sets of names for the copies. Ownership cannot be transferred, so a new owner fills the other slot before
/// the old one exits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StandbySlot {
    /// `xebec-standby` and `xebec-standby-policy`.
    First,
    /// `xebec-standby2` and `xebec-standby2-policy`.
    Second,
}

impl StandbySlot {
    pub const ALL: [StandbySlot; 2] = [StandbySlot::First, StandbySlot::Second];

    /// Returns the slot that replaces this one.
    pub fn other(self) -> StandbySlot {
        match self {
            StandbySlot::First => StandbySlot::Second,
            StandbySlot::Second => StandbySlot::First,
        }
    }

    /// [`standby_name`] for this slot.
    pub fn table(self, table: &str) -> String {
        match self {
            StandbySlot::First => standby_name(table),
            StandbySlot::Second => standby_name(table).replacen(SUFFIX, &format!("{SUFFIX}2"), 1),
        }
    }

    /// [`to_standby`] for this slot.
    pub fn copy(self, script: &str) -> String {
        rename(&to_standby(script), &standby_name(TABLE), &self.table(TABLE))
    }

    /// [`from_standby`] for this slot.
    pub fn original(self, listing: &str) -> String {
        from_standby(&rename(listing, &self.table(TABLE), &standby_name(TABLE)))
    }
}

/// Returns the name of the copy of one of the agent's tables.
pub fn standby_name(table: &str) -> String {
    table.replacen(TABLE, &format!("{TABLE}{SUFFIX}"), 1)
}

/// Rewrites a script for the ordinary tables so that it applies to the copies. Priorities must be numeric.
pub fn to_standby(script: &str) -> String {
    let renamed = rename(script, TABLE, &standby_name(TABLE));
    let line = |line: &str| match (line.starts_with("table "), line.ends_with('{')) {
        (true, true) => format!("{line}\n\t{OWNER}\n"),
        (true, false) => format!("{line} {{ {OWNER}; }}\n"),
        (false, _) => shift_priority(line, 1) + "\n",
    };
    renamed.lines().map(line).collect()
}

/// Returns the elements that the copies need before the ordinary table gets this transaction: the pods behind new
/// `hostPort`s. A copy without them would masquerade clients that the original leaves alone. Adding them twice is
/// harmless.
pub fn prerequisites(transaction: &Transaction) -> Transaction {
    let added = transaction.added.iter().filter(|element| matches!(element, Element::HostEndpoint { .. }));
    Transaction { added: added.copied().collect(), ..Transaction::new(transaction.family) }
}

/// Converts a listing of a copy (`nft --numeric-priority list table`) into a listing of the ordinary table.
pub fn from_standby(listing: &str) -> String {
    let renamed = rename(listing, &standby_name(TABLE), TABLE);
    // nft names the owner in a comment.
    let lines = renamed.lines().map(|line| line.split_once(" # ").map_or(line, |(code, _)| code));
    lines.filter(|line| line.trim() != OWNER).map(|line| shift_priority(line, -1) + "\n").collect()
}

fn rename(script: &str, from: &str, to: &str) -> String {
    let in_family =
        |script: String, family: &str| script.replace(&format!(" {family} {from}"), &format!(" {family} {to}"));
    ["ip", "ip6"].into_iter().fold(script.to_owned(), in_family)
}

fn shift_priority(line: &str, offset: i32) -> String {
    let shifted = || {
        let (head, rest) = line.split_once(" priority ")?;
        let (priority, tail) = rest.split_once(';')?;
        Some(format!("{head} priority {};{tail}", priority.parse::<i32>().ok()?.checked_add(offset)?))
    };
    shifted().unwrap_or_else(|| line.to_owned())
}

#[cfg(test)]
mod tests {
    use xebec_model::networking::family::Family;

    use super::super::HostPort;
    use super::*;
    use crate::network::service::{Endpoint, Protocol};

    const LISTING: &str =
        "table ip6 xebec-policy {\n\tchain c {\n\t\ttype nat hook output priority -100; policy accept;\n\t}\n}\n";

    #[test]
    fn copies_are_owned_and_run_after_their_originals() {
        let script = format!("table ip xebec\ndelete table ip xebec\n{LISTING}add rule ip xebec c iif \"xebec-vx\"\n");
        let expect = "table ip xebec-standby { flags owner; }\ndelete table ip xebec-standby\n\
            table ip6 xebec-standby-policy {\n\tflags owner\n\tchain c {\n\t\ttype nat hook output priority -99; policy accept;\n\t}\n}\n\
            add rule ip xebec-standby c iif \"xebec-vx\"\n";
        assert_eq!(to_standby(&script), expect);
    }

    #[test]
    fn copies_get_host_port_endpoints_first() {
        let to = Endpoint { address: [10, 42, 1, 2].into(), port: 8080 };
        let port = HostPort { address: None, protocol: Protocol::Tcp, port: 80, to };
        let transaction = Transaction { added: port.elements().into_iter().collect(), ..Transaction::new(Family::V4) };
        let expect = "add element ip xebec host-endpoints { 10.42.1.2 . tcp . 8080 }\n";
        assert_eq!(prerequisites(&transaction).script(), expect);
    }

    #[test]
    fn original_table_can_be_recovered_from_its_standby_copy() {
        let listed = to_standby(LISTING).replacen("{\n", "{ # progname nft\n", 1);
        assert_eq!(from_standby(&listed), LISTING);
    }

    #[test]
    fn each_slot_has_separate_tables() {
        for (slot, table) in StandbySlot::ALL.into_iter().zip(["xebec-standby-policy", "xebec-standby2-policy"]) {
            let copy = slot.copy(LISTING);
            assert_eq!(slot.table("xebec-policy"), table);
            assert!(copy.starts_with(&format!("table ip6 {table} {{")), "{copy}");
            assert_eq!(slot.original(&copy), LISTING);
        }
    }
}
