//! Cluster membership: adding and removing members, comparing their states, and detecting this member's own removal.

mod changes;
pub(crate) mod comparison;
pub(crate) mod removal;

pub(crate) use changes::{MembershipChanges, is_caught_up};
pub(crate) use removal::Removal;
