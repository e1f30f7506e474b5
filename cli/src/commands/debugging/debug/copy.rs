//! Builds the pod copy for `debug --copy-to`.

use anyhow::Result;
use serde_json::{Value, json};

use super::container_spec;
use super::profile::DebugStyle;
use crate::args::{DebugArguments, KeepOptions, Profile};
use crate::commands::basic::run::pairs;

const ALL_CONTAINERS: &str = "*";

/// Returns a copy of `pod`, with `container` modified or added.
pub(super) fn copy_pod(pod: &Value, name: &str, container: Option<&str>, arguments: &DebugArguments) -> Result<Value> {
    let mut metadata = json!({ "name": name });
    for (field, is_kept) in kept_metadata(arguments) {
        if is_kept && pod["metadata"][field].is_object() {
            metadata[field] = pod["metadata"][field].clone();
        }
    }
    let mut spec = pod["spec"].clone();
    drop_fields(&mut spec, &["ephemeralContainers"]);
    if !arguments.same_node {
        drop_fields(&mut spec, &["nodeName"]);
    }
    if let Some(share) = arguments.share_processes {
        spec["shareProcessNamespace"] = json!(share);
    }
    set_images(&mut spec, arguments)?;
    if let Some(container) = container {
        change(&mut spec, container, arguments)?;
        if arguments.profile != Profile::Legacy {
            apply_debug_defaults(&mut spec, arguments.kept);
        }
    }
    Ok(json!({ "apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec }))
}

/// Returns which metadata to copy. With the original's labels, the copy would receive traffic from its Service.
fn kept_metadata(arguments: &DebugArguments) -> [(&'static str, bool); 2] {
    let is_legacy = arguments.profile == Profile::Legacy;
    let keep = arguments.kept;
    [("labels", keep.keep_labels && !is_legacy), ("annotations", keep.keep_annotations || is_legacy)]
}

fn drop_fields(value: &mut Value, fields: &[&str]) {
    if let Some(object) = value.as_object_mut() {
        object.retain(|name, _| !fields.contains(&name.as_str()));
    }
}

fn containers(spec: &mut Value) -> impl Iterator<Item = &mut Value> {
    spec.get_mut("containers").and_then(Value::as_array_mut).into_iter().flatten()
}

fn set_images(spec: &mut Value, arguments: &DebugArguments) -> Result<()> {
    let images = pairs(&arguments.set_image)?;
    for container in containers(spec) {
        let specific = container["name"].as_str().and_then(|name| images.get(name));
        if let Some(image) = specific.or(images.get(ALL_CONTAINERS)) {
            container["image"] = image.clone();
        }
    }
    Ok(())
}

fn change(spec: &mut Value, name: &str, arguments: &DebugArguments) -> Result<()> {
    if containers(spec).all(|container| container["name"] != name) {
        let added = json!({ "name": name, "terminationMessagePolicy": "File" });
        if let Some(all_containers) = spec.get_mut("containers").and_then(Value::as_array_mut) {
            all_containers.push(added);
        }
    }
    for container in containers(spec).filter(|container| container["name"] == name) {
        container_spec::configure(container, arguments, DebugStyle::Copy)?;
    }
    Ok(())
}

/// Removes probes and init containers unless kept, so that nothing kills the pod during debugging, and shares the
/// process namespace by default.
fn apply_debug_defaults(spec: &mut Value, keep: KeepOptions) {
    let probes = [
        ("livenessProbe", keep.keep_liveness),
        ("readinessProbe", keep.keep_readiness),
        ("startupProbe", keep.keep_startup),
    ];
    let removed: Vec<&str> = probes.iter().filter(|(_, is_kept)| !is_kept).map(|(field, _)| *field).collect();
    containers(spec).for_each(|container| drop_fields(container, &removed));
    if !keep.keep_init_containers {
        drop_fields(spec, &["initContainers"]);
    }
    if spec["shareProcessNamespace"].is_null() {
        spec["shareProcessNamespace"] = json!(true);
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::parsed;
    use super::*;

    fn pod() -> Value {
        let app = json!({"name": "app", "image": "web:1", "args": ["serve"], "livenessProbe": {}});
        json!({
            "metadata": {"name": "web", "uid": "u", "labels": {"app": "web"}, "annotations": {"a": "b"}},
            "spec": {"nodeName": "n1", "containers": [app], "ephemeralContainers": [{"name": "x"}]},
        })
    }

    fn copied(container: Option<&str>, flags: &str) -> Value {
        copy_pod(&pod(), "copy", container, &parsed(&format!("web --copy-to=copy {flags}"))).expect(flags)
    }

    #[test]
    fn container_is_changed_or_added() {
        let copy = copied(Some("app"), "-c app -- sleep 1d");
        assert_eq!(copy["metadata"], json!({"name": "copy", "annotations": {"a": "b"}}));
        let app = json!({"name": "app", "image": "web:1", "command": ["sleep", "1d"], "livenessProbe": {}, "stdin": false, "tty": false});
        assert_eq!(copy["spec"], json!({"containers": [app]}));
        let copy = copied(Some("look"), "--image=busybox --profile=general --same-node");
        let containers = &copy["spec"]["containers"];
        assert_eq!((&containers[1]["name"], &containers[1]["image"]), (&json!("look"), &json!("busybox")));
        assert_eq!(containers[0], json!({"name": "app", "image": "web:1", "args": ["serve"]}), "the probe is removed");
        assert_eq!((&copy["spec"]["shareProcessNamespace"], &copy["spec"]["nodeName"]), (&json!(true), &json!("n1")));
    }

    #[test]
    fn set_image_alone_changes_the_images() {
        for pair in ["app=web:2", "*=web:2"] {
            assert_eq!(copied(None, &format!("--set-image={pair}"))["spec"]["containers"][0]["image"], "web:2");
        }
    }
}
