//! Authorization. Everything is denied unless an authorizer allows it.
//!
//! The result is the union of three sources: `system:masters` may do everything, a node agent may access what its node
//! needs ([`node`]), and every user has what RBAC grants ([`rbac`]). The authorizers read the watch cache
//! synchronously, so a decision never waits. Checks that depend on an object's content, not just its name, belong to
//! admission. [`defaults`] contains the bootstrap roles.

mod attributes;
pub mod cluster;
pub mod defaults;
pub mod escalation;
pub mod node;
pub mod rbac;
pub mod rules;
#[cfg(test)]
mod testing;
mod union;

pub use attributes::{Attributes, Authorizer, Decision, SubjectRules};
pub use rbac::Rbac;
pub use union::Union;
pub(crate) use union::allow_all_rules;
