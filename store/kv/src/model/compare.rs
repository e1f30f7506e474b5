//! Conditions of a transaction.

use std::cmp::Ordering;

use bytes::Bytes;

use crate::model::{KeyValue, Revision};

/// A condition on one key. It is evaluated against the state before the transaction, even in a nested transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Compare {
    pub key: Bytes,
    /// How the key's property must relate to [`Compare::operand`].
    pub relation: Relation,
    /// The property to compare and its expected value.
    pub operand: Operand,
}

/// The operator in `actual <relation> expected`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    Equal,
    NotEqual,
    /// Values are compared bytewise.
    Less,
    /// Values are compared bytewise.
    Greater,
}

/// A property of a key and the value to compare it with. For a missing key, all numeric properties are 0, and every
/// value comparison is false.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operand {
    /// See [`KeyValue::create_revision`].
    CreateRevision(Revision),
    /// See [`KeyValue::mod_revision`].
    ModRevision(Revision),
    /// See [`KeyValue::version`].
    Version(u64),
    /// See [`KeyValue::lease`].
    Lease(u64),
    /// See [`KeyValue::value`].
    Value(Bytes),
}

impl Compare {
    pub fn new(key: impl Into<Bytes>, relation: Relation, operand: Operand) -> Compare {
        Compare { key: key.into(), relation, operand }
    }

    /// The key does not exist.
    pub fn absent(key: impl Into<Bytes>) -> Compare {
        Compare::new(key, Relation::Equal, Operand::Version(0))
    }

    /// The key exists.
    pub fn exists(key: impl Into<Bytes>) -> Compare {
        Compare::new(key, Relation::Greater, Operand::Version(0))
    }

    /// The key was last modified at `mod_revision`; 0 means that it does not exist.
    pub fn unchanged(key: impl Into<Bytes>, mod_revision: Revision) -> Compare {
        Compare::new(key, Relation::Equal, Operand::ModRevision(mod_revision))
    }

    /// Evaluates the condition against the key's current state.
    pub(crate) fn holds(&self, found: Option<&KeyValue>) -> bool {
        let number =
            |property: fn(&KeyValue) -> u64, expected: &u64| self.allows(found.map_or(0, property).cmp(expected));
        match &self.operand {
            Operand::CreateRevision(expected) => number(|kv| kv.create_revision, expected),
            Operand::ModRevision(expected) => number(|kv| kv.mod_revision, expected),
            Operand::Version(expected) => number(|kv| kv.version, expected),
            Operand::Lease(expected) => number(|kv| kv.lease, expected),
            Operand::Value(expected) => found.is_some_and(|kv| self.allows(kv.value.cmp(expected))),
        }
    }

    fn allows(&self, order: Ordering) -> bool {
        match self.relation {
            Relation::Equal => order.is_eq(),
            Relation::NotEqual => order.is_ne(),
            Relation::Less => order.is_lt(),
            Relation::Greater => order.is_gt(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(found: Option<&KeyValue>, operand: &Operand, expect: [bool; 4]) {
        let relations = [Relation::Equal, Relation::NotEqual, Relation::Less, Relation::Greater];
        let held = relations.map(|relation| Compare::new("k", relation, operand.clone()).holds(found));
        assert_eq!(held, expect, "{operand:?}");
    }

    #[test]
    fn each_operand_compares_its_own_property() {
        let kv = KeyValue {
            key: Bytes::from_static(b"k"),
            value: Bytes::from_static(b"m"),
            create_revision: 3,
            mod_revision: 5,
            version: 2,
            lease: 7,
        };
        let (equal, less, greater) =
            ([true, false, false, false], [false, true, true, false], [false, true, false, true]);
        check(Some(&kv), &Operand::CreateRevision(3), equal);
        check(Some(&kv), &Operand::ModRevision(6), less);
        check(Some(&kv), &Operand::Version(1), greater);
        check(Some(&kv), &Operand::Lease(7), equal);
        check(Some(&kv), &Operand::Value(Bytes::from_static(b"mm")), less);
    }

    #[test]
    fn missing_key_has_zero_numbers_and_no_value() {
        check(None, &Operand::ModRevision(0), [true, false, false, false]);
        check(None, &Operand::Lease(1), [false, true, true, false]);
        check(None, &Operand::Value(Bytes::new()), [false; 4]);
        assert!(Compare::absent("k").holds(None) && !Compare::exists("k").holds(None));
    }
}
