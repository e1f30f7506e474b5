//! RoleBinding: grants a role to subjects within a namespace.

use xebec_model::{kinds as descriptors, names};

use super::binding_common::{BindingStrategy, COLUMNS};
use crate::kind::Kind;

pub static ROLE_BINDING: Kind = Kind {
    name_rule: names::path_segment,
    columns: COLUMNS,
    strategy: &BindingStrategy { roles: &["ClusterRole", "Role"] },
    ..Kind::new(&descriptors::ROLE_BINDING)
};
