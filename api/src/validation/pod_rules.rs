//! The rules of a pod's spec for single fields, as data: of the spec itself, of each container, and of each volume.

use k8s_openapi::api::core::v1::PodSpec;
use serde_json::Value;

use super::rule::{self, Rule};
use crate::field::{FieldErrors, FieldPath};
use crate::names;
use crate::value::list;

const PROFILES: [&str; 3] = ["Localhost", "RuntimeDefault", "Unconfined"];
const OPERATORS: [&str; 2] = ["In", "NotIn"];

const POD: &[Rule] = &[
    Rule::named("hostnameOverride", names::dns_subdomain),
    Rule::no_longer("hostnameOverride", 64),
    Rule::named("runtimeClassName", names::dns_subdomain),
    Rule::one_of("preemptionPolicy", &["Never", "PreemptLowerPriority"]),
    Rule::required("os.name"),
    Rule::one_of("os.name", &["linux", "windows"]),
    Rule::required("dnsConfig.options[].name"),
    Rule::required("schedulingGates[].name"),
    Rule::named("schedulingGates[].name", names::qualified_name),
    Rule::distinct("schedulingGates", &["name"]),
    Rule::required("resourceClaims[].name"),
    Rule::named("resourceClaims[].name", names::dns_label),
    Rule::distinct("resourceClaims", &["name"]),
    Rule::absent("resources.claims", "claims may not be set for Resources at pod-level"),
    Rule::amount("overhead{}"),
    Rule::required("securityContext.appArmorProfile.type"),
    Rule::one_of("securityContext.appArmorProfile.type", &PROFILES),
    Rule::one_of("securityContext.seLinuxChangePolicy", &["MountOption", "Recursive"]),
    Rule::one_of("securityContext.supplementalGroupsPolicy", &["Merge", "Strict"]),
    Rule::named("securityContext.sysctls[].name", names::sysctl),
    Rule::at_least("topologySpreadConstraints[].minDomains", 1),
    Rule::one_of("topologySpreadConstraints[].nodeAffinityPolicy", &["Honor", "Ignore"]),
    Rule::one_of("topologySpreadConstraints[].nodeTaintsPolicy", &["Honor", "Ignore"]),
    Rule::named("topologySpreadConstraints[].matchLabelKeys[]", names::qualified_name),
    Rule::distinct("topologySpreadConstraints", &["topologyKey", "whenUnsatisfiable"]),
];

/// Of `affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[]`, and of each `preference`.
const NODE_TERM: &[Rule] = &[
    Rule::required("matchFields[].operator"),
    Rule::one_of("matchFields[].operator", &OPERATORS),
    Rule::required("matchFields[].key"),
    Rule::one_of("matchFields[].key", &["metadata.name"]),
    Rule::named("matchExpressions[].values[]", names::label_value),
];

/// Of each term of `affinity.podAffinity` and `affinity.podAntiAffinity`.
const POD_TERM: &[Rule] = &[
    Rule::named("matchLabelKeys[]", names::qualified_name),
    Rule::named("mismatchLabelKeys[]", names::qualified_name),
    Rule::selector("namespaceSelector"),
];

const CONTAINER: &[Rule] = &[
    Rule::required("resizePolicy[].resourceName"),
    Rule::one_of("resizePolicy[].resourceName", &["cpu", "memory"]),
    Rule::required("resizePolicy[].restartPolicy"),
    Rule::one_of("resizePolicy[].restartPolicy", &["NotRequired", "RestartContainer"]),
    Rule::distinct("resizePolicy", &["resourceName"]),
    Rule::at_most("restartPolicyRules", 20),
    Rule::required("restartPolicyRules[].action"),
    Rule::one_of("restartPolicyRules[].action", &["Restart"]),
    Rule::required("restartPolicyRules[].exitCodes"),
    Rule::required("restartPolicyRules[].exitCodes.operator"),
    Rule::one_of("restartPolicyRules[].exitCodes.operator", &OPERATORS),
    Rule::at_most("restartPolicyRules[].exitCodes.values", 255),
    Rule::required("resources.claims[].name"),
    Rule::required("volumeDevices[].name"),
    Rule::required("volumeDevices[].devicePath"),
    Rule::distinct("volumeDevices", &["name"]),
    Rule::distinct("volumeDevices", &["devicePath"]),
    Rule::one_of("volumeMounts[].recursiveReadOnly", &["Disabled", "Enabled", "IfPossible"]),
    Rule::named("envFrom[].configMapRef.name", names::dns_subdomain),
    Rule::named("envFrom[].secretRef.name", names::dns_subdomain),
    Rule::one_of("env[].valueFrom.fieldRef.apiVersion", &["v1"]),
    Rule::required("securityContext.appArmorProfile.type"),
    Rule::one_of("securityContext.appArmorProfile.type", &PROFILES),
    Rule::absent("readinessProbe.terminationGracePeriodSeconds", "must not be set for readinessProbes"),
    Rule::header("livenessProbe.httpGet.httpHeaders[].name"),
    Rule::header("readinessProbe.httpGet.httpHeaders[].name"),
    Rule::header("startupProbe.httpGet.httpHeaders[].name"),
    Rule::header("lifecycle.postStart.httpGet.httpHeaders[].name"),
    Rule::header("lifecycle.preStop.httpGet.httpHeaders[].name"),
];

/// What each sort of volume must have.
const VOLUME: &[Rule] = &[
    Rule::required("awsElasticBlockStore.volumeID"),
    Rule::required("azureDisk.diskName"),
    Rule::required("azureDisk.diskURI"),
    Rule::required("azureFile.secretName"),
    Rule::required("azureFile.shareName"),
    Rule::required("cephfs.monitors"),
    Rule::required("cinder.volumeID"),
    Rule::required("csi.driver"),
    Rule::named("csi.driver", names::csi_driver),
    Rule::required("csi.nodePublishSecretRef.name"),
    Rule::required("ephemeral.volumeClaimTemplate"),
    Rule::required("ephemeral.volumeClaimTemplate.spec.accessModes"),
    Rule::required("flexVolume.driver"),
    Rule::required("gcePersistentDisk.pdName"),
    Rule::required("gitRepo.repository"),
    Rule::required("glusterfs.endpoints"),
    Rule::required("glusterfs.path"),
    Rule::required("image.reference"),
    Rule::one_of("image.pullPolicy", &["Always", "IfNotPresent", "Never"]),
    Rule::required("iscsi.targetPortal"),
    Rule::required("iscsi.iqn"),
    Rule::required("nfs.server"),
    Rule::required("nfs.path"),
    Rule::named("nfs.path", names::absolute_path),
    Rule::required("photonPersistentDisk.pdID"),
    Rule::required("portworxVolume.volumeID"),
    Rule::required("quobyte.registry"),
    Rule::required("quobyte.volume"),
    Rule::required("rbd.monitors"),
    Rule::required("rbd.image"),
    Rule::required("scaleIO.gateway"),
    Rule::required("scaleIO.system"),
    Rule::required("scaleIO.volumeName"),
    Rule::required("storageos.volumeName"),
    Rule::required("vsphereVolume.volumePath"),
];

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";

/// What is wrong with single fields of the spec.
pub fn check(spec: &PodSpec, path: &FieldPath, errors: &mut FieldErrors) {
    let spec = serde_json::to_value(spec).unwrap_or_default();
    rule::check_at(POD, &spec, path, errors);
    each(VOLUME, &spec, "volumes", path, errors);
    for containers in ["containers", "initContainers"] {
        each(CONTAINER, &spec, containers, path, errors);
    }
    affinity(&spec["affinity"], &path.child("affinity"), errors);
}

fn affinity(affinity: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    let nodes = path.child("nodeAffinity");
    each(NODE_TERM, &affinity["nodeAffinity"][REQUIRED], "nodeSelectorTerms", &nodes.child(REQUIRED), errors);
    inside(NODE_TERM, &affinity["nodeAffinity"], "preference", &nodes, errors);
    for kind in ["podAffinity", "podAntiAffinity"] {
        each(POD_TERM, &affinity[kind], REQUIRED, &path.child(kind), errors);
        inside(POD_TERM, &affinity[kind], "podAffinityTerm", &path.child(kind), errors);
    }
}

/// Each item of a list must follow the rules.
fn each(rules: &[Rule], parent: &Value, field: &str, path: &FieldPath, errors: &mut FieldErrors) {
    for (index, item) in list(parent, &format!("/{field}")).iter().enumerate() {
        rule::check_at(rules, item, &path.child(field).index(index), errors);
    }
}

/// What each preference holds must follow the rules.
fn inside(rules: &[Rule], affinity: &Value, held: &str, path: &FieldPath, errors: &mut FieldErrors) {
    for (index, preferred) in list(affinity, &format!("/{PREFERRED}")).iter().enumerate() {
        rule::check_at(rules, &preferred[held], &path.child(PREFERRED).index(index).child(held), errors);
    }
}
