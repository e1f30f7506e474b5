//! Limits on the cost of one command, identical on every replica.
//!
//! Commands are applied sequentially, so a slow command delays all others. The proposer limits a command's operation
//! count and size; this module limits the work that it causes in the state machine.

use crate::model::rejection::Rejection;
use crate::model::{Op, Txn};

/// Maximum nesting depth of transactions. A transaction without nested ones has depth 1.
pub const MAX_TXN_DEPTH: usize = 8;
/// Maximum total number of keys that a transaction's range operations may read or delete.
pub const MAX_RANGE_KEYS: u64 = 10_000;
/// Maximum bytes of keys and values in a transaction's response.
pub const MAX_RESPONSE_BYTES: u64 = 4 << 20;
/// Maximum number of keys attached to one lease. All of them are deleted by one command.
pub const MAX_LEASE_KEYS: usize = 10_000;
/// A larger response is returned once and is not cached for retries.
pub const MAX_CACHED_RESPONSE_BYTES: u64 = 16 << 10;
/// Maximum work of one compaction command. Each key, and each 16 KiB of discarded values, counts as one.
pub const COMPACTION_STEP: u64 = 500;

impl Txn {
    /// Iterates over the operations of both branches, excluding those of nested transactions.
    pub fn ops(&self) -> impl Iterator<Item = &Op> {
        self.success.iter().chain(&self.failure)
    }

    /// Returns this transaction and all nested ones, parents first.
    pub fn with_nested(&self) -> Vec<&Txn> {
        let nested = self.ops().filter_map(|op| if let Op::Txn(nested) = op { Some(nested) } else { None });
        std::iter::once(self).chain(nested.flat_map(Txn::with_nested)).collect()
    }

    /// Rejects transactions that are invalid in any state: an empty key, or excessive nesting. Must be called before
    /// anything else traverses the transaction.
    pub fn check_shape(&self) -> Result<(), Rejection> {
        self.check_shape_at(1)
    }

    fn check_shape_at(&self, depth: usize) -> Result<(), Rejection> {
        if depth > MAX_TXN_DEPTH {
            return Err(Rejection::TooDeep { depth: depth as u64, limit: MAX_TXN_DEPTH as u64 });
        }
        if self.compares.iter().any(|compare| compare.key.is_empty()) {
            return Err(Rejection::EmptyKey);
        }
        self.ops().try_for_each(|op| match op {
            Op::Put { key, .. } | Op::Delete { key } | Op::Get { key } if key.is_empty() => Err(Rejection::EmptyKey),
            Op::Txn(nested) => nested.check_shape_at(depth + 1),
            _ => Ok(()),
        })
    }
}

/// The remaining allowance of a running transaction.
#[derive(Debug)]
pub(crate) struct TxnBudget {
    keys: u64,
    bytes: u64,
}

impl Default for TxnBudget {
    fn default() -> TxnBudget {
        TxnBudget { keys: MAX_RANGE_KEYS, bytes: MAX_RESPONSE_BYTES }
    }
}

impl TxnBudget {
    /// Charges one key visited by a range operation.
    pub(crate) fn take_key(&mut self) -> Result<(), Rejection> {
        let remaining = self.keys.checked_sub(1);
        self.keys = remaining.ok_or(Rejection::RangeTooLarge { limit: MAX_RANGE_KEYS })?;
        Ok(())
    }

    /// Charges bytes added to the response.
    pub(crate) fn take_bytes(&mut self, bytes: u64) -> Result<(), Rejection> {
        let remaining = self.bytes.checked_sub(bytes);
        let size = MAX_RESPONSE_BYTES - self.bytes + bytes;
        self.bytes = remaining.ok_or(Rejection::AnswerTooLarge { size, limit: MAX_RESPONSE_BYTES })?;
        Ok(())
    }
}
