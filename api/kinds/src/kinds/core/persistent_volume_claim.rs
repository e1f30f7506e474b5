//! PersistentVolumeClaim: a request for storage.

use serde_json::{Value, json};
use xebec_model::value::text;
use xebec_model::{FieldErrors, kinds as descriptors};

use crate::columns::{Column, cells, storage};
use crate::defaults::{self, FieldDefault};
use crate::kind::{Kind, Strategy};
use crate::validation;

pub static PERSISTENT_VOLUME_CLAIM: Kind = Kind {
    shown_deleted: true,
    columns: &[
        Column::NAME,
        Column::text("Status", "The phase of the claim.", storage::phase),
        Column::text("Volume", "The volume that the claim is bound to.", |o, _| cells::plain(o, "/spec/volumeName")),
        Column::text("Capacity", "The capacity of the bound volume.", |o, _| {
            storage::if_bound(o, |o| cells::scalar(o, "/status/capacity/storage", ""))
        }),
        Column::text("Access Modes", "The access modes of the bound volume.", |o, _| {
            storage::if_bound(o, |o| storage::access_modes(o, "/status/accessModes"))
        }),
        Column::text("StorageClass", "The requested StorageClass.", |o, _| storage::class(o)),
        Column::text("VolumeAttributesClass", "The requested VolumeAttributesClass.", |o, _| {
            cells::or_unset(o, "/spec/volumeAttributesClassName")
        }),
        Column::AGE,
        Column::text("VolumeMode", "Whether the claim is for a file system or a raw block device.", |o, _| {
            cells::or_unset(o, "/spec/volumeMode")
        })
        .wide(),
    ],
    selectable: |o| vec![("status.phase", text(o, "/status/phase").unwrap_or_default().to_owned())],
    defaults: &[FieldDefault::text("spec.volumeMode", "Filesystem")],
    rules: validation::storage::CLAIM_RULES,
    strategy: &ClaimStrategy,
    ..Kind::new(&descriptors::PERSISTENT_VOLUME_CLAIM)
};

struct ClaimStrategy;

impl Strategy for ClaimStrategy {
    fn prepare_create(&self, claim: &mut Value) {
        claim["status"] = json!({ "phase": "Pending" });
        defaults::volume::data_sources(claim);
    }

    fn prepare_update(&self, new: &mut Value, _old: &Value) {
        defaults::volume::data_sources(new);
    }

    fn validate(&self, claim: &Value) -> FieldErrors {
        validation::storage::claim(claim)
    }

    fn validate_update(&self, new: &Value, old: &Value) -> FieldErrors {
        validation::storage::claim_update(new, old)
    }
}
