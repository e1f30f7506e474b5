//! What a node agent may do, by the pods that are bound to its node: its own Node, its own pods and their status, and the
//! ConfigMaps, Secrets, claims (of volumes and of devices) and ServiceAccount that those pods refer to, tokens of that account and
//! the volumes of those claims included. A pod bound to the node is the only key to a Secret. Besides, it says which storage drivers
//! and which devices its node has and how large the file systems of those claims are, sees what is attached to it, lets go of volumes
//! that it kept, and asks for certificates; admission sees to it that it does no more to claims and volumes, and that certificates are
//! for itself or for its pods.

use super::Attributes;

/// Where nodes renew their leases.
const LEASE_NAMESPACE: &str = "kube-node-lease";
const CLAIMS: &str = "persistentvolumeclaims";
const DEVICES: &str = "resource.k8s.io";

/// What the decision is made from.
pub trait NodePods {
    /// The node that a pod is bound to; `None`: no such pod; `Some(None)`: not bound.
    fn node_of(&self, namespace: &str, pod: &str) -> Option<Option<String>>;
    /// Whether a pod that is bound to the node refers to the object of the core group.
    fn refers(&self, node: &str, plural: &'static str, namespace: &str, name: &str) -> bool;
    /// The claim that a PersistentVolume is for: namespace and name.
    fn claim_of(&self, volume: &str) -> Option<(String, String)>;
    /// The node that keeps a PersistentVolume as a directory.
    fn kept_on(&self, volume: &str) -> Option<String>;
    /// The node that a VolumeAttachment is about.
    fn attached_to(&self, attachment: &str) -> Option<String>;
    /// The node whose devices a ResourceSlice lists.
    fn listed_on(&self, slice: &str) -> Option<String>;
    /// The node that has made a PodCertificateRequest.
    fn asked_by(&self, namespace: &str, request: &str) -> Option<String> {
        let _ = (namespace, request);
        None
    }
}

/// Whether the agent of `node` may.
pub fn allows(node: &str, attributes: &Attributes<'_>, pods: &dyn NodePods) -> bool {
    let a = attributes;
    if a.path.is_some() {
        return false;
    }
    match (a.group, a.resource, a.subresource, a.verb) {
        ("", "nodes", "", "create") | ("coordination.k8s.io", "leases", "", "create") => {
            a.name.is_none_or(|name| name == node) && lives_there(a)
        }
        ("", "nodes", "", "get" | "update" | "patch") | ("", "nodes", "status", "update" | "patch") => {
            a.name == Some(node)
        }
        ("coordination.k8s.io", "leases", "", "get" | "update" | "patch") => a.name == Some(node) && lives_there(a),
        ("", "pods", "", "get") => bound_node(a, pods).flatten().as_deref() == Some(node),
        ("", "pods", "", "delete") | ("", "pods", "status", "update" | "patch") => is_own_pod(node, a, pods),
        ("", "configmaps" | "secrets" | "serviceaccounts" | CLAIMS, "", "get")
        | ("", "serviceaccounts", "token", "create") => is_referenced(node, a, pods),
        ("", CLAIMS, "status", "update" | "patch") => is_referenced(node, a, pods),
        ("", "persistentvolumes", "", "get") => a.name.is_some_and(|volume| is_claimed(node, volume, pods)),
        ("", "persistentvolumes", "", "patch") => a.name.and_then(|name| pods.kept_on(name)).as_deref() == Some(node),
        ("storage.k8s.io", "csinodes", "", "create") => a.name.is_none_or(|name| name == node),
        ("storage.k8s.io", "csinodes", "", "get" | "update" | "patch" | "delete") => a.name == Some(node),
        ("storage.k8s.io", "volumeattachments", "", "get") => {
            a.name.and_then(|name| pods.attached_to(name)).as_deref() == Some(node)
        }
        (DEVICES, "resourceclaims", "", "get") => is_referenced(node, a, pods),
        // Admission looks at which node the slice is of.
        (DEVICES, "resourceslices", "", "create") => true,
        (DEVICES, "resourceslices", "", "get" | "update" | "patch" | "delete") => {
            a.name.and_then(|name| pods.listed_on(name)).as_deref() == Some(node)
        }
        (DEVICES, "resourceslices", "", "list" | "watch" | "deletecollection") => a.on_node == Some(node),
        ("certificates.k8s.io", "certificatesigningrequests", "", "create" | "get" | "list" | "watch") => true,
        ("certificates.k8s.io", "podcertificaterequests", "", "create") => true,
        ("certificates.k8s.io", "podcertificaterequests", "", "get") => {
            a.namespace.zip(a.name).and_then(|(namespace, name)| pods.asked_by(namespace, name)).as_deref()
                == Some(node)
        }
        ("" | "events.k8s.io", "events", "", "create" | "patch") => true,
        _ => false,
    }
}

fn lives_there(attributes: &Attributes<'_>) -> bool {
    attributes.resource != "leases" || attributes.namespace == Some(LEASE_NAMESPACE)
}

/// For writes. A pod that does not exist is nobody's secret: the registry answers that it is not found. Admission judges the
/// object itself, so that a pod created meanwhile under the same name is safe. A read is not admitted, so it must be known to be
/// the node's.
fn is_own_pod(node: &str, attributes: &Attributes<'_>, pods: &dyn NodePods) -> bool {
    let is_named = attributes.namespace.is_some() && attributes.name.is_some();
    is_named && bound_node(attributes, pods).is_none_or(|bound| bound.as_deref() == Some(node))
}

fn bound_node(attributes: &Attributes<'_>, pods: &dyn NodePods) -> Option<Option<String>> {
    pods.node_of(attributes.namespace?, attributes.name?)
}

fn is_referenced(node: &str, attributes: &Attributes<'_>, pods: &dyn NodePods) -> bool {
    let (Some(namespace), Some(name)) = (attributes.namespace, attributes.name) else { return false };
    let plurals = ["configmaps", "secrets", "serviceaccounts", CLAIMS, "resourceclaims"];
    let plural = plurals.into_iter().find(|own| *own == attributes.resource);
    plural.is_some_and(|plural| pods.refers(node, plural, namespace, name))
}

fn is_claimed(node: &str, volume: &str, pods: &dyn NodePods) -> bool {
    pods.claim_of(volume).is_some_and(|(namespace, claim)| pods.refers(node, CLAIMS, &namespace, &claim))
}

#[cfg(test)]
#[path = "node_tests.rs"]
mod tests;
