//! Manages a node's images for CLI commands that run on it. Calls the container runtime directly, alongside the agent.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use xebec_node_host::layout::Layout;
use xebec_node_plan::images::gc::StoredImage;
pub use xebec_node_plan::images::local::LocalImage;
use xebec_node_plan::images::local::{listed, removed_with};
use xebec_node_plan::images::{normalize, required_by};
use xebec_proto::task;

use crate::containerd::{Containerd, Runtime, RuntimeError, Settings, socket};
use crate::image_format::archive::ArchiveError;
use crate::images::import::{ImportError, Scratch, import};
use crate::images::watch::LOADED_MARKER;
use crate::pods::SavedPod;

/// An image could not be loaded, listed or removed.
#[derive(Debug, thiserror::Error)]
pub enum LocalImagesError {
    #[error(transparent)]
    Import(#[from] ImportError),
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
    /// A streamed archive could not be written to disk.
    #[error("cannot write {path}")]
    Receive {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// The archive's images have no names, so no pod could refer to them.
    #[error("the image in the archive has no name: save it by name instead of by ID, as in `docker save web:1`")]
    Nameless,
    /// There is no image with this name.
    #[error("this node has no image {0}")]
    Unknown(String),
    /// A pod uses the image, and could not restart without it.
    #[error("image {name} is in use by pod {pod}: delete the pod first, or add --force")]
    Used {
        name: String,
        /// The pod, as `namespace/name`.
        pod: String,
    },
}

/// The images of the node on this machine.
pub struct LocalImages {
    runtime: Arc<dyn Runtime>,
    layout: Layout,
}

impl LocalImages {
    /// Connects to the runtime of the node with this data directory. `containerd` is the socket of an external
    /// containerd. Fails if the runtime does not respond.
    pub async fn open(data_dir: &Path, containerd: Option<&Path>) -> Result<LocalImages, RuntimeError> {
        let layout = Layout::new(data_dir);
        let address = containerd.map_or_else(|| socket(&layout.containerd()), Path::to_owned);
        // No container is created here, so any OCI runtime will do.
        let settings = Settings::from_layout(&layout, PathBuf::from("runc"));
        let runtime: Arc<dyn Runtime> = Arc::new(Containerd::connect(&address, settings).await?);
        runtime.version().await?;
        Ok(LocalImages { runtime, layout })
    }

    /// Imports an archive and returns the image names. Pods can use the images when this returns.
    pub async fn load(&self, archive: &Path) -> Result<Vec<String>, LocalImagesError> {
        let names = import(self.runtime.as_ref(), archive, &self.layout.images()).await?;
        if names.is_empty() {
            return Err(LocalImagesError::Nameless);
        }
        self.notify_agent();
        Ok(names.into_iter().filter(|name| !name.contains('@')).collect())
    }

    /// Like `load`, for an archive that is streamed from `source`.
    pub async fn receive(&self, mut source: impl Read + Send + 'static) -> Result<Vec<String>, LocalImagesError> {
        let scratch = Scratch::create_in(&self.layout.images())?;
        let path = scratch.path().join("received.tar");
        let file = path.clone();
        let copied = task::spawn_blocking(move || {
            std::fs::File::create(&file).and_then(|mut file| std::io::copy(&mut source, &mut file))
        });
        let copied = copied.await.map_err(ImportError::Reader)?;
        copied.map_err(|source| LocalImagesError::Receive { path: path.clone(), source })?;
        match self.load(&path).await {
            Err(LocalImagesError::Import(ImportError::Archive(ArchiveError::NotAnArchive(_)))) => {
                Err(ImportError::from(ArchiveError::NotAnArchive("standard input".into())).into())
            }
            loaded => loaded,
        }
    }

    /// Lists all images, in the form shown to users.
    pub async fn list(&self) -> Result<Vec<LocalImage>, LocalImagesError> {
        Ok(listed(&self.all().await?))
    }

    /// Removes an image and returns its full name. Fails if a pod on the node uses it, unless `force` is set.
    pub async fn remove(&self, name: &str, force: bool) -> Result<String, LocalImagesError> {
        let name = normalize(name);
        let names = removed_with(&name, &self.all().await?);
        if names.is_empty() {
            return Err(LocalImagesError::Unknown(name));
        }
        if let Some(pod) = self.pod_using(&names).filter(|_| !force) {
            return Err(LocalImagesError::Used { name, pod });
        }
        for name in &names {
            self.runtime.remove_image(name).await?;
        }
        Ok(name)
    }

    async fn all(&self) -> Result<Vec<LocalImage>, RuntimeError> {
        let mut images = Vec::new();
        for StoredImage { name, size, is_pulled, .. } in self.runtime.images().await? {
            let image = self.runtime.image(&name).await?;
            images.push(LocalImage { name, id: image.map(|image| image.id).unwrap_or_default(), size, is_pulled });
        }
        Ok(images)
    }

    /// Returns a pod on the node that uses one of these images, according to the agent's saved state.
    fn pod_using(&self, names: &[String]) -> Option<String> {
        let directories = std::fs::read_dir(self.layout.pods()).into_iter().flatten().flatten();
        let mut pods =
            directories.filter_map(|directory| SavedPod::read(&directory.path()).ok()).map(|saved| saved.pod);
        let pod = pods.find(|pod| {
            let wanted = pod.spec.as_ref().map(required_by).unwrap_or_default();
            names.iter().any(|name| wanted.contains(name))
        })?;
        let text = |part: Option<String>| part.unwrap_or_default();
        Some(format!("{}/{}", text(pod.metadata.namespace), text(pod.metadata.name)))
    }

    /// Makes the agent retry pods that wait for an image immediately. Otherwise they are retried at their next regular
    /// attempt.
    fn notify_agent(&self) {
        let path = self.layout.images().join(LOADED_MARKER);
        if let Err(error) = std::fs::write(&path, jiff::Timestamp::now().to_string()) {
            tracing::warn!(path = %path.display(), %error, "failed to notify the agent of a new image");
        }
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Pod;
    use serde_json::json;

    use super::*;
    use crate::containerd::fake::FakeRuntime;

    fn node(images: &[&str]) -> (LocalImages, tempfile::TempDir) {
        let directory = tempfile::tempdir().unwrap();
        let layout = Layout::new(directory.path());
        std::fs::create_dir(layout.images()).unwrap();
        (LocalImages { runtime: Arc::new(FakeRuntime::new(images)), layout }, directory)
    }

    /// Builds a `docker save` archive of one image without layers.
    fn archive(tags: &[&str]) -> Vec<u8> {
        let mut tar = tar::Builder::new(Vec::new());
        let manifest = json!([{"Config": "config.json", "RepoTags": tags, "Layers": []}]);
        for (name, document) in [("config.json", json!({"rootfs": {"diff_ids": []}})), ("manifest.json", manifest)] {
            let (text, mut header) = (document.to_string(), tar::Header::new_gnu());
            header.set_size(text.len() as u64);
            header.set_mode(0o644);
            tar.append_data(&mut header, name, text.as_bytes()).unwrap();
        }
        tar.into_inner().unwrap()
    }

    #[tokio::test]
    async fn streamed_archive_is_imported_and_leaves_no_temporary_files() {
        let (node, _directory) = node(&[]);
        let loaded = node.receive(std::io::Cursor::new(archive(&["web:1"]))).await.unwrap();
        assert_eq!(loaded, ["docker.io/library/web:1"]);
        let remaining = std::fs::read_dir(node.layout.images()).unwrap().map(|entry| entry.unwrap().file_name());
        assert_eq!(remaining.collect::<Vec<_>>(), [LOADED_MARKER]);
        let refused = node.receive(std::io::Cursor::new(archive(&[]))).await;
        assert!(matches!(refused, Err(LocalImagesError::Nameless)), "{refused:?}");
        assert!(node.receive(std::io::empty()).await.is_err(), "empty input is rejected");
    }

    #[tokio::test]
    async fn image_in_use_is_removed_only_with_force() {
        let (node, _directory) = node(&["web:1", "db:1"]);
        let pod = json!({"metadata": {"name": "a", "namespace": "shop"}, "spec": {"containers": [{"name": "c", "image": "web:1"}]}});
        let pod: Pod = serde_json::from_value(pod).unwrap();
        let saved = SavedPod { pod, observed: Default::default(), status: None };
        saved.write(&node.layout.pod("1")).unwrap();
        let refused = node.remove("web:1", false).await.unwrap_err().to_string();
        assert!(refused.starts_with("image docker.io/library/web:1 is in use by pod shop/a"), "{refused}");
        node.remove("db:1", false).await.unwrap();
        node.remove("web:1", true).await.unwrap();
        assert!(node.list().await.unwrap().is_empty());
        assert!(matches!(node.remove("web:1", true).await, Err(LocalImagesError::Unknown(_))));
    }
}
