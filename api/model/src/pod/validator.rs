//! The API server's rules for pods, for components that read pod specs which the API server has not seen: static pod
//! manifests and scheduler profiles.
//!
//! The rules are in `xebec-kinds`, which implements the trait.

use std::fmt::Debug;

use k8s_openapi::api::core::v1::{NodeAffinity, TopologySpreadConstraint};
use serde_json::Value;

use crate::field::{FieldErrors, FieldPath};
use crate::status::Status;

/// Defaults and validates pods and parts of pod specs.
pub trait PodValidator: Debug + Sync {
    /// Removes nulls and unknown fields from a pod, and returns a warning for each unknown field. Fails if a field has
    /// the wrong type.
    fn prune(&self, pod: &mut Value) -> Result<Vec<String>, Status>;

    /// Applies the defaults and the initial status of a new pod, and returns its validation errors.
    fn default_and_validate(&self, pod: &mut Value) -> FieldErrors;

    /// Returns the unknown fields of a value of the named core API type, such as `NodeAffinity`. If a field has the
    /// wrong type, fails with its path and a message.
    fn unknown_fields(&self, type_name: &str, value: &Value) -> Result<Vec<FieldPath>, (FieldPath, String)>;

    fn node_affinity(&self, affinity: &NodeAffinity, path: &FieldPath, errors: &mut FieldErrors);

    fn topology_spread(&self, constraint: &TopologySpreadConstraint, path: &FieldPath, errors: &mut FieldErrors);
}
