//! The default field specs: those of built-in Kubernetes kinds, and those that apply to every kind.

use std::sync::LazyLock;

use super::{FieldSpec, FieldSpecs, name_references};

pub(crate) static DEFAULT_FIELD_SPECS: LazyLock<FieldSpecs> = LazyLock::new(|| {
    let mut merged = FieldSpecs::default();
    merged.add(&default_field_specs());
    merged
});

/// Paths of pod and Job templates, as (group, kind, path).
const TEMPLATES: [(&str, &str, &str); 8] = [
    ("", "ReplicationController", "spec/template"),
    ("", "Deployment", "spec/template"),
    ("", "ReplicaSet", "spec/template"),
    ("", "DaemonSet", "spec/template"),
    ("apps", "StatefulSet", "spec/template"),
    ("batch", "Job", "spec/template"),
    ("batch", "CronJob", "spec/jobTemplate"),
    ("batch", "CronJob", "spec/jobTemplate/spec/template"),
];
/// Selectors that are created if missing.
const SELECTORS: [(&str, &str, &str); 6] = [
    ("", "Service", "spec/selector"),
    ("", "ReplicationController", "spec/selector"),
    ("", "Deployment", "spec/selector/matchLabels"),
    ("", "ReplicaSet", "spec/selector/matchLabels"),
    ("", "DaemonSet", "spec/selector/matchLabels"),
    ("apps", "StatefulSet", "spec/selector/matchLabels"),
];
/// Selectors that are not created, because a missing selector has its own meaning.
const OPTIONAL_SELECTORS: [(&str, &str, &str); 6] = [
    ("batch", "Job", "spec/selector"),
    ("batch", "CronJob", "spec/jobTemplate/spec/selector"),
    ("policy", "PodDisruptionBudget", "spec/selector"),
    ("networking.k8s.io", "NetworkPolicy", "spec/podSelector"),
    ("networking.k8s.io", "NetworkPolicy", "spec/ingress/from/podSelector"),
    ("networking.k8s.io", "NetworkPolicy", "spec/egress/to/podSelector"),
];
/// Label selectors in a pod spec's affinity and topology spread rules.
const SCHEDULING_SELECTORS: [&str; 5] = [
    "affinity/podAffinity/preferredDuringSchedulingIgnoredDuringExecution/podAffinityTerm/labelSelector",
    "affinity/podAffinity/requiredDuringSchedulingIgnoredDuringExecution/labelSelector",
    "affinity/podAntiAffinity/preferredDuringSchedulingIgnoredDuringExecution/podAffinityTerm/labelSelector",
    "affinity/podAntiAffinity/requiredDuringSchedulingIgnoredDuringExecution/labelSelector",
    "topologySpreadConstraints/labelSelector",
];
/// kustomize updates those selectors only for these kinds.
const SCHEDULING_SELECTOR_KINDS: [&str; 2] = ["Deployment", "StatefulSet"];
const SCALABLE_KINDS: [&str; 4] = ["Deployment", "ReplicationController", "ReplicaSet", "StatefulSet"];
/// Name references, as (referenced kind, referring kind, path).
const NAME_REFERENCES: [(&str, &str, &str); 15] = [
    ("ConfigMap", "Role", "rules/resourceNames"),
    ("ConfigMap", "ClusterRole", "rules/resourceNames"),
    ("ConfigMap", "Ingress", r"metadata/annotations/nginx.ingress.kubernetes.io\/fastcgi-params-configmap"),
    ("Secret", "Role", "rules/resourceNames"),
    ("Secret", "ClusterRole", "rules/resourceNames"),
    ("Secret", "Ingress", r"metadata/annotations/ingress.kubernetes.io\/auth-secret"),
    ("Secret", "Ingress", r"metadata/annotations/nginx.ingress.kubernetes.io\/auth-secret"),
    ("Secret", "Ingress", r"metadata/annotations/nginx.ingress.kubernetes.io\/auth-tls-secret"),
    ("Secret", "PersistentVolume", "spec/azureFile/secretName"),
    ("Secret", "StorageClass", "parameters/secretName"),
    ("Secret", "StorageClass", "parameters/adminSecretName"),
    ("Secret", "StorageClass", "parameters/userSecretName"),
    ("Secret", "StorageClass", "parameters/secretRef"),
    ("PersistentVolume", "ClusterRole", "rules/resourceNames"),
    ("ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding", "spec/policyName"),
];
/// Fields of a pod spec in which vars are expanded.
const POD_VAR_FIELDS: [&str; 9] = [
    "containers/args",
    "containers/command",
    "containers/env/value",
    "containers/volumeMounts/mountPath",
    "initContainers/args",
    "initContainers/command",
    "initContainers/env/value",
    "initContainers/volumeMounts/mountPath",
    "volumes/nfs/server",
];
/// Other fields in which vars are expanded.
const OTHER_VAR_FIELDS: [(&str, &str); 11] = [
    ("", "metadata/labels"),
    ("", "metadata/annotations"),
    ("Deployment", "spec/template/metadata/annotations"),
    ("Ingress", "spec/rules/host"),
    ("Ingress", "spec/tls/hosts"),
    ("Ingress", "spec/tls/secretName"),
    ("PersistentVolume", "spec/nfs/server"),
    ("Service", "spec/ports/port"),
    ("Service", "spec/ports/targetPort"),
    ("CronJob", "spec/jobTemplate/spec/template/volumes/nfs/server"),
    ("StatefulSet", "spec/volumeClaimTemplates/spec/nfs/server"),
];

fn default_field_specs() -> FieldSpecs {
    let claims = FieldSpec::new("apps", "StatefulSet", "spec/volumeClaimTemplates[]/metadata/labels", true);
    let template_labels: Vec<FieldSpec> = metadata("labels").chain([claims]).collect();
    let selectors = SELECTORS.map(|(group, kind, path)| FieldSpec {
        version: if path == "spec/selector" { "v1" } else { "" }.to_owned(),
        ..FieldSpec::new(group, kind, path, true)
    });
    let optional_selectors = OPTIONAL_SELECTORS.map(|(group, kind, path)| match_labels(group, kind, path));
    let scheduling_selectors = SCHEDULING_SELECTOR_KINDS.into_iter().flat_map(|kind| {
        SCHEDULING_SELECTORS
            .into_iter()
            .map(move |path| match_labels("apps", kind, &format!("spec/template/spec/{path}")))
    });
    let pods = TEMPLATES.into_iter().chain([("", "Pod", "")]);
    let var_fields = pods.flat_map(|(_, kind, path)| {
        POD_VAR_FIELDS
            .into_iter()
            .map(move |text| FieldSpec::new("", kind, format!("{path}/spec/{text}").trim_start_matches('/'), false))
    });
    let images = ["spec", "spec/template/spec"].into_iter().flat_map(|spec| {
        ["containers[]/image", "initContainers[]/image", "volumes[]/image/reference"]
            .map(|path| FieldSpec::new("", "", &format!("{spec}/{path}"), false))
    });
    FieldSpecs {
        name_prefix: vec![FieldSpec::new("", "", "metadata/name", false)],
        name_suffix: vec![FieldSpec::new("", "", "metadata/name", false)],
        namespace: vec![
            FieldSpec::new("", "Namespace", "metadata/name", true),
            FieldSpec::new("apiregistration.k8s.io", "APIService", "spec/service/namespace", true),
            FieldSpec::new(
                "apiextensions.k8s.io",
                "CustomResourceDefinition",
                "spec/conversion/webhook/clientConfig/service/namespace",
                false,
            ),
        ],
        common_labels: template_labels
            .iter()
            .cloned()
            .chain(selectors)
            .chain(optional_selectors)
            .chain(scheduling_selectors)
            .collect(),
        template_labels,
        common_annotations: metadata("annotations").collect(),
        images: images.collect(),
        replicas: SCALABLE_KINDS.map(|kind| FieldSpec::new("", kind, "spec/replicas", true)).into(),
        var_reference: var_fields
            .chain(OTHER_VAR_FIELDS.map(|(kind, path)| FieldSpec::new("", kind, path, false)))
            .collect(),
        name_reference: NAME_REFERENCES
            .map(|(kind, referrer, path)| name_references::to_builtin(kind, FieldSpec::new("", referrer, path, false)))
            .into_iter()
            .chain(name_references::all())
            .collect(),
        labels: Vec::new(),
    }
}

/// Returns the specs for a metadata field of all objects and all templates.
fn metadata(field: &'static str) -> impl Iterator<Item = FieldSpec> {
    let of_template = move |(group, kind, path): (&str, &str, &str)| {
        FieldSpec::new(group, kind, &format!("{path}/metadata/{field}"), true)
    };
    let metadata_spec = FieldSpec::new("", "", &format!("metadata/{field}"), true);
    [metadata_spec].into_iter().chain(TEMPLATES.into_iter().map(of_template))
}

fn match_labels(group: &str, kind: &str, selector: &str) -> FieldSpec {
    FieldSpec::new(group, kind, &format!("{selector}/matchLabels"), false)
}
