//! Whether a pod fits a node: the pod's requirements and the node's taints. Used by the scheduler, the DaemonSet
//! controller and taint-based eviction.

mod demand;
mod devices;
pub mod images;
mod node_affinity;
mod pod_rules;
mod resources;
mod taints;
mod volumes;

pub use demand::{HostPort, PER_POD_LABELS, PodRequirements, TEMPLATE_HASH_LABEL, host_ports};
pub use devices::{DeviceAvailability, DeviceRequirement, DeviceSearch};
pub use node_affinity::{Requirement, RequirementOperator, SelectorTerm, selector_term};
pub use pod_rules::{PodRules, PodSelector, PodTerm, SpreadConstraint};
pub use resources::Resources;
pub use taints::{NOT_READY, Toleration, UNREACHABLE};
pub use volumes::{FreeVolume, Provisioning, VolumeRequirement};
