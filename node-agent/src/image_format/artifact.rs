//! OCI artifacts: registry content other than images, such as models. Each blob is one file.

use std::path::{Component, Path};

use serde_json::json;
use xebec_model::architecture;
use xebec_node_plan::images::PullRecord;

use super::archive::{ArchivedImage, Blob, sha256};
use super::documents::{CONFIG, Descriptor, build_manifest, in_memory};

/// The annotation that holds a blob's file name.
const TITLE_ANNOTATION: &str = "org.opencontainers.image.title";

/// Represents an artifact as an image with a single layer that contains its files. `blobs` correspond to `descriptors`.
pub(crate) fn artifact(
    names: Vec<String>,
    descriptors: &[Descriptor],
    blobs: Vec<Blob>,
    origin: Option<PullRecord>,
) -> ArchivedImage {
    let files: Vec<String> = descriptors.iter().map(file_name).collect();
    // This ID cannot collide with a real layer's diff ID, because a layer archive is never this JSON text.
    let contents: Vec<(&String, &String)> =
        files.iter().zip(descriptors.iter().map(|descriptor| &descriptor.digest)).collect();
    let id = sha256(json!({"files of an artifact": contents}).to_string().as_bytes());
    let diff_ids = if files.is_empty() { Vec::new() } else { vec![id] };
    let rootfs = json!({"type": "layers", "diff_ids": diff_ids});
    let config = json!({"architecture": architecture(), "os": "linux", "rootfs": rootfs});
    let config = in_memory(config.to_string().into_bytes(), CONFIG);
    let manifest = build_manifest(&config, &blobs);
    ArchivedImage { names, manifest, config, layers: blobs, diff_ids, files, indexes: Vec::new(), origin }
}

/// Returns the blob's title if it is a path that stays within the directory, otherwise the hex digits of its digest.
fn file_name(blob: &Descriptor) -> String {
    let title = blob.annotations.get(TITLE_ANNOTATION).map(String::as_str).unwrap_or_default();
    let is_within = Path::new(title).components().all(|part| matches!(part, Component::Normal(_)));
    let digits = blob.digest.trim_start_matches("sha256:");
    if is_within && !title.is_empty() { title.to_owned() } else { digits.to_owned() }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn artifact_with_titles(titles: &[&str]) -> ArchivedImage {
        let descriptor = |title: &&str| json!({"digest": "sha256:0f", "annotations": {TITLE_ANNOTATION: title}});
        let descriptors: Vec<Value> = titles.iter().map(descriptor).collect();
        let descriptors: Vec<Descriptor> = serde_json::from_value(json!(descriptors)).unwrap();
        artifact(Vec::new(), &descriptors, Vec::new(), None)
    }

    #[test]
    fn file_names_come_from_titles_and_cannot_escape_the_directory() {
        let files = artifact_with_titles(&["model.bin", "part/1", "", "/etc/passwd", "../up", "a/../../b"]).files;
        assert_eq!(files, ["model.bin", "part/1", "0f", "0f", "0f", "0f"]);
    }

    #[test]
    fn diff_id_depends_on_the_file_names() {
        assert_eq!(artifact_with_titles(&["a"]).diff_ids, artifact_with_titles(&["a"]).diff_ids);
        assert_ne!(artifact_with_titles(&["a"]).diff_ids, artifact_with_titles(&["b"]).diff_ids);
        assert!(artifact_with_titles(&[]).diff_ids.is_empty());
    }
}
