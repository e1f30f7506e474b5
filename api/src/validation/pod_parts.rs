//! The parts of a pod that have a path of their own: containers to look into it with, and what its containers may use.

use k8s_openapi::api::core::v1::{Container, Pod};
use serde::Deserialize;
use serde_json::{Value, json};

use super::Unique;
use super::container::{self, PodContext, Role};
use crate::amounts::{self, Amounts};
use crate::field::{FieldError, FieldErrors, FieldPath};
use crate::pod::{self, mirror};
use crate::qos;
use crate::value::{child, entries, items, list, text};

const LISTS: [&str; 2] = ["containers", "initContainers"];
/// What can be resized.
const RESIZABLE: [&str; 2] = ["cpu", "memory"];

/// Takes the ephemeral containers of another pod.
pub fn take_ephemeral_containers(pod: &mut Value, proposed: &Value) {
    let wanted = list(proposed, "/spec/ephemeralContainers").to_vec();
    if let Some(spec) = child(pod, "spec").filter(|_| !wanted.is_empty()) {
        spec["ephemeralContainers"] = json!(wanted);
    }
}

/// Takes what the containers of another pod may use. Other containers than the pod's are taken as they are, for [`resize`] to refuse.
pub fn take_resources(pod: &mut Value, proposed: &Value) {
    let Some(spec) = child(pod, "spec") else { return };
    for field in LISTS {
        let wanted = list(proposed, &format!("/spec/{field}"));
        if !names(wanted).eq(names(list(spec, &format!("/{field}")))) {
            spec[field] = json!(wanted);
            continue;
        }
        for (container, wanted) in items(spec, field).zip(wanted) {
            let Some(container) = container.as_object_mut() else { continue };
            container.remove("resources");
            let parts = ["resources", "resizePolicy"].into_iter();
            container.extend(parts.filter_map(|part| Some((part.to_owned(), wanted.get(part)?.clone()))));
        }
    }
}

fn names(containers: &[Value]) -> impl Iterator<Item = Option<&Value>> {
    containers.iter().map(|container| container.get("name"))
}

/// What is wrong with new ephemeral containers: they may be added, and neither go nor change.
pub fn ephemeral_containers(new: &Value, old: &Value) -> FieldErrors {
    if mirror::is_mirror(old) {
        return refused("static pods do not support ephemeral containers");
    }
    let path = FieldPath::new("spec.ephemeralContainers");
    let (after, before) = (list(new, "/spec/ephemeralContainers"), list(old, "/spec/ephemeralContainers"));
    let mut errors = super::typed(new, |pod: &Pod, errors| each_ephemeral(pod, &path, errors));
    for one in before {
        let name = text(one, "/name").unwrap_or_default();
        match after.iter().find(|other| text(other, "/name") == Some(name)) {
            None => errors.push(FieldError::forbidden(
                &path,
                format!("existing ephemeral containers \"{name}\" may not be removed"),
            )),
            Some(other) if other != one => {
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

/// What an ephemeral container has not: it is started once, beside the others, and nobody waits for it.
const NOT_EPHEMERAL: [&str; 8] = [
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
    pod::containers(spec).for_each(|other| names.add(&mut ignored, path, &other.name));
    let pod_has = PodContext::of(spec, &volumes);
    for (index, one) in spec.ephemeral_containers.iter().flatten().enumerate() {
        let path = path.index(index);
        let mut value = serde_json::to_value(one).unwrap_or_default();
        for field in NOT_EPHEMERAL.iter().filter(|field| value.get(**field).is_some()) {
            errors.push(FieldError::forbidden(&path.child(field), "cannot be set for an Ephemeral Container"));
        }
        let bare = value.pointer("/resources").is_none_or(|r| r.as_object().is_some_and(serde_json::Map::is_empty));
        errors.require(bare, || {
            FieldError::forbidden(&path.child("resources"), "cannot be set for an Ephemeral Container")
        });
        let target = one.target_container_name.as_deref().filter(|name| !name.is_empty());
        if let Some(target) = target.filter(|target| spec.containers.iter().all(|other| other.name != **target)) {
            errors.push(FieldError::not_found(&path.child("targetContainerName"), target));
        }
        names.add(errors, &path.child("name"), &one.name);
        let map = value.as_object_mut();
        map.into_iter().for_each(|map| {
            map.retain(|key, _| key != "targetContainerName" && !NOT_EPHEMERAL.contains(&key.as_str()))
        });
        if let Ok(plain) = Container::deserialize(&value) {
            container::validate(&plain, Role::Main, &pod_has, &path, errors);
        }
    }
}

/// What is wrong with new amounts, in Kubernetes' words: only CPU and memory change, no amount goes, and the pod keeps its containers and
/// its quality of service class. The amounts themselves are checked with the rest of the pod.
pub fn resize(new: &Value, old: &Value) -> FieldErrors {
    if mirror::is_mirror(old) {
        return refused("static pods cannot be resized");
    }
    let path = FieldPath::new("spec");
    let mut errors = FieldErrors::new();
    let (before, after) = (qos::class(old), qos::class(new));
    errors.require(before == after, || {
        FieldError::invalid(&path, after, "Pod QOS Class may not change as a result of resizing")
    });
    let strangers = other_containers(new, old, &path);
    if !strangers.is_empty() {
        errors.extend(strangers);
        return errors;
    }
    for field in LISTS {
        let containers = list(new, &format!("/spec/{field}")).iter().zip(list(old, &format!("/spec/{field}")));
        for (index, (container, before)) in containers.enumerate() {
            let (resizable, why) = resizable(field, container);
            if !resizable.is_empty() {
                nothing_gone(container, before, &path.child(field).index(index).child("resources"), &mut errors);
            }
            let is_kept = fixed(container, resizable) == fixed(before, resizable);
            errors.require(is_kept, || FieldError::forbidden(&path, why));
        }
    }
    errors
}

/// A pod that shows a file of its node changes with that alone.
fn refused(why: &str) -> FieldErrors {
    FieldErrors::from_iter([FieldError::forbidden(&FieldPath::default(), why)])
}

/// Containers that the pod did not have, or had elsewhere.
fn other_containers(new: &Value, old: &Value, path: &FieldPath) -> FieldErrors {
    let mut errors = FieldErrors::new();
    for field in LISTS {
        let path = path.child(field);
        let [after, before] = [new, old].map(|pod| list(pod, &format!("/spec/{field}")));
        if after.len() != before.len() {
            errors.push(FieldError::forbidden(&path, format!("{field} may not be added or removed on resize")));
            continue;
        }
        for (index, (after, before)) in names(after).zip(names(before)).enumerate() {
            errors.require(after == before, || {
                let why = format!("{field} may not be renamed or reordered on resize");
                FieldError::forbidden(&path.index(index).child("name"), why)
            });
        }
    }
    errors
}

/// What can be resized of a container, and what is said to whoever changes more.
fn resizable(field: &str, container: &Value) -> (&'static [&'static str], &'static str) {
    match (field, text(container, "/restartPolicy")) {
        ("containers", _) => (&RESIZABLE, "only cpu and memory resources are mutable"),
        (_, Some("Always")) => (&RESIZABLE, "only cpu and memory resources for sidecar containers are mutable"),
        _ => (&[], "resources for non-sidecar init containers are immutable"),
    }
}

fn nothing_gone(container: &Value, before: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    for kind in ["requests", "limits"] {
        let pointer = format!("/resources/{kind}");
        let after = container.pointer(&pointer).unwrap_or(&Value::Null);
        errors.require(entries(before, &pointer).all(|(name, _)| after.get(name).is_some()), || {
            FieldError::forbidden(&path.child(kind), format!("resource {kind} cannot be removed"))
        });
    }
}

/// What a container may use, apart from what can be resized of it.
fn fixed<'a>(container: &'a Value, resizable: &[&str]) -> ([Amounts; 2], &'a [Value]) {
    let amounts = ["requests", "limits"].map(|kind| {
        let mut amounts = amounts::at(container, &format!("/resources/{kind}"));
        amounts.retain(|name, _| !resizable.contains(&name.as_str()));
        amounts
    });
    (amounts, list(container, "/resources/claims"))
}
