//! Determines the candidate devices for a container and selects among them.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{Container, PodSpec};

use super::{DeviceAllocations, DeviceGrant, Inventory};
use crate::pod_spec::restart::non_concurrent_containers;
use crate::resources::whole_units;

/// A container's request for devices of one resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeviceRequest {
    /// The pod's UID.
    pub uid: String,
    pub container: String,
    pub resource: String,
    pub count: usize,
    /// Containers of the pod that never run at the same time as this one. Their devices are reused first, because the
    /// scheduler counts them only once.
    pub heir_of: Vec<String>,
}

/// The devices that a container can get.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeviceChoice {
    /// The container retains its current devices.
    Kept(DeviceGrant),
    /// The container needs a new allocation.
    Open(Candidates),
}

/// The candidates for an allocation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidates {
    /// Devices that must be included.
    pub must: BTreeSet<String>,
    /// Devices from which the rest is chosen.
    pub from: BTreeSet<String>,
    /// The total number to allocate.
    pub count: usize,
}

/// The reason why a container cannot get its devices.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DeviceShortage {
    /// The resource's plugin is not connected.
    #[error("no device plugin for {0} is currently registered on this node")]
    Plugin(String),
    /// Too many devices are allocated or unhealthy.
    #[error("{resource}: {count} requested, {free} healthy and free on this node")]
    Devices {
        resource: String,
        count: usize,
        /// The number available to the container.
        free: usize,
    },
}

/// Returns a container's requests for resources managed by device plugins. Other extended resources are only counts in
/// the Node's status.
pub fn device_requests(inventory: &Inventory, uid: &str, spec: &PodSpec, container: &Container) -> Vec<DeviceRequest> {
    let limits = container.resources.iter().flat_map(|resources| resources.limits.iter().flatten());
    let managed = limits.filter(|(name, _)| inventory.get(name).is_some());
    let counted = managed.map(|(name, amount)| (name, usize::try_from(whole_units(amount)).unwrap_or(0)));
    let counted = counted.filter(|(_, count)| *count > 0);
    let requests = counted.map(|(name, count)| DeviceRequest {
        uid: uid.to_owned(),
        container: container.name.clone(),
        resource: name.clone(),
        count,
        heir_of: non_concurrent_containers(spec, &container.name),
    });
    requests.collect()
}

/// Determines which devices a container can get. It retains its current devices unless the plugin reports one as
/// unhealthy.
pub fn choose(
    inventory: &Inventory,
    allocations: &DeviceAllocations,
    request: &DeviceRequest,
) -> Result<DeviceChoice, DeviceShortage> {
    let DeviceRequest { uid, container, resource: name, count, heir_of: reuses_from } = request;
    let no_plugin = || DeviceShortage::Plugin(name.clone());
    let resource = inventory.get(name).ok_or_else(no_plugin)?;
    let existing_grant = allocations.grant(uid, container, name);
    let is_complete = |grant: &&DeviceGrant| grant.access.is_some() && grant.ids.len() == *count;
    if let Some(grant) =
        existing_grant.filter(is_complete).filter(|grant| grant.ids.iter().all(|id| resource.may_keep(id)))
    {
        return Ok(DeviceChoice::Kept(grant.clone()));
    }
    if resource.silent_since.is_some() {
        return Err(no_plugin());
    }
    let numa_nodes = allocations.numa_affinity(uid, container);
    let is_near = resource.numa_filter(numa_nodes);
    let healthy: BTreeSet<&String> = resource.healthy().collect();
    let inherited = reuses_from.iter().filter_map(|ended| allocations.grant(uid, ended, name));
    let previous = existing_grant.into_iter().chain(inherited).flat_map(|grant| &grant.ids);
    let previous: BTreeSet<String> = previous.filter(|id| healthy.contains(id)).cloned().collect();
    let retained: BTreeSet<String> = previous.iter().filter(|id| is_near(id)).cloned().collect();
    let taken = allocations.taken(name);
    let free = healthy.difference(&taken).filter(|id| is_near(id)).map(|id| (*id).clone());
    // The reservation fixed only the NUMA nodes. The plugin may prefer other devices on them.
    let is_reserved =
        numa_nodes.is_some() && existing_grant.is_some_and(|grant| grant.access.is_none() && grant.ids.len() == *count);
    if retained.len() >= *count {
        let available = if is_reserved { retained.into_iter().chain(free).collect() } else { retained };
        return Ok(DeviceChoice::Open(Candidates { must: BTreeSet::new(), from: available, count: *count }));
    }
    // Devices that it had on other NUMA nodes would be wasted, so in that case it gets no free ones.
    let available: BTreeSet<String> = if retained == previous { free.collect() } else { BTreeSet::new() };
    let free = retained.len() + available.len();
    if free < *count {
        return Err(DeviceShortage::Devices { resource: name.clone(), count: *count, free });
    }
    Ok(DeviceChoice::Open(Candidates { must: retained, from: available, count: *count }))
}

impl Candidates {
    /// Whether there are more candidates than needed, so that a preference matters.
    pub fn has_alternatives(&self) -> bool {
        self.must.len() + self.from.len() > self.count
    }

    /// Selects the devices, including as many of the plugin's preferred ones as possible.
    pub fn select(&self, preferred: &[String]) -> BTreeSet<String> {
        let preferred_ids = preferred.iter().filter(|id| self.from.contains(*id));
        let mut chosen = self.must.clone();
        for id in preferred_ids.chain(&self.from) {
            if chosen.len() == self.count {
                break;
            }
            chosen.insert(id.clone());
        }
        chosen
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::resources::devices::{Device, DeviceAccess};
    use crate::unix_millis::UnixMillis;

    const GPU: &str = "example.com/gpu";

    fn list(inventory: &mut Inventory, devices: &[(&str, bool)]) {
        let device =
            |(id, healthy): &(&str, bool)| ((*id).to_owned(), Device { healthy: *healthy, ..Device::default() });
        inventory.list(GPU, devices.iter().map(device).collect());
    }

    fn inventory() -> Inventory {
        let mut inventory = Inventory::default();
        list(&mut inventory, &[("a", true), ("b", true), ("c", false)]);
        inventory
    }

    fn request(uid: &str, container: &str, count: usize) -> DeviceRequest {
        let [uid, container, resource] = [uid, container, GPU].map(str::to_owned);
        DeviceRequest { uid, container, resource, count, heir_of: vec!["init".to_owned()] }
    }

    fn ids(ids: &[&str]) -> BTreeSet<String> {
        ids.iter().map(|id| (*id).to_owned()).collect()
    }

    fn grant(device_ids: &[&str], access: Option<DeviceAccess>) -> DeviceGrant {
        DeviceGrant { ids: ids(device_ids), access }
    }

    fn candidates(required: &[&str], available: &[&str], count: usize) -> Result<DeviceChoice, DeviceShortage> {
        Ok(DeviceChoice::Open(Candidates { must: ids(required), from: ids(available), count }))
    }

    #[test]
    fn only_resources_with_a_plugin_are_requested() {
        let container =
            json!({"name": "main", "resources": {"limits": {"cpu": "1", GPU: "2", "example.com/patched": "3"}}});
        let container: Container = serde_json::from_value(container).unwrap();
        let init = json!([{"name": "init"}, {"name": "side", "restartPolicy": "Always"}]);
        let spec = serde_json::from_value(json!({"containers": [container], "initContainers": init})).unwrap();
        assert_eq!(device_requests(&inventory(), "u", &spec, &container), [request("u", "main", 2)]);
    }

    #[test]
    fn plugin_preference_is_limited_to_the_candidates() {
        let choice = choose(&inventory(), &DeviceAllocations::default(), &request("u", "main", 1));
        assert_eq!(choice, candidates(&[], &["a", "b"], 1));
        let Ok(DeviceChoice::Open(candidates)) = choice else { panic!("{choice:?}") };
        let select =
            |preferred: &[&str]| candidates.select(&preferred.iter().map(|id| (*id).to_owned()).collect::<Vec<_>>());
        assert!(candidates.has_alternatives());
        assert_eq!([select(&["b"]), select(&["c", "b", "a"]), select(&["x"])], [ids(&["b"]), ids(&["b"]), ids(&["a"])]);
    }

    #[test]
    fn container_keeps_its_devices_unless_they_are_unhealthy() {
        let (mut inventory, mut allocations, main) =
            (inventory(), DeviceAllocations::default(), request("u", "main", 1));
        allocations.assign(&main, grant(&["a"], None));
        assert_eq!(
            choose(&inventory, &allocations, &main),
            candidates(&[], &["a"], 1),
            "the plugin has not allocated the device yet"
        );
        let existing_grant = grant(&["a"], Some(DeviceAccess::default()));
        allocations.assign(&main, existing_grant.clone());
        let retained = Ok(DeviceChoice::Kept(existing_grant));
        assert_eq!(choose(&inventory, &allocations, &main), retained);
        inventory.disconnect(GPU, UnixMillis(0));
        assert_eq!(choose(&inventory, &allocations, &main), retained);
        assert_eq!(
            choose(&inventory, &allocations, &request("v", "main", 1)),
            Err(DeviceShortage::Plugin(GPU.to_owned()))
        );
        list(&mut inventory, &[("a", false), ("b", true)]);
        assert_eq!(choose(&inventory, &allocations, &main), candidates(&[], &["b"], 1));
    }

    #[test]
    fn containers_reuse_the_devices_of_init_containers() {
        let (inventory, mut allocations) = (inventory(), DeviceAllocations::default());
        allocations.assign(&request("u", "init", 1), grant(&["b"], None));
        assert_eq!(choose(&inventory, &allocations, &request("u", "main", 1)), candidates(&[], &["b"], 1));
        assert_eq!(choose(&inventory, &allocations, &request("u", "main", 2)), candidates(&["b"], &["a"], 2));
        allocations.assign(&request("u", "main", 2), grant(&["a", "b"], None));
        assert!(allocations.grant("u", "init", GPU).unwrap().ids.is_empty());
        let shortage = DeviceShortage::Devices { resource: GPU.to_owned(), count: 1, free: 0 };
        assert_eq!(choose(&inventory, &allocations, &request("v", "main", 1)), Err(shortage));
        allocations.release("u");
        assert_eq!(choose(&inventory, &allocations, &request("v", "main", 2)), candidates(&[], &["a", "b"], 2));
    }

    #[test]
    fn reserved_device_can_be_swapped_within_its_numa_nodes() {
        let device = |(id, node): (&str, i64)| (id.to_owned(), Device { healthy: true, numa_nodes: vec![node] });
        let (mut inventory, mut allocations) = (Inventory::default(), DeviceAllocations::default());
        inventory.list(GPU, [("a", 0), ("b", 1), ("c", 1)].map(device).into());
        let main = request("u", "main", 1);
        allocations.confine("u", "main", [1].into_iter().collect());
        assert_eq!(allocations.reserve(&inventory, &main, &[]), Ok(ids(&["b"])));
        assert_eq!(choose(&inventory, &allocations, &main), candidates(&[], &["b", "c"], 1));
        assert_eq!(allocations.reserve(&inventory, &main, &["c".to_owned()]), Ok(ids(&["c"])));
        let shortage = DeviceShortage::Devices { resource: GPU.to_owned(), count: 3, free: 2 };
        assert_eq!(choose(&inventory, &allocations, &request("u", "main", 3)), Err(shortage));
    }
}
