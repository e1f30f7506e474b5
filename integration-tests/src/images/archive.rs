//! Writes images to a tar archive that is both an OCI image layout and valid input for `docker load`, as current tools
//! do.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tar::{Builder, Header};

/// An image with a single layer.
#[derive(Clone)]
pub struct Image {
    /// The full name, including the tag.
    pub name: String,
    /// An uncompressed tar archive.
    pub layer: Blob,
    pub entrypoint: Vec<String>,
    /// The default arguments, which a pod can override.
    pub command: Vec<String>,
    /// The default user, which a pod can override. Empty means root.
    pub user: String,
}

/// Content-addressed bytes. Clones share the data.
#[derive(Clone, Debug)]
pub struct Blob {
    bytes: Arc<[u8]>,
    digest: Arc<str>,
}

impl Blob {
    pub fn new(bytes: Vec<u8>) -> Blob {
        let digest: String = Sha256::digest(&bytes).iter().map(|byte| format!("{byte:02x}")).collect();
        Blob { bytes: bytes.into(), digest: digest.into() }
    }

    fn from_json(value: &Value) -> Result<Blob> {
        encode(value).map(Blob::new)
    }

    /// Returns the digest in the form `sha256:…`.
    pub fn digest(&self) -> String {
        format!("sha256:{}", self.digest)
    }

    fn path(&self) -> String {
        format!("blobs/sha256/{}", self.digest)
    }

    fn descriptor(&self, media_type: &str) -> Value {
        json!({ "mediaType": media_type, "digest": self.digest(), "size": self.bytes.len() })
    }
}

impl Image {
    /// Writes an archive of the image into `dir` atomically, because an agent may be watching the directory.
    pub fn save(&self, dir: &Path) -> Result<PathBuf> {
        save(std::slice::from_ref(self), dir, &self.name.replace(['/', ':'], "-"))
    }

    fn config(&self) -> Value {
        let path = "PATH=/usr/local/bin:/usr/bin:/bin";
        let mut config = json!({ "Env": [path], "Entrypoint": self.entrypoint, "Cmd": self.command });
        if !self.user.is_empty() {
            config["User"] = json!(self.user);
        }
        json!({
            "architecture": architecture(),
            "os": "linux",
            "config": config,
            "rootfs": { "type": "layers", "diff_ids": [self.layer.digest()] },
        })
    }

    fn manifest(&self, config: &Blob) -> Value {
        json!({
            "schemaVersion": 2,
            "mediaType": "application/vnd.oci.image.manifest.v1+json",
            "config": config.descriptor("application/vnd.oci.image.config.v1+json"),
            "layers": [self.layer.descriptor("application/vnd.oci.image.layer.v1.tar")],
        })
    }

    fn entry(&self, manifest: &Blob) -> Value {
        let mut entry = manifest.descriptor("application/vnd.oci.image.manifest.v1+json");
        let tag = self.name.rsplit_once(':').map_or(self.name.as_str(), |(_, tag)| tag);
        entry["annotations"] =
            json!({ "io.containerd.image.name": self.name, "org.opencontainers.image.ref.name": tag });
        entry
    }

    fn docker_entry(&self, config: &Blob) -> Value {
        json!({ "Config": config.path(), "RepoTags": [self.name], "Layers": [self.layer.path()] })
    }
}

/// Atomically writes an archive of all images into `dir`, named `stem`.tar.
pub fn save(images: &[Image], dir: &Path, stem: &str) -> Result<PathBuf> {
    std::fs::create_dir_all(dir).with_context(|| format!("create {}", dir.display()))?;
    let (partial, path) = (dir.join(format!(".{stem}.partial")), dir.join(format!("{stem}.tar")));
    let file = File::create(&partial).with_context(|| format!("write {}", partial.display()))?;
    write(images, file).with_context(|| format!("write {}", partial.display()))?;
    std::fs::rename(&partial, &path).with_context(|| format!("rename to {}", path.display()))?;
    Ok(path)
}

/// Writes the archive. Blobs that several images share are written once.
fn write<W: Write>(images: &[Image], writer: W) -> Result<W> {
    let (mut entries, mut docker_entries, mut blobs) = (Vec::new(), Vec::new(), Vec::new());
    for image in images {
        let config = Blob::from_json(&image.config())?;
        let manifest = Blob::from_json(&image.manifest(&config))?;
        entries.push(image.entry(&manifest));
        docker_entries.push(image.docker_entry(&config));
        blobs.extend([config, manifest, image.layer.clone()]);
    }
    let index = json!({
        "schemaVersion": 2, "mediaType": "application/vnd.oci.image.index.v1+json", "manifests": entries,
    });
    let mut tar = Builder::new(writer);
    add(&mut tar, "oci-layout", br#"{"imageLayoutVersion":"1.0.0"}"#)?;
    add(&mut tar, "index.json", &encode(&index)?)?;
    add(&mut tar, "manifest.json", &encode(&json!(docker_entries))?)?;
    let mut written = BTreeSet::new();
    for blob in blobs.iter().filter(|blob| written.insert(blob.path())) {
        add(&mut tar, &blob.path(), &blob.bytes)?;
    }
    tar.into_inner().context("finish the archive")
}

fn encode(value: &Value) -> Result<Vec<u8>> {
    serde_json::to_vec(value).context("encode JSON")
}

/// Returns this machine's architecture as Go and OCI name it.
pub fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

fn add<W: Write>(tar: &mut Builder<W>, path: &str, bytes: &[u8]) -> Result<()> {
    let mut header = Header::new_gnu();
    header.set_mode(0o644);
    header.set_size(bytes.len() as u64);
    tar.append_data(&mut header, path, bytes).with_context(|| format!("add {path}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn image(name: &str) -> Image {
        let layer = Blob::new(b"layer".to_vec());
        let entrypoint = vec!["/a".to_owned()];
        Image { name: name.to_owned(), layer, entrypoint, command: Vec::new(), user: String::new() }
    }

    fn archive(images: &[Image]) -> Vec<u8> {
        write(images, Vec::new()).expect("write the archive to memory")
    }

    fn entries(archive: &[u8]) -> Vec<(String, Vec<u8>)> {
        let mut tar = tar::Archive::new(archive);
        let read = |entry: std::io::Result<tar::Entry<'_, &[u8]>>| {
            let mut entry = entry.unwrap();
            let (path, mut bytes) = (entry.path().unwrap().display().to_string(), Vec::new());
            std::io::Read::read_to_end(&mut entry, &mut bytes).expect("read the entry");
            (path, bytes)
        };
        tar.entries().unwrap().map(read).collect()
    }

    #[test]
    fn every_blob_is_named_by_its_digest() {
        for (path, bytes) in entries(&archive(&[image("localhost/a:1")])) {
            if path.starts_with("blobs/") {
                assert_eq!(path, Blob::new(bytes).path());
            }
        }
    }

    #[test]
    fn oci_and_docker_indexes_list_every_image_and_blobs_are_deduplicated() {
        let entries = entries(&archive(&[image("localhost/a:1"), image("localhost/b:1")]));
        let json = |name: &str| -> Value {
            let (_, bytes) = entries.iter().find(|(path, _)| path == name).unwrap();
            serde_json::from_slice(bytes).unwrap()
        };
        assert_eq!(json("index.json")["manifests"].as_array().map(Vec::len), Some(2));
        assert_eq!(json("manifest.json")[1]["RepoTags"][0], "localhost/b:1");
        // Both images have the same layer and config; only their names differ.
        assert_eq!(entries.iter().filter(|(path, _)| path.starts_with("blobs/")).count(), 3);
    }

    #[test]
    fn archive_is_reproducible() {
        assert_eq!(archive(&[image("localhost/a:1")]), archive(&[image("localhost/a:1")]));
    }
}
