//! Tests of cluster IP allocation.

use serde_json::{Value, json};

use super::*;
use crate::testing::{Fixture, cx, kind, target};

#[tokio::test]
async fn services_get_unique_cluster_ips() {
    let f = Fixture::new().await;
    let mut addresses = std::collections::BTreeSet::new();
    for i in 0..5 {
        let t = target("services", Some("default"), &format!("s{i}"));
        let service = f.create(&t, service_body(json!([{"port": 80}]))).await.unwrap().to_value();
        addresses.insert(service["spec"]["clusterIP"].as_str().unwrap().to_owned());
    }
    assert_eq!(addresses.len(), 5);
    let taken = addresses.first().unwrap();
    let mut body = service_body(json!([{"port": 80}]));
    body["spec"]["clusterIP"] = json!(taken);
    let t = target("services", Some("default"), "late");
    let status = expect_error(f.create(&t, body.clone()).await);
    assert_eq!((status.code, status.details.unwrap().causes[0].field.as_str()), (422, "spec.clusterIPs"));
    for i in 0..5 {
        f.registry
            .delete(&cx(), &target("services", Some("default"), &format!("s{i}")), &DeleteOptions::default())
            .await
            .unwrap();
    }
    f.create(&t, body.clone()).await.unwrap();
    body["spec"]["clusterIP"] = json!("192.0.2.1");
    assert_eq!(expect_error(f.create(&target("services", Some("default"), "out"), body).await).code, 422);
}

#[tokio::test]
async fn additional_service_cidrs_are_used_when_the_first_is_full() {
    let f = Fixture::with_services("10.43.0.0/30").await;
    let create = async |name: &str, requested: Option<&str>| {
        let mut body = service_body(json!([{"port": 80}]));
        if let Some(requested) = requested {
            body["spec"]["clusterIP"] = json!(requested);
        }
        let service = f.create(&target("services", Some("default"), name), body).await.map_err(|status| status.code)?;
        Ok::<_, u16>(service.to_value()["spec"]["clusterIP"].as_str().unwrap().to_owned())
    };
    assert!(create("a", None).await.is_ok() && create("b", None).await.is_ok());
    assert_eq!(create("c", None).await, Err(422), "the range has only two addresses");

    let more = target("servicecidrs", None, "more");
    let held = json!({"metadata": {"finalizers": ["example.org/held"]}, "spec": {"cidrs": ["10.44.0.0/29"]}});
    f.create(&more, held).await.unwrap();
    let parent = json!({"group": "example.org", "resource": "routers", "name": "door"});
    f.create(&target("ipaddresses", None, "10.44.0.1"), json!({"spec": {"parentRef": parent}})).await.unwrap();
    assert_eq!(create("c", Some("10.44.0.1")).await, Err(422), "an IPAddress object holds the address");
    assert_eq!(create("c", Some("10.44.0.2")).await.as_deref(), Ok("10.44.0.2"));
    assert!(create("d", None).await.unwrap().starts_with("10.44.0."));

    f.registry.delete(&cx(), &more, &DeleteOptions::default()).await.unwrap();
    assert_eq!(create("e", None).await, Err(422), "the ServiceCIDR is being deleted");
}

#[tokio::test]
async fn invalid_ip_family_and_address_requests_are_rejected() {
    let f = Fixture::new().await;
    let check = async |spec: Value, field: Option<&str>| {
        let mut body = service_body(json!([{"port": 80}]));
        spec.as_object().unwrap().iter().for_each(|(key, value)| body["spec"][key] = value.clone());
        let created = f.create(&target("services", Some("default"), "s"), body).await;
        let found = created.as_ref().err().map(|status| status.details.clone().unwrap().causes[0].field.clone());
        assert_eq!(found.as_deref(), field, "{spec}");
        if created.is_ok() {
            let t = target("services", Some("default"), "s");
            f.registry.delete(&cx(), &t, &DeleteOptions::default()).await.unwrap();
        }
    };
    check(json!({"ipFamilies": ["IPv6"]}), Some("spec.ipFamilies[0]")).await;
    check(json!({"ipFamilies": ["IPv4", "IPv6"], "ipFamilyPolicy": "PreferDualStack"}), Some("spec.ipFamilies[1]"))
        .await;
    check(json!({"ipFamilyPolicy": "RequireDualStack"}), Some("spec.ipFamilyPolicy")).await;
    check(json!({"ipFamilyPolicy": "PreferDualStack"}), None).await;
    check(json!({"ipFamilies": ["IPv6"], "clusterIP": "None", "selector": null}), None).await;
    check(json!({"clusterIPs": ["10.43.9.9"]}), Some("spec.clusterIPs")).await;
    check(json!({"clusterIPs": ["None"], "clusterIP": "10.43.9.9"}), Some("spec.clusterIPs")).await;
    check(json!({"clusterIPs": ["10.43.9.9", "fd00::9"], "clusterIP": "10.43.9.9"}), Some("spec.clusterIPs")).await;
    check(json!({"clusterIPs": ["10.43.9.9"], "clusterIP": "10.43.9.9"}), None).await;
}

#[tokio::test]
async fn dual_stack_services_allocate_and_release_an_address_per_family() {
    let f = Fixture::with_services("10.43.0.0/28,fd00:43::/124").await;
    let named = |name: &str| target("services", Some("default"), name);
    let addresses = |service: &Value| -> Vec<String> {
        let listed = service["spec"]["clusterIPs"].as_array().unwrap().iter();
        listed.map(|address| address.as_str().unwrap().to_owned()).collect()
    };
    let body = |policy: &str| {
        let mut body = service_body(json!([{"port": 80}]));
        body["spec"]["ipFamilyPolicy"] = json!(policy);
        body
    };
    let mut allocated = std::collections::BTreeSet::new();
    for i in 0..14 {
        let service = f.create(&named(&format!("s{i}")), body("RequireDualStack")).await.unwrap().to_value();
        assert_eq!(service["spec"]["ipFamilies"], json!(["IPv4", "IPv6"]));
        assert_eq!(service["spec"]["clusterIP"], service["spec"]["clusterIPs"][0]);
        allocated.extend(addresses(&service));
    }
    assert_eq!(allocated.len(), 28, "all addresses are distinct");
    assert_eq!(expect_error(f.create(&named("late"), body("SingleStack")).await).code, 422);

    let patch = async |name: &str, spec: Value| {
        let patch = Patch { kind: PatchKind::Merge, body: json!({"spec": spec}) };
        f.registry.patch(&cx(), &named(name), &patch, &WriteOptions::default()).await.unwrap();
        f.cache.get(kind("services"), Some("default"), name).unwrap().to_value()
    };
    let before = f.cache.get(kind("services"), Some("default"), "s0").unwrap().to_value();
    let single = patch("s0", json!({"ipFamilyPolicy": "SingleStack"})).await;
    assert_eq!(addresses(&single), addresses(&before)[..1]);
    let mut ipv6_body = body("SingleStack");
    ipv6_body["spec"]["clusterIP"] = json!(addresses(&before)[1]);
    let taker = f.create(&named("taker"), ipv6_body).await.unwrap().to_value();
    assert_eq!((addresses(&taker).len(), &taker["spec"]["ipFamilies"]), (1, &json!(["IPv6"])));
    let dual = patch("s0", json!({"ipFamilyPolicy": "PreferDualStack"})).await;
    assert_eq!(addresses(&dual).len(), 2);
    assert_ne!(addresses(&dual)[1], addresses(&before)[1]);
}
