//! External kustomize plugins: generators, transformers and validators.
//!
//! ```text
//! function  a container run with `docker`; reads and writes a ResourceList
//! exec      an executable in kustomize's plugin directory; reads and writes objects
//! ```

mod exec;
mod function;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Seek, Write};
use std::process::{Command, Stdio};

use anyhow::{Context, ensure};
use serde_json::Value;

use crate::error::KustomizeError;
use crate::manifest;
use crate::model::GeneratorArgs;
use crate::resource::Resource;
use crate::root::KustomizationRoot;
use crate::{builtin, generate};

/// Options for running container functions.
#[derive(Clone, Debug, Default)]
pub struct PluginOptions {
    /// The Docker network for functions that request one; with `None`, such functions are rejected.
    pub network: Option<String>,
    /// `type=bind,src=/a,dst=/b`, with `rw=true` for a writable mount.
    pub mounts: Vec<String>,
    /// `KEY=VALUE`, or `KEY` to pass on the current value.
    pub env: Vec<String>,
    /// Runs functions as the current user instead of the user `nobody`.
    pub as_current_user: bool,
}

/// The `apiVersion` of built-in plugin configurations.
const BUILTIN: &str = "builtin";
/// Annotations on a generated object: whether its name gets a hash, and how it combines with an existing object.
const NEEDS_HASH_ANNOTATION: &str = "kustomize.config.k8s.io/needs-hash";
const BEHAVIOR_ANNOTATION: &str = "kustomize.config.k8s.io/behavior";
/// Marks objects that are only input for plugins.
const LOCAL_CONFIG_ANNOTATION: &str = "config.kubernetes.io/local-config";
const VALIDATED_BY_LABEL: &str = "validated-by";
/// Annotations used only between plugins and their runner.
const INTERNAL_ANNOTATION_PREFIX: &str = "internal.config.kubernetes.io/";
const INTERNAL_ANNOTATIONS: [&str; 4] =
    ["config.kubernetes.io/index", "config.kubernetes.io/path", "config.kubernetes.io/id", "config.k8s.io/id"];

/// Runs the `generators` and adds their output.
pub(crate) fn run_generators(
    root: &KustomizationRoot<'_>,
    configs: Vec<Value>,
    plugins: Option<&PluginOptions>,
    resources: &mut Vec<Resource>,
) -> Result<(), KustomizeError> {
    for config in configs {
        if config["apiVersion"] == BUILTIN
            && (config["kind"] == "ConfigMapGenerator" || config["kind"] == "SecretGenerator")
        {
            builtin::generate(root, &config, resources)?;
            continue;
        }
        for object in run(root, "generators", &config, plugins, None)? {
            put(root, object, resources)?;
        }
    }
    Ok(())
}

fn put(root: &KustomizationRoot<'_>, mut object: Value, resources: &mut Vec<Resource>) -> Result<(), KustomizeError> {
    let is_hashed = take_annotation(&mut object, NEEDS_HASH_ANNOTATION).is_some_and(|text| text == "true");
    let behavior = take_annotation(&mut object, BEHAVIOR_ANNOTATION).filter(|text| !text.is_empty());
    strip_internal_annotations(&mut object);
    let generated = Resource { is_hashed, ..Resource::new(object) };
    let wanted = GeneratorArgs { name: generated.name().to_owned(), behavior, ..GeneratorArgs::default() };
    generate::put(root, &wanted, generated, resources)
}

/// Runs the `transformers` on all objects.
pub(crate) fn run_transformers(
    root: &KustomizationRoot<'_>,
    configs: Vec<Value>,
    plugins: Option<&PluginOptions>,
    resources: &mut Vec<Resource>,
) -> Result<(), KustomizeError> {
    for config in configs {
        if config["apiVersion"] == BUILTIN {
            builtin::apply(root, &config, resources)?;
            continue;
        }
        let objects: Vec<Value> = resources.iter().map(|resource| resource.object.clone()).collect();
        let changed = run(root, "transformers", &config, plugins, Some(&objects))?;
        let changed = updated(std::mem::take(resources), changed);
        *resources = changed.map_err(|error| root.error(format!("transformers: {error:#}")))?;
    }
    Ok(())
}

/// Runs the `validators`, which may reject objects but must not modify them.
pub(crate) fn run_validators(
    root: &KustomizationRoot<'_>,
    configs: Vec<Value>,
    plugins: Option<&PluginOptions>,
    resources: &[Resource],
) -> Result<(), KustomizeError> {
    for config in configs {
        let objects: Vec<Value> = resources.iter().map(|resource| resource.object.clone()).collect();
        let seen = run(root, "validators", &config, plugins, Some(&objects))?;
        if !is_unchanged(objects, seen) {
            let kind = config["kind"].as_str().unwrap_or_default();
            return Err(root.error(format!("validators: {kind} must not modify objects")));
        }
    }
    Ok(())
}

/// Compares objects, ignoring internal annotations and the `validated-by` label.
fn is_unchanged(mut before: Vec<Value>, mut after: Vec<Value>) -> bool {
    for object in before.iter_mut().chain(&mut after) {
        strip_internal_annotations(object);
        let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) else { continue };
        let Some(labels) = metadata.get_mut("labels").and_then(Value::as_object_mut) else { continue };
        labels.remove(VALIDATED_BY_LABEL);
        if labels.is_empty() {
            metadata.remove("labels");
        }
    }
    before.len() == after.len() && after.iter().all(|object| before.contains(object))
}

/// Loads the plugin configurations of one list: inline entries first, then the files and kustomizations, with `load`.
pub(crate) fn load_configs(
    field: &str,
    named: &[String],
    mut load: impl FnMut(&str) -> Result<Vec<Resource>, KustomizeError>,
) -> Result<Vec<Value>, KustomizeError> {
    let is_inline = |text: &&String| text.contains('\n') || text.starts_with('{');
    let (inline, in_files): (Vec<&String>, Vec<&String>) = named.iter().partition(is_inline);
    let mut configs = Vec::new();
    for text in inline {
        configs.extend(manifest::parse(text, field)?.into_iter().map(|manifest| manifest.object));
    }
    for entry in in_files {
        configs.extend(load(entry)?.into_iter().map(|resource| resource.object));
    }
    Ok(configs)
}

/// Runs a plugin and returns its output. `objects` is `None` for a generator.
fn run(
    root: &KustomizationRoot<'_>,
    field: &str,
    config: &Value,
    plugins: Option<&PluginOptions>,
    objects: Option<&[Value]>,
) -> Result<Vec<Value>, KustomizeError> {
    let kind = config["kind"].as_str().unwrap_or_default();
    if config["apiVersion"] == BUILTIN {
        return Err(root.error(format!(
            "{field}: built-in {kind} is not supported as a plugin; use the equivalent kustomization field"
        )));
    }
    let disabled = "requires `xebec kustomize --enable-alpha-plugins`; pipe its output to `xebec apply -f -`";
    let plugins = plugins.ok_or_else(|| root.error(format!("{field} {disabled}")))?;
    let generated = function::from_config(config).and_then(|function| match function {
        Some(function) => function.run(root, config, plugins, objects),
        None => exec::run(root, config, objects),
    });
    generated.map_err(|error| root.error(format!("{kind}: {error:#}")))
}

/// Converts a transformer's output to resources. Objects with an unchanged identity keep their build state.
fn updated(before: Vec<Resource>, objects: Vec<Value>) -> anyhow::Result<Vec<Resource>> {
    let named = |resource: Resource| (resource.id().map(str::to_owned), resource);
    let mut before: BTreeMap<[String; 4], Resource> = before.into_iter().map(named).collect();
    let (mut names, mut after) = (BTreeSet::new(), Vec::new());
    for mut object in objects {
        strip_internal_annotations(&mut object);
        let (name, new) = named(Resource::new(object));
        ensure!(!names.contains(&name), "{} {} is defined twice", new.kind(), new.name());
        after.push(match before.remove(&name) {
            Some(known) => Resource { object: new.object, ..known },
            None => new,
        });
        names.insert(name);
    }
    Ok(after)
}

/// Removes and returns an annotation.
fn take_annotation(object: &mut Value, name: &str) -> Option<String> {
    let annotations = object.pointer_mut("/metadata/annotations")?.as_object_mut()?;
    annotations.remove(name)?.as_str().map(str::to_owned)
}

fn strip_internal_annotations(object: &mut Value) {
    let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) else { return };
    let Some(annotations) = metadata.get_mut("annotations").and_then(Value::as_object_mut) else { return };
    annotations.retain(|name, _| {
        !name.starts_with(INTERNAL_ANNOTATION_PREFIX) && !INTERNAL_ANNOTATIONS.contains(&name.as_str())
    });
    if annotations.is_empty() {
        metadata.remove("annotations");
    }
}

/// Runs `command` with `input` on stdin and returns its stdout. Its errors go directly to stderr.
fn pipe(mut command: Command, input: &str) -> anyhow::Result<String> {
    // Use a file instead of a pipe, so that it does not matter whether the plugin writes before it has read everything.
    let mut file = tempfile::tempfile().context("write the plugin's input to a temporary file")?;
    file.write_all(input.as_bytes())
        .and_then(|()| file.rewind())
        .context("write the plugin's input to a temporary file")?;
    let name = command.get_program().to_string_lossy().into_owned();
    let output = command.stdin(file).stderr(Stdio::inherit()).output().with_context(|| format!("run {name}"))?;
    ensure!(output.status.success(), "{name} failed with {}", output.status);
    String::from_utf8(output.stdout).with_context(|| format!("the output of {name} is not valid UTF-8"))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use serde_json::json;

    use super::*;
    use crate::root::LoadRestriction;

    fn object(name: &str, annotations: Value) -> Value {
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "annotations": annotations}})
    }

    #[test]
    fn transformed_object_keeps_its_previous_names() {
        let known = |name: &str| {
            let mut known = Resource::new(object("old", json!({})));
            known.rename(name.to_owned());
            Resource { object: object(name, json!({})), ..known }
        };
        let returned = [object("a", json!({"x": "y", "config.kubernetes.io/index": "0"})), object("new", json!({}))];
        let after = updated(vec![known("a"), known("gone")], returned.to_vec()).unwrap();
        let names: Vec<_> = after.iter().map(|resource| (resource.name(), resource.previous_names.len())).collect();
        assert_eq!(names, [("a", 1), ("new", 0)]);
        assert_eq!(after[0].object["metadata"]["annotations"], json!({"x": "y"}));
        assert!(updated(Vec::new(), vec![object("a", json!({})); 2]).is_err());
    }

    #[test]
    fn annotations_control_hash_and_behavior_of_generated_objects() {
        let path = Path::new("kustomization.yaml");
        let root = KustomizationRoot { dir: Path::new("."), path, load_restriction: LoadRestriction::RootOnly };
        let mut resources = Vec::new();
        put(&root, object("a", json!({NEEDS_HASH_ANNOTATION: "true"})), &mut resources).unwrap();
        assert!(resources[0].is_hashed && resources[0].object["metadata"].get("annotations").is_none());
        assert!(put(&root, object("a", json!({})), &mut resources).is_err(), "the object already exists");
        put(&root, object("a", json!({BEHAVIOR_ANNOTATION: "merge"})), &mut resources).unwrap();
        assert_eq!(resources.len(), 1);
    }

    #[test]
    fn validator_may_only_add_the_validated_by_label() {
        let known = || vec![object("a", json!({})), object("b", json!({"x": "y"}))];
        let mut labelled = known();
        labelled.reverse();
        labelled[0]["metadata"]["labels"] = json!({VALIDATED_BY_LABEL: "me"});
        labelled[1]["metadata"]["annotations"] = json!({"config.kubernetes.io/index": "0"});
        assert!(is_unchanged(known(), labelled));
        let mut changed = known();
        changed[0]["data"] = json!({"a": "b"});
        assert!(!is_unchanged(known(), changed) && !is_unchanged(known(), vec![object("a", json!({}))]));
    }

    #[test]
    fn large_input_does_not_deadlock() {
        let input = "x".repeat(1 << 20);
        assert_eq!(pipe(Command::new("cat"), &input).expect("cat succeeds").len(), input.len());
        let error = pipe(Command::new("false"), "").expect_err("false fails").to_string();
        assert!(error.starts_with("false failed with"), "{error}");
    }
}
