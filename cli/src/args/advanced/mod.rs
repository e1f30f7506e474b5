//! Arguments of `apply`, `diff` and `kustomize`.

pub(super) mod apply;
pub(super) mod kustomize;
