//! Updates name references when the referenced objects are renamed or moved to another namespace.
//!
//! This runs once, after all layers, so patches and replacements see references as they were written.

use anyhow::ensure;
use serde_json::{Value, json};

use crate::fields::{FieldSpec, FieldSpecs};
use crate::resource::{QualifiedName, Resource};

/// The current and previous names of an object.
struct ResourceNames {
    api_version: String,
    /// The previous kinds, then the current one.
    kinds: Vec<String>,
    current: QualifiedName,
    original: QualifiedName,
    previous: Vec<QualifiedName>,
    affixes: [Vec<String>; 2],
    is_namespaced: bool,
    /// Whether the object sets its namespace; otherwise it is chosen at apply time.
    has_namespace: bool,
}

impl ResourceNames {
    fn new(resource: &Resource) -> ResourceNames {
        let [api_version, kind, namespace, _] = resource.id();
        ResourceNames {
            api_version: api_version.to_owned(),
            kinds: resource.previous_kinds.iter().cloned().chain([kind.to_owned()]).collect(),
            current: resource.qualified_name(),
            original: resource.original_name(),
            previous: resource.previous_names.clone(),
            affixes: resource.affixes.clone(),
            is_namespaced: resource.is_namespaced(),
            has_namespace: !namespace.is_empty(),
        }
    }

    fn had_kind(&self, wanted: &FieldSpec) -> bool {
        self.kinds.iter().rev().skip(1).any(|kind| wanted.selects(&self.api_version, kind))
    }

    fn shares_scope_with(&self, other: &ResourceNames) -> bool {
        !self.is_namespaced || !other.is_namespaced || self.current.namespace == other.current.namespace
    }

    /// Whether both have the same outer prefixes and suffixes. With `allows_none`, having none matches any.
    fn shares_affixes_with(&self, other: &ResourceNames, allows_none: bool) -> bool {
        self.affixes.iter().zip(&other.affixes).all(|(own, other)| {
            (allows_none || own.is_empty() == other.is_empty()) && (own.ends_with(other) || other.ends_with(own))
        })
    }
}

/// Rewrites references from an object's previous names to its current name.
pub(crate) fn update(fields: &FieldSpecs, resources: &mut [Resource]) -> anyhow::Result<()> {
    let known: Vec<ResourceNames> = resources.iter().map(ResourceNames::new).collect();
    for (resource, from) in resources.iter_mut().zip(&known) {
        let visible = visible(&known, from, &resource.object);
        let role = role_kind(&resource.object);
        let original_kind = from.kinds.first().map_or("", String::as_str);
        for reference in &fields.name_reference {
            for field in reference.fields.iter().filter(|field| field.selects(&from.api_version, original_kind)) {
                let role = role.as_ref().filter(|_| field.path.ends_with("roleRef/name"));
                let mut lookup =
                    Lookup { from, visible: &visible, kind: reference.referenced_kind(), role, is_ambiguous: false };
                let field = FieldSpec::new("", "", &field.path, false);
                field.edit(&mut resource.object, &mut |value| rewrite(value, &mut lookup));
                ensure!(
                    !lookup.is_ambiguous,
                    "{} {}: {} matches a {} in several namespaces; add the namespace to the reference",
                    resource.kind(),
                    resource.name(),
                    field.path,
                    reference.kind
                );
            }
        }
    }
    Ok(())
}

/// Returns the objects that `from` may refer to. A RoleBinding also sees the namespaces of its subjects.
fn visible<'a>(known: &'a [ResourceNames], from: &ResourceNames, object: &Value) -> Vec<&'a ResourceNames> {
    let subjects = object["subjects"].as_array().filter(|_| object["kind"] == "RoleBinding").into_iter().flatten();
    let accounts = subjects.filter(|subject| subject["kind"] == "ServiceAccount");
    let namespaces: Vec<&str> = accounts.filter_map(|subject| subject["namespace"].as_str()).collect();
    let is_visible = |other: &&ResourceNames| {
        other.shares_scope_with(from) || (other.has_namespace && namespaces.contains(&other.current.namespace.as_str()))
    };
    known.iter().filter(is_visible).collect()
}

fn role_kind(binding: &Value) -> Option<FieldSpec> {
    let role = &binding["roleRef"];
    Some(FieldSpec::new(role["apiGroup"].as_str()?, role["kind"].as_str()?, "", false))
}

/// What one field of the object `from` may refer to.
struct Lookup<'a> {
    from: &'a ResourceNames,
    visible: &'a [&'a ResourceNames],
    kind: FieldSpec,
    /// The kind that a `roleRef` states itself.
    role: Option<&'a FieldSpec>,
    /// Set if a reference needs a namespace and several fit. Guessing could grant a role to the wrong account.
    is_ambiguous: bool,
}

impl<'a> Lookup<'a> {
    /// Finds the renamed or moved objects that a reference points to. All have the same name.
    fn find(&self, name: &str, namespace: Option<&str>) -> Vec<&'a ResourceNames> {
        let mut candidates = namespace.map_or_else(|| self.visible.to_vec(), |namespace| self.in_namespace(namespace));
        candidates.retain(|candidate| {
            candidate.previous.iter().any(|previous| previous.name == name)
                && candidate.had_kind(&self.kind)
                && self.role.is_none_or(|role| candidate.had_kind(role))
                && (self.kind.kind == "ServiceAccount" || candidate.shares_scope_with(self.from))
        });
        for allows_none in [true, false] {
            if candidates.len() > 1 {
                candidates.retain(|candidate| candidate.shares_affixes_with(self.from, allows_none));
            }
        }
        let has_one_name = candidates.windows(2).all(|pair| pair[0].current.name == pair[1].current.name);
        if has_one_name { candidates } else { Vec::new() }
    }

    /// Returns the objects that were written with this namespace or, if there are none, those that are in it now.
    fn in_namespace(&self, namespace: &str) -> Vec<&'a ResourceNames> {
        let namespaced = self.visible.iter().copied().filter(|other| other.is_namespaced);
        let original: Vec<_> = namespaced.clone().filter(|other| other.original.namespace == namespace).collect();
        if original.is_empty() {
            namespaced.filter(|other| other.current.namespace == namespace).collect()
        } else {
            original
        }
    }
}

/// Rewrites a reference: a name, a list of references, or an object with name and namespace.
fn rewrite(value: &mut Value, lookup: &mut Lookup<'_>) {
    match value {
        Value::String(name) => {
            if let Some(found) = lookup.find(name, None).first() {
                name.clone_from(&found.current.name);
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|item| rewrite(item, lookup)),
        Value::Object(fields) => {
            let text = |field: &str| fields.get(field).map(|value| value.as_str().unwrap_or_default());
            let candidates = lookup.find(text("name").unwrap_or_default(), text("namespace"));
            let Some(found) = candidates.first() else { return };
            lookup.is_ambiguous |= candidates.iter().any(|other| other.current != found.current);
            if found.has_namespace {
                fields.insert("namespace".to_owned(), json!(found.current.namespace));
            }
            fields.insert("name".to_owned(), json!(found.current.name));
        }
        _ => {}
    }
}
