//! The roles that Kubernetes provides for add-ons, whose charts and manifests bind them by name, and the role of
//! Xebec's own proxy for Ingresses and Gateways.

use serde_json::Value;

use super::{INGRESS_ROLE, READ, role, rule};

/// An API group, its resources, and verbs.
type RuleSpec = (&'static str, &'static [&'static str], &'static [&'static str]);

const RECORD_EVENTS: &[&str] = &["create", "update", "patch"];
const MODIFY: &[&str] = &["update", "patch"];

/// Access to Secrets is granted separately, per namespace, by the controllers.
const INGRESS: &[RuleSpec] = &[
    ("networking.k8s.io", &["ingresses", "ingressclasses"], &READ),
    ("discovery.k8s.io", &["endpointslices"], &READ),
    ("", &["services", "namespaces"], &READ),
    ("", &["events"], &["create", "patch"]),
    (xebec_gateway::GROUP, &["gatewayclasses", "gateways", "httproutes", "grpcroutes"], &READ),
    (xebec_gateway::GROUP, &["tlsroutes", "tcproutes", "udproutes"], &READ),
    (xebec_gateway::GROUP, &["referencegrants", "backendtlspolicies"], &READ),
    // To detect whether the Gateway API CRDs are installed.
    ("apiextensions.k8s.io", &["customresourcedefinitions"], &READ),
];

/// The permissions of a node agent in a cluster without a node authorizer. Xebec has one (`authz::node`), so this
/// role is not bound.
const NODE: &[RuleSpec] = &[
    ("authentication.k8s.io", &["tokenreviews"], &["create"]),
    ("authorization.k8s.io", &["subjectaccessreviews", "localsubjectaccessreviews"], &["create"]),
    ("", &["services", "configmaps", "secrets", "pods", "nodes"], &READ),
    ("", &["nodes", "pods", "pods/eviction", "serviceaccounts/token"], &["create"]),
    ("", &["nodes", "nodes/status", "pods/status"], MODIFY),
    ("", &["pods"], &["delete"]),
    ("", &["endpoints", "persistentvolumeclaims", "persistentvolumes"], &["get"]),
    ("", &["persistentvolumeclaims/status"], &["get", "update", "patch"]),
    ("", &["events"], RECORD_EVENTS),
    ("events.k8s.io", &["events"], RECORD_EVENTS),
    ("certificates.k8s.io", &["certificatesigningrequests"], &["create", "get", "list", "watch"]),
    ("coordination.k8s.io", &["leases"], &["create", "get", "update", "patch", "delete"]),
    ("storage.k8s.io", &["volumeattachments"], &["get"]),
    ("storage.k8s.io", &["csidrivers", "csinodes"], &READ),
    ("storage.k8s.io", &["csinodes"], &["create", "update", "patch", "delete"]),
    ("node.k8s.io", &["runtimeclasses"], &READ),
    ("resource.k8s.io", &["resourceclaims"], &["get"]),
    ("resource.k8s.io", &["resourceslices"], &["create", "get", "list", "watch", "update", "patch", "delete"]),
    ("resource.k8s.io", &["resourceslices"], &["deletecollection"]),
];

const ROLES: &[(&str, &[RuleSpec])] = &[
    (INGRESS_ROLE, INGRESS),
    ("system:node", NODE),
    (
        "system:node-proxier",
        &[
            ("", &["services", "endpoints"], &["list", "watch"]),
            ("", &["nodes"], &READ),
            ("discovery.k8s.io", &["endpointslices"], &["list", "watch"]),
            ("networking.k8s.io", &["servicecidrs"], &["list", "watch"]),
            ("", &["events"], RECORD_EVENTS),
            ("events.k8s.io", &["events"], RECORD_EVENTS),
        ],
    ),
    (
        "system:node-problem-detector",
        &[
            ("", &["nodes"], &["get"]),
            ("", &["nodes/status"], &["patch"]),
            ("", &["events"], RECORD_EVENTS),
            ("events.k8s.io", &["events"], RECORD_EVENTS),
        ],
    ),
    (
        "system:kubelet-api-admin",
        &[
            ("", &["nodes"], &["get", "list", "watch", "proxy"]),
            ("", &["nodes/log", "nodes/metrics", "nodes/proxy", "nodes/spec", "nodes/stats"], &["*"]),
        ],
    ),
    (
        "system:persistent-volume-provisioner",
        &[
            ("", &["persistentvolumes"], &["get", "list", "watch", "create", "delete"]),
            ("", &["persistentvolumeclaims"], &READ),
            ("storage.k8s.io", &["storageclasses"], &READ),
            ("", &["events"], &["watch", "create", "update", "patch"]),
            ("events.k8s.io", &["events"], RECORD_EVENTS),
        ],
    ),
    (
        "system:volume-scheduler",
        &[
            ("", &["persistentvolumes", "persistentvolumeclaims"], &["get", "list", "watch", "update", "patch"]),
            ("storage.k8s.io", &["storageclasses"], &READ),
        ],
    ),
    ("system:kube-dns", &[("", &["endpoints", "services"], &["list", "watch"])]),
    ("system:kube-aggregator", &[("", &["endpoints", "services"], &READ)]),
    ("system:heapster", &[("", &["events", "namespaces", "nodes", "pods"], &READ)]),
];

pub(super) fn roles() -> impl Iterator<Item = Value> {
    ROLES.iter().map(|(name, rules)| {
        let rules: Vec<Value> = rules.iter().map(|(group, resources, verbs)| rule(group, resources, verbs)).collect();
        role(name, &rules)
    })
}
