//! VolumeAttributesClass: volume attributes that can be changed while the volume is in use.

use serde_json::Value;
use xebec_model::{FieldErrors, kinds as descriptors, names};

use crate::checks::rule::FieldRule;
use crate::columns::{Cell, Column, cells, storage};
use crate::kind::{Kind, Strategy};
use crate::validation;

pub static VOLUME_ATTRIBUTES_CLASS: Kind = Kind {
    shown_deleted: true,
    columns: &[
        Column { cell: Cell::Of(storage::name_of_class), ..Column::NAME },
        Column::text("DriverName", "The CSI driver that the attributes apply to.", |o, _| {
            cells::plain(o, "/driverName")
        }),
        Column::AGE,
    ],
    rules: &[
        FieldRule::required("driverName"),
        FieldRule::named("driverName", names::dns_subdomain),
        FieldRule::immutable("driverName"),
        FieldRule::immutable("parameters"),
    ],
    strategy: &AttributesStrategy,
    ..Kind::new(&descriptors::VOLUME_ATTRIBUTES_CLASS)
};

struct AttributesStrategy;

impl Strategy for AttributesStrategy {
    fn validate(&self, class: &Value) -> FieldErrors {
        validation::storage::volume_attributes_class(class)
    }
}
