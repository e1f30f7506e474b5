//! Tests Ingress against a real registry: the objects created for its proxy are authorized, valid and scheduled.

use xebec_apiserver::registry::{DeleteOptions, Target};
use xebec_model::Subresource;

use super::*;

async fn create(master: &Master, plural: &str, name: (Option<&str>, &str), body: Value) {
    master.fixture.create(&target(plural, name.0, name.1), body).await.unwrap();
}

async fn patch_status(master: &Master, object: Target, status: Value) {
    let patch = Patch { kind: PatchKind::Merge, body: json!({"status": status}) };
    let object = object.subresource(Subresource::Status);
    master.fixture.registry.patch(&cx(), &object, &patch, &WriteOptions::default()).await.unwrap();
}

#[tokio::test]
async fn ingress_deploys_the_proxy_and_reports_the_addresses_of_its_ready_nodes() {
    let master = Master::start(&["n1"]).await;
    create(
        &master,
        "priorityclasses",
        (None, xebec_controllers::network::ingress::PRIORITY_CLASS),
        json!({"value": 1}),
    )
    .await;
    create(&master, "namespaces", (None, "kube-system"), json!({})).await;
    create(&master, "serviceaccounts", (Some("kube-system"), "ingress"), json!({})).await;
    master.lead(1);
    master.wait_until("an IngressClass exists", |m| !m.objects("ingressclasses").is_empty()).await;
    let backend = json!({"service": {"name": "web", "port": {"number": 80}}});
    let ingress = json!({"spec": {"defaultBackend": backend, "tls": [{"secretName": "key"}]}});
    create(&master, "ingresses", (Some("default"), "door"), ingress).await;
    master.wait_until("the proxy pod is bound", |master| master.bound() == 1).await;
    master.wait_until("the proxy may read the TLS Secret", |m| !m.objects("rolebindings").is_empty()).await;
    assert_eq!(master.objects("roles")[0]["rules"][0]["resourceNames"], json!(["key"]));

    let pod = master.objects("pods").remove(0);
    let name = pod["metadata"]["name"].as_str().unwrap();
    let address = json!([{"type": "InternalIP", "address": "192.0.2.1"}]);
    patch_status(&master, target("nodes", None, "n1"), json!({"addresses": address})).await;
    let conditions = json!([{"type": "Ready", "status": "True"}]);
    let ready = json!({"phase": "Running", "podIPs": [{"ip": "10.42.0.2"}], "conditions": conditions});
    patch_status(&master, target("pods", Some("kube-system"), name), ready).await;
    let expected = json!([{"ip": "192.0.2.1"}]);
    let has_address = |m: &Master| m.objects("ingresses")[0]["status"]["loadBalancer"]["ingress"] == expected;
    master.wait_until("the Ingress status has the node's address", has_address).await;

    let options = DeleteOptions::default();
    let ingress = target("ingresses", Some("default"), "door");
    master.fixture.registry.delete(&cx(), &ingress, &options).await.unwrap();
    master
        .wait_until("the proxy is deleted", |m| m.objects("daemonsets").is_empty() && m.objects("roles").is_empty())
        .await;
}
