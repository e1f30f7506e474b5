//! The JSON documents that describe an image: index, manifest and configuration. Archives and registries use the same
//! ones.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::json;
use xebec_model::architecture;

use super::archive::{Blob, BlobLocation, sha256};

const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
/// Media type of an image configuration.
pub(crate) const CONFIG: &str = "application/vnd.oci.image.config.v1+json";
/// Media type of an uncompressed layer.
pub(crate) const LAYER: &str = "application/vnd.oci.image.layer.v1.tar";

/// Limit on how deeply indexes can be nested.
pub(crate) const MAX_INDEX_DEPTH: u32 = 4;

/// An image index: manifests for several platforms.
#[derive(Deserialize)]
pub(crate) struct Index {
    #[serde(default)]
    pub(crate) manifests: Vec<Descriptor>,
}

/// An image manifest.
#[derive(Deserialize)]
pub(crate) struct Manifest {
    pub(crate) config: Descriptor,
    pub(crate) layers: Vec<Descriptor>,
}

/// The part of an image configuration that describes the layers.
#[derive(Deserialize)]
pub(crate) struct ImageConfigFile {
    pub(crate) rootfs: RootFs,
}

#[derive(Deserialize)]
pub(crate) struct RootFs {
    #[serde(default)]
    pub(crate) diff_ids: Vec<String>,
}

/// A reference to a blob.
#[derive(Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Descriptor {
    #[serde(default)]
    pub(crate) media_type: String,
    pub(crate) digest: String,
    #[serde(default)]
    pub(crate) size: u64,
    #[serde(default)]
    pub(crate) annotations: BTreeMap<String, String>,
    pub(crate) platform: Option<Platform>,
}

#[derive(Clone, Deserialize)]
pub(crate) struct Platform {
    architecture: String,
    os: String,
    /// The required CPU variant; `None` means the baseline.
    variant: Option<String>,
}

impl Index {
    /// Returns the manifest for this platform, or the first one if it specifies no platform. Prefers the baseline CPU
    /// variant.
    pub(crate) fn native_manifest(&self) -> Option<&Descriptor> {
        let native_manifest =
            self.manifests.iter().filter(|descriptor| descriptor.platform.as_ref().is_some_and(Platform::is_native));
        let native_manifest =
            native_manifest.min_by_key(|descriptor| !descriptor.platform.as_ref().is_some_and(Platform::is_baseline));
        native_manifest.or(self.manifests.first().filter(|descriptor| descriptor.platform.is_none()))
    }
}

impl Descriptor {
    /// Whether its platform is unspecified or matches this machine.
    pub(crate) fn is_for_this_machine(&self) -> bool {
        self.platform.as_ref().is_none_or(Platform::is_native)
    }
}

impl Platform {
    fn is_native(&self) -> bool {
        self.os == "linux" && self.architecture == architecture()
    }

    /// Whether this is the baseline variant, which runs on every CPU of the architecture: `v1` for amd64, `v8` for
    /// arm64.
    fn is_baseline(&self) -> bool {
        matches!(self.variant.as_deref(), None | Some("" | "v1" | "v8" | "8"))
    }
}

/// The kind of document that a descriptor refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DocumentKind {
    Index,
    Manifest,
    /// Signatures and the like, which are skipped.
    Other,
}

pub(crate) fn document_kind(media_type: &str) -> DocumentKind {
    match media_type {
        "application/vnd.oci.image.index.v1+json" | "application/vnd.docker.distribution.manifest.list.v2+json" => {
            DocumentKind::Index
        }
        "" | "application/vnd.oci.image.manifest.v1+json" | "application/vnd.docker.distribution.manifest.v2+json" => {
            DocumentKind::Manifest
        }
        _ => DocumentKind::Other,
    }
}

/// Whether this is the media type of an image's configuration, as opposed to an artifact's.
pub(crate) fn is_image_config(media_type: &str) -> bool {
    matches!(media_type, "" | CONFIG | "application/vnd.docker.container.image.v1+json")
}

/// Wraps a document as an in-memory blob.
pub(crate) fn in_memory(bytes: Vec<u8>, media_type: &str) -> Blob {
    Blob {
        digest: sha256(&bytes),
        size: bytes.len() as u64,
        media_type: media_type.to_owned(),
        location: BlobLocation::Bytes(bytes),
    }
}

/// Builds a manifest for an image that has none.
pub(crate) fn build_manifest(config: &Blob, layers: &[Blob]) -> Blob {
    let descriptor = |blob: &Blob| json!({ "mediaType": blob.media_type, "digest": blob.digest, "size": blob.size });
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": MANIFEST,
        "config": descriptor(config),
        "layers": layers.iter().map(descriptor).collect::<Vec<_>>(),
    });
    in_memory(manifest.to_string().into_bytes(), MANIFEST)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn baseline_cpu_variant_is_preferred() {
        let check = |variants: &[&str], expect: &str| {
            let descriptor = |variant: &&str| {
                let platform = json!({"os": "linux", "architecture": architecture(), "variant": variant});
                json!({"digest": variant, "platform": platform})
            };
            let index = json!({"manifests": variants.iter().map(descriptor).collect::<Vec<_>>()});
            let index: Index = serde_json::from_value(index).unwrap();
            assert_eq!(index.native_manifest().unwrap().digest, expect, "{variants:?}");
        };
        check(&["v3", "v1", "v2"], "v1");
        check(&["v3", "v2"], "v3");
    }

    #[test]
    fn media_types_are_classified() {
        assert_eq!(document_kind("application/vnd.oci.image.manifest.v1+json"), DocumentKind::Manifest);
        assert_eq!(document_kind("application/vnd.docker.distribution.manifest.list.v2+json"), DocumentKind::Index);
        assert_eq!(document_kind("application/vnd.dev.cosign.simplesigning.v1+json"), DocumentKind::Other);
    }
}
