//! The steps of a pod's life, one a file. Each does what the plan asked for, may be repeated, and tells what happened.

pub mod adopt;
pub mod device_claims;
pub mod exit;
pub mod image;
pub mod image_volumes;
pub mod init;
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
use xebec_node_plan::addresses::Addresses;
use xebec_node_plan::field::Surroundings;
use xebec_node_plan::huge_pages;
use xebec_node_plan::pod::action::Desired;
use xebec_node_plan::resources::{Limits, pod_limits, sandbox_limits};

use crate::node::Node;

/// A pod on its node: what every step is given.
#[derive(Clone)]
pub struct PodContext {
    /// The node.
    pub node: Arc<Node>,
    /// What is wanted.
    pub desired: Arc<Desired>,
    /// The pod's addresses, once it has any.
    pub addresses: Option<Addresses>,
}

impl PodContext {
    /// The pod's uid.
    pub fn uid(&self) -> &str {
        self.desired.pod.metadata.uid.as_deref().unwrap_or_default()
    }

    /// The pod's namespace.
    pub fn namespace(&self) -> &str {
        self.desired.pod.metadata.namespace.as_deref().unwrap_or_default()
    }

    /// The pod's name.
    pub fn name(&self) -> &str {
        self.desired.pod.metadata.name.as_deref().unwrap_or_default()
    }

    /// Where the pod's things lie.
    pub fn directory(&self) -> PathBuf {
        self.node.layout.pod(self.uid())
    }

    /// Where its volumes lie.
    pub fn volumes(&self) -> PathBuf {
        self.directory().join("volumes")
    }

    /// Where its namespaces are pinned.
    pub fn namespaces(&self) -> PathBuf {
        self.directory().join("ns")
    }

    /// Where a file lies that containers see as theirs, such as `hosts`.
    pub fn file(&self, name: &str) -> PathBuf {
        self.directory().join("etc").join(name)
    }

    /// Whether the pod shares the node's network.
    pub fn host_network(&self) -> bool {
        self.desired.spec().host_network == Some(true)
    }

    /// What a container may use.
    pub fn limits(&self, container: &Container) -> Limits {
        let swap_bytes = self.node.swap.map_or(0, |swap| swap.of(self.desired.spec(), container));
        Limits { swap_bytes, ..self.node.cpus.limits_in(self.uid(), self.desired.spec(), container) }
    }

    /// What its containers may use together. `in_sandbox`: the pod's runtime keeps them in one.
    pub fn limits_together(&self, in_sandbox: bool) -> Limits {
        let spec = self.desired.spec();
        if in_sandbox {
            return sandbox_limits(spec);
        }
        let swap_bytes = self.node.swap.map_or(0, |swap| swap.of_pod(spec));
        Limits { swap_bytes, ..pod_limits(spec) }
    }

    /// Sets what its containers may use together, in the cgroup that the first of them has brought.
    fn limit_whole(&self, in_sandbox: bool) {
        let cgroups = &self.node.cgroups;
        cgroups.limit_pod(self.uid(), &self.limits_together(in_sandbox));
        cgroups.limit_huge_pages(self.uid(), &huge_pages::pod_limits(self.desired.spec(), &self.node.page_sizes));
    }

    /// Has a container that was made, or given other limits, swap no more than it may. Where none may, their pods' limits see to that.
    fn limit_swap(&self, cgroup: &str, limits: &Limits) {
        if self.node.swap.is_some() {
            self.node.cgroups.limit_swap(cgroup, limits);
        }
    }

    /// What its containers may be told.
    pub fn surroundings(&self) -> Surroundings<'_> {
        Surroundings {
            pod: &self.desired.pod,
            addresses: self.addresses,
            host: self.node.addresses(),
            node_name: &self.node.config.node_name,
            node: self.node.allocatable,
        }
    }
}
