//! The built-in kinds that kustomize knows: those of Kubernetes 1.21. It treats newer ones as custom resources.

use serde_json::Value;
use xebec_kinds::schema::{self, ValueType};

/// Keyed lists that were added to those kinds later, and that a patch therefore replaces.
pub(crate) const NEWER_LISTS: [&str; 3] = ["matchConditions", "resourceClaims", "schedulingGates"];
/// Cluster-scoped kinds by group, in the versions `v1` and `v1beta1`.
const CLUSTER_SCOPED: [(&str, &[&str]); 10] = [
    ("", &["ComponentStatus", "Namespace", "Node", "PersistentVolume"]),
    ("admissionregistration.k8s.io", &["MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"]),
    ("apiextensions.k8s.io", &["CustomResourceDefinition"]),
    ("apiregistration.k8s.io", &["APIService"]),
    ("certificates.k8s.io", &["CertificateSigningRequest"]),
    ("networking.k8s.io", &["IngressClass"]),
    ("node.k8s.io", &["RuntimeClass"]),
    ("rbac.authorization.k8s.io", &["ClusterRole", "ClusterRoleBinding"]),
    ("scheduling.k8s.io", &["PriorityClass"]),
    ("storage.k8s.io", &["CSIDriver", "CSINode", "StorageClass", "VolumeAttachment"]),
];

pub(crate) fn group_and_version(api_version: &str) -> (&str, &str) {
    api_version.split_once('/').unwrap_or(("", api_version))
}

pub(crate) fn is_cluster_scoped(api_version: &str, kind: &str) -> bool {
    match group_and_version(api_version) {
        ("flowcontrol.apiserver.k8s.io", "v1beta1") => true,
        ("policy", "v1beta1") => kind == "PodSecurityPolicy",
        (group, "v1" | "v1beta1") => {
            CLUSTER_SCOPED.iter().any(|(known, kinds)| *known == group && kinds.contains(&kind))
        }
        _ => false,
    }
}

/// Returns the type whose merge keys apply to an object. Removed beta versions have the keys of `v1`.
pub(crate) fn shape(object: &Value) -> Option<ValueType> {
    let kind = object["kind"].as_str()?;
    let (group, version) = group_and_version(object["apiVersion"].as_str()?);
    let is_known = match (group, version) {
        ("admissionregistration.k8s.io", _) => kind.ends_with("WebhookConfiguration"),
        (_, "v1beta1") => group != "apps",
        _ => version == "v1",
    };
    schema::builtin().of_kind(group, "v1", kind).filter(|_| is_known).map(ValueType::Object)
}
