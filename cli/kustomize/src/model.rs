//! The schema of `kustomization.yaml`. Any other field is unsupported and is rejected by name.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::Deserialize;
use serde_json::{Map, Value};
use xebec_cli_input::yaml::or_default;

use crate::fields::FieldSpec;

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct Kustomization {
    #[serde(rename = "apiVersion")]
    _api_version: Option<String>,
    pub(crate) kind: Option<String>,
    #[serde(rename = "metadata")]
    _metadata: Option<Value>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) resources: Vec<String>,
    /// Deprecated form of `resources`.
    #[serde(deserialize_with = "or_default")]
    pub(crate) bases: Vec<String>,
    /// Kustomizations that transform the resources of this one.
    #[serde(deserialize_with = "or_default")]
    pub(crate) components: Vec<String>,
    pub(crate) namespace: Option<String>,
    pub(crate) name_prefix: Option<String>,
    pub(crate) name_suffix: Option<String>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) labels: Vec<Labels>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) common_labels: BTreeMap<String, String>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) common_annotations: BTreeMap<String, String>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) images: Vec<Image>,
    /// Deprecated form of `images`.
    #[serde(deserialize_with = "or_default")]
    pub(crate) image_tags: Vec<Image>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) replicas: Vec<Replicas>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) patches: Vec<Patch>,
    /// File paths or inline patches; each patch names its target object.
    #[serde(deserialize_with = "or_default")]
    pub(crate) patches_strategic_merge: Vec<String>,
    #[serde(rename = "patchesJson6902", deserialize_with = "or_default")]
    pub(crate) patches_json: Vec<Patch>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) replacements: Vec<Replacement>,
    /// Deprecated form of `replacements`.
    #[serde(deserialize_with = "or_default")]
    pub(crate) vars: Vec<Var>,
    /// Files with transformer field specs, for custom resources.
    #[serde(deserialize_with = "or_default")]
    pub(crate) configurations: Vec<String>,
    /// Files with type definitions of custom resources, whose markers define field specs.
    #[serde(deserialize_with = "or_default")]
    pub(crate) crds: Vec<String>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) config_map_generator: Vec<GeneratorArgs>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) secret_generator: Vec<GeneratorArgs>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) generator_options: GeneratorOptions,
    /// File paths or inline documents, each a plugin configuration.
    #[serde(deserialize_with = "or_default")]
    pub(crate) generators: Vec<String>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) transformers: Vec<String>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) validators: Vec<String>,
    /// Like `openapi`, applies only to the top-level kustomization, not to bases.
    pub(crate) sort_options: Option<SortOptions>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) openapi: OpenApi,
    /// Which build metadata to add to the objects.
    #[serde(deserialize_with = "or_default")]
    pub(crate) build_metadata: Vec<String>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) helm_charts: Vec<Chart>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) helm_globals: HelmGlobals,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct Labels {
    pub(crate) pairs: BTreeMap<String, String>,
    /// Also label selectors and pod templates.
    pub(crate) include_selectors: bool,
    /// Also label pod templates.
    pub(crate) include_templates: bool,
    /// Additional fields to label.
    #[serde(deserialize_with = "or_default")]
    pub(crate) fields: Vec<FieldSpec>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct Image {
    pub(crate) name: String,
    pub(crate) new_name: Option<String>,
    /// Appended to the existing tag.
    pub(crate) tag_suffix: Option<String>,
    pub(crate) new_tag: Option<String>,
    pub(crate) digest: Option<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Replicas {
    pub(crate) name: String,
    pub(crate) count: u32,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct Patch {
    pub(crate) path: Option<String>,
    pub(crate) patch: Option<String>,
    pub(crate) target: Option<Target>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) options: PatchOptions,
}

#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct PatchOptions {
    pub(crate) allow_name_change: bool,
    pub(crate) allow_kind_change: bool,
}

/// Selects objects. In a patch, the values are anchored regular expressions; in a replacement, literal values.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct Target {
    pub(crate) group: Option<String>,
    pub(crate) version: Option<String>,
    pub(crate) kind: Option<String>,
    pub(crate) name: Option<String>,
    pub(crate) namespace: Option<String>,
    pub(crate) label_selector: Option<String>,
    pub(crate) annotation_selector: Option<String>,
}

/// Copies a value from one object into others.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct Replacement {
    /// A file with one or more replacements, instead of the other fields.
    pub(crate) path: Option<String>,
    pub(crate) source: Option<ReplacementSource>,
    pub(crate) source_value: Option<String>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) targets: Vec<ReplacementTarget>,
}

/// A field of the single object that matches all the selectors.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct ReplacementSource {
    pub(crate) group: Option<String>,
    pub(crate) version: Option<String>,
    pub(crate) kind: Option<String>,
    pub(crate) name: Option<String>,
    pub(crate) namespace: Option<String>,
    pub(crate) field_path: Option<String>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) options: FieldOptions,
}

/// The objects and fields that receive the value.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct ReplacementTarget {
    pub(crate) select: Option<Target>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) reject: Vec<Target>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) field_paths: Vec<String>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) options: FieldOptions,
}

/// Selects part of a delimited string instead of the whole value.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct FieldOptions {
    pub(crate) delimiter: Option<String>,
    /// In a target, an index before the first or after the last part adds a new part.
    pub(crate) index: i64,
    /// Whether to create missing fields.
    pub(crate) create: bool,
    /// Accepted and ignored, as in kustomize.
    #[serde(rename = "encoding")]
    _encoding: Option<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct GeneratorArgs {
    pub(crate) name: String,
    pub(crate) namespace: Option<String>,
    /// `create`, `merge` or `replace`.
    pub(crate) behavior: Option<String>,
    /// The Secret's type.
    #[serde(rename = "type")]
    pub(crate) kind: Option<String>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) literals: Vec<String>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) files: Vec<String>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) envs: Vec<String>,
    pub(crate) env: Option<String>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) options: GeneratorOptions,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct GeneratorOptions {
    #[serde(deserialize_with = "or_default")]
    pub(crate) labels: BTreeMap<String, String>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) annotations: BTreeMap<String, String>,
    pub(crate) disable_name_suffix_hash: bool,
    pub(crate) immutable: bool,
}

/// A named value that other objects reference as `$(NAME)`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Var {
    pub(crate) name: String,
    #[serde(rename = "objref", alias = "objRef")]
    pub(crate) object: ObjectReference,
    #[serde(rename = "fieldref", alias = "fieldRef", default, deserialize_with = "or_default")]
    pub(crate) field: FieldReference,
}

/// Selects the single object that matches all the fields.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct ObjectReference {
    /// Alternative to `group` and `version`.
    pub(crate) api_version: Option<String>,
    pub(crate) group: Option<String>,
    pub(crate) version: Option<String>,
    pub(crate) kind: Option<String>,
    pub(crate) name: String,
    pub(crate) namespace: Option<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct FieldReference {
    #[serde(alias = "fieldpath")]
    pub(crate) field_path: Option<String>,
}

/// The schema that provides the merge keys of lists for patches.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct OpenApi {
    /// A schema file, which would also cover custom resources.
    pub(crate) path: Option<String>,
    /// kustomize bundles only one version.
    pub(crate) version: Option<String>,
}

/// The order of the output.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct SortOptions {
    pub(crate) order: SortOrder,
    pub(crate) legacy_sort_options: Option<LegacySortOptions>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum SortOrder {
    /// Input order.
    Fifo,
    /// By kind, dependencies first.
    Legacy,
}

/// The kinds to put first and last.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct LegacySortOptions {
    #[serde(deserialize_with = "or_default")]
    pub(crate) order_first: Vec<String>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) order_last: Vec<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct HelmGlobals {
    /// The directory in which charts are looked up and to which they are pulled.
    pub(crate) chart_home: Option<PathBuf>,
    /// Helm's configuration directory.
    pub(crate) config_home: Option<PathBuf>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct Chart {
    pub(crate) name: String,
    pub(crate) version: Option<String>,
    pub(crate) repo: Option<String>,
    pub(crate) release_name: Option<String>,
    pub(crate) name_template: Option<String>,
    pub(crate) namespace: Option<String>,
    pub(crate) values_file: Option<String>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) additional_values_files: Vec<String>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) values_inline: Map<String, Value>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) values_merge: ValuesMerge,
    #[serde(deserialize_with = "or_default")]
    pub(crate) api_versions: Vec<String>,
    pub(crate) kube_version: Option<String>,
    #[serde(rename = "includeCRDs")]
    pub(crate) include_crds: bool,
    pub(crate) skip_hooks: bool,
    pub(crate) skip_tests: bool,
    pub(crate) devel: bool,
    pub(crate) debug: bool,
}

/// How `valuesInline` combines with the values file.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ValuesMerge {
    /// Inline values take precedence.
    #[default]
    Override,
    /// The values file takes precedence.
    Merge,
    /// The values file is ignored.
    Replace,
}
