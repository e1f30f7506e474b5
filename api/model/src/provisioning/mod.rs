//! Dynamic provisioning of volumes: storage classes, and the capacity that their provisioners have.

mod capacity;
mod class;
mod local_path;
pub mod local_volume;

pub use capacity::{CapacityInfo, volume_limits};
pub use class::{StorageClassInfo, default_of};
pub use local_path::{local_path_error, local_path_location, local_path_volume};
