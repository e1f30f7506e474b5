//! Lists and removes a node's images on behalf of users.
//!
//! An image has a name with a tag, and often also a name with its digest, which is created and removed along with it.

use crate::images::ImageName;

/// One name of a local image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalImage {
    /// The full name.
    pub name: String,
    /// The image ID, shared by all its names. Empty if the image is incomplete.
    pub id: String,
    /// The stored size of its layers, in bytes.
    pub size: u64,
    /// Whether the image was pulled from a registry.
    pub is_pulled: bool,
}

impl LocalImage {
    fn has_tag(&self) -> bool {
        !self.name.contains('@')
    }

    /// Whether both are names of the same image in the same repository.
    fn is_same(&self, other: &LocalImage) -> bool {
        let repository =
            |image: &LocalImage| ImageName::parse(&image.name).ok().map(|name| (name.registry, name.repository));
        !self.id.is_empty() && self.id == other.id && repository(self) == repository(other)
    }
}

/// Returns the names to display. Digest names are included only for images without a tag.
pub fn listed(images: &[LocalImage]) -> Vec<LocalImage> {
    let is_tagged = |image: &LocalImage| images.iter().any(|other| other.has_tag() && other.is_same(image));
    images.iter().filter(|image| image.has_tag() || !is_tagged(image)).cloned().collect()
}

/// Returns the names to remove along with `name`. Removing the last tag also removes the digest names. The result is
/// empty if there is no such image.
pub fn removed_with(name: &str, images: &[LocalImage]) -> Vec<String> {
    let Some(image) = images.iter().find(|image| image.name == name) else { return Vec::new() };
    let others: Vec<&LocalImage> = images.iter().filter(|other| other.name != name && other.is_same(image)).collect();
    let orphaned = if others.iter().any(|other| other.has_tag()) { Vec::new() } else { others };
    std::iter::once(image).chain(orphaned).map(|image| image.name.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn images() -> Vec<LocalImage> {
        let digest = format!("sha256:{}", "0f".repeat(32));
        let image = |name: &str, id: &str| LocalImage { name: name.into(), id: id.into(), size: 1, is_pulled: false };
        vec![
            image("docker.io/library/web:1", "a"),
            image("docker.io/library/web:latest", "a"),
            image(&format!("docker.io/library/web@{digest}"), "a"),
            image("ghcr.io/shop/db:2", "b"),
            image(&format!("ghcr.io/shop/db@{digest}"), "b"),
            image(&format!("ghcr.io/shop/alone@{digest}"), "c"),
        ]
    }

    #[test]
    fn an_image_is_listed_by_its_tags() {
        let names: Vec<String> = listed(&images()).into_iter().map(|image| image.name).collect();
        assert_eq!(names[..3], ["docker.io/library/web:1", "docker.io/library/web:latest", "ghcr.io/shop/db:2"]);
        assert!(names.len() == 4 && names[3].starts_with("ghcr.io/shop/alone@"), "{names:?}");
    }

    #[test]
    fn removing_the_last_tag_removes_the_digest_name() {
        let check = |name: &str, expect: usize| assert_eq!(removed_with(name, &images()).len(), expect, "{name}");
        check("docker.io/library/web:1", 1);
        check("ghcr.io/shop/db:2", 2);
        check("ghcr.io/shop/db:3", 0);
    }
}
