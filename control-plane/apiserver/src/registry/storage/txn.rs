//! The last step of every write: one transaction that succeeds only if nothing that it was computed from has changed.

use std::collections::BTreeSet;

use bytes::Bytes;
use xebec_kv::{Compare, Op, Operand, Relation, Txn};
use xebec_model::Object;

use crate::cache::keys;

/// The lease id of keys that do not expire.
pub(super) const NO_LEASE: u64 = 0;

/// A transaction under construction: its conditions and its operations.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct WriteTxn {
    compares: Vec<Compare>,
    ops: Vec<Op>,
    /// A key to read back on failure, to determine which condition failed.
    read_on_failure: Option<Bytes>,
    /// The object is being deleted, so the write is accepted even when the disk is nearly full.
    pub(super) frees_space: bool,
}

/// The outcome of a transaction.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum CommitOutcome {
    /// Durable at this revision.
    Committed(u64),
    /// A condition failed.
    ConditionFailed {
        /// Whether the object to be created already exists.
        exists: bool,
    },
}

impl WriteTxn {
    /// Creates an object that must not exist yet, attached to `lease`.
    pub(crate) fn create(key: &Bytes, object: &Object, lease: u64) -> WriteTxn {
        let compares = vec![Compare::absent(key.clone())];
        WriteTxn {
            compares,
            ops: vec![put(key, object.bytes(), lease)],
            read_on_failure: Some(key.clone()),
            frees_space: false,
        }
    }

    /// Replaces an object that is still at `revision`, and attaches it to `lease`.
    pub(crate) fn replace(key: &Bytes, revision: u64, object: &Object, lease: u64) -> WriteTxn {
        let ops = vec![put(key, object.bytes(), lease)];
        let frees_space = object.meta().deletion_timestamp.is_some();
        WriteTxn { compares: vec![unchanged(key, revision)], ops, read_on_failure: None, frees_space }
    }

    /// Removes an object that is still at `revision`.
    pub(crate) fn remove(key: &Bytes, revision: u64) -> WriteTxn {
        let ops = vec![Op::Delete { key: key.clone() }];
        WriteTxn { compares: vec![unchanged(key, revision)], ops, read_on_failure: None, frees_space: true }
    }

    /// Also replaces another object, which must still be at `revision`.
    pub(crate) fn also_replace(&mut self, key: &Bytes, revision: u64, object: &Object) {
        self.guard(key, revision);
        self.ops.push(put(key, object.bytes(), NO_LEASE));
    }

    /// Also deletes another key, whether or not it exists.
    pub(crate) fn also_delete(&mut self, key: Option<Bytes>) {
        self.ops.extend(key.map(|key| Op::Delete { key }));
    }

    /// Adds the condition that `key` is still at `revision`.
    pub(crate) fn guard(&mut self, key: &Bytes, revision: u64) {
        self.compares.push(unchanged(key, revision));
    }

    /// Reserves the keys that the new object holds and the old one did not, and releases those it no longer holds. A
    /// key is released only if this owner has it: one that a master of an earlier release used without reserving may
    /// now belong to another object. `stale_revision` returns the revision of a reservation left by a deleted owner,
    /// and 0 for any other key.
    pub(crate) fn reserve(
        &mut self,
        owner: &str,
        old: &BTreeSet<Bytes>,
        new: &BTreeSet<Bytes>,
        stale_revision: impl Fn(&Bytes) -> u64,
    ) {
        let owner = Bytes::copy_from_slice(owner.as_bytes());
        for key in new.difference(old) {
            self.compares.push(unchanged(key, stale_revision(key)));
            self.ops.push(put(key, &owner, NO_LEASE));
        }
        let release = |key: &Bytes| {
            let is_own = Compare::new(key.clone(), Relation::Equal, Operand::Value(owner.clone()));
            Op::Txn(Txn { compares: vec![is_own], success: vec![Op::Delete { key: key.clone() }], failure: Vec::new() })
        };
        self.ops.extend(old.difference(new).map(release));
    }

    /// Returns the keys and values that the transaction puts.
    pub(super) fn puts(&mut self) -> impl Iterator<Item = (&Bytes, &mut Bytes)> {
        self.ops.iter_mut().filter_map(|op| match op {
            Op::Put { key, value, .. } => Some((&*key, value)),
            _ => None,
        })
    }

    /// Adds the stamp if the object, which comes first, has a history.
    pub(super) fn stamp(&mut self, put: impl FnOnce() -> Op) {
        if matches!(self.ops.first(), Some(Op::Put { key, .. } | Op::Delete { key }) if keys::has_history(key)) {
            self.ops.push(put());
        }
    }

    pub(super) fn into_txn(self) -> Txn {
        let failure = self.read_on_failure.into_iter().map(|key| Op::Get { key }).collect();
        Txn { compares: self.compares, success: self.ops, failure }
    }
}

fn put(key: &Bytes, value: &Bytes, lease: u64) -> Op {
    Op::Put { key: key.clone(), value: value.clone(), lease }
}

fn unchanged(key: &Bytes, revision: u64) -> Compare {
    Compare::unchanged(key.clone(), revision)
}
