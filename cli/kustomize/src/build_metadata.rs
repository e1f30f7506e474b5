//! Implements `buildMetadata`: the managed-by label and origin annotations.

use std::path::{Component, Path, PathBuf};

use serde_json::{Map, Value, json};

use crate::error::KustomizeError;
use crate::resource::{Origin, PLUGIN_GENERATOR, Resource};
use crate::root::KustomizationRoot;

/// The kustomize version in kubectl 1.35, whose output this implementation matches.
const MANAGED_BY: &str = "kustomize-v5.7.1";

/// Adds the `wanted` metadata. Unknown options are ignored, as in kustomize.
pub(crate) fn annotate(
    root: &KustomizationRoot<'_>,
    wanted: &[String],
    resources: &mut [Resource],
) -> Result<(), KustomizeError> {
    let is_wanted = |word: &str| wanted.iter().any(|wanted| wanted == word);
    if is_wanted("transformerAnnotations") {
        return Err(root.error("buildMetadata: transformerAnnotations are not supported"));
    }
    for resource in resources {
        if is_wanted("managedByLabel") {
            put(&mut resource.object, "labels", "app.kubernetes.io/managed-by", MANAGED_BY);
        }
        if let Some(origin) = resource.origin.as_ref().filter(|_| is_wanted("originAnnotations")) {
            if origin.generator == Some(PLUGIN_GENERATOR) {
                let fix = "use configMapGenerator or secretGenerator";
                return Err(
                    root.error(format!("buildMetadata: originAnnotations are not supported with generators; {fix}"))
                );
            }
            put(&mut resource.object, "annotations", "config.kubernetes.io/origin", &origin.text(root.dir));
        }
    }
    Ok(())
}

fn put(object: &mut Value, field: &str, name: &str, text: &str) {
    let pairs = &mut object["metadata"][field];
    if !pairs.is_object() {
        *pairs = Value::Object(Map::new());
    }
    pairs[name] = json!(text);
}

impl Origin {
    /// Formats the annotation, with the path relative to the top-level kustomization.
    fn text(&self, dir: &Path) -> String {
        let path = clean(self.path.strip_prefix(dir).unwrap_or(&self.path));
        let path = path.display();
        match self.generator {
            None => format!("path: {path}\n"),
            Some(kind) => format!("configuredIn: {path}\nconfiguredBy:\n  apiVersion: builtin\n  kind: {kind}\n"),
        }
    }
}

/// Removes `.` and resolves `..` lexically.
fn clean(path: &Path) -> PathBuf {
    let mut clean = PathBuf::new();
    for part in path.components() {
        let is_inside = matches!(clean.components().next_back(), Some(Component::Normal(_)));
        match part {
            Component::CurDir => {}
            Component::ParentDir if is_inside => {
                clean.pop();
            }
            _ => clean.push(part),
        }
    }
    clean
}
