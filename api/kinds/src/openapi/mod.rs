//! Generates OpenAPI v3 documents from the schema, and v2 documents from those.
//!
//! There is one document per group version, with the types of its kinds and their operations. `kubectl explain` shows
//! the descriptions; `kubectl apply` computes patches from the merge keys. Documents are generated on request.

pub mod gnostic;
mod paths;
mod schemas;
pub mod v2;

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use crate::kind::Kind;
use crate::kinds;

/// Returns all built-in group versions, sorted.
pub fn versions() -> BTreeSet<(&'static str, &'static str)> {
    kinds::kinds().iter().map(|kind| (kind.group, kind.version)).collect()
}

/// Returns the URL path of a group version: `api/v1` or `apis/GROUP/VERSION`.
pub fn group_version_path(group: &str, version: &str) -> String {
    if group.is_empty() { format!("api/{version}") } else { format!("apis/{group}/{version}") }
}

/// Returns the document of a built-in group version, if it exists.
pub fn document(group: &str, version: &str) -> Option<Value> {
    document_of(kinds::kinds().iter().copied().filter(|kind| kind.group == group && kind.version == version))
}

/// Returns the document for these kinds, or `None` if there are none.
pub fn document_of<'a>(kinds: impl Iterator<Item = &'a Kind>) -> Option<Value> {
    let mut kinds = kinds.peekable();
    kinds.peek()?;
    let mut schemas = schemas::Schemas::new();
    let mut paths = Map::new();
    for kind in kinds {
        paths::add(&mut paths, kind, &mut schemas);
    }
    Some(json!({
        "openapi": "3.0.0",
        "info": {"title": "Kubernetes", "version": "v1.35.0"},
        "paths": paths,
        "components": {"schemas": schemas.finish()},
    }))
}

fn group_version_kind(kind: &Kind) -> Value {
    json!({"group": kind.group, "version": kind.version, "kind": kind.kind})
}
