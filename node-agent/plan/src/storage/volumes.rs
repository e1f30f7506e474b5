//! Resolves where the files of a pod's PVC, inline CSI and NFS volumes are on this node, and which volumes get
//! the pod's SELinux label.

use std::path::{Component, Path, PathBuf};

use k8s_openapi::api::core::v1::{
    Container, HostPathVolumeSource, PersistentVolume, PersistentVolumeSpec, Pod, Volume,
};
use serde::Serialize;
use xebec_model::pod_resources::containers;
use xebec_model::storage::{LOCAL_PATH, PROVISIONED_BY, builtin_drivers};

use crate::desired::references::References;
use crate::storage::nfs::NfsMount;

/// Location of a volume's files.
#[derive(Clone, Debug, PartialEq)]
pub enum VolumeLocation {
    /// A node-managed directory with this name, created for the claim if it does not exist.
    Kept(String),
    /// A directory that must already exist.
    Local(PathBuf),
    /// Handled like a pod's hostPath volume.
    Host(HostPathVolumeSource),
    /// A block device that must already exist.
    Device(PathBuf),
    /// The path at which a CSI driver publishes the volume for the pod.
    Driver {
        /// Name of the volume's directory.
        name: String,
        /// Whether it is a raw block volume.
        is_block: bool,
    },
    /// An NFS export.
    Nfs(NfsMount),
}

/// Why a claim cannot be mounted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClaimError {
    /// The claim is not bound to a volume yet.
    #[error("error processing PVC {0}: PVC is not bound")]
    Unbound(String),
    /// The claim of a generic ephemeral volume is not owned by the pod.
    #[error("PVC {claim} was not created for pod {pod} (pod is not owner)")]
    Foreign { claim: String, pod: String },
    /// The volume cannot be used on this node.
    #[error("{0}")]
    Refused(String),
    /// The pod mounts a block volume as a file system, or the reverse.
    #[error("volume {volume} has volumeMode {mode}, but is specified in {field}")]
    Mode {
        /// Name of the volume in the pod.
        volume: String,
        /// The actual `volumeMode`.
        mode: &'static str,
        /// The container field that references the volume.
        field: &'static str,
    },
    /// The CSI driver requires an attachment that does not exist yet. The pod waits for it.
    #[error("volume \"{0}\" is not attached to this node yet")]
    Unattached(String),
    /// The volume is not attached because the driver has reached its volume limit on this node. This may be temporary.
    #[error("Node has reached its volume attachment limit: driver {driver} has no room for volume \"{volume}\"")]
    NoRoom { driver: String, volume: String },
    /// A Secret that the CSI driver needs is missing or is not text.
    #[error("secret \"{0}\" not found, or its data is not text")]
    Secret(String),
    /// The CSI driver requires a service account token that no master has issued yet.
    #[error("the service account token for driver {0} has not been issued yet")]
    NoToken(String),
    /// The CSI driver does not support this volume lifecycle mode.
    #[error("volume mode {mode:?} not supported by driver {driver}")]
    Lifecycle {
        driver: String,
        /// `Ephemeral` or `Persistent`.
        mode: &'static str,
    },
    /// Two volumes of the pod would share a directory or a CSI volume handle.
    #[error("the pod has another volume with the name or the volumeHandle of \"{0}\"")]
    SameName(String),
    /// The volume uses a feature that this node does not support.
    #[error("persistent volume \"{volume}\" has {field}, which this node does not support")]
    Unserved { volume: String, field: String },
}

/// Returns the name of the PVC behind a pod's volume, if any.
pub fn claim(pod: &Pod, volume: &Volume) -> Option<String> {
    let ephemeral_name = || volume.ephemeral.as_ref().map(|_| format!("{}-{}", name(pod), volume.name));
    volume.persistent_volume_claim.as_ref().map(|source| source.claim_name.clone()).or_else(ephemeral_name)
}

/// Returns the location of a volume's files, or `None` if they are in the pod's directory or at its hostPath.
pub fn location(pod: &Pod, volume: &Volume, references: &References) -> Option<Result<VolumeLocation, ClaimError>> {
    if volume.csi.is_some() || builtin_drivers::of_volume(volume).is_some() {
        return Some(Ok(VolumeLocation::Driver { name: volume.name.clone(), is_block: false }));
    }
    if let Some(source) = &volume.nfs {
        return Some(Ok(VolumeLocation::Nfs(NfsMount::new(source, &[]))));
    }
    let claim = claim(pod, volume)?;
    let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
    let qualified_name = format!("{namespace}/{claim}");
    let Some(claimed) = references.claimed(&claim) else { return Some(Err(ClaimError::Unbound(qualified_name))) };
    if volume.ephemeral.is_some() && Some(&claimed.owner) != pod.metadata.uid.as_ref() {
        return Some(Err(ClaimError::Foreign { claim: qualified_name, pod: format!("{namespace}/{}", name(pod)) }));
    }
    if !claimed.refusal.is_empty() {
        return Some(Err(ClaimError::Refused(claimed.refusal.clone())));
    }
    Some(check_mode(pod, volume, is_block(&claimed.volume)).and_then(|()| source(&claimed.volume)))
}

fn is_block(volume: &PersistentVolume) -> bool {
    volume.spec.as_ref().is_some_and(|spec| spec.volume_mode.as_deref() == Some("Block"))
}

/// Checks that block volumes are used only in `volumeDevices`, and other volumes only in `volumeMounts`.
fn check_mode(pod: &Pod, volume: &Volume, is_block: bool) -> Result<(), ClaimError> {
    let name = &volume.name;
    let mounts = |container: &Container| container.volume_mounts.iter().flatten().any(|mount| mount.name == *name);
    let devices = |container: &Container| container.volume_devices.iter().flatten().any(|device| device.name == *name);
    let all_containers = || pod.spec.iter().flat_map(containers);
    let mode_error = |mode, field| Err(ClaimError::Mode { volume: name.clone(), mode, field });
    if is_block && all_containers().any(mounts) {
        return mode_error("Block", "volumeMounts");
    }
    if !is_block && all_containers().any(devices) {
        return mode_error("Filesystem", "volumeDevices");
    }
    Ok(())
}

fn name(pod: &Pod) -> &str {
    pod.metadata.name.as_deref().unwrap_or_default()
}

fn source(volume: &PersistentVolume) -> Result<VolumeLocation, ClaimError> {
    let name = volume.metadata.name.clone().unwrap_or_default();
    let default = PersistentVolumeSpec::default();
    let spec = volume.spec.as_ref().unwrap_or(&default);
    let (is_block, options) = (is_block(volume), spec.mount_options.as_deref().unwrap_or_default());
    if spec.csi.is_some() {
        return Ok(VolumeLocation::Driver { name, is_block });
    }
    if let Some(source) = spec.nfs.as_ref().filter(|_| !is_block) {
        return Ok(VolumeLocation::Nfs(NfsMount::new(source, options)));
    }
    let unsupported = [(is_block && spec.local.is_none(), "volumeMode: Block"), (!options.is_empty(), "mountOptions")];
    let unsupported =
        unsupported.into_iter().find(|(is_requested, _)| *is_requested).map(|(_, field)| field.to_owned());
    let is_other_source = spec.local.is_none() && spec.host_path.is_none();
    if let Some(field) = unsupported.or_else(|| is_other_source.then(|| source_field(spec))) {
        return Err(ClaimError::Unserved { volume: name, field });
    }
    let provisioner = volume.metadata.annotations.as_ref().and_then(|annotations| annotations.get(PROVISIONED_BY));
    let is_local_path =
        provisioner.is_some_and(|provisioner_name| provisioner_name == LOCAL_PATH) && is_plain_name(&name);
    match (&spec.local, &spec.host_path) {
        // A volume that points to this directory under another name is a copy, and is not managed by the node.
        (Some(local), _) if is_local_path && Path::new(&local.path).file_name() == Some(name.as_ref()) => {
            Ok(VolumeLocation::Kept(name))
        }
        (Some(local), _) if is_block => Ok(VolumeLocation::Device(PathBuf::from(&local.path))),
        (Some(local), _) => Ok(VolumeLocation::Local(PathBuf::from(&local.path))),
        (None, host) => Ok(VolumeLocation::Host(host.clone().unwrap_or_default())),
    }
}

/// Fields that all volume types share.
const COMMON_FIELDS: [&str; 10] = [
    "accessModes",
    "capacity",
    "claimRef",
    "mountOptions",
    "name",
    "nodeAffinity",
    "persistentVolumeReclaimPolicy",
    "storageClassName",
    "volumeAttributesClassName",
    "volumeMode",
];

/// Returns the name of the field that gives the source type of a pod volume or PersistentVolume spec.
pub fn source_field(volume: &impl Serialize) -> String {
    let fields = serde_json::to_value(volume).unwrap_or_default();
    let mut names = fields.as_object().into_iter().flatten().map(|(name, _)| name.clone());
    names.find(|name| !COMMON_FIELDS.contains(&name.as_str())).unwrap_or_else(|| "no source".to_owned())
}

/// Suggests an alternative to an unsupported volume type.
pub fn suggested_alternative(field: &str) -> &'static str {
    match field {
        "gitRepo" => "have an init container clone the repository into an emptyDir volume",
        _ => "use a CSI driver",
    }
}

/// Whether `name` is a single normal path component, so that it cannot refer to the directory itself or escape from it.
pub fn is_plain_name(name: &str) -> bool {
    let mut parts = Path::new(name).components();
    matches!(parts.next(), Some(Component::Normal(part)) if part == name) && parts.next().is_none()
}

/// Whether a volume is relabelled for the pod. Host paths and files on servers are not.
pub fn is_labelled(volume: &Volume, location: Option<&VolumeLocation>) -> bool {
    match location {
        None => volume.host_path.is_none() && volume.image.is_none(),
        Some(VolumeLocation::Kept(_) | VolumeLocation::Local(_) | VolumeLocation::Driver { .. }) => true,
        Some(VolumeLocation::Host(_) | VolumeLocation::Device(_) | VolumeLocation::Nfs(_)) => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::desired::claimed_volume::ClaimedVolume;

    fn find(source: Value, volume: Value, owner: &str) -> Result<VolumeLocation, String> {
        let mut object = json!({"metadata": {"name": "pvc-1"}, "spec": {}});
        for (field, value) in volume.as_object().unwrap() {
            object[field.as_str()] = value.clone();
        }
        let volume = serde_json::from_value(object).unwrap();
        let mut references = References::default();
        let claimed = ClaimedVolume { volume, owner: owner.to_owned(), ..ClaimedVolume::default() };
        references.put_claimed("web-own", claimed);
        let container = json!({"name": "c", "volumeDevices": [{"name": "device", "devicePath": "/dev/a"}],
            "volumeMounts": [{"name": "v", "mountPath": "/v"}]});
        let pod =
            json!({"metadata": {"name": "web", "namespace": "shop", "uid": "u1"}, "spec": {"containers": [container]}});
        let found =
            location(&serde_json::from_value(pod).unwrap(), &serde_json::from_value(source).unwrap(), &references);
        found.unwrap().map_err(|error| error.to_string())
    }

    #[test]
    fn claim_location_follows_volume_source() {
        let named = json!({"name": "v", "persistentVolumeClaim": {"claimName": "web-own"}});
        let local = |path: &str| json!({"spec": {"local": {"path": path}}});
        assert_eq!(find(named.clone(), local("/disk/1"), ""), Ok(VolumeLocation::Local("/disk/1".into())));
        let mut managed = local("/elsewhere/pvc-1");
        managed["metadata"] = json!({"name": "pvc-1", "annotations": {PROVISIONED_BY: LOCAL_PATH}});
        assert_eq!(find(named.clone(), managed.clone(), ""), Ok(VolumeLocation::Kept("pvc-1".into())));
        for other in ["..", "copy"] {
            managed["metadata"]["name"] = json!(other);
            assert_eq!(find(named.clone(), managed.clone(), ""), Ok(VolumeLocation::Local("/elsewhere/pvc-1".into())));
        }
        let host = json!({"spec": {"hostPath": {"path": "/srv"}}});
        assert!(matches!(find(named.clone(), host, ""), Ok(VolumeLocation::Host(source)) if source.path == "/srv"));
        let csi = json!({"spec": {"csi": {"driver": "d", "volumeHandle": "h"}, "mountOptions": ["ro"]}});
        assert_eq!(
            find(named.clone(), csi, ""),
            Ok(VolumeLocation::Driver { name: "pvc-1".to_owned(), is_block: false })
        );
        let target = json!({"spec": {"iscsi": {"targetPortal": "192.0.2.1", "iqn": "iqn.a", "lun": 0}}});
        let driver = VolumeLocation::Driver { name: "pvc-1".to_owned(), is_block: false };
        assert_eq!(find(named.clone(), target, ""), Ok(driver));
        let expected_error = "persistent volume \"pvc-1\" has cephfs, which this node does not support";
        let cephfs = json!({"spec": {"capacity": {"storage": "1Gi"}, "cephfs": {"monitors": []}}});
        assert_eq!(find(named, cephfs, ""), Err(expected_error.to_owned()));
        let other = json!({"name": "v", "persistentVolumeClaim": {"claimName": "other"}});
        assert_eq!(find(other, json!({}), ""), Err("error processing PVC shop/other: PVC is not bound".to_owned()));
    }

    #[test]
    fn unsupported_volume_type_is_named_with_alternative() {
        let field = |volume: Value| source_field(&serde_json::from_value::<Volume>(volume).unwrap());
        let cloned = field(json!({"name": "site", "gitRepo": {"repository": "https://git.example.com/site"}}));
        assert_eq!((cloned.as_str(), suggested_alternative(&cloned).contains("init container")), ("gitRepo", true));
        assert!(
            suggested_alternative(&field(json!({"name": "a", "rbd": {"image": "i", "monitors": []}}))).contains("CSI")
        );
    }

    #[test]
    fn volume_mode_must_match_container_usage() {
        let claimed = |name: &str| json!({"name": name, "persistentVolumeClaim": {"claimName": "web-own"}});
        let local = |mode: &str| json!({"spec": {"volumeMode": mode, "local": {"path": "/dev/sdb"}}});
        assert_eq!(find(claimed("device"), local("Block"), ""), Ok(VolumeLocation::Device("/dev/sdb".into())));
        let expected_error = "volume v has volumeMode Block, but is specified in volumeMounts";
        assert_eq!(find(claimed("v"), local("Block"), ""), Err(expected_error.to_owned()));
        let expected_error = "volume device has volumeMode Filesystem, but is specified in volumeDevices";
        assert_eq!(find(claimed("device"), local("Filesystem"), ""), Err(expected_error.to_owned()));
    }

    #[test]
    fn ephemeral_claim_must_be_owned_by_pod() {
        let ephemeral_volume = json!({"name": "own", "ephemeral": {}});
        let local = json!({"spec": {"local": {"path": "/disk/1"}}});
        assert_eq!(find(ephemeral_volume.clone(), local.clone(), "u1"), Ok(VolumeLocation::Local("/disk/1".into())));
        let expected_error = "PVC shop/web-own was not created for pod shop/web (pod is not owner)";
        assert_eq!(find(ephemeral_volume, local, "u0"), Err(expected_error.to_owned()));
    }

    #[test]
    fn nfs_volume_uses_mount_options() {
        let nfs = json!({"server": "nas", "path": "/srv"});
        let mount = |options: &[String]| {
            VolumeLocation::Nfs(NfsMount::new(&serde_json::from_value(nfs.clone()).unwrap(), options))
        };
        let claimed = |name: &str| json!({"name": name, "persistentVolumeClaim": {"claimName": "web-own"}});
        let volume = |mode: &str| json!({"spec": {"nfs": nfs, "mountOptions": ["soft"], "volumeMode": mode}});
        assert_eq!(find(claimed("v"), volume("Filesystem"), ""), Ok(mount(&["soft".to_owned()])));
        assert!(find(claimed("device"), volume("Block"), "").unwrap_err().contains("volumeMode: Block"));
        assert_eq!(find(json!({"name": "v", "nfs": nfs}), json!({}), ""), Ok(mount(&[])));
    }

    #[test]
    fn plain_name_cannot_escape_directory() {
        for (name, expect) in
            [("pvc-1", true), ("", false), (".", false), ("..", false), ("a/b", false), ("a/.", false), ("/a", false)]
        {
            assert_eq!(is_plain_name(name), expect, "{name:?}");
        }
    }
}
