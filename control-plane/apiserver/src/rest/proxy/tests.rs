//! Tests of the proxy subresources, with servers in this process as fake pods.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use axum::routing::{any, get};
use http::StatusCode;
use http::header::{CONNECTION, LOCATION, UPGRADE};
use http_body_util::BodyExt;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use xebec_model::Subresource;

use crate::outbound::NodeStreams;
use crate::outbound::testing::LoopbackNode;
use crate::rest::tests::{app, app_with_state, call, raw, state};
use crate::testing::{Fixture, target};

const POD: &str = "/api/v1/namespaces/default/pods/p:8080/proxy";
const SERVICE: &str = "/api/v1/namespaces/default/services/web:http/proxy";

/// Returns a description of the request as JSON.
async fn mirror(request: Request) -> String {
    let (parts, body) = request.into_parts();
    let header = |name: &str| parts.headers.get(name).map(|value| value.to_str().unwrap().to_owned());
    let names = ["host", "authorization", "x-custom", "x-forwarded-for", "x-forwarded-uri", "impersonate-user"];
    let headers: serde_json::Map<String, Value> =
        names.iter().filter_map(|name| Some(((*name).to_owned(), json!(header(name)?)))).collect();
    let body = body.collect().await.unwrap().to_bytes();
    let description = json!({
        "method": parts.method.as_str(), "uri": parts.uri.to_string(), "headers": headers,
        "body": String::from_utf8_lossy(&body),
    });
    description.to_string()
}

/// Upgrades the connection and echoes all bytes.
async fn echo(mut request: Request) -> Response {
    assert_eq!(request.headers()[UPGRADE], "echo");
    let upgrade = hyper::upgrade::on(&mut request);
    tokio::spawn(async move {
        let (mut reader, mut writer) = tokio::io::split(TokioIo::new(upgrade.await.unwrap()));
        tokio::io::copy(&mut reader, &mut writer).await.unwrap();
        writer.shutdown().await.unwrap();
    });
    let response = Response::builder().status(StatusCode::SWITCHING_PROTOCOLS);
    response
        .header(CONNECTION, "Upgrade")
        .header(UPGRADE, "echo")
        .header("x-upstream", "yes")
        .body(Body::empty())
        .unwrap()
}

async fn moved() -> Response {
    Response::builder().status(StatusCode::FOUND).header(LOCATION, "/login?next=%2F").body(Body::empty()).unwrap()
}

async fn page() -> axum::response::Html<&'static str> {
    axum::response::Html("<a href=\"/rewriteme\">test</a>")
}

/// Never reads the request body.
async fn ignore_body(request: Request) -> Response {
    let _body = request.into_body();
    std::future::pending().await
}

/// Starts the fake pod's server and returns its loopback port.
async fn server() -> u16 {
    let app =
        Router::new().route("/echo", any(echo)).route("/moved", get(moved)).route("/ignore-body", any(ignore_body));
    let app = app.route("/page", get(page));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move { axum::serve(listener, app.fallback(mirror)).await });
    port
}

/// Pod `p`, which serves on port 8080, and the Service `web` in front of it.
struct ProxyFixture {
    fixture: Fixture,
    node: Arc<dyn NodeStreams>,
}

impl ProxyFixture {
    async fn new() -> ProxyFixture {
        let fixture = Fixture::new().await;
        let pod = target("pods", Some("default"), "p");
        let limits = json!({"limits": {"cpu": "500m", "memory": "64Ki"}});
        let containers = json!([{"name": "app", "image": "shop:1", "resources": limits}]);
        fixture.create(&pod, json!({"spec": {"containers": containers}})).await.unwrap();
        let bind = json!({"target": {"kind": "Node", "name": "n1"}});
        fixture.create(&pod.clone().subresource(Subresource::Binding), bind).await.unwrap();
        let mut pod_json = fixture.cache.get(pod.kind, Some("default"), "p").unwrap().to_value();
        pod_json["status"] = json!({"phase": "Running", "podIP": "10.42.0.7"});
        fixture.update(&pod.subresource(Subresource::Status), pod_json).await.unwrap();
        let spec = json!({"ports": [{"name": "http", "port": 80, "targetPort": 8080}]});
        for service in ["web", "empty"] {
            let service = target("services", Some("default"), service);
            fixture.create(&service, json!({"spec": spec})).await.unwrap();
        }
        let slice = json!({
            "metadata": {"labels": {"kubernetes.io/service-name": "web"}}, "addressType": "IPv4",
            "ports": [{"name": "http", "port": 8080}],
            "endpoints": [{"addresses": ["10.42.0.7"], "targetRef": {"kind": "Pod", "name": "p"}}],
        });
        fixture.create(&target("endpointslices", Some("default"), "web-1"), slice).await.unwrap();
        let ports = [(("p".to_owned(), 8080), server().await)].into();
        ProxyFixture { fixture, node: Arc::new(LoopbackNode { ports }) }
    }

    fn app(&self, user: &str) -> Router {
        app_with_state(state(&self.fixture, self.node.clone()), user)
    }

    async fn request(&self, method: &str, uri: &str, headers: &[(&str, &str)], body: &'static str) -> (u16, Value) {
        call(&self.app("jane"), method, uri, headers, body).await
    }
}

#[tokio::test]
async fn every_method_reaches_the_pod_with_path_query_and_body() {
    let env = ProxyFixture::new().await;
    for method in ["GET", "POST", "PUT", "DELETE", "PATCH", "OPTIONS"] {
        for proxy in [POD, SERVICE] {
            let (code, echoed) = env.request(method, &format!("{proxy}/a//b%2Fc/?x=1&watch=true"), &[], "hello").await;
            assert_eq!(code, 200, "{echoed}");
            let expected = json!([method, "/a//b%2Fc/?x=1&watch=true", "hello"]);
            assert_eq!(json!([echoed["method"], echoed["uri"], echoed["body"]]), expected);
        }
    }
    let (response, body) = raw(&env.app("jane"), "HEAD", &format!("{POD}/x"), &[], "").await;
    assert_eq!((response.status().as_u16(), body.len()), (200, 0));
}

#[tokio::test]
async fn credentials_are_not_forwarded_to_the_pod() {
    let env = ProxyFixture::new().await;
    let secret = [
        ("host", "m1:6443"),
        ("authorization", "Bearer secret"),
        ("impersonate-user", "joe"),
        ("x-custom", "kept"),
        ("connection", "x-dropped"),
        ("x-dropped", "1"),
    ];
    let (_, echoed) = env.request("GET", &format!("{POD}/a"), &secret, "").await;
    let expected = json!({"host": "m1:6443", "x-custom": "kept", "x-forwarded-uri": format!("{POD}/a")});
    assert_eq!(echoed["headers"], expected);
}

#[tokio::test]
async fn root_gets_a_trailing_slash_and_redirects_stay_under_the_proxy() {
    let env = ProxyFixture::new().await;
    let app = env.app("jane");
    for method in ["GET", "HEAD"] {
        let (response, _) = raw(&app, method, &format!("{POD}?a=b"), &[], "").await;
        assert_eq!(response.status().as_u16(), 301);
        assert_eq!(response.headers()[LOCATION], format!("{POD}/?a=b"));
    }
    for method in ["POST", "PUT", "PATCH", "DELETE"] {
        let (code, echoed) = env.request(method, &format!("{POD}?a=b"), &[], "hello").await;
        assert_eq!((code, json!([echoed["uri"], echoed["body"]])), (200, json!(["/?a=b", "hello"])));
    }
    let (response, _) = raw(&app, "GET", &format!("{SERVICE}/moved"), &[], "").await;
    assert_eq!(response.status().as_u16(), 302);
    assert_eq!(response.headers()[LOCATION], format!("{SERVICE}/login?next=%2F"));
}

#[tokio::test]
async fn html_links_stay_under_the_proxy() {
    let env = ProxyFixture::new().await;
    for proxy in [POD, SERVICE] {
        let (_, page) = raw(&env.app("jane"), "GET", &format!("{proxy}/page"), &[], "").await;
        assert_eq!(String::from_utf8_lossy(&page), format!("<a href=\"{proxy}/rewriteme\">test</a>"));
    }
    let (response, _) = raw(&env.app("jane"), "HEAD", &format!("{POD}/page"), &[], "").await;
    assert_eq!(response.headers()["content-length"], "29");
}

#[tokio::test]
async fn unreachable_destinations_return_descriptive_errors() {
    let env = ProxyFixture::new().await;
    let cases = [
        ("pods/none/proxy/", 404, "pods \"none\" not found"),
        ("pods/p:9/proxy/", 503, "pod default/p port 9: connection refused"),
        ("pods/p:x/proxy/", 400, "invalid pod request \"p:x\": it must be [http:|https:]NAME[:PORT]"),
        ("services/none:80/proxy/", 404, "services \"none\" not found"),
        ("services/web:81/proxy/", 503, "no service port 81 found for service \"default/web\""),
        ("services/empty:80/proxy/", 503, "no endpoints available for service \"default/empty\""),
        ("configmaps/a/proxy/", 404, "the server could not find the requested resource"),
    ];
    for (path, code, message) in cases {
        let (got, status) = env.request("GET", &format!("/api/v1/namespaces/default/{path}"), &[], "").await;
        assert_eq!((got, &status["message"]), (code, &json!(message)), "{path}");
        assert_eq!(status["details"]["retryAfterSeconds"], Value::Null, "{path}");
    }
}

#[tokio::test]
async fn proxy_requires_authorization() {
    let env = ProxyFixture::new().await;
    let (code, status) = call(&env.app("denied-user"), "POST", &format!("{SERVICE}/"), &[], "").await;
    assert_eq!(code, 403);
    let message = status["message"].as_str().unwrap();
    assert!(message.contains("cannot create resource \"services/proxy\""), "{message}");
}

#[tokio::test]
async fn an_upgraded_connection_carries_bytes_both_ways() {
    let env = ProxyFixture::new().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let app = env.app("jane");
    tokio::spawn(async move { axum::serve(listener, app).await });
    let mut client = TcpStream::connect(address).await.unwrap();
    let head = format!("GET {POD}/echo HTTP/1.1\r\nhost: m1\r\nconnection: Upgrade\r\nupgrade: echo\r\n\r\n");
    client.write_all(head.as_bytes()).await.unwrap();
    let sent = vec![7; 1 << 20];
    let (mut reader, mut writer) = client.split();
    let sending = async {
        writer.write_all(&sent).await.unwrap();
        writer.shutdown().await.unwrap();
    };
    let mut received = Vec::new();
    let (_, read_result) = tokio::join!(sending, reader.read_to_end(&mut received));
    read_result.unwrap();
    let end = received.windows(4).position(|four| four == b"\r\n\r\n").unwrap() + 4;
    let response = String::from_utf8_lossy(&received[..end]).to_lowercase();
    assert!(response.starts_with("http/1.1 101 ") && response.contains("x-upstream: yes"), "{response}");
    assert_eq!(response.matches("\r\nupgrade:").count(), 1, "{response}");
    assert_eq!(received[end..], sent);
}

/// An endless body of 64 KiB chunks, counted as they are read.
fn endless(taken: Arc<AtomicUsize>) -> Body {
    let chunk = bytes::Bytes::from(vec![0; 64 * 1024]);
    Body::from_stream(futures::stream::repeat_with(move || {
        taken.fetch_add(1, Ordering::Relaxed);
        Ok::<_, std::convert::Infallible>(chunk.clone())
    }))
}

#[tokio::test]
async fn server_that_does_not_read_applies_backpressure() {
    let env = ProxyFixture::new().await;
    let taken = Arc::new(AtomicUsize::new(0));
    let app = env.app("jane");
    let (body, uri) = (endless(taken.clone()), format!("{POD}/ignore-body"));
    let pending = tokio::spawn(async move { call(&app, "POST", &uri, &[], body).await });
    // Wait until the body is no longer being read.
    let mut last = usize::MAX;
    while last != taken.load(Ordering::Relaxed) || last == 0 {
        last = taken.load(Ordering::Relaxed);
        assert!(last * 64 * 1024 < 64 << 20, "{last} chunks were read");
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
    assert!(!pending.is_finished());
    pending.abort();
}

#[tokio::test]
async fn node_proxy_serves_kubelet_endpoints() {
    let env = ProxyFixture::new().await;
    for node in ["n1", "n2"] {
        env.fixture.create(&target("nodes", None, node), json!({})).await.unwrap();
    }
    let request = async |path: &str| env.request("GET", &format!("/api/v1/nodes/{path}"), &[], "").await;
    assert_eq!(request("n1/proxy/healthz").await, (200, json!("ok")));
    assert_eq!(request("n2/proxy/healthz").await.0, 503);
    let (code, pods) = request("https:n1:10250/proxy/pods/").await;
    assert_eq!((code, &pods["items"][0]["metadata"]["name"]), (200, &json!("p")));
    let (_, summary) = request("n1/proxy/stats/summary").await;
    let cpu = json!({"time": "2029-12-31T23:59:57Z", "usageNanoCores": 7, "usageCoreNanoSeconds": 9_000_000_000_u64});
    assert_eq!(summary["node"]["cpu"], cpu);
    let (_, config) = request("n1/proxy/configz").await;
    assert_eq!(config["kubeletconfig"]["enableServer"], false);
    assert_eq!(config["kubeletconfig"]["imagePullCredentialsVerificationPolicy"], "NeverVerifyPreloadedImages");
    for (path, code) in [
        ("n1/proxy/checkpoint", 404),
        ("n2/proxy/metrics/resource", 503),
        ("n1:9100/proxy/healthz", 400),
        ("n9/proxy/healthz", 404),
    ] {
        assert_eq!(request(path).await.0, code, "{path}");
    }
    let (code, status) = env.request("POST", "/api/v1/nodes/n1/proxy/pods", &[], "").await;
    assert_eq!((code, &status["reason"]), (405, &json!("MethodNotAllowed")));
    assert_eq!(env.request("PUT", "/api/v1/nodes/n1/proxy/healthz", &[], "").await, (200, json!("ok")));
}

#[tokio::test]
async fn stats_summary_has_the_known_kubelet_fields() {
    let env = ProxyFixture::new().await;
    env.fixture.create(&target("nodes", None, "n1"), json!({})).await.unwrap();
    let uid = env.fixture.cache.get(&xebec_kinds::kinds::POD, Some("default"), "p").unwrap().object.meta().uid.clone();
    let (_, summary) = env.request("GET", "/api/v1/nodes/n1/proxy/stats/summary", &[], "").await;
    for (at, expected) in [
        ("/node/startTime", json!("1970-01-01T00:00:01Z")),
        ("/node/fs/usedBytes", json!(3000)),
        ("/node/runtime/imageFs/capacityBytes", json!(5000)),
        ("/node/runtime/imageFs/usedBytes", Value::Null),
        ("/pods/0/podRef", json!({"namespace": "default", "name": "p", "uid": uid})),
        ("/pods/0/memory/workingSetBytes", json!(6)),
        ("/pods/0/memory/usageBytes", Value::Null),
        ("/pods/0/network/name", json!("eth0")),
        ("/pods/0/network/interfaces/0/rxBytes", json!(70)),
        ("/pods/0/volume/0/pvcRef/name", json!("data")),
        ("/pods/0/volume/0/capacityBytes", json!(1024)),
        ("/pods/0/volume/1/name", json!("scratch")),
        ("/pods/0/volume/1/usedBytes", json!(20)),
        ("/pods/0/ephemeral-storage/usedBytes", json!(130)),
        ("/pods/0/containers/0/name", json!("app")),
        ("/pods/0/containers/0/startTime", json!("1970-01-01T00:00:02Z")),
        ("/pods/0/containers/0/cpu/usageNanoCores", json!(4)),
        ("/pods/0/containers/0/memory/availableBytes", json!(65536 - 3)),
        ("/pods/0/containers/0/memory/rssBytes", json!(2)),
        ("/pods/0/containers/0/rootfs/usedBytes", json!(100)),
        ("/pods/0/containers/0/rootfs/capacityBytes", json!(5000)),
        ("/pods/0/containers/0/logs/inodesUsed", json!(1)),
    ] {
        assert_eq!(summary.pointer(at).cloned().unwrap_or_default(), expected, "{at} of {summary}");
    }
}

#[tokio::test]
async fn run_endpoint_executes_only_in_containers_of_that_node() {
    let fixture = Fixture::new().await;
    for node in ["n1", "n2"] {
        fixture.create(&target("nodes", None, node), json!({})).await.unwrap();
    }
    let pod = target("pods", Some("default"), "p");
    fixture.create(&pod, json!({"spec": {"containers": [{"name": "app", "image": "shop:1"}]}})).await.unwrap();
    let bound = json!({"target": {"kind": "Node", "name": "n1"}});
    fixture.create(&pod.subresource(Subresource::Binding), bound).await.unwrap();
    let app = app(&fixture, "jane");
    // The fake node exits every command with code 3.
    for (path, code, expected_text) in [
        ("n1/proxy/run/default/p/app?cmd=ls%20-l", 500, "exit code 3: app on n1"),
        ("n1/proxy/run/default/p/app", 400, "cmd: "),
        ("n1/proxy/run/default/p", 400, "run/NAMESPACE/POD/CONTAINER"),
        ("n2/proxy/run/default/p/app?cmd=ls", 404, "pods \"p\" not found"),
    ] {
        let (response, body) = raw(&app, "POST", &format!("/api/v1/nodes/{path}"), &[], "").await;
        let text = String::from_utf8(body.to_vec()).unwrap().replace("\\\"", "\"");
        assert_eq!((response.status().as_u16(), text.contains(expected_text)), (code, true), "{path}: {text}");
    }
}

#[tokio::test]
async fn node_metrics_use_kubelet_names() {
    let env = ProxyFixture::new().await;
    env.fixture.create(&target("nodes", None, "n1"), json!({})).await.unwrap();
    let page = async |page: &str| {
        let (response, body) = raw(&env.app("jane"), "GET", &format!("/api/v1/nodes/n1/proxy/{page}"), &[], "").await;
        assert_eq!(response.status(), StatusCode::OK);
        String::from_utf8(body.to_vec()).unwrap()
    };
    let resource = page("metrics/resource").await;
    for line in [
        r#"container_cpu_usage_seconds_total{container="app",namespace="default",pod="p"} 1.500000000 1893455997000"#,
        r#"container_swap_usage_bytes{container="app",namespace="default",pod="p"} 2048 1893455997000"#,
        r#"container_start_time_seconds{container="app",namespace="default",pod="p"} 2.500 1893455997000"#,
        r#"pod_memory_working_set_bytes{namespace="default",pod="p"} 6 1893455997000"#,
        "# TYPE node_cpu_usage_seconds_total counter",
        "node_cpu_usage_seconds_total 9.000000000 1893455997000",
    ] {
        assert!(resource.lines().any(|actual| actual == line), "{line} in {resource}");
    }
    let cadvisor = page("metrics/cadvisor").await;
    let memory =
        r#"container_memory_working_set_bytes{container="app",image="",name="",namespace="default",pod="p"} 3 "#;
    assert!(cadvisor.contains(memory), "{cadvisor}");
    let app = r#"container="app",image="",name="",namespace="default",pod="p""#;
    for (name, first, value) in [
        ("container_cpu_usage_seconds_total", r#"cpu="total","#, "1.500000000"),
        ("container_cpu_cfs_periods_total", "", "10"),
        ("container_cpu_cfs_throttled_periods_total", "", "4"),
        ("container_cpu_cfs_throttled_seconds_total", "", "0.500000000"),
        ("container_memory_usage_bytes", "", "9"),
        ("container_memory_rss", "", "2"),
        ("container_memory_cache", "", "6"),
        ("container_memory_failcnt", "", "5"),
        ("container_fs_reads_total", r#"device="/dev/sda","#, "2"),
        ("container_fs_reads_bytes_total", r#"device="/dev/sda","#, "4096"),
        ("container_spec_cpu_quota", "", "50000"),
        ("container_spec_cpu_shares", "", "512"),
        ("container_spec_memory_limit_bytes", "", "65536"),
    ] {
        let line = format!("{name}{{{first}{app}}} {value} 1893455997000");
        assert!(cadvisor.lines().any(|actual| actual == line), "{line} in {cadvisor}");
    }
    for line in [
        r#"container_network_receive_bytes_total{interface="eth0",namespace="default",pod="p"} 70 1893455997000"#,
        r#"container_network_transmit_packets_dropped_total{interface="eth0",namespace="default",pod="p"} 1 1893455997000"#,
        r#"container_fs_usage_bytes{device="/dev/sda1",id="/"} 3000 1893455997000"#,
        r#"container_fs_inodes_total{device="/dev/sda1",id="/"} 60 1893455997000"#,
    ] {
        assert!(cadvisor.lines().any(|actual| actual == line), "{line} in {cadvisor}");
    }
    let probes = page("metrics/probes").await;
    let uid = env.fixture.cache.get(&xebec_kinds::kinds::POD, Some("default"), "p").unwrap().object.meta().uid.clone();
    for (result, count) in [("successful", 9), ("failed", 1)] {
        let line = format!(
            r#"prober_probe_total{{probe_type="Liveness",result="{result}",container="app",pod="p",namespace="default",pod_uid="{uid}"}} {count}"#
        );
        assert!(probes.lines().any(|actual| actual == line), "{line} in {probes}");
    }
    let levels = page("metrics/slis").await;
    assert!(levels.contains("kubernetes_healthcheck{name=\"syncloop\",type=\"healthz\"} 1\n"), "{levels}");
    let agent = page("metrics").await;
    assert!(agent.contains("kubelet_running_pods 1\n"));
    let capacity = r#"kubelet_volume_stats_capacity_bytes{namespace="default",persistentvolumeclaim="data"} 1024"#;
    for line in [capacity, r#"xebec_image_pulled_bytes_total{source="node"} 2"#, "xebec_image_given_bytes_total 1"] {
        assert!(agent.lines().any(|actual| actual == line), "{line} in {agent}");
    }
}

#[tokio::test]
async fn node_lists_running_pods_and_log_links() {
    let env = ProxyFixture::new().await;
    env.fixture.create(&target("nodes", None, "n1"), json!({})).await.unwrap();
    let request = async |page: &str| {
        let (response, body) = raw(&env.app("jane"), "GET", &format!("/api/v1/nodes/{page}"), &[], "").await;
        assert_eq!(response.status(), StatusCode::OK, "{page}");
        String::from_utf8(body.to_vec()).unwrap()
    };
    let running = async || {
        let list: Value = serde_json::from_str(&request("n1:10250/proxy/runningpods").await).unwrap();
        assert_eq!(list["kind"], "PodList");
        list["items"].as_array().unwrap().iter().map(|pod| pod["metadata"]["name"].clone()).collect::<Vec<_>>()
    };
    assert!(running().await.is_empty());
    let pod = target("pods", Some("default"), "p");
    let mut pod_json = env.fixture.cache.get(pod.kind, Some("default"), "p").unwrap().to_value();
    let state = json!({"running": {"startedAt": "2029-12-31T23:59:57Z"}});
    pod_json["status"]["containerStatuses"] =
        json!([{"name": "app", "image": "shop:1", "imageID": "", "ready": true, "restartCount": 0, "state": state}]);
    env.fixture.update(&pod.subresource(Subresource::Status), pod_json).await.unwrap();
    assert_eq!(running().await, ["p"]);
    for (page, up) in [("n1/proxy/logs/", "../"), ("n1:10250/proxy/logs/", "../"), ("n1/proxy/logs", "")] {
        let link = format!("<a href=\"{up}containerLogs/default/p/app\">default/p/app</a>");
        assert!(request(page).await.contains(&link), "{page}");
    }
}

#[tokio::test]
async fn metrics_permission_grants_only_the_metrics_endpoints() {
    let env = ProxyFixture::new().await;
    env.fixture.create(&target("nodes", None, "n1"), json!({})).await.unwrap();
    let collector = env.app("collector");
    for (method, path, code) in [
        ("GET", "/api/v1/nodes/n1/proxy/metrics/resource", 200),
        ("GET", "/api/v1/nodes/n1/proxy/metrics", 200),
        ("GET", "/api/v1/nodes/n1/proxy/metrics/cadvisor", 200),
        ("GET", "/api/v1/nodes/n1/proxy/metrics/probes", 200),
        ("GET", "/api/v1/nodes/n1/proxy/metrics/slis", 200),
        ("GET", "/api/v1/nodes/n1/proxy/metrics/../pods", 404),
        ("GET", "/api/v1/nodes/n1/proxy/stats/summary", 403),
        ("GET", "/api/v1/nodes/n1/proxy/runningpods/", 403),
        ("GET", "/api/v1/nodes/n1/proxy/logs/", 403),
        ("GET", "/api/v1/nodes/n1/proxy/containerLogs/default/p/app", 403),
        ("POST", "/api/v1/nodes/n1/proxy/metrics", 403),
        ("GET", "/api/v1/namespaces/default/pods/p:8080/proxy/metrics", 403),
    ] {
        assert_eq!(call(&collector, method, path, &[], "").await.0, code, "{method} {path}");
    }
}

#[tokio::test]
async fn container_logs_endpoint_serves_only_containers_of_that_node() {
    let fixture = Fixture::new().await;
    fixture.create(&target("nodes", None, "n1"), json!({})).await.unwrap();
    let pod = target("pods", Some("default"), "p");
    fixture.create(&pod, json!({"spec": {"containers": [{"name": "app", "image": "shop:1"}]}})).await.unwrap();
    fixture
        .create(&pod.subresource(Subresource::Binding), json!({"target": {"kind": "Node", "name": "n1"}}))
        .await
        .unwrap();
    let app = app(&fixture, "jane");
    let request = async |page: &str| {
        let uri = format!("/api/v1/nodes/n1/proxy/containerLogs/{page}");
        let (response, body) = raw(&app, "GET", &uri, &[], "").await;
        (response.status().as_u16(), String::from_utf8(body.to_vec()).unwrap())
    };
    let pod_log = raw(&app, "GET", "/api/v1/namespaces/default/pods/p/log?tailLines=1", &[], "").await.1;
    let (code, text) = request("default/p/app?tailLines=1").await;
    assert_eq!((code, text.as_bytes()), (200, pod_log.as_ref()));
    assert!(!text.is_empty());
    for (page, code) in [("default/p/other", 404), ("default/q/app", 404), ("default/p", 400)] {
        assert_eq!(request(page).await.0, code, "{page}");
    }
}
