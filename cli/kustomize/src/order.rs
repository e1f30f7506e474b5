//! Sorts objects for creation: dependencies first, admission webhooks last.

use serde_json::Value;

use crate::error::KustomizeError;
use crate::model::{SortOptions, SortOrder};
use crate::resource::Resource;
use crate::root::KustomizationRoot;

const ORDER_FIRST: [&str; 22] = [
    "Namespace",
    "ResourceQuota",
    "StorageClass",
    "CustomResourceDefinition",
    "ServiceAccount",
    "PodSecurityPolicy",
    "Role",
    "ClusterRole",
    "RoleBinding",
    "ClusterRoleBinding",
    "ConfigMap",
    "Secret",
    "Endpoints",
    "Service",
    "LimitRange",
    "PriorityClass",
    "PersistentVolume",
    "PersistentVolumeClaim",
    "Deployment",
    "StatefulSet",
    "CronJob",
    "PodDisruptionBudget",
];
const ORDER_LAST: [&str; 2] = ["MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"];

pub(crate) fn sort(
    root: &KustomizationRoot<'_>,
    options: Option<&SortOptions>,
    resources: &mut [Resource],
) -> Result<(), KustomizeError> {
    let custom = options.and_then(|options| options.legacy_sort_options.as_ref());
    if options.is_some_and(|options| options.order == SortOrder::Fifo) {
        return match custom {
            None => Ok(()),
            Some(_) => Err(root.error("sortOptions: legacySortOptions requires order: legacy")),
        };
    }
    let (first, last): (Vec<&str>, Vec<&str>) = match custom {
        None => (ORDER_FIRST.into(), ORDER_LAST.into()),
        Some(custom) => {
            let [first, last] = [&custom.order_first, &custom.order_last];
            (first.iter().map(String::as_str).collect(), last.iter().map(String::as_str).collect())
        }
    };
    resources.sort_by_cached_key(|resource| (rank(resource.kind(), &first, &last), sort_key(resource)));
    Ok(())
}

fn rank(kind: &str, first: &[&str], last: &[&str]) -> usize {
    let position = |list: &[&str]| list.iter().rposition(|known| *known == kind);
    let last_offset = first.len() + 1;
    position(last).map(|position| last_offset + position).or(position(first)).unwrap_or(first.len())
}

/// Returns the sort key within a rank: group, version, kind, namespace and name. As in kustomize, objects without a
/// group or namespace sort last, except for Namespaces.
fn sort_key(resource: &Resource) -> [String; 2] {
    let text = |pointer: &str| resource.object.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
    let (group, version) = text("/apiVersion").split_once('/').unwrap_or(("", text("/apiVersion")));
    let group = if group.is_empty() && resource.kind() != "Namespace" { "~G" } else { group };
    let namespace = Some(text("/metadata/namespace")).filter(|namespace| !namespace.is_empty()).unwrap_or("~X");
    [format!("{group}_{version}_{}", resource.kind()), format!("{namespace}|{}", resource.name())]
}
