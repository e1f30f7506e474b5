//! The serialized form of a ClusterNetworkPolicy spec.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use serde::Deserialize;
use serde_json::Value;

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Spec {
    pub(super) tier: String,
    pub(super) priority: u32,
    pub(super) subject: Peer,
    pub(super) ingress: Vec<Rule>,
    pub(super) egress: Vec<Rule>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Rule {
    pub(super) action: String,
    #[serde(alias = "from", alias = "to")]
    pub(super) peers: Vec<Peer>,
    pub(super) protocols: Vec<Protocol>,
}

/// Exactly one field is set. A field from a newer CRD version ends up in `others`.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Peer {
    pub(super) namespaces: Option<LabelSelector>,
    pub(super) pods: Option<NamespacedPod>,
    pub(super) nodes: Option<LabelSelector>,
    pub(super) networks: Vec<String>,
    #[serde(flatten)]
    pub(super) others: BTreeMap<String, Value>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct NamespacedPod {
    pub(super) namespace_selector: LabelSelector,
    pub(super) pod_selector: LabelSelector,
}

/// Exactly one field is set, as in [`Peer`].
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Protocol {
    pub(super) tcp: Option<Destination>,
    pub(super) udp: Option<Destination>,
    pub(super) sctp: Option<Destination>,
    pub(super) destination_named_port: String,
    #[serde(flatten)]
    pub(super) others: BTreeMap<String, Value>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Destination {
    pub(super) destination_port: Option<Port>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Port {
    pub(super) number: u16,
    pub(super) range: Option<Range>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Range {
    pub(super) start: u16,
    pub(super) end: u16,
}
