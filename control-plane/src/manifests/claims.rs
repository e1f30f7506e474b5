//! Whose an object is that several files want.
//!
//! An annotation on the object names the file that has it. That holds for as long as this file wants it; then the next one may take it.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use xebec_api::manifest::secret;
use xebec_api::{Meta, value};

use super::name::Name;
use crate::cache::Stored;

/// Names the file that has an object, as `m1/shop/web.yaml`.
pub(super) const SOURCE: &str = "xebec.dev/manifest";
/// A label of objects that were not there before a file wanted them. No others are deleted with it.
const MADE: &str = "xebec.dev/made-by-manifest";
/// With the value `true`, this annotation lets an object that holds data be deleted with its manifest.
pub(super) const PRUNE: &str = "xebec.dev/prune";

/// What the files of all masters want.
#[derive(Debug, Default)]
pub(super) struct Claims(BTreeMap<String, BTreeSet<Name>>);

impl FromIterator<(String, BTreeSet<Name>)> for Claims {
    fn from_iter<I: IntoIterator<Item = (String, BTreeSet<Name>)>>(all: I) -> Claims {
        Claims(all.into_iter().collect())
    }
}

impl Claims {
    fn wants(&self, source: &str, name: &Name) -> bool {
        self.0.get(source).is_some_and(|names| names.contains(name))
    }

    /// The other file that has this object.
    pub(super) fn holder<'a>(&self, live: &'a Meta, name: &Name, source: &str) -> Option<&'a str> {
        let holder = live.annotations.get(SOURCE)?.as_str();
        (holder != source && self.wants(holder, name)).then_some(holder)
    }

    /// Whether another file wants this object too.
    pub(super) fn is_wanted_besides(&self, name: &Name, source: &str) -> bool {
        self.0.iter().any(|(other, names)| other != source && names.contains(name))
    }
}

/// Whether this file has the object.
pub(super) fn has(source: &str, live: &Meta) -> bool {
    live.annotations.get(SOURCE).is_some_and(|holder| holder == source)
}

/// Whether the object is there because of a file.
pub(super) fn is_made(live: &Meta) -> bool {
    live.labels.contains_key(MADE)
}

/// Whether the object holds data and has not opted in to being deleted with its manifest.
pub(super) fn is_protected(name: &Name, live: &Meta) -> bool {
    name.holds_data() && live.annotations.get(PRUNE).is_none_or(|value| value != "true")
}

/// What is applied: the manifest with the marks of its file, for the object as it is now and no other.
pub(super) fn marked(manifest: &Value, source: &str, live: Option<&Stored>) -> Value {
    let mut object = secret::encode(manifest);
    let Some(metadata) = value::child(&mut object, "metadata") else { return object };
    match live {
        Some(live) => metadata["resourceVersion"] = json!(live.revision.to_string()),
        None => drop(metadata.as_object_mut().and_then(|metadata| metadata.remove("resourceVersion"))),
    }
    // What is no map is for the cluster to refuse, by its name.
    if let Some(annotations) = value::child(metadata, "annotations") {
        annotations[SOURCE] = json!(source);
    }
    if live.is_none_or(|live| is_made(live.object.meta()))
        && let Some(labels) = value::child(metadata, "labels")
    {
        labels[MADE] = json!("true");
    }
    object
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_has_an_object_for_as_long_as_it_wants_it() {
        let name: Name = "configmaps/default/a".parse().unwrap();
        let claims: Claims =
            [("m1/a.yaml".to_owned(), [name.clone()].into()), ("m1/b.yaml".to_owned(), BTreeSet::new())]
                .into_iter()
                .collect();
        let live =
            |source: &str| Meta { annotations: [(SOURCE.to_owned(), source.to_owned())].into(), ..Meta::default() };
        let holder = |of: &str| claims.holder(&live(of), &name, "m2/a.yaml").map(str::to_owned);
        assert_eq!(holder("m1/a.yaml").as_deref(), Some("m1/a.yaml"));
        assert_eq!([holder("m1/b.yaml"), holder("m3/a.yaml"), holder("m2/a.yaml")], [None, None, None]);
        assert!(claims.is_wanted_besides(&name, "m2/a.yaml") && !claims.is_wanted_besides(&name, "m1/a.yaml"));
    }
}
