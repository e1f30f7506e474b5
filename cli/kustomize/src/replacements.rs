//! Implements `replacements`: copies the value of one object's field into fields of other objects.

use anyhow::{Context, bail, ensure};
use serde_json::{Value, json};
use xebec_model::LabelSelector;

use crate::error::KustomizeError;
use crate::lenient;
use crate::model::{FieldOptions, Kustomization, Replacement, ReplacementSource, ReplacementTarget, Target};
use crate::patches::pairs;
use crate::path::{self, FieldPath};
use crate::resource::{Resource, has_valid_metadata};
use crate::root::{KustomizationRoot, parse};

/// The default field path.
const DEFAULT_FIELD_PATH: &str = "metadata.name";

pub(crate) fn apply(
    root: &KustomizationRoot<'_>,
    kustomization: &Kustomization,
    resources: &mut [Resource],
) -> Result<(), KustomizeError> {
    let to_error = |error: anyhow::Error| root.error(format!("replacements: {error:#}"));
    for replacement in &kustomization.replacements {
        let Some(file) = &replacement.path else {
            replace(replacement, resources).map_err(to_error)?;
            continue;
        };
        if replacement.source.is_some() || !replacement.targets.is_empty() {
            return Err(root.error("replacements: path cannot be combined with source or targets"));
        }
        for loaded in in_file(root, file)? {
            replace(&loaded, resources).map_err(to_error)?;
        }
    }
    Ok(())
}

/// Reads a file with one replacement or a list of them.
fn in_file(root: &KustomizationRoot<'_>, file: &str) -> Result<Vec<Replacement>, KustomizeError> {
    let document: Value = parse(&root.file(file)?)?;
    let entries = if document.is_array() { document } else { json!([document]) };
    lenient::from_value(entries).map_err(|error| root.error(format!("replacements: {file}: {error}")))
}

fn replace(replacement: &Replacement, resources: &mut [Resource]) -> anyhow::Result<()> {
    let value = match (&replacement.source, &replacement.source_value) {
        (Some(source), None) => value(source, resources)?,
        (None, Some(text)) => json!(text),
        _ => bail!("a replacement must have exactly one of source and sourceValue"),
    };
    ensure!(!replacement.targets.is_empty(), "a replacement must have targets");
    for destination in &replacement.targets {
        let select = destination.select.as_ref().context("a target has no select")?;
        for resource in resources.iter_mut() {
            if is_labelled(resource, select)?
                && is_selected(resource, select.id())
                && !is_rejected(resource, destination)?
            {
                write(resource, destination, &value)
                    .with_context(|| format!("{} {}", resource.kind(), resource.name()))?;
            }
        }
    }
    Ok(())
}

/// The group, version, kind, name and namespace that an object must have.
type Id<'a> = [&'a Option<String>; 5];

impl ReplacementSource {
    fn id(&self) -> Id<'_> {
        [&self.group, &self.version, &self.kind, &self.name, &self.namespace]
    }
}

impl Target {
    fn id(&self) -> Id<'_> {
        [&self.group, &self.version, &self.kind, &self.name, &self.namespace]
    }
}

fn is_selected(resource: &Resource, [group, version, kind, name, namespace]: Id<'_>) -> bool {
    let api_version = resource.object["apiVersion"].as_str().unwrap_or_default();
    let (own_group, own_version) = api_version.split_once('/').unwrap_or(("", api_version));
    let field_matches =
        |wanted: &Option<String>, actual: &str| wanted.as_ref().is_none_or(|text| text.is_empty() || text == actual);
    field_matches(group, own_group)
        && field_matches(version, own_version)
        && field_matches(kind, resource.kind())
        && resource.has_or_had(|known_name| {
            field_matches(name, &known_name.name) && field_matches(namespace, &known_name.namespace)
        })
}

fn is_labelled(resource: &Resource, target: &Target) -> anyhow::Result<bool> {
    let matches = |selector: &Option<String>, field: &str| {
        let selector = LabelSelector::parse(selector.as_deref().unwrap_or_default())?;
        anyhow::Ok(selector.matches(&pairs(&resource.object["metadata"][field])))
    };
    Ok(matches(&target.label_selector, "labels")? && matches(&target.annotation_selector, "annotations")?)
}

/// Whether any `reject` entry matches, either by identity or by its selectors.
fn is_rejected(resource: &Resource, destination: &ReplacementTarget) -> anyhow::Result<bool> {
    let is_set = |text: &&Option<String>| text.as_ref().is_some_and(|text| !text.is_empty());
    for target in &destination.reject {
        let has_selector = [&target.label_selector, &target.annotation_selector].iter().any(is_set);
        let is_named = target.id().iter().any(is_set) && is_selected(resource, target.id());
        if is_named || (has_selector && is_labelled(resource, target)?) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn value(source: &ReplacementSource, resources: &[Resource]) -> anyhow::Result<Value> {
    let mut selected = resources.iter().filter(|resource| is_selected(resource, source.id()));
    let (Some(resource), None) = (selected.next(), selected.next()) else {
        let words: Vec<&str> = source.id().into_iter().flatten().map(String::as_str).collect();
        bail!("the source must match exactly one object: {}", words.join(" "));
    };
    let path = source.field_path.as_deref().filter(|path| !path.is_empty()).unwrap_or(DEFAULT_FIELD_PATH);
    let is_empty = |value: &Value| match value {
        Value::Null => true,
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
        _ => false,
    };
    let found = FieldPath::parse(path).get(&resource.object).filter(|value| !is_empty(value));
    let found = found.with_context(|| format!("{} {} has no {path}", resource.kind(), resource.name()))?;
    let Some(delimiter) = source.options.delimiter() else { return Ok(found.clone()) };
    let text =
        path::text(found).with_context(|| format!("{path} is not a string and cannot be split by a delimiter"))?;
    let part = usize::try_from(source.options.index).ok().and_then(|index| text.trim().split(delimiter).nth(index));
    Ok(json!(part.with_context(|| format!("{text:?} has no part {}", source.options.index))?))
}

fn write(resource: &mut Resource, destination: &ReplacementTarget, value: &Value) -> anyhow::Result<()> {
    let options = &destination.options;
    let default_paths = [DEFAULT_FIELD_PATH.to_owned()];
    let paths: &[String] = if destination.field_paths.is_empty() { &default_paths } else { &destination.field_paths };
    for path in paths {
        let mut put = |target: &mut Value| {
            // Labels and annotations are strings, whatever the new value looks like.
            let is_text = path.starts_with("metadata.annotations.") || path.starts_with("metadata.labels.");
            // An empty value is null in block style, but a string between braces.
            let is_braced = *value == "" && path.split('.').any(|field| resource.notation.is_braced(field));
            if (is_text || is_braced) && target.is_null() {
                *target = json!("");
            }
            put(target, options, value)
        };
        let found =
            FieldPath::parse(path).edit(&mut resource.object, options.create, &mut put).context(path.clone())?;
        ensure!(found > 0, "field {path} does not exist");
        ensure!(has_valid_metadata(&resource.object), "{path} cannot be set to that value");
    }
    for field in ["/metadata/labels", "/metadata/annotations"] {
        let pairs = resource.object.pointer_mut(field).and_then(Value::as_object_mut);
        for value in pairs.into_iter().flat_map(|pairs| pairs.values_mut()).filter(|value| !value.is_null()) {
            *value = path::text(value).map_or_else(|| value.clone(), Value::from);
        }
    }
    Ok(())
}

fn put(target: &mut Value, options: &FieldOptions, value: &Value) -> anyhow::Result<()> {
    let value = match options.delimiter() {
        Some(delimiter) => json!(join(target, delimiter, options.index, value)?),
        None => value.clone(),
    };
    *target = match (path::text(target), path::text(&value)) {
        (Some(_), Some(text)) => coerce(target, text)?,
        (Some(_), None) if !target.is_null() => bail!("cannot replace {target} with a list or an object"),
        _ => value,
    };
    Ok(())
}

/// Returns the target string with the part at `index` replaced.
fn join(target: &Value, delimiter: &str, index: i64, part: &Value) -> anyhow::Result<String> {
    let both = path::text(target).zip(path::text(part));
    let (text, part) = both.context("a delimiter can only split strings, not lists or objects")?;
    let mut parts: Vec<&str> = text.split(delimiter).collect();
    match usize::try_from(index) {
        Err(_) => parts.insert(0, part.trim()),
        Ok(index) if index < parts.len() => parts[index] = part.trim(),
        Ok(_) => parts.push(part.trim()),
    }
    Ok(parts.join(delimiter))
}

/// Converts `text` to the type of `target`. For a new field, the type is inferred from the text.
fn coerce(target: &Value, text: String) -> anyhow::Result<Value> {
    if target.is_string() {
        return Ok(Value::String(text));
    }
    if target.is_null() && matches!(text.as_str(), "" | "~" | "null") {
        return Ok(Value::Null);
    }
    let read = serde_json::from_str(&text).ok().filter(|read: &Value| read.is_number() || read.is_boolean());
    let read = read.unwrap_or(Value::String(text));
    let has_same_type = target.is_null() || std::mem::discriminant(target) == std::mem::discriminant(&read);
    ensure!(has_same_type, "cannot replace {target} with {read}: the types differ");
    Ok(read)
}

impl FieldOptions {
    fn delimiter(&self) -> Option<&str> {
        self.delimiter.as_deref().filter(|text| !text.is_empty())
    }
}
