//! The `NodeRestriction` admission plugin: limits what a node may change in the objects that it is authorized to write,
//! by comparing the old and the new object.
//!
//! Authorization sees only object names. Without this plugin, the agent of a compromised node could remove its taints,
//! give itself the labels that sensitive pods select, move a pod's status to another node, or give its Node an owner
//! that it can have deleted.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;
use xebec_kinds::kinds::{CSI_DRIVER, NODE, PERSISTENT_VOLUME, PERSISTENT_VOLUME_CLAIM, POD};
use xebec_model::node::WIREGUARD_KEYS;
use xebec_model::pod::PodInfo;
use xebec_model::storage::LOCAL_PATH;
use xebec_model::value::{list, text};
use xebec_model::{Meta, Object, Status, Subresource};

use crate::admission::{Admission, AdmissionRequest, Operation, is_certificate_request, requested_subject};
use crate::authn::csr::{Signer, Subject};
use crate::cache::Cache;

/// Restricts node agents to writing their own objects and fields.
pub struct NodeRestriction {
    cache: Arc<Cache>,
}

impl NodeRestriction {
    /// Looks up pods in `cache`.
    pub fn new(cache: Arc<Cache>) -> Self {
        Self { cache }
    }

    fn check_token(&self, node: &str, request: &AdmissionRequest<'_>) -> Result<(), NodeRestrictionError> {
        let bound = request.object.pointer("/spec/boundObjectRef/name").and_then(Value::as_str).unwrap_or_default();
        let pod = self.cache.get(&POD, request.namespace, bound);
        let driver_audiences = pod.as_ref().map(|pod| self.csi_driver_audiences(&pod.object)).unwrap_or_default();
        let pod = pod.map(|stored| stored.object.to_value());
        check_token(node, request.object, pod.as_ref(), &driver_audiences)
    }

    /// Pods and local volumes are tied to a node by its hostname label, so a node with another's hostname would get
    /// their Secrets.
    fn check_hostname(&self, write: &NodeWrite<'_>) -> Result<(), NodeRestrictionError> {
        let Some(value) = changed(write, "labels", HOSTNAME) else { return Ok(()) };
        let has_hostname =
            |other: &Meta| other.name == value || other.labels.get(HOSTNAME).is_some_and(|hostname| hostname == value);
        match self.other_node(write.node, has_hostname) {
            Some(owner) => Err(field(write, format!("the label {HOSTNAME} to that of node {owner}"))),
            None => Ok(()),
        }
    }

    /// WireGuard identifies a peer by its public key, so a node that published another's key would cut that node off.
    fn check_keys(&self, write: &NodeWrite<'_>) -> Result<(), NodeRestrictionError> {
        let Some(value) = changed(write, "annotations", WIREGUARD_KEYS) else { return Ok(()) };
        let is_shared =
            |other_keys: &String| public_keys(other_keys).any(|key| public_keys(value).any(|own_key| own_key == key));
        match self.other_node(write.node, |other| other.annotations.get(WIREGUARD_KEYS).is_some_and(is_shared)) {
            Some(owner) => Err(field(write, format!("the annotation {WIREGUARD_KEYS} to a key of node {owner}"))),
            None => Ok(()),
        }
    }

    /// Returns the name of a node, other than `own`, that matches.
    fn other_node(&self, node_name: &str, matches: impl Fn(&Meta) -> bool) -> Option<String> {
        let nodes = self.cache.list(&NODE, None);
        let mut metas = nodes.iter().map(|stored| stored.object.meta());
        metas.find(|other| other.name != node_name && matches(other)).map(|other| other.name.clone())
    }

    /// Returns the token audiences that the CSI drivers of a pod's volumes request.
    fn csi_driver_audiences(&self, pod: &Object) -> Vec<String> {
        let (value, namespace) = (pod.to_value(), pod.meta().namespace.as_deref());
        let inline_drivers = list(&value, "/spec/volumes").iter().filter_map(|volume| text(volume, "/csi/driver"));
        let claims = pod.pod().into_iter().flat_map(PodInfo::claims);
        let claim_drivers = claims.filter_map(|claim| self.driver_of(namespace, claim));
        let drivers: BTreeSet<String> = inline_drivers.map(str::to_owned).chain(claim_drivers).collect();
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
        checked.map_err(|error| Status::forbidden(request.kind, request.name, error.to_string()))
    }
}

/// A write by a node's agent.
#[derive(Clone, Copy)]
struct NodeWrite<'a> {
    node: &'a str,
    /// The plural resource name, followed by `.<group>` unless it is a core resource.
    resource: &'a str,
    /// The new object; `Null` for a deletion.
    new: &'a Value,
    /// The stored object; `None` for a creation.
    old: Option<&'a Value>,
}

/// Why a node's write is rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
enum NodeRestrictionError {
    /// The object belongs to another node.
    #[error("node {node} may not write objects of other nodes")]
    OtherNode { node: String },
    /// A verb that nodes may not use, such as creating pods or deleting Nodes.
    #[error("node {node} may not {verb} {resource}")]
    Verb {
        node: String,
        /// `create` or `delete`.
        verb: &'static str,
        /// The plural resource name.
        resource: String,
    },
    /// A token that no pod on the node needs.
    #[error("node {node} may request tokens only for pods that are bound to it: {why}")]
    Token {
        node: String,
        /// What is wrong with the request.
        why: &'static str,
    },
    /// A node certificate for another identity.
    #[error("node {node} may request node certificates only for itself, as system:node:{node}")]
    Certificate { node: String },
    /// A field that the node may not change.
    #[error("node {node} may not change {field}")]
    Field {
        node: String,
        /// The field's path.
        field: String,
    },
}

const HOSTNAME: &str = "kubernetes.io/hostname";
/// Labels with which an administrator keeps traffic and the ingress proxy off a node, or excludes it from zone health.
/// The node may add them, but not change or remove them.
const EXCLUSION_LABELS: [&str; 2] =
    ["node.kubernetes.io/exclude-from-external-load-balancers", "node.kubernetes.io/exclude-disruption"];
/// Labels in Kubernetes' reserved domains that describe the machine, so the node may set them.
const OWN_LABELS: [&str; 3] = [HOSTNAME, "kubernetes.io/os", "kubernetes.io/arch"];
const OWN_LABEL_DOMAINS: [&str; 3] = ["kubelet.kubernetes.io", "node.kubernetes.io", "topology.kubernetes.io"];

/// Checks a write against the restrictions for its resource.
fn check(write: &NodeWrite<'_>) -> Result<(), NodeRestrictionError> {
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

/// Checks a node's TokenRequest. `pod` is the pod that the token is bound to, if it exists, and `driver_audiences` the
/// audiences that its CSI drivers request.
fn check_token(
    node: &str,
    request: &Value,
    pod: Option<&Value>,
    driver_audiences: &[String],
) -> Result<(), NodeRestrictionError> {
    let reject = |reason| Err(NodeRestrictionError::Token { node: node.to_owned(), why: reason });
    let bound = &request["spec"]["boundObjectRef"];
    if bound["kind"] != "Pod" {
        return reject("the token is not bound to a pod");
    }
    if bound["uid"].as_str().is_none_or(str::is_empty) {
        return reject("the pod's uid is missing");
    }
    let Some(pod) = pod.filter(|pod| pod["metadata"]["uid"] == bound["uid"]) else {
        return reject("there is no such pod");
    };
    if pod["spec"]["nodeName"] != node {
        return reject("the pod is bound to another node");
    }
    let audiences = request["spec"]["audiences"].as_array().into_iter().flatten();
    let projected: Vec<&Value> = audiences_of(pod).collect();
    let is_requested =
        |audience: &Value| projected.contains(&audience) || driver_audiences.iter().any(|allowed| audience == allowed);
    if !audiences.into_iter().all(is_requested) {
        return reject("no volume of the pod requests a token for this audience");
    }
    Ok(())
}

/// Checks a node's CertificateSigningRequest. A request that cannot be parsed is left to validation, and requests for
/// other signers are left to those signers.
fn check_certificate(node: &str, signer: &str, subject: Option<&Subject>) -> Result<(), NodeRestrictionError> {
    let is_for_nodes = matches!(Signer::parse(signer), Some(Signer::KubeletClient | Signer::KubeletServing));
    match subject.filter(|_| is_for_nodes) {
        Some(subject) if subject.node_name() != Some(node) => {
            Err(NodeRestrictionError::Certificate { node: node.to_owned() })
        }
        _ => Ok(()),
    }
}

fn audiences_of(pod: &Value) -> impl Iterator<Item = &Value> {
    let volumes = pod["spec"]["volumes"].as_array().into_iter().flatten();
    let sources = volumes.flat_map(|volume| volume["projected"]["sources"].as_array().into_iter().flatten());
    sources.map(|source| &source["serviceAccountToken"]["audience"]).filter(|audience| audience.is_string())
}

fn check_node(write: &NodeWrite<'_>) -> Result<(), NodeRestrictionError> {
    check_named(write)?;
    if write.new.is_null() {
        return Err(verb(write, "delete"));
    }
    let null = Value::Null;
    let old = write.old.unwrap_or(&null);
    check_labels(write, &old["metadata"]["labels"], &write.new["metadata"]["labels"])?;
    unchanged(write, old, "/metadata/ownerReferences")?;
    unchanged(write, old, "/metadata/finalizers")?;
    // Also on creation: a node that chose its own pod CIDR could receive the traffic of other nodes' pods.
    unchanged(write, old, "/spec/podCIDR")?;
    unchanged(write, old, "/spec/podCIDRs")?;
    if write.old.is_none() {
        return Ok(());
    }
    unchanged(write, old, "/spec/taints")?;
    unchanged(write, old, "/spec/unschedulable")
}

/// Returns the value of a key in a Node's `labels` or `annotations`, if this write changes it.
fn changed<'a>(write: &NodeWrite<'a>, map: &str, key: &str) -> Option<&'a str> {
    let value_of = |node: &'a Value| node["metadata"][map][key].as_str();
    value_of(write.new).filter(|value| write.resource == "nodes" && write.old.and_then(value_of) != Some(*value))
}

/// Returns the keys in `TURN=KEY TURN=KEY`. Nodes read at most two.
fn public_keys(annotation: &str) -> impl Iterator<Item = &str> {
    annotation.split_ascii_whitespace().take(2).filter_map(|entry| Some(entry.split_once('=')?.1))
}

fn check_pod(write: &NodeWrite<'_>) -> Result<(), NodeRestrictionError> {
    let Some(old) = write.old else { return Err(verb(write, "create")) };
    let bound_here = |pod: &Value| pod["spec"]["nodeName"] == write.node;
    if !bound_here(old) || !(write.new.is_null() || bound_here(write.new)) {
        return Err(NodeRestrictionError::OtherNode { node: write.node.to_owned() });
    }
    if write.new.is_null() {
        return Ok(());
    }
    let metadata = ["/metadata/labels", "/metadata/ownerReferences", "/metadata/finalizers"];
    // A pod's claim statuses grant access to the claims' devices.
    let mut pointers = metadata.into_iter().chain(["/spec", "/status/resourceClaimStatuses"]);
    pointers.try_for_each(|pointer| unchanged(write, old, pointer))
}

/// A node may publish only its own devices.
fn check_slice(write: &NodeWrite<'_>) -> Result<(), NodeRestrictionError> {
    let is_own = |slice: &Value| slice.is_null() || slice["spec"]["nodeName"] == write.node;
    if is_own(write.new) && write.old.is_none_or(is_own) {
        return Ok(());
    }
    Err(NodeRestrictionError::OtherNode { node: write.node.to_owned() })
}

/// A node may only remove the local-path finalizer from a volume, to confirm that the directory is deleted.
fn check_volume(write: &NodeWrite<'_>) -> Result<(), NodeRestrictionError> {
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

/// A node may only update a claim's file system capacity and resize status.
fn check_claim(write: &NodeWrite<'_>) -> Result<(), NodeRestrictionError> {
    let Some(old) = write.old else { return Err(verb(write, "create")) };
    if write.new.is_null() {
        return Err(verb(write, "delete"));
    }
    let metadata = ["/metadata/labels", "/metadata/annotations", "/metadata/finalizers", "/metadata/ownerReferences"];
    let mut pointers = metadata.into_iter().chain(["/spec", "/status/phase", "/status/accessModes"]);
    pointers.try_for_each(|pointer| unchanged(write, old, pointer))
}

fn check_named(write: &NodeWrite<'_>) -> Result<(), NodeRestrictionError> {
    let is_own = |object: &Value| object.is_null() || object["metadata"]["name"] == write.node;
    if is_own(write.new) && write.old.is_none_or(is_own) {
        return Ok(());
    }
    Err(NodeRestrictionError::OtherNode { node: write.node.to_owned() })
}

fn check_labels(write: &NodeWrite<'_>, old: &Value, new: &Value) -> Result<(), NodeRestrictionError> {
    let keys =
        |labels: &Value| labels.as_object().into_iter().flatten().map(|(key, _)| key.clone()).collect::<BTreeSet<_>>();
    let all_keys: BTreeSet<String> = keys(old).union(&keys(new)).cloned().collect();
    let is_exclusion = |key: &str| EXCLUSION_LABELS.contains(&key) && old.get(key).is_some();
    match all_keys.into_iter().find(|key| old.get(key) != new.get(key) && (!is_own_label(key) || is_exclusion(key))) {
        Some(key) => Err(field(write, format!("the label {key}"))),
        None => Ok(()),
    }
}

fn is_own_label(key: &str) -> bool {
    let domain = key.split_once('/').map_or("", |(domain, _)| domain);
    let is_in = |parent: &str| domain == parent || domain.strip_suffix(parent).is_some_and(|rest| rest.ends_with('.'));
    let reserved = is_in("kubernetes.io") || is_in("k8s.io");
    !reserved || OWN_LABELS.contains(&key) || OWN_LABEL_DOMAINS.iter().any(|own_domain| is_in(own_domain))
}

fn unchanged(write: &NodeWrite<'_>, old: &Value, pointer: &str) -> Result<(), NodeRestrictionError> {
    let is_set = |value: &&Value| !value.is_null() && **value != Value::Array(Vec::new());
    let (before, after) = (old.pointer(pointer).filter(is_set), write.new.pointer(pointer).filter(is_set));
    if before == after { Ok(()) } else { Err(field(write, pointer[1..].replace('/', "."))) }
}

fn field(write: &NodeWrite<'_>, field: String) -> NodeRestrictionError {
    NodeRestrictionError::Field { node: write.node.to_owned(), field }
}

fn verb(write: &NodeWrite<'_>, verb: &'static str) -> NodeRestrictionError {
    NodeRestrictionError::Verb { node: write.node.to_owned(), verb, resource: write.resource.to_owned() }
}

#[cfg(test)]
mod tests;
