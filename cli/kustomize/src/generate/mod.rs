//! `configMapGenerator` and `secretGenerator`: creates ConfigMaps and Secrets from files and literals, or merges values
//! into existing ones.

pub mod content;
pub mod data;
pub mod hash;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};

use crate::error::KustomizeError;
use crate::model::{GeneratorArgs, GeneratorOptions, Kustomization};
use crate::path;
use crate::resource::Origin;
use crate::resource::Resource;
use crate::root::{KustomizationRoot, read};

/// kustomize breaks base64 values into lines of this length, and the line breaks are part of the hashed content.
const BASE64_LINE_LENGTH: usize = 70;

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
            true => data::secret(
                &args.name,
                Some(args.kind.as_deref().filter(|kind| !kind.is_empty()).unwrap_or("Opaque")),
                values,
            ),
            false => data::config_map(&args.name, values),
        };
        wrap_base64(&mut object, if is_secret { "data" } else { "binaryData" });
        if let Some(namespace) = args.namespace.as_ref().filter(|namespace| !namespace.is_empty()) {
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
    let sources = content::DataSources {
        from_literal: Vec::new(),
        from_file: args.files.iter().map(file).collect::<Result<_, KustomizeError>>()?,
        from_env_file: Vec::new(),
    };
    let invalid = |problem: String| root.error(format!("{}: {problem}", args.name));
    let mut values = content::read(&sources).map_err(|error| invalid(format!("{error:#}")))?;
    for literal in &args.literals {
        let (key, value) =
            literal.split_once('=').ok_or_else(|| invalid(format!("literals: {literal:?} is not KEY=VALUE")))?;
        values.push((key.to_owned(), unquoted(value).into()));
    }
    for path in args.envs.iter().chain(&args.env).filter(|path| !path.is_empty()) {
        values.extend(env_pairs(&read(&root.file(path)?)?));
    }
    let mut keys = BTreeSet::new();
    if let Some((key, _)) = values.iter().find(|(key, _)| !keys.insert(key)) {
        return Err(invalid(format!("duplicate key {key:?}")));
    }
    Ok(values)
}

/// Removes one pair of matching quotes.
fn unquoted(text: &str) -> &str {
    ['"', '\''].into_iter().find_map(|quote| text.strip_prefix(quote)?.strip_suffix(quote)).unwrap_or(text)
}

/// Parses an env file. A key without `=` is empty: a kustomization never reads the environment.
fn env_pairs(text: &str) -> content::Values {
    let lines = text.lines().map(str::trim_start).filter(|line| !line.starts_with('#'));
    let pairs = lines.map(|line| line.split_once('=').unwrap_or((line, "")));
    pairs.filter(|(key, _)| !key.is_empty()).map(|(key, value)| (key.to_owned(), value.into())).collect()
}

fn wrap_base64(object: &mut Value, field: &str) {
    for value in object.get_mut(field).and_then(Value::as_object_mut).into_iter().flat_map(Map::values_mut) {
        if let Some(text) = value.as_str().filter(|text| text.len() >= BASE64_LINE_LENGTH) {
            let lines = text.as_bytes().chunks(BASE64_LINE_LENGTH).map(|line| String::from_utf8_lossy(line) + "\n");
            *value = Value::String(lines.collect());
        }
    }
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
        if pairs.is_empty() {
            continue;
        }
        for value in pairs.values_mut() {
            *value = json!(path::text(value).unwrap_or_default());
        }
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
    if !merges {
        existing.origin = generated.origin;
    }
    existing.is_hashed &= generated.is_hashed;
}

/// Adds a generated object, or merges it into or replaces that of a base, according to `behavior`.
pub(crate) fn put(
    root: &KustomizationRoot<'_>,
    args: &GeneratorArgs,
    generated: Resource,
    resources: &mut Vec<Resource>,
) -> Result<(), KustomizeError> {
    // As in kustomize, any other word means `create`.
    let behavior = args.behavior.as_deref().filter(|word| matches!(*word, "merge" | "replace")).unwrap_or("create");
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
        (_, None) => {
            return Err(root.error(format!("there is no {} {} to {behavior}", generated.kind(), args.name)));
        }
        (_, Some(existing)) => overlay(existing, generated, behavior == "merge"),
    }
    Ok(())
}
