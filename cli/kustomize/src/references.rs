//! Updates name references when the referenced objects are renamed or moved to another namespace.

use serde_json::{Value, json};

use crate::fields::FieldSpecs;
use crate::resource::{QualifiedName, Resource};

/// Known references, as (parent field, name field, referenced kind).
static REFERENCE_FIELDS: [(&str, &str, &str); 19] = [
    ("configMap", "name", "ConfigMap"),
    ("configMapRef", "name", "ConfigMap"),
    ("configMapKeyRef", "name", "ConfigMap"),
    ("secret", "name", "Secret"),
    ("secret", "secretName", "Secret"),
    ("secretRef", "name", "Secret"),
    ("secretKeyRef", "name", "Secret"),
    ("imagePullSecrets", "name", "Secret"),
    ("secrets", "name", "Secret"),
    ("tls", "secretName", "Secret"),
    ("persistentVolumeClaim", "claimName", "PersistentVolumeClaim"),
    ("service", "name", "Service"),
    ("spec", "serviceName", "Service"),
    ("spec", "serviceAccountName", "ServiceAccount"),
    ("spec", "serviceAccount", "ServiceAccount"),
    ("spec", "priorityClassName", "PriorityClass"),
    ("spec", "storageClassName", "StorageClass"),
    ("spec", "ingressClassName", "IngressClass"),
    ("spec", "volumeName", "PersistentVolume"),
];
/// Parent fields whose own `kind` field gives the referenced kind.
const TYPED_REFERENCE_FIELDS: [&str; 3] = ["roleRef", "subjects", "scaleTargetRef"];

/// The current and previous names of an object.
struct ResourceNames {
    kind: String,
    current: QualifiedName,
    previous: Vec<QualifiedName>,
    is_namespaced: bool,
    /// Whether the object sets its namespace; otherwise it is chosen at apply time.
    has_namespace: bool,
}

impl ResourceNames {
    fn new(resource: &Resource) -> ResourceNames {
        ResourceNames {
            kind: resource.kind().to_owned(),
            current: resource.qualified_name(),
            previous: resource.previous_names.clone(),
            is_namespaced: resource.is_namespaced(),
            has_namespace: resource.object["metadata"]["namespace"].is_string(),
        }
    }
}

/// Rewrites references from an object's previous names to its current name.
pub(crate) fn update(fields: &FieldSpecs, resources: &mut [Resource]) {
    let known: Vec<ResourceNames> = resources.iter().map(ResourceNames::new).collect();
    for (resource, from) in resources.iter_mut().zip(&known) {
        let find = |kind: &str, name: &str, namespace: Option<&str>| find(&known, from, kind, name, namespace);
        let object = resource.object.as_object_mut().into_iter().flatten();
        // Nothing in the object's own metadata is treated as a reference here.
        for (field, value) in object.filter(|(field, _)| *field != "metadata") {
            walk(field, value, &find);
        }
        for reference in &fields.name_reference {
            for field in &reference.fields {
                field.edit(&mut resource.object, &mut |value| rewrite(&reference.kind, value, &find));
            }
        }
    }
}

/// Finds the renamed object that a reference in `from` points to. A reference without a namespace is to the namespace
/// of `from`.
fn find<'a>(
    known: &'a [ResourceNames],
    from: &ResourceNames,
    kind: &str,
    name: &str,
    namespace: Option<&str>,
) -> Option<&'a ResourceNames> {
    let is_in_scope = |candidate: &ResourceNames| match namespace {
        Some(_) => true,
        None => {
            !candidate.is_namespaced || !from.is_namespaced || candidate.current.namespace == from.current.namespace
        }
    };
    let matches = |candidate: &ResourceNames, qualified: &QualifiedName| {
        qualified.name == name
            && (!candidate.has_namespace || namespace.is_none_or(|namespace| qualified.namespace == namespace))
    };
    let candidates: Vec<&ResourceNames> =
        known.iter().filter(|candidate| candidate.kind == kind && is_in_scope(candidate)).collect();
    if candidates.iter().any(|candidate| matches(candidate, &candidate.current)) {
        return None;
    }
    let mut renamed = candidates
        .into_iter()
        .filter(|candidate| candidate.previous.iter().any(|qualified| matches(candidate, qualified)));
    let first = renamed.next()?;
    renamed.all(|other| other.current.name == first.current.name).then_some(first)
}

type Find<'a> = dyn Fn(&str, &str, Option<&str>) -> Option<&'a ResourceNames> + 'a;

fn walk(parent: &str, value: &mut Value, find: &Find<'_>) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| walk(parent, item, find)),
        Value::Object(fields) => {
            let own_kind =
                fields.get("kind").and_then(Value::as_str).filter(|_| TYPED_REFERENCE_FIELDS.contains(&parent));
            let fixed =
                |name: &str| REFERENCE_FIELDS.iter().find(|(outer, inner, _)| *outer == parent && *inner == name);
            let kind = own_kind.or_else(|| fixed("name").map(|(_, _, kind)| *kind)).map(str::to_owned);
            for (field, value) in fields.iter_mut().filter(|(field, _)| kind.is_none() || *field != "name") {
                match fixed(field) {
                    Some((_, _, kind)) if value.is_string() => rewrite(kind, value, find),
                    _ => walk(field, value, find),
                }
            }
            if let Some(kind) = kind {
                rewrite(&kind, value, find);
            }
        }
        _ => {}
    }
}

/// Rewrites a reference to an object of this kind: a name, a list of references, or an object with name and namespace.
fn rewrite(kind: &str, value: &mut Value, find: &Find<'_>) {
    match value {
        Value::String(name) => {
            if let Some(found) = find(kind, name, None) {
                name.clone_from(&found.current.name);
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|item| rewrite(kind, item, find)),
        Value::Object(fields) => {
            let text = |field: &str| fields.get(field).and_then(Value::as_str);
            let Some(found) = text("name").and_then(|name| find(kind, name, text("namespace"))) else { return };
            if found.has_namespace && (kind == "ServiceAccount" || fields.contains_key("namespace")) {
                fields.insert("namespace".to_owned(), json!(found.current.namespace));
            }
            fields.insert("name".to_owned(), json!(found.current.name));
        }
        _ => {}
    }
}
