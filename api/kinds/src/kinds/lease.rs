//! Lease: a time-limited lock, with its holder.

use serde_json::Value;
use xebec_model::field::{FieldErrors, FieldPath};
use xebec_model::kinds as descriptors;
use xebec_model::value::number;

use crate::checks;
use crate::columns::{Column, cells};
use crate::kind::{Kind, Strategy};

pub static LEASE: Kind = Kind {
    needs_version: true,
    columns: &[
        Column::NAME,
        Column::text("Holder", "The identity of the holder.", |o, _| cells::or_none(o, "/spec/holderIdentity")),
        Column::AGE,
    ],
    strategy: &LeaseStrategy,
    ..Kind::new(&descriptors::LEASE)
};

struct LeaseStrategy;

impl Strategy for LeaseStrategy {
    fn validate(&self, lease: &Value) -> FieldErrors {
        let mut errors = FieldErrors::new();
        for (field, min) in [("leaseDurationSeconds", 1), ("leaseTransitions", 0)] {
            let path = FieldPath::new("spec").child(field);
            checks::at_least(&mut errors, &path, number(lease, &format!("/spec/{field}")), min);
        }
        errors
    }
}
