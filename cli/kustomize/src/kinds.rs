//! The built-in kinds that kustomize knows: those of Kubernetes 1.21. It treats newer ones as custom resources.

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
