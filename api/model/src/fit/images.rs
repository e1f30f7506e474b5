//! Image keys for image locality scoring.

use k8s_openapi::api::core::v1::{ContainerImage, PodSpec};

use crate::encoding::fnv;
use crate::pod_resources::containers;

/// A hash of an image name. Names that differ only in default registry, repository or tag have the same key.
pub type ImageKey = u64;

/// Returns the keys of a pod's images, sorted.
pub(super) fn of_pod(spec: &PodSpec) -> Box<[ImageKey]> {
    let names = containers(spec).filter_map(|container| container.image.as_deref());
    let mut images: Vec<ImageKey> = names.map(key).collect();
    images.sort_unstable();
    images.into()
}

/// Returns the keys of a node's images with their sizes in bytes, sorted.
pub(crate) fn on_node(images: &[ContainerImage]) -> Box<[(ImageKey, i64)]> {
    let names = |image: &ContainerImage| -> Vec<(ImageKey, i64)> {
        image.names.iter().flatten().map(|name| (key(name), image.size_bytes.unwrap_or(0))).collect()
    };
    let mut images: Vec<(ImageKey, i64)> = images.iter().flat_map(names).collect();
    images.sort_unstable();
    images.into()
}

fn key(name: &str) -> ImageKey {
    let short = ["index.", "docker.io/", "library/"]
        .into_iter()
        .fold(name, |name, default| name.strip_prefix(default).unwrap_or(name));
    let last = short.rsplit('/').next().unwrap_or_default();
    let tag = if last.contains([':', '@']) { "" } else { ":latest" };
    fnv::of_bytes(short.bytes().chain(tag.bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equivalent_image_names_have_same_key() {
        let same =
            ["nginx", "nginx:latest", "library/nginx", "docker.io/library/nginx:latest", "index.docker.io/nginx"];
        assert!(same.iter().all(|name| key(name) == key("nginx")));
        let others = ["nginx:1", "quay.io/nginx", "shop/nginx", "localhost:5000/nginx", "nginx@sha256:00"];
        assert!(others.iter().all(|name| key(name) != key("nginx")));
        assert_eq!(key("localhost:5000/nginx"), key("localhost:5000/nginx:latest"));
    }
}
