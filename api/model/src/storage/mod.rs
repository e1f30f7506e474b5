//! Claims and volumes: which can be bound together, and from which nodes a volume is accessible. The controllers, the
//! scheduler and delivery to nodes all use the same data.

mod attachment;
pub mod builtin_drivers;
mod claim;
mod csi;
mod volume;

pub use attachment::AttachmentInfo;
pub use claim::ClaimInfo;
pub use csi::{CsiVolumeInfo, digest, unique_volume_name};
pub use volume::{ClaimRef, VolumeInfo};

/// The provisioner of node-local directories, and the finalizer of its volumes. The node that holds a directory removes
/// the finalizer once the directory is deleted.
pub const LOCAL_PATH: &str = "xebec.dev/local-path";
/// Node annotation: the base directory of local-path volumes. A node without it provides none.
pub const LOCAL_PATH_DIRECTORY: &str = "xebec.dev/local-path-directory";
/// Annotation of a local volume: `true` once a pod has had it. Its node then creates no empty directory or file system
/// in place of a missing one.
pub const USED: &str = "xebec.dev/used";
/// Volume annotation: the ID of the move or restore that keeps new pods off the volume.
pub const TRANSFER: &str = "xebec.dev/transfer";
/// The provisioner of classes whose volumes are created manually.
pub const NO_PROVISIONER: &str = "kubernetes.io/no-provisioner";

/// StorageClass annotation: the class is the default for claims that name none.
pub const DEFAULT_CLASS: &str = "storageclass.kubernetes.io/is-default-class";
/// On a claim: the node of its first consumer, where the volume is to be provisioned. On a local-path volume: the node
/// that holds it.
pub const SELECTED_NODE: &str = "volume.kubernetes.io/selected-node";
/// Claim annotation: binding is complete.
pub const BIND_COMPLETED: &str = "pv.kubernetes.io/bind-completed";
/// Claim or volume annotation: the controller chose the binding, and may undo it.
pub const BOUND_BY_CONTROLLER: &str = "pv.kubernetes.io/bound-by-controller";
/// Volume annotation: the provisioner that created the volume and will delete it.
pub const PROVISIONED_BY: &str = "pv.kubernetes.io/provisioned-by";

/// VolumeAttachment annotation: no pod on the node needs the volume, so the node must not start using it. The value is
/// `true`, or the time since which an unready node has still had the volume in use.
pub const UNNEEDED: &str = "xebec.dev/unneeded";

/// Finalizers that admission adds and a controller removes, so that an object in use is not deleted.
pub const CLAIM_PROTECTION: &str = "kubernetes.io/pvc-protection";
pub const VOLUME_PROTECTION: &str = "kubernetes.io/pv-protection";
pub const ATTRIBUTES_CLASS_PROTECTION: &str = "kubernetes.io/vac-protection";

/// The legacy annotation that preceded `storageClassName`.
const LEGACY_CLASS_ANNOTATION: &str = "volume.beta.kubernetes.io/storage-class";
/// The volume mode of raw block devices. All other claims and volumes are file systems.
const BLOCK: &str = "Block";
