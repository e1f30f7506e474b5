//! The steps of a pod's lifecycle, one per file. Each executes a planned action, is safe to repeat, and returns what
//! happened.

pub mod adopt;
pub mod device_claims;
pub mod exit;
pub mod image;
pub mod image_volumes;
pub mod init;
pub(crate) mod local_disks;
pub mod nfs;
pub mod probe;
pub mod release;
pub mod resize;
pub mod sandbox;
mod selinux;
pub mod start;
pub mod stop;
pub mod volumes;

use std::path::PathBuf;
use std::sync::Arc;

use k8s_openapi::api::core::v1::Container;
use xebec_node_plan::container::downward_api::DownwardApiContext;
use xebec_node_plan::desired::Desired;
use xebec_node_plan::network::addresses::Addresses;
use xebec_node_plan::resources::huge_pages;
use xebec_node_plan::resources::{CgroupLimits, pod_limits, sandbox_limits};

use crate::node::Node;

/// A pod and its node; the input of every step.
#[derive(Clone)]
pub struct PodContext {
    pub node: Arc<Node>,
    /// The pod's desired state.
    pub desired: Arc<Desired>,
    /// The pod's addresses, once it has any.
    pub addresses: Option<Addresses>,
}

impl PodContext {
    pub fn uid(&self) -> &str {
        self.desired.pod.metadata.uid.as_deref().unwrap_or_default()
    }

    pub fn namespace(&self) -> &str {
        self.desired.pod.metadata.namespace.as_deref().unwrap_or_default()
    }

    pub fn name(&self) -> &str {
        self.desired.pod.metadata.name.as_deref().unwrap_or_default()
    }

    /// Returns the pod's directory.
    pub fn directory(&self) -> PathBuf {
        self.node.layout.pod(self.uid())
    }

    /// Returns the directory of its volumes.
    pub fn volumes(&self) -> PathBuf {
        self.directory().join("volumes")
    }

    /// Returns the directory in which its namespaces are pinned.
    pub fn namespaces(&self) -> PathBuf {
        self.directory().join("ns")
    }

    /// Returns the path of a file that is mounted into its containers, such as `hosts`.
    pub fn file(&self, name: &str) -> PathBuf {
        self.directory().join("etc").join(name)
    }

    /// Whether the pod uses the host network.
    pub fn host_network(&self) -> bool {
        self.desired.spec().host_network == Some(true)
    }

    /// Returns a container's resource limits.
    pub fn limits(&self, container: &Container) -> CgroupLimits {
        let swap_bytes = self.node.swap.map_or(0, |swap| swap.container_limit(self.desired.spec(), container));
        CgroupLimits { swap_bytes, ..self.node.cpus.limits_in(self.uid(), self.desired.spec(), container) }
    }

    /// Returns the pod-level limits.
    pub fn pod_level_limits(&self, has_sandboxed_runtime: bool) -> CgroupLimits {
        let spec = self.desired.spec();
        if has_sandboxed_runtime {
            return sandbox_limits(spec);
        }
        let swap_bytes = self.node.swap.map_or(0, |swap| swap.pod_limit(spec));
        CgroupLimits { swap_bytes, ..pod_limits(spec) }
    }

    /// Applies the pod-level limits to the pod's cgroup, which its first container has created.
    fn apply_pod_limits(&self, has_sandboxed_runtime: bool) {
        let cgroups = &self.node.cgroups;
        cgroups.limit_pod(self.uid(), &self.pod_level_limits(has_sandboxed_runtime));
        cgroups.limit_huge_pages(self.uid(), &huge_pages::pod_limits(self.desired.spec(), &self.node.page_sizes));
    }

    /// Applies the swap limit of a container that was created or resized. If swap is disabled, the pod-level limits
    /// enforce that.
    fn limit_swap(&self, cgroup: &str, limits: &CgroupLimits) {
        if self.node.swap.is_some() {
            self.node.cgroups.limit_swap(cgroup, limits);
        }
    }

    /// Returns the pod and node information that the downward API can expose.
    pub fn downward_api_context(&self) -> DownwardApiContext<'_> {
        DownwardApiContext {
            pod: &self.desired.pod,
            addresses: self.addresses,
            host: self.node.addresses(),
            node_name: &self.node.config.node_name,
            node: self.node.allocatable,
        }
    }
}
