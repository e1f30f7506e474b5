//! The API server and the controllers do not depend on each other. These tests check the names that both use.

use serde_json::json;
use xebec_apiserver::authz::defaults;
use xebec_apiserver::testing::{Fixture, target};
use xebec_controllers::network::ingress;
use xebec_controllers::storage::protection;
use xebec_model::value;

#[tokio::test]
async fn admission_adds_the_finalizers_that_the_storage_protection_controller_removes() {
    let fixture = Fixture::new().await;
    let (modes, size) = (["ReadWriteOnce"], json!({"storage": "1Gi"}));
    let claim = json!({"spec": {"accessModes": modes, "resources": {"requests": size}}});
    let volume = json!({"spec": {"accessModes": modes, "capacity": size, "hostPath": {"path": "/data"}}});
    let class = json!({"driverName": "csi.example.com", "parameters": {"iops": "100"}});
    for (target, body) in [
        (target("persistentvolumeclaims", Some("default"), "data"), claim),
        (target("persistentvolumes", None, "data"), volume),
        (target("volumeattributesclasses", None, "fast"), class),
    ] {
        let created = fixture.create(&target, body).await.unwrap().to_value();
        let finalizer = protection::finalizer(target.kind.into()).unwrap();
        assert_eq!(created["metadata"]["finalizers"], json!([finalizer]));
    }
}

#[test]
fn default_roles_include_that_of_the_ingress_proxy() {
    assert!(defaults::objects().iter().any(|object| value::text(object, "/metadata/name") == Some(ingress::ROLE)));
}
