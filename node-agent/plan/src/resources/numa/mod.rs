//! The topology manager and memory manager: aligns a container's exclusive CPUs, devices, memory and huge pages on the
//! same NUMA nodes.
//!
//! For each resource, the sets of NUMA nodes with enough free capacity are computed. The [`TopologyPolicy`] then
//! chooses one set that suits all resources.
//!
//! A new pod gets its [`NumaPlacements`] at admission, or is rejected. Its containers receive the reserved resources
//! when they start.

mod memory;
mod placement;
mod policy;

pub use memory::{MemoryAmounts, MemoryAssignment, NumaMemory, ParseReservedMemoryError, ReservedMemory};
pub use placement::{ExclusiveResources, NumaPlacement, NumaPlacements, PlacementError, TopologyManager};
pub use policy::{TopologyPolicy, TopologyScope};
