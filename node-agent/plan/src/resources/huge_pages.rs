//! Huge pages: converts between the sysfs, Kubernetes and cgroup names of page sizes, and computes container limits and
//! volume page sizes.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{Container, PodSpec};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use xebec_model::pod_resources::containers;

use crate::resources::{as_container, whole_units};

/// The prefix of resource names and sysfs directories.
const PREFIX: &str = "hugepages-";
/// The `emptyDir` medium for huge pages, optionally followed by a size.
const MEDIUM: &str = "HugePages";

/// The size of a huge page, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PageSize(pub u64);

/// An invalid huge pages medium.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HugePagesError {
    #[error("medium {0} is invalid; expected a value such as HugePages-2Mi")]
    Size(String),
    #[error("medium {0}: no container of the pod requests huge pages of this size")]
    Unrequested(String),
    /// The medium has no size, and the pod requests more than one.
    #[error("medium HugePages must specify a size, because the pod's containers request several")]
    Several,
}

impl PageSize {
    /// Parses a sysfs directory name such as `hugepages-2048kB`.
    pub fn from_directory(name: &str) -> Option<PageSize> {
        let kibibytes: u64 = name.strip_prefix(PREFIX)?.strip_suffix("kB")?.parse().ok()?;
        Some(PageSize(kibibytes * 1024))
    }

    /// Parses a resource name such as `hugepages-2Mi`.
    fn from_resource(name: &str) -> Option<PageSize> {
        PageSize::from_quantity(name.strip_prefix(PREFIX)?)
    }

    fn from_quantity(text: &str) -> Option<PageSize> {
        u64::try_from(whole_units(&Quantity(text.to_owned()))).ok().filter(|bytes| *bytes > 0).map(PageSize)
    }

    /// Returns the resource name, such as `hugepages-2Mi`.
    pub fn resource(self) -> String {
        let (count, unit) = self.in_units();
        format!("{PREFIX}{count}{unit}i")
    }

    /// Returns the cgroup name, such as `2MB`.
    fn cgroup(self) -> String {
        let (count, unit) = self.in_units();
        format!("{count}{}B", unit.to_uppercase())
    }

    /// Returns the size in the largest unit that divides it.
    fn in_units(self) -> (u64, &'static str) {
        let kibibytes = self.0 / 1024;
        let units = [(1 << 20, "G"), (1 << 10, "M"), (1, "K")];
        let (size, unit) = units.into_iter().find(|(size, _)| kibibytes.is_multiple_of(*size)).unwrap_or((1, "K"));
        (kibibytes / size, unit)
    }
}

/// Returns a container's limit in bytes for each page size, by cgroup name. The limit equals its request.
pub fn limits(container: &Container, sizes: &[PageSize]) -> BTreeMap<String, i64> {
    let resources = container.resources.clone().unwrap_or_default();
    let requested = |size: &PageSize| {
        let amount = resources.requests.as_ref().and_then(|requests| requests.get(&size.resource()));
        (size.cgroup(), amount.map_or(0, whole_units))
    };
    sizes.iter().map(requested).collect()
}

/// Returns the limits for the sizes that are requested at pod level.
pub fn pod_limits(spec: &PodSpec, sizes: &[PageSize]) -> BTreeMap<String, i64> {
    limits(&as_container(spec), sizes).into_iter().filter(|(_, bytes)| *bytes > 0).collect()
}

/// Like `limits`, but a container shares the pod-level pages of any size that it does not request itself.
pub fn effective_limits(spec: &PodSpec, container: &Container, sizes: &[PageSize]) -> BTreeMap<String, i64> {
    let mut effective = limits(container, sizes);
    for (size, bytes) in pod_limits(spec, sizes) {
        effective.entry(size).and_modify(|effective| *effective = if *effective == 0 { bytes } else { *effective });
    }
    effective
}

/// Returns the page size for a volume medium, or `None` if it is not a huge pages medium.
pub fn page_size_for_medium(medium: &str, spec: &PodSpec) -> Result<Option<PageSize>, HugePagesError> {
    let Some(size) = medium.strip_prefix(MEDIUM) else { return Ok(None) };
    let resources = containers(spec).map(|container| &container.resources).chain([&spec.resources]);
    let resources = resources.filter_map(|resources| resources.as_ref()?.requests.as_ref());
    let requested: BTreeSet<PageSize> =
        resources.flat_map(BTreeMap::keys).filter_map(|name| PageSize::from_resource(name)).collect();
    let unrequested = || HugePagesError::Unrequested(medium.to_owned());
    if size.is_empty() {
        let first = requested.first().ok_or_else(unrequested)?;
        return if requested.len() == 1 { Ok(Some(*first)) } else { Err(HugePagesError::Several) };
    }
    let size = size.strip_prefix('-').and_then(PageSize::from_quantity);
    let size = size.ok_or_else(|| HugePagesError::Size(medium.to_owned()))?;
    if requested.contains(&size) { Ok(Some(size)) } else { Err(unrequested()) }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const SIZES: [PageSize; 2] = [PageSize(2 << 20), PageSize(1 << 30)];

    fn spec(requests: &[&str]) -> PodSpec {
        let containers = requests.iter().map(|name| json!({"name": "c", "resources": {"requests": {*name: "1Gi"}}}));
        serde_json::from_value(json!({"containers": containers.collect::<Vec<_>>()})).unwrap()
    }

    #[test]
    fn page_size_converts_to_resource_and_cgroup_names() {
        let names = |directory: &str| PageSize::from_directory(directory).map(|size| (size.resource(), size.cgroup()));
        assert_eq!(names("hugepages-2048kB"), Some(("hugepages-2Mi".to_owned(), "2MB".to_owned())));
        assert_eq!(names("hugepages-1048576kB"), Some(("hugepages-1Gi".to_owned(), "1GB".to_owned())));
        assert_eq!(names("hugepages-64kB"), Some(("hugepages-64Ki".to_owned(), "64KB".to_owned())));
        assert_eq!(names("hugepages-x"), None);
    }

    #[test]
    fn container_limit_equals_its_request_and_is_otherwise_zero() {
        let spec = spec(&["hugepages-2Mi"]);
        let limits = limits(&spec.containers[0], &SIZES);
        assert_eq!(limits, BTreeMap::from([("2MB".to_owned(), 1 << 30), ("1GB".to_owned(), 0)]));
    }

    #[test]
    fn containers_share_the_pages_of_their_pod() {
        let mut spec = spec(&["hugepages-2Mi", "cpu"]);
        spec.resources = serde_json::from_value(json!({"requests": {"hugepages-2Mi": "2Gi"}})).unwrap();
        let limits_of = |container: usize| {
            effective_limits(&spec, &spec.containers[container], &SIZES).into_values().collect::<Vec<_>>()
        };
        assert_eq!([limits_of(0), limits_of(1)], [[0, 1 << 30], [0, 2 << 30]]);
        assert_eq!(pod_limits(&spec, &SIZES), BTreeMap::from([("2MB".to_owned(), 2 << 30)]));
        spec.containers.clear();
        assert_eq!(page_size_for_medium("HugePages", &spec), Ok(Some(SIZES[0])));
    }

    #[test]
    fn volume_medium_must_match_a_requested_page_size() {
        let both = spec(&["hugepages-2Mi", "hugepages-1Gi"]);
        let check =
            |medium: &str, spec: &PodSpec| page_size_for_medium(medium, spec).map_err(|error| error.to_string());
        assert_eq!(check("Memory", &both), Ok(None));
        assert_eq!(check("HugePages-1Gi", &both), Ok(Some(SIZES[1])));
        assert_eq!(check("HugePages", &spec(&["hugepages-2Mi", "cpu"])), Ok(Some(SIZES[0])));
        assert!(check("HugePages", &both).unwrap_err().contains("several"));
        for medium in ["HugePages", "HugePages-2Mi"] {
            assert!(check(medium, &spec(&["cpu"])).unwrap_err().contains("no container"));
        }
        assert!(check("HugePages-big", &both).unwrap_err().contains("is invalid"));
    }
}
