//! Tests that the default roles are valid and grant the intended permissions.

use std::fs::{read_dir, read_to_string};
use std::path::Path;

use super::super::rules::{Grants, Roles};
use super::super::testing::with_attributes;
use super::*;

fn of_kind<T: serde::de::DeserializeOwned>(kind: &str) -> Vec<T> {
    objects().into_iter().filter(|o| o["kind"] == kind).map(|o| serde_json::from_value(o).unwrap()).collect()
}

fn check(request: &str, expect: bool) {
    let roles = Roles::new(Vec::new(), of_kind("ClusterRole"));
    let mut bindings = of_kind("ClusterRoleBinding");
    for name in ["view", "edit", "admin"] {
        bindings.push(serde_json::from_value(binding(name, "User", &[name])).unwrap());
    }
    let grants = Grants::new(&roles, Vec::new(), bindings);
    assert_eq!(with_attributes(request, |attrs| grants.allow(attrs)), expect, "{request}");
}

#[test]
fn every_default_is_a_valid_object() {
    for object in objects() {
        let kind = xebec_kinds::kinds::find_api_version(
            object["apiVersion"].as_str().unwrap(),
            object["kind"].as_str().unwrap(),
        );
        let kind = kind.unwrap();
        assert_eq!(kind.check_schema(&object).unwrap().len(), 0, "{object}");
        assert!(
            kind.validate_create(&object).is_empty(),
            "{}: {:?}",
            object["metadata"]["name"],
            kind.validate_create(&object)
        );
    }
}

/// Aggregates as the controller does: in the order of the source roles' names.
#[test]
fn aggregated_roles_are_precomputed_correctly() {
    let roles: Vec<Value> = of_kind("ClusterRole");
    let is_source = |role: &Value, label: &str| role["metadata"]["labels"][label] == "true";
    for (index, aggregated) in roles.iter().enumerate().filter(|(_, role)| role["aggregationRule"].is_object()) {
        let selector = aggregated["aggregationRule"]["clusterRoleSelectors"][0]["matchLabels"].as_object().unwrap();
        let label = selector.keys().next().unwrap();
        let mut sources: Vec<&Value> = roles[..index].iter().filter(|role| is_source(role, label)).collect();
        sources.sort_by_key(|role| role["metadata"]["name"].as_str());
        let rules: Vec<&Value> = sources.iter().flat_map(|role| role["rules"].as_array().unwrap()).collect();
        assert_eq!(json!(rules), aggregated["rules"], "{label}");
        assert!(!roles[index..].iter().any(|role| is_source(role, label)), "{label}");
    }
}

/// The roles and bindings of each release are in `integration-tests/released`. A new cluster must allow at least as
/// much.
#[test]
fn defaults_include_all_released_permissions() {
    let current: Vec<Value> = objects().into_iter().chain(namespaced()).collect();
    let key = |object: &Value| [object["kind"].clone(), object.pointer("/metadata/name").cloned().unwrap()];
    let releases = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../integration-tests/released");
    let mut checked = 0;
    for release in read_dir(releases).unwrap() {
        for line in read_to_string(release.unwrap().path().join("roles.jsonl")).unwrap().lines() {
            let released: Value = serde_json::from_str(line).unwrap();
            let object = current.iter().find(|object| key(object) == key(&released));
            let object = object.unwrap_or_else(|| panic!("released role or binding no longer exists: {line}"));
            assert_eq!(object["roleRef"], released["roleRef"], "{line}");
            assert_eq!(reconcile::reconciled(object, &released), None, "a release allowed more: {line}");
            checked += 1;
        }
    }
    assert!(checked > 0);
}

#[test]
fn user_facing_roles_grant_expected_access() {
    check("view get core/pods shop p", true);
    check("view get core/secrets shop s", false);
    check("view delete core/pods shop p", false);
    check("view create core/pods/exec shop p", false);
    check("edit get core/secrets shop s", true);
    check("edit create core/pods/exec shop p", true);
    check("edit delete core/services/proxy shop till", true);
    check("view get core/pods/proxy shop p", false);
    check("edit patch apps/deployments/scale shop till", true);
    check("edit create rbac.authorization.k8s.io/rolebindings shop", false);
    check("edit create core/serviceaccounts/token shop till", true);
    check("edit impersonate core/serviceaccounts shop till", true);
    check("view get core/resourcequotas shop q", true);
    check("edit delete networking.k8s.io/networkpolicies shop n", true);
    check("jane get /openid/v1/jwks", false);
    check("till+system:serviceaccounts get /openid/v1/jwks", true);
    check("jane list certificates.k8s.io/clustertrustbundles", false);
    check("till+system:serviceaccounts list certificates.k8s.io/clustertrustbundles", true);
    check("view list batch/jobs shop", true);
    check("view get networking.k8s.io/ingresses shop i", true);
    check("view get core/persistentvolumes - pv", false);
    check("edit create autoscaling/horizontalpodautoscalers shop", true);
    check("edit create core/resourcequotas shop", false);
    check("edit patch apps/statefulsets/scale shop db", true);
    check("edit update core/endpoints shop till", false);
    check("edit create events.k8s.io/events shop", true);
    check("admin create rbac.authorization.k8s.io/rolebindings shop", true);
    check("admin create rbac.authorization.k8s.io/clusterrolebindings", false);
    check("admin create cluster.xebec.dev/tokens", false);
    check("jane get /apis/apps/v1", true);
    check("jane get core/pods shop p", false);
    check("root+system:masters create cluster.xebec.dev/tokens", true);
}

#[test]
fn addon_roles_grant_expected_access() {
    check("system:kube-proxy watch discovery.k8s.io/endpointslices", true);
    check("system:kube-proxy get core/secrets shop s", false);
    check("probe+system:monitoring get /metrics/slis", true);
    check("probe+system:monitoring get /livez/ping", true);
    check("jane get core/nodes - n1", false);
    check("system:serviceaccount:kube-system:ingress watch networking.k8s.io/ingresses", true);
    check("system:serviceaccount:kube-system:ingress patch core/events shop e", true);
    check("system:serviceaccount:kube-system:ingress create events.k8s.io/events shop", false);
    check("system:serviceaccount:kube-system:ingress get core/secrets shop s", false);
    for kind in xebec_gateway::RouteKind::ALL {
        let plural = kind.plural();
        check(&format!("system:serviceaccount:kube-system:ingress watch gateway.networking.k8s.io/{plural}"), true);
    }
    check("system:serviceaccount:kube-system:ingress patch gateway.networking.k8s.io/httproutes/status shop r", false);
}

#[test]
fn reader_roles_grant_only_their_config_map() {
    fn named<T: serde::de::DeserializeOwned>(kind: &str) -> Vec<T> {
        namespaced().into_iter().filter(|o| o["kind"] == kind).map(|o| serde_json::from_value(o).unwrap()).collect()
    }
    let grants = Grants::new(&Roles::new(named("Role"), Vec::new()), named("RoleBinding"), Vec::new());
    for (request, expect) in [
        ("system:serviceaccount:kube-system:ingress watch core/configmaps kube-system xebec-acme-answers", true),
        ("system:serviceaccount:kube-system:ingress watch core/configmaps kube-system xebec-network", true),
        ("system:serviceaccount:kube-system:ingress watch core/configmaps kube-system xebec-security", true),
        ("system:serviceaccount:kube-system:ingress watch core/configmaps kube-system xebec-hosts", true),
        ("system:serviceaccount:kube-system:ingress get core/configmaps kube-system xebec-acme", false),
        ("system:kube-scheduler get core/configmaps kube-system extension-apiserver-authentication", true),
        ("system:kube-scheduler get core/configmaps kube-system xebec-acme-answers", false),
    ] {
        assert_eq!(with_attributes(request, |attrs| grants.allow(attrs)), expect, "{request}");
    }
}

#[test]
fn component_roles_grant_expected_access() {
    check("system:kube-scheduler create core/pods/binding shop p", true);
    check("system:kube-scheduler get core/secrets shop s", false);
    check("system:kube-scheduler create core/pods shop", false);
    check("system:kube-scheduler patch resource.k8s.io/resourceclaims/status shop gpu", true);
    check("system:kube-scheduler create resource.k8s.io/resourceclaims shop", false);
    check("system:kube-controller-manager create resource.k8s.io/resourceclaims shop", true);
    check("system:kube-controller-manager create core/pods shop", true);
    check("system:kube-controller-manager patch core/nodes/status - n1", true);
    check("system:kube-controller-manager create core/secrets shop", false);
    check("system:kube-controller-manager create apps/daemonsets kube-system", true);
    check("system:kube-controller-manager create rbac.authorization.k8s.io/roles shop", true);
    check("system:kube-controller-manager watch core/secrets shop s", true);
    check("system:kube-controller-manager create core/serviceaccounts/token shop till", true);
    check("system:kube-controller-manager escalate rbac.authorization.k8s.io/clusterroles - admin", true);
    check("system:kube-controller-manager escalate rbac.authorization.k8s.io/roles shop r", false);
    check("system:kube-controller-manager bind rbac.authorization.k8s.io/clusterroles - admin", false);
    check("system:kube-controller-manager create cluster.xebec.dev/tokens", false);
    check("system:kube-controller-manager create rbac.authorization.k8s.io/clusterrolebindings", false);
    check("system:manifests patch example.org/gadgets shop g", true);
    check("system:manifests bind rbac.authorization.k8s.io/clusterroles - cluster-admin", true);
    check("system:manifests get core/secrets shop s", false);
    check("system:manifests impersonate core/users - jane", false);
}
