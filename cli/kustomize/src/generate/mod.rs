//! `configMapGenerator` and `secretGenerator`: creates ConfigMaps and Secrets from files and literals, or merges values
//! into existing ones.

pub mod content;
pub mod data;
pub mod hash;

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde_json::{Map, Value, json};

use crate::error::KustomizeError;
use crate::model::{GeneratorArgs, GeneratorOptions, Kustomization};
use crate::resource::Origin;
use crate::resource::Resource;
use crate::root::KustomizationRoot;

pub(crate) fn add(
    root: &KustomizationRoot<'_>,
    kustomization: &Kustomization,
    resources: &mut Vec<Resource>,
) -> Result<(), KustomizeError> {
    let maps = kustomization.config_map_generator.iter().map(|args| (args, false));
    let secrets = kustomization.secret_generator.iter().map(|args| (args, true));
    for (args, is_secret) in maps.chain(secrets) {
        let values = values(root, args)?;
        let mut object = match is_secret {
            true => data::secret(&args.name, Some(args.kind.as_deref().unwrap_or("Opaque")), values),
            false => data::config_map(&args.name, values),
        };
        if let Some(namespace) = &args.namespace {
            object["metadata"]["namespace"] = json!(namespace);
        }
        let is_hashed = options(&mut object, &kustomization.generator_options, &args.options);
        let generator = Some(if is_secret { "SecretGenerator" } else { "ConfigMapGenerator" });
        let origin = Some(Origin { path: root.path.to_owned(), generator });
        put(root, args, Resource { is_hashed, origin, ..Resource::new(object) }, resources)?;
    }
    Ok(())
}

fn values(root: &KustomizationRoot<'_>, args: &GeneratorArgs) -> Result<content::Values, KustomizeError> {
    let file = |named: &String| {
        let (key, path) = named.split_once('=').map_or((None, named.as_str()), |(key, path)| (Some(key), path));
        let path = root.file(path)?.display().to_string();
        Ok(key.map_or_else(|| path.clone(), |key| format!("{key}={path}")))
    };
    let envs = args.envs.iter().chain(&args.env).map(|path| root.file(path));
    let sources = content::DataSources {
        from_literal: args.literals.clone(),
        from_file: args.files.iter().map(file).collect::<Result<_, KustomizeError>>()?,
        from_env_file: envs.collect::<Result<Vec<PathBuf>, _>>()?,
    };
    content::read(&sources).map_err(|error| root.error(format!("{}: {error:#}", args.name)))
}

/// Applies the generator options. Returns whether the name gets a hash suffix.
fn options(object: &mut Value, common: &GeneratorOptions, specific: &GeneratorOptions) -> bool {
    let both = |common: &BTreeMap<String, String>, specific: &BTreeMap<String, String>| -> Map<String, Value> {
        common.iter().chain(specific).map(|(key, value)| (key.clone(), json!(value))).collect()
    };
    for (field, pairs) in [
        ("labels", both(&common.labels, &specific.labels)),
        ("annotations", both(&common.annotations, &specific.annotations)),
    ] {
        if !pairs.is_empty() {
            object["metadata"][field] = Value::Object(pairs);
        }
    }
    if common.immutable || specific.immutable {
        object["immutable"] = json!(true);
    }
    !common.disable_name_suffix_hash && !specific.disable_name_suffix_hash
}

/// Replaces `existing` with `generated`, keeping its name, labels and annotations, and with `merges` also its data.
fn overlay(existing: &mut Resource, generated: Resource, merges: bool) {
    let mut object = generated.object;
    let retained: &[&str] = if merges { &["/data", "/binaryData"] } else { &[] };
    for pointer in retained.iter().chain(&["/metadata/labels", "/metadata/annotations"]) {
        let Some(mut pairs) = existing.object.pointer(pointer).and_then(Value::as_object).cloned() else { continue };
        pairs.extend(object.pointer(pointer).and_then(Value::as_object).cloned().unwrap_or_default());
        match pointer.strip_prefix("/metadata/") {
            Some(field) => object["metadata"][field] = Value::Object(pairs),
            None => object[&pointer[1..]] = Value::Object(pairs),
        }
    }
    for field in ["name", "namespace"] {
        if let Some(text) = existing.object["metadata"].get(field) {
            object["metadata"][field] = text.clone();
        }
    }
    existing.object = object;
    existing.is_hashed &= generated.is_hashed;
}

/// Adds a generated object, or merges it into or replaces that of a base, according to `behavior`.
pub(crate) fn put(
    root: &KustomizationRoot<'_>,
    args: &GeneratorArgs,
    generated: Resource,
    resources: &mut Vec<Resource>,
) -> Result<(), KustomizeError> {
    let behavior = args.behavior.as_deref().unwrap_or("create");
    let wanted = generated.qualified_name();
    let is_exact_match =
        |existing: &Resource| existing.kind() == generated.kind() && existing.has_or_had(|called| *called == wanted);
    // A merge or replace may omit the namespace.
    let has_same_name =
        |existing: &Resource| existing.kind() == generated.kind() && existing.has_or_had_name(&args.name);
    let same = resources.iter().position(is_exact_match);
    let present = same.or_else(|| resources.iter().position(has_same_name).filter(|_| behavior != "create"));
    let present = present.map(|index| &mut resources[index]);
    match (behavior, present) {
        ("create", None) => resources.push(generated),
        ("create", Some(_)) => {
            return Err(root.error(format!("{} already exists; behavior must be merge or replace", args.name)));
        }
        ("merge" | "replace", None) => {
            return Err(root.error(format!("there is no {} {} to {behavior}", generated.kind(), args.name)));
        }
        ("merge" | "replace", Some(existing)) => overlay(existing, generated, behavior == "merge"),
        (other, _) => return Err(root.error(format!("invalid behavior {other:?}: must be create, merge or replace"))),
    }
    Ok(())
}
