//! Renders the files of configMap, secret, downwardAPI and projected volumes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path};

use k8s_openapi::api::core::v1::{DownwardAPIVolumeFile, KeyToPath, PodSpec, Volume, VolumeMount, VolumeProjection};
use xebec_model::pod_resources::containers;

use crate::container::downward_api::DownwardApiContext;
use crate::container::env::EnvError;
use crate::container::security::common_user;
use crate::desired::references::{ReferenceKind, References};
use crate::desired::tokens::TokenKey;

/// The mode of files that specify none.
const DEFAULT_MODE: u32 = 0o644;
const READ_BY_GROUP: u32 = 0o440;
/// The mode of tokens, keys and certificates if their owner or group is known.
const PRIVATE_MODE: u32 = 0o600;

/// A file of a volume.
#[derive(Clone, PartialEq, Eq)]
pub struct VolumeFile {
    pub content: Vec<u8>,
    pub mode: u32,
    /// The owner's UID; `None` for the node's root.
    pub owner: Option<u32>,
}

impl VolumeFile {
    fn new(content: Vec<u8>, mode: u32) -> VolumeFile {
        VolumeFile { content, mode, owner: None }
    }

    /// Creates a file that other users cannot read, provided that all containers run as the same user or the pod has an
    /// `fsGroup`.
    fn private(content: Vec<u8>, mode: u32, spec: Option<&PodSpec>) -> VolumeFile {
        let owner = spec.and_then(common_user);
        let mode = if owner.is_some() || has_fs_group(spec) { PRIVATE_MODE } else { mode };
        VolumeFile { content, mode, owner }
    }
}

impl std::fmt::Debug for VolumeFile {
    /// Omits the content, which may be secret.
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{} bytes, mode {:o}", self.content.len(), self.mode)
    }
}

/// Files by their path within the volume.
pub type Files = BTreeMap<String, VolumeFile>;

/// The reason why a volume's files cannot be rendered.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FilesError {
    /// A referenced object, key or field is missing.
    #[error(transparent)]
    Missing(#[from] EnvError),
    /// A path escapes the volume.
    #[error("path \"{0}\" is not within the volume")]
    Path(String),
    /// The control plane has not issued the token yet.
    #[error("the service account token has not been issued yet")]
    NoToken,
    #[error("signer \"{0}\" has not issued the pod's certificate yet")]
    NoCertificate(String),
    #[error("clustertrustbundle \"{0}\" not found")]
    NoTrustBundle(String),
    #[error("signerName \"{0}\" and labelSelector match no ClusterTrustBundles")]
    NoneOfSigner(String),
    /// The volume source is not implemented.
    #[error("volume source {0} is not supported")]
    Unsupported(&'static str),
}

/// Whether a volume's files come from the API rather than from the node.
pub fn is_rendered(volume: &Volume) -> bool {
    volume.config_map.is_some()
        || volume.secret.is_some()
        || volume.downward_api.is_some()
        || volume.projected.is_some()
}

/// Whether a volume may hold secrets, and so must not be written to disk.
pub fn is_secret(volume: &Volume) -> bool {
    let projected = volume.projected.iter().flat_map(|projected| projected.sources.iter().flatten());
    let secret = |source: &VolumeProjection| {
        source.secret.is_some() || source.service_account_token.is_some() || source.pod_certificate.is_some()
    };
    volume.secret.is_some() || projected.into_iter().any(secret)
}

/// Returns the relative paths in this volume at which containers mount other volumes. The runtime cannot create these
/// directories in a read-only mount.
pub fn mount_points(spec: &PodSpec, volume: &str) -> BTreeSet<String> {
    let ordinary = containers(spec).map(|container| &container.volume_mounts);
    let ephemeral = spec.ephemeral_containers.iter().flatten().map(|container| &container.volume_mounts);
    ordinary.chain(ephemeral).flatten().flat_map(|mounts| mount_points_among(mounts, volume)).collect()
}

fn mount_points_among(mounts: &[VolumeMount], volume: &str) -> Vec<String> {
    let is_whole = |mount: &&VolumeMount| {
        let parts = [&mount.sub_path, &mount.sub_path_expr];
        mount.name == volume && parts.into_iter().flatten().all(String::is_empty)
    };
    let inner = |outer: &VolumeMount| -> Vec<String> {
        let below = mounts.iter().filter_map(|inner| Path::new(&inner.mount_path).strip_prefix(&outer.mount_path).ok());
        below.filter_map(|path| checked_path(path.to_str()?).ok()).collect()
    };
    mounts.iter().filter(is_whole).flat_map(inner).collect()
}

/// Renders a configMap, secret, downwardAPI or projected volume. If the pod has an `fsGroup`, all files are
/// group-readable.
pub fn render(volume: &Volume, references: &References, context: &DownwardApiContext<'_>) -> Result<Files, FilesError> {
    let mut files = render_source(volume, references, context)?;
    if has_fs_group(context.pod.spec.as_ref()) {
        files.values_mut().for_each(|file| file.mode |= READ_BY_GROUP);
    }
    Ok(files)
}

fn has_fs_group(spec: Option<&PodSpec>) -> bool {
    spec.and_then(|spec| spec.security_context.as_ref()).is_some_and(|context| context.fs_group.is_some())
}

fn render_source(
    volume: &Volume,
    references: &References,
    context: &DownwardApiContext<'_>,
) -> Result<Files, FilesError> {
    if let Some(source) = &volume.config_map {
        let selection =
            KeySelection::new(ReferenceKind::ConfigMap, &source.name, source.items.as_deref(), source.optional);
        return selection.files(references, mode(source.default_mode));
    }
    if let Some(source) = &volume.secret {
        let name = source.secret_name.as_deref().unwrap_or_default();
        let selection = KeySelection::new(ReferenceKind::Secret, name, source.items.as_deref(), source.optional);
        return selection.files(references, mode(source.default_mode));
    }
    if let Some(source) = &volume.downward_api {
        return downward(source.items.as_deref(), mode(source.default_mode), context);
    }
    let Some(source) = &volume.projected else { return Ok(Files::new()) };
    let mut files = Files::new();
    for part in source.sources.iter().flatten() {
        files.extend(projection(part, mode(source.default_mode), references, context)?);
    }
    Ok(files)
}

fn projection(
    part: &VolumeProjection,
    mode: u32,
    references: &References,
    context: &DownwardApiContext<'_>,
) -> Result<Files, FilesError> {
    if let Some(source) = &part.config_map {
        let selection =
            KeySelection::new(ReferenceKind::ConfigMap, &source.name, source.items.as_deref(), source.optional);
        return selection.files(references, mode);
    }
    if let Some(source) = &part.secret {
        let selection =
            KeySelection::new(ReferenceKind::Secret, &source.name, source.items.as_deref(), source.optional);
        return selection.files(references, mode);
    }
    if let Some(source) = &part.downward_api {
        return downward(source.items.as_deref(), mode, context);
    }
    if let Some(source) = &part.service_account_token {
        let token = references.tokens().get(&TokenKey::of(source)).ok_or(FilesError::NoToken)?;
        let file = VolumeFile::private(token.as_bytes().to_vec(), mode, context.pod.spec.as_ref());
        return Ok(Files::from([(checked_path(&source.path)?, file)]));
    }
    if let Some(source) = &part.cluster_trust_bundle {
        let bundle = references.trust_bundles().render(source)?;
        let file = VolumeFile::private(bundle, mode, context.pod.spec.as_ref());
        return Ok(Files::from([(checked_path(&source.path)?, file)]));
    }
    let source = part.pod_certificate.as_ref().ok_or(FilesError::Unsupported("projected"))?;
    let issued = references.certificates().get(source);
    let files = issued.ok_or_else(|| FilesError::NoCertificate(source.signer_name.clone()))?.files(source);
    let file = |content: String| VolumeFile::private(content.into_bytes(), mode, context.pod.spec.as_ref());
    files.map(|(path, content)| Ok((checked_path(path)?, file(content)))).collect()
}

struct KeySelection<'a> {
    kind: ReferenceKind,
    name: &'a str,
    items: Option<&'a [KeyToPath]>,
    optional: bool,
}

impl<'a> KeySelection<'a> {
    fn new(
        kind: ReferenceKind,
        name: &'a str,
        items: Option<&'a [KeyToPath]>,
        optional: Option<bool>,
    ) -> KeySelection<'a> {
        KeySelection { kind, name, items, optional: optional == Some(true) }
    }

    fn files(&self, references: &References, mode: u32) -> Result<Files, FilesError> {
        let Some(values) = references.get(self.kind, self.name) else {
            let error = EnvError::NoObject { kind: self.kind, name: self.name.to_owned() };
            return if self.optional { Ok(Files::new()) } else { Err(error.into()) };
        };
        let Some(items) = self.items else {
            let file = |(key, content): (&String, &Vec<u8>)| (key.clone(), VolumeFile::new(content.clone(), mode));
            return Ok(values.iter().map(file).collect());
        };
        let mut files = Files::new();
        for item in items {
            match values.get(&item.key) {
                Some(content) => {
                    let file = VolumeFile::new(content.clone(), item.mode.map_or(mode, mode_bits));
                    files.insert(checked_path(&item.path)?, file);
                }
                None if self.optional => {}
                None => return Err(self.no_key(&item.key).into()),
            }
        }
        Ok(files)
    }

    fn no_key(&self, key: &str) -> EnvError {
        EnvError::NoKey { kind: self.kind, name: self.name.to_owned(), key: key.to_owned() }
    }
}

fn downward(
    items: Option<&[DownwardAPIVolumeFile]>,
    mode: u32,
    context: &DownwardApiContext<'_>,
) -> Result<Files, FilesError> {
    let mut files = Files::new();
    for item in items.unwrap_or_default() {
        let field = item.field_ref.as_ref().map(|selector| (context.field(selector), &selector.field_path));
        let resource = item.resource_field_ref.as_ref();
        let resource = resource.map(|selector| (context.resource(selector, None), &selector.resource));
        let Some((value, name)) = field.or(resource) else { continue };
        let content = value.ok_or_else(|| EnvError::NoField(name.clone()))?.into_bytes();
        files.insert(checked_path(&item.path)?, VolumeFile::new(content, item.mode.map_or(mode, mode_bits)));
    }
    Ok(files)
}

/// Validates that a path stays inside the volume and avoids the `..` prefix of the volume's internal entries.
fn checked_path(path: &str) -> Result<String, FilesError> {
    let is_plain = !path.is_empty() && Path::new(path).components().all(|part| matches!(part, Component::Normal(_)));
    if is_plain && !path.starts_with("..") { Ok(path.to_owned()) } else { Err(FilesError::Path(path.to_owned())) }
}

fn mode(mode: Option<i32>) -> u32 {
    mode.map_or(DEFAULT_MODE, mode_bits)
}

fn mode_bits(mode: i32) -> u32 {
    u32::try_from(mode).unwrap_or(DEFAULT_MODE) & 0o777
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::json;

    use super::*;
    use crate::desired::tokens::Tokens;
    use crate::resources::NodeResources;
    use crate::unix_millis::UnixMillis;

    #[test]
    fn nested_mount_points_are_found() {
        let mounts = |entries: &[(&str, &str, &str)]| {
            let mount =
                |(name, path, part): &(&str, &str, &str)| json!({"name": name, "mountPath": path, "subPath": part});
            entries.iter().map(mount).collect::<Vec<_>>()
        };
        let first = mounts(&[("certs", "/etc/app/tls/", ""), ("map", "/etc/app", ""), ("data", "/etc/apps", "")]);
        let second = mounts(&[("map", "/etc/app.conf", "app.conf"), ("map", "/srv", ""), ("data", "/srv/a/b", "")]);
        let containers = json!([{"name": "a", "volumeMounts": first}, {"name": "b", "volumeMounts": second}]);
        let spec: PodSpec = serde_json::from_value(json!({ "containers": containers })).unwrap();
        assert_eq!(mount_points(&spec, "map"), BTreeSet::from(["a/b".to_owned(), "tls".to_owned()]));
        assert_eq!(mount_points(&spec, "data"), BTreeSet::new());
    }

    fn token_file(spec: &serde_json::Value) -> (u32, Option<u32>) {
        let source = json!({"sources": [{"serviceAccountToken": {"path": "token"}}]});
        let volume = serde_json::from_value(json!({"name": "v", "projected": source})).unwrap();
        let pod = serde_json::from_value(json!({ "spec": spec })).unwrap();
        let mut tokens = Tokens::default();
        tokens.put(TokenKey::new("", None), "t".to_owned(), Duration::from_secs(3600), UnixMillis(0));
        let (host, node) = ([10, 0, 0, 1].into(), NodeResources::default());
        let context = DownwardApiContext { pod: &pod, addresses: None, host, node_name: "n1", node };
        let files = render(&volume, &References::default().with_tokens(tokens), &context).unwrap();
        (files["token"].mode, files["token"].owner)
    }

    #[test]
    fn token_is_private_to_the_single_user_or_fs_group() {
        let check = |pod: serde_json::Value, contexts: [serde_json::Value; 2], expect: (u32, Option<u32>)| {
            let containers = contexts.map(|context| json!({"name": "c", "securityContext": context}));
            let mut spec = json!({"securityContext": pod, "containers": containers});
            assert_eq!(token_file(&spec), expect, "{spec}");
            spec["ephemeralContainers"] = json!([{"name": "look", "securityContext": {"runAsUser": 7}}]);
            assert_eq!(token_file(&spec).1, None, "{spec}");
        };
        let user = |user: i64| json!({"runAsUser": user});
        check(json!({}), [json!({}), json!({})], (0o644, None));
        check(json!({}), [user(1000), json!({})], (0o644, None));
        check(user(1000), [json!({}), user(1001)], (0o644, None));
        check(user(1000), [json!({}), user(1000)], (0o600, Some(1000)));
        check(json!({"fsGroup": 2000}), [json!({}), json!({})], (0o640, None));
        check(json!({"runAsUser": 0, "fsGroup": 2000}), [json!({}), json!({})], (0o640, Some(0)));
    }

    #[test]
    fn paths_stay_within_the_volume() {
        assert_eq!(checked_path("a/b"), Ok("a/b".into()));
        for path in ["", "/a", "../a", "a/../b", "..data", "a/.."] {
            assert_eq!(checked_path(path), Err(FilesError::Path(path.into())), "{path}");
        }
    }
}
