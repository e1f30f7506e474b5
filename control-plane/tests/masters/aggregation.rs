//! Tests aggregated APIs, served by a server in the cluster, as clients see them.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::response::Redirect;
use axum::routing::get as on_get;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::service::TowerToHyperService;
use rcgen::{CertifiedKey, KeyPair};
use rustls::ServerConfig;
use rustls::server::WebPkiClientVerifier;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use xebec_control_plane::server::Master;
use xebec_proto::tls::{certificates, provider, roots};
use xebec_test_support::wait;

use crate::fake_node::FakeNode;
use crate::support::*;

const SERVICES: &str = "/apis/apiregistration.k8s.io/v1/apiservices";
const SLICE: &str = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/api-1";
const MOVED: &str = "/apis/sea.example.com/v1/moved";
const SHIPS: &str = "/apis/sea.example.com/v1/namespaces/default/ships";

/// Echoes the request, including the identity headers that the caller sent.
async fn whoami(request: Request) -> String {
    let header_values = |name: &str| {
        let values = request.headers().get_all(name).iter();
        values.map(|value| value.to_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    json!({
        "method": request.method().as_str(), "uri": request.uri().to_string(), "user": header_values("x-remote-user"),
        "groups": header_values("x-remote-group"), "authorization": header_values("authorization"), "host": header_values("host"),
    })
    .to_string()
}

async fn resources() -> String {
    let ship =
        json!({"name": "ships", "singularName": "ship", "namespaced": true, "kind": "Ship", "verbs": ["get", "list"]});
    let list = json!({
        "kind": "APIResourceList", "apiVersion": "v1", "groupVersion": "sea.example.com/v1", "resources": [ship]});
    list.to_string()
}

async fn open_api() -> String {
    let openapi_entry = json!({"serverRelativeURL": "/openapi/v3/apis/sea.example.com/v1?hash=1"});
    json!({"paths": {"apis/sea.example.com/v1": openapi_entry}}).to_string()
}

/// Starts a server that accepts only client certificates issued by `proxy_ca`, and returns its port.
async fn server(certified: &CertifiedKey<KeyPair>, proxy_ca: &str) -> u16 {
    let trusted = roots(&certificates(proxy_ca.as_bytes()).unwrap()).unwrap();
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(trusted), provider()).build().unwrap();
    let key = rustls::pki_types::PrivateKeyDer::try_from(certified.signing_key.serialize_der()).unwrap();
    let config = ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions().unwrap();
    let config = config.with_client_cert_verifier(verifier);
    let config = config.with_single_cert(vec![certified.cert.der().clone()], key).unwrap();
    let app = Router::new().route("/apis/sea.example.com/v1", on_get(resources)).route("/openapi/v3", on_get(open_api));
    let app = app.route(MOVED, on_get(Redirect::temporary("https://elsewhere.example.com/"))).fallback(whoami);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let acceptor = TlsAcceptor::from(Arc::new(config));
    tokio::spawn(async move {
        loop {
            let (tcp, _) = listener.accept().await.unwrap();
            let (acceptor, service) = (acceptor.clone(), TowerToHyperService::new(app.clone()));
            tokio::spawn(serve_connection(acceptor, tcp, service));
        }
    });
    port
}

async fn serve_connection(acceptor: TlsAcceptor, tcp: TcpStream, service: TowerToHyperService<Router>) {
    let Ok(stream) = acceptor.accept(tcp).await else { return };
    let serving = hyper_util::server::conn::auto::Builder::new(TokioExecutor::new());
    drop(serving.serve_connection(TokioIo::new(stream), service).await);
}

/// Sends a request as the admin and asserts that it succeeds.
async fn send_ok(master: &Master, method: &str, path: &str, body: Value) -> Value {
    let (code, response) = rest(master, &admin(master), method, path, Some(body)).await;
    assert!((200..300).contains(&code), "{method} {path}: {response}");
    response
}

async fn read(master: &Master, path: &str) -> (u16, Value) {
    get(master, &admin(master), path).await
}

fn slice(ready: bool) -> Value {
    json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
        "metadata": {"name": "api-1", "labels": {"kubernetes.io/service-name": "api"}},
        "addressType": "IPv4", "ports": [{"name": "", "port": 8443}],
        "endpoints": [{
            "addresses": ["10.42.0.9"], "conditions": {"ready": ready}, "targetRef": {"kind": "Pod", "name": "api"}}],
    })
}

/// Creates the pod and the Service `api` on the node.
async fn deploy(master: &Master) {
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "api"},
        "spec": {"nodeName": "n1", "containers": [{"name": "api", "image": "api:1"}]},
    });
    create_with_retry(master, "/api/v1/namespaces/default/pods", pod).await;
    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": "api"}, "spec": {"ports": [{"port": 443, "targetPort": 8443}]}});
    send_ok(master, "POST", "/api/v1/namespaces/default/services", service).await;
}

async fn wait_for_available_condition(master: &Master, name: &str, status: &str, reason: &str) {
    let expected = json!([status, reason]);
    wait::until_async(&format!("{name} to be {expected}"), std::time::Duration::from_secs(60), async || {
        let (_, service) = read(master, &format!("{SERVICES}/{name}")).await;
        let condition = &service["status"]["conditions"][0];
        let is_expected = json!([condition["status"], condition["reason"]]) == expected;
        if is_expected { Ok(()) } else { Err(wait::reason(service)) }
    })
    .await
    .unwrap_or_else(|error| panic!("{error:#}"));
}

/// Returns the group's version entry in aggregated discovery.
async fn discovered(master: &Master) -> Option<Value> {
    let accept = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";
    let (parts, all) = exchange(master, &admin(master), "GET", "/apis", &[("accept", accept)], None).await;
    assert_eq!(parts.status, 200);
    let groups = all["items"].as_array().unwrap();
    assert!(groups.iter().any(|group| group["metadata"]["name"] == "apps"));
    let group = groups.iter().find(|group| group["metadata"]["name"] == "sea.example.com")?;
    Some(group["versions"][0].clone())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn aggregated_api_is_proxied_to_its_server() {
    let dir = tempfile::tempdir().unwrap();
    let master = Master::start(init_config(dir.path(), "m1")).await.unwrap();
    ready(&master).await;
    let published = eventually("the ConfigMap", async || {
        let (code, map) =
            read(&master, "/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication").await;
        (code == 200).then(|| map["data"].clone())
    })
    .await;
    let certified = rcgen::generate_simple_self_signed(vec!["api.default.svc".to_owned()]).unwrap();
    let port = server(&certified, published["requestheader-client-ca-file"].as_str().unwrap()).await;
    let ports = BTreeMap::from([(("api".to_owned(), 8443), port)]);
    let node = FakeNode::join(&master, "n1", ports).await;
    register(&master, &certified).await;
    caller_identity_is_forwarded(&master, &node).await;
    redirects_are_not_forwarded(&master).await;
    rejected_upgrade_does_not_bypass_the_master(&master).await;
    unavailable_server_does_not_affect_other_apis(&master).await;
    drop(node);
    master.shutdown().await;
}

/// Registers an APIService whose Service does not exist yet, then makes it available.
async fn register(master: &Master, certified: &CertifiedKey<KeyPair>) {
    use base64::Engine;
    let bundle = base64::engine::general_purpose::STANDARD.encode(certified.cert.pem());
    let service = json!({
        "apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService", "metadata": {"name": "v1.sea.example.com"},
        "spec": {
            "group": "sea.example.com", "version": "v1", "groupPriorityMinimum": 100, "versionPriority": 10, "caBundle": bundle,
            "service": {"namespace": "default", "name": "api"}},
    });
    send_ok(master, "POST", SERVICES, service).await;
    wait_for_available_condition(master, "v1.sea.example.com", "False", "ServiceNotFound").await;
    deploy(master).await;
    send_ok(master, "POST", "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices", slice(true)).await;
    wait_for_available_condition(master, "v1.sea.example.com", "True", "Passed").await;
}

async fn caller_identity_is_forwarded(master: &Master, node: &FakeNode) {
    let (code, echoed) = read(master, &format!("{SHIPS}?limit=5")).await;
    assert_eq!(code, 200, "{echoed}");
    assert_eq!(echoed["uri"], format!("{SHIPS}?limit=5"));
    assert_eq!(echoed["host"], json!(["api.default.svc:443"]));
    assert_eq!(echoed["user"], json!(["kubernetes-admin"]));
    assert_eq!(echoed["groups"], json!(["system:authenticated", "system:masters"]));
    assert_eq!(get(master, &node.tls, SHIPS).await.0, 403, "the master authorizes the request");
    let (spoofed, path) = ([("x-remote-user", "spoofed-user")], format!("{SHIPS}/a/b/c"));
    let (_, echoed) = exchange(master, &admin(master), "DELETE", &path, &spoofed, None).await;
    assert_eq!(json!([echoed["method"], echoed["user"]]), json!(["DELETE", ["kubernetes-admin"]]));
    let version = discovered(master).await.unwrap();
    assert_eq!(json!([version["freshness"], version["resources"][0]["resource"]]), json!(["Current", "ships"]));
    let (_, groups) = read(master, "/apis").await;
    assert_eq!(groups["groups"].as_array().unwrap().last().unwrap()["name"], "sea.example.com");
    let (_, index) = read(master, "/openapi/v3").await;
    let document = index["paths"]["apis/sea.example.com/v1"]["serverRelativeURL"].as_str().unwrap().to_owned();
    assert_eq!(read(master, &document).await.1["uri"], document);
}

/// Redirects are not passed on, because a client that trusts the masters would send its credentials along.
async fn redirects_are_not_forwarded(master: &Master) {
    let upgrade = [("connection", "upgrade"), ("upgrade", "websocket")];
    for headers in [&[][..], &upgrade] {
        let (parts, status) = exchange(master, &admin(master), "GET", MOVED, headers, None).await;
        assert_eq!((parts.status.as_u16(), parts.headers.get("location")), (502, None), "{status}");
    }
}

/// After a rejected upgrade, the next request on the connection still goes through the master, which sets the identity
/// headers.
async fn rejected_upgrade_does_not_bypass_the_master(master: &Master) {
    let mut stream = connect(master, &admin(master)).await;
    let request = |path: &str, headers: &str| format!("GET {path} HTTP/1.1\r\nhost: x\r\n{headers}\r\n");
    let upgrade = request(SHIPS, "connection: upgrade\r\nupgrade: websocket\r\n");
    stream.write_all(upgrade.as_bytes()).await.unwrap();
    let mut first = vec![0; 4096];
    let read = stream.read(&mut first).await.unwrap();
    assert!(first[..read].starts_with(b"HTTP/1.1 200"), "{}", String::from_utf8_lossy(&first[..read]));
    let smuggled = request(SHIPS, "x-remote-user: spoofed-user\r\nconnection: close\r\n");
    stream.write_all(smuggled.as_bytes()).await.unwrap();
    let mut rest = Vec::new();
    // The master closes the connection without a TLS close_notify.
    drop(stream.read_to_end(&mut rest).await);
    let rest = String::from_utf8_lossy(&rest);
    assert!(rest.contains(r#""user":["kubernetes-admin"]"#) && !rest.contains("spoofed-user"), "{rest}");
}

async fn unavailable_server_does_not_affect_other_apis(master: &Master) {
    send_ok(master, "PUT", SLICE, slice(false)).await;
    wait_for_available_condition(master, "v1.sea.example.com", "False", "EndpointsNotFound").await;
    let (code, status) = read(master, SHIPS).await;
    assert_eq!((code, &status["reason"]), (503, &json!("ServiceUnavailable")));
    let version = discovered(master).await.unwrap();
    assert_eq!(json!([version["freshness"], version["resources"][0]["resource"]]), json!(["Stale", "ships"]));
    let (code, _) = rest(master, &admin(master), "DELETE", &format!("{SERVICES}/v1.sea.example.com"), None).await;
    assert_eq!(code, 200);
    eventually("the group to leave discovery", async || discovered(master).await.is_none().then_some(())).await;
    assert_eq!(read(master, SHIPS).await.0, 404);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn built_in_and_custom_apis_have_local_api_services() {
    let dir = tempfile::tempdir().unwrap();
    let master = Master::start(init_config(dir.path(), "m1")).await.unwrap();
    ready(&master).await;
    wait_for_available_condition(&master, "v1.", "True", "Local").await;
    wait_for_available_condition(&master, "v2.autoscaling", "True", "Local").await;
    let definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": "ships.example.com"},
        "spec": {
            "group": "example.com", "scope": "Namespaced", "names": {"plural": "ships", "kind": "Ship"},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object"}}}],
        },
    });
    let definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    send_ok(&master, "POST", definitions, definition).await;
    wait_for_available_condition(&master, "v1.example.com", "True", "Local").await;
    let path = format!("{definitions}/ships.example.com");
    assert_eq!(rest(&master, &admin(&master), "DELETE", &path, None).await.0, 200);
    eventually("the APIService to be deleted", async || {
        (read(&master, &format!("{SERVICES}/v1.example.com")).await.0 == 404).then_some(())
    })
    .await;
    master.shutdown().await;
}
