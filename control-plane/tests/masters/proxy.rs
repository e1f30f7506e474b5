//! Proxying to pods and Services through a master.

use std::collections::BTreeMap;

use axum::Router;
use axum::extract::Request;
use serde_json::json;
use tokio::net::TcpListener;
use xebec_control_plane::server::Master;

use crate::fake_node::FakeNode;
use crate::support::*;

async fn echo_request(request: Request) -> String {
    let (parts, body) = request.into_parts();
    let body = axum::body::to_bytes(body, 1 << 20).await.unwrap();
    format!("{} {} {}", parts.method, parts.uri, String::from_utf8_lossy(&body))
}

/// Sets up a node with a pod that echoes requests on port 8080, and a Service in front of it.
pub(crate) async fn start_echo_backend(master: &Master) -> FakeNode {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move { axum::serve(listener, Router::new().fallback(echo_request)).await });
    let node = FakeNode::join(master, "n1", BTreeMap::from([(("web".to_owned(), 8080), port)])).await;
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"},
        "spec": {"nodeName": "n1", "containers": [{"name": "web", "image": "web:1"}]},
    });
    create_with_retry(master, "/api/v1/namespaces/default/pods", pod).await;
    let status = json!({"status": {"podIP": "10.42.0.9", "podIPs": [{"ip": "10.42.0.9"}]}});
    let merge = [("content-type", "application/merge-patch+json")];
    let status_path = "/api/v1/namespaces/default/pods/web/status";
    assert_eq!(exchange(master, &admin(master), "PATCH", status_path, &merge, Some(status)).await.0.status, 200);
    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"},
        "spec": {"ports": [{"name": "http", "port": 80, "targetPort": 8080}]},
    });
    create_with_retry(master, "/api/v1/namespaces/default/services", service).await;
    let slice = json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
        "metadata": {"name": "web-1", "labels": {"kubernetes.io/service-name": "web"}},
        "addressType": "IPv4", "ports": [{"name": "http", "port": 8080}],
        "endpoints": [{"addresses": ["10.42.0.9"], "targetRef": {"kind": "Pod", "name": "web"}}],
    });
    create_with_retry(master, "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices", slice).await;
    node
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pods_and_services_are_reached_through_the_nodes_session() {
    let dir = tempfile::tempdir().unwrap();
    let master = Master::start(init_config(dir.path(), "m1")).await.unwrap();
    ready(&master).await;
    let node = start_echo_backend(&master).await;
    let base = "/api/v1/namespaces/default/services/web:80/proxy";
    let (code, body) = rest(&master, &admin(&master), "POST", &format!("{base}/a?b=c"), Some(json!({"x": 1}))).await;
    assert_eq!((code, body), (200, json!("POST /a?b=c {\"x\":1}")));
    assert_eq!(get(&master, &node.tls, &format!("{base}/")).await.0, 403);
    drop(node);
    let unavailable = eventually("the node is disconnected", async || {
        let (code, status) = get(&master, &admin(&master), &format!("{base}/")).await;
        (code == 503).then_some(status)
    })
    .await;
    assert_eq!(unavailable["reason"], "ServiceUnavailable");
    master.shutdown().await;
}
