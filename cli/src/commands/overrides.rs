//! Implements `--overrides`, which patches an object locally before it is created.

use anyhow::{Context, Result};
use serde_json::Value;
use xebec_kinds::patch::PatchKind;
use xebec_kustomize::local_patch::patched;

use crate::args::{Overrides, PatchType};
use crate::manifest::parse_fragment;

/// Applies `--overrides` to an object that is about to be created.
pub(super) fn overridden(object: Value, overrides: &Overrides) -> Result<Value> {
    let Some(text) = &overrides.overrides else { return Ok(object) };
    let patch: Value = parse_fragment(text).context("--overrides is neither JSON nor YAML")?;
    patched(&object, format(overrides.override_type), &patch).context("--overrides")
}

/// Converts the flag's patch type to the API's.
pub(super) fn format(kind: PatchType) -> PatchKind {
    match kind {
        PatchType::Json => PatchKind::Json,
        PatchType::Merge => PatchKind::Merge,
        PatchType::Strategic => PatchKind::Strategic,
    }
}
