//! What a pod asks of a node. Pods with equal demands are interchangeable to the scheduler.

use std::net::IpAddr;
use std::sync::Arc;

use k8s_openapi::api::core::v1::{Pod, PodSpec};

use super::{DeviceNeed, PodRules, Resources, SelectorTerm, Toleration, VolumeNeed, node_affinity};
use crate::amounts::pod::{Sort, taken};
use crate::pod::containers;
use crate::string_map::Labels;
use crate::{Meta, StringMap, fnv};

/// The label that separates the ReplicaSets of a Deployment. Each is spread by itself: the pods of the previous one are about to leave, and
/// avoiding them would put all new pods on the nodes that had none.
pub const TEMPLATE_HASH_LABEL: &str = "pod-template-hash";

/// Labels that differ between the pods or the revisions of one workload.
pub const OWN_LABELS: [&str; 5] = [
    TEMPLATE_HASH_LABEL,
    "controller-revision-hash",
    "statefulset.kubernetes.io/pod-name",
    "apps.kubernetes.io/pod-index",
    "batch.kubernetes.io/job-completion-index",
];

/// Everything that decides where a pod may and should run.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Demand {
    /// What it will take of a node, one pod included.
    pub requests: Resources,
    /// The only node it may run on, if it names one.
    pub node_name: Option<Arc<str>>,
    /// Labels the node must have.
    pub node_selector: StringMap,
    /// Required node affinity: one of these terms must match. `None`: no such rule; empty: nothing matches.
    pub affinity: Option<Box<[SelectorTerm]>>,
    /// Preferred node affinity: terms, and what each is worth.
    pub preferred: Box<[(i32, SelectorTerm)]>,
    /// Which taints it accepts.
    pub tolerations: Box<[Toleration]>,
    /// Ports it takes on the node's own addresses.
    pub host_ports: Box<[HostPort]>,
    /// Whether its users are not to be the node's.
    pub own_users: bool,
    /// The images of its containers, which some nodes may have already.
    pub images: Box<[super::images::ImageKey]>,
    /// What it asks of the pods around it. Most ask nothing.
    pub pod_rules: Option<Box<PodRules>>,
    /// What each of its claims asks of the node. Nobody but who knows the claims can say, so it is added to what the pod says.
    pub volumes: Box<[VolumeNeed]>,
    /// The same of its claims of devices.
    pub devices: Box<[DeviceNeed]>,
    /// Pods to keep apart: namespace and labels, digested. Pods of one owner, and of one service, share their labels.
    pub group: u64,
}

/// A port taken on the node itself.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostPort {
    /// `TCP`, `UDP` or `SCTP`.
    pub protocol: String,
    /// The address it is bound to; empty stands for all.
    pub address: String,
    /// The port.
    pub port: i32,
}

impl HostPort {
    /// Whether both cannot be open on one node.
    pub fn conflicts(&self, other: &Self) -> bool {
        let same_address = self.address.is_empty() || other.address.is_empty() || self.address == other.address;
        same_address && self.port == other.port && self.protocol == other.protocol
    }
}

impl Demand {
    /// Reads a pod.
    pub fn from_pod(pod: &Pod) -> Self {
        let (namespace, labels) = (pod.metadata.namespace.as_deref(), pod.metadata.labels.clone());
        Self::new(pod, namespace.unwrap_or_default(), &labels.unwrap_or_default().into())
    }

    /// Reads a pod whose metadata are elsewhere.
    pub(crate) fn with_meta(pod: &Pod, meta: &Meta) -> Self {
        Self::new(pod, meta.namespace.as_deref().unwrap_or_default(), &meta.labels)
    }

    fn new(pod: &Pod, namespace: &str, labels: &StringMap) -> Self {
        let group = group(namespace, labels);
        let Some(spec) = &pod.spec else { return Self { group, ..Self::default() } };
        let (affinity, preferred) = node_affinity::of(spec);
        Self {
            requests: requests(pod),
            node_name: spec.node_name.as_deref().filter(|name| !name.is_empty()).map(Into::into),
            node_selector: spec.node_selector.clone().unwrap_or_default().into(),
            affinity,
            preferred,
            tolerations: spec.tolerations.iter().flatten().map(Toleration::from).collect(),
            host_ports: host_ports(spec).into(),
            own_users: spec.host_users == Some(false),
            images: super::images::of(spec),
            pod_rules: PodRules::of(spec, namespace, labels).map(Box::new),
            volumes: Box::default(),
            devices: Box::default(),
            group,
        }
    }

    /// Whether node selector and required node affinity allow a node of these labels and this name.
    pub fn selects(&self, labels: &impl Labels, name: &str) -> bool {
        let selected = self.node_selector.iter().all(|(key, value)| labels.value(key) == Some(value.as_str()));
        let affine = |terms: &[SelectorTerm]| terms.iter().any(|term| term.matches(labels, name));
        selected && self.affinity.as_deref().is_none_or(affine)
    }

    /// The only node that its affinity allows by name, as that of a DaemonSet's pod does.
    pub fn meant_for(&self) -> Option<&str> {
        if let [only] = self.affinity.as_deref()? { only.only_name() } else { None }
    }

    /// Whether it accepts a taint.
    pub fn tolerates(&self, key: &str, value: &str, effect: &str) -> bool {
        self.tolerations.iter().any(|t| t.accepts(key, value, effect))
    }
}

/// What the pod takes of a node, and its place among the node's pods.
fn requests(pod: &Pod) -> Resources {
    Resources { pods: 1, ..Resources::of(&taken(pod, Sort::Requests)) }
}

/// The ports that a pod takes on the node's own addresses.
pub fn host_ports(spec: &PodSpec) -> Vec<HostPort> {
    let ports = containers(spec).flat_map(|c| c.ports.iter().flatten());
    let mut taken: Vec<HostPort> = ports
        .filter_map(|p| {
            let port = p.host_port.filter(|port| *port > 0)?;
            let address = p.host_ip.as_deref().map(bound).unwrap_or_default();
            Some(HostPort { protocol: p.protocol.clone().unwrap_or_else(|| "TCP".into()), address, port })
        })
        .collect();
    taken.sort();
    taken
}

/// An address in one way of writing, of which IPv6 has many; empty if it stands for all.
fn bound(text: &str) -> String {
    match text.parse::<IpAddr>() {
        Ok(address) if address.is_unspecified() => String::new(),
        Ok(address) => address.to_string(),
        Err(_) => text.to_owned(),
    }
}

/// A collision only costs a little spreading.
fn group(namespace: &str, labels: &StringMap) -> u64 {
    let shared =
        labels.iter().filter(|(key, _)| key.as_str() == TEMPLATE_HASH_LABEL || !OWN_LABELS.contains(&key.as_str()));
    let words = shared.flat_map(|(key, value)| [key.as_str(), value.as_str()]);
    fnv::of_words(std::iter::once(namespace).chain(words).map(str::as_bytes))
}
