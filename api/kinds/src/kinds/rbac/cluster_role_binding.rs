//! ClusterRoleBinding: grants a role to subjects across the cluster.

use xebec_model::{kinds as descriptors, names};

use super::binding_common::{BindingStrategy, COLUMNS};
use crate::kind::Kind;

pub static CLUSTER_ROLE_BINDING: Kind = Kind {
    name_rule: names::path_segment,
    columns: COLUMNS,
    strategy: &BindingStrategy { roles: &["ClusterRole"] },
    ..Kind::new(&descriptors::CLUSTER_ROLE_BINDING)
};
