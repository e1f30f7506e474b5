//! Pods that wrote more to their node's disk than they may.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Container, PodSpec, Volume};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use xebec_api::amounts::pod::{Sort, asked};

use super::rank::is_critical;
use crate::resources::whole;
use crate::restart::is_sidecar;

const RESOURCE: &str = "ephemeral-storage";

/// What a pod has written, in bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StorageUsage {
    /// By container: what it changed in its root file system, and its logs.
    pub containers: BTreeMap<String, u64>,
    /// By `emptyDir` volume on disk.
    pub volumes: BTreeMap<String, u64>,
}

impl StorageUsage {
    /// All of it.
    pub fn total(&self) -> u64 {
        self.containers.values().chain(self.volumes.values()).fold(0, |sum, bytes| sum.saturating_add(*bytes))
    }
}

/// The volumes that take up the node's disk.
pub fn on_disk(spec: &PodSpec) -> impl Iterator<Item = &Volume> {
    let on_disk = |volume: &&Volume| {
        volume.empty_dir.as_ref().is_some_and(|directory| directory.medium.as_deref().unwrap_or_default().is_empty())
    };
    spec.volumes.iter().flatten().filter(on_disk)
}

/// Whether it has to be measured what a pod writes.
pub fn is_limited(spec: &PodSpec) -> bool {
    let has_limit = lasting(spec).any(|container| limit(container).is_some())
        || on_disk(spec).any(|volume| volume_limit(volume).is_some());
    has_limit && !is_critical(spec)
}

/// Why a pod that has written so much has to go, if it has.
pub fn excess(spec: &PodSpec, written: &StorageUsage) -> Option<String> {
    let volume = on_disk(spec).find_map(|volume| {
        let limit = volume_limit(volume)?;
        let (name, used) = (&volume.name, written.volumes.get(&volume.name).copied().unwrap_or(0));
        let message = || format!("Usage of EmptyDir volume \"{name}\" exceeds the limit \"{}\".", limit.0);
        (used > bytes(limit)).then(message)
    });
    let container = || {
        lasting(spec).find_map(|container| {
            let limit = limit(container)?;
            let (name, used) = (&container.name, written.containers.get(&container.name).copied().unwrap_or(0));
            let message = || format!("Container {name} exceeded its local ephemeral storage limit \"{}\".", limit.0);
            (used > bytes(limit)).then(message)
        })
    };
    volume.or_else(container).or_else(|| of_pod(spec, written))
}

/// Together containers may write what they may each, if each has a limit; or as much as an init container before them may.
fn of_pod(spec: &PodSpec, written: &StorageUsage) -> Option<String> {
    if !lasting(spec).all(|container| limit(container).is_some()) {
        return None;
    }
    let limit = u64::try_from(asked(spec, Sort::Limits).get(RESOURCE)?.value()).unwrap_or(0);
    let message = || format!("Pod ephemeral local storage usage exceeds the total limit of containers {limit}.");
    (written.total() > limit).then(message)
}

/// The containers that run to the pod's end: sidecars too.
fn lasting(spec: &PodSpec) -> impl Iterator<Item = &Container> {
    let sidecars = spec.init_containers.iter().flatten().filter(|one| is_sidecar(one));
    sidecars.chain(&spec.containers)
}

fn limit(container: &Container) -> Option<&Quantity> {
    container.resources.as_ref()?.limits.as_ref()?.get(RESOURCE)
}

/// A limit of nothing is none.
fn volume_limit(volume: &Volume) -> Option<&Quantity> {
    volume.empty_dir.as_ref()?.size_limit.as_ref().filter(|limit| bytes(limit) > 0)
}

fn bytes(quantity: &Quantity) -> u64 {
    u64::try_from(whole(quantity)).unwrap_or(0)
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

    fn written(containers: [u64; 2], volume: u64) -> StorageUsage {
        let named = |name: &str, bytes| (name.to_owned(), bytes);
        let containers = BTreeMap::from([named("a", containers[0]), named("b", containers[1])]);
        StorageUsage { containers, volumes: BTreeMap::from([named("v", volume)]) }
    }

    #[test]
    fn containers_volumes_and_pods_have_limits() {
        let volume = json!([{"name": "v", "emptyDir": {"sizeLimit": "10"}}]);
        let limited = spec([Some("1Ki"), Some("20")], &volume);
        assert_eq!(excess(&limited, &written([1000, 20], 10)), None);
        assert!(excess(&limited, &written([0, 0], 11)).unwrap().contains("volume \"v\" exceeds the limit \"10\""));
        assert!(excess(&limited, &written([0, 21], 0)).unwrap().starts_with("Container b exceeded"));
        assert!(excess(&limited, &written([1024, 20], 1)).unwrap().ends_with("limit of containers 1044."));
        let half = spec([Some("1Ki"), None], &json!([{"name": "v", "emptyDir": {}}]));
        assert_eq!(excess(&half, &written([1024, 1 << 40], 1 << 40)), None, "who has no limit may write");
    }

    #[test]
    fn what_an_init_container_was_allowed_to_write_is_no_excess() {
        let mut limited = spec([Some("10"), Some("20")], &json!([]));
        let init = json!([{"name": "i", "resources": {"limits": {"ephemeral-storage": "100"}}}]);
        limited.init_containers = serde_json::from_value(init).unwrap();
        let with_init = |bytes: u64| {
            let mut written = written([0, 0], 0);
            written.containers.insert("i".to_owned(), bytes);
            written
        };
        assert_eq!(excess(&limited, &with_init(100)), None);
        assert!(excess(&limited, &with_init(101)).unwrap().ends_with("limit of containers 100."));
    }

    #[test]
    fn a_sidecar_has_its_limit_too() {
        let mut limited = spec([Some("10"), None], &json!([]));
        let sidecar = Container { restart_policy: Some("Always".to_owned()), ..limited.containers.remove(0) };
        limited.init_containers = Some(vec![sidecar]);
        assert!(is_limited(&limited));
        assert!(excess(&limited, &written([11, 0], 0)).unwrap().starts_with("Container a exceeded"));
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
        assert!(!is_limited(&limited), "it would stay all the same");
    }
}
