//! The effective CPU and memory requests of a pod.

use k8s_openapi::api::core::v1::{Container, PodSpec, ResourceRequirements};
use xebec_model::pod_resources::pod::{self, RequirementKind};
use xebec_model::quantity::Quantity;

/// A pod's CPU and memory requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Requests {
    /// Millicores.
    pub cpu_milli: i64,
    pub memory_bytes: i64,
}

impl Requests {
    /// Computes a pod's effective requests, taking each container's resources from `resources`.
    pub fn of<'a>(
        spec: &'a PodSpec,
        resources: impl Fn(&'a Container) -> Option<&'a ResourceRequirements>,
    ) -> Requests {
        let amounts = pod::effective(spec, RequirementKind::Requests, |container| {
            RequirementKind::Requests.of(resources(container))
        });
        Requests {
            cpu_milli: amounts.get("cpu").map_or(0, Quantity::milli_value),
            memory_bytes: amounts.get("memory").map_or(0, Quantity::value),
        }
    }

    /// Returns the requests in a pod's spec.
    pub fn from_spec(spec: &PodSpec) -> Requests {
        Requests::of(spec, |container| container.resources.as_ref())
    }

    /// Returns the minimum of each resource.
    pub fn min_each(self, other: Requests) -> Requests {
        Requests {
            cpu_milli: self.cpu_milli.min(other.cpu_milli),
            memory_bytes: self.memory_bytes.min(other.memory_bytes),
        }
    }

    pub(super) fn saturating_add(self, other: Requests) -> Requests {
        Requests {
            cpu_milli: self.cpu_milli.saturating_add(other.cpu_milli),
            memory_bytes: self.memory_bytes.saturating_add(other.memory_bytes),
        }
    }
}
