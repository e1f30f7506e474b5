//! CSIStorageCapacity: the remaining capacity of a CSI driver, for one storage class and topology segment.

use xebec_model::{kinds as descriptors, names};

use crate::checks::rule::FieldRule;
use crate::columns::{Column, cells};
use crate::kind::Kind;

pub static CSI_STORAGE_CAPACITY: Kind = Kind {
    needs_version: true,
    columns: &[
        Column::NAME,
        Column::text("StorageClassName", "The StorageClass.", |o, _| cells::plain(o, "/storageClassName")),
        Column::text("Capacity", "The available capacity.", |o, _| cells::scalar(o, "/capacity", "<unset>")),
    ],
    rules: &[
        FieldRule::required("storageClassName"),
        FieldRule::named("storageClassName", names::dns_subdomain),
        FieldRule::selector("nodeTopology"),
        FieldRule::amount("capacity"),
        FieldRule::amount("maximumVolumeSize"),
        FieldRule::immutable("nodeTopology"),
        FieldRule::immutable("storageClassName"),
    ],
    ..Kind::new(&descriptors::CSI_STORAGE_CAPACITY)
};
