//! Decides which manifest file owns an object that several files declare.
//!
//! An annotation on the object names the owning file. Ownership lasts as long as that file declares the object; then
//! another file may take it over.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use xebec_apiserver::cache::Stored;
use xebec_model::encoding::manifest::secret;
use xebec_model::{Meta, value};

use super::name::ObjectName;

/// Annotation that names the file that owns an object, such as `m1/shop/web.yaml`.
pub(super) const SOURCE_ANNOTATION: &str = "xebec.dev/manifest";
/// Label on objects that a manifest created. Only those are deleted with their manifest.
const CREATED_LABEL: &str = "xebec.dev/made-by-manifest";
/// With the value `true`, this annotation lets an object that holds data be deleted with its manifest.
pub(super) const PRUNE_ANNOTATION: &str = "xebec.dev/prune";

/// The objects that each manifest file of each master declares.
#[derive(Debug, Default)]
pub(super) struct Claims(BTreeMap<String, BTreeSet<ObjectName>>);

impl FromIterator<(String, BTreeSet<ObjectName>)> for Claims {
    fn from_iter<I: IntoIterator<Item = (String, BTreeSet<ObjectName>)>>(files: I) -> Claims {
        Claims(files.into_iter().collect())
    }
}

impl Claims {
    fn declares(&self, source: &str, name: &ObjectName) -> bool {
        self.0.get(source).is_some_and(|names| names.contains(name))
    }

    /// Returns the owner of the object, if that is a file other than `source` and still declares it.
    pub(super) fn other_owner<'a>(&self, live: &'a Meta, name: &ObjectName, source: &str) -> Option<&'a str> {
        let owner = live.annotations.get(SOURCE_ANNOTATION)?.as_str();
        (owner != source && self.declares(owner, name)).then_some(owner)
    }

    /// Whether a file other than `source` also declares the object.
    pub(super) fn is_declared_elsewhere(&self, name: &ObjectName, source: &str) -> bool {
        self.0.iter().any(|(other, names)| other != source && names.contains(name))
    }
}

/// Whether the file `source` owns the object.
pub(super) fn is_owned_by(source: &str, live: &Meta) -> bool {
    live.annotations.get(SOURCE_ANNOTATION).is_some_and(|owner| owner == source)
}

/// Whether a manifest created the object.
pub(super) fn is_created_by_manifest(live: &Meta) -> bool {
    live.labels.contains_key(CREATED_LABEL)
}

/// Whether the object holds data and has not opted in to being deleted with its manifest.
pub(super) fn is_protected(name: &ObjectName, live: &Meta) -> bool {
    name.holds_data() && live.annotations.get(PRUNE_ANNOTATION).is_none_or(|value| value != "true")
}

/// Returns the object to apply: the manifest with its ownership annotation and label, conditional on the live object's
/// `resourceVersion`.
pub(super) fn with_ownership(manifest: &Value, source: &str, live: Option<&Stored>) -> Value {
    let mut object = secret::encode(manifest);
    let Some(metadata) = value::child(&mut object, "metadata") else { return object };
    match live {
        Some(live) => metadata["resourceVersion"] = json!(live.revision.to_string()),
        None => drop(metadata.as_object_mut().and_then(|metadata| metadata.remove("resourceVersion"))),
    }
    // If the field is not a map, leave it for validation to reject by name.
    if let Some(annotations) = value::child(metadata, "annotations") {
        annotations[SOURCE_ANNOTATION] = json!(source);
    }
    if live.is_none_or(|live| is_created_by_manifest(live.object.meta()))
        && let Some(labels) = value::child(metadata, "labels")
    {
        labels[CREATED_LABEL] = json!("true");
    }
    object
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_owns_an_object_only_while_it_declares_it() {
        let name: ObjectName = "configmaps/default/a".parse().unwrap();
        let claims: Claims =
            [("m1/a.yaml".to_owned(), [name.clone()].into()), ("m1/b.yaml".to_owned(), BTreeSet::new())]
                .into_iter()
                .collect();
        let live = |source: &str| Meta {
            annotations: [(SOURCE_ANNOTATION.to_owned(), source.to_owned())].into(),
            ..Meta::default()
        };
        let other_owner = |source: &str| claims.other_owner(&live(source), &name, "m2/a.yaml").map(str::to_owned);
        assert_eq!(other_owner("m1/a.yaml").as_deref(), Some("m1/a.yaml"));
        assert_eq!([other_owner("m1/b.yaml"), other_owner("m3/a.yaml"), other_owner("m2/a.yaml")], [None, None, None]);
        assert!(claims.is_declared_elsewhere(&name, "m2/a.yaml") && !claims.is_declared_elsewhere(&name, "m1/a.yaml"));
    }
}
