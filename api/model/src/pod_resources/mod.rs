//! Resource lists: the quantities that containers, pods and claims request, by resource name. Also lists the
//! containers of a pod, whose requests add up to the pod's.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Container, PodSpec};
use k8s_openapi::apimachinery::pkg::api::resource;
use serde_json::Value;

use crate::quantity::Quantity;
use crate::value::{entries, list};

pub mod pod;

/// Quantities by resource name.
pub type Amounts = BTreeMap<String, Quantity>;

/// Reads the resource list at a JSON pointer, such as `/resources/requests`. Invalid quantities are skipped; validation
/// reports them.
pub fn at(object: &Value, pointer: &str) -> Amounts {
    let read = |(name, amount): (&String, &Value)| {
        let amount = amount.as_str().map_or_else(|| amount.to_string(), str::to_owned);
        Some((name.clone(), Quantity::parse(&amount).ok()?))
    };
    entries(object, pointer).filter_map(read).collect()
}

/// Reads a typed resource list, like [`at`].
pub fn read(list: &BTreeMap<String, resource::Quantity>) -> Amounts {
    list.iter().filter_map(|(name, amount)| Some((name.clone(), Quantity::parse(&amount.0).ok()?))).collect()
}

/// Adds each quantity in `more` to `to`.
pub fn add(to: &mut Amounts, more: &Amounts) {
    for (name, amount) in more {
        let current = to.entry(name.clone()).or_insert_with(|| Quantity::whole(0));
        *current += *amount;
    }
}

/// Raises each quantity in `to` to at least the corresponding minimum.
fn raise(to: &mut Amounts, minimums: &Amounts) {
    for (name, amount) in minimums {
        let current = to.entry(name.clone()).or_insert(*amount);
        *current = (*current).max(*amount);
    }
}

/// Returns a pod's init containers followed by its regular containers. Ephemeral containers have a different type and
/// are excluded.
pub fn containers(spec: &PodSpec) -> impl Iterator<Item = &Container> {
    spec.init_containers.iter().flatten().chain(&spec.containers)
}

/// Returns the regular containers of a JSON pod, followed by its init containers.
pub fn containers_in(pod: &Value) -> impl Iterator<Item = &Value> {
    list(pod, "/spec/containers").iter().chain(list(pod, "/spec/initContainers"))
}
