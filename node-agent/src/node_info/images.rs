//! The image list in the Node status. The scheduler prefers nodes that already have a pod's images.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ContainerImage;
use xebec_node_plan::images::gc::StoredImage;

/// The same limit as the kubelet's.
const MAX_IMAGES: usize = 50;

/// Returns the largest images, with all names of one image in a single entry.
pub fn node_images(images: &[StoredImage]) -> Vec<ContainerImage> {
    let mut grouped: BTreeMap<(Reverse<u64>, String), Vec<String>> = BTreeMap::new();
    for StoredImage { name, size, .. } in images {
        grouped.entry((Reverse(*size), repository(name).to_owned())).or_default().push(name.clone());
    }
    let image = |((Reverse(size), _), names): ((Reverse<u64>, String), Vec<String>)| ContainerImage {
        names: Some(names),
        size_bytes: i64::try_from(size).ok(),
    };
    grouped.into_iter().take(MAX_IMAGES).map(image).collect()
}

/// Returns the digest references of the images that were pulled from registries. Other nodes request images by these
/// names.
pub fn shared_images(images: &[StoredImage]) -> Vec<String> {
    let shared = images.iter().filter(|image| image.is_pulled && image.name.contains('@'));
    shared.map(|image| image.name.clone()).collect()
}

/// The name without tag and digest.
fn repository(name: &str) -> &str {
    let name = name.split('@').next().unwrap_or_default();
    let last = name.rfind('/').map_or(0, |slash| slash + 1);
    name[last..].find(':').map_or(name, |colon| &name[..last + colon])
}

#[cfg(test)]
mod tests {
    use xebec_node_plan::unix_millis::UnixMillis;

    use super::*;

    fn stored(name: &str, size: u64, is_pulled: bool) -> StoredImage {
        StoredImage { name: name.to_owned(), digest: String::new(), size, is_pulled, came: UnixMillis::default() }
    }

    #[test]
    fn largest_images_are_listed_once_each() {
        let small = (0..60).map(|n| stored(&format!("localhost:5000/small-{n:02}:1"), 1, true));
        let large = ["docker.io/library/shop:1", "docker.io/library/shop@sha256:00"].map(|name| stored(name, 9, true));
        let listed = node_images(&small.chain(large).collect::<Vec<_>>());
        assert_eq!((listed.len(), listed[0].size_bytes), (MAX_IMAGES, Some(9)));
        assert_eq!(listed[0].names.as_ref().map(Vec::len), Some(2));
        assert_eq!(listed[1].names.as_deref(), Some(&["localhost:5000/small-00:1".to_owned()][..]));
    }

    #[test]
    fn images_are_shared_by_their_digests() {
        let images = [("shop:1", true), ("shop@sha256:00", true), ("put-here@sha256:00", false)];
        let images = images.map(|(name, is_pulled)| stored(name, 9, is_pulled));
        assert_eq!(shared_images(&images), ["shop@sha256:00"]);
    }
}
