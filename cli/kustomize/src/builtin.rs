//! kustomize's built-in transformers, which need no plugin flag. Each does the same as a kustomization field, for the
//! field specs in its own configuration.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;
use xebec_cli_input::yaml::or_default;

use crate::error::KustomizeError;
use crate::fields::{FieldSpec, FieldSpecs};
use crate::model::{Image, Kustomization, Patch, PatchOptions, Replacement, Replicas, Target};
use crate::resource::{PLUGIN_GENERATOR, Resource};
use crate::root::KustomizationRoot;
use crate::transform::{self, NamespaceOptions, RoleBindingSubjects};
use crate::{generate, lenient, patches, replacements};

/// The union of the configuration fields of all built-in transformers.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct TransformerConfig {
    #[serde(rename = "apiVersion")]
    _api_version: String,
    kind: String,
    metadata: Metadata,
    #[serde(deserialize_with = "or_default")]
    field_specs: Vec<FieldSpec>,
    annotations: BTreeMap<String, String>,
    labels: BTreeMap<String, String>,
    prefix: Option<String>,
    suffix: Option<String>,
    unset_only: bool,
    set_role_binding_subjects: RoleBindingSubjects,
    image_tag: Image,
    replica: Replicas,
    replacements: Vec<Replacement>,
    target: Option<Target>,
    path: Option<String>,
    patch: Option<String>,
    json_op: Option<String>,
    options: PatchOptions,
    paths: Vec<String>,
    patches: Option<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Metadata {
    namespace: String,
}

/// Runs the transformer that `config` describes on all resources.
pub(crate) fn apply(
    root: &KustomizationRoot<'_>,
    config: &Value,
    resources: &mut Vec<Resource>,
) -> Result<(), KustomizeError> {
    if let Some(kind @ ("HashTransformer" | "ValueAddTransformer")) = config["kind"].as_str() {
        return Err(root.error(format!(
            "transformers: built-in {kind} is not supported as a plugin; pipe the output of `kubectl kustomize`"
        )));
    }
    let config: TransformerConfig =
        lenient::from_value(config.clone()).map_err(|error| root.error(format!("transformers: {error}")))?;
    let (specs, mut fields, mut kustomization) = (config.field_specs, FieldSpecs::default(), Kustomization::default());
    let mut namespace_options = None;
    match config.kind.as_str() {
        "AnnotationsTransformer" => {
            (fields.common_annotations, kustomization.common_annotations) = (specs, config.annotations)
        }
        "LabelTransformer" => (fields.common_labels, kustomization.common_labels) = (specs, config.labels),
        "PrefixTransformer" => (fields.name_prefix, kustomization.name_prefix) = (specs, config.prefix),
        "SuffixTransformer" => (fields.name_suffix, kustomization.name_suffix) = (specs, config.suffix),
        "PrefixSuffixTransformer" => {
            fields.name_prefix.clone_from(&specs);
            fields.name_suffix = specs;
            kustomization.name_prefix = config.prefix;
            kustomization.name_suffix = config.suffix;
        }
        "ImageTagTransformer" => (fields.images, kustomization.images) = (specs, vec![config.image_tag]),
        "ReplicaCountTransformer" => (fields.replicas, kustomization.replicas) = (specs, vec![config.replica]),
        "ReplacementTransformer" => kustomization.replacements = config.replacements,
        "PatchTransformer" | "PatchJson6902Transformer" => {
            let patch = config.patch.or(config.json_op);
            kustomization.patches =
                vec![Patch { path: config.path, patch, target: config.target, options: config.options }];
        }
        "PatchStrategicMergeTransformer" => {
            kustomization.patches_strategic_merge = config.paths;
            kustomization.patches =
                config.patches.map(|patch| Patch { patch: Some(patch), ..Patch::default() }).into_iter().collect();
        }
        "NamespaceTransformer" if config.metadata.namespace.is_empty() => {}
        "NamespaceTransformer" => {
            fields.namespace = specs;
            namespace_options =
                Some(NamespaceOptions { only_unset: config.unset_only, subjects: config.set_role_binding_subjects });
        }
        other => return Err(root.error(format!("transformers: {other} is not a built-in transformer"))),
    }
    if fields.replacing_metadata().is_some() {
        let problem = "fieldSpecs: metadata as a whole cannot be changed, only fields in it";
        return Err(root.error(format!("transformers: {}: {problem}", config.kind)));
    }
    if let Some(options) = namespace_options {
        transform::set_namespace(&config.metadata.namespace, options, &fields, resources);
    }
    patches::apply(root, &kustomization, resources)?;
    transform::name(&kustomization, &fields, resources);
    transform::apply_replicas_and_images(root, &kustomization, &fields, resources)?;
    replacements::apply(root, &kustomization, resources)
}

/// Runs a `ConfigMapGenerator` or `SecretGenerator`, whose name and namespace default to those in its metadata.
pub(crate) fn generate(
    root: &KustomizationRoot<'_>,
    config: &Value,
    resources: &mut Vec<Resource>,
) -> Result<(), KustomizeError> {
    let mut args = config.as_object().cloned().unwrap_or_default();
    args.retain(|field, _| !matches!(field.as_str(), "apiVersion" | "kind" | "metadata"));
    for field in ["name", "namespace"] {
        args.entry(field).or_insert_with(|| config["metadata"][field].clone());
    }
    let args = lenient::from_value(Value::Object(args)).map_err(|error| root.error(format!("generators: {error}")))?;
    let mut kustomization = Kustomization::default();
    if config["kind"] == "SecretGenerator" {
        kustomization.secret_generator.push(args);
    } else {
        kustomization.config_map_generator.push(args);
    }
    let before = resources.len();
    generate::add(root, &kustomization, resources)?;
    for origin in resources.iter_mut().skip(before).filter_map(|resource| resource.origin.as_mut()) {
        origin.generator = Some(PLUGIN_GENERATOR);
    }
    Ok(())
}
