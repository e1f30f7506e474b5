//! Resource usage of the node, its pods and their volumes, for the summary API, metrics and eviction.

pub(crate) mod disk_usage;
mod ephemeral_storage;
mod interfaces;
mod usage;
mod usage_details;
mod volumes;

pub use disk_usage::DiskMeter;
pub use usage::UsageMeter;
pub use volumes::VolumeMeter;
