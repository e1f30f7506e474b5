//! A master applies the files in its manifests directory, using its real permissions.

use std::fs;

use serde_json::json;
use xebec_control_plane::server::Master;
use xebec_proto::v1::ClusterStatusRequest;

use crate::support::*;

/// A ConfigMap, its namespace and a cluster-admin binding, ordered so that they cannot all be created in one pass.
const SHOP_MANIFEST: &str = "
apiVersion: v1
kind: ConfigMap
metadata: {name: prices, namespace: shop}
---
apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: shopkeeper}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: jane}]
";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn manifests_directory_is_applied_and_pruned() {
    let dir = tempfile::tempdir().unwrap();
    let master = Master::start(init_config(dir.path(), "m1")).await.unwrap();
    ready(&master).await;
    let manifests_dir = dir.path().join("manifests");
    fs::write(manifests_dir.join("bad.yaml"), "kind: [").unwrap();
    fs::write(manifests_dir.join("shop.yaml"), SHOP_MANIFEST).unwrap();
    let admin = admin(&master);
    let exists = async |path: &str| get(&master, &admin, path).await.0 == 200;
    let binding = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/shopkeeper";
    for path in ["/api/v1/namespaces/shop/configmaps/prices", binding] {
        eventually(path, async || exists(path).await.then_some(())).await;
    }
    let only_bad_file_reported = async || {
        let status = cluster(&master).await.status(ClusterStatusRequest {}).await.unwrap().into_inner();
        let files = status.manifest_faults.into_iter().map(|error| json!([error.master, error.file]));
        (files.collect::<Vec<_>>() == [json!(["m1", "bad.yaml"])]).then_some(())
    };
    eventually("only the invalid file is reported", only_bad_file_reported).await;
    fs::remove_file(manifests_dir.join("shop.yaml")).unwrap();
    eventually("the objects of the removed file are deleted", async || (!exists(binding).await).then_some(())).await;
    master.shutdown().await;
}
