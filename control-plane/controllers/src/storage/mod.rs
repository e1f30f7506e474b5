//! Storage controllers: generic ephemeral volume claims, binding of claims to volumes, attachment of volumes to nodes,
//! and protection of storage objects that are in use.

mod attached;
pub(crate) mod attachment;
pub(crate) mod binding;
pub(crate) mod ephemeral;
pub mod protection;
