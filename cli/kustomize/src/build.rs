//! Builds a kustomization layer by layer: loads its bases and components, then runs its generators and transformers.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::error::KustomizeError;
use crate::fields::FieldSpecs;
use crate::fields::crds;
use crate::fields::defaults::DEFAULT_FIELD_SPECS;
use crate::generate::hash;
use crate::helm::{self, Helm};
use crate::model::Kustomization;
use crate::plugins::{self, PluginOptions};
use crate::resource::Resource;
use crate::root::{KustomizationRoot, LoadRestriction, parse};
use crate::{build_metadata, generate, manifest, order, patches, references, replacements, transform, vars};

/// The `kind` of a kustomization that transforms the resources of its parent.
const COMPONENT: &str = "Component";
/// The only OpenAPI schema version that kustomize bundles.
const OPENAPI_VERSION: &str = "v1.21.2";
/// The file names that kustomize looks for.
const KUSTOMIZATION_FILE_NAMES: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];
/// Set to `enabled`, gives an object from a file the hash suffix of a generated one.
const NEEDS_HASH_ANNOTATION: &str = "internal.config.kubernetes.io/needsHashSuffix";
/// Annotations that kustomize and related tools leave in files, and that a build removes.
const BUILD_ANNOTATIONS: [&str; 11] = [
    NEEDS_HASH_ANNOTATION,
    "internal.config.kubernetes.io/generatorBehavior",
    "alpha.config.kubernetes.io/transformations",
    "config.k8s.io/id",
    "config.kubernetes.io/index",
    "config.kubernetes.io/origin",
    "config.kubernetes.io/path",
    "internal.config.kubernetes.io/id",
    "internal.config.kubernetes.io/index",
    "internal.config.kubernetes.io/path",
    "internal.config.kubernetes.io/seqindent",
];
/// Limit on the nesting of bases; deeper nesting indicates a cycle.
const MAX_DEPTH: usize = 30;
/// Limit on the kustomizations in one build. A few levels that each include a base twice would expand to billions.
const MAX_KUSTOMIZATIONS: usize = 1_000;

/// What a kustomization is allowed to do.
#[derive(Clone, Debug, Default)]
pub struct BuildOptions {
    pub load_restriction: LoadRestriction,
    /// `None` disables Helm charts.
    pub helm: Option<Helm>,
    /// `None` disables plugins.
    pub plugins: Option<PluginOptions>,
}

/// State shared by all layers of a build.
struct BuildContext<'a> {
    options: &'a BuildOptions,
    /// How many more kustomizations may be loaded.
    remaining: usize,
}

/// The resources built so far.
#[derive(Default)]
struct ResourceAccumulator {
    resources: Vec<Resource>,
    /// The field specs of these kustomizations, inherited by those that use them as bases.
    fields: FieldSpecs,
}

impl ResourceAccumulator {
    fn add(&mut self, other: ResourceAccumulator) {
        self.resources.extend(other.resources);
        self.fields.add(&other.fields);
    }

    /// Adds the field specs from a file.
    fn add_field_specs(&mut self, path: &Path, fields: &FieldSpecs) -> Result<(), KustomizeError> {
        if let Some(change) = fields.replacing_metadata() {
            let problem = format!("{change}: metadata as a whole cannot be changed, only fields in it");
            return Err(KustomizeError::Invalid { path: path.to_owned(), problem });
        }
        self.fields.add(fields);
        Ok(())
    }
}

/// Builds the kustomization in `dir`. Objects are sorted for creation unless `sortOptions` specifies otherwise.
pub fn build(dir: &Path, options: &BuildOptions) -> Result<Vec<Value>, KustomizeError> {
    reject_remote(&dir.to_string_lossy())?;
    let top = LoadedKustomization::read(dir)?;
    let root = top.root(options);
    let accumulator = top.accumulate(
        ResourceAccumulator::default(),
        0,
        &mut BuildContext { options, remaining: MAX_KUSTOMIZATIONS },
    )?;
    let (fields, mut resources) = (accumulator.fields, accumulator.resources);
    mark_hashed(&root, &mut resources)?;
    for resource in resources.iter_mut().filter(|resource| resource.is_hashed) {
        let name = format!("{}-{}", resource.name(), hash::of_generated(&resource.object));
        resource.rename(name);
    }
    references::update(&fields, &mut resources).map_err(|error| root.error(error.to_string()))?;
    vars::resolve(&root, &fields, &mut resources)?;
    for resource in &mut resources {
        if let Some(Value::Object(annotations)) = resource.object.pointer_mut("/metadata/annotations") {
            annotations.retain(|name, _| !BUILD_ANNOTATIONS.contains(&name.as_str()));
        }
        resource.normalize_annotations();
    }
    resources.retain(|resource| !is_local(&resource.object));
    build_metadata::annotate(&root, &top.kustomization.build_metadata, &mut resources)?;
    order::sort(&root, top.kustomization.sort_options.as_ref(), &mut resources)?;
    Ok(resources.into_iter().map(|resource| resource.object).collect())
}

/// For other kinds, kustomize hashes its parser's internal state, which cannot be reproduced.
fn mark_hashed(root: &KustomizationRoot<'_>, resources: &mut [Resource]) -> Result<(), KustomizeError> {
    for resource in resources {
        if resource.object["metadata"]["annotations"][NEEDS_HASH_ANNOTATION] != "enabled" {
            continue;
        }
        let [_, kind, _, name] = resource.id();
        if !matches!(kind, "ConfigMap" | "Secret") {
            let problem = "is supported only on ConfigMaps and Secrets; pipe the output of `kubectl kustomize`";
            return Err(root.error(format!("{kind} {name}: the annotation {NEEDS_HASH_ANNOTATION} {problem}")));
        }
        resource.is_hashed = true;
    }
    Ok(())
}

/// Whether an object is local config, used only by its kustomization, such as the source of a replacement.
fn is_local(object: &Value) -> bool {
    let annotation = &object["metadata"]["annotations"]["config.kubernetes.io/local-config"];
    !annotation.is_null() && annotation != "false"
}

/// Builds a referenced kustomization. A component transforms the parent's resources, `parent_resources`.
fn build_layer(
    dir: &Path,
    parent_resources: Option<ResourceAccumulator>,
    depth: usize,
    context: &mut BuildContext<'_>,
) -> Result<ResourceAccumulator, KustomizeError> {
    if depth > MAX_DEPTH {
        return Err(KustomizeError::Cycle(dir.to_owned()));
    }
    context.remaining = context.remaining.checked_sub(1).ok_or_else(|| KustomizeError::TooManyBases(dir.to_owned()))?;
    let loaded = LoadedKustomization::read(dir)?;
    let root = loaded.root(context.options);
    match (loaded.kustomization.kind.as_deref() == Some(COMPONENT), parent_resources) {
        (true, None) => Err(root.error("a Component must be listed in components, not in resources")),
        (false, Some(_)) => Err(root.error("components: the kind is not Component")),
        (_, parent_resources) => loaded.accumulate(parent_resources.unwrap_or_default(), depth, context),
    }
}

/// A parsed kustomization and its location.
struct LoadedKustomization {
    dir: PathBuf,
    path: PathBuf,
    kustomization: Kustomization,
}

impl LoadedKustomization {
    fn read(dir: &Path) -> Result<LoadedKustomization, KustomizeError> {
        let path = find(dir)?;
        let kustomization = parse(&path)?;
        Ok(LoadedKustomization { dir: dir.to_owned(), path, kustomization })
    }

    fn root(&self, options: &BuildOptions) -> KustomizationRoot<'_> {
        KustomizationRoot { dir: &self.dir, path: &self.path, load_restriction: options.load_restriction }
    }

    /// Adds this kustomization's objects to `accumulator`, and transforms all of them.
    fn accumulate(
        &self,
        mut accumulator: ResourceAccumulator,
        depth: usize,
        context: &mut BuildContext<'_>,
    ) -> Result<ResourceAccumulator, KustomizeError> {
        let (root, kustomization) = (self.root(context.options), &self.kustomization);
        if kustomization.openapi.path.is_some()
            || kustomization.openapi.version.as_ref().is_some_and(|version| version != OPENAPI_VERSION)
        {
            return Err(root.error(format!("openapi: only version {OPENAPI_VERSION} is supported, and no path")));
        }
        for entry in kustomization.resources.iter().chain(&kustomization.bases) {
            accumulator.add(load_resource(&root, entry, depth, context)?);
        }
        let mut configured = ResourceAccumulator::default();
        for entry in &kustomization.configurations {
            let path = root.file(entry)?;
            configured.add_field_specs(&path, &parse(&path)?)?;
        }
        let mut own_fields = DEFAULT_FIELD_SPECS.clone();
        own_fields.add(&configured.fields);
        accumulator.fields.add(&own_fields);
        for entry in &kustomization.crds {
            let path = root.file(entry)?;
            accumulator.add_field_specs(&path, &crds::fields(&parse(&path)?))?;
        }
        self.generate(&mut accumulator.resources, context.options)?;
        let plugin_options = context.options.plugins.as_ref();
        let mut configs = |field, entries| {
            plugins::load_configs(field, entries, |entry| Ok(load_resource(&root, entry, depth, context)?.resources))
        };
        let generators = configs("generators", &kustomization.generators)?;
        let transformers = configs("transformers", &kustomization.transformers)?;
        let validators = configs("validators", &kustomization.validators)?;
        plugins::run_generators(&root, generators, plugin_options, &mut accumulator.resources)?;
        for entry in &kustomization.components {
            reject_remote(entry)?;
            accumulator = build_layer(&self.dir.join(entry), Some(accumulator), depth + 1, context)?;
        }
        let (fields, resources) = (accumulator.fields.clone(), &mut accumulator.resources);
        patches::apply(&root, kustomization, resources)?;
        transform::name(kustomization, &fields, resources);
        patches::apply_each(&root, &kustomization.patches_json, resources)?;
        transform::apply_replicas_and_images(&root, kustomization, &fields, resources)?;
        replacements::apply(&root, kustomization, resources)?;
        plugins::run_transformers(&root, transformers, plugin_options, resources)?;
        plugins::run_validators(&root, validators, plugin_options, resources)?;
        vars::register(&root, kustomization, resources)?;
        Ok(accumulator)
    }

    /// Adds the objects from Helm charts and generators.
    fn generate(&self, resources: &mut Vec<Resource>, options: &BuildOptions) -> Result<(), KustomizeError> {
        let (root, kustomization) = (self.root(options), &self.kustomization);
        let before = resources.len();
        resources.extend(helm::inflate(&root, kustomization, options.helm.as_ref())?);
        let charts = resources.len() - before;
        let mut known = BTreeSet::new();
        let duplicate = resources.iter().find(|resource| !known.insert(resource.id()));
        if let Some(duplicate) = duplicate {
            return Err(root.error(format!("{} {} is defined twice", duplicate.kind(), duplicate.name())));
        }
        generate::add(&root, kustomization, resources)?;
        // kustomize puts chart objects after the generated ones, which is visible in unsorted output.
        resources[before..].rotate_left(charts);
        Ok(())
    }
}

fn find(dir: &Path) -> Result<PathBuf, KustomizeError> {
    let mut found = KUSTOMIZATION_FILE_NAMES.iter().map(|name| dir.join(name)).filter(|path| path.is_file());
    match (found.next(), found.next()) {
        (Some(only), None) => Ok(only),
        _ => Err(KustomizeError::Missing(dir.to_owned())),
    }
}

/// Loads one entry of `resources`: a file or another kustomization.
fn load_resource(
    root: &KustomizationRoot<'_>,
    entry: &str,
    depth: usize,
    context: &mut BuildContext<'_>,
) -> Result<ResourceAccumulator, KustomizeError> {
    reject_remote(entry)?;
    let path = root.dir.join(entry);
    if path.is_dir() {
        return build_layer(&path, None, depth + 1, context);
    }
    let resources = manifest::read_resources(&root.file(entry)?)?;
    Ok(ResourceAccumulator { resources, ..ResourceAccumulator::default() })
}

fn reject_remote(entry: &str) -> Result<(), KustomizeError> {
    let is_remote = entry.contains("://") || entry.starts_with("github.com/") || entry.starts_with("git@");
    if is_remote { Err(KustomizeError::Remote(entry.to_owned())) } else { Ok(()) }
}
