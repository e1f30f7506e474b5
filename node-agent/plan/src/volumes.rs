//! The volumes of a pod's claims, and those that storage drivers make for it alone: where on this node their files are.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use k8s_openapi::api::core::v1::{
    Container, HostPathVolumeSource, PersistentVolume, PersistentVolumeSpec, Pod, Volume,
};
use serde::Serialize;
use xebec_api::pod::containers;
use xebec_api::storage::{LOCAL_PATH, PROVISIONED_BY, own_drivers};

use crate::csi::Hidden;
use crate::nfs::NfsMount;
use crate::references::References;

/// What a claim has got, by the word of the masters.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClaimedVolume {
    /// The volume.
    pub volume: PersistentVolume,
    /// Why it cannot be used on this node; empty if it can.
    pub refusal: String,
    /// The pod that the claim was made for, by its uid; empty: it is for any.
    pub owner: String,
    /// The Secrets that its storage driver needs, by namespace and name.
    pub secrets: BTreeMap<(String, String), Hidden>,
    /// What has come of attaching it to this node; absent: nobody has asked for that.
    pub attachment: Option<Attachment>,
    /// It has grown, and its file system is to follow.
    pub grows: bool,
}

/// What has come of attaching a volume to this node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attachment {
    /// It is attached.
    pub attached: bool,
    /// What its storage driver needs to know of that.
    pub metadata: BTreeMap<String, String>,
    /// It is not, for its storage driver can have no more volumes here.
    pub exhausted: bool,
}

/// Where the files of a volume are.
#[derive(Clone, Debug, PartialEq)]
pub enum VolumeLocation {
    /// A directory of this name that the node keeps for the claim, and makes if it is not there.
    Kept(String),
    /// A directory that must be there.
    Local(PathBuf),
    /// As a pod's own hostPath volume.
    Host(HostPathVolumeSource),
    /// A device that must be there.
    Device(PathBuf),
    /// Where a storage driver puts it for the pod.
    Driver {
        /// By what name its directory is called.
        name: String,
        /// It is a device.
        is_block: bool,
    },
    /// On a server.
    Nfs(NfsMount),
}

/// A claim gives no files to mount.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClaimError {
    /// It has no volume yet.
    #[error("error processing PVC {0}: PVC is not bound")]
    Unbound(String),
    /// A pod's own claim is somebody else's.
    #[error("PVC {claim} was not created for pod {pod} (pod is not owner)")]
    Foreign {
        /// The claim.
        claim: String,
        /// The pod.
        pod: String,
    },
    /// The volume is not for this node.
    #[error("{0}")]
    Refused(String),
    /// The pod wants files of a device, or the other way round.
    #[error("volume {volume} has volumeMode {mode}, but is specified in {field}")]
    Mode {
        /// The pod's volume.
        volume: String,
        /// What it is.
        mode: &'static str,
        /// How the pod has it.
        field: &'static str,
    },
    /// Its storage driver needs it attached to the node, and it is not. That is waited for.
    #[error("volume \"{0}\" is not attached to this node yet")]
    Unattached(String),
    /// The same, for the driver can have no more volumes here. That can change, for a while.
    #[error("Node has reached its volume attachment limit: driver {driver} has no room for volume \"{volume}\"")]
    NoRoom {
        /// The driver.
        driver: String,
        /// The volume.
        volume: String,
    },
    /// Its storage driver needs a Secret.
    #[error("secret \"{0}\" not found, or what is in it is not text")]
    Secret(String),
    /// Its storage driver wants a token of the pod's account, and no master has given one yet.
    #[error("the service account's token for driver {0} has not come yet")]
    NoToken(String),
    /// Its storage driver makes no volumes of this kind.
    #[error("volume mode {mode:?} not supported by driver {driver}")]
    Lifecycle {
        /// The driver.
        driver: String,
        /// `Ephemeral` or `Persistent`.
        mode: &'static str,
    },
    /// Two volumes of the pod would have the same directory, or are the same to their storage driver.
    #[error("the pod has another volume with the name or the volumeHandle of \"{0}\"")]
    SameName(String),
    /// The volume asks for what this node does not do.
    #[error("persistent volume \"{volume}\" has {field}, which this node does not serve")]
    Unserved {
        /// The volume.
        volume: String,
        /// The field.
        field: String,
    },
}

/// The claim of a pod's volume, if it has one, by name.
pub fn claim(pod: &Pod, volume: &Volume) -> Option<String> {
    let own = || volume.ephemeral.as_ref().map(|_| format!("{}-{}", name(pod), volume.name));
    volume.persistent_volume_claim.as_ref().map(|source| source.claim_name.clone()).or_else(own)
}

/// Where the files of a pod's volume are; absent: they are in the pod's own directory, or where its hostPath says.
pub fn location(pod: &Pod, volume: &Volume, references: &References) -> Option<Result<VolumeLocation, ClaimError>> {
    if volume.csi.is_some() || own_drivers::of_volume(volume).is_some() {
        return Some(Ok(VolumeLocation::Driver { name: volume.name.clone(), is_block: false }));
    }
    if let Some(source) = &volume.nfs {
        return Some(Ok(VolumeLocation::Nfs(NfsMount::new(source, &[]))));
    }
    let claim = claim(pod, volume)?;
    let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
    let full = format!("{namespace}/{claim}");
    let Some(claimed) = references.claimed(&claim) else { return Some(Err(ClaimError::Unbound(full))) };
    if volume.ephemeral.is_some() && Some(&claimed.owner) != pod.metadata.uid.as_ref() {
        return Some(Err(ClaimError::Foreign { claim: full, pod: format!("{namespace}/{}", name(pod)) }));
    }
    if !claimed.refusal.is_empty() {
        return Some(Err(ClaimError::Refused(claimed.refusal.clone())));
    }
    Some(check_mode(pod, volume, is_block(&claimed.volume)).and_then(|()| source(&claimed.volume)))
}

fn is_block(volume: &PersistentVolume) -> bool {
    volume.spec.as_ref().is_some_and(|spec| spec.volume_mode.as_deref() == Some("Block"))
}

/// A device is given to containers as such, everything else is mounted.
fn check_mode(pod: &Pod, volume: &Volume, is_block: bool) -> Result<(), ClaimError> {
    let name = &volume.name;
    let mounts = |one: &Container| one.volume_mounts.iter().flatten().any(|mount| mount.name == *name);
    let devices = |one: &Container| one.volume_devices.iter().flatten().any(|device| device.name == *name);
    let all = || pod.spec.iter().flat_map(containers);
    let wrong = |mode, field| Err(ClaimError::Mode { volume: name.clone(), mode, field });
    if is_block && all().any(mounts) {
        return wrong("Block", "volumeMounts");
    }
    if !is_block && all().any(devices) {
        return wrong("Filesystem", "volumeDevices");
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
    let unserved = [(is_block && spec.local.is_none(), "volumeMode: Block"), (!options.is_empty(), "mountOptions")];
    let unserved = unserved.into_iter().find(|(is_asked, _)| *is_asked).map(|(_, field)| field.to_owned());
    let is_elsewhere = spec.local.is_none() && spec.host_path.is_none();
    if let Some(field) = unserved.or_else(|| is_elsewhere.then(|| field_of(spec))) {
        return Err(ClaimError::Unserved { volume: name, field });
    }
    let provisioner = volume.metadata.annotations.as_ref().and_then(|all| all.get(PROVISIONED_BY));
    let is_ours = provisioner.is_some_and(|by| by == LOCAL_PATH) && is_plain(&name);
    match (&spec.local, &spec.host_path) {
        // The same directory by another volume's name is somebody's copy.
        (Some(local), _) if is_ours && Path::new(&local.path).file_name() == Some(name.as_ref()) => {
            Ok(VolumeLocation::Kept(name))
        }
        (Some(local), _) if is_block => Ok(VolumeLocation::Device(PathBuf::from(&local.path))),
        (Some(local), _) => Ok(VolumeLocation::Local(PathBuf::from(&local.path))),
        (None, host) => Ok(VolumeLocation::Host(host.clone().unwrap_or_default())),
    }
}

/// What volumes of every sort have.
const COMMON: [&str; 10] = [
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

/// The field by which a pod's volume, or the spec of a PersistentVolume, says what it is.
pub fn field_of(volume: &impl Serialize) -> String {
    let fields = serde_json::to_value(volume).unwrap_or_default();
    let mut names = fields.as_object().into_iter().flatten().map(|(name, _)| name.clone());
    names.find(|name| !COMMON.contains(&name.as_str())).unwrap_or_else(|| "no source".to_owned())
}

/// What to have in place of a volume of this sort, which nodes do not serve.
pub fn instead_of(field: &str) -> &'static str {
    match field {
        "gitRepo" => "have an init container clone the repository into an emptyDir volume",
        _ => "use a storage driver (CSI)",
    }
}

/// Whether a name is that of something in a directory, and neither of the directory nor of what lies elsewhere.
pub fn is_plain(name: &str) -> bool {
    let mut parts = Path::new(name).components();
    matches!(parts.next(), Some(Component::Normal(part)) if part == name) && parts.next().is_none()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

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
    fn a_claims_files_are_where_its_volume_says() {
        let named = json!({"name": "v", "persistentVolumeClaim": {"claimName": "web-own"}});
        let local = |path: &str| json!({"spec": {"local": {"path": path}}});
        assert_eq!(find(named.clone(), local("/disk/1"), ""), Ok(VolumeLocation::Local("/disk/1".into())));
        let mut kept = local("/elsewhere/pvc-1");
        kept["metadata"] = json!({"name": "pvc-1", "annotations": {PROVISIONED_BY: LOCAL_PATH}});
        assert_eq!(find(named.clone(), kept.clone(), ""), Ok(VolumeLocation::Kept("pvc-1".into())));
        for other in ["..", "copy"] {
            kept["metadata"]["name"] = json!(other);
            assert_eq!(find(named.clone(), kept.clone(), ""), Ok(VolumeLocation::Local("/elsewhere/pvc-1".into())));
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
        let refusal = "persistent volume \"pvc-1\" has cephfs, which this node does not serve";
        let cephfs = json!({"spec": {"capacity": {"storage": "1Gi"}, "cephfs": {"monitors": []}}});
        assert_eq!(find(named, cephfs, ""), Err(refusal.to_owned()));
        let other = json!({"name": "v", "persistentVolumeClaim": {"claimName": "other"}});
        assert_eq!(find(other, json!({}), ""), Err("error processing PVC shop/other: PVC is not bound".to_owned()));
    }

    #[test]
    fn what_nodes_do_not_serve_is_named() {
        let field = |volume: Value| field_of(&serde_json::from_value::<Volume>(volume).unwrap());
        let cloned = field(json!({"name": "site", "gitRepo": {"repository": "https://git.example.com/site"}}));
        assert_eq!((cloned.as_str(), instead_of(&cloned).contains("init container")), ("gitRepo", true));
        assert!(instead_of(&field(json!({"name": "a", "rbd": {"image": "i", "monitors": []}}))).contains("CSI"));
    }

    #[test]
    fn a_device_is_no_directory() {
        let claimed = |name: &str| json!({"name": name, "persistentVolumeClaim": {"claimName": "web-own"}});
        let local = |mode: &str| json!({"spec": {"volumeMode": mode, "local": {"path": "/dev/sdb"}}});
        assert_eq!(find(claimed("device"), local("Block"), ""), Ok(VolumeLocation::Device("/dev/sdb".into())));
        let refusal = "volume v has volumeMode Block, but is specified in volumeMounts";
        assert_eq!(find(claimed("v"), local("Block"), ""), Err(refusal.to_owned()));
        let refusal = "volume device has volumeMode Filesystem, but is specified in volumeDevices";
        assert_eq!(find(claimed("device"), local("Filesystem"), ""), Err(refusal.to_owned()));
    }

    #[test]
    fn a_pods_own_claim_was_made_for_it() {
        let own = json!({"name": "own", "ephemeral": {}});
        let local = json!({"spec": {"local": {"path": "/disk/1"}}});
        assert_eq!(find(own.clone(), local.clone(), "u1"), Ok(VolumeLocation::Local("/disk/1".into())));
        let refusal = "PVC shop/web-own was not created for pod shop/web (pod is not owner)";
        assert_eq!(find(own, local, "u0"), Err(refusal.to_owned()));
    }

    #[test]
    fn what_is_on_a_server_is_mounted_with_the_volumes_options() {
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
    fn a_plain_name_leads_nowhere_else() {
        for (name, expect) in
            [("pvc-1", true), ("", false), (".", false), ("..", false), ("a/b", false), ("a/.", false), ("/a", false)]
        {
            assert_eq!(is_plain(name), expect, "{name:?}");
        }
    }
}
