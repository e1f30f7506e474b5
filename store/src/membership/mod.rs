//! Cluster membership: adding and removing members, and detecting this member's own removal.

mod changes;
pub(crate) mod removal;

pub(crate) use changes::{MembershipChanges, is_caught_up};
pub(crate) use removal::Removal;
