//! Applies patches to the objects that their `target` selects, or to the object that the patch itself names.

use anyhow::ensure;
use serde_json::Value;
use xebec_kinds::patch::PatchKind;
use xebec_model::LabelSelector;
use xebec_model::encoding::yaml::{self, Reader};

use crate::error::KustomizeError;
use crate::local_patch::patched;
use crate::model::{Kustomization, Patch, PatchOptions, Target};
use crate::resource::{Resource, has_valid_metadata};
use crate::root::{KustomizationRoot, read};
use crate::{merge, path};

pub(crate) fn apply(
    root: &KustomizationRoot<'_>,
    kustomization: &Kustomization,
    resources: &mut Vec<Resource>,
) -> Result<(), KustomizeError> {
    for entry in &kustomization.patches_strategic_merge {
        let text = match entry.contains('\n') {
            true => entry.clone(),
            false => read(&root.file(entry)?)?,
        };
        apply_text(root, &text, None, PatchOptions::default(), resources)?;
    }
    apply_each(root, &kustomization.patches, resources)
}

pub(crate) fn apply_each(
    root: &KustomizationRoot<'_>,
    patches: &[Patch],
    resources: &mut Vec<Resource>,
) -> Result<(), KustomizeError> {
    patches
        .iter()
        .try_for_each(|patch| apply_text(root, &text(root, patch)?, patch.target.as_ref(), patch.options, resources))
}

fn text(root: &KustomizationRoot<'_>, patch: &Patch) -> Result<String, KustomizeError> {
    match (&patch.patch, &patch.path) {
        (Some(text), None) => Ok(text.clone()),
        (None, Some(path)) => read(&root.file(path)?),
        _ => Err(root.error("a patch must have exactly one of patch and path")),
    }
}

fn apply_text(
    root: &KustomizationRoot<'_>,
    text: &str,
    target: Option<&Target>,
    options: PatchOptions,
    resources: &mut Vec<Resource>,
) -> Result<(), KustomizeError> {
    let parse_error = |reason| KustomizeError::Parse { path: root.path.to_owned(), reason };
    for patch in
        yaml::documents::<Value>(text, Reader::Command).map_err(parse_error)?.iter().filter(|patch| !patch.is_null())
    {
        let is_target = matcher(root, patch, target)?;
        let targets: Vec<usize> = (0..resources.len()).filter(|index| is_target(&resources[*index])).collect();
        if targets.is_empty() && target.is_none() {
            return Err(
                root.error(format!("no object matches the patch: {} {}", patch["kind"], patch["metadata"]["name"]))
            );
        }
        // Iterate in reverse, because a patch may delete objects.
        for index in targets.into_iter().rev() {
            if patch["$patch"] == "delete" {
                resources.remove(index);
            } else {
                change(&mut resources[index], patch, options).map_err(|error| root.error(format!("{error:#}")))?;
            }
        }
    }
    Ok(())
}

type ResourceMatcher<'a> = Box<dyn Fn(&Resource) -> bool + 'a>;

fn matcher<'a>(
    root: &KustomizationRoot<'_>,
    patch: &'a Value,
    target: Option<&Target>,
) -> Result<ResourceMatcher<'a>, KustomizeError> {
    let Some(target) = target else {
        return Ok(Box::new(move |resource: &Resource| {
            let [namespace, name] = ["namespace", "name"].map(|field| patch["metadata"][field].as_str());
            patch["kind"] == resource.kind()
                && patch["apiVersion"] == resource.object["apiVersion"]
                && resource.has_or_had(|known_name| {
                    namespace.is_none_or(|namespace| known_name.namespace == namespace)
                        && known_name.name == name.unwrap_or_default()
                })
        }));
    };
    let pattern = |text: &Option<String>| {
        let anchored = text.as_ref().filter(|text| !text.is_empty()).map(|text| path::regex(&format!("^(?:{text})$")));
        anchored.transpose().map_err(|error| root.error(error.to_string()))
    };
    let labels = |text: &Option<String>| {
        LabelSelector::parse(text.as_deref().unwrap_or_default()).map_err(|error| root.error(error.to_string()))
    };
    let (group, version, kind) = (pattern(&target.group)?, pattern(&target.version)?, pattern(&target.kind)?);
    let (name, namespace) = (pattern(&target.name)?, pattern(&target.namespace)?);
    let (labelled, annotated) = (labels(&target.label_selector)?, labels(&target.annotation_selector)?);
    let matches =
        |pattern: &Option<regex::Regex>, text: &str| pattern.as_ref().is_none_or(|pattern| pattern.is_match(text));
    Ok(Box::new(move |resource: &Resource| {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let api_version = text(&resource.object["apiVersion"]);
        let (own_group, own_version) = api_version.split_once('/').unwrap_or(("", &api_version));
        let metadata = &resource.object["metadata"];
        matches(&group, own_group)
            && matches(&version, own_version)
            && matches(&kind, resource.kind())
            && resource.has_or_had(|known_name| matches(&name, &known_name.name))
            && resource.has_or_had(|known_name| matches(&namespace, &known_name.namespace))
            && labelled.matches(&pairs(&metadata["labels"]))
            && annotated.matches(&pairs(&metadata["annotations"]))
    }))
}

/// Converts labels or annotations to a map.
pub(crate) fn pairs(map: &Value) -> std::collections::BTreeMap<String, String> {
    let pairs = map.as_object().into_iter().flatten();
    pairs.map(|(key, value)| (key.clone(), value.as_str().unwrap_or_default().to_owned())).collect()
}

/// Applies one patch. A list is a JSON patch, which may change anything. Otherwise it is a strategic merge patch, which
/// preserves the namespace, and the name and kind unless `options` allow changing them.
fn change(resource: &mut Resource, patch: &Value, options: PatchOptions) -> anyhow::Result<()> {
    if patch.is_array() || options.allow_name_change || options.allow_kind_change {
        resource.record_name();
    }
    let before = &resource.object;
    let mut after = match patch {
        Value::Array(_) => patched(before, PatchKind::Json, patch)?,
        _ if merge::has_server_only_directives(patch) => patched(before, PatchKind::Strategic, patch)?,
        _ => merge::apply_patch(before, patch)?,
    };
    let is_valid = has_valid_metadata(&after);
    ensure!(is_valid, "after patching, {} {} is not an object with metadata", resource.kind(), resource.name());
    if patch.is_array() {
        resource.object = after;
        return Ok(());
    }
    if !options.allow_name_change {
        after["metadata"]["name"] = before["metadata"]["name"].clone();
    }
    if !options.allow_kind_change {
        after["kind"] = before["kind"].clone();
    }
    if let Some(metadata) = after["metadata"].as_object_mut() {
        metadata.remove("namespace");
        metadata
            .extend(before["metadata"].get("namespace").map(|namespace| ("namespace".to_owned(), namespace.clone())));
    }
    resource.object = after;
    Ok(())
}
