//! The bootstrap roles and bindings. The leader creates missing ones and restores missing rules and subjects in
//! existing ones ([`reconcile`]), unless their annotation `rbac.authorization.kubernetes.io/autoupdate` is `false`.
//!
//! `view`, `edit` and `admin` are aggregated: labelling a ClusterRole `…/aggregate-to-view` adds its rules to `view`,
//! and through it to the other two.

mod addons;
mod components;
pub mod reconcile;
mod user_facing;

use serde_json::{Value, json};
use xebec_gateway::hosts;
use xebec_model::certificates::acme;
use xebec_model::settings::{network_settings, security_settings};

use super::rbac::GROUP;
use crate::authz::cluster;
use crate::request::user::{AUTHENTICATED, AUTOSCALER, MANIFESTS, MASTERS, SAFE_ROLLOUTS, UNAUTHENTICATED};

const READ: [&str; 3] = ["get", "list", "watch"];
const WRITE: [&str; 5] = ["create", "update", "patch", "delete", "deletecollection"];
const DISCOVERY: [&str; 8] = ["/api", "/api/*", "/apis", "/apis/*", "/openapi", "/openapi/*", "/version", "/healthz"];
const PUBLIC: [&str; 5] = ["/healthz", "/livez", "/readyz", "/version", "/version/"];
const ISSUER_DISCOVERY: [&str; 4] =
    ["/.well-known/openid-configuration", "/.well-known/openid-configuration/", "/openid/v1/jwks", "/openid/v1/jwks/"];
const MONITORING: [&str; 8] =
    ["/metrics", "/metrics/slis", "/healthz", "/healthz/*", "/livez", "/livez/*", "/readyz", "/readyz/*"];
const AUTHORIZATION: &str = "authorization.k8s.io";
const AUTHENTICATION: &str = "authentication.k8s.io";
/// The ClusterRole of the ingress proxy.
const INGRESS_ROLE: &str = xebec_model::networking::ingress_class::PROXY_ROLE;

/// All default ClusterRoles, then the ClusterRoleBindings.
pub fn objects() -> Vec<Value> {
    let mut objects = vec![cluster_admin()];
    objects.extend(user_facing::roles());
    objects.extend(basic_roles());
    objects.extend(components::roles());
    objects.extend(addons::roles());
    objects.extend(bindings());
    objects
}

/// The Roles and RoleBindings in `kube-system`, each for reading one ConfigMap. Extension API servers are bound to the
/// first to read their authentication settings. The ingress proxy reads the others: ACME challenges, its settings, the
/// enforced security settings, and the owners of hosts.
pub fn namespaced() -> Vec<Value> {
    let components = ["system:kube-controller-manager", "system:kube-scheduler"];
    let authentication = "extension-apiserver-authentication";
    let proxy = ["system:serviceaccount:kube-system:ingress"];
    let proxy_readers =
        [acme::CHALLENGES_CONFIG_MAP, network_settings::NAME, security_settings::NAME, hosts::OWNERS_CONFIG_MAP];
    let proxy_readers = proxy_readers.map(|name| reader(name, &proxy));
    [reader(authentication, &components)].into_iter().chain(proxy_readers).flatten().collect()
}

/// A Role for reading one ConfigMap in `kube-system`, and its binding to `users`.
fn reader(config_map: &str, users: &[&str]) -> [Value; 2] {
    let reader = format!("{config_map}-reader");
    let system_metadata = |name: &str| {
        let mut metadata = metadata(name);
        metadata["namespace"] = json!("kube-system");
        metadata
    };
    let mut read = rule("", &["configmaps"], &READ);
    read["resourceNames"] = json!([config_map]);
    let subject = |name: &str| json!({"apiGroup": GROUP, "kind": "User", "name": name});
    let role = json!({"apiVersion": format!("{GROUP}/v1"), "kind": "Role", "metadata": system_metadata(&reader), "rules": [read]});
    let binding = json!({
        "apiVersion": format!("{GROUP}/v1"),
        "kind": "RoleBinding",
        "metadata": system_metadata(&format!("system::{reader}")),
        "roleRef": {"apiGroup": GROUP, "kind": "Role", "name": reader},
        "subjects": users.iter().map(|user| subject(user)).collect::<Vec<_>>(),
    });
    [role, binding]
}

fn basic_roles() -> [Value; 8] {
    let self_reviews = [
        rule(AUTHORIZATION, &["selfsubjectaccessreviews", "selfsubjectrulesreviews"], &["create"]),
        rule(AUTHENTICATION, &["selfsubjectreviews"], &["create"]),
    ];
    let delegated_reviews = [
        rule(AUTHENTICATION, &["tokenreviews"], &["create"]),
        rule(AUTHORIZATION, &["subjectaccessreviews"], &["create"]),
    ];
    let viewers = [rule(cluster::GROUP, &["status"], &["get"]), rule(cluster::GROUP, &["certificates"], &["list"])];
    [
        role("system:discovery", &[paths(&DISCOVERY, &["get"])]),
        role("system:public-info-viewer", &[paths(&PUBLIC, &["get"])]),
        role("system:basic-user", &self_reviews),
        role("system:auth-delegator", &delegated_reviews),
        role("system:service-account-issuer-discovery", &[paths(&ISSUER_DISCOVERY, &["get"])]),
        role("system:cluster-trust-bundle-discovery", &[rule("certificates.k8s.io", &["clustertrustbundles"], &READ)]),
        role("system:monitoring", &[paths(&MONITORING, &["get"])]),
        role("system:cluster-viewer", &viewers),
    ]
}

fn bindings() -> [Value; 15] {
    [
        binding("cluster-admin", "Group", &[MASTERS]),
        binding("system:discovery", "Group", &[AUTHENTICATED]),
        binding("system:public-info-viewer", "Group", &[AUTHENTICATED, UNAUTHENTICATED]),
        binding("system:basic-user", "Group", &[AUTHENTICATED]),
        binding("system:service-account-issuer-discovery", "Group", &["system:serviceaccounts"]),
        binding("system:cluster-trust-bundle-discovery", "Group", &["system:serviceaccounts"]),
        binding("system:monitoring", "Group", &["system:monitoring"]),
        binding("system:node-proxier", "User", &["system:kube-proxy"]),
        binding(INGRESS_ROLE, "User", &["system:serviceaccount:kube-system:ingress"]),
        binding("system:kube-scheduler", "User", &["system:kube-scheduler"]),
        binding("system:kube-controller-manager", "User", &["system:kube-controller-manager"]),
        binding(MANIFESTS, "User", &[MANIFESTS]),
        binding(SAFE_ROLLOUTS, "User", &[SAFE_ROLLOUTS]),
        binding("system:controller:horizontal-pod-autoscaler", "User", &[AUTOSCALER]),
        binding(
            "system:certificates.k8s.io:certificatesigningrequests:selfnodeclient",
            "Group",
            &[xebec_proto::join::NODES_GROUP],
        ),
    ]
}

fn cluster_admin() -> Value {
    role("cluster-admin", &[rule("*", &["*"], &["*"]), paths(&["*"], &["*"])])
}

fn role(name: &str, rules: &[Value]) -> Value {
    json!({"apiVersion": format!("{GROUP}/v1"), "kind": "ClusterRole", "metadata": metadata(name), "rules": rules})
}

fn rule(group: &str, resources: &[&str], verbs: &[&str]) -> Value {
    json!({"apiGroups": [group], "resources": resources, "verbs": verbs})
}

fn paths(paths: &[&str], verbs: &[&str]) -> Value {
    json!({"nonResourceURLs": paths, "verbs": verbs})
}

fn binding(role: &str, kind: &str, subjects: &[&str]) -> Value {
    let subject = |name: &&str| json!({"apiGroup": GROUP, "kind": kind, "name": name});
    json!({
        "apiVersion": format!("{GROUP}/v1"),
        "kind": "ClusterRoleBinding",
        "metadata": metadata(role),
        "roleRef": {"apiGroup": GROUP, "kind": "ClusterRole", "name": role},
        "subjects": subjects.iter().map(subject).collect::<Vec<_>>(),
    })
}

fn metadata(name: &str) -> Value {
    json!({
        "name": name,
        "labels": {"kubernetes.io/bootstrapping": "rbac-defaults"},
        "annotations": {reconcile::AUTO_UPDATE: "true"},
    })
}

#[cfg(test)]
mod tests;
