//! The name references of workloads, bindings and other built-in kinds.
//!
//! The tables have the same gaps as kustomize's, because kustomizations rely on those fields staying as written.

use super::{FieldSpec, NameReference};

const RBAC: &str = "rbac.authorization.k8s.io";
const ADMISSION: &str = "admissionregistration.k8s.io";

const POD_SPECS: [(&str, &str); 9] = [
    ("Pod", "spec"),
    ("PodTemplate", "template/spec"),
    ("CronJob", "spec/jobTemplate/spec/template/spec"),
    ("DaemonSet", "spec/template/spec"),
    ("Deployment", "spec/template/spec"),
    ("Job", "spec/template/spec"),
    ("ReplicaSet", "spec/template/spec"),
    ("ReplicationController", "spec/template/spec"),
    ("StatefulSet", "spec/template/spec"),
];
/// References in a pod spec, as (referenced kind, path).
const POD_REFERENCES: [(&str, &str); 16] = [
    ("ConfigMap", "containers/env/valueFrom/configMapKeyRef/name"),
    ("ConfigMap", "containers/envFrom/configMapRef/name"),
    ("ConfigMap", "initContainers/env/valueFrom/configMapKeyRef/name"),
    ("ConfigMap", "initContainers/envFrom/configMapRef/name"),
    ("ConfigMap", "volumes/configMap/name"),
    ("ConfigMap", "volumes/projected/sources/configMap/name"),
    ("Secret", "containers/env/valueFrom/secretKeyRef/name"),
    ("Secret", "containers/envFrom/secretRef/name"),
    ("Secret", "initContainers/env/valueFrom/secretKeyRef/name"),
    ("Secret", "initContainers/envFrom/secretRef/name"),
    ("Secret", "volumes/secret/secretName"),
    ("Secret", "volumes/projected/sources/secret/name"),
    ("Secret", "imagePullSecrets/name"),
    ("PersistentVolumeClaim", "volumes/persistentVolumeClaim/claimName"),
    ("PriorityClass", "priorityClassName"),
    ("ServiceAccount", "serviceAccountName"),
];
/// As (referenced kind, referring group, referring kind, path).
const OTHER_REFERENCES: [(&str, &str, &str, &str); 25] = [
    ("ClusterRole", RBAC, "ClusterRoleBinding", "roleRef/name"),
    ("ClusterRole", RBAC, "RoleBinding", "roleRef/name"),
    ("ConfigMap", "", "Node", "spec/configSource/configMap"),
    ("Deployment", "", "HorizontalPodAutoscaler", "spec/scaleTargetRef/name"),
    ("ReplicaSet", "", "HorizontalPodAutoscaler", "spec/scaleTargetRef/name"),
    ("ReplicationController", "", "HorizontalPodAutoscaler", "spec/scaleTargetRef/name"),
    ("StatefulSet", "", "HorizontalPodAutoscaler", "spec/scaleTargetRef/name"),
    ("PersistentVolume", "", "PersistentVolumeClaim", "spec/volumeName"),
    ("Role", RBAC, "RoleBinding", "roleRef/name"),
    ("Secret", "", "Ingress", "spec/tls/secretName"),
    ("Secret", "", "ServiceAccount", "imagePullSecrets/name"),
    ("Secret", "serving.knative.dev", "Service", "spec/template/spec/containers/env/valueFrom/secretKeyRef/name"),
    ("Service", "", "Ingress", "spec/backend/serviceName"),
    ("Service", "", "Ingress", "spec/defaultBackend/service/name"),
    ("Service", "", "Ingress", "spec/rules/http/paths/backend/service/name"),
    ("Service", "", "Ingress", "spec/rules/http/paths/backend/serviceName"),
    ("Service", "apiregistration.k8s.io", "APIService", "spec/service/name"),
    ("Service", "apps", "StatefulSet", "spec/serviceName"),
    ("Service", ADMISSION, "MutatingWebhookConfiguration", "webhooks/clientConfig/service"),
    ("Service", ADMISSION, "ValidatingWebhookConfiguration", "webhooks/clientConfig/service"),
    ("ServiceAccount", RBAC, "ClusterRoleBinding", "subjects"),
    ("ServiceAccount", RBAC, "RoleBinding", "subjects"),
    ("StorageClass", "", "PersistentVolume", "spec/storageClassName"),
    ("StorageClass", "", "PersistentVolumeClaim", "spec/storageClassName"),
    ("StorageClass", "", "StatefulSet", "spec/volumeClaimTemplates/spec/storageClassName"),
];

pub(super) fn all() -> Vec<NameReference> {
    let mut references = Vec::new();
    for (referrer, spec) in POD_SPECS {
        for (kind, path) in POD_REFERENCES.into_iter().filter(|(kind, _)| is_followed(referrer, kind)) {
            references.push(to_builtin(kind, FieldSpec::new("", referrer, &format!("{spec}/{path}"), false)));
        }
    }
    for (kind, group, referrer, path) in OTHER_REFERENCES {
        references.push(to_builtin(kind, FieldSpec::new(group, referrer, path, false)));
    }
    references
}

fn is_followed(referrer: &str, kind: &str) -> bool {
    match kind {
        "ConfigMap" | "Secret" => referrer != "ReplicationController",
        _ => !matches!(referrer, "PodTemplate" | "ReplicaSet"),
    }
}

/// Returns a reference to a built-in kind, with as much of its group and version as kustomize checks.
pub(super) fn to_builtin(kind: &str, field: FieldSpec) -> NameReference {
    let (group, version) = match kind {
        "Deployment" | "ReplicaSet" | "ReplicationController" | "StatefulSet" => ("", ""),
        "ClusterRole" | "Role" => (RBAC, ""),
        "PriorityClass" => ("scheduling.k8s.io", "v1"),
        "StorageClass" => ("storage.k8s.io", "v1"),
        "ValidatingAdmissionPolicy" => (ADMISSION, ""),
        _ => ("", "v1"),
    };
    NameReference { group: group.to_owned(), version: version.to_owned(), ..NameReference::new(kind, field) }
}
