//! Copies a node's zone and region labels to its pods, so that containers can read them through the downward API.

use std::sync::Arc;

use serde_json::{Value, json};
use xebec_kinds::kinds::NODE;
use xebec_model::Status;
use xebec_model::value::text;

use crate::admission::{Admission, AdmissionRequest};
use crate::cache::Cache;

const LABELS: [&str; 2] = ["topology.kubernetes.io/region", "topology.kubernetes.io/zone"];

/// Labels pods that are written with `nodeName` set. Other pods are labelled when they are bound.
pub struct TopologyLabels {
    cache: Arc<Cache>,
}

impl TopologyLabels {
    /// Looks up nodes in `cache`.
    pub fn new(cache: Arc<Cache>) -> Self {
        Self { cache }
    }
}

impl Admission for TopologyLabels {
    fn name(&self) -> &'static str {
        "PodTopologyLabels"
    }

    fn mutate(&self, request: &mut AdmissionRequest<'_>) -> Result<(), Status> {
        let is_pod = request.creates("pods") || request.updates("pods");
        if let Some(node) = text(request.object, "/spec/nodeName").filter(|_| is_pod).map(str::to_owned) {
            copy_topology_labels(request.object, &self.cache, &node);
        }
        Ok(())
    }
}

/// Copies the topology labels of the node to the pod, if the node exists.
pub(crate) fn copy_topology_labels(pod: &mut Value, cache: &Cache, node: &str) {
    let Some(node) = cache.get(&NODE, None, node) else { return };
    for name in LABELS {
        if let Some(label_value) = node.object.meta().labels.get(name) {
            pod["metadata"]["labels"][name] = json!(label_value);
        }
    }
}
