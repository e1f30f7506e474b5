//! Tests of the proxy between real clients and backends on loopback, and their shared fixtures.

mod annotations;
mod gateways;
mod grpc;
mod limits;
mod nginx;
mod openssl;
mod shutdown;
mod stickiness;
mod streams;
mod trusted_proxies;

use std::convert::Infallible;

use bytes::Bytes;
use http::header::{CONNECTION, HOST, UPGRADE};
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use rustls::pki_types::ServerName;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::Notify;
use tokio_rustls::client::TlsStream;

use super::*;
use crate::table::testing::{fixture, ingress, path, secret, service};

/// A fake pod that echoes a JSON description of each request.
#[derive(Clone)]
struct EchoPod {
    address: SocketAddr,
    /// Notified when a request for `/slow` arrives.
    slow_started: Arc<Notify>,
    /// Notify this to let the `/slow` response proceed.
    slow_released: Arc<Notify>,
}

async fn listener() -> TcpListener {
    TcpListener::bind("127.0.0.1:0").await.unwrap()
}

impl EchoPod {
    async fn start() -> EchoPod {
        let listener = listener().await;
        let address = listener.local_addr().unwrap();
        let pod = EchoPod { address, slow_started: Arc::default(), slow_released: Arc::default() };
        tokio::spawn(pod.clone().serve(listener));
        pod
    }

    async fn serve(self, listener: TcpListener) {
        while let Ok((tcp, from)) = listener.accept().await {
            let pod = self.clone();
            let service = service_fn(move |request| pod.clone().respond(from, request));
            tokio::spawn(async move {
                let mut http = auto::Builder::new(TokioExecutor::new());
                http.http2().max_concurrent_streams(100);
                drop(http.serve_connection_with_upgrades(TokioIo::new(tcp), service).await);
            });
        }
    }

    async fn respond(
        self,
        from: SocketAddr,
        mut request: Request<Incoming>,
    ) -> Result<Response<Full<Bytes>>, Infallible> {
        if request.headers().contains_key(UPGRADE) {
            let upgraded = hyper::upgrade::on(&mut request);
            tokio::spawn(async move {
                let (mut reader, mut writer) = tokio::io::split(TokioIo::new(upgraded.await.unwrap()));
                tokio::io::copy(&mut reader, &mut writer).await.unwrap();
                writer.shutdown().await.unwrap();
            });
            let switching = Response::builder().status(StatusCode::SWITCHING_PROTOCOLS);
            let switching = switching.header(CONNECTION, "upgrade").header(UPGRADE, "echo");
            return Ok(switching.body(Full::default()).unwrap());
        }
        if request.uri().path() == "/slow" {
            self.slow_started.notify_one();
            self.slow_released.notified().await;
        }
        let (parts, body) = request.into_parts();
        let header = |name: &str| parts.headers.get(name).map(|value| value.to_str().unwrap().to_owned());
        let mut echoed = json!({
            "pod": self.address.port(), "connection": from.port(), "version": format!("{:?}", parts.version),
            "line": format!("{} {}", parts.method, parts.uri.path_and_query().unwrap()),
            "host": header("host"), "from": header("x-forwarded-for"), "scheme": header("x-forwarded-proto"), "note": header("x-note"),
            "body": String::from_utf8(body.collect().await.unwrap().to_bytes().to_vec()).unwrap(),
        });
        // Treats `x_note` like `x-note`, as CGI does.
        if let Some(note) = header("x_note") {
            echoed["note"] = json!(note);
        }
        Ok(Response::new(echoed.to_string().into()))
    }
}

async fn listeners() -> Listeners {
    Listeners { http: listener().await, https: listener().await, status: listener().await }
}

/// A proxy listening on ephemeral ports.
struct RunningProxy {
    proxy: Arc<Proxy>,
    http: SocketAddr,
    https: SocketAddr,
    status: SocketAddr,
}

type Client = http1::SendRequest<Full<Bytes>>;

impl RunningProxy {
    fn start_at(listeners: Listeners, drain: Duration) -> RunningProxy {
        let [http, https, status] =
            [&listeners.http, &listeners.https, &listeners.status].map(|listener| listener.local_addr().unwrap());
        let config = Config { connections: 16, notice: Duration::ZERO, drain };
        RunningProxy { proxy: Arc::new(Proxy::start(listeners, config).unwrap()), http, https, status }
    }

    async fn start(objects: &[Value]) -> RunningProxy {
        let running = RunningProxy::start_at(listeners().await, Duration::from_secs(120));
        running.proxy.publish(fixture(objects).table());
        running
    }

    async fn client(&self) -> Client {
        client(self.http).await
    }

    async fn tls(&self, host: &'static str, alpn: &[u8]) -> TlsStream<TcpStream> {
        let tcp = TcpStream::connect(self.https).await.unwrap();
        let name = ServerName::try_from(host).unwrap();
        backend::connect::tls(alpn).unwrap().connect(name, tcp).await.unwrap()
    }
}

async fn client(address: SocketAddr) -> Client {
    let tcp = TcpStream::connect(address).await.unwrap();
    let (client, connection) = http1::handshake(TokioIo::new(tcp)).await.unwrap();
    tokio::spawn(connection.with_upgrades());
    client
}

fn request(method: &str, path: &str, body: &'static str) -> Request<Full<Bytes>> {
    Request::builder().method(method).uri(path).header(HOST, "a.example").body(body.into()).unwrap()
}

/// Returns a request to upgrade to a protocol in which the pod echoes all bytes.
fn upgrade() -> Request<Full<Bytes>> {
    let mut upgrade_request = request("GET", "/", "");
    upgrade_request.headers_mut().insert(CONNECTION, "Upgrade".parse().unwrap());
    upgrade_request.headers_mut().insert(UPGRADE, "echo".parse().unwrap());
    upgrade_request
}

/// Sends a request. Returns the status and the body: the pod's JSON, or the proxy's error text.
async fn send(client: &mut Client, request: Request<Full<Bytes>>) -> (u16, Value) {
    client.ready().await.unwrap();
    read(client.send_request(request).await.unwrap()).await
}

async fn read(response: Response<Incoming>) -> (u16, Value) {
    let status = response.status().as_u16();
    let text = String::from_utf8(response.into_body().collect().await.unwrap().to_bytes().to_vec()).unwrap();
    (status, serde_json::from_str(&text).unwrap_or(json!(text)))
}

/// Returns an Ingress for `a.example` that routes to Service `web`, backed by `pods`.
fn ingress_objects(annotations: &Value, app_protocol: Option<&str>, pods: &[SocketAddr]) -> Vec<Value> {
    let rule = json!({"host": "a.example", "http": {"paths": [path("Prefix", "/", "web")]}});
    let tls = json!([{"secretName": "tls"}]);
    let mut objects = service("web", app_protocol, pods);
    objects.push(ingress("web", "", annotations, json!({"rules": [rule], "tls": tls})));
    objects
}

#[tokio::test]
async fn requests_are_forwarded_intact_and_connections_are_reused() {
    let pod = EchoPod::start().await;
    let running = RunningProxy::start(&ingress_objects(&json!({}), None, &[pod.address])).await;
    let mut client = running.client().await;
    let (status, first) = send(&mut client, request("POST", "/a//b?c=d", "hello")).await;
    let expected = json!({
        "pod": pod.address.port(), "connection": first["connection"], "version": "HTTP/1.1", "line": "POST /a//b?c=d",
        "host": "a.example", "from": "127.0.0.1", "scheme": "http", "note": null, "body": "hello",
    });
    assert_eq!((status, &first), (200, &expected));
    // A connection returns to the pool shortly after its response completes.
    let mut last = first["connection"].clone();
    for _ in 0..100 {
        let next = send(&mut client, request("GET", "/", "")).await.1["connection"].clone();
        if std::mem::replace(&mut last, next.clone()) == next {
            return;
        }
    }
    panic!("no upstream connection was reused");
}

#[tokio::test]
async fn unreachable_pod_is_skipped_while_another_is_available() {
    let unreachable = TcpSocket::new_v4().unwrap();
    unreachable.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let pod = EchoPod::start().await;
    let running =
        RunningProxy::start(&ingress_objects(&json!({}), None, &[unreachable.local_addr().unwrap(), pod.address]))
            .await;
    let mut client = running.client().await;
    for _ in 0..10 {
        assert_eq!(send(&mut client, request("POST", "/", "hello")).await.0, 200);
    }
    running.proxy.publish(fixture(&ingress_objects(&json!({}), None, &[unreachable.local_addr().unwrap()])).table());
    let message = json!("502: no pod of the Service can be reached\n");
    assert_eq!(send(&mut client, request("GET", "/", "")).await, (502, message));
    running.proxy.publish(fixture(&ingress_objects(&json!({}), None, &[])).table());
    assert_eq!(send(&mut client, request("GET", "/", "")).await.0, 503);
    running.proxy.publish(fixture(&[]).table());
    let message = json!("404: no Ingress or route has a rule for this request\n");
    assert_eq!(send(&mut client, request("GET", "/", "")).await, (404, message));
}

/// Serves one request, reads a second one, and closes the connection.
async fn serve_once_then_close(mut tcp: TcpStream) {
    let mut buffer = [0; 4096];
    assert!(tcp.read(&mut buffer).await.unwrap() > 0);
    tcp.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 1\r\n\r\n1").await.unwrap();
    assert!(tcp.read(&mut buffer).await.unwrap() > 0);
}

#[tokio::test]
async fn get_is_retried_when_the_pod_closes_a_pooled_connection() {
    let listener = listener().await;
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((tcp, _)) = listener.accept().await {
            tokio::spawn(serve_once_then_close(tcp));
        }
    });
    let running = RunningProxy::start(&ingress_objects(&json!({}), None, &[address])).await;
    let mut client = running.client().await;
    for _ in 0..20 {
        assert_eq!(send(&mut client, request("GET", "/", "")).await, (200, json!(1)));
    }
}

#[tokio::test]
async fn status_port_confirms_applied_endpoint_revisions() {
    let running = RunningProxy::start(&[]).await;
    running.proxy.set_endpoints_revision(6);
    let status = running.status;
    let send = move |revision: u64| async move {
        send(&mut client(status).await, request("GET", &format!("/endpoints/{revision}"), "")).await.0
    };
    assert_eq!((send(5).await, send(6).await), (200, 200));
    let pending = tokio::spawn(send(7));
    running.proxy.set_endpoints_revision(7);
    assert_eq!(pending.await.unwrap(), 200);
}

/// The failing pod reads the request and closes the connection.
#[tokio::test]
async fn get_is_retried_on_another_pod_when_one_closes_without_responding() {
    let listener = listener().await;
    let closing_pod = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut tcp, _)) = listener.accept().await {
            assert!(tcp.read(&mut [0; 4096]).await.unwrap() > 0);
        }
    });
    let pod = EchoPod::start().await;
    let running = RunningProxy::start(&ingress_objects(&json!({}), None, &[closing_pod, pod.address])).await;
    let mut client = running.client().await;
    for _ in 0..10 {
        assert_eq!(send(&mut client, request("GET", "/", "")).await.0, 200);
    }
    running.proxy.publish(fixture(&ingress_objects(&json!({}), None, &[closing_pod])).table());
    let message = json!("502: the pod closed the connection without a response\n");
    assert_eq!(send(&mut client, request("GET", "/", "")).await, (502, message.clone()));
    assert_eq!(send(&mut client, request("POST", "/", "hello")).await, (502, message));
}

#[tokio::test]
async fn upgraded_connections_carry_bytes_both_ways() {
    let pod = EchoPod::start().await;
    let running = RunningProxy::start(&ingress_objects(&json!({}), None, &[pod.address])).await;
    let mut client = running.client().await;
    let response = client.send_request(upgrade()).await.unwrap();
    assert_eq!(response.status(), StatusCode::SWITCHING_PROTOCOLS);
    assert_eq!(response.headers()[UPGRADE].to_str().unwrap(), "echo");
    let (mut reader, mut writer) = tokio::io::split(TokioIo::new(hyper::upgrade::on(response).await.unwrap()));
    let (sent, mut received) = (vec![7; 1 << 20], Vec::new());
    let sending = async {
        writer.write_all(&sent).await.unwrap();
        writer.shutdown().await.unwrap();
    };
    let (_, count) = tokio::join!(sending, reader.read_to_end(&mut received));
    assert_eq!(count.unwrap(), sent.len());
    assert!(received == sent);
}

#[tokio::test]
async fn host_certificate_is_served_and_updated_immediately() {
    let pod = EchoPod::start().await;
    let objects =
        |hosts: &[&str]| [ingress_objects(&json!({}), None, &[pod.address]), vec![secret("tls", hosts)]].concat();
    let running = RunningProxy::start(&[]).await;
    let mut served = Vec::new();
    for _ in 0..2 {
        let mut state = fixture(&objects(&["a.example"]));
        let certificate =
            state.table().certificate(crate::table::EntryPoint::Https, Some("a.example")).unwrap().cert[0].clone();
        running.proxy.publish(state.table());
        let stream = running.tls("A.example", b"http/1.1").await;
        assert_eq!(stream.get_ref().1.peer_certificates().unwrap()[0], certificate);
        served.push(certificate);
    }
    assert!(served[0] != served[1]);
    let fallback = running.tls("b.example", b"http/1.1").await;
    assert!(!served.contains(&fallback.get_ref().1.peer_certificates().unwrap()[0]));
    let mut plain = running.client().await;
    plain.ready().await.unwrap();
    let response = plain.send_request(request("GET", "/x?y=z", "")).await.unwrap();
    let location = response.headers()["location"].to_str().unwrap();
    assert_eq!((response.status().as_u16(), location), (308, "https://a.example/x?y=z"));
}

#[tokio::test]
async fn acme_http01_challenges_are_answered() {
    let pod = EchoPod::start().await;
    let mut objects = ingress_objects(&json!({}), None, &[pod.address]);
    objects.push(secret("tls", &["a.example"]));
    objects.push(json!({
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": {"name": "xebec-acme-answers", "namespace": "kube-system"}, "data": {"token": "token.key"},
    }));
    let running = RunningProxy::start(&objects).await;
    let mut client = running.client().await;
    let path = |token: &str| format!("/.well-known/acme-challenge/{token}");
    assert_eq!(send(&mut client, request("GET", &path("token"), "")).await, (200, json!("token.key")));
    // A challenge with an unknown token is routed by the Ingress.
    assert_eq!(send(&mut client, request("GET", &path("other"), "")).await.0, 308);
}

#[tokio::test]
async fn http2_is_used_with_clients_and_with_h2c_pods() {
    let pod = EchoPod::start().await;
    for (app_protocol, version) in [(None, "HTTP/1.1"), (Some("kubernetes.io/h2c"), "HTTP/2.0")] {
        let running = RunningProxy::start(&ingress_objects(&json!({}), app_protocol, &[pod.address])).await;
        let stream = running.tls("a.example", b"h2").await;
        let (mut client, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await.unwrap();
        tokio::spawn(connection);
        let sent_request = Request::post("https://a.example/x").body(Full::<Bytes>::from("hello")).unwrap();
        let (status, echoed) = read(client.send_request(sent_request).await.unwrap()).await;
        let echoed = json!([echoed["version"], echoed["line"], echoed["scheme"], echoed["body"]]);
        assert_eq!((status, echoed), (200, json!([version, "POST /x", "https", "hello"])));
    }
}

/// Sends a raw request and returns the whole response. `rest` holds the remaining headers and the body.
async fn send_raw(running: &RunningProxy, request_line: &str, rest: &str) -> String {
    let mut tcp = TcpStream::connect(running.http).await.unwrap();
    let text = format!("{request_line} HTTP/1.1\r\nhost: a.example\r\nconnection: close\r\n{rest}");
    tcp.write_all(text.as_bytes()).await.unwrap();
    let mut response = String::new();
    tcp.read_to_string(&mut response).await.unwrap();
    response
}

#[tokio::test]
async fn slow_requests_do_not_block_others() {
    let pod = EchoPod::start().await;
    let running = RunningProxy::start(&ingress_objects(&json!({}), Some("kubernetes.io/h2c"), &[pod.address])).await;
    let stream = running.tls("a.example", b"h2").await;
    let (mut client, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);
    let mut send = |path: &str| {
        let sent_request = Request::get(format!("https://a.example{path}")).body(Full::<Bytes>::default()).unwrap();
        tokio::time::timeout(Duration::from_secs(30), client.send_request(sent_request))
    };
    // This opens an upstream connection that later requests can share.
    assert_eq!(send("/").await.unwrap().unwrap().status(), 200);
    let slow_requests: Vec<_> = (0..100).map(|_| send("/slow")).collect();
    assert_eq!(send("/").await.expect("request timed out behind the slow requests").unwrap().status(), 200);
    drop(slow_requests);
}

#[tokio::test]
async fn oversized_chunked_request_gets_413() {
    let pod = EchoPod::start().await;
    let annotations = json!({"nginx.ingress.kubernetes.io/proxy-body-size": "10"});
    let running = RunningProxy::start(&ingress_objects(&annotations, None, &[pod.address])).await;
    let body = "transfer-encoding: chunked\r\n\r\n6\r\nhello \r\n6\r\nworld!\r\n0\r\n\r\n";
    let response = send_raw(&running, "POST /", body).await;
    assert!(response.starts_with("HTTP/1.1 413 "), "{response}");
}

#[tokio::test]
async fn client_receives_413_after_sending_a_large_body() {
    let pod = EchoPod::start().await;
    let annotations = json!({"nginx.ingress.kubernetes.io/proxy-body-size": "10"});
    let running = RunningProxy::start(&ingress_objects(&annotations, None, &[pod.address])).await;
    // Larger than the kernel's socket buffers.
    let body = "x".repeat(16 << 20);
    let length = body.len();
    let framed_bodies = [
        format!("content-length: {length}\r\n\r\n{body}"),
        format!("transfer-encoding: chunked\r\n\r\n{length:x}\r\n{body}\r\n0\r\n\r\n"),
    ];
    for framed_body in framed_bodies {
        let response = send_raw(&running, "POST /", &framed_body).await;
        assert!(response.starts_with("HTTP/1.1 413 "), "{response}");
    }
}

#[tokio::test]
async fn get_request_body_is_forwarded() {
    let pod = EchoPod::start().await;
    let running = RunningProxy::start(&ingress_objects(&json!({}), None, &[pod.address])).await;
    for body in ["transfer-encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n", "content-length: 5\r\n\r\nhello"] {
        let response = send_raw(&running, "GET /", body).await;
        assert!(response.contains(r#""body":"hello""#), "{response}");
    }
}
