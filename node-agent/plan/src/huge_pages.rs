//! Huge pages: the words for their sizes, which are others for each who speaks of them, and what containers and volumes get.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{Container, PodSpec};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use xebec_api::pod::containers;

use crate::resources::{as_container, whole};

/// How resources, and directories of the kernel, are called.
const PREFIX: &str = "hugepages-";
/// The medium of volumes in huge pages; a size may follow.
const MEDIUM: &str = "HugePages";

/// The size of a huge page, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PageSize(pub u64);

/// A volume cannot have its medium.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HugePagesError {
    /// It names no size.
    #[error("medium {0} is none, such as HugePages-2Mi")]
    Size(String),
    /// Nobody of the pod may use such pages.
    #[error("medium {0}: no container of the pod requests such huge pages")]
    Unrequested(String),
    /// It says nothing of a size, and there are several.
    #[error("medium HugePages names no size, and the pod's containers request several")]
    Several,
}

impl PageSize {
    /// Of a directory such as `hugepages-2048kB`.
    pub fn of_directory(name: &str) -> Option<PageSize> {
        let kibibytes: u64 = name.strip_prefix(PREFIX)?.strip_suffix("kB")?.parse().ok()?;
        Some(PageSize(kibibytes * 1024))
    }

    /// Of a resource such as `hugepages-2Mi`.
    fn of_resource(name: &str) -> Option<PageSize> {
        PageSize::of_quantity(name.strip_prefix(PREFIX)?)
    }

    fn of_quantity(text: &str) -> Option<PageSize> {
        u64::try_from(whole(&Quantity(text.to_owned()))).ok().filter(|bytes| *bytes > 0).map(PageSize)
    }

    /// Its resource, such as `hugepages-2Mi`.
    pub fn resource(self) -> String {
        let (count, unit) = self.in_units();
        format!("{PREFIX}{count}{unit}i")
    }

    /// Its name in cgroups, such as `2MB`.
    fn cgroup(self) -> String {
        let (count, unit) = self.in_units();
        format!("{count}{}B", unit.to_uppercase())
    }

    /// In the largest unit of which it is a whole number.
    fn in_units(self) -> (u64, &'static str) {
        let kibibytes = self.0 / 1024;
        let units = [(1 << 20, "G"), (1 << 10, "M"), (1, "K")];
        let (size, unit) = units.into_iter().find(|(size, _)| kibibytes.is_multiple_of(*size)).unwrap_or((1, "K"));
        (kibibytes / size, unit)
    }
}

/// How many bytes a container may use in pages of each of these sizes, by their names in cgroups. It has what it requests.
pub fn limits(container: &Container, sizes: &[PageSize]) -> BTreeMap<String, i64> {
    let resources = container.resources.clone().unwrap_or_default();
    let requested = |size: &PageSize| {
        let amount = resources.requests.as_ref().and_then(|requests| requests.get(&size.resource()));
        (size.cgroup(), amount.map_or(0, whole))
    };
    sizes.iter().map(requested).collect()
}

/// The same of the sizes that a pod requests as a whole.
pub fn pod_limits(spec: &PodSpec, sizes: &[PageSize]) -> BTreeMap<String, i64> {
    limits(&as_container(spec), sizes).into_iter().filter(|(_, bytes)| *bytes > 0).collect()
}

/// The same of a container in its pod: it shares in the pod's pages of a size that it does not request.
pub fn limits_in(spec: &PodSpec, container: &Container, sizes: &[PageSize]) -> BTreeMap<String, i64> {
    let mut own = limits(container, sizes);
    for (size, bytes) in pod_limits(spec, sizes) {
        own.entry(size).and_modify(|own| *own = if *own == 0 { bytes } else { *own });
    }
    own
}

/// The pages that a volume of this medium consists of; `None`: another medium.
pub fn of_medium(medium: &str, spec: &PodSpec) -> Result<Option<PageSize>, HugePagesError> {
    let Some(size) = medium.strip_prefix(MEDIUM) else { return Ok(None) };
    let resources = containers(spec).map(|container| &container.resources).chain([&spec.resources]);
    let resources = resources.filter_map(|resources| resources.as_ref()?.requests.as_ref());
    let requested: BTreeSet<PageSize> =
        resources.flat_map(BTreeMap::keys).filter_map(|name| PageSize::of_resource(name)).collect();
    let unrequested = || HugePagesError::Unrequested(medium.to_owned());
    if size.is_empty() {
        let first = requested.first().ok_or_else(unrequested)?;
        return if requested.len() == 1 { Ok(Some(*first)) } else { Err(HugePagesError::Several) };
    }
    let size = size.strip_prefix('-').and_then(PageSize::of_quantity);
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
    fn each_size_has_many_names() {
        let names = |directory: &str| PageSize::of_directory(directory).map(|size| (size.resource(), size.cgroup()));
        assert_eq!(names("hugepages-2048kB"), Some(("hugepages-2Mi".to_owned(), "2MB".to_owned())));
        assert_eq!(names("hugepages-1048576kB"), Some(("hugepages-1Gi".to_owned(), "1GB".to_owned())));
        assert_eq!(names("hugepages-64kB"), Some(("hugepages-64Ki".to_owned(), "64KB".to_owned())));
        assert_eq!(names("hugepages-x"), None);
    }

    #[test]
    fn a_container_has_what_it_requests_and_no_other_pages() {
        let spec = spec(&["hugepages-2Mi"]);
        let limits = limits(&spec.containers[0], &SIZES);
        assert_eq!(limits, BTreeMap::from([("2MB".to_owned(), 1 << 30), ("1GB".to_owned(), 0)]));
    }

    #[test]
    fn containers_share_the_pages_of_their_pod() {
        let mut spec = spec(&["hugepages-2Mi", "cpu"]);
        spec.resources = serde_json::from_value(json!({"requests": {"hugepages-2Mi": "2Gi"}})).unwrap();
        let of =
            |container: usize| limits_in(&spec, &spec.containers[container], &SIZES).into_values().collect::<Vec<_>>();
        assert_eq!([of(0), of(1)], [[0, 1 << 30], [0, 2 << 30]]);
        assert_eq!(pod_limits(&spec, &SIZES), BTreeMap::from([("2MB".to_owned(), 2 << 30)]));
        spec.containers.clear();
        assert_eq!(of_medium("HugePages", &spec), Ok(Some(SIZES[0])));
    }

    #[test]
    fn volumes_consist_of_pages_that_the_pod_has() {
        let both = spec(&["hugepages-2Mi", "hugepages-1Gi"]);
        let check = |medium: &str, spec: &PodSpec| of_medium(medium, spec).map_err(|error| error.to_string());
        assert_eq!(check("Memory", &both), Ok(None));
        assert_eq!(check("HugePages-1Gi", &both), Ok(Some(SIZES[1])));
        assert_eq!(check("HugePages", &spec(&["hugepages-2Mi", "cpu"])), Ok(Some(SIZES[0])));
        assert!(check("HugePages", &both).unwrap_err().contains("several"));
        for medium in ["HugePages", "HugePages-2Mi"] {
            assert!(check(medium, &spec(&["cpu"])).unwrap_err().contains("no container"));
        }
        assert!(check("HugePages-big", &both).unwrap_err().contains("is none"));
    }
}
