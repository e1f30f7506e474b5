//! How the volumes of a StorageClass are provisioned, and which class is the default.

use std::cmp::Reverse;

use k8s_openapi::api::core::v1::TopologySelectorTerm;
use k8s_openapi::api::storage::v1::StorageClass;

use crate::fit::{Requirement, RequirementOperator, SelectorTerm};
use crate::{Meta, Object, ObjectError};

/// The relevant fields of a StorageClass.
#[derive(Clone, Debug, PartialEq)]
pub struct StorageClassInfo {
    pub provisioner: String,
    /// Whether binding waits until a pod that uses the claim is scheduled.
    pub is_delayed: bool,
    pub reclaim_policy: String,
    /// The allowed topologies: one of these terms must match the node. Empty allows all nodes.
    pub topologies: Vec<SelectorTerm>,
    /// The names of the provisioning options that are set: parameters and mount options. Valid parameters of
    /// the local-path provisioner are left out.
    pub wishes: Vec<String>,
}

impl StorageClassInfo {
    /// Decodes a StorageClass.
    pub fn read(object: &Object) -> Result<Self, ObjectError> {
        let class: StorageClass = object.decode()?;
        let parameters = class.parameters.into_iter().flatten();
        let is_local_path = class.provisioner == crate::storage::LOCAL_PATH;
        let parameters =
            parameters.filter(|(name, value)| !is_local_path || super::local_path::annotation(name, value).is_none());
        let parameters = parameters.map(|(name, _)| format!("parameters.{name}"));
        let options = class.mount_options.into_iter().flatten().next().map(|_| "mountOptions".to_owned());
        Ok(Self {
            provisioner: class.provisioner,
            is_delayed: class.volume_binding_mode.as_deref() == Some("WaitForFirstConsumer"),
            reclaim_policy: class.reclaim_policy.unwrap_or_else(|| "Delete".to_owned()),
            topologies: class.allowed_topologies.iter().flatten().map(term).collect(),
            wishes: parameters.chain(options).collect(),
        })
    }
}

/// Returns the default class: the one with `annotation`. If there are several, the newest wins, so that the default can
/// be replaced without a gap.
pub fn default_of<'a>(classes: impl Iterator<Item = &'a Meta>, annotation: &str) -> Option<&'a Meta> {
    let defaults = classes.filter(|class| class.annotations.get(annotation).is_some_and(|value| value == "true"));
    defaults.min_by_key(|class| (Reverse(class.creation_timestamp.clone()), class.name.clone()))
}

fn term(topology: &TopologySelectorTerm) -> SelectorTerm {
    let requirements = topology.match_label_expressions.iter().flatten();
    let labels = requirements.map(|expression| Requirement {
        key: expression.key.clone(),
        operator: RequirementOperator::In,
        values: expression.values.clone(),
    });
    SelectorTerm { labels: labels.collect(), fields: Vec::new() }
}
