//! The transformers for namespace, names, labels, annotations, replicas and images.

use std::collections::BTreeMap;

use regex::Regex;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::error::KustomizeError;
use crate::fields::{FieldSpec, FieldSpecs, extend};
use crate::model::{Image, Kustomization, Labels};
use crate::path;
use crate::resource::Resource;
use crate::root::KustomizationRoot;

/// Kinds that get no name prefix or suffix, because they are referenced by a fixed name.
const FIXED_NAME_KINDS: [&str; 3] = ["Namespace", "CustomResourceDefinition", "APIService"];
const BINDING_KINDS: [&str; 2] = ["RoleBinding", "ClusterRoleBinding"];
/// The object's own name and namespace, which need special handling.
const NAME_PATH: &str = "metadata/name";
const IDENTITY_PATHS: [&str; 2] = [NAME_PATH, "metadata/namespace"];

/// Options of the namespace transformer.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct NamespaceOptions {
    /// Objects that already have a namespace keep it.
    pub(crate) only_unset: bool,
    pub(crate) subjects: RoleBindingSubjects,
}

/// Which ServiceAccount subjects of bindings get the new namespace. References to ServiceAccounts in the build are
/// always updated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum RoleBindingSubjects {
    /// Only the `default` ServiceAccount, which every namespace has.
    #[default]
    DefaultOnly,
    AllServiceAccounts,
    None,
}

/// Applies the namespace, name prefix and suffix, labels and annotations.
pub(crate) fn name(kustomization: &Kustomization, fields: &FieldSpecs, resources: &mut [Resource]) {
    if let Some(namespace) = kustomization.namespace.as_deref().filter(|name| !name.is_empty()) {
        set_namespace(namespace, NamespaceOptions::default(), fields, resources);
    }
    for resource in resources {
        if !FIXED_NAME_KINDS.contains(&resource.kind()) {
            add_affixes(resource, &fields.name_prefix, kustomization.name_prefix.as_deref().unwrap_or_default(), "");
            add_affixes(resource, &fields.name_suffix, "", kustomization.name_suffix.as_deref().unwrap_or_default());
        }
        for labels in &kustomization.labels {
            label(&mut resource.object, labels, fields);
        }
        put_all(&mut resource.object, &fields.common_labels, &kustomization.common_labels);
        put_all(&mut resource.object, &fields.common_annotations, &kustomization.common_annotations);
    }
}

/// Applies `replicas` and `images`.
pub(crate) fn apply_replicas_and_images(
    root: &KustomizationRoot<'_>,
    kustomization: &Kustomization,
    fields: &FieldSpecs,
    resources: &mut [Resource],
) -> Result<(), KustomizeError> {
    for wanted in &kustomization.replicas {
        let mut is_found = false;
        for resource in resources.iter_mut().filter(|item| item.has_or_had_name(&wanted.name)) {
            for field in &fields.replicas {
                is_found |= field.applies_to(&resource.object);
                field.edit(&mut resource.object, &mut |count| *count = json!(wanted.count));
            }
        }
        if !is_found {
            return Err(root.error(format!("replicas: no scalable resource is named {}", wanted.name)));
        }
    }
    let wanted = kustomization.images.iter().chain(&kustomization.image_tags).map(|change| {
        ImageRule::new(change)
            .map_err(|error| root.error(format!("images: name must be an image name or a regular expression: {error}")))
    });
    let wanted = wanted.collect::<Result<Vec<_>, _>>()?;
    if wanted.is_empty() {
        return Ok(());
    }
    for resource in resources.iter_mut().filter(|item| item.kind() != "CustomResourceDefinition") {
        images(&mut resource.object, &wanted);
        for field in &fields.images {
            // Containers are done, and must not get a tag suffix twice. The visit still turns a null list into `[]`.
            let parent =
                field.path.strip_suffix("/image").and_then(|path| path.trim_end_matches("[]").rsplit('/').next());
            let wanted = if matches!(parent, Some("containers" | "initContainers")) { &[] } else { wanted.as_slice() };
            field.edit_existing(&mut resource.object, &mut |image| set_image(image, wanted));
        }
    }
    Ok(())
}

/// Sets the namespace of all namespaced objects, and of the fields that refer to it.
pub(crate) fn set_namespace(
    namespace: &str,
    options: NamespaceOptions,
    fields: &FieldSpecs,
    resources: &mut [Resource],
) {
    let mut set = |field: &mut Value| {
        if !options.only_unset || field.as_str().is_none_or(str::is_empty) {
            *field = json!(namespace);
        }
    };
    for resource in resources {
        resource.record_name();
        let is_namespace = resource.id()[..2] == ["v1", "Namespace"];
        if is_namespace
            && !options.only_unset
            && fields.namespace.iter().any(|field| field.path == NAME_PATH && field.applies_to(&resource.object))
        {
            resource.rename(namespace.to_owned());
        }
        if !is_namespace && resource.is_namespaced() {
            set(&mut resource.object["metadata"]["namespace"]);
        }
        let is_subject =
            |field: &FieldSpec| BINDING_KINDS.contains(&field.kind.as_str()) && field.path == "subjects/namespace";
        for field in
            fields.namespace.iter().filter(|field| !IDENTITY_PATHS.contains(&field.path.as_str()) && !is_subject(field))
        {
            field.edit(&mut resource.object, &mut set);
        }
        if !BINDING_KINDS.contains(&resource.kind()) {
            continue;
        }
        let subjects = resource.object.get_mut("subjects").and_then(Value::as_array_mut).into_iter().flatten();
        for subject in subjects.filter(|subject| subject["kind"] == "ServiceAccount") {
            let moves = match options.subjects {
                RoleBindingSubjects::DefaultOnly => subject["name"] == "default",
                RoleBindingSubjects::AllServiceAccounts => true,
                RoleBindingSubjects::None => false,
            };
            if moves {
                set(&mut subject["namespace"]);
            }
        }
    }
}

/// Adds the prefix and suffix to the object's name and to the other name fields in `fields`.
fn add_affixes(resource: &mut Resource, fields: &[FieldSpec], prefix: &str, suffix: &str) {
    if prefix.is_empty() && suffix.is_empty() {
        return;
    }
    if fields.iter().any(|field| field.path == NAME_PATH && field.applies_to(&resource.object)) {
        resource.rename(format!("{prefix}{}{suffix}", resource.name()));
        for (known, added) in resource.affixes.iter_mut().zip([prefix, suffix]).filter(|(_, added)| !added.is_empty()) {
            known.push(added.to_owned());
        }
    }
    for field in fields.iter().filter(|field| !IDENTITY_PATHS.contains(&field.path.as_str())) {
        field.edit(&mut resource.object, &mut |name| {
            *name = json!(format!("{prefix}{}{suffix}", name.as_str().unwrap_or_default()));
        });
    }
}

fn label(object: &mut Value, labels: &Labels, fields: &FieldSpecs) {
    let metadata_labels = [FieldSpec::new("", "", "metadata/labels", true)];
    let specs: &[FieldSpec] = match (labels.include_selectors, labels.include_templates) {
        (true, _) => &fields.common_labels,
        (false, true) => &fields.template_labels,
        (false, false) => &metadata_labels,
    };
    let mut all = labels.fields.clone();
    extend(&mut all, &fields.labels);
    extend(&mut all, specs);
    put_all(object, &all, &labels.pairs);
}

fn put_all(object: &mut Value, fields: &[FieldSpec], pairs: &BTreeMap<String, String>) {
    if pairs.is_empty() {
        return;
    }
    for field in fields {
        field.edit(object, &mut |value| {
            if value.is_null() && field.create {
                *value = json!({});
            }
            let known = value.as_object_mut().into_iter();
            known.for_each(|known| known.extend(pairs.iter().map(|(key, value)| (key.clone(), json!(value)))));
        });
    }
}

/// Updates the image of every container, at any depth of the object.
fn images(value: &mut Value, wanted: &[ImageRule<'_>]) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| images(item, wanted)),
        Value::Object(fields) => fields.iter_mut().for_each(|(field, value)| match field.as_str() {
            "containers" | "initContainers" => {
                images(value, wanted);
                let containers = value.as_array_mut().into_iter().flatten();
                containers.filter_map(|item| item.get_mut("image")).for_each(|image| set_image(image, wanted));
            }
            _ => images(value, wanted),
        }),
        _ => {}
    }
}

fn set_image(image: &mut Value, wanted: &[ImageRule<'_>]) {
    for change in wanted {
        if let Some(changed) = image.as_str().and_then(|image| replaced(image, change)) {
            *image = json!(changed);
        }
    }
}

/// An entry of `images`, whose name is a regular expression that a tag and a digest may follow.
struct ImageRule<'a> {
    pattern: Regex,
    change: &'a Image,
}

impl ImageRule<'_> {
    fn new(change: &Image) -> Result<ImageRule<'_>, regex::Error> {
        let tag = "[[:word:].{}-]*";
        Ok(ImageRule { pattern: path::regex(&format!("^{}(:{tag})?(@sha256:{tag})?$", change.name))?, change })
    }
}

/// Returns the new image if the rule matches.
fn replaced(image: &str, ImageRule { pattern, change }: &ImageRule<'_>) -> Option<String> {
    let (rest, digest) = image.split_once('@').map_or((image, None), |(rest, digest)| (rest, Some(digest)));
    let colon = rest.rfind(':').filter(|colon| !rest[*colon..].contains('/'));
    let (name, tag) = colon.map_or((rest, None), |colon| (&rest[..colon], Some(&rest[colon + 1..])));
    if !pattern.is_match(image) {
        return None;
    }
    let is_set = |text: &&str| !text.is_empty();
    let name = change.new_name.as_deref().filter(is_set).unwrap_or(name);
    let suffix = change.tag_suffix.as_deref().filter(|suffix| !suffix.is_empty());
    let suffixed_tag = suffix.map(|suffix| format!("{}{suffix}", tag.unwrap_or_default()));
    let (tag, digest) = match (change.new_tag.as_deref().filter(is_set), change.digest.as_deref().filter(is_set)) {
        (None, None) if suffixed_tag.is_some() => (suffixed_tag.as_deref(), None),
        (None, None) => (tag, digest),
        explicit => explicit,
    };
    let tag = tag.map(|tag| format!(":{tag}")).unwrap_or_default();
    let digest = digest.map(|digest| format!("@{digest}")).unwrap_or_default();
    Some(format!("{name}{tag}{digest}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn images_are_matched_by_name() {
        let check = |change: Value, before: &str, after: Option<&str>| {
            let change: Image = serde_json::from_value(change).expect("a valid image entry");
            assert_eq!(replaced(before, &ImageRule::new(&change).unwrap()).as_deref(), after, "{before}");
        };
        let both = || json!({"name": "nginx", "newName": "reg/nginx", "newTag": "2"});
        check(both(), "nginx:1", Some("reg/nginx:2"));
        check(both(), "nginx", Some("reg/nginx:2"));
        check(both(), "other/nginx", None);
        let digest = json!({"name": "r.example:5000/x", "digest": "sha256:bb"});
        check(digest, "r.example:5000/x:1@sha256:aa", Some("r.example:5000/x@sha256:bb"));
        check(json!({"name": "old", "newName": "new"}), "old:1", Some("new:1"));
        check(json!({"name": "a", "tagSuffix": "-arm"}), "a:1@sha256:aa", Some("a:1-arm"));
    }
}
