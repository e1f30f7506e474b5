//! Implements `vars`: in certain fields, `$(NAME)` expands to a field of another object. Replacements do the same for
//! any field.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::error::KustomizeError;
use crate::fields::{FieldSpec, FieldSpecs};
use crate::model::{Kustomization, ObjectReference};
use crate::path::{self, FieldPath};
use crate::resource::Resource;
use crate::root::KustomizationRoot;

/// Records each var on the object that it refers to, because the object may be renamed later.
pub(crate) fn register(
    root: &KustomizationRoot<'_>,
    kustomization: &Kustomization,
    resources: &mut [Resource],
) -> Result<(), KustomizeError> {
    for var in &kustomization.vars {
        let mut matching = resources.iter_mut().filter(|resource| matches_reference(resource, &var.object));
        let (Some(resource), None) = (matching.next(), matching.next()) else {
            return Err(root.error(format!("vars: {} must refer to exactly one object", var.name)));
        };
        let path = var.field.field_path.as_deref().unwrap_or("metadata.name");
        resource.vars.push((var.name.clone(), path.to_owned()));
    }
    Ok(())
}

fn matches_reference(resource: &Resource, object: &ObjectReference) -> bool {
    let text = |text: &Option<String>| text.clone().unwrap_or_default();
    let (group, version) = match &object.api_version {
        Some(both) => both.split_once('/').map_or_else(|| (String::new(), both.clone()), |(a, b)| (a.into(), b.into())),
        None => (text(&object.group), text(&object.version)),
    };
    let kind = FieldSpec { group, version, kind: text(&object.kind), ..FieldSpec::default() };
    let in_namespace = |object_namespace: &str| {
        object.namespace.as_ref().is_none_or(|namespace| namespace.is_empty() || namespace == object_namespace)
    };
    kind.applies_to(&resource.object)
        && resource.has_or_had(|known_name| known_name.name == object.name && in_namespace(&known_name.namespace))
}

/// Expands the vars. Runs once all names are final.
pub(crate) fn resolve(
    root: &KustomizationRoot<'_>,
    fields: &FieldSpecs,
    resources: &mut [Resource],
) -> Result<(), KustomizeError> {
    let mut values = BTreeMap::new();
    for resource in resources.iter() {
        for (name, path) in &resource.vars {
            let value = FieldPath::parse(path).get(&resource.object).filter(|value| !value.is_null());
            let value = value.filter(|value| path::text(value).is_some()).cloned();
            let missing = || {
                root.error(format!("vars: {name}: {} {} has no scalar field {path}", resource.kind(), resource.name()))
            };
            if values.insert(name.clone(), value.ok_or_else(missing)?).is_some() {
                return Err(root.error(format!("vars: {name} is defined twice")));
            }
        }
    }
    if values.is_empty() {
        return Ok(());
    }
    for resource in resources {
        for field in &fields.var_reference {
            field.edit_existing(&mut resource.object, &mut |value| expand(value, &values));
        }
    }
    Ok(())
}

/// Expands a string, or the strings in a list or object.
fn expand(value: &mut Value, values: &BTreeMap<String, Value>) {
    let expand_one = |value: &mut Value| {
        if let Some(expanded) = value.as_str().map(|text| expand_string(text, values)) {
            *value = expanded;
        }
    };
    match value {
        Value::Array(items) => items.iter_mut().for_each(expand_one),
        Value::Object(fields) => fields.values_mut().for_each(expand_one),
        value => expand_one(value),
    }
}

/// Expands one string. A string that is only a var takes the var's type, which may be a number. `$$` is a literal
/// dollar sign, and an unknown `$(OTHER)` is preserved because containers use the same syntax.
fn expand_string(text: &str, values: &BTreeMap<String, Value>) -> Value {
    let name = text.strip_prefix("$(").and_then(|text| text.strip_suffix(')'));
    if let Some(value) = name.and_then(|name| values.get(name)) {
        return value.clone();
    }
    let (mut done, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once('$') {
        done.push_str(before);
        let (part, next) = match after.strip_prefix('(').and_then(|after| after.split_once(')')) {
            Some((name, next)) => (values.get(name).and_then(path::text).unwrap_or_else(|| format!("$({name})")), next),
            None => ("$".to_owned(), after.strip_prefix('$').unwrap_or(after)),
        };
        done.push_str(&part);
        rest = next;
    }
    json!(done + rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expands_known_vars_and_dollar_escapes() {
        let values = BTreeMap::from([("A".to_owned(), json!("a")), ("N".to_owned(), json!(8))]);
        for (text, expected) in [
            ("$(N)", json!(8)),
            ("$(A)-$(N)", json!("a-8")),
            ("x$(A)$(B)", json!("xa$(B)")),
            ("$$(A) $$$(A) $$", json!("$(A) $a $")),
            ("$A $(A ${A} $", json!("$A $(A ${A} $")),
            ("$(A$(A))", json!("$(A$(A))")),
        ] {
            assert_eq!(expand_string(text, &values), expected, "{text}");
        }
    }
}
