//! An object while it is being built: its content, its previous names and its origin.

use std::path::PathBuf;
use std::rc::Rc;

use serde_json::Value;

use crate::kinds;
use crate::notation::Notation;

/// An object being built, with its build state.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Resource {
    pub(crate) object: Value,
    /// Previous names, which references may still use.
    pub(crate) previous_names: Vec<QualifiedName>,
    /// The kinds that it had under those names; a patch may change the kind.
    pub(crate) previous_kinds: Vec<String>,
    /// The prefixes and suffixes added to its name, innermost first. They tell the copies of a base apart.
    pub(crate) affixes: [Vec<String>; 2],
    /// Whether the name gets a content hash suffix.
    pub(crate) is_hashed: bool,
    /// The vars that this object defines, as (name, field path).
    pub(crate) vars: Vec<(String, String)>,
    pub(crate) origin: Option<Origin>,
    pub(crate) notation: Rc<Notation>,
}

/// The generator of an object from `generators`, whose configuration file is not tracked.
pub(crate) const PLUGIN_GENERATOR: &str = "plugin";

/// The origin of an object.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Origin {
    /// Its file, or the kustomization that generated it.
    pub(crate) path: PathBuf,
    /// The generator's kind, as kustomize names it.
    pub(crate) generator: Option<&'static str>,
}

/// A name with its namespace, which is `default` if unset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct QualifiedName {
    pub(crate) namespace: String,
    pub(crate) name: String,
}

impl Resource {
    pub(crate) fn new(object: Value) -> Resource {
        Resource {
            object,
            previous_names: Vec::new(),
            previous_kinds: Vec::new(),
            affixes: Default::default(),
            is_hashed: false,
            vars: Vec::new(),
            origin: None,
            notation: Rc::default(),
        }
    }

    pub(crate) fn kind(&self) -> &str {
        self.object["kind"].as_str().unwrap_or_default()
    }

    pub(crate) fn name(&self) -> &str {
        self.object["metadata"]["name"].as_str().unwrap_or_default()
    }

    pub(crate) fn qualified_name(&self) -> QualifiedName {
        let namespace = self.object["metadata"]["namespace"].as_str().filter(|namespace| !namespace.is_empty());
        QualifiedName { namespace: namespace.unwrap_or("default").to_owned(), name: self.name().to_owned() }
    }

    /// Returns the unique identity: API version, kind, namespace and name.
    pub(crate) fn id(&self) -> [&str; 4] {
        let text = |pointer: &str| self.object.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
        [text("/apiVersion"), self.kind(), text("/metadata/namespace"), self.name()]
    }

    /// Custom resources are assumed to be namespaced, as most are.
    pub(crate) fn is_namespaced(&self) -> bool {
        let [api_version, kind, ..] = self.id();
        !kinds::is_cluster_scoped(api_version, kind)
    }

    /// Whether the current or a previous name satisfies the predicate.
    pub(crate) fn has_or_had(&self, predicate: impl Fn(&QualifiedName) -> bool) -> bool {
        predicate(&self.qualified_name()) || self.previous_names.iter().any(predicate)
    }

    pub(crate) fn has_or_had_name(&self, name: &str) -> bool {
        self.has_or_had(|qualified_name| qualified_name.name == name)
    }

    pub(crate) fn original_name(&self) -> QualifiedName {
        self.previous_names.first().cloned().unwrap_or_else(|| self.qualified_name())
    }

    pub(crate) fn has_or_had_kind(&self, kind: &str) -> bool {
        self.kind() == kind || self.previous_kinds.iter().any(|previous| previous == kind)
    }

    /// Turns all annotations into strings, and removes the field if there are none.
    pub(crate) fn normalize_annotations(&mut self) {
        let Some(metadata) = self.object.get_mut("metadata").and_then(Value::as_object_mut) else { return };
        let Some(Value::Object(mut annotations)) = metadata.remove("annotations") else { return };
        self.notation.stringify(&mut annotations);
        if !annotations.is_empty() {
            metadata.insert("annotations".to_owned(), Value::Object(annotations));
        }
    }

    pub(crate) fn rename(&mut self, name: String) {
        self.record_name();
        self.object["metadata"]["name"] = Value::from(name);
    }

    /// Records the current name before a change, so that references to it still resolve.
    pub(crate) fn record_name(&mut self) {
        let qualified_name = self.qualified_name();
        if !self.previous_names.contains(&qualified_name) {
            self.previous_names.push(qualified_name);
        }
        self.previous_kinds.push(self.kind().to_owned());
    }
}

/// Whether a name and labels can still be set on the object after patches.
pub(crate) fn has_valid_metadata(object: &Value) -> bool {
    object.is_object() && matches!(object["metadata"], Value::Object(_) | Value::Null)
}
