//! Builds one CSI request per volume of a pod, from the pod, its claims and the CSIDriver objects.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{CSIPersistentVolumeSource, CSIVolumeSource, SecretReference, Volume};
use k8s_openapi::api::storage::v1::CSIDriverSpec;
use serde_json::{Map, Value, json};
use xebec_model::storage::{builtin_drivers, digest};

use super::{CsiDriverSpecs, allocatable_update_period};
use crate::desired::Desired;
use crate::desired::claimed_volume::ClaimedVolume;
use crate::desired::redacted::RedactedMap;
use crate::desired::references::ReferenceKind;
use crate::desired::tokens::TokenKey;
use crate::resources::whole_units;
use crate::storage::access::is_read_only_many;
use crate::storage::volumes::{ClaimError, VolumeLocation, claim, location};

const READ_WRITE_ONCE: &str = "ReadWriteOnce";
const READ_WRITE_ONCE_POD: &str = "ReadWriteOncePod";
const TOKENS_KEY: &str = "csi.storage.k8s.io/serviceAccount.tokens";

/// A pod's volume that is served by a CSI driver.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DriverVolume {
    pub driver: String,
    /// The driver's ID for the volume.
    pub handle: String,
    /// The name of the volume's directory.
    pub name: String,
    /// Whether this is an inline ephemeral volume, created and deleted with the pod.
    pub is_ephemeral: bool,
    /// Whether this is a raw block volume.
    pub is_block: bool,
    /// Whether the pod mounts it read-only.
    pub read_only: bool,
    /// The file system type; if empty, the driver chooses.
    pub fs_type: String,
    pub mount_options: Vec<String>,
    /// The access mode, such as `ReadWriteOnce`.
    pub access_mode: String,
    /// The volume attributes that the driver returned at provisioning.
    pub context: BTreeMap<String, String>,
    /// The pod information and tokens that the driver requires.
    pub pod_context: RedactedMap,
    /// Secrets for `NodeStageVolume`.
    pub stage_secrets: RedactedMap,
    /// Secrets for `NodePublishVolume`.
    pub publish_secrets: RedactedMap,
    /// The attachment metadata, or `None` if the volume needs no attachment.
    pub attachment: Option<BTreeMap<String, String>>,
    /// The pod's `fsGroup`.
    pub group: Option<i64>,
    /// Whether the node may apply `fsGroup` ownership if the driver does not.
    pub is_given: bool,
    /// Whether the driver requires periodic republishing.
    pub is_renewed: bool,
    /// Set if the volume was expanded and its file system must be resized.
    pub growth: Option<Expansion>,
}

impl DriverVolume {
    /// Whether the access mode is `ReadWriteOncePod`.
    pub fn is_for_one_pod(&self) -> bool {
        self.access_mode == READ_WRITE_ONCE_POD
    }
}

/// The parameters for expanding a file system to the size of its volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expansion {
    /// The volume's capacity.
    pub bytes: i64,
    /// Secrets for `NodeExpandVolume`.
    pub secrets: RedactedMap,
}

/// The reason why no request can be built for one of a pod's volumes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VolumeRequestError {
    /// The volume's name in the pod spec.
    pub volume: String,
    /// The cause of the error.
    pub why: ClaimError,
}

/// Returns the pod's CSI volume requests. Other volume errors are reported later, when the volumes' files are located.
pub fn requests(desired: &Desired, driver_specs: &CsiDriverSpecs) -> Result<Vec<DriverVolume>, VolumeRequestError> {
    let mut driver_volumes: Vec<DriverVolume> = Vec::new();
    for volume in desired.spec().volumes.iter().flatten() {
        let error = |cause| VolumeRequestError { volume: volume.name.clone(), why: cause };
        let Some(found) = request(desired, volume, driver_specs).map_err(error)? else { continue };
        let is_same = |other: &DriverVolume| other.driver == found.driver && other.handle == found.handle;
        match driver_volumes.iter().position(|known| known.name == found.name || is_same(known)) {
            None => driver_volumes.push(found),
            // The pod uses the same claim twice.
            Some(index) if driver_volumes[index].name == found.name && is_same(&driver_volumes[index]) => {
                driver_volumes[index].read_only &= found.read_only
            }
            Some(_) => return Err(error(ClaimError::SameName(found.name))),
        }
    }
    Ok(driver_volumes)
}

/// Returns the names of the drivers that serve the pod's volumes.
pub fn drivers(desired: &Desired) -> impl Iterator<Item = &str> {
    desired.spec().volumes.iter().flatten().filter_map(move |volume| driver_of(desired, volume))
}

/// Returns the service account tokens that the pod's drivers request.
pub fn tokens(desired: &Desired, driver_specs: &CsiDriverSpecs) -> BTreeSet<TokenKey> {
    drivers(desired).filter_map(|name| driver_specs.get(name)).flat_map(token_keys).collect()
}

/// Whether any of the pod's volumes needs a file system resize.
pub fn needs_expansion(desired: &Desired) -> bool {
    let mut claims = desired.spec().volumes.iter().flatten().filter_map(|volume| claim(&desired.pod, volume));
    claims.any(|claim| desired.references.claimed(&claim).is_some_and(|claimed| claimed.grows))
}

fn token_keys(driver: &CSIDriverSpec) -> impl Iterator<Item = TokenKey> {
    let requested = driver.token_requests.iter().flatten();
    requested.map(|other| TokenKey::new(&other.audience, other.expiration_seconds))
}

fn driver_of<'a>(desired: &'a Desired, volume: &'a Volume) -> Option<&'a str> {
    if let Some(source) = &volume.csi {
        return Some(&source.driver);
    }
    if let Some(driver) = builtin_drivers::of_volume(volume) {
        return Some(driver);
    }
    let claimed = desired.references.claimed(&claim(&desired.pod, volume)?)?;
    Some(&claimed.volume.spec.as_ref()?.csi.as_ref()?.driver)
}

fn request(
    desired: &Desired,
    volume: &Volume,
    driver_specs: &CsiDriverSpecs,
) -> Result<Option<DriverVolume>, ClaimError> {
    if let Some(source) = &volume.csi {
        return ephemeral_request(desired, &volume.name, source, driver_specs).map(Some);
    }
    if let Some((source, handle)) = builtin_drivers::inline_csi_source(volume) {
        // The volume exists independently of the pod, so it is not ephemeral.
        let found = ephemeral_request(desired, &volume.name, &source, driver_specs)?;
        return Ok(Some(DriverVolume { handle, is_ephemeral: false, ..found }));
    }
    let location = location(&desired.pod, volume, &desired.references);
    let Some(Ok(VolumeLocation::Driver { name, is_block })) = location else { return Ok(None) };
    let claimed = claim(&desired.pod, volume).and_then(|claim| desired.references.claimed(&claim));
    let Some(claimed) = claimed else { return Ok(None) };
    let Some(source) = claimed.volume.spec.as_ref().and_then(|spec| spec.csi.as_ref()) else { return Ok(None) };
    // Writers on several nodes would corrupt the file system of a built-in driver's volume.
    let read_only = volume.persistent_volume_claim.as_ref().is_some_and(|claim| claim.read_only == Some(true))
        || (builtin_drivers::spec(&source.driver).is_some() && is_read_only_many(desired, volume));
    let partial = DriverVolume { name, is_block, read_only, ..DriverVolume::default() };
    persistent_request(desired, claimed, source, driver_specs.get(&source.driver), partial).map(Some)
}

/// Builds the request for a persistent volume.
fn persistent_request(
    desired: &Desired,
    claimed: &ClaimedVolume,
    source: &CSIPersistentVolumeSource,
    driver_spec: Option<&CSIDriverSpec>,
    partial: DriverVolume,
) -> Result<DriverVolume, ClaimError> {
    check_lifecycle(&source.driver, driver_spec, "Persistent")?;
    let spec = claimed.volume.spec.clone().unwrap_or_default();
    let volume = DriverVolume {
        driver: source.driver.clone(),
        handle: source.volume_handle.clone(),
        fs_type: source.fs_type.clone().unwrap_or_default(),
        mount_options: spec.mount_options.unwrap_or_default(),
        access_mode: spec
            .access_modes
            .and_then(|modes| modes.into_iter().next())
            .unwrap_or_else(|| READ_WRITE_ONCE.to_owned()),
        context: source.volume_attributes.clone().unwrap_or_default(),
        attachment: attachment(claimed, source, driver_spec, &partial.name)?,
        stage_secrets: secret(claimed, source.node_stage_secret_ref.as_ref())?,
        publish_secrets: secret(claimed, source.node_publish_secret_ref.as_ref())?,
        growth: expansion(claimed, source)?,
        ..partial
    };
    for_pod(volume, desired, driver_spec)
}

/// Builds the request for an inline ephemeral volume.
fn ephemeral_request(
    desired: &Desired,
    name: &str,
    source: &CSIVolumeSource,
    driver_specs: &CsiDriverSpecs,
) -> Result<DriverVolume, ClaimError> {
    let driver_specs = driver_specs.get(&source.driver);
    check_lifecycle(&source.driver, driver_specs, "Ephemeral")?;
    let uid = desired.pod.metadata.uid.as_deref().unwrap_or_default();
    let secrets = source.node_publish_secret_ref.as_ref().map(|secret| {
        let found = desired.references.get(ReferenceKind::Secret, &secret.name).and_then(RedactedMap::of);
        found.ok_or_else(|| ClaimError::Secret(secret.name.clone()))
    });
    let volume = DriverVolume {
        driver: source.driver.clone(),
        handle: format!("csi-{}", digest(&format!("{uid}{name}"))),
        name: name.to_owned(),
        is_ephemeral: true,
        read_only: source.read_only == Some(true),
        fs_type: source.fs_type.clone().unwrap_or_default(),
        access_mode: READ_WRITE_ONCE.to_owned(),
        context: source.volume_attributes.clone().unwrap_or_default(),
        publish_secrets: secrets.transpose()?.unwrap_or_default(),
        ..DriverVolume::default()
    };
    for_pod(volume, desired, driver_specs)
}

/// A driver without a CSIDriver object supports only persistent volumes.
fn check_lifecycle(driver: &str, driver_spec: Option<&CSIDriverSpec>, mode: &'static str) -> Result<(), ClaimError> {
    let modes = driver_spec.and_then(|driver| driver.volume_lifecycle_modes.as_ref()).filter(|modes| !modes.is_empty());
    let is_supported = modes.map_or(mode == "Persistent", |modes| modes.iter().any(|other| other == mode));
    if is_supported { Ok(()) } else { Err(ClaimError::Lifecycle { driver: driver.to_owned(), mode }) }
}

/// Returns the attachment metadata, or `None` if the driver needs no attachment. A driver without a CSIDriver object
/// needs it.
fn attachment(
    claimed: &ClaimedVolume,
    source: &CSIPersistentVolumeSource,
    driver_spec: Option<&CSIDriverSpec>,
    name: &str,
) -> Result<Option<BTreeMap<String, String>>, ClaimError> {
    if driver_spec.is_some_and(|driver| driver.attach_required == Some(false)) {
        return Ok(None);
    }
    match &claimed.attachment {
        Some(attachment) if attachment.attached => Ok(Some(attachment.metadata.clone())),
        Some(attachment) if attachment.exhausted && driver_spec.and_then(allocatable_update_period).is_some() => {
            Err(ClaimError::NoRoom { driver: source.driver.clone(), volume: name.to_owned() })
        }
        _ => Err(ClaimError::Unattached(name.to_owned())),
    }
}

fn expansion(claimed: &ClaimedVolume, source: &CSIPersistentVolumeSource) -> Result<Option<Expansion>, ClaimError> {
    if !claimed.grows {
        return Ok(None);
    }
    let size = claimed.volume.spec.as_ref().and_then(|spec| spec.capacity.as_ref()?.get("storage"));
    let secrets = secret(claimed, source.node_expand_secret_ref.as_ref())?;
    Ok(size.map(|size| Expansion { bytes: whole_units(size), secrets }))
}

fn secret(claimed: &ClaimedVolume, reference: Option<&SecretReference>) -> Result<RedactedMap, ClaimError> {
    let Some(reference) = reference else { return Ok(RedactedMap::default()) };
    let key = (reference.namespace.clone().unwrap_or_default(), reference.name.clone().unwrap_or_default());
    claimed.secrets.get(&key).cloned().ok_or_else(|| ClaimError::Secret(format!("{}/{}", key.0, key.1)))
}

/// Fills in the fields that depend on the pod and the CSIDriver object.
fn for_pod(
    mut volume: DriverVolume,
    desired: &Desired,
    driver_spec: Option<&CSIDriverSpec>,
) -> Result<DriverVolume, ClaimError> {
    let context = desired.spec().security_context.as_ref();
    volume.group = context.and_then(|context| context.fs_group);
    volume.is_given = may_apply_fs_group(&volume, driver_spec.and_then(|driver| driver.fs_group_policy.as_deref()));
    let Some(driver) = driver_spec else { return Ok(volume) };
    volume.is_renewed = driver.requires_republish == Some(true);
    if driver.pod_info_on_mount == Some(true) {
        volume.pod_context.0.extend(pod_info(desired, volume.is_ephemeral));
    }
    if let Some(tokens) = tokens_json(desired, &volume.driver, driver)? {
        let in_secrets = driver.service_account_token_in_secrets == Some(true);
        let destination = if in_secrets { &mut volume.publish_secrets } else { &mut volume.pod_context };
        destination.0.insert(TOKENS_KEY.to_owned(), tokens);
    }
    Ok(volume)
}

/// Whether the node may apply the pod's `fsGroup`. Without a policy, it may only for a single-writer access mode with
/// an `fsType`.
fn may_apply_fs_group(volume: &DriverVolume, policy: Option<&str>) -> bool {
    let is_single_writer = matches!(volume.access_mode.as_str(), READ_WRITE_ONCE | READ_WRITE_ONCE_POD);
    let is_allowed = match policy {
        Some("None") => false,
        Some("File") => true,
        _ => is_single_writer && !volume.fs_type.is_empty(),
    };
    is_allowed && !volume.read_only && !volume.is_block
}

fn pod_info(desired: &Desired, is_ephemeral: bool) -> impl Iterator<Item = (String, String)> {
    let metadata = &desired.pod.metadata;
    let text = |text: &Option<String>| text.clone().unwrap_or_default();
    let entries = [
        ("pod.name", text(&metadata.name)),
        ("pod.namespace", text(&metadata.namespace)),
        ("pod.uid", text(&metadata.uid)),
        ("serviceAccount.name", text(&desired.spec().service_account_name)),
        ("ephemeral", is_ephemeral.to_string()),
    ];
    entries.into_iter().map(|(name, value)| (format!("csi.storage.k8s.io/{name}"), value))
}

/// Returns the tokens that the driver requests as JSON by audience, or `None` if it requests none.
fn tokens_json(desired: &Desired, name: &str, driver: &CSIDriverSpec) -> Result<Option<String>, ClaimError> {
    let tokens = desired.references.tokens();
    let mut texts = Map::new();
    for key in token_keys(driver) {
        let issued = tokens.get(&key).zip(tokens.expires_at(&key));
        let (token, expires) = issued.ok_or_else(|| ClaimError::NoToken(name.to_owned()))?;
        texts.insert(key.audience, json!({"token": token, "expirationTimestamp": expires.time()}));
    }
    Ok((!texts.is_empty()).then(|| Value::Object(texts).to_string()))
}

#[cfg(test)]
mod tests;
