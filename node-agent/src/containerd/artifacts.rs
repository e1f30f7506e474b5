//! OCI artifacts in containerd. Their blobs are written as files into one snapshot, after which an artifact is handled
//! like an image.

use std::path::Path;

use containerd_client::services::v1::ReadContentRequest;
use containerd_client::types::Mount;
use tokio::io::AsyncWriteExt;

use super::client::{CALL_TIMEOUT, Containerd, call, namespaced, status_error};
use super::content::transfer_timeout;
use super::images::{Layer, LayerContent};
use super::layers::wait_for_write;
use super::options::layers;
use super::runtime::RuntimeError;
use crate::image_format::{ArchivedImage, Blob};

impl Containerd {
    /// Stores and unpacks an artifact, and returns the name of its snapshot.
    pub(super) async fn unpack_artifact(&self, artifact: &ArchivedImage, lease: &str) -> Result<String, RuntimeError> {
        for written in self.write_layers(artifact, lease).into_iter().flatten() {
            wait_for_write(written).await?;
        }
        let id = artifact.diff_ids.first().cloned().unwrap_or_default();
        self.unpack(&Layer { content: LayerContent::Files(artifact), chain_id: &id, parent: "" }, lease).await?;
        Ok(id)
    }

    /// Writes the files of an artifact into a new snapshot.
    pub(super) async fn write_files(&self, artifact: &ArchivedImage, snapshot: &[Mount]) -> Result<(), RuntimeError> {
        let directory = layers(snapshot).into_iter().next();
        let directory = directory.ok_or_else(|| RuntimeError::Invalid("a new snapshot has no directory".to_owned()))?;
        for (name, blob) in artifact.files.iter().zip(&artifact.layers) {
            let written =
                tokio::time::timeout(transfer_timeout(blob.size), self.write_file(blob, &directory.join(name))).await;
            let timed_out = |_| RuntimeError::Timeout { operation: "unpack", object: name.clone() };
            written.map_err(timed_out)??;
        }
        Ok(())
    }

    async fn write_file(&self, blob: &Blob, path: &Path) -> Result<(), RuntimeError> {
        let failed = |source| RuntimeError::Io { operation: "write", path: path.to_owned(), source };
        std::fs::create_dir_all(path.parent().unwrap_or(path)).map_err(failed)?;
        let mut file = tokio::fs::File::create(path).await.map_err(failed)?;
        let (operation, digest) = ("read content", &blob.digest);
        let request = ReadContentRequest { digest: digest.clone(), offset: 0, size: 0 };
        let mut chunks = call(operation, digest, CALL_TIMEOUT, self.content().read(namespaced(request))).await?;
        while let Some(chunk) = chunks.message().await.map_err(|status| status_error(operation, digest, status))? {
            file.write_all(&chunk.data).await.map_err(failed)?;
        }
        file.flush().await.map_err(failed)
    }
}
