//! The built-in image `xebec.local/xebec`: the agent's own binary and its runtime dependencies, so that Xebec
//! components can run in pods without a registry.
//!
//! ```text
//! first pod that needs it ─▶ contents.rs: binary, loader, libraries, … ─▶ layer.rs, once for its digest ─▶ Runtime::import
//!                                                                            └── and again while it is stored ──┘
//! ```
//!
//! The same files produce the same image digest: an agent of the same build finds the image already present, and an
//! agent of another build replaces it. Building it uses no temporary files, and holds only a few chunks in memory.

mod contents;
mod dependencies;
mod layer;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use layer::Layer;
use serde_json::json;
use tokio::sync::Mutex;
use xebec_model::architecture;
use xebec_node_plan::images::{ImageAccess, ImageName, PullRecord};
use xebec_proto::task;

use crate::image_format::archive::{ArchivedImage, Blob, BlobLocation, Remote};
use crate::image_format::documents::{CONFIG, LAYER, build_manifest, in_memory};

const REPOSITORY: &str = "xebec";
const TAG: &str = "latest";

/// An error building the built-in image.
#[derive(Debug, thiserror::Error)]
pub enum BuiltinImageError {
    /// The name is not that of the only built-in image.
    #[error("{0}: the only built-in image is xebec.local/xebec, which agents build from their own binary")]
    Unknown(String),
    /// A file that belongs in the image cannot be read.
    #[error("cannot read {path}")]
    Read {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// The layer cannot be written.
    #[error("cannot build an image layer from the xebec binary")]
    Write(#[source] io::Error),
}

/// Builds the built-in image from a binary.
pub struct BuiltinImage {
    binary: PathBuf,
    /// Built on first use.
    cached: Mutex<Option<ArchivedImage>>,
}

impl BuiltinImage {
    pub fn new(binary: &Path) -> BuiltinImage {
        BuiltinImage { binary: binary.to_owned(), cached: Mutex::new(None) }
    }

    /// Returns the image if `name` refers to it. The first caller waits until the files have been read once.
    pub(super) async fn resolve(&self, name: &ImageName) -> Result<ArchivedImage, BuiltinImageError> {
        if (name.repository.as_str(), name.reference.as_str()) != (REPOSITORY, TAG) {
            return Err(BuiltinImageError::Unknown(name.full()));
        }
        let mut cached = self.cached.lock().await;
        if let Some(image) = &*cached {
            return Ok(image.clone());
        }
        let (binary, name) = (self.binary.clone(), name.full());
        let image = task::spawn_blocking(move || build_image(&binary, name)).await;
        let image = image.unwrap_or_else(|error| Err(BuiltinImageError::Write(io::Error::other(error))))?;
        Ok(cached.insert(image).clone())
    }

    /// Discards the cached image, so that it is rebuilt on next use; its files may have changed.
    pub(super) async fn invalidate(&self) {
        *self.cached.lock().await = None;
    }
}

fn build_image(binary: &Path, name: String) -> Result<ArchivedImage, BuiltinImageError> {
    let layer = Layer(Arc::new(contents::collect(binary)?));
    let (digest, size) = layer.digest_and_size()?;
    let config = json!({
        "architecture": architecture(),
        "os": "linux",
        "config": {"Entrypoint": [REPOSITORY], "User": "65534:65534"},
        "rootfs": {"type": "layers", "diff_ids": [digest]},
    });
    let config = in_memory(config.to_string().into_bytes(), CONFIG);
    let location = BlobLocation::Remote(Remote(Arc::new(layer)));
    let layers = vec![Blob { digest: digest.clone(), size, media_type: LAYER.to_owned(), location }];
    let manifest = build_manifest(&config, &layers);
    let origin = Some(PullRecord { digest: manifest.digest.clone(), access: ImageAccess::Everyone });
    let (names, diff_ids, files, indexes) = (vec![name], vec![digest], Vec::new(), Vec::new());
    Ok(ArchivedImage { names, manifest, config, layers, diff_ids, files, indexes, origin })
}

#[cfg(test)]
mod tests;
