//! What is true of the node: its object, its conditions, what it uses.

mod activity;
mod boot;
mod conditions;
mod details;
pub mod host_check;
mod huge_pages;
mod images;
mod interfaces;
mod node_object;
pub mod processes;
mod runtime;
mod system;
mod topology;
mod usage;
mod volumes;
mod written;

pub use activity::Activity;
pub(crate) use activity::retry_timeouts;
pub(crate) use boot::note_boot;
pub(crate) use conditions::apply_unrepaired_limits;
pub use conditions::{Health, conditions, encryption_condition, network_condition};
pub(crate) use huge_pages::limited_page_sizes;
pub use images::{node_images, shared_images};
pub use node_object::{allocatable, node_object, usable};
pub use runtime::RuntimeHealth;
pub use system::node_size;
pub(crate) use system::{
    boot_id, has_selinux, has_user_namespaces, kernel, memory_room, process_room, rooms_of_disk, swap_room,
};
pub(crate) use topology::{SYSTEM, numa_nodes, topology};
pub use usage::UsageMeter;
pub use volumes::VolumeMeter;
