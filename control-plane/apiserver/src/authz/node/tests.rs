//! Tests of what the node authorizer allows and denies.

use serde_json::{Value, json};
use xebec_model::Object;

use super::super::testing::with_attributes;
use super::*;

struct Pods(Vec<Value>);

impl NodePods for Pods {
    fn node_of(&self, namespace: &str, name: &str) -> Option<Option<String>> {
        let matches_name = |pod: &&Value| pod["metadata"]["namespace"] == namespace && pod["metadata"]["name"] == name;
        self.0.iter().find(matches_name).map(|pod| pod["spec"]["nodeName"].as_str().map(str::to_owned))
    }

    fn refers(&self, node: &str, plural: &'static str, namespace: &str, name: &str) -> bool {
        let is_on_node = |pod: &&Value| pod["spec"]["nodeName"] == node && pod["metadata"]["namespace"] == namespace;
        let wanted = (plural, name);
        self.0.iter().filter(is_on_node).any(|pod| {
            let pod = Object::from_value(pod.clone()).unwrap();
            pod.pod().unwrap().references.iter().any(|reference| (reference.to.plural(), &*reference.name) == wanted)
        })
    }

    fn claim_of(&self, volume: &str) -> Option<(String, String)> {
        volume.strip_prefix("pv-").map(|claim| ("shop".to_owned(), claim.to_owned()))
    }

    fn kept_on(&self, volume: &str) -> Option<String> {
        volume.strip_prefix("directory-on-").map(str::to_owned)
    }

    fn attached_to(&self, attachment: &str) -> Option<String> {
        attachment.strip_prefix("on-").map(str::to_owned)
    }

    fn listed_on(&self, slice: &str) -> Option<String> {
        slice.strip_prefix("of-").map(str::to_owned)
    }

    fn asked_by(&self, _: &str, request: &str) -> Option<String> {
        request.strip_prefix("by-").map(str::to_owned)
    }
}

fn pods() -> Pods {
    let pod = |name: &str, node: Option<&str>, secret: &str| {
        json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": name, "namespace": "shop"},
            "spec": {
                "resourceClaims": [{"name": "gpu", "resourceClaimName": format!("shared-by-{secret}")}],
                "nodeName": node,
                "serviceAccountName": "till",
                "imagePullSecrets": [{"name": "pull"}],
                "containers": [{
                    "name": "c",
                    "env": [{"name": "A", "valueFrom": {"secretKeyRef": {"name": secret, "key": "k"}}},
                            {"name": "B", "valueFrom": {"configMapKeyRef": {"name": "env-key", "key": "k"}}}],
                    "envFrom": [{"configMapRef": {"name": "env-from"}}, {"secretRef": {"name": "env-from"}}]
                }],
                "initContainers": [{"name": "i", "envFrom": [{"secretRef": {"name": "init"}}]}],
                "volumes": [
                    {"name": "a", "configMap": {"name": "vol"}},
                    {"name": "b", "secret": {"secretName": "vol"}},
                    {"name": "d", "persistentVolumeClaim": {"claimName": format!("disk-of-{secret}")}},
                    {"name": "e", "ephemeral": {"volumeClaimTemplate": {"spec": {}}}},
                    {"name": "p", "projected": {"sources": [{"secret": {"name": "proj"}}, {"configMap": {"name": "proj"}}]}}
                ]
            }
        })
    };
    Pods(vec![pod("own", Some("n1"), "own"), pod("foreign", Some("n2"), "foreign"), pod("unbound", None, "unbound")])
}

fn check(verb_and_rest: &str, expect: bool) {
    let request = format!("system:node:n1+system:nodes {verb_and_rest}");
    let allowed = with_attributes(&request, |attrs| allows("n1", attrs, &pods()));
    assert_eq!(allowed, expect, "{verb_and_rest}");
}

#[test]
fn node_accesses_only_its_own_node_object() {
    check("create core/nodes - n1", true);
    check("create core/nodes", true);
    check("get core/nodes - n1", true);
    check("update core/nodes/status - n1", true);
    check("create core/nodes - n2", false);
    check("get core/nodes - n2", false);
    check("update core/nodes/status - n2", false);
    check("delete core/nodes - n1", false);
    check("list core/nodes", false);
}

#[test]
fn node_patches_only_its_local_volumes() {
    check("patch core/persistentvolumes - directory-on-n1", true);
    check("patch core/persistentvolumes - directory-on-n2", false);
    check("patch core/persistentvolumes - pv-disk-of-own", false);
    check("delete core/persistentvolumes - directory-on-n1", false);
}

#[test]
fn node_requests_tokens_only_for_accounts_of_its_pods() {
    check("create core/serviceaccounts/token shop till", true);
    check("create core/serviceaccounts/token shop other", false);
    check("create core/serviceaccounts/token bank till", false);
    check("create core/serviceaccounts/token shop", false);
    check("update core/serviceaccounts/token shop till", false);
}

#[test]
fn node_accesses_only_its_own_pods() {
    check("get core/pods shop own", true);
    check("update core/pods/status shop own", true);
    check("delete core/pods shop own", true);
    check("delete core/pods shop gone", true);
    check("get core/pods shop gone", false);
    for verb in ["get", "delete"] {
        check(&format!("{verb} core/pods shop foreign"), false);
        check(&format!("{verb} core/pods shop unbound"), false);
    }
    check("update core/pods/status shop foreign", false);
    check("update core/pods shop own", false);
    check("create core/pods shop own", false);
    check("create core/pods/binding shop unbound", false);
    check("create core/pods/exec shop own", false);
    check("list core/pods shop", false);
    check("watch core/pods", false);
    check("deletecollection core/pods shop", false);
}

#[test]
fn node_reads_only_objects_referenced_by_its_pods() {
    for name in ["own", "vol", "proj", "pull", "env-from", "init"] {
        check(&format!("get core/secrets shop {name}"), true);
    }
    for name in ["vol", "proj", "env-key", "env-from"] {
        check(&format!("get core/configmaps shop {name}"), true);
    }
    check("get core/serviceaccounts shop till", true);
    check("get core/secrets shop foreign", false);
    check("get core/secrets shop unbound", false);
    check("get core/secrets bank own", false);
    check("get core/configmaps shop own", false);
    check("list core/secrets shop", false);
    check("watch core/secrets shop own", false);
    check("update core/secrets shop own", false);
}

#[test]
fn node_accesses_only_claims_and_volumes_of_its_pods() {
    for name in ["disk-of-own", "own-e"] {
        check(&format!("get core/persistentvolumeclaims shop {name}"), true);
        check(&format!("get core/persistentvolumes - pv-{name}"), true);
    }
    for name in ["disk-of-foreign", "disk-of-unbound", "foreign-e", "own-d"] {
        check(&format!("get core/persistentvolumeclaims shop {name}"), false);
        check(&format!("get core/persistentvolumes - pv-{name}"), false);
    }
    check("get core/persistentvolumeclaims bank disk-of-own", false);
    check("patch core/persistentvolumeclaims/status shop disk-of-own", true);
    check("patch core/persistentvolumeclaims/status bank disk-of-own", false);
    check("list core/persistentvolumeclaims shop", false);
    check("get core/persistentvolumes - unclaimed", false);
    check("list core/persistentvolumes", false);
    check("update core/persistentvolumes - pv-disk-of-own", false);
    check("get storage.k8s.io/volumeattachments - on-n1", true);
    check("get storage.k8s.io/volumeattachments - on-n2", false);
    check("get storage.k8s.io/volumeattachments - nowhere", false);
    check("list storage.k8s.io/volumeattachments", false);
}

#[test]
fn node_writes_only_its_own_csi_node() {
    check("create storage.k8s.io/csinodes", true);
    check("patch storage.k8s.io/csinodes - n1", true);
    check("patch storage.k8s.io/csinodes - n2", false);
    check("list storage.k8s.io/csinodes", false);
    check("get storage.k8s.io/csidrivers - d", false);
}

#[test]
fn node_accesses_only_its_own_resource_slices() {
    check("create resource.k8s.io/resourceslices", true);
    for verb in ["get", "update", "patch", "delete"] {
        check(&format!("{verb} resource.k8s.io/resourceslices - of-n1"), true);
        check(&format!("{verb} resource.k8s.io/resourceslices - of-n2"), false);
    }
    for verb in ["list", "watch", "deletecollection"] {
        let request = format!("system:node:n1+system:nodes {verb} resource.k8s.io/resourceslices");
        check(&format!("{verb} resource.k8s.io/resourceslices"), false);
        for (node, expect) in [("n1", true), ("n2", false)] {
            let on = |attrs: &Attributes<'_>| allows("n1", &Attributes { on_node: Some(node), ..*attrs }, &pods());
            assert_eq!(with_attributes(&request, on), expect, "{verb} on {node}");
        }
    }
}

#[test]
fn node_reads_only_resource_claims_of_its_pods() {
    check("get resource.k8s.io/resourceclaims shop shared-by-own", true);
    check("get resource.k8s.io/resourceclaims shop shared-by-foreign", false);
    check("get resource.k8s.io/resourceclaims bank shared-by-own", false);
    check("list resource.k8s.io/resourceclaims shop", false);
    check("patch resource.k8s.io/resourceclaims/status shop shared-by-own", false);
}

#[test]
fn node_creates_but_cannot_approve_csrs() {
    check("create certificates.k8s.io/certificatesigningrequests", true);
    check("get certificates.k8s.io/certificatesigningrequests - csr-1", true);
    check("update certificates.k8s.io/certificatesigningrequests - csr-1", false);
    check("update certificates.k8s.io/certificatesigningrequests/approval - csr-1", false);
    check("create certificates.k8s.io/certificatesigningrequests/nodeclient", false);
    check("approve certificates.k8s.io/signers - kubernetes.io/kubelet-serving", false);
}

#[test]
fn node_reads_only_its_own_pod_certificate_requests() {
    check("create certificates.k8s.io/podcertificaterequests shop", true);
    check("get certificates.k8s.io/podcertificaterequests shop by-n1", true);
    check("get certificates.k8s.io/podcertificaterequests shop by-n2", false);
    check("list certificates.k8s.io/podcertificaterequests shop", false);
    check("update certificates.k8s.io/podcertificaterequests/status shop by-n1", false);
}

#[test]
fn node_writes_events_and_only_its_own_lease() {
    check("create core/events shop", true);
    check("patch core/events shop e", true);
    check("delete core/events shop e", false);
    check("update coordination.k8s.io/leases kube-node-lease n1", true);
    check("update coordination.k8s.io/leases kube-node-lease n2", false);
    check("update coordination.k8s.io/leases kube-system n1", false);
    check("create coordination.k8s.io/leases kube-system n1", false);
}

#[test]
fn other_requests_are_denied() {
    check("get /metrics", false);
    check("create rbac.authorization.k8s.io/clusterrolebindings", false);
    check("get apps/deployments shop till", false);
    check("get core/services shop till", false);
    check("create cluster.xebec.dev/tokens", false);
}
