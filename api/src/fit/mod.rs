//! Whether a pod and a node fit: what the pod asks for, and what the node's taints keep away. The scheduler asks for each node, a
//! DaemonSet for its own, eviction when a taint comes.

mod demand;
mod devices;
pub mod images;
mod node_affinity;
mod pod_rules;
mod resources;
mod taints;
mod volumes;

pub use demand::{Demand, HostPort, OWN_LABELS, TEMPLATE_HASH_LABEL, host_ports};
pub use devices::{DeviceNeed, DeviceSearch, Found};
pub use node_affinity::{Requirement, RequirementOperator, SelectorTerm, selector_term};
pub use pod_rules::{PodRules, PodSelector, PodTerm, SpreadConstraint};
pub use resources::Resources;
pub use taints::Toleration;
pub use volumes::{FreeVolume, Making, VolumeNeed};
