//! A kustomize implementation: builds objects from files and transforms them as each layer's `kustomization.yaml`
//! specifies.
//!
//! ```text
//! build           loads the layers and runs the steps below in order
//! root            a kustomization's directory and its load restriction
//! manifest        parses the objects in a file
//! notation        where kustomize reads YAML differently from kubectl
//! resource        an object while it is being built
//! error           the error type
//! model           the kustomization schema
//! lenient         reads that schema as Go does, ignoring case and nulls
//! kinds           the built-in kinds that kustomize knows
//! generate        ConfigMap and Secret generators
//! helm            Helm chart inflation
//! patches         patches and their targets
//! local_patch     applies a patch as the API server would
//! json_patch      JSON patches
//! merge           strategic merge patches
//! transform       namespaces, names, labels, replicas, images
//! replacements    copies values between objects
//! vars            the older form of replacements
//! path            field paths in replacements and vars
//! fields          field specs that transformers apply to, for built-in kinds and from CRDs
//! references      updates references to renamed objects
//! plugins         external plugins and functions
//! builtin         kustomize's built-in plugins
//! order           sorts objects for creation
//! build_metadata  managed-by labels and origin annotations
//! ```
//!
//! A layer loads its resources and bases, applies its components, then its own patches and transformers. References
//! follow after the last layer. Generated objects get a content hash in their name at the very end, so that pods are
//! replaced when the content changes. An unsupported feature is an error that names it. By default, files are read only
//! from below the kustomization's directory, because the kustomization may be untrusted.

// Modules in layers, lowest first: each uses only earlier groups.

mod kinds;
mod notation;

mod error;
mod fields;
mod lenient;
pub mod local_patch;
mod merge;
mod path;
mod resource;

mod json_patch;
mod model;
mod references;
mod root;

mod build_metadata;
pub mod generate;
mod manifest;
mod order;
mod transform;
mod vars;

mod patches;

mod helm;
mod replacements;

mod builtin;

mod plugins;

mod build;

#[cfg(test)]
mod tests;

pub use build::{BuildOptions, build};
pub use error::KustomizeError;
pub use helm::Helm;
pub use plugins::PluginOptions;
pub use root::LoadRestriction;
