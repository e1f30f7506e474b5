//! Checks whether a claim can be satisfied by a node-local directory, and describes its volume.

use serde_json::{Value, json};

use super::StorageClassInfo;
use crate::Object;
use crate::provisioning::local_volume::{ENFORCE_SIZE, KEEP_DELETED_FOR, duration};
use crate::storage::{ClaimInfo, LOCAL_PATH, PROVISIONED_BY, SELECTED_NODE, USED};

const HOSTNAME: &str = "kubernetes.io/hostname";
const SUPPORTED_ACCESS_MODES: [&str; 2] = ["ReadWriteOnce", "ReadWriteOncePod"];

/// Returns why a claim with a local-path class cannot be provisioned on any node.
pub fn local_path_error(claim: &ClaimInfo, class: &StorageClassInfo) -> Option<String> {
    if class.provisioner != LOCAL_PATH {
        return None;
    }
    if let Some(mode) = claim.modes.iter().find(|mode| !SUPPORTED_ACCESS_MODES.contains(&mode.as_str())) {
        return Some(format!("local-path volumes support {}, not {mode}", SUPPORTED_ACCESS_MODES.join(" and ")));
    }
    if let Some(option) = class.wishes.first() {
        let problem = match option.as_str() {
            "parameters.keepDeletedFor" => "must be a duration of at most a year, such as 24h or 7d",
            "parameters.enforceSize" => "must be \"true\" or \"false\"",
            _ => "local-path volumes do not support",
        };
        return Some(format!("the StorageClass sets {option}, which {problem}"));
    }
    let checks = [
        (
            !class.is_delayed,
            "the StorageClass must have volumeBindingMode WaitForFirstConsumer, because the pod's node \
             creates the directory",
        ),
        (claim.is_block, "local-path volumes support volumeMode Filesystem, not Block"),
        (claim.selector.is_some(), "local-path volumes do not support spec.selector"),
        (claim.has_source, "local-path volumes do not support spec.dataSource or spec.dataSourceRef"),
        (!claim.attributes.is_empty(), "local-path volumes do not support spec.volumeAttributesClassName"),
    ];
    checks.into_iter().find(|(applies, _)| *applies).map(|(_, message)| message.to_owned())
}

/// Returns the volume annotation that records a valid parameter of the class.
pub(super) fn annotation(parameter: &str, value: &str) -> Option<&'static str> {
    match parameter {
        "keepDeletedFor" => duration(value).map(|_| KEEP_DELETED_FOR),
        "enforceSize" => value.parse::<bool>().ok().map(|_| ENFORCE_SIZE),
        _ => None,
    }
}

/// Returns the fields that place the named volume on a node, or `None` if the node has no directory for volumes.
pub fn local_path_location(name: &str, node: &Object) -> Option<Value> {
    let directory = node.node()?.local_path.as_deref()?;
    let hostname = node.meta().labels.get(HOSTNAME).unwrap_or(&node.meta().name);
    let on_node = json!({"matchExpressions": [{"key": HOSTNAME, "operator": "In", "values": [hostname]}]});
    Some(json!({
        "metadata": {"annotations": {SELECTED_NODE: node.meta().name}},
        "spec": {"local": {"path": format!("{directory}/{name}")}, "nodeAffinity": {"required": {"nodeSelectorTerms": [on_node]}}},
    }))
}

/// Returns a new volume for a claim, or `None` if the node has no directory for volumes.
pub fn local_path_volume(name: &str, claim: &Object, class: &Object, node: &Object) -> Option<Value> {
    let location = local_path_location(name, node)?;
    let info = claim.claim()?;
    let meta = claim.meta();
    let class = class.to_value();
    let policy = class["reclaimPolicy"].as_str().unwrap_or("Delete");
    let mut metadata = json!({"name": name, "annotations": {PROVISIONED_BY: LOCAL_PATH, SELECTED_NODE: node.meta().name, USED: "false"}});
    if policy == "Delete" {
        metadata["finalizers"] = json!([LOCAL_PATH]);
    }
    let is_ephemeral = meta.controller().is_some_and(|owner| owner.is(&crate::kinds::POD));
    for (parameter, value) in class["parameters"].as_object().into_iter().flatten() {
        let key = annotation(parameter, value.as_str().unwrap_or_default());
        if let Some(key) = key.filter(|key| !is_ephemeral || *key != KEEP_DELETED_FOR) {
            metadata["annotations"][key] = value.clone();
        }
    }
    Some(json!({
        "apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata,
        "spec": {
            "capacity": {"storage": info.size.to_string()},
            "accessModes": info.modes,
            "persistentVolumeReclaimPolicy": policy,
            "storageClassName": info.class_name(),
            "claimRef": {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "namespace": meta.namespace,
                "name": meta.name, "uid": meta.uid},
            "local": location["spec"]["local"],
            "nodeAffinity": location["spec"]["nodeAffinity"],
        },
    }))
}
