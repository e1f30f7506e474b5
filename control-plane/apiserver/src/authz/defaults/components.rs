//! The roles of control plane components, and of machines that request certificates.

use serde_json::{Value, json};

use super::super::rbac::GROUP;
use super::{READ, role, rule};
use crate::request::user::{MANIFESTS, SAFE_ROLLOUTS};

const CERTIFICATES: &str = "certificates.k8s.io";
/// The API groups for which metrics adapters authorize requests.
const METRICS: [&str; 2] = ["custom.metrics.k8s.io", "external.metrics.k8s.io"];

pub(super) fn roles() -> Vec<Value> {
    let mut roles = vec![
        role("system:kube-scheduler", &scheduler_rules()),
        role("system:kube-controller-manager", &controller_rules()),
        role(MANIFESTS, &manifest_rules()),
        role(
            SAFE_ROLLOUTS,
            &[
                rule("apps", &["deployments", "deployments/status", "statefulsets", "daemonsets"], &["patch"]),
                rule("", &["pods"], &["delete"]),
            ],
        ),
        role(
            "system:controller:horizontal-pod-autoscaler",
            &METRICS.map(|group| rule(group, &["*"], &["get", "list"])),
        ),
        role(
            "system:node-bootstrapper",
            &[rule(CERTIFICATES, &["certificatesigningrequests"], &[&READ[..], &["create"]].concat())],
        ),
    ];
    roles.extend(["nodeclient", "selfnodeclient"].map(|part| {
        let resource = format!("certificatesigningrequests/{part}");
        let name = format!("system:certificates.k8s.io:certificatesigningrequests:{part}");
        role(&name, &[rule(CERTIFICATES, &[&resource], &["create"])])
    }));
    roles.extend(
        ["kube-apiserver-client", "kube-apiserver-client-kubelet", "kubelet-serving", "legacy-unknown"].map(approver),
    );
    roles
}

fn approver(signer: &str) -> Value {
    let mut signers = rule(CERTIFICATES, &["signers"], &["approve"]);
    signers["resourceNames"] = json!([format!("kubernetes.io/{signer}")]);
    role(&format!("system:certificates.k8s.io:{signer}-approver"), &[signers])
}

fn scheduler_rules() -> Vec<Value> {
    vec![
        rule("", &["pods", "nodes", "namespaces", "services"], &READ),
        rule("apps", &["replicasets"], &READ),
        rule("", &["pods/binding", "bindings"], &["create"]),
        rule("", &["pods/status"], &["update", "patch"]),
        rule("", &["persistentvolumeclaims", "persistentvolumes"], &[&READ[..], &["update", "patch"]].concat()),
        rule("storage.k8s.io", &["storageclasses", "csidrivers", "csinodes", "csistoragecapacities"], &READ),
        rule("resource.k8s.io", &["deviceclasses", "resourceclaims", "resourceslices"], &READ),
        rule("resource.k8s.io", &["resourceclaims", "resourceclaims/status"], &["update", "patch"]),
        rule("", &["pods"], &["delete"]),
        rule("", &["events"], &["create", "update", "patch"]),
        rule("events.k8s.io", &["events"], &["create", "update", "patch"]),
    ]
}

/// All controllers share one identity. The garbage collector and the namespace controller must read, update and delete
/// every kind, while the kinds that may be created are listed. Escalation prevention applies to controllers as to any
/// user, except for aggregated ClusterRoles, whose source roles were already checked when they were written.
fn controller_rules() -> Vec<Value> {
    vec![
        rule("*", &["*"], &["get", "list", "watch", "update", "patch", "delete", "deletecollection"]),
        rule("", &["pods", "events", "serviceaccounts", "configmaps", "endpoints", "pods/eviction"], &["create"]),
        rule("", &["persistentvolumeclaims", "persistentvolumes", "serviceaccounts/token"], &["create"]),
        rule("storage.k8s.io", &["storageclasses", "volumeattachments"], &["create"]),
        rule("apps", &["replicasets", "controllerrevisions", "daemonsets"], &["create"]),
        rule("batch", &["jobs"], &["create"]),
        rule("resource.k8s.io", &["resourceclaims"], &["create"]),
        rule("discovery.k8s.io", &["endpointslices"], &["create"]),
        rule("events.k8s.io", &["events"], &["create"]),
        rule("coordination.k8s.io", &["leases"], &["create"]),
        rule("networking.k8s.io", &["ingressclasses", "ipaddresses"], &["create"]),
        // A Gateway that does not share all its ports has a Service.
        rule(xebec_gateway::GROUP, &["gatewayclasses"], &["create"]),
        rule("", &["services"], &["create"]),
        rule(GROUP, &["roles", "rolebindings"], &["create"]),
        rule(GROUP, &["clusterroles"], &["escalate"]),
    ]
}

/// Manifests can contain any kind and grant any permission: anyone who can write to a master's directory can also read
/// the cluster's keys there. The applier needs no read access.
fn manifest_rules() -> Vec<Value> {
    vec![
        rule("*", &["*"], &["create", "patch", "delete"]),
        rule(GROUP, &["roles", "clusterroles"], &["bind", "escalate"]),
    ]
}
