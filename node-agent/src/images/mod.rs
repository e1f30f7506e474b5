//! Container images: imported from the node's image directory, pulled from registries, or built from the agent's own
//! binary.

mod builtin;
pub(crate) mod import;
pub mod registry;
mod traffic;
pub(crate) mod watch;

pub use builtin::{BuiltinImage, BuiltinImageError};
pub use import::ImportError;
pub use traffic::Traffic;
pub use watch::ImageDirectory;

pub use crate::compat::deprecated_images_aliases::*;
