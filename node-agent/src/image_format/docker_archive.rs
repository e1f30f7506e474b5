//! Reads archives written by `docker save`: `manifest.json` lists a configuration and layers, but there is no image
//! manifest.

use serde::Deserialize;
use xebec_node_plan::images::{normalize, with_digest};

use super::archive::{ArchiveError, ArchivedImage, Blob, ImageArchive, TarIndex};
use super::documents::{CONFIG, ImageConfigFile, LAYER, build_manifest, in_memory};

const LAYER_GZIP: &str = "application/vnd.oci.image.layer.v1.tar+gzip";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ManifestEntry {
    config: String,
    #[serde(default)]
    repo_tags: Option<Vec<String>>,
    layers: Vec<String>,
}

pub(super) fn read(tar: &TarIndex) -> Result<ImageArchive, ArchiveError> {
    let items: Vec<ManifestEntry> = tar.json("manifest.json")?;
    let images = items.iter().map(|item| image(tar, item)).collect::<Result<_, _>>()?;
    Ok(ImageArchive { images })
}

fn image(tar: &TarIndex, item: &ManifestEntry) -> Result<ArchivedImage, ArchiveError> {
    let bytes = tar.bytes(&item.config)?;
    let parsed: ImageConfigFile = tar.json(&item.config)?;
    let config = in_memory(bytes, CONFIG);
    let diff_ids = parsed.rootfs.diff_ids.iter().map(Some).chain(std::iter::repeat(None));
    let layers = item.layers.iter().zip(diff_ids).map(|(layer, diff_id)| layer_blob(tar, layer, diff_id));
    let layers = layers.collect::<Result<Vec<_>, _>>()?;
    let manifest = build_manifest(&config, &layers);
    let tags = item.repo_tags.iter().flatten();
    let names = tags.flat_map(|tag| [normalize(tag), with_digest(tag, &manifest.digest)]).collect();
    Ok(ArchivedImage {
        names,
        manifest,
        config,
        layers,
        diff_ids: parsed.rootfs.diff_ids,
        files: Vec::new(),
        indexes: Vec::new(),
        origin: None,
    })
}

/// `diff_id` is the digest of the uncompressed layer, from the configuration. For an uncompressed layer it is also the
/// blob's digest, so the layer need not be hashed here; the content store verifies it.
fn layer_blob(tar: &TarIndex, name: &str, diff_id: Option<&String>) -> Result<Blob, ArchiveError> {
    match diff_id {
        Some(diff_id) if !tar.is_gzipped(name)? => tar.blob(name, diff_id, LAYER),
        Some(_) => tar.blob(name, &tar.digest(name)?, LAYER_GZIP),
        None => tar.blob(name, &tar.digest(name)?, LAYER),
    }
}
