//! Reads archives in the OCI image layout: `index.json` lists the manifests, and blobs are stored by digest.

use xebec_node_plan::images::{normalize, with_digest};

use super::archive::{ArchiveError, ArchivedImage, ImageArchive, TarIndex};
use super::documents::{Descriptor, DocumentKind, ImageConfigFile, Index, MAX_INDEX_DEPTH, Manifest, document_kind};

pub(super) fn read(tar: &TarIndex) -> Result<ImageArchive, ArchiveError> {
    let index: Index = tar.json("index.json")?;
    let mut images = Vec::new();
    // Of several images with the same name, only the one for this platform is imported.
    for descriptor in index.manifests.iter().filter(|descriptor| descriptor.is_for_this_machine()) {
        images.extend(images_of(tar, descriptor, &names(descriptor), MAX_INDEX_DEPTH)?);
    }
    Ok(ImageArchive { images })
}

fn images_of(
    tar: &TarIndex,
    descriptor: &Descriptor,
    names: &[String],
    depth: u32,
) -> Result<Vec<ArchivedImage>, ArchiveError> {
    match document_kind(&descriptor.media_type) {
        DocumentKind::Index => {}
        DocumentKind::Manifest => return Ok(vec![image(tar, descriptor, names)?]),
        DocumentKind::Other => return Ok(Vec::new()),
    }
    let Some(depth) = depth.checked_sub(1) else { return Ok(Vec::new()) };
    let index: Index = tar.json(&path(&descriptor.digest))?;
    index.native_manifest().map_or(Ok(Vec::new()), |manifest| images_of(tar, manifest, names, depth))
}

fn image(tar: &TarIndex, descriptor: &Descriptor, names: &[String]) -> Result<ArchivedImage, ArchiveError> {
    let manifest: Manifest = tar.json(&path(&descriptor.digest))?;
    let config: ImageConfigFile = tar.json(&path(&manifest.config.digest))?;
    let blob = |part: &Descriptor| tar.blob(&path(&part.digest), &part.digest, &part.media_type);
    Ok(ArchivedImage {
        names: names.to_vec(),
        manifest: blob(descriptor)?,
        config: blob(&manifest.config)?,
        layers: manifest.layers.iter().map(blob).collect::<Result<_, _>>()?,
        diff_ids: config.rootfs.diff_ids,
        files: Vec::new(),
        indexes: Vec::new(),
        origin: None,
    })
}

/// Returns the image's name with its tag and with its digest. Returns no names if the layout has only a tag, because
/// the repository is then unknown.
fn names(descriptor: &Descriptor) -> Vec<String> {
    let full = descriptor.annotations.get("io.containerd.image.name");
    let short = descriptor.annotations.get("org.opencontainers.image.ref.name");
    let short = short.filter(|name| !is_tag(name));
    let named = full.or(short).map(|name| vec![normalize(name), with_digest(name, &descriptor.digest)]);
    named.unwrap_or_default()
}

/// Whether a name looks like a bare tag: `latest`, `1.0`, `v2`.
fn is_tag(name: &str) -> bool {
    let number = name.strip_prefix('v').unwrap_or(name);
    name == "latest" || (number.starts_with(|first: char| first.is_ascii_digit()) && !name.contains(['/', ':', '@']))
}

fn path(digest: &str) -> String {
    format!("blobs/{}", digest.replace(':', "/"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn descriptor(media_type: &str, annotations: &serde_json::Value) -> Descriptor {
        let value = json!({"mediaType": media_type, "digest": "sha256:00", "annotations": annotations});
        serde_json::from_value(value).unwrap()
    }

    #[test]
    fn image_names_come_from_the_layout_annotations() {
        let check = |annotations: serde_json::Value, expect: &[&str]| {
            assert_eq!(names(&descriptor("", &annotations)), expect);
        };
        let both = ["docker.io/library/nginx:1", "docker.io/library/nginx@sha256:00"];
        check(json!({"org.opencontainers.image.ref.name": "docker.io/nginx:1"}), &both);
        check(json!({"org.opencontainers.image.ref.name": "1", "io.containerd.image.name": "nginx:1"}), &both);
        for tag in ["1.0", "v2", "latest"] {
            check(json!({"org.opencontainers.image.ref.name": tag}), &[]);
        }
        let short = ["docker.io/library/nginx:latest", "docker.io/library/nginx@sha256:00"];
        check(json!({"org.opencontainers.image.ref.name": "nginx"}), &short);
        check(json!({}), &[]);
    }
}
