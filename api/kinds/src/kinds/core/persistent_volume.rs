//! PersistentVolume: a piece of storage that outlives the pods that use it.

use serde_json::{Value, json};
use xebec_model::{FieldErrors, kinds as descriptors, names};

use crate::checks::rule::FieldRule;
use crate::columns::{Column, cells, storage};
use crate::defaults::FieldDefault;
use crate::kind::{Kind, Strategy};
use crate::validation;

pub static PERSISTENT_VOLUME: Kind = Kind {
    shown_deleted: true,
    columns: &[
        Column::NAME,
        Column::text("Capacity", "The storage capacity.", |o, _| cells::scalar(o, "/spec/capacity/storage", "")),
        Column::text("Access Modes", "The access modes that the volume supports.", |o, _| {
            storage::access_modes(o, "/spec/accessModes")
        }),
        Column::text("Reclaim Policy", "What happens to the volume when its claim is deleted.", |o, _| {
            cells::plain(o, "/spec/persistentVolumeReclaimPolicy")
        }),
        Column::text("Status", "The phase of the volume.", storage::phase),
        Column::text("Claim", "The claim that the volume is bound to.", |o, _| storage::claim(o)),
        Column::text("StorageClass", "The StorageClass of the volume.", |o, _| storage::class(o)),
        Column::text("VolumeAttributesClass", "The VolumeAttributesClass of the volume.", |o, _| {
            cells::or_unset(o, "/spec/volumeAttributesClassName")
        }),
        Column::text("Reason", "The reason for the current phase.", |o, _| cells::plain(o, "/status/reason")),
        Column::AGE,
        Column::text("VolumeMode", "Whether the volume is a file system or a raw block device.", |o, _| {
            cells::or_unset(o, "/spec/volumeMode")
        })
        .wide(),
    ],
    defaults: &[
        FieldDefault::text("spec.persistentVolumeReclaimPolicy", "Retain"),
        FieldDefault::text("spec.volumeMode", "Filesystem"),
        FieldDefault::text("spec.hostPath.type", ""),
    ],
    rules: &[
        FieldRule::required("spec.capacity"),
        FieldRule::required("spec.capacity.storage"),
        FieldRule::amount("spec.capacity{}"),
        FieldRule::required("spec.accessModes"),
        FieldRule::one_of("spec.accessModes[]", &validation::storage::ACCESS_MODES),
        FieldRule::one_of("spec.persistentVolumeReclaimPolicy", &["Delete", "Recycle", "Retain"]),
        FieldRule::one_of("spec.volumeMode", &["Block", "Filesystem"]),
        FieldRule::named("spec.storageClassName", names::dns_subdomain),
        FieldRule::named("spec.volumeAttributesClassName", names::dns_subdomain),
        FieldRule::required("spec.nodeAffinity.required"),
        FieldRule::required("spec.nodeAffinity.required.nodeSelectorTerms"),
        FieldRule::required("spec.nodeAffinity.required.nodeSelectorTerms[].matchExpressions[].key"),
        FieldRule::named(
            "spec.nodeAffinity.required.nodeSelectorTerms[].matchExpressions[].key",
            names::qualified_name,
        ),
        FieldRule::required("spec.nodeAffinity.required.nodeSelectorTerms[].matchExpressions[].operator"),
        FieldRule::one_of(
            "spec.nodeAffinity.required.nodeSelectorTerms[].matchExpressions[].operator",
            &["DoesNotExist", "Exists", "Gt", "In", "Lt", "NotIn"],
        ),
        FieldRule::one_of("spec.hostPath.type", &validation::pod::volume::HOST_PATH_TYPES),
        FieldRule::named("spec.csi.driver", names::csi_driver),
        FieldRule::required("spec.csi.controllerExpandSecretRef.name"),
        FieldRule::required("spec.csi.controllerExpandSecretRef.namespace"),
        FieldRule::required("spec.csi.controllerPublishSecretRef.name"),
        FieldRule::required("spec.csi.controllerPublishSecretRef.namespace"),
        FieldRule::required("spec.csi.nodeExpandSecretRef.name"),
        FieldRule::required("spec.csi.nodeExpandSecretRef.namespace"),
        FieldRule::required("spec.csi.nodePublishSecretRef.name"),
        FieldRule::required("spec.csi.nodePublishSecretRef.namespace"),
        FieldRule::named("spec.nfs.path", names::absolute_path),
        FieldRule::required("spec.hostPath.path"),
        FieldRule::required("spec.local.path"),
        FieldRule::required("spec.nfs.server"),
        FieldRule::required("spec.nfs.path"),
        FieldRule::required("spec.csi.driver"),
        FieldRule::required("spec.csi.volumeHandle"),
        FieldRule::immutable("spec.volumeMode"),
    ],
    strategy: &PersistentVolumeStrategy,
    ..Kind::new(&descriptors::PERSISTENT_VOLUME)
};

struct PersistentVolumeStrategy;

impl Strategy for PersistentVolumeStrategy {
    fn prepare_create(&self, volume: &mut Value) {
        volume["status"] = json!({ "phase": "Pending" });
    }

    fn validate(&self, volume: &Value) -> FieldErrors {
        validation::storage::volume(volume)
    }

    fn validate_update(&self, new: &Value, old: &Value) -> FieldErrors {
        validation::storage::volume_update(new, old)
    }
}
