//! CSINode: the CSI drivers installed on a node.

use serde_json::Value;
use xebec_model::{FieldErrors, kinds as descriptors, names};

use crate::checks::rule::FieldRule;
use crate::columns::{Column, cells};
use crate::kind::{Kind, Strategy};
use crate::validation;

pub static CSI_NODE: Kind = Kind {
    shown_deleted: true,
    needs_version: true,
    columns: &[
        Column::NAME,
        Column::number("Drivers", "The number of CSI drivers on the node.", |o, _| cells::length(o, "/spec/drivers")),
        Column::AGE,
    ],
    rules: &[
        FieldRule::required("spec.drivers[].name"),
        FieldRule::named("spec.drivers[].name", names::dns_subdomain),
        FieldRule::required("spec.drivers[].nodeID"),
        FieldRule::at_least("spec.drivers[].allocatable.count", 0),
        FieldRule::required("spec.drivers[].topologyKeys[]"),
        FieldRule::named("spec.drivers[].topologyKeys[]", names::qualified_name),
    ],
    strategy: &CsiNodeStrategy,
    ..Kind::new(&descriptors::CSI_NODE)
};

struct CsiNodeStrategy;

impl Strategy for CsiNodeStrategy {
    fn validate(&self, node: &Value) -> FieldErrors {
        validation::storage::csi_node(node)
    }

    fn validate_update(&self, new: &Value, old: &Value) -> FieldErrors {
        validation::storage::csi_node_update(new, old)
    }
}
