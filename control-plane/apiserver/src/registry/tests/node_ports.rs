//! Tests of node port allocation.

use serde_json::json;
use xebec_kv::{Body, Op, Outcome, Txn};
use xebec_model::Reason;

use super::*;
use crate::testing::{Fixture, cx, kind, target};

#[tokio::test]
async fn port_with_two_protocols_gets_one_node_port_above_the_static_band() {
    let f = Fixture::new().await;
    let dns = |protocol: &str| json!({"name": protocol.to_lowercase(), "port": 53, "protocol": protocol});
    let mut body = service_body(json!([dns("TCP"), dns("UDP"), {"name": "metrics", "port": 9153}]));
    body["spec"]["type"] = json!("NodePort");
    let service = f.create(&target("services", Some("default"), "dns"), body).await.unwrap().to_value();
    let ports: Vec<i64> = (0..3).map(|at| service["spec"]["ports"][at]["nodePort"].as_i64().unwrap()).collect();
    assert!(ports[0] == ports[1] && ports[1] != ports[2] && ports.iter().all(|port| *port >= 30_086), "{ports:?}");
}

#[tokio::test]
async fn node_ports_are_allocated_and_released_with_the_service_type() {
    let f = Fixture::new().await;
    let t = target("services", Some("default"), "s");
    let mut body = service_body(json!([{"name": "a", "port": 80}, {"name": "b", "port": 81, "nodePort": 30080}]));
    body["spec"]["type"] = json!("NodePort");
    let service = f.create(&t, body.clone()).await.unwrap().to_value();
    let first = service["spec"]["ports"][0]["nodePort"].as_i64().unwrap();
    assert!((30_000..=32_767).contains(&first));
    let status = expect_error(f.create(&target("services", Some("default"), "other"), body.clone()).await);
    assert_eq!((status.code, status.details.unwrap().causes[0].field.as_str()), (422, "spec.ports[1].nodePort"));
    let patch = Patch { kind: PatchKind::Merge, body: json!({"spec": {"type": "ClusterIP"}}) };
    let service = f.registry.patch(&cx(), &t, &patch, &WriteOptions::default()).await.unwrap().to_value();
    assert!(service["spec"]["ports"][1].get("nodePort").is_none(), "{service}");
    f.create(&target("services", Some("default"), "other"), body).await.unwrap();
}

#[tokio::test]
async fn local_traffic_policy_load_balancer_gets_a_health_check_node_port() {
    let f = Fixture::new().await;
    let t = target("services", Some("default"), "s");
    let mut body = service_body(json!([{"port": 80}]));
    body["spec"]["type"] = json!("LoadBalancer");
    body["spec"]["externalTrafficPolicy"] = json!("Local");
    body["spec"]["allocateLoadBalancerNodePorts"] = json!(false);
    let service = f.create(&t, body.clone()).await.unwrap().to_value();
    let port = service["spec"]["healthCheckNodePort"].as_i64().unwrap();
    assert!((30_000..=32_767).contains(&port));
    assert!(service["spec"]["ports"][0].get("nodePort").is_none(), "{service}");
    assert_eq!(f.update(&t, body.clone()).await.unwrap().to_value()["spec"]["healthCheckNodePort"], port);
    body["spec"]["healthCheckNodePort"] = json!(port);
    let status = expect_error(f.create(&target("services", Some("default"), "other"), body).await);
    assert_eq!(status.details.unwrap().causes[0].field, "spec.healthCheckNodePort");
    let patch = Patch { kind: PatchKind::Merge, body: json!({"spec": {"externalTrafficPolicy": "Cluster"}}) };
    let service = f.registry.patch(&cx(), &t, &patch, &WriteOptions::default()).await.unwrap().to_value();
    assert!(service["spec"].get("healthCheckNodePort").is_none(), "{service}");
}

/// Masters of 0.1.0 do not reserve the health check node port.
#[tokio::test]
async fn missing_or_leaked_reservations_of_older_releases_cause_no_double_allocation() {
    let f = Fixture::new().await;
    let service = |name: &str| target("services", Some("default"), name);
    let forget = |key| {
        let txn = Txn { success: vec![Op::Delete { key }], ..Txn::default() };
        assert!(matches!(f.store.apply(Body::Txn(txn)), Outcome::Txn(_)));
    };
    let mut balanced = service_body(json!([{"port": 80}]));
    balanced["spec"]["type"] = json!("LoadBalancer");
    balanced["spec"]["externalTrafficPolicy"] = json!("Local");
    balanced["spec"]["healthCheckNodePort"] = json!(31000);
    let mut open = service_body(json!([{"port": 80, "nodePort": 31000}]));
    open["spec"]["type"] = json!("NodePort");

    f.create(&service("old"), balanced).await.unwrap();
    forget(keys::reserved("node-ports", "31000"));
    f.create(&service("new"), open.clone()).await.unwrap();
    f.registry.delete(&cx(), &service("old"), &DeleteOptions::default()).await.unwrap();
    let status = expect_error(f.create(&service("third"), open.clone()).await);
    assert_eq!(
        status.details.unwrap().causes[0].field,
        "spec.ports[0].nodePort",
        "the port still belongs to the new Service"
    );

    forget(keys::object(kind("services"), Some("default"), "new"));
    f.create(&service("third"), open.clone()).await.expect("the port of a deleted Service is free");
    assert_eq!(expect_error(f.create(&service("fourth"), open).await).reason, Reason::Invalid);
}
