//! ResourceQuota logic: the usage of an object ([`usage`]), the objects that a quota covers ([`scope`]), and the effect
//! of a change on a quota ([`charge`](mod@charge)).

pub mod charge;
pub mod scope;
pub mod usage;

pub use charge::{QuotaChange, QuotaError, charge, count, is_counted};

/// The name of [`QuotaChange`] in 0.1.0.
pub type Change<'a> = QuotaChange<'a>;
