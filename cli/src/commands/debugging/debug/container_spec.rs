//! Builds the debug container.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xebec_cli_input::text;
use xebec_kinds::patch::PatchKind;
use xebec_kustomize::local_patch::patched;

use super::profile::{DebugStyle, apply_profile};
use crate::args::DebugArguments;
use crate::commands::basic::run::pairs;
use crate::manifest::parse_fragment;

/// Fields that a `--custom` file may not set.
const NON_CUSTOMIZABLE_FIELDS: [&str; 5] = ["name", "command", "image", "lifecycle", "volumeDevices"];

/// Builds an ephemeral container for a running pod.
pub(super) fn ephemeral(name: &str, arguments: &DebugArguments) -> Result<Value> {
    let mut container = json!({ "name": name, "terminationMessagePolicy": "File" });
    configure(&mut container, arguments, DebugStyle::Ephemeral)?;
    if let Some(target) = &arguments.target {
        container["targetContainerName"] = json!(target);
    }
    Ok(container)
}

/// Applies the flags and the profile to `container`, leaving its other fields unchanged.
pub(super) fn configure(container: &mut Value, arguments: &DebugArguments, style: DebugStyle) -> Result<()> {
    if let Some(image) = &arguments.image {
        container["image"] = json!(image);
    }
    if let Some(policy) = arguments.image_pull_policy {
        container["imagePullPolicy"] = json!(policy);
    }
    if !arguments.env.is_empty() {
        let variables = pairs(&arguments.env)?.into_iter();
        container["env"] = variables.map(|(name, value)| json!({ "name": name, "value": value })).collect();
    }
    if !arguments.words.is_empty() {
        let (field, other) = if arguments.arguments_only { ("args", "") } else { ("command", "args") };
        container[field] = json!(arguments.words);
        if let Some(fields) = container.as_object_mut() {
            fields.remove(other);
        }
    }
    container["stdin"] = json!(arguments.stdin);
    container["tty"] = json!(arguments.tty);
    apply_profile(container, arguments.profile, style);
    match &arguments.custom {
        Some(path) => customize(container, path).with_context(|| format!("--custom {}", path.display())),
        None => Ok(()),
    }
}

/// Applies a `--custom` file to the container as a strategic merge patch.
fn customize(container: &mut Value, path: &Path) -> Result<()> {
    let mut custom: Value = parse_fragment(&text::read(path)?)?;
    ensure!(custom.is_object(), "the file must contain a partial container spec");
    let fixed = NON_CUSTOMIZABLE_FIELDS.iter().find(|field| !custom[**field].is_null());
    ensure!(fixed.is_none(), "{} cannot be set in this file", fixed.copied().unwrap_or_default());
    custom["name"] = container["name"].clone();
    let wrap_in_pod =
        |container: Value| json!({ "apiVersion": "v1", "kind": "Pod", "spec": { "containers": [container] } });
    let mut pod = patched(&wrap_in_pod(container.clone()), PatchKind::Strategic, &wrap_in_pod(custom))?;
    *container = pod["spec"]["containers"][0].take();
    Ok(())
}

/// Returns the strategic merge patch that appends the ephemeral container.
pub(super) fn append_patch(pod: &Value, container: &Value) -> Value {
    let present = pod["spec"]["ephemeralContainers"].as_array().into_iter().flatten();
    let order: Vec<Value> = present.chain([container]).map(|known| json!({ "name": known["name"] })).collect();
    json!({ "spec": { "$setElementOrder/ephemeralContainers": order, "ephemeralContainers": [container] } })
}

#[cfg(test)]
mod tests {
    use super::super::tests::parsed;
    use super::*;

    #[test]
    fn ephemeral_container_is_appended() {
        let arguments = parsed("web -it --image=busybox --target=app --env=A=b -- sh -x");
        let built = ephemeral("look", &arguments).unwrap();
        let expected = json!({
            "name": "look", "image": "busybox", "targetContainerName": "app", "stdin": true, "tty": true,
            "env": [{"name": "A", "value": "b"}], "command": ["sh", "-x"], "terminationMessagePolicy": "File",
        });
        assert_eq!(built, expected);
        let pod = json!({"spec": {"ephemeralContainers": [{"name": "first", "image": "x"}]}});
        let patch = append_patch(&pod, &built);
        assert_eq!(patch["spec"]["$setElementOrder/ephemeralContainers"], json!([{"name": "first"}, {"name": "look"}]));
        assert_eq!(patch["spec"]["ephemeralContainers"], json!([expected]));
    }

    #[test]
    fn custom_file_sets_additional_fields() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let file = dir.path().join("custom.yaml");
        let build = |text: &str| {
            std::fs::write(&file, text).unwrap();
            ephemeral("look", &parsed(&format!("web --image=b --env=A=b --custom={}", file.display())))
        };
        let container = build("{env: [{name: C, value: d}], workingDir: /tmp}").unwrap();
        assert_eq!(container["env"].as_array().map(Vec::len), Some(2), "the variables are merged");
        assert_eq!((&container["workingDir"], &container["image"]), (&json!("/tmp"), &json!("b")));
        for wrong in ["image: c", "[]"] {
            assert!(build(wrong).is_err(), "{wrong}");
        }
    }
}
