//! The node authorizer. A node agent may access its own Node, the pods bound to it and their status, and what those
//! pods reference: ConfigMaps, Secrets, PersistentVolumeClaims and their volumes, ResourceClaims, and the
//! ServiceAccount and its tokens. A node can read a Secret only through a pod that is bound to it.
//!
//! It may also publish its CSI drivers and devices, report the file system size of those claims, read its
//! VolumeAttachments, release its node-local volumes, and request certificates. Admission restricts which fields of
//! claims and volumes it may change, and ensures that certificates are for the node or its pods.

use super::Attributes;

/// The namespace of node leases.
const LEASE_NAMESPACE: &str = "kube-node-lease";
const CLAIMS: &str = "persistentvolumeclaims";
const RESOURCE_GROUP: &str = "resource.k8s.io";

/// The lookups that the node authorizer needs.
pub trait NodePods {
    /// The node that a pod is bound to. `None` if the pod does not exist, `Some(None)` if it is not bound.
    fn node_of(&self, namespace: &str, pod: &str) -> Option<Option<String>>;
    /// Whether a pod that is bound to the node references this object of the core group.
    fn refers(&self, node: &str, plural: &'static str, namespace: &str, name: &str) -> bool;
    /// The namespace and name of the claim that a PersistentVolume is bound to.
    fn claim_of(&self, volume: &str) -> Option<(String, String)>;
    /// The node on which a PersistentVolume is a local directory.
    fn kept_on(&self, volume: &str) -> Option<String>;
    /// The node of a VolumeAttachment.
    fn attached_to(&self, attachment: &str) -> Option<String>;
    /// The node whose devices a ResourceSlice lists.
    fn listed_on(&self, slice: &str) -> Option<String>;
    /// The node that created a PodCertificateRequest.
    fn asked_by(&self, namespace: &str, request: &str) -> Option<String> {
        let _ = (namespace, request);
        None
    }
}

/// Whether the agent of `node` is allowed to make the request.
pub fn allows(node: &str, attributes: &Attributes<'_>, pods: &dyn NodePods) -> bool {
    let a = attributes;
    if a.path.is_some() {
        return false;
    }
    match (a.group, a.resource, a.subresource, a.verb) {
        ("", "nodes", "", "create") | ("coordination.k8s.io", "leases", "", "create") => {
            a.name.is_none_or(|name| name == node) && is_in_lease_namespace(a)
        }
        ("", "nodes", "", "get" | "update" | "patch") | ("", "nodes", "status", "update" | "patch") => {
            a.name == Some(node)
        }
        ("coordination.k8s.io", "leases", "", "get" | "update" | "patch") => {
            a.name == Some(node) && is_in_lease_namespace(a)
        }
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
        (RESOURCE_GROUP, "resourceclaims", "", "get") => is_referenced(node, a, pods),
        // Admission checks which node the slice belongs to.
        (RESOURCE_GROUP, "resourceslices", "", "create") => true,
        (RESOURCE_GROUP, "resourceslices", "", "get" | "update" | "patch" | "delete") => {
            a.name.and_then(|name| pods.listed_on(name)).as_deref() == Some(node)
        }
        (RESOURCE_GROUP, "resourceslices", "", "list" | "watch" | "deletecollection") => a.on_node == Some(node),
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

fn is_in_lease_namespace(attributes: &Attributes<'_>) -> bool {
    attributes.resource != "leases" || attributes.namespace == Some(LEASE_NAMESPACE)
}

/// Only for writes. A write to a missing pod is allowed, so that the registry can return NotFound. This is safe if a
/// pod with the same name is created concurrently, because admission checks the actual object. Reads do not pass
/// admission, so they require a pod that is known to be on the node.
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
    let plural = plurals.into_iter().find(|known| *known == attributes.resource);
    plural.is_some_and(|plural| pods.refers(node, plural, namespace, name))
}

fn is_claimed(node: &str, volume: &str, pods: &dyn NodePods) -> bool {
    pods.claim_of(volume).is_some_and(|(namespace, claim)| pods.refers(node, CLAIMS, &namespace, &claim))
}

#[cfg(test)]
mod tests;
