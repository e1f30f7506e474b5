//! Detects pods that exceed their ephemeral storage limits.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Container, PodSpec, Volume};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use xebec_model::pod_resources::pod::{RequirementKind, from_spec};

use super::rank::is_critical;
use crate::pod_spec::restart::is_sidecar;
use crate::resources::whole_units;

const RESOURCE: &str = "ephemeral-storage";

/// A pod's ephemeral storage usage, in bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StorageUsage {
    /// By container: its writable layer and its logs.
    pub containers: BTreeMap<String, u64>,
    /// By disk-backed `emptyDir` volume.
    pub volumes: BTreeMap<String, u64>,
}

impl StorageUsage {
    pub fn total(&self) -> u64 {
        self.containers.values().chain(self.volumes.values()).fold(0, |sum, bytes| sum.saturating_add(*bytes))
    }
}

/// Returns the disk-backed `emptyDir` volumes.
pub fn on_disk(spec: &PodSpec) -> impl Iterator<Item = &Volume> {
    let on_disk = |volume: &&Volume| {
        volume.empty_dir.as_ref().is_some_and(|directory| directory.medium.as_deref().unwrap_or_default().is_empty())
    };
    spec.volumes.iter().flatten().filter(on_disk)
}

/// Whether the pod has a limit to enforce, so that its usage must be measured.
pub fn is_limited(spec: &PodSpec) -> bool {
    let has_limit = long_running(spec).any(|container| limit(container).is_some())
        || on_disk(spec).any(|volume| volume_limit(volume).is_some());
    has_limit && !is_critical(spec)
}

/// Returns the eviction message if the pod exceeds a limit.
pub fn excess(spec: &PodSpec, usage: &StorageUsage) -> Option<String> {
    let volume = on_disk(spec).find_map(|volume| {
        let limit = volume_limit(volume)?;
        let (name, used) = (&volume.name, usage.volumes.get(&volume.name).copied().unwrap_or(0));
        let message = || format!("Usage of EmptyDir volume \"{name}\" exceeds the limit \"{}\".", limit.0);
        (used > bytes(limit)).then(message)
    });
    let container = || {
        long_running(spec).find_map(|container| {
            let limit = limit(container)?;
            let (name, used) = (&container.name, usage.containers.get(&container.name).copied().unwrap_or(0));
            let message = || format!("Container {name} exceeded its local ephemeral storage limit \"{}\".", limit.0);
            (used > bytes(limit)).then(message)
        })
    };
    volume.or_else(container).or_else(|| pod_excess(spec, usage))
}

/// Checks the pod's total if every container has a limit. The pod's limit is their sum, or an init container's limit if
/// that is higher.
fn pod_excess(spec: &PodSpec, usage: &StorageUsage) -> Option<String> {
    if !long_running(spec).all(|container| limit(container).is_some()) {
        return None;
    }
    let limit = u64::try_from(from_spec(spec, RequirementKind::Limits).get(RESOURCE)?.value()).unwrap_or(0);
    let message = || format!("Pod ephemeral local storage usage exceeds the total limit of containers {limit}.");
    (usage.total() > limit).then(message)
}

/// Returns the containers that run for the pod's lifetime, including sidecars.
fn long_running(spec: &PodSpec) -> impl Iterator<Item = &Container> {
    let sidecars = spec.init_containers.iter().flatten().filter(|container| is_sidecar(container));
    sidecars.chain(&spec.containers)
}

fn limit(container: &Container) -> Option<&Quantity> {
    container.resources.as_ref()?.limits.as_ref()?.get(RESOURCE)
}

/// A limit of zero means unlimited.
fn volume_limit(volume: &Volume) -> Option<&Quantity> {
    volume.empty_dir.as_ref()?.size_limit.as_ref().filter(|limit| bytes(limit) > 0)
}

fn bytes(quantity: &Quantity) -> u64 {
    u64::try_from(whole_units(quantity)).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn spec(limits: [Option<&str>; 2], volumes: &Value) -> PodSpec {
        let container = |name: &str, limit: Option<&str>| {
            let limits = limit.map(|limit| json!({"ephemeral-storage": limit}));
            json!({"name": name, "resources": {"limits": limits}})
        };
        let containers = json!([container("a", limits[0]), container("b", limits[1])]);
        serde_json::from_value(json!({"containers": containers, "volumes": volumes})).unwrap()
    }

    fn usage(containers: [u64; 2], volume: u64) -> StorageUsage {
        let named = |name: &str, bytes| (name.to_owned(), bytes);
        let containers = BTreeMap::from([named("a", containers[0]), named("b", containers[1])]);
        StorageUsage { containers, volumes: BTreeMap::from([named("v", volume)]) }
    }

    #[test]
    fn containers_volumes_and_pods_have_limits() {
        let volume = json!([{"name": "v", "emptyDir": {"sizeLimit": "10"}}]);
        let limited = spec([Some("1Ki"), Some("20")], &volume);
        assert_eq!(excess(&limited, &usage([1000, 20], 10)), None);
        assert!(excess(&limited, &usage([0, 0], 11)).unwrap().contains("volume \"v\" exceeds the limit \"10\""));
        assert!(excess(&limited, &usage([0, 21], 0)).unwrap().starts_with("Container b exceeded"));
        assert!(excess(&limited, &usage([1024, 20], 1)).unwrap().ends_with("limit of containers 1044."));
        let half = spec([Some("1Ki"), None], &json!([{"name": "v", "emptyDir": {}}]));
        assert_eq!(
            excess(&half, &usage([1024, 1 << 40], 1 << 40)),
            None,
            "a container without a limit is not restricted"
        );
    }

    #[test]
    fn init_container_limit_raises_the_pod_limit() {
        let mut limited = spec([Some("10"), Some("20")], &json!([]));
        let init = json!([{"name": "i", "resources": {"limits": {"ephemeral-storage": "100"}}}]);
        limited.init_containers = serde_json::from_value(init).unwrap();
        let with_init = |bytes: u64| {
            let mut usage = usage([0, 0], 0);
            usage.containers.insert("i".to_owned(), bytes);
            usage
        };
        assert_eq!(excess(&limited, &with_init(100)), None);
        assert!(excess(&limited, &with_init(101)).unwrap().ends_with("limit of containers 100."));
    }

    #[test]
    fn sidecar_limit_is_enforced() {
        let mut limited = spec([Some("10"), None], &json!([]));
        let sidecar = Container { restart_policy: Some("Always".to_owned()), ..limited.containers.remove(0) };
        limited.init_containers = Some(vec![sidecar]);
        assert!(is_limited(&limited));
        assert!(excess(&limited, &usage([11, 0], 0)).unwrap().starts_with("Container a exceeded"));
    }

    #[test]
    fn only_pods_with_limits_are_measured() {
        assert!(!is_limited(&spec([None, None], &json!([{"name": "v", "emptyDir": {}}]))));
        assert!(!is_limited(&spec(
            [None, None],
            &json!([{"name": "v", "emptyDir": {"medium": "Memory", "sizeLimit": "1"}}])
        )));
        assert!(is_limited(&spec([None, None], &json!([{"name": "v", "emptyDir": {"sizeLimit": "1"}}]))));
        let mut limited = spec([Some("1"), None], &json!([]));
        assert!(is_limited(&limited));
        limited.priority = Some(2_000_000_000);
        assert!(!is_limited(&limited), "a critical pod is never evicted");
    }
}
