//! The files of configMap, secret, downwardAPI and projected volumes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path};

use k8s_openapi::api::core::v1::{DownwardAPIVolumeFile, KeyToPath, PodSpec, Volume, VolumeMount, VolumeProjection};
use xebec_api::pod::containers;

use crate::env::EnvError;
use crate::field::Surroundings;
use crate::references::{ReferenceKind, References};
use crate::security::only_user;
use crate::tokens::TokenKey;

/// Mode of files that name none.
const DEFAULT_MODE: u32 = 0o644;
const READ_BY_GROUP: u32 = 0o440;
/// Mode of tokens, keys and certificates, if the node knows whose they are.
const PRIVATE: u32 = 0o600;

/// A file of a volume.
#[derive(Clone, PartialEq, Eq)]
pub struct VolumeFile {
    /// What is in it.
    pub content: Vec<u8>,
    /// Its permissions.
    pub mode: u32,
    /// The user that it belongs to, if not to the node's root.
    pub owner: Option<u32>,
}

impl VolumeFile {
    fn new(content: Vec<u8>, mode: u32) -> VolumeFile {
        VolumeFile { content, mode, owner: None }
    }

    /// One that other users of the pod cannot read, if all its containers run as the same user or its volumes belong to a group.
    fn private(content: Vec<u8>, mode: u32, spec: Option<&PodSpec>) -> VolumeFile {
        let owner = spec.and_then(only_user);
        let mode = if owner.is_some() || has_group(spec) { PRIVATE } else { mode };
        VolumeFile { content, mode, owner }
    }
}

impl std::fmt::Debug for VolumeFile {
    /// Without the content, which may be secret.
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{} bytes, mode {:o}", self.content.len(), self.mode)
    }
}

/// Files by their path within the volume.
pub type Files = BTreeMap<String, VolumeFile>;

/// The files of a volume cannot be made.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FilesError {
    /// Something they are made from is missing.
    #[error(transparent)]
    Missing(#[from] EnvError),
    /// A path leads out of the volume.
    #[error("path \"{0}\" is not within the volume")]
    Path(String),
    /// No master has given a token yet.
    #[error("the service account's token has not come yet")]
    NoToken,
    /// This signer has not issued the pod's certificate.
    #[error("signer \"{0}\" has not issued the pod's certificate yet")]
    NoCertificate(String),
    /// There is no such ClusterTrustBundle.
    #[error("clustertrustbundle \"{0}\" not found")]
    NoTrustBundle(String),
    /// A signer has no ClusterTrustBundle with such labels.
    #[error("signerName \"{0}\" and labelSelector match no ClusterTrustBundles")]
    NoneOfSigner(String),
    /// A source that this node does not know how to provide.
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

/// Whether a volume may hold secrets, and so must not reach a disk.
pub fn is_secret(volume: &Volume) -> bool {
    let projected = volume.projected.iter().flat_map(|projected| projected.sources.iter().flatten());
    let secret = |source: &VolumeProjection| {
        source.secret.is_some() || source.service_account_token.is_some() || source.pod_certificate.is_some()
    };
    volume.secret.is_some() || projected.into_iter().any(secret)
}

/// Where containers mount other volumes within this one, as paths in it. They cannot make these directories in what is read-only for them.
pub fn mount_points(spec: &PodSpec, volume: &str) -> BTreeSet<String> {
    let ordinary = containers(spec).map(|one| &one.volume_mounts);
    let ephemeral = spec.ephemeral_containers.iter().flatten().map(|one| &one.volume_mounts);
    ordinary.chain(ephemeral).flatten().flat_map(|mounts| mount_points_among(mounts, volume)).collect()
}

fn mount_points_among(mounts: &[VolumeMount], volume: &str) -> Vec<String> {
    let is_whole = |mount: &&VolumeMount| {
        let parts = [&mount.sub_path, &mount.sub_path_expr];
        mount.name == volume && parts.into_iter().flatten().all(String::is_empty)
    };
    let inner = |outer: &VolumeMount| -> Vec<String> {
        let below = mounts.iter().filter_map(|inner| Path::new(&inner.mount_path).strip_prefix(&outer.mount_path).ok());
        below.filter_map(|path| within(path.to_str()?).ok()).collect()
    };
    mounts.iter().filter(is_whole).flat_map(inner).collect()
}

/// The files of a configMap, secret, downwardAPI or projected volume. If the pod's volumes belong to a group, it may read them all.
pub fn render(volume: &Volume, references: &References, around: &Surroundings<'_>) -> Result<Files, FilesError> {
    let mut files = plain(volume, references, around)?;
    if has_group(around.pod.spec.as_ref()) {
        files.values_mut().for_each(|file| file.mode |= READ_BY_GROUP);
    }
    Ok(files)
}

fn has_group(spec: Option<&PodSpec>) -> bool {
    spec.and_then(|spec| spec.security_context.as_ref()).is_some_and(|context| context.fs_group.is_some())
}

fn plain(volume: &Volume, references: &References, around: &Surroundings<'_>) -> Result<Files, FilesError> {
    if let Some(source) = &volume.config_map {
        let pick = Pick::new(ReferenceKind::ConfigMap, &source.name, source.items.as_deref(), source.optional);
        return pick.files(references, mode(source.default_mode));
    }
    if let Some(source) = &volume.secret {
        let name = source.secret_name.as_deref().unwrap_or_default();
        let pick = Pick::new(ReferenceKind::Secret, name, source.items.as_deref(), source.optional);
        return pick.files(references, mode(source.default_mode));
    }
    if let Some(source) = &volume.downward_api {
        return downward(source.items.as_deref(), mode(source.default_mode), around);
    }
    let Some(source) = &volume.projected else { return Ok(Files::new()) };
    let mut files = Files::new();
    for part in source.sources.iter().flatten() {
        files.extend(projection(part, mode(source.default_mode), references, around)?);
    }
    Ok(files)
}

fn projection(
    part: &VolumeProjection,
    mode: u32,
    references: &References,
    around: &Surroundings<'_>,
) -> Result<Files, FilesError> {
    if let Some(source) = &part.config_map {
        let pick = Pick::new(ReferenceKind::ConfigMap, &source.name, source.items.as_deref(), source.optional);
        return pick.files(references, mode);
    }
    if let Some(source) = &part.secret {
        let pick = Pick::new(ReferenceKind::Secret, &source.name, source.items.as_deref(), source.optional);
        return pick.files(references, mode);
    }
    if let Some(source) = &part.downward_api {
        return downward(source.items.as_deref(), mode, around);
    }
    if let Some(source) = &part.service_account_token {
        let token = references.tokens().get(&TokenKey::of(source)).ok_or(FilesError::NoToken)?;
        let file = VolumeFile::private(token.as_bytes().to_vec(), mode, around.pod.spec.as_ref());
        return Ok(Files::from([(within(&source.path)?, file)]));
    }
    if let Some(source) = &part.cluster_trust_bundle {
        let bundle = references.trust_bundles().shown(source)?;
        let file = VolumeFile::private(bundle, mode, around.pod.spec.as_ref());
        return Ok(Files::from([(within(&source.path)?, file)]));
    }
    let source = part.pod_certificate.as_ref().ok_or(FilesError::Unsupported("projected"))?;
    let issued = references.certificates().get(source);
    let files = issued.ok_or_else(|| FilesError::NoCertificate(source.signer_name.clone()))?.files(source);
    let file = |content: String| VolumeFile::private(content.into_bytes(), mode, around.pod.spec.as_ref());
    files.map(|(path, content)| Ok((within(path)?, file(content)))).collect()
}

struct Pick<'a> {
    kind: ReferenceKind,
    name: &'a str,
    items: Option<&'a [KeyToPath]>,
    optional: bool,
}

impl<'a> Pick<'a> {
    fn new(kind: ReferenceKind, name: &'a str, items: Option<&'a [KeyToPath]>, optional: Option<bool>) -> Pick<'a> {
        Pick { kind, name, items, optional: optional == Some(true) }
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
                    files.insert(within(&item.path)?, file);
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
    around: &Surroundings<'_>,
) -> Result<Files, FilesError> {
    let mut files = Files::new();
    for item in items.unwrap_or_default() {
        let field = item.field_ref.as_ref().map(|selector| (around.field(selector), &selector.field_path));
        let resource = item.resource_field_ref.as_ref();
        let resource = resource.map(|selector| (around.resource(selector, None), &selector.resource));
        let Some((value, name)) = field.or(resource) else { continue };
        let content = value.ok_or_else(|| EnvError::NoField(name.clone()))?.into_bytes();
        files.insert(within(&item.path)?, VolumeFile::new(content, item.mode.map_or(mode, mode_bits)));
    }
    Ok(files)
}

/// A path that stays within the volume, and out of the names that the volume itself uses.
fn within(path: &str) -> Result<String, FilesError> {
    let plain = !path.is_empty() && Path::new(path).components().all(|part| matches!(part, Component::Normal(_)));
    if plain && !path.starts_with("..") { Ok(path.to_owned()) } else { Err(FilesError::Path(path.to_owned())) }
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
    use crate::moment::Moment;
    use crate::resources::NodeSize;
    use crate::tokens::Tokens;

    #[test]
    fn volumes_within_a_volume_have_their_places() {
        let mounts = |all: &[(&str, &str, &str)]| {
            let mount =
                |(name, path, part): &(&str, &str, &str)| json!({"name": name, "mountPath": path, "subPath": part});
            all.iter().map(mount).collect::<Vec<_>>()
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
        tokens.put(TokenKey::new("", None), "t".to_owned(), Duration::from_secs(3600), Moment(0));
        let (host, node) = ([10, 0, 0, 1].into(), NodeSize::default());
        let around = Surroundings { pod: &pod, addresses: None, host, node_name: "n1", node };
        let files = render(&volume, &References::default().with_tokens(tokens), &around).unwrap();
        (files["token"].mode, files["token"].owner)
    }

    #[test]
    fn a_token_is_for_the_only_user_of_the_pod_and_its_group() {
        let check = |pod: serde_json::Value, own: [serde_json::Value; 2], expect: (u32, Option<u32>)| {
            let containers = own.map(|context| json!({"name": "c", "securityContext": context}));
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
        assert_eq!(within("a/b"), Ok("a/b".into()));
        for path in ["", "/a", "../a", "a/../b", "..data", "a/.."] {
            assert_eq!(within(path), Err(FilesError::Path(path.into())), "{path}");
        }
    }
}
