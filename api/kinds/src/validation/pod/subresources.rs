//! Updates through the `ephemeralcontainers` and `resize` subresources of a pod.

use k8s_openapi::api::core::v1::{Container, Pod};
use serde::Deserialize;
use serde_json::{Value, json};
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::pod::{mirror, qos};
use xebec_model::pod_resources::{self, Amounts};
use xebec_model::value::{child, entries, items, list, text};

use super::container::{self, ContainerRole, PodContext};
use crate::checks;
use crate::checks::Unique;

const CONTAINER_LISTS: [&str; 2] = ["containers", "initContainers"];
/// The resources that can be resized.
const RESIZABLE: [&str; 2] = ["cpu", "memory"];

/// Copies the ephemeral containers from `proposed`.
pub fn take_ephemeral_containers(pod: &mut Value, proposed: &Value) {
    let proposed_item = list(proposed, "/spec/ephemeralContainers").to_vec();
    if let Some(spec) = child(pod, "spec").filter(|_| !proposed_item.is_empty()) {
        spec["ephemeralContainers"] = json!(proposed_item);
    }
}

/// Copies the container resources from `proposed`. If the containers differ from the pod's, they are copied as they
/// are, so that [`resize`] rejects them.
pub fn take_resources(pod: &mut Value, proposed: &Value) {
    let Some(spec) = child(pod, "spec") else { return };
    for field in CONTAINER_LISTS {
        let proposed_item = list(proposed, &format!("/spec/{field}"));
        if !names(proposed_item).eq(names(list(spec, &format!("/{field}")))) {
            spec[field] = json!(proposed_item);
            continue;
        }
        for (container, proposed_item) in items(spec, field).zip(proposed_item) {
            let Some(container) = container.as_object_mut() else { continue };
            container.remove("resources");
            let parts = ["resources", "resizePolicy"].into_iter();
            container.extend(parts.filter_map(|part| Some((part.to_owned(), proposed_item.get(part)?.clone()))));
        }
    }
}

fn names(containers: &[Value]) -> impl Iterator<Item = Option<&Value>> {
    containers.iter().map(|container| container.get("name"))
}

/// Validates an update of the ephemeral containers: they may be added, but not removed or changed.
pub fn ephemeral_containers(new: &Value, old: &Value) -> FieldErrors {
    if mirror::is_mirror(old) {
        return forbidden("static pods do not support ephemeral containers");
    }
    let path = FieldPath::new("spec.ephemeralContainers");
    let (after, before) = (list(new, "/spec/ephemeralContainers"), list(old, "/spec/ephemeralContainers"));
    let mut errors = checks::typed(new, |pod: &Pod, errors| each_ephemeral(pod, &path, errors));
    for ephemeral in before {
        let name = text(ephemeral, "/name").unwrap_or_default();
        match after.iter().find(|other| text(other, "/name") == Some(name)) {
            None => errors.push(FieldError::forbidden(
                &path,
                format!("existing ephemeral containers \"{name}\" may not be removed"),
            )),
            Some(other) if other != ephemeral => {
                errors.push(FieldError::forbidden(
                    &path,
                    format!("existing ephemeral containers \"{name}\" may not be changed"),
                ));
            }
            Some(_) => {}
        }
    }
    errors
}

/// Fields that an ephemeral container may not have: it runs once, next to the other containers, and nothing waits for
/// it.
const FORBIDDEN_EPHEMERAL_FIELDS: [&str; 8] = [
    "lifecycle",
    "livenessProbe",
    "ports",
    "readinessProbe",
    "resizePolicy",
    "restartPolicy",
    "restartPolicyRules",
    "startupProbe",
];

fn each_ephemeral(pod: &Pod, path: &FieldPath, errors: &mut FieldErrors) {
    let Some(spec) = &pod.spec else { return };
    let (mut volumes, mut names, mut ignored) = (Unique::default(), Unique::default(), FieldErrors::new());
    spec.volumes.iter().flatten().for_each(|volume| volumes.add(&mut ignored, path, &volume.name));
    xebec_model::pod_resources::containers(spec).for_each(|other| names.add(&mut ignored, path, &other.name));
    let context = PodContext::of(spec, &volumes);
    for (index, ephemeral) in spec.ephemeral_containers.iter().flatten().enumerate() {
        let path = path.index(index);
        let mut value = serde_json::to_value(ephemeral).unwrap_or_default();
        for field in FORBIDDEN_EPHEMERAL_FIELDS.iter().filter(|field| value.get(**field).is_some()) {
            errors.push(FieldError::forbidden(&path.child(field), "cannot be set for an Ephemeral Container"));
        }
        let bare = value.pointer("/resources").is_none_or(|r| r.as_object().is_some_and(serde_json::Map::is_empty));
        errors.require(bare, || {
            FieldError::forbidden(&path.child("resources"), "cannot be set for an Ephemeral Container")
        });
        let target = ephemeral.target_container_name.as_deref().filter(|name| !name.is_empty());
        if let Some(target) = target.filter(|target| spec.containers.iter().all(|other| other.name != **target)) {
            errors.push(FieldError::not_found(&path.child("targetContainerName"), target));
        }
        names.add(errors, &path.child("name"), &ephemeral.name);
        let map = value.as_object_mut();
        map.into_iter().for_each(|map| {
            map.retain(|key, _| key != "targetContainerName" && !FORBIDDEN_EPHEMERAL_FIELDS.contains(&key.as_str()))
        });
        if let Ok(plain) = Container::deserialize(&value) {
            container::validate(&plain, ContainerRole::Main, &context, &path, errors);
        }
    }
}

/// Validates a resize, with Kubernetes' messages: only CPU and memory may change, no request or limit may be removed,
/// and the pod keeps its containers and QoS class. The quantities themselves are validated with the rest of the pod.
pub fn resize(new: &Value, old: &Value) -> FieldErrors {
    if mirror::is_mirror(old) {
        return forbidden("static pods cannot be resized");
    }
    let path = FieldPath::new("spec");
    let mut errors = FieldErrors::new();
    let (before, after) = (qos::class(old), qos::class(new));
    errors.require(before == after, || {
        FieldError::invalid(&path, after, "Pod QOS Class may not change as a result of resizing")
    });
    let container_errors = container_changes(new, old, &path);
    if !container_errors.is_empty() {
        errors.extend(container_errors);
        return errors;
    }
    for field in CONTAINER_LISTS {
        let containers = list(new, &format!("/spec/{field}")).iter().zip(list(old, &format!("/spec/{field}")));
        for (index, (container, before)) in containers.enumerate() {
            let (resizable, detail) = resizable(field, container);
            if !resizable.is_empty() {
                check_no_removals(container, before, &path.child(field).index(index).child("resources"), &mut errors);
            }
            let is_unchanged = immutable_resources(container, resizable) == immutable_resources(before, resizable);
            errors.require(is_unchanged, || FieldError::forbidden(&path, detail));
        }
    }
    errors
}

/// Returns a Forbidden error for the whole pod. A mirror pod changes only with its manifest file.
fn forbidden(detail: &str) -> FieldErrors {
    FieldErrors::from_iter([FieldError::forbidden(&FieldPath::default(), detail)])
}

/// Reports containers that were added, removed, renamed or reordered.
fn container_changes(new: &Value, old: &Value, path: &FieldPath) -> FieldErrors {
    let mut errors = FieldErrors::new();
    for field in CONTAINER_LISTS {
        let path = path.child(field);
        let [after, before] = [new, old].map(|pod| list(pod, &format!("/spec/{field}")));
        if after.len() != before.len() {
            errors.push(FieldError::forbidden(&path, format!("{field} may not be added or removed on resize")));
            continue;
        }
        for (index, (after, before)) in names(after).zip(names(before)).enumerate() {
            errors.require(after == before, || {
                let detail = format!("{field} may not be renamed or reordered on resize");
                FieldError::forbidden(&path.index(index).child("name"), detail)
            });
        }
    }
    errors
}

/// Returns the resizable resources of a container, and the error message for changing any others.
fn resizable(field: &str, container: &Value) -> (&'static [&'static str], &'static str) {
    match (field, text(container, "/restartPolicy")) {
        ("containers", _) => (&RESIZABLE, "only cpu and memory resources are mutable"),
        (_, Some("Always")) => (&RESIZABLE, "only cpu and memory resources for sidecar containers are mutable"),
        _ => (&[], "resources for non-sidecar init containers are immutable"),
    }
}

fn check_no_removals(container: &Value, before: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    for kind in ["requests", "limits"] {
        let pointer = format!("/resources/{kind}");
        let after = container.pointer(&pointer).unwrap_or(&Value::Null);
        errors.require(entries(before, &pointer).all(|(name, _)| after.get(name).is_some()), || {
            FieldError::forbidden(&path.child(kind), format!("resource {kind} cannot be removed"))
        });
    }
}

/// Returns a container's resources, excluding the resizable ones.
fn immutable_resources<'a>(container: &'a Value, resizable: &[&str]) -> ([Amounts; 2], &'a [Value]) {
    let amounts = ["requests", "limits"].map(|kind| {
        let mut amounts = pod_resources::at(container, &format!("/resources/{kind}"));
        amounts.retain(|name, _| !resizable.contains(&name.as_str()));
        amounts
    });
    (amounts, list(container, "/resources/claims"))
}
