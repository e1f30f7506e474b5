//! Field specs: the kinds and paths of the fields that a transformer changes.
//!
//! A path descends into every item of the lists along it: `spec/containers/image` is the image of every container.

pub(crate) mod crds;
pub(crate) mod defaults;
mod name_references;

use serde::Deserialize;
use serde_json::{Map, Value};
use xebec_cli_input::yaml::or_default;

use crate::kinds;

/// A field of all objects of a kind. An empty group, version or kind matches any.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct FieldSpec {
    #[serde(deserialize_with = "or_default")]
    pub(crate) group: String,
    #[serde(deserialize_with = "or_default")]
    pub(crate) version: String,
    #[serde(deserialize_with = "or_default")]
    pub(crate) kind: String,
    pub(crate) path: String,
    /// Whether to create the field if it is missing.
    #[serde(deserialize_with = "or_default")]
    pub(crate) create: bool,
}

/// The field specs of each transformer, as in a `configurations` file.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct FieldSpecs {
    #[serde(deserialize_with = "or_default")]
    pub(crate) name_prefix: Vec<FieldSpec>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) name_suffix: Vec<FieldSpec>,
    /// In addition to the object's own namespace, which is handled separately.
    #[serde(deserialize_with = "or_default")]
    pub(crate) namespace: Vec<FieldSpec>,
    /// Label fields, including selectors.
    #[serde(deserialize_with = "or_default")]
    pub(crate) common_labels: Vec<FieldSpec>,
    /// Label fields, including pod templates.
    #[serde(deserialize_with = "or_default")]
    pub(crate) template_labels: Vec<FieldSpec>,
    /// Fields that every `labels` entry applies to, whatever its options; not used for `commonLabels`.
    #[serde(deserialize_with = "or_default")]
    pub(crate) labels: Vec<FieldSpec>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) common_annotations: Vec<FieldSpec>,
    /// Image fields outside containers. Container images are found at any depth.
    #[serde(deserialize_with = "or_default")]
    pub(crate) images: Vec<FieldSpec>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) replicas: Vec<FieldSpec>,
    /// String fields in which `$(NAME)` is expanded.
    #[serde(deserialize_with = "or_default")]
    pub(crate) var_reference: Vec<FieldSpec>,
    /// References to other objects.
    #[serde(deserialize_with = "or_default")]
    pub(crate) name_reference: Vec<NameReference>,
}

/// Fields that refer to objects of one kind by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct NameReference {
    pub(crate) kind: String,
    #[serde(deserialize_with = "or_default")]
    group: String,
    #[serde(deserialize_with = "or_default")]
    version: String,
    #[serde(rename = "fieldSpecs", deserialize_with = "or_default")]
    pub(crate) fields: Vec<FieldSpec>,
}

impl FieldSpecs {
    /// Adds the field specs of `more`, skipping duplicates.
    pub(crate) fn add(&mut self, more: &FieldSpecs) {
        add(&mut self.name_prefix, &more.name_prefix);
        add(&mut self.name_suffix, &more.name_suffix);
        add(&mut self.namespace, &more.namespace);
        add(&mut self.common_labels, &more.common_labels);
        add(&mut self.template_labels, &more.template_labels);
        add(&mut self.labels, &more.labels);
        add(&mut self.common_annotations, &more.common_annotations);
        add(&mut self.images, &more.images);
        add(&mut self.replicas, &more.replicas);
        add(&mut self.var_reference, &more.var_reference);
        for reference in &more.name_reference {
            let is_same = |known: &&mut NameReference| {
                known.kind == reference.kind && known.group == reference.group && known.version == reference.version
            };
            match self.name_reference.iter_mut().find(is_same) {
                Some(known) => extend(&mut known.fields, &reference.fields),
                None => self.name_reference.push(reference.clone()),
            }
        }
    }

    /// Returns the transformer, if any, that would replace the whole `metadata` object with a scalar.
    pub(crate) fn replacing_metadata(&self) -> Option<&'static str> {
        let single = [
            ("namePrefix", &self.name_prefix),
            ("nameSuffix", &self.name_suffix),
            ("namespace", &self.namespace),
            ("replicas", &self.replicas),
        ];
        single.into_iter().find(|(_, fields)| fields.iter().any(FieldSpec::is_metadata)).map(|(change, _)| change)
    }
}

/// Adds field specs and sorts specific ones before general ones, which decides what a later [`extend`] keeps.
fn add(known: &mut Vec<FieldSpec>, more: &[FieldSpec]) {
    if more.is_empty() {
        return;
    }
    extend(known, more);
    known.sort_by_key(|field| {
        (
            field.kind.ends_with("WebhookConfiguration"),
            [&field.group, &field.version, &field.kind].map(String::is_empty),
        )
    });
}

/// As in kustomize, a field spec counts as a duplicate if a known one has its path, even for fewer kinds.
pub(crate) fn extend(known: &mut Vec<FieldSpec>, more: &[FieldSpec]) {
    for item in more {
        let is_duplicate = |known: &FieldSpec| {
            known.path == item.path && item.selects(&format!("{}/{}", known.group, known.version), &known.kind)
        };
        if !known.iter().any(is_duplicate) {
            known.push(item.clone());
        }
    }
}

impl NameReference {
    pub(crate) fn new(kind: &str, field: FieldSpec) -> NameReference {
        NameReference { kind: kind.to_owned(), fields: vec![field], ..NameReference::default() }
    }

    pub(crate) fn referenced_kind(&self) -> FieldSpec {
        FieldSpec { version: self.version.clone(), ..FieldSpec::new(&self.group, &self.kind, "", false) }
    }
}

impl FieldSpec {
    pub(crate) fn new(group: &str, kind: &str, path: &str, create: bool) -> FieldSpec {
        let [group, kind, path] = [group, kind, path].map(str::to_owned);
        FieldSpec { group, version: String::new(), kind, path, create }
    }

    pub(crate) fn applies_to(&self, object: &Value) -> bool {
        let text = |field: &str| object[field].as_str().unwrap_or_default();
        self.selects(text("apiVersion"), text("kind"))
    }

    pub(crate) fn selects(&self, api_version: &str, kind: &str) -> bool {
        let (group, version) = kinds::group_and_version(api_version);
        let pairs = [(&self.group, group), (&self.version, version), (&self.kind, kind)];
        pairs.into_iter().all(|(wanted, actual)| wanted.is_empty() || wanted == actual)
    }

    /// Whether the path is `metadata` itself.
    fn is_metadata(&self) -> bool {
        let parts = parts(&self.path);
        parts.len() == 1 && parts[0].strip_suffix("[]").unwrap_or(&parts[0]) == "metadata"
    }

    /// Calls `change` on each matching field of the object. A newly created field is `null`.
    pub(crate) fn edit(&self, object: &mut Value, change: &mut dyn FnMut(&mut Value)) {
        if self.applies_to(object) {
            walk(object, &parts(&self.path), self.create, change);
        }
    }

    /// Like [`FieldSpec::edit`], for transformers that have no value for a new field and so ignore `create`.
    pub(crate) fn edit_existing(&self, object: &mut Value, change: &mut dyn FnMut(&mut Value)) {
        if self.applies_to(object) {
            walk(object, &parts(&self.path), false, change);
        }
    }
}

/// Splits a path at its slashes; `\/` is a literal slash.
fn parts(path: &str) -> Vec<String> {
    let path = path.strip_prefix('/').unwrap_or(path).replace(r"\/", "\0");
    path.split('/').map(|part| part.replace('\0', "/")).collect()
}

fn walk(value: &mut Value, parts: &[String], creates: bool, change: &mut dyn FnMut(&mut Value)) {
    let Some((part, rest)) = parts.split_first() else { return change(value) };
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| walk(item, parts, creates, change)),
        Value::Object(fields) => {
            // Never create a list, because its length would be unknown.
            let (name, is_list) = part.strip_suffix("[]").map_or((part.as_str(), false), |name| (name, true));
            if creates && !is_list {
                let field = fields.entry(name).or_insert(Value::Null);
                if field.is_null() && !rest.is_empty() {
                    *field = Value::Object(Map::new());
                }
            }
            if let Some(field) = fields.get_mut(name) {
                if is_list && field.is_null() {
                    *field = Value::Array(Vec::new());
                }
                walk(field, rest, creates, change);
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Returns the object with all matching fields set to 7.
    fn set(field: &FieldSpec, mut object: Value) -> Value {
        field.edit(&mut object, &mut |value| *value = json!(7));
        object
    }

    #[test]
    fn field_spec_matches_its_kind_and_descends_into_lists() {
        let thing = |spec: Value| json!({"apiVersion": "shop.example/v1", "kind": "Thing", "spec": spec});
        let lists = || thing(json!([{"l": [{"a": 1}, {"b": 2}]}, {"l": [{"a": 3}]}]));
        let changed = thing(json!([{"l": [{"a": 7}, {"b": 2}]}, {"l": [{"a": 7}]}]));
        for (group, kind, matches) in
            [("", "", true), ("shop.example", "Thing", true), ("", "Pod", false), ("apps", "", false)]
        {
            let expected = if matches { changed.clone() } else { lists() };
            assert_eq!(set(&FieldSpec::new(group, kind, "spec/l/a", false), lists()), expected, "{group} {kind}");
        }
        let other = FieldSpec { version: "v2".to_owned(), ..FieldSpec::new("", "", "spec/l/a", false) };
        assert_eq!(set(&other, lists()), lists());
    }

    #[test]
    fn create_adds_missing_fields_but_not_lists() {
        let after = |path: &str, create: bool| set(&FieldSpec::new("", "", path, create), json!({"a": null}));
        assert_eq!(after("a/b/c", false), json!({"a": null}));
        assert_eq!(after("a/b/c", true), json!({"a": {"b": {"c": 7}}}));
        assert_eq!(after("l[]/b", true), json!({"a": null}));
        assert_eq!(after(r"x.y\/z", true), json!({"a": null, "x.y/z": 7}));
    }
}
