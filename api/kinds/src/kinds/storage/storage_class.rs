//! StorageClass: how volumes of a class are provisioned.

use serde_json::{Value, json};
use xebec_model::{FieldErrors, kinds as descriptors, names};

use crate::checks::rule::FieldRule;
use crate::columns::{Cell, Column, cells, storage};
use crate::defaults::FieldDefault;
use crate::kind::{Kind, Strategy};
use crate::validation;

pub static STORAGE_CLASS: Kind = Kind {
    shown_deleted: true,
    columns: &[
        Column { cell: Cell::Of(storage::name_of_class), ..Column::NAME },
        Column::text("Provisioner", "The provisioner that creates the volumes.", |o, _| {
            cells::plain(o, "/provisioner")
        }),
        Column::text("ReclaimPolicy", "What happens to a volume when its claim is deleted.", |o, _| {
            cells::scalar(o, "/reclaimPolicy", "Delete")
        }),
        Column::text("VolumeBindingMode", "When volumes are provisioned and bound.", |o, _| {
            cells::scalar(o, "/volumeBindingMode", "Immediate")
        }),
        Column::text("AllowVolumeExpansion", "Whether claims can be expanded.", |o, _| may_expand(o)),
        Column::AGE,
    ],
    defaults: &[FieldDefault::text("reclaimPolicy", "Delete"), FieldDefault::text("volumeBindingMode", "Immediate")],
    rules: &[
        FieldRule::required("provisioner"),
        FieldRule::one_of("reclaimPolicy", &["Delete", "Retain"]),
        FieldRule::one_of("volumeBindingMode", &["Immediate", "WaitForFirstConsumer"]),
        FieldRule::required("allowedTopologies[].matchLabelExpressions[].key"),
        FieldRule::named("allowedTopologies[].matchLabelExpressions[].key", names::qualified_name),
        FieldRule::distinct("allowedTopologies[].matchLabelExpressions", &["key"]),
        FieldRule::distinct("allowedTopologies[].matchLabelExpressions[].values", &[]),
        FieldRule::required("allowedTopologies[].matchLabelExpressions[].values"),
        FieldRule::immutable("provisioner"),
        FieldRule::immutable("parameters"),
        FieldRule::immutable("reclaimPolicy"),
        FieldRule::immutable("volumeBindingMode"),
    ],
    strategy: &StorageClassStrategy,
    ..Kind::new(&descriptors::STORAGE_CLASS)
};

fn may_expand(class: &Value) -> Value {
    json!((class["allowVolumeExpansion"] == true).to_string())
}

struct StorageClassStrategy;

impl Strategy for StorageClassStrategy {
    fn validate(&self, class: &Value) -> FieldErrors {
        validation::storage::storage_class(class)
    }
}
