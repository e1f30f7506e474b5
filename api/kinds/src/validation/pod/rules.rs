//! Declarative per-field rules for a pod spec, its containers and its volumes.

use k8s_openapi::api::core::v1::PodSpec;
use serde_json::Value;
use xebec_model::field::{FieldErrors, FieldPath};
use xebec_model::names;
use xebec_model::value::list;

use crate::checks::rule;
use crate::checks::rule::FieldRule;

const PROFILES: [&str; 3] = ["Localhost", "RuntimeDefault", "Unconfined"];
const OPERATORS: [&str; 2] = ["In", "NotIn"];

const POD_RULES: &[FieldRule] = &[
    FieldRule::named("hostnameOverride", names::dns_subdomain),
    FieldRule::max_length("hostnameOverride", 64),
    FieldRule::named("runtimeClassName", names::dns_subdomain),
    FieldRule::one_of("preemptionPolicy", &["Never", "PreemptLowerPriority"]),
    FieldRule::required("os.name"),
    FieldRule::one_of("os.name", &["linux", "windows"]),
    FieldRule::required("dnsConfig.options[].name"),
    FieldRule::required("schedulingGates[].name"),
    FieldRule::named("schedulingGates[].name", names::qualified_name),
    FieldRule::distinct("schedulingGates", &["name"]),
    FieldRule::required("resourceClaims[].name"),
    FieldRule::named("resourceClaims[].name", names::dns_label),
    FieldRule::distinct("resourceClaims", &["name"]),
    FieldRule::forbidden("resources.claims", "claims may not be set for Resources at pod-level"),
    FieldRule::amount("overhead{}"),
    FieldRule::required("securityContext.appArmorProfile.type"),
    FieldRule::one_of("securityContext.appArmorProfile.type", &PROFILES),
    FieldRule::one_of("securityContext.seLinuxChangePolicy", &["MountOption", "Recursive"]),
    FieldRule::one_of("securityContext.supplementalGroupsPolicy", &["Merge", "Strict"]),
    FieldRule::named("securityContext.sysctls[].name", names::sysctl),
    FieldRule::at_least("topologySpreadConstraints[].minDomains", 1),
    FieldRule::one_of("topologySpreadConstraints[].nodeAffinityPolicy", &["Honor", "Ignore"]),
    FieldRule::one_of("topologySpreadConstraints[].nodeTaintsPolicy", &["Honor", "Ignore"]),
    FieldRule::named("topologySpreadConstraints[].matchLabelKeys[]", names::qualified_name),
    FieldRule::distinct("topologySpreadConstraints", &["topologyKey", "whenUnsatisfiable"]),
];

/// Rules for each of
/// `affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[]`, and for each `preference`.
const NODE_TERM_RULES: &[FieldRule] = &[
    FieldRule::required("matchFields[].operator"),
    FieldRule::one_of("matchFields[].operator", &OPERATORS),
    FieldRule::required("matchFields[].key"),
    FieldRule::one_of("matchFields[].key", &["metadata.name"]),
    FieldRule::named("matchExpressions[].values[]", names::label_value),
];

/// Rules for each term of `affinity.podAffinity` and `affinity.podAntiAffinity`.
const POD_TERM_RULES: &[FieldRule] = &[
    FieldRule::named("matchLabelKeys[]", names::qualified_name),
    FieldRule::named("mismatchLabelKeys[]", names::qualified_name),
    FieldRule::selector("namespaceSelector"),
];

const CONTAINER_RULES: &[FieldRule] = &[
    FieldRule::required("resizePolicy[].resourceName"),
    FieldRule::one_of("resizePolicy[].resourceName", &["cpu", "memory"]),
    FieldRule::required("resizePolicy[].restartPolicy"),
    FieldRule::one_of("resizePolicy[].restartPolicy", &["NotRequired", "RestartContainer"]),
    FieldRule::distinct("resizePolicy", &["resourceName"]),
    FieldRule::max_items("restartPolicyRules", 20),
    FieldRule::required("restartPolicyRules[].action"),
    FieldRule::one_of("restartPolicyRules[].action", &["Restart"]),
    FieldRule::required("restartPolicyRules[].exitCodes"),
    FieldRule::required("restartPolicyRules[].exitCodes.operator"),
    FieldRule::one_of("restartPolicyRules[].exitCodes.operator", &OPERATORS),
    FieldRule::max_items("restartPolicyRules[].exitCodes.values", 255),
    FieldRule::required("resources.claims[].name"),
    FieldRule::required("volumeDevices[].name"),
    FieldRule::required("volumeDevices[].devicePath"),
    FieldRule::distinct("volumeDevices", &["name"]),
    FieldRule::distinct("volumeDevices", &["devicePath"]),
    FieldRule::one_of("volumeMounts[].recursiveReadOnly", &["Disabled", "Enabled", "IfPossible"]),
    FieldRule::named("envFrom[].configMapRef.name", names::dns_subdomain),
    FieldRule::named("envFrom[].secretRef.name", names::dns_subdomain),
    FieldRule::one_of("env[].valueFrom.fieldRef.apiVersion", &["v1"]),
    FieldRule::required("securityContext.appArmorProfile.type"),
    FieldRule::one_of("securityContext.appArmorProfile.type", &PROFILES),
    FieldRule::forbidden("readinessProbe.terminationGracePeriodSeconds", "must not be set for readinessProbes"),
    FieldRule::header("livenessProbe.httpGet.httpHeaders[].name"),
    FieldRule::header("readinessProbe.httpGet.httpHeaders[].name"),
    FieldRule::header("startupProbe.httpGet.httpHeaders[].name"),
    FieldRule::header("lifecycle.postStart.httpGet.httpHeaders[].name"),
    FieldRule::header("lifecycle.preStop.httpGet.httpHeaders[].name"),
];

/// The required fields of each volume type.
const VOLUME_RULES: &[FieldRule] = &[
    FieldRule::required("awsElasticBlockStore.volumeID"),
    FieldRule::required("azureDisk.diskName"),
    FieldRule::required("azureDisk.diskURI"),
    FieldRule::required("azureFile.secretName"),
    FieldRule::required("azureFile.shareName"),
    FieldRule::required("cephfs.monitors"),
    FieldRule::required("cinder.volumeID"),
    FieldRule::required("csi.driver"),
    FieldRule::named("csi.driver", names::csi_driver),
    FieldRule::required("csi.nodePublishSecretRef.name"),
    FieldRule::required("ephemeral.volumeClaimTemplate"),
    FieldRule::required("ephemeral.volumeClaimTemplate.spec.accessModes"),
    FieldRule::required("flexVolume.driver"),
    FieldRule::required("gcePersistentDisk.pdName"),
    FieldRule::required("gitRepo.repository"),
    FieldRule::required("glusterfs.endpoints"),
    FieldRule::required("glusterfs.path"),
    FieldRule::required("image.reference"),
    FieldRule::one_of("image.pullPolicy", &["Always", "IfNotPresent", "Never"]),
    FieldRule::required("iscsi.targetPortal"),
    FieldRule::required("iscsi.iqn"),
    FieldRule::required("nfs.server"),
    FieldRule::required("nfs.path"),
    FieldRule::named("nfs.path", names::absolute_path),
    FieldRule::required("photonPersistentDisk.pdID"),
    FieldRule::required("portworxVolume.volumeID"),
    FieldRule::required("quobyte.registry"),
    FieldRule::required("quobyte.volume"),
    FieldRule::required("rbd.monitors"),
    FieldRule::required("rbd.image"),
    FieldRule::required("scaleIO.gateway"),
    FieldRule::required("scaleIO.system"),
    FieldRule::required("scaleIO.volumeName"),
    FieldRule::required("storageos.volumeName"),
    FieldRule::required("vsphereVolume.volumePath"),
];

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";

/// Checks the per-field rules of a pod spec.
pub fn check(spec: &PodSpec, path: &FieldPath, errors: &mut FieldErrors) {
    let spec = serde_json::to_value(spec).unwrap_or_default();
    rule::check_at(POD_RULES, &spec, path, errors);
    check_items(VOLUME_RULES, &spec, "volumes", path, errors);
    for containers in ["containers", "initContainers"] {
        check_items(CONTAINER_RULES, &spec, containers, path, errors);
    }
    affinity(&spec["affinity"], &path.child("affinity"), errors);
}

fn affinity(affinity: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    let nodes = path.child("nodeAffinity");
    check_items(
        NODE_TERM_RULES,
        &affinity["nodeAffinity"][REQUIRED],
        "nodeSelectorTerms",
        &nodes.child(REQUIRED),
        errors,
    );
    check_preferences(NODE_TERM_RULES, &affinity["nodeAffinity"], "preference", &nodes, errors);
    for kind in ["podAffinity", "podAntiAffinity"] {
        check_items(POD_TERM_RULES, &affinity[kind], REQUIRED, &path.child(kind), errors);
        check_preferences(POD_TERM_RULES, &affinity[kind], "podAffinityTerm", &path.child(kind), errors);
    }
}

/// Checks the rules on each item of a list.
fn check_items(rules: &[FieldRule], parent: &Value, field: &str, path: &FieldPath, errors: &mut FieldErrors) {
    for (index, item) in list(parent, &format!("/{field}")).iter().enumerate() {
        rule::check_at(rules, item, &path.child(field).index(index), errors);
    }
}

/// Checks the rules on the term within each weighted preference.
fn check_preferences(
    rules: &[FieldRule],
    affinity: &Value,
    term_field: &str,
    path: &FieldPath,
    errors: &mut FieldErrors,
) {
    for (index, preferred) in list(affinity, &format!("/{PREFERRED}")).iter().enumerate() {
        rule::check_at(rules, &preferred[term_field], &path.child(PREFERRED).index(index).child(term_field), errors);
    }
}
