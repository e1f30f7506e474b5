//! Applies patches to the objects that their `target` selects, or to the object that the patch itself names.

use std::rc::Rc;

use anyhow::ensure;
use serde_json::{Value, json};
use xebec_kinds::patch::PatchKind;
use xebec_model::LabelSelector;
use xebec_model::encoding::yaml::{self, Reader};

use crate::error::KustomizeError;
use crate::local_patch::patched;
use crate::model::{Kustomization, Patch, PatchOptions, Target};
use crate::resource::{Resource, has_valid_metadata};
use crate::root::{KustomizationRoot, read};
use crate::{json_patch, manifest, merge, notation, path};

/// What the `namespace` pattern of a target is matched against for a cluster-scoped object.
const NO_NAMESPACE: &str = "_non_namespaceable_";

pub(crate) fn apply(
    root: &KustomizationRoot<'_>,
    kustomization: &Kustomization,
    resources: &mut Vec<Resource>,
) -> Result<(), KustomizeError> {
    for entry in &kustomization.patches_strategic_merge {
        let text = match entry.contains('\n') || entry.starts_with('{') {
            true => entry.clone(),
            false => read(&root.file(entry)?)?,
        };
        apply_text(root, &text, None, resources)?;
    }
    apply_each(root, &kustomization.patches, resources)
}

pub(crate) fn apply_each(
    root: &KustomizationRoot<'_>,
    patches: &[Patch],
    resources: &mut Vec<Resource>,
) -> Result<(), KustomizeError> {
    patches.iter().try_for_each(|patch| apply_text(root, &text(root, patch)?, Some(patch), resources))
}

fn text(root: &KustomizationRoot<'_>, patch: &Patch) -> Result<String, KustomizeError> {
    let is_set = |text: &&String| !text.is_empty();
    match (patch.patch.as_ref().filter(is_set), patch.path.as_ref().filter(is_set)) {
        // kustomize trims the text, so a block scalar at its end loses the final line break.
        (Some(text), None) => Ok(text.trim_end().to_owned()),
        (None, Some(path)) => read(&root.file(path)?),
        _ => Err(root.error("a patch must have exactly one of patch and path")),
    }
}

/// `entry` is `None` for `patchesStrategicMerge`.
fn apply_text(
    root: &KustomizationRoot<'_>,
    text: &str,
    entry: Option<&Patch>,
    resources: &mut Vec<Resource>,
) -> Result<(), KustomizeError> {
    let target = entry.and_then(|entry| entry.target.as_ref());
    let options = entry.map(|entry| entry.options).unwrap_or_default();
    let parse_error = |reason| KustomizeError::Parse { path: root.path.to_owned(), reason };
    let mut patches = yaml::values(&notation::translate_end(text), Reader::Command).map_err(parse_error)?.documents;
    if !patches.iter().any(Value::is_array) {
        let (objects, notation) = manifest::objects(text).map_err(parse_error)?;
        patches = objects;
        if entry.is_none() || target.is_some() {
            for patch in &mut patches {
                stringify_metadata(patch, &notation);
            }
        }
    }
    for patch in &patches {
        let is_target = matcher(root, patch, target)?;
        let mut targets: Vec<usize> = (0..resources.len()).filter(|index| is_target(&resources[*index])).collect();
        // A patch without a namespace is for the object without one, if there is such an object.
        let is_in_default = |index: &usize| resources[*index].has_or_had(|name| name.namespace == "default");
        if target.is_none() && targets.iter().any(is_in_default) {
            targets.retain(is_in_default);
        }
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

/// kustomize turns the labels and annotations of a patch into strings, even `null`. Only an entry of `patches` without
/// a `target` is exempt, and can remove them.
fn stringify_metadata(patch: &mut Value, notation: &notation::Notation) {
    let Some(Value::Object(metadata)) = patch.get_mut("metadata") else { return };
    for field in ["labels", "annotations"] {
        let Some(Value::Object(mut pairs)) = metadata.remove(field) else { continue };
        notation.stringify(&mut pairs);
        if !pairs.is_empty() {
            metadata.insert(field.to_owned(), Value::Object(pairs));
        }
    }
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
            let namespace = namespace.filter(|namespace| !namespace.is_empty() && resource.is_namespaced());
            patch["kind"].as_str().is_some_and(|kind| resource.has_or_had_kind(kind))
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
        let names = [resource.original_name(), resource.qualified_name()];
        matches(&group, own_group)
            && matches(&version, own_version)
            && matches(&kind, resource.kind())
            && names.iter().any(|known_name| matches(&name, &known_name.name))
            && names.iter().any(|known_name| {
                matches(&namespace, if resource.is_namespaced() { &known_name.namespace } else { NO_NAMESPACE })
            })
            && labelled.matches(&pairs(&metadata["labels"]))
            && annotated.matches(&pairs(&metadata["annotations"]))
    }))
}

/// Converts labels or annotations to a map.
pub(crate) fn pairs(map: &Value) -> std::collections::BTreeMap<String, String> {
    let pairs = map.as_object().into_iter().flatten();
    pairs.map(|(key, value)| (key.clone(), path::text(value).unwrap_or_default())).collect()
}

/// Applies one patch. A list is a JSON patch, which may change anything. Otherwise it is a strategic merge patch, which
/// preserves the namespace, and the name and kind unless `options` allow changing them.
fn change(resource: &mut Resource, patch: &Value, options: PatchOptions) -> anyhow::Result<()> {
    if patch.is_array() || options.allow_name_change || options.allow_kind_change {
        resource.record_name();
    }
    // kustomize keeps its own state in annotations, so a JSON patch can add one without creating the map.
    if patch.is_array() && has_valid_metadata(&resource.object) && resource.object["metadata"]["annotations"].is_null()
    {
        resource.object["metadata"]["annotations"] = json!({});
    }
    let before = &resource.object;
    let mut after = match patch {
        Value::Array(operations) => json_patch::apply(before, operations)?,
        _ if merge::has_server_only_directives(patch) => patched(before, PatchKind::Strategic, patch)?,
        _ => merge::apply_patch(before, patch, &resource.notation)?,
    };
    let is_valid = has_valid_metadata(&after);
    ensure!(is_valid, "after patching, {} {} is not an object with metadata", resource.kind(), resource.name());
    if patch.is_array() {
        resource.object = after;
        resource.normalize_annotations();
        resource.notation = Rc::new(resource.notation.after_json_patch());
        return Ok(());
    }
    if let Some(api_version) = before.get("apiVersion") {
        after["apiVersion"] = api_version.clone();
    }
    if !options.allow_name_change {
        after["metadata"]["name"] = before["metadata"]["name"].clone();
    }
    if !options.allow_kind_change {
        after["kind"] = before["kind"].clone();
    }
    if let Some(metadata) = after["metadata"].as_object_mut() {
        metadata.remove("namespace");
        metadata.extend(
            before["metadata"]
                .get("namespace")
                .filter(|namespace| !namespace.is_null() && *namespace != "")
                .map(|namespace| ("namespace".to_owned(), namespace.clone())),
        );
    }
    resource.object = after;
    Ok(())
}
