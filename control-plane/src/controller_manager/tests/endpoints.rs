//! Tests against a real registry that the Endpoints and EndpointSlice controllers do not conflict.

use super::*;

#[tokio::test]
async fn endpoints_and_mirrored_slices_converge() {
    let master = Master::start(&["n1"]).await;
    master.lead(1);
    let create = async |plural: &str, name: &str, body: Value| {
        master.fixture.create(&target(plural, Some("default"), name), body).await.unwrap();
    };
    create("services", "web", json!({"spec": {"selector": {"app": "web"}, "ports": [{"port": 80}]}})).await;
    create("services", "abroad", json!({"spec": {"ports": [{"port": 80}]}})).await;
    let subset = json!({"addresses": [{"ip": "192.0.2.7"}], "ports": [{"port": 8080}]});
    create("endpoints", "abroad", json!({"subsets": [subset]})).await;
    deploy(&master, 1).await;
    master.wait_until("a pod is bound", |master| master.bound() == 1).await;
    let pod = &master.objects("pods")[0];
    let address = json!({"status": {"podIP": "10.42.0.2", "podIPs": [{"ip": "10.42.0.2"}]}});
    let status = target("pods", Some("default"), pod["metadata"]["name"].as_str().unwrap());
    let patch = Patch { kind: PatchKind::Merge, body: address };
    let status = status.subresource(xebec_model::Subresource::Status);
    master.fixture.registry.patch(&cx(), &status, &patch, &WriteOptions::default()).await.unwrap();
    become_ready(&master, pod).await;
    let has_address = |m: &Master, plural: &str, address: &str, pointer: &str| {
        m.objects(plural).iter().any(|object| object.pointer(pointer).is_some_and(|found| found == address))
    };
    master
        .wait_until("the pod's address is in the Endpoints", |m| {
            has_address(m, "endpoints", "10.42.0.2", "/subsets/0/addresses/0/ip")
        })
        .await;
    let slices = |m: &Master, address| has_address(m, "endpointslices", address, "/endpoints/0/addresses/0");
    master
        .wait_until("both addresses are in EndpointSlices", |m| slices(m, "10.42.0.2") && slices(m, "192.0.2.7"))
        .await;
    let written = |m: &Master| [m.objects("endpoints"), m.objects("endpointslices")];
    let before = written(&master);
    tokio::time::sleep(Duration::from_millis(200)).await;
    assert_eq!(written(&master), before, "nothing is written twice");
}
