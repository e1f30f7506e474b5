//! Container images.
//!
//! This module parses image names, and decides whether a local image may be used or must be pulled. [`registry`]
//! determines where it is pulled from. [`gc`] and [`local`] decide which images are removed.

mod access;
pub mod gc;
pub mod local;
pub mod registry;

use std::collections::BTreeSet;

pub use access::{ImageAccess, PullRecord};
use k8s_openapi::api::core::v1::{Container, ImageVolumeSource, PodSpec};
use registry::origin::ServerOrigin;
use xebec_model::pod_resources::containers;

use crate::container::env_file;
use crate::pod_spec::ephemeral;

/// A pseudo-registry. Agents build its image from their own binary.
pub const BUILTIN_REGISTRY: &str = "xebec.local";

/// Maximum length of a repository name.
const MAX_REPOSITORY_LENGTH: usize = 255;
const MAX_TAG_LENGTH: usize = 128;
/// Number of hexadecimal digits in a SHA-256 digest.
const SHA256_HEX_LENGTH: usize = 64;

/// Expands an image name to registry, repository, and tag or digest. For example, `busybox` becomes
/// `docker.io/library/busybox:latest`.
pub fn normalize(name: &str) -> String {
    let (base, digest) = match name.split_once('@') {
        Some((base, digest)) => (base, Some(digest)),
        None => (name, None),
    };
    let (repository, tag) = split_tag(base);
    let repository = with_registry(repository);
    match (digest, tag) {
        (Some(digest), _) => format!("{repository}@{digest}"),
        (None, Some(tag)) => format!("{repository}:{tag}"),
        (None, None) => format!("{repository}:latest"),
    }
}

/// Returns the normalized names of the images that a pod needs for its containers and image volumes.
pub fn required_by(spec: &PodSpec) -> BTreeSet<String> {
    let ordinary = containers(spec).cloned();
    let images = ordinary.chain(ephemeral::containers(spec)).filter_map(|container| container.image);
    let mounted = image_volumes(spec).filter_map(|(_, source)| source.reference.clone());
    images.chain(mounted).map(|image| normalize(&image)).collect()
}

/// Returns a pod's image volumes with their names.
pub fn image_volumes(spec: &PodSpec) -> impl Iterator<Item = (&str, &ImageVolumeSource)> {
    spec.volumes.iter().flatten().filter_map(|volume| Some((volume.name.as_str(), volume.image.as_ref()?)))
}

/// Returns the image volumes that a container mounts or reads env files from.
pub fn mounted_images<'a>(
    spec: &'a PodSpec,
    container: &'a Container,
) -> impl Iterator<Item = (&'a str, &'a ImageVolumeSource)> {
    let mounts = move |name: &str| container.volume_mounts.iter().flatten().any(|mount| mount.name == name);
    let reads = move |name: &str| env_file::sources(container).any(|file| file.volume_name == name);
    image_volumes(spec).filter(move |(name, _)| mounts(name) || reads(name))
}

/// Returns the image name with `digest` in place of its tag.
pub fn with_digest(name: &str, digest: &str) -> String {
    let name = name.split('@').next().unwrap_or_default();
    normalize(&format!("{name}@{digest}"))
}

/// Splits off the tag. A colon before the last slash belongs to a port.
fn split_tag(base: &str) -> (&str, Option<&str>) {
    let last = base.rfind('/').map_or(0, |slash| slash + 1);
    match base[last..].split_once(':') {
        Some((name, tag)) => (&base[..last + name.len()], Some(tag)),
        None => (base, None),
    }
}

fn with_registry(repository: &str) -> String {
    match repository.split_once('/') {
        Some(("docker.io" | "index.docker.io", rest)) if rest.contains('/') => format!("docker.io/{rest}"),
        Some(("docker.io" | "index.docker.io", rest)) => format!("docker.io/library/{rest}"),
        None => format!("docker.io/library/{repository}"),
        Some((first, _)) if is_registry(first) => repository.to_owned(),
        Some(_) => format!("docker.io/{repository}"),
    }
}

/// The part before the first slash is a registry if it is not a valid repository component, contains a dot, or is
/// `localhost`.
fn is_registry(first: &str) -> bool {
    first.contains(['.', ':']) || first == "localhost" || first.contains(|letter: char| letter.is_ascii_uppercase())
}

/// The error for an invalid image reference.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "Failed to apply default image tag \"{name}\": couldn't parse image name \"{name}\": invalid reference format: {problem}"
)]
pub struct InvalidImageName {
    pub name: String,
    /// The rule that the name violates.
    pub problem: &'static str,
}

/// The parts of a normalized image name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImageName {
    /// For example, `docker.io`.
    pub registry: String,
    /// For example, `library/nginx`.
    pub repository: String,
    /// A tag or a digest.
    pub reference: String,
}

impl ImageName {
    /// Parses a name from a pod spec, with the same defaults as [`normalize`].
    pub fn parse(name: &str) -> Result<ImageName, InvalidImageName> {
        let invalid = |problem| InvalidImageName { name: name.to_owned(), problem };
        let (base, digest) = name.split_once('@').map_or((name, None), |(base, digest)| (base, Some(digest)));
        let (repository, tag) = split_tag(base);
        let full = with_registry(repository);
        let (registry, repository) = full.split_once('/').unwrap_or_default();
        if ServerOrigin::parse(registry).is_none() {
            return Err(invalid("the registry must be a host name"));
        }
        if repository.contains(|letter: char| letter.is_ascii_uppercase()) {
            return Err(invalid("repository name must be lowercase"));
        }
        if repository.len() > MAX_REPOSITORY_LENGTH || !repository.split('/').all(is_component) {
            return Err(invalid("the repository must be letters and digits, with . _ or - between them"));
        }
        if tag.is_some_and(|tag| !is_tag(tag)) {
            return Err(invalid("the tag must be at most 128 letters, digits, . _ or -"));
        }
        if digest.is_some_and(|digest| !is_digest(digest)) {
            return Err(invalid("the digest must be sha256: and 64 hexadecimal digits"));
        }
        let reference = digest.or(tag).unwrap_or("latest").to_owned();
        Ok(ImageName { registry: registry.to_owned(), repository: repository.to_owned(), reference })
    }

    /// Returns the digest, if the reference is one.
    pub fn digest(&self) -> Option<&str> {
        Some(self.reference.as_str()).filter(|reference| reference.contains(':'))
    }

    /// Returns the full name, as [`normalize`] does.
    pub fn full(&self) -> String {
        let separator = if self.digest().is_some() { '@' } else { ':' };
        format!("{}/{}{separator}{}", self.registry, self.repository, self.reference)
    }
}

fn is_component(text: &str) -> bool {
    let is_word = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit();
    let is_separator = |between: &str| matches!(between, "." | "_" | "__") || between.bytes().all(|byte| byte == b'-');
    text.starts_with(is_word) && text.ends_with(is_word) && text.split(is_word).all(is_separator)
}

fn is_tag(text: &str) -> bool {
    let is_word = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    text.len() <= MAX_TAG_LENGTH
        && text.starts_with(is_word)
        && text.chars().all(|c| is_word(c) || matches!(c, '.' | '-'))
}

/// Whether the text is a SHA-256 content digest.
pub fn is_digest(text: &str) -> bool {
    let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    text.strip_prefix("sha256:").is_some_and(|hex| hex.len() == SHA256_HEX_LENGTH && hex.bytes().all(is_digit))
}

/// Whether and how an image is present on the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ImagePresence {
    No,
    /// Imported from the node's image directory, and so meant to be used as it is.
    Imported,
    /// Pulled from a registry.
    Pulled {
        /// Whether the container may use it without contacting the registry.
        allowed: bool,
    },
}

impl ImagePresence {
    /// Classifies a local image for a container. `id` is the image ID, and `fingerprints` are the fingerprints of the
    /// pod's pull credentials.
    pub fn of_local(
        id: &str,
        origin: Option<&PullRecord>,
        prior_access: PriorAccess<'_>,
        fingerprints: &BTreeSet<String>,
    ) -> ImagePresence {
        match origin {
            None => ImagePresence::Imported,
            Some(origin) => ImagePresence::Pulled {
                allowed: prior_access == PriorAccess::HasRun(id) || origin.access.allows(fingerprints),
            },
        }
    }
}

/// Evidence that a container already has access to its image.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PriorAccess<'a> {
    #[default]
    None,
    /// A previous instance ran the image with this ID. The name may refer to another image by now.
    HasRun(&'a str),
    /// The image was just pulled for this container.
    Fetched,
}

/// What to do about a container's image.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PullAction {
    Use,
    Pull,
    /// The image cannot be used, and the policy forbids pulling it.
    Refuse,
}

impl PullPolicy {
    /// Decides whether to use the local image or pull it.
    pub fn action(self, present: ImagePresence, prior_access: PriorAccess<'_>) -> PullAction {
        match (present, prior_access) {
            (ImagePresence::Imported, _) | (ImagePresence::Pulled { .. }, PriorAccess::Fetched) => PullAction::Use,
            (ImagePresence::No, _) if self == PullPolicy::Never => PullAction::Refuse,
            (ImagePresence::No, _) => PullAction::Pull,
            (ImagePresence::Pulled { .. }, _) if self == PullPolicy::Always => PullAction::Pull,
            (ImagePresence::Pulled { allowed: true }, _) => PullAction::Use,
            _ if self == PullPolicy::Never => PullAction::Refuse,
            _ => PullAction::Pull,
        }
    }
}

/// The `imagePullPolicy`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PullPolicy {
    /// Check the registry at every start, and pull new content.
    Always,
    /// Pull only if the node lacks the image.
    IfNotPresent,
    Never,
}

impl PullPolicy {
    /// Returns the effective policy of a container or volume. The default is `Always` for `:latest` and `IfNotPresent`
    /// otherwise. The image of the agent's own binary always gets `Always`, because the local one may be outdated.
    pub fn new(image: &str, configured: Option<&str>) -> PullPolicy {
        let image = normalize(image);
        match configured {
            _ if image.split('/').next() == Some(BUILTIN_REGISTRY) => PullPolicy::Always,
            Some("Always") => PullPolicy::Always,
            Some("Never") => PullPolicy::Never,
            Some(_) => PullPolicy::IfNotPresent,
            None if image.ends_with(":latest") => PullPolicy::Always,
            None => PullPolicy::IfNotPresent,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_names_are_normalized() {
        for (short, full) in [
            ("busybox", "docker.io/library/busybox:latest"),
            ("busybox:1.36", "docker.io/library/busybox:1.36"),
            ("shop/till:2", "docker.io/shop/till:2"),
            ("docker.io/nginx:1.27", "docker.io/library/nginx:1.27"),
            ("index.docker.io/nginx", "docker.io/library/nginx:latest"),
            ("index.docker.io/shop/till", "docker.io/shop/till:latest"),
            ("localhost/till", "localhost/till:latest"),
            ("registry:5000/a/b", "registry:5000/a/b:latest"),
            ("ghcr.io/a/b@sha256:00", "ghcr.io/a/b@sha256:00"),
            ("a:1@sha256:00", "docker.io/library/a@sha256:00"),
            ("a:1:2@sha256:00", "docker.io/library/a@sha256:00"),
        ] {
            assert_eq!(normalize(short), full);
            assert_eq!(normalize(full), full);
        }
    }

    #[test]
    fn names_are_parsed_into_parts_or_rejected() {
        let parts = |name: &str| ImageName::parse(name).map(|name| [name.registry, name.repository, name.reference]);
        let digest = format!("sha256:{}", "0f".repeat(32));
        let owned = |parts: [&str; 3]| Ok(parts.map(str::to_owned));
        assert_eq!(parts("nginx"), owned(["docker.io", "library/nginx", "latest"]));
        assert_eq!(parts("localhost:5000/a/b_c--d:v1.0"), owned(["localhost:5000", "a/b_c--d", "v1.0"]));
        assert_eq!(parts(&format!("ghcr.io/a:1@{digest}")), owned(["ghcr.io", "a", &digest]));
        for name in ["nginx", "localhost:5000/a:1", &format!("a@{digest}")] {
            assert_eq!(ImageName::parse(name).unwrap().full(), normalize(name));
        }
        for (name, problem) in [
            ("", "the repository"),
            ("Nginx", "repository name must be lowercase"),
            ("a b", "the repository"),
            ("a/../b", "the repository"),
            ("../a", "the registry"),
            ("a:", "the tag"),
            ("a@sha256:00", "the digest"),
            ("https://ghcr.io/a", "the registry"),
        ] {
            let error = parts(name).unwrap_err();
            assert!(error.problem.starts_with(problem), "{name}: {}", error.problem);
        }
    }

    #[test]
    fn action_depends_on_policy_presence_and_access() {
        use PullPolicy::{Always, IfNotPresent, Never};
        let (allowed, forbidden) = (ImagePresence::Pulled { allowed: true }, ImagePresence::Pulled { allowed: false });
        for (present, prior_access, expect) in [
            (ImagePresence::No, PriorAccess::None, [PullAction::Pull, PullAction::Pull, PullAction::Refuse]),
            (ImagePresence::Imported, PriorAccess::None, [PullAction::Use, PullAction::Use, PullAction::Use]),
            (allowed, PriorAccess::None, [PullAction::Pull, PullAction::Use, PullAction::Use]),
            (forbidden, PriorAccess::None, [PullAction::Pull, PullAction::Pull, PullAction::Refuse]),
            (forbidden, PriorAccess::Fetched, [PullAction::Use, PullAction::Use, PullAction::Use]),
        ] {
            assert_eq!(
                [Always, IfNotPresent, Never].map(|policy| policy.action(present, prior_access)),
                expect,
                "{present:?}"
            );
        }
    }

    #[test]
    fn pulled_image_needs_matching_credentials_or_a_previous_run() {
        let fingerprints = BTreeSet::from(["a".to_owned()]);
        let check = |access: ImageAccess, prior_access: PriorAccess<'_>, expect: bool| {
            let origin = PullRecord { digest: "sha256:00".to_owned(), access };
            let present = ImagePresence::of_local("new", Some(&origin), prior_access, &fingerprints);
            assert_eq!(present, ImagePresence::Pulled { allowed: expect }, "{origin:?} {prior_access:?}");
        };
        let other_holder = ImageAccess::Holders(["b".to_owned()].into());
        check(ImageAccess::Everyone, PriorAccess::None, true);
        check(ImageAccess::Holders(fingerprints.clone()), PriorAccess::None, true);
        check(other_holder.clone(), PriorAccess::None, false);
        check(other_holder.clone(), PriorAccess::HasRun("new"), true);
        check(other_holder, PriorAccess::HasRun("old"), false);
        assert_eq!(ImagePresence::of_local("new", None, PriorAccess::None, &fingerprints), ImagePresence::Imported);
    }

    #[test]
    fn latest_is_pulled_always() {
        assert_eq!(PullPolicy::new("busybox", None), PullPolicy::Always);
        assert_eq!(PullPolicy::new("busybox:1", None), PullPolicy::IfNotPresent);
    }

    #[test]
    fn containers_and_image_volumes_require_images() {
        let spec = serde_json::json!({
            "containers": [{"name": "a", "image": "web:1", "volumeMounts": [{"name": "model", "mountPath": "/m"}]}],
            "volumes": [{"name": "model", "image": {"reference": "shop/model"}}, {"name": "none", "image": {}},
                {"name": "other", "image": {"reference": "data:2"}}, {"name": "scratch", "emptyDir": {}}],
        });
        let spec: PodSpec = serde_json::from_value(spec).unwrap();
        let expected = ["docker.io/library/data:2", "docker.io/library/web:1", "docker.io/shop/model:latest"];
        assert_eq!(required_by(&spec).into_iter().collect::<Vec<_>>(), expected);
        let mounted: Vec<&str> = mounted_images(&spec, &spec.containers[0]).map(|(name, _)| name).collect();
        assert_eq!(mounted, ["model"]);
    }

    #[test]
    fn builtin_image_is_always_pulled() {
        let check = |image: &str, expect: PullPolicy| {
            assert_eq!(PullPolicy::new(image, Some("Never")), expect, "{image}");
        };
        check("xebec.local/xebec", PullPolicy::Always);
        check("docker.io/xebec.local/xebec", PullPolicy::Never);
    }
}
