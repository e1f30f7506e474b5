//! A pod's scheduling requirements. Pods with equal requirements are interchangeable to the scheduler.

use std::net::IpAddr;
use std::sync::Arc;

use k8s_openapi::api::core::v1::{Pod, PodSpec};

use super::{DeviceRequirement, PodRules, Resources, SelectorTerm, Toleration, VolumeRequirement, node_affinity};
use crate::encoding::fnv;
use crate::meta::string_map::Labels;
use crate::pod_resources::containers;
use crate::pod_resources::pod::{RequirementKind, occupied};
use crate::{Meta, StringMap};

/// The label that distinguishes the ReplicaSets of a Deployment. Each ReplicaSet is spread separately: the old pods are
/// about to be deleted, and avoiding them would put all new pods on the nodes that had none.
pub const TEMPLATE_HASH_LABEL: &str = "pod-template-hash";

/// Labels that differ between the pods or the revisions of one workload.
pub const PER_POD_LABELS: [&str; 5] = [
    TEMPLATE_HASH_LABEL,
    "controller-revision-hash",
    "statefulset.kubernetes.io/pod-name",
    "apps.kubernetes.io/pod-index",
    "batch.kubernetes.io/job-completion-index",
];

/// Everything that determines where a pod may and should run.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct PodRequirements {
    /// The resources that the pod takes on a node, including one pod slot.
    pub requests: Resources,
    /// The node that the pod is pinned to, if any.
    pub node_name: Option<Arc<str>>,
    /// Labels the node must have.
    pub node_selector: StringMap,
    /// Required node affinity: one of these terms must match. `None` means no constraint; an empty list matches no
    /// node.
    pub affinity: Option<Box<[SelectorTerm]>>,
    /// Preferred node affinity: terms with their weights.
    pub preferred: Box<[(i32, SelectorTerm)]>,
    pub tolerations: Box<[Toleration]>,
    pub host_ports: Box<[HostPort]>,
    /// Whether the pod runs in a user namespace (`hostUsers: false`).
    pub own_users: bool,
    /// The container images, for image locality scoring.
    pub images: Box<[super::images::ImageKey]>,
    /// Inter-pod affinity and topology spread constraints. Most pods have none.
    pub pod_rules: Option<Box<PodRules>>,
    /// The node requirements of each PersistentVolumeClaim. They are not in the pod, so the caller that knows the
    /// claims fills them in.
    pub volumes: Box<[VolumeRequirement]>,
    /// The node requirements of the pod's ResourceClaims, filled in the same way.
    pub devices: Box<[DeviceRequirement]>,
    /// A hash of the namespace and labels, identifying pods to spread apart. Pods of one owner or Service share their
    /// labels.
    pub group: u64,
}

/// A port that a pod binds on the node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostPort {
    /// `TCP`, `UDP` or `SCTP`.
    pub protocol: String,
    /// The host IP; empty means all addresses.
    pub address: String,
    pub port: i32,
}

impl HostPort {
    /// Whether the two ports cannot both be bound on one node.
    pub fn conflicts(&self, other: &Self) -> bool {
        let same_address = self.address.is_empty() || other.address.is_empty() || self.address == other.address;
        same_address && self.port == other.port && self.protocol == other.protocol
    }
}

impl PodRequirements {
    /// Extracts the requirements of a pod.
    pub fn from_pod(pod: &Pod) -> Self {
        let (namespace, labels) = (pod.metadata.namespace.as_deref(), pod.metadata.labels.clone());
        Self::new(pod, namespace.unwrap_or_default(), &labels.unwrap_or_default().into())
    }

    /// Extracts the requirements of a pod whose metadata was decoded separately.
    pub(crate) fn with_meta(pod: &Pod, meta: &Meta) -> Self {
        Self::new(pod, meta.namespace.as_deref().unwrap_or_default(), &meta.labels)
    }

    fn new(pod: &Pod, namespace: &str, labels: &StringMap) -> Self {
        let spread_group = spread_group(namespace, labels);
        let Some(spec) = &pod.spec else { return Self { group: spread_group, ..Self::default() } };
        let (affinity, preferred) = node_affinity::from_pod_spec(spec);
        Self {
            requests: requests(pod),
            node_name: spec.node_name.as_deref().filter(|name| !name.is_empty()).map(Into::into),
            node_selector: spec.node_selector.clone().unwrap_or_default().into(),
            affinity,
            preferred,
            tolerations: spec.tolerations.iter().flatten().map(Toleration::from).collect(),
            host_ports: host_ports(spec).into(),
            own_users: spec.host_users == Some(false),
            images: super::images::of_pod(spec),
            pod_rules: PodRules::of(spec, namespace, labels).map(Box::new),
            volumes: Box::default(),
            devices: Box::default(),
            group: spread_group,
        }
    }

    /// Whether the node selector and required node affinity allow a node with these labels and name.
    pub fn selects(&self, labels: &impl Labels, name: &str) -> bool {
        let selected = self.node_selector.iter().all(|(key, value)| labels.value(key) == Some(value.as_str()));
        let matches_affinity = |terms: &[SelectorTerm]| terms.iter().any(|term| term.matches(labels, name));
        selected && self.affinity.as_deref().is_none_or(matches_affinity)
    }

    /// Returns the single node that the affinity selects by name, as for a DaemonSet pod.
    pub fn target_node(&self) -> Option<&str> {
        if let [only] = self.affinity.as_deref()? { only.only_name() } else { None }
    }

    /// Whether the pod tolerates a taint.
    pub fn tolerates(&self, key: &str, value: &str, effect: &str) -> bool {
        self.tolerations.iter().any(|t| t.accepts(key, value, effect))
    }
}

/// Returns the pod's resource requests, plus one pod slot.
fn requests(pod: &Pod) -> Resources {
    Resources { pods: 1, ..Resources::of(&occupied(pod, RequirementKind::Requests)) }
}

/// Returns the host ports of a pod, sorted.
pub fn host_ports(spec: &PodSpec) -> Vec<HostPort> {
    let ports = containers(spec).flat_map(|c| c.ports.iter().flatten());
    let mut host_ports: Vec<HostPort> = ports
        .filter_map(|p| {
            let port = p.host_port.filter(|port| *port > 0)?;
            let address = p.host_ip.as_deref().map(normalize_host_ip).unwrap_or_default();
            Some(HostPort { protocol: p.protocol.clone().unwrap_or_else(|| "TCP".into()), address, port })
        })
        .collect();
    host_ports.sort();
    host_ports
}

/// Normalizes a host IP, since IPv6 addresses have many spellings. The unspecified address becomes empty.
fn normalize_host_ip(text: &str) -> String {
    match text.parse::<IpAddr>() {
        Ok(address) if address.is_unspecified() => String::new(),
        Ok(address) => address.to_string(),
        Err(_) => text.to_owned(),
    }
}

/// Hashes the spread group. A collision only makes spreading slightly worse.
fn spread_group(namespace: &str, labels: &StringMap) -> u64 {
    let shared =
        labels.iter().filter(|(key, _)| key.as_str() == TEMPLATE_HASH_LABEL || !PER_POD_LABELS.contains(&key.as_str()));
    let keys_and_values = shared.flat_map(|(key, value)| [key.as_str(), value.as_str()]);
    fnv::of_words(std::iter::once(namespace).chain(keys_and_values).map(str::as_bytes))
}
