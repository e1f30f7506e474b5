//! What a node may not write, even into objects that it may write: admission, judged on the old and on the new object.
//!
//! Authorization knows only names. Without this, the agent of a broken-into node could take its taints off, give itself the labels
//! that sensitive pods select, move a pod's status to another node, or make its Node the property of an object that it may have
//! deleted.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;
use xebec_api::kinds::{CSI_DRIVER, NODE, PERSISTENT_VOLUME, PERSISTENT_VOLUME_CLAIM, POD};
use xebec_api::node::WIREGUARD_KEYS;
use xebec_api::pod::PodFacts;
use xebec_api::storage::LOCAL_PATH;
use xebec_api::value::{list, text};
use xebec_api::{Meta, Object, Status, Subresource};

use super::{Admission, AdmissionRequest, Operation, is_certificate_request, requested_subject};
use crate::cache::Cache;
use crate::pki::signing::{Signer, Subject};

/// Holds node agents to what is theirs to write.
pub struct NodeRestriction {
    cache: Arc<Cache>,
}

impl NodeRestriction {
    /// Looks pods up in `cache`.
    pub fn new(cache: Arc<Cache>) -> Self {
        Self { cache }
    }

    fn check_token(&self, node: &str, request: &AdmissionRequest<'_>) -> Result<(), Restriction> {
        let bound = request.object.pointer("/spec/boundObjectRef/name").and_then(Value::as_str).unwrap_or_default();
        let pod = self.cache.get(&POD, request.namespace, bound);
        let of_drivers = pod.as_ref().map(|pod| self.audiences_of_drivers(&pod.object)).unwrap_or_default();
        let pod = pod.map(|stored| stored.object.to_value());
        check_token(node, request.object, pod.as_ref(), &of_drivers)
    }

    /// Pods and local volumes are tied to a node by its hostname label, so with another node's it would get their Secrets.
    fn check_hostname(&self, write: &NodeWrite<'_>) -> Result<(), Restriction> {
        let Some(wanted) = changed(write, "labels", HOSTNAME) else { return Ok(()) };
        let has_it = |other: &Meta| other.name == wanted || other.labels.get(HOSTNAME).is_some_and(|own| own == wanted);
        match self.other_node(write.node, has_it) {
            Some(owner) => Err(field(write, format!("the label {HOSTNAME} to that of node {owner}"))),
            None => Ok(()),
        }
    }

    /// WireGuard knows a peer by its public key, so a node that published another's would cut that one off.
    fn check_keys(&self, write: &NodeWrite<'_>) -> Result<(), Restriction> {
        let Some(wanted) = changed(write, "annotations", WIREGUARD_KEYS) else { return Ok(()) };
        let is_shared = |theirs: &String| public_keys(theirs).any(|key| public_keys(wanted).any(|own| own == key));
        match self.other_node(write.node, |other| other.annotations.get(WIREGUARD_KEYS).is_some_and(is_shared)) {
            Some(owner) => Err(field(write, format!("the annotation {WIREGUARD_KEYS} to a key of node {owner}"))),
            None => Ok(()),
        }
    }

    /// The name of a node, other than `own`, that matches.
    fn other_node(&self, own: &str, matches: impl Fn(&Meta) -> bool) -> Option<String> {
        let nodes = self.cache.list(&NODE, None);
        let mut all = nodes.iter().map(|stored| stored.object.meta());
        all.find(|other| other.name != own && matches(other)).map(|other| other.name.clone())
    }

    /// For whom the storage drivers of a pod's volumes want tokens.
    fn audiences_of_drivers(&self, pod: &Object) -> Vec<String> {
        let (value, namespace) = (pod.to_value(), pod.meta().namespace.as_deref());
        let own = list(&value, "/spec/volumes").iter().filter_map(|volume| text(volume, "/csi/driver"));
        let claims = pod.pod().into_iter().flat_map(PodFacts::claims);
        let of_claims = claims.filter_map(|claim| self.driver_of(namespace, claim));
        let drivers: BTreeSet<String> = own.map(str::to_owned).chain(of_claims).collect();
        drivers.iter().flat_map(|driver| self.audiences(driver)).collect()
    }

    fn driver_of(&self, namespace: Option<&str>, claim: &str) -> Option<String> {
        let claim = self.cache.get(&PERSISTENT_VOLUME_CLAIM, namespace, claim)?;
        let volume = self.cache.get(&PERSISTENT_VOLUME, None, claim.object.claim()?.volume.as_deref()?)?;
        Some(volume.object.volume()?.csi.as_ref()?.driver.clone())
    }

    fn audiences(&self, driver: &str) -> Vec<String> {
        let driver = self.cache.get(&CSI_DRIVER, None, driver).map(|stored| stored.to_value()).unwrap_or_default();
        let requests = list(&driver, "/spec/tokenRequests").iter();
        requests.filter_map(|request| text(request, "/audience").map(str::to_owned)).collect()
    }
}

impl Admission for NodeRestriction {
    fn name(&self) -> &'static str {
        "NodeRestriction"
    }

    fn validate(&self, request: &AdmissionRequest<'_>) -> Result<(), Status> {
        let Some(node) = request.user.node_name() else { return Ok(()) };
        let new = if request.operation == Operation::Delete { &Value::Null } else { &*request.object };
        let write = NodeWrite { node, resource: &request.kind.resource(), new, old: request.old };
        let checked = match request.subresource {
            Some(Subresource::Token) => self.check_token(node, request),
            None if is_certificate_request(request) && request.operation == Operation::Create => {
                let signer = request.object.pointer("/spec/signerName").and_then(Value::as_str).unwrap_or_default();
                check_certificate(node, signer, requested_subject(request.object).as_ref())
            }
            _ => check(&write).and_then(|()| self.check_hostname(&write)).and_then(|()| self.check_keys(&write)),
        };
        checked.map_err(|restriction| Status::forbidden(request.kind, request.name, restriction.to_string()))
    }
}

/// A write by a node's agent.
#[derive(Clone, Copy)]
struct NodeWrite<'a> {
    /// The node whose agent writes.
    node: &'a str,
    /// The plural, and the group behind a dot if it is not core.
    resource: &'a str,
    /// The object as it would be; `Null` when it is deleted.
    new: &'a Value,
    /// The object as it is; `None` when it is created.
    old: Option<&'a Value>,
}

/// Why such a write is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
enum Restriction {
    /// An object of another node.
    #[error("node {node} may not write objects of other nodes")]
    Foreign {
        /// Who tried.
        node: String,
    },
    /// Pods come from the API, and Nodes go by it.
    #[error("node {node} may not {verb} {resource}")]
    Verb {
        /// Who tried.
        node: String,
        /// `create` or `delete`.
        verb: &'static str,
        /// The plural.
        resource: String,
    },
    /// A token that no pod of the node needs.
    #[error("node {node} may have tokens only for pods that are bound to it: {why}")]
    Token {
        /// Who tried.
        node: String,
        /// What is wrong with the request.
        why: &'static str,
    },
    /// A certificate in the name of another.
    #[error("node {node} may ask for certificates of nodes only for itself, as system:node:{node}")]
    Certificate {
        /// Who tried.
        node: String,
    },
    /// A field that is not the node's to change.
    #[error("node {node} may not change {field}")]
    Field {
        /// Who tried.
        node: String,
        /// Its path.
        field: String,
    },
}

const HOSTNAME: &str = "kubernetes.io/hostname";
/// By these an administrator keeps traffic and the Ingress proxy away from a node, or stops counting on it. The node may only add them.
const EXCLUSION_LABELS: [&str; 2] =
    ["node.kubernetes.io/exclude-from-external-load-balancers", "node.kubernetes.io/exclude-disruption"];
/// Labels of Kubernetes' own domains that describe the machine, and so are the node's to set.
const OWN_LABELS: [&str; 3] = [HOSTNAME, "kubernetes.io/os", "kubernetes.io/arch"];
const OWN_LABEL_DOMAINS: [&str; 3] = ["kubelet.kubernetes.io", "node.kubernetes.io", "topology.kubernetes.io"];

/// Whether the write may happen.
fn check(write: &NodeWrite<'_>) -> Result<(), Restriction> {
    match write.resource {
        "nodes" => check_node(write),
        "pods" => check_pod(write),
        "leases.coordination.k8s.io" | "csinodes.storage.k8s.io" => check_named(write),
        "persistentvolumes" => check_volume(write),
        "persistentvolumeclaims" => check_claim(write),
        "resourceslices.resource.k8s.io" => check_slice(write),
        _ => Ok(()),
    }
}

/// Whether the agent of `node` may have the token of this TokenRequest. `pod` is the one that it is to be bound to, if there is
/// such a pod, and `of_drivers` for whom its storage drivers want tokens.
fn check_token(node: &str, request: &Value, pod: Option<&Value>, of_drivers: &[String]) -> Result<(), Restriction> {
    let refuse = |why| Err(Restriction::Token { node: node.to_owned(), why });
    let bound = &request["spec"]["boundObjectRef"];
    if bound["kind"] != "Pod" {
        return refuse("the token is not bound to a pod");
    }
    if bound["uid"].as_str().is_none_or(str::is_empty) {
        return refuse("the pod's uid is missing");
    }
    let Some(pod) = pod.filter(|pod| pod["metadata"]["uid"] == bound["uid"]) else {
        return refuse("there is no such pod");
    };
    if pod["spec"]["nodeName"] != node {
        return refuse("the pod is bound to another node");
    }
    let audiences = request["spec"]["audiences"].as_array().into_iter().flatten();
    let shown: Vec<&Value> = audiences_of(pod).collect();
    let is_wanted = |audience: &Value| shown.contains(&audience) || of_drivers.iter().any(|one| audience == one);
    if !audiences.into_iter().all(is_wanted) {
        return refuse("no volume of the pod shows a token for this audience");
    }
    Ok(())
}

/// Whether the agent of `node` may ask a signer for a certificate of this subject. A request that cannot be read is for validation
/// to refuse; what other signers sign is for them to judge.
fn check_certificate(node: &str, signer: &str, subject: Option<&Subject>) -> Result<(), Restriction> {
    let is_for_nodes = matches!(Signer::parse(signer), Some(Signer::KubeletClient | Signer::KubeletServing));
    match subject.filter(|_| is_for_nodes) {
        Some(subject) if subject.node_name() != Some(node) => Err(Restriction::Certificate { node: node.to_owned() }),
        _ => Ok(()),
    }
}

fn audiences_of(pod: &Value) -> impl Iterator<Item = &Value> {
    let volumes = pod["spec"]["volumes"].as_array().into_iter().flatten();
    let sources = volumes.flat_map(|volume| volume["projected"]["sources"].as_array().into_iter().flatten());
    sources.map(|source| &source["serviceAccountToken"]["audience"]).filter(|audience| audience.is_string())
}

fn check_node(write: &NodeWrite<'_>) -> Result<(), Restriction> {
    check_named(write)?;
    if write.new.is_null() {
        return Err(verb(write, "delete"));
    }
    let null = Value::Null;
    let old = write.old.unwrap_or(&null);
    check_labels(write, &old["metadata"]["labels"], &write.new["metadata"]["labels"])?;
    unchanged(write, old, "/metadata/ownerReferences")?;
    unchanged(write, old, "/metadata/finalizers")?;
    // Also when it is created: with a range of its choice it would get the traffic of others' pods.
    unchanged(write, old, "/spec/podCIDR")?;
    unchanged(write, old, "/spec/podCIDRs")?;
    if write.old.is_none() {
        return Ok(());
    }
    unchanged(write, old, "/spec/taints")?;
    unchanged(write, old, "/spec/unschedulable")
}

/// The value that this write gives one of the `labels` or `annotations` of a Node, if it is a new one.
fn changed<'a>(write: &NodeWrite<'a>, map: &str, key: &str) -> Option<&'a str> {
    let of = |node: &'a Value| node["metadata"][map][key].as_str();
    of(write.new).filter(|wanted| write.resource == "nodes" && write.old.and_then(of) != Some(*wanted))
}

/// The keys in `TURN=KEY TURN=KEY`; nodes read no more than two.
fn public_keys(annotation: &str) -> impl Iterator<Item = &str> {
    annotation.split_ascii_whitespace().take(2).filter_map(|entry| Some(entry.split_once('=')?.1))
}

fn check_pod(write: &NodeWrite<'_>) -> Result<(), Restriction> {
    let Some(old) = write.old else { return Err(verb(write, "create")) };
    let bound_here = |pod: &Value| pod["spec"]["nodeName"] == write.node;
    if !bound_here(old) || !(write.new.is_null() || bound_here(write.new)) {
        return Err(Restriction::Foreign { node: write.node.to_owned() });
    }
    if write.new.is_null() {
        return Ok(());
    }
    let metadata = ["/metadata/labels", "/metadata/ownerReferences", "/metadata/finalizers"];
    // By its claims a pod is a key to their devices.
    let mut pointers = metadata.into_iter().chain(["/spec", "/status/resourceClaimStatuses"]);
    pointers.try_for_each(|pointer| unchanged(write, old, pointer))
}

/// A node says which devices it has itself, and nothing of those of others.
fn check_slice(write: &NodeWrite<'_>) -> Result<(), Restriction> {
    let is_own = |slice: &Value| slice.is_null() || slice["spec"]["nodeName"] == write.node;
    if is_own(write.new) && write.old.is_none_or(is_own) {
        return Ok(());
    }
    Err(Restriction::Foreign { node: write.node.to_owned() })
}

/// Of a volume that it keeps, a node says that the directory is gone, and nothing else.
fn check_volume(write: &NodeWrite<'_>) -> Result<(), Restriction> {
    let Some(old) = write.old else { return Err(verb(write, "create")) };
    if write.new.is_null() {
        return Err(verb(write, "delete"));
    }
    let others = |volume: &Value| -> Vec<Value> {
        let finalizers = list(volume, "/metadata/finalizers").iter();
        finalizers.filter(|finalizer| **finalizer != LOCAL_PATH).cloned().collect()
    };
    if others(old) != others(write.new) {
        return Err(field(write, "metadata.finalizers".to_owned()));
    }
    let pointers = ["/metadata/labels", "/metadata/annotations", "/metadata/ownerReferences", "/spec", "/status"];
    pointers.iter().try_for_each(|pointer| unchanged(write, old, pointer))
}

/// Of a claim that its pods have, a node says how large the file system is, and what has come of making it larger.
fn check_claim(write: &NodeWrite<'_>) -> Result<(), Restriction> {
    let Some(old) = write.old else { return Err(verb(write, "create")) };
    if write.new.is_null() {
        return Err(verb(write, "delete"));
    }
    let metadata = ["/metadata/labels", "/metadata/annotations", "/metadata/finalizers", "/metadata/ownerReferences"];
    let mut pointers = metadata.into_iter().chain(["/spec", "/status/phase", "/status/accessModes"]);
    pointers.try_for_each(|pointer| unchanged(write, old, pointer))
}

fn check_named(write: &NodeWrite<'_>) -> Result<(), Restriction> {
    let is_own = |object: &Value| object.is_null() || object["metadata"]["name"] == write.node;
    if is_own(write.new) && write.old.is_none_or(is_own) {
        return Ok(());
    }
    Err(Restriction::Foreign { node: write.node.to_owned() })
}

fn check_labels(write: &NodeWrite<'_>, old: &Value, new: &Value) -> Result<(), Restriction> {
    let keys =
        |labels: &Value| labels.as_object().into_iter().flatten().map(|(key, _)| key.clone()).collect::<BTreeSet<_>>();
    let all: BTreeSet<String> = keys(old).union(&keys(new)).cloned().collect();
    let is_exclusion = |key: &str| EXCLUSION_LABELS.contains(&key) && old.get(key).is_some();
    match all.into_iter().find(|key| old.get(key) != new.get(key) && (!is_own_label(key) || is_exclusion(key))) {
        Some(key) => Err(field(write, format!("the label {key}"))),
        None => Ok(()),
    }
}

fn is_own_label(key: &str) -> bool {
    let domain = key.split_once('/').map_or("", |(domain, _)| domain);
    let is_in = |parent: &str| domain == parent || domain.strip_suffix(parent).is_some_and(|rest| rest.ends_with('.'));
    let reserved = is_in("kubernetes.io") || is_in("k8s.io");
    !reserved || OWN_LABELS.contains(&key) || OWN_LABEL_DOMAINS.iter().any(|own| is_in(own))
}

fn unchanged(write: &NodeWrite<'_>, old: &Value, pointer: &str) -> Result<(), Restriction> {
    let is_set = |value: &&Value| !value.is_null() && **value != Value::Array(Vec::new());
    let (before, after) = (old.pointer(pointer).filter(is_set), write.new.pointer(pointer).filter(is_set));
    if before == after { Ok(()) } else { Err(field(write, pointer[1..].replace('/', "."))) }
}

fn field(write: &NodeWrite<'_>, field: String) -> Restriction {
    Restriction::Field { node: write.node.to_owned(), field }
}

fn verb(write: &NodeWrite<'_>, verb: &'static str) -> Restriction {
    Restriction::Verb { node: write.node.to_owned(), verb, resource: write.resource.to_owned() }
}

#[cfg(test)]
#[path = "node_restriction_tests.rs"]
mod tests;
