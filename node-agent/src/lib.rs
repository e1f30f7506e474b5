//! The node agent's I/O side, which carries out the decisions of `xebec_node_plan`: containers, images, volumes, logs
//! and resources. The network is in `xebec_node_network`, and the sessions with the masters are in `xebec_node_client`.
//!
//! Modules use only those in their own or a lower row, and without cycles:
//!
//! ```text
//! agent                                       starts everything, and gives each subsystem what it needs
//! eviction, shutdown, stats, kubelet_api      watch and act on all pods
//! local_images, uninstall                     commands that need no running agent
//! pods, steps, node                           pod workers, their lifecycle steps, and what those share
//! node_info, plugin_watcher                   the Node object and host checks; discovery of drivers
//! resources, volumes, config                  cgroups, CPUs, NUMA and devices; volumes and CSI; settings
//! images, logs, probes, sandbox               services for containers
//! containerd                                  the container runtime
//! linux, image_format, plugins,               building blocks
//! unix_socket, insecure_tls
//! ```

// Modules in layers, lowest first: each uses only earlier groups.

pub mod address_change;
#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
pub mod image_format;
mod insecure_tls;
pub mod linux;
pub mod machine_state;
pub mod plugins;
mod unix_socket;

pub mod containerd;

pub mod images;
pub mod logs;
pub mod probes;
pub mod sandbox;

mod config;

pub mod node_info;
pub mod resources;
pub mod volumes;

pub mod node;
mod plugin_watcher;

pub mod steps;

pub mod pods;

mod kubelet_api;
pub mod local_images;
mod shutdown;
pub mod stats;

mod eviction;
pub mod uninstall;

mod agent;

mod compat;

pub use agent::{Agent, AgentError};
#[doc(hidden)]
pub use compat::*;
pub use config::AgentConfig;
pub use xebec_node_host::layout::Layout;
pub use xebec_node_host::saved::SAVED_FILES;
pub use xebec_node_plan::images::gc::ImageGcPolicy;
pub use xebec_node_plan::node::shutdown::ShutdownPeriods;
pub use xebec_node_plan::resources::cpus::CpuOptions;
pub use xebec_node_plan::resources::eviction::policy::{EvictionOptions, EvictionPolicy as EvictionRules};
pub use xebec_node_plan::resources::numa::{ReservedMemory, TopologyPolicy, TopologyScope};
pub use xebec_node_plan::resources::reserved::ReservedResources;
