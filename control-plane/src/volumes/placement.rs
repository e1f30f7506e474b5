//! Chooses a node for a volume, on which the scheduler will accept the volume's pods.

use std::collections::{BTreeMap, BTreeSet};

use tonic::Status;
use xebec_apiserver::cache::Cache;
use xebec_kinds::kinds::{NAMESPACE, NODE, POD};
use xebec_model::Object;
use xebec_model::fit::{Requirement, RequirementOperator, SelectorTerm, VolumeRequirement};
use xebec_model::node::Readiness;
use xebec_model::value::list;
use xebec_proto::task;
use xebec_scheduler::profiles::Profile;
use xebec_scheduler::{Candidate, Decision, Snapshot};

use super::context::Volumes;
use super::local_volume::{LocalVolume, PREVIOUS_NODE};

pub(super) struct Placement {
    pub(super) namespace: String,
    /// `None` if it does not exist yet.
    pub(super) volume: Option<LocalVolume>,
    /// Empty allows any other node.
    pub(super) to: String,
    pub(super) pods: Vec<Object>,
}

impl Volumes {
    pub(super) async fn place(&self, placement: Placement) -> Result<Object, Status> {
        let mut tight = BTreeSet::new();
        if let Some(volume) = placement.volume.as_ref().filter(|_| placement.to.is_empty()) {
            let reports = self.ask_other_nodes(volume).await;
            let most = reports.values().map(|report| report.free_bytes).max().unwrap_or(0);
            let ample = (most / 10).max(most.min(volume.size_bytes()));
            tight.extend(reports.into_iter().filter(|(_, report)| report.free_bytes < ample).map(|(node, _)| node));
        }
        let cache = self.registry.cache().clone();
        let chosen = task::spawn_blocking(move || placement.choose(&cache, &tight)).await;
        chosen.map_err(|error| Status::internal(error.to_string()))?.map_err(Status::failed_precondition)
    }
}

impl Placement {
    /// The nodes with little free space, in `tight`, come last.
    fn choose(&self, cache: &Cache, tight: &BTreeSet<String>) -> Result<Object, String> {
        let mut snapshot = snapshot(cache);
        let mut refusal = None;
        let mut candidates = self.candidates(cache);
        candidates.sort_by_key(|node| tight.contains(&node.meta().name));
        for node in candidates {
            for pod in &self.pods {
                snapshot.remove_pod(&pod.meta().uid);
            }
            let mut staying = self.pods.iter().filter(|pod| pod.meta().deletion_timestamp.is_none());
            match staying.try_for_each(|pod| try_node(&mut snapshot, pod, &node.meta().name)) {
                Ok(()) => return Ok(node),
                Err(reason) => refusal = refusal.or(Some(reason)),
            }
        }
        Err(refusal.unwrap_or_else(|| match self.to.as_str() {
            "" => "no other node is ready and open for pods; join one, or name one with --to".to_owned(),
            to => format!("--to: no node {to:?} is ready and has a directory for volumes; see `xebec get nodes`"),
        }))
    }

    /// A namespace's volumes that shared a node stay together, because a pod that does not exist yet may need several.
    /// Others are spread, because they may be replicas.
    fn candidates(&self, cache: &Cache) -> Vec<Object> {
        let from = self.volume.as_ref().map_or("", |volume| &volume.node);
        let mut ranks: BTreeMap<String, (i64, i64, i64)> = BTreeMap::new();
        for volume in LocalVolume::all(cache) {
            let is_neighbour = volume.claim.namespace == self.namespace;
            let rank = ranks.entry(volume.node.clone()).or_default();
            rank.0 -= i64::from(is_neighbour && volume.annotation(PREVIOUS_NODE) == Some(from));
            rank.1 += i64::from(is_neighbour);
            rank.2 += 1;
        }
        let is_candidate = |node: &Object| {
            let Some(info) = node.node() else { return false };
            let is_open = !self.pods.is_empty() || (!info.unschedulable && info.taints.is_empty());
            let name = &node.meta().name;
            let is_wanted = if self.to.is_empty() { is_open && *name != from } else { *name == self.to };
            is_wanted && info.readiness == Readiness::Ready && info.local_path.is_some()
        };
        let mut nodes: Vec<_> =
            cache.list(&NODE, None).into_iter().map(|node| node.object).filter(is_candidate).collect();
        nodes.sort_by_key(|node| ranks.get(&node.meta().name).copied().unwrap_or_default());
        nodes
    }
}

fn snapshot(cache: &Cache) -> Snapshot {
    let mut snapshot = Snapshot::new();
    for stored in [&NAMESPACE, &NODE, &POD].into_iter().flat_map(|kind| cache.list(kind, None)) {
        let meta = stored.object.meta();
        match (stored.object.node(), stored.object.pod()) {
            (Some(node), _) => snapshot.apply_node(&meta.name, &meta.labels, node),
            (_, Some(pod)) => snapshot.apply_pod(meta, pod),
            _ => snapshot.apply_namespace(&meta.name, Some(&meta.labels)),
        };
    }
    snapshot
}

/// Schedules a pod's successor as if its volume were on the node.
fn try_node(snapshot: &mut Snapshot, pod: &Object, node: &str) -> Result<(), String> {
    let Some(mut info) = pod.pod().cloned() else { return Ok(()) };
    let refusal = |reason: &str| {
        Err(format!(
            "pod {} could not run on node {node} (`xebec volume` with --to and --force ignores this): {reason}",
            pod.meta().name
        ))
    };
    let is_pinned = list(&pod.to_value(), "/metadata/managedFields")
        .iter()
        .any(|entry| entry["fieldsV1"]["f:spec"]["f:nodeName"].is_object());
    if info.node.take().is_some_and(|own| is_pinned && *own != *node) {
        return refusal("it sets nodeName");
    }
    let name =
        Requirement { key: "metadata.name".into(), operator: RequirementOperator::In, values: vec![node.into()] };
    info.demand.node_name = None;
    info.demand.volumes =
        [VolumeRequirement::Reach(Some(vec![SelectorTerm { labels: Vec::new(), fields: vec![name] }]))].into();
    info.preempts = false;
    let candidate =
        Candidate { meta: pod.meta(), pod: &info, demand: &info.demand, profile: Profile::standard(), is_due: true };
    match snapshot.schedule(&[candidate]).pop() {
        Some(Decision::Unfit { why, .. }) => refusal(&why.to_string()),
        _ => Ok(()),
    }
}
