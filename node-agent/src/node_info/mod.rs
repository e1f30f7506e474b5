//! Information about the node: its Node object, its conditions and its resource usage.

mod boot;
mod conditions;
pub mod host_check;
mod images;
mod node_object;
mod restart;
mod runtime;

pub(crate) use boot::{has_run_since_boot, record_boot_id};
pub(crate) use conditions::apply_unrepaired_limits;
pub use conditions::{Health, conditions, encryption_condition, network_condition};
pub use images::{node_images, shared_images};
pub(crate) use node_object::node_ref;
pub use node_object::{allocatable, node_object, usable};
pub(crate) use restart::RestartGrace;
pub use runtime::RuntimeHealth;
