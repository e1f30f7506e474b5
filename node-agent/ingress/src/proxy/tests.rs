mod annotations;
mod ending;
mod gateways;
mod grpc;
mod limits;
mod streams;
mod trusted;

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
use crate::table::testing::{ingress, path, secret, service, world};

/// A server that tells what it was asked.
#[derive(Clone)]
struct Pod {
    address: SocketAddr,
    /// Somebody has asked for `/slow`.
    is_asked: Arc<Notify>,
    /// The answer may go.
    may_answer: Arc<Notify>,
}

async fn listener() -> TcpListener {
    TcpListener::bind("127.0.0.1:0").await.unwrap()
}

impl Pod {
    async fn start() -> Pod {
        let listener = listener().await;
        let address = listener.local_addr().unwrap();
        let pod = Pod { address, is_asked: Arc::default(), may_answer: Arc::default() };
        tokio::spawn(pod.clone().serve(listener));
        pod
    }

    async fn serve(self, listener: TcpListener) {
        while let Ok((tcp, from)) = listener.accept().await {
            let pod = self.clone();
            let service = service_fn(move |request| pod.clone().answer(from, request));
            tokio::spawn(async move {
                let mut http = auto::Builder::new(TokioExecutor::new());
                http.http2().max_concurrent_streams(100);
                drop(http.serve_connection_with_upgrades(TokioIo::new(tcp), service).await);
            });
        }
    }

    async fn answer(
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
            let changing = Response::builder().status(StatusCode::SWITCHING_PROTOCOLS);
            let changing = changing.header(CONNECTION, "upgrade").header(UPGRADE, "echo");
            return Ok(changing.body(Full::default()).unwrap());
        }
        if request.uri().path() == "/slow" {
            self.is_asked.notify_one();
            self.may_answer.notified().await;
        }
        let (parts, body) = request.into_parts();
        let header = |name: &str| parts.headers.get(name).map(|value| value.to_str().unwrap().to_owned());
        let mut told = json!({
            "pod": self.address.port(), "connection": from.port(), "version": format!("{:?}", parts.version),
            "line": format!("{} {}", parts.method, parts.uri.path_and_query().unwrap()),
            "host": header("host"), "from": header("x-forwarded-for"), "scheme": header("x-forwarded-proto"), "note": header("x-note"),
            "body": String::from_utf8(body.collect().await.unwrap().to_bytes().to_vec()).unwrap(),
        });
        // As CGI does.
        if let Some(note) = header("x_note") {
            told["note"] = json!(note);
        }
        Ok(Response::new(told.to_string().into()))
    }
}

async fn listeners() -> Listeners {
    Listeners { http: listener().await, https: listener().await, status: listener().await }
}

/// A proxy on ports of its own.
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
        running.proxy.publish(world(objects).table());
        running
    }

    async fn client(&self) -> Client {
        client(self.http).await
    }

    async fn tls(&self, host: &'static str, speaks: &[u8]) -> TlsStream<TcpStream> {
        let tcp = TcpStream::connect(self.https).await.unwrap();
        let name = ServerName::try_from(host).unwrap();
        connect::tls(speaks).unwrap().connect(name, tcp).await.unwrap()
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

/// For another protocol, in which the pod says again what it hears.
fn upgrade() -> Request<Full<Bytes>> {
    let mut wish = request("GET", "/", "");
    wish.headers_mut().insert(CONNECTION, "Upgrade".parse().unwrap());
    wish.headers_mut().insert(UPGRADE, "echo".parse().unwrap());
    wish
}

/// The status, and what the pod told; or the proxy's own words.
async fn ask(client: &mut Client, request: Request<Full<Bytes>>) -> (u16, Value) {
    client.ready().await.unwrap();
    read(client.send_request(request).await.unwrap()).await
}

async fn read(answer: Response<Incoming>) -> (u16, Value) {
    let status = answer.status().as_u16();
    let text = String::from_utf8(answer.into_body().collect().await.unwrap().to_bytes().to_vec()).unwrap();
    (status, serde_json::from_str(&text).unwrap_or(json!(text)))
}

/// An Ingress for `a.example` that leads to Service `web`, and these pods behind it.
fn web(annotations: &Value, app_protocol: Option<&str>, pods: &[SocketAddr]) -> Vec<Value> {
    let rule = json!({"host": "a.example", "http": {"paths": [path("Prefix", "/", "web")]}});
    let tls = json!([{"secretName": "tls"}]);
    let mut objects = service("web", app_protocol, pods);
    objects.push(ingress("web", "", annotations, json!({"rules": [rule], "tls": tls})));
    objects
}

#[tokio::test]
async fn requests_pass_whole_and_connections_are_kept() {
    let pod = Pod::start().await;
    let running = RunningProxy::start(&web(&json!({}), None, &[pod.address])).await;
    let mut client = running.client().await;
    let (status, first) = ask(&mut client, request("POST", "/a//b?c=d", "hello")).await;
    let expected = json!({
        "pod": pod.address.port(), "connection": first["connection"], "version": "HTTP/1.1", "line": "POST /a//b?c=d",
        "host": "a.example", "from": "127.0.0.1", "scheme": "http", "note": null, "body": "hello",
    });
    assert_eq!((status, &first), (200, &expected));
    // A connection is there again a moment after its answer is through.
    let mut last = first["connection"].clone();
    for _ in 0..100 {
        let next = ask(&mut client, request("GET", "/", "")).await.1["connection"].clone();
        if std::mem::replace(&mut last, next.clone()) == next {
            return;
        }
    }
    panic!("each request had a connection of its own");
}

#[tokio::test]
async fn a_pod_that_is_not_there_costs_nobody_an_answer() {
    let gone = TcpSocket::new_v4().unwrap();
    gone.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let pod = Pod::start().await;
    let running = RunningProxy::start(&web(&json!({}), None, &[gone.local_addr().unwrap(), pod.address])).await;
    let mut client = running.client().await;
    for _ in 0..10 {
        assert_eq!(ask(&mut client, request("POST", "/", "hello")).await.0, 200);
    }
    running.proxy.publish(world(&web(&json!({}), None, &[gone.local_addr().unwrap()])).table());
    let told = json!("502: no pod of the Service can be reached\n");
    assert_eq!(ask(&mut client, request("GET", "/", "")).await, (502, told));
    running.proxy.publish(world(&web(&json!({}), None, &[])).table());
    assert_eq!(ask(&mut client, request("GET", "/", "")).await.0, 503);
    running.proxy.publish(world(&[]).table());
    let told = json!("404: no Ingress or route has a rule for this request\n");
    assert_eq!(ask(&mut client, request("GET", "/", "")).await, (404, told));
}

/// Serves one request, takes a second one, and ends.
async fn answer_one_of_two(mut tcp: TcpStream) {
    let mut buffer = [0; 4096];
    assert!(tcp.read(&mut buffer).await.unwrap() > 0);
    tcp.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 1\r\n\r\n1").await.unwrap();
    assert!(tcp.read(&mut buffer).await.unwrap() > 0);
}

#[tokio::test]
async fn a_kept_connection_that_the_pod_closes_costs_nobody_an_answer() {
    let listener = listener().await;
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((tcp, _)) = listener.accept().await {
            tokio::spawn(answer_one_of_two(tcp));
        }
    });
    let running = RunningProxy::start(&web(&json!({}), None, &[address])).await;
    let mut client = running.client().await;
    for _ in 0..20 {
        assert_eq!(ask(&mut client, request("GET", "/", "")).await, (200, json!(1)));
    }
}

#[tokio::test]
async fn the_node_hears_when_endpoints_are_followed() {
    let running = RunningProxy::start(&[]).await;
    running.proxy.knows_endpoints(6);
    let status = running.status;
    let ask = move |revision: u64| async move {
        ask(&mut client(status).await, request("GET", &format!("/endpoints/{revision}"), "")).await.0
    };
    assert_eq!((ask(5).await, ask(6).await), (200, 200));
    let asking = tokio::spawn(ask(7));
    running.proxy.knows_endpoints(7);
    assert_eq!(asking.await.unwrap(), 200);
}

/// It takes what is asked, and closes.
#[tokio::test]
async fn a_pod_that_ends_instead_of_answering_costs_no_reader_an_answer() {
    let listener = listener().await;
    let ending = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut tcp, _)) = listener.accept().await {
            assert!(tcp.read(&mut [0; 4096]).await.unwrap() > 0);
        }
    });
    let pod = Pod::start().await;
    let running = RunningProxy::start(&web(&json!({}), None, &[ending, pod.address])).await;
    let mut client = running.client().await;
    for _ in 0..10 {
        assert_eq!(ask(&mut client, request("GET", "/", "")).await.0, 200);
    }
    running.proxy.publish(world(&web(&json!({}), None, &[ending])).table());
    let told = json!("502: the pod ended the connection instead of answering\n");
    assert_eq!(ask(&mut client, request("GET", "/", "")).await, (502, told.clone()));
    assert_eq!(ask(&mut client, request("POST", "/", "hello")).await, (502, told));
}

#[tokio::test]
async fn upgraded_connections_carry_bytes_both_ways() {
    let pod = Pod::start().await;
    let running = RunningProxy::start(&web(&json!({}), None, &[pod.address])).await;
    let mut client = running.client().await;
    let answer = client.send_request(upgrade()).await.unwrap();
    assert_eq!(answer.status(), StatusCode::SWITCHING_PROTOCOLS);
    assert_eq!(answer.headers()[UPGRADE].to_str().unwrap(), "echo");
    let (mut reader, mut writer) = tokio::io::split(TokioIo::new(hyper::upgrade::on(answer).await.unwrap()));
    let (sent, mut heard) = (vec![7; 1 << 20], Vec::new());
    let sending = async {
        writer.write_all(&sent).await.unwrap();
        writer.shutdown().await.unwrap();
    };
    let (_, count) = tokio::join!(sending, reader.read_to_end(&mut heard));
    assert_eq!(count.unwrap(), sent.len());
    assert!(heard == sent);
}

#[tokio::test]
async fn hosts_have_their_certificates_and_new_ones_at_once() {
    let pod = Pod::start().await;
    let objects = |hosts: &[&str]| [web(&json!({}), None, &[pod.address]), vec![secret("tls", hosts)]].concat();
    let running = RunningProxy::start(&[]).await;
    let mut shown = Vec::new();
    for _ in 0..2 {
        let mut world = world(&objects(&["a.example"]));
        let certificate =
            world.table().certificate(crate::table::EntryPoint::Https, Some("a.example")).unwrap().cert[0].clone();
        running.proxy.publish(world.table());
        let stream = running.tls("A.example", b"http/1.1").await;
        assert_eq!(stream.get_ref().1.peer_certificates().unwrap()[0], certificate);
        shown.push(certificate);
    }
    assert!(shown[0] != shown[1]);
    let spare = running.tls("b.example", b"http/1.1").await;
    assert!(!shown.contains(&spare.get_ref().1.peer_certificates().unwrap()[0]));
    let mut plain = running.client().await;
    plain.ready().await.unwrap();
    let answer = plain.send_request(request("GET", "/x?y=z", "")).await.unwrap();
    let place = answer.headers()["location"].to_str().unwrap();
    assert_eq!((answer.status().as_u16(), place), (308, "https://a.example/x?y=z"));
}

#[tokio::test]
async fn certificate_authorities_get_the_answers_that_they_wait_for() {
    let pod = Pod::start().await;
    let mut objects = web(&json!({}), None, &[pod.address]);
    objects.push(secret("tls", &["a.example"]));
    objects.push(json!({
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": {"name": "xebec-acme-answers", "namespace": "kube-system"}, "data": {"token": "token.key"},
    }));
    let running = RunningProxy::start(&objects).await;
    let mut client = running.client().await;
    let path = |token: &str| format!("/.well-known/acme-challenge/{token}");
    assert_eq!(ask(&mut client, request("GET", &path("token"), "")).await, (200, json!("token.key")));
    // Whose challenge is another's, the Ingress leads.
    assert_eq!(ask(&mut client, request("GET", &path("other"), "")).await.0, 308);
}

#[tokio::test]
async fn http2_is_spoken_to_clients_and_to_pods_that_want_it() {
    let pod = Pod::start().await;
    for (app_protocol, version) in [(None, "HTTP/1.1"), (Some("kubernetes.io/h2c"), "HTTP/2.0")] {
        let running = RunningProxy::start(&web(&json!({}), app_protocol, &[pod.address])).await;
        let stream = running.tls("a.example", b"h2").await;
        let (mut client, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await.unwrap();
        tokio::spawn(connection);
        let asked = Request::post("https://a.example/x").body(Full::<Bytes>::from("hello")).unwrap();
        let (status, told) = read(client.send_request(asked).await.unwrap()).await;
        let told = json!([told["version"], told["line"], told["scheme"], told["body"]]);
        assert_eq!((status, told), (200, json!([version, "POST /x", "https", "hello"])));
    }
}

/// Sends a request, whose other headers and body stand as they are in `rest`, and hears the answer out.
async fn say(running: &RunningProxy, request_line: &str, rest: &str) -> String {
    let mut tcp = TcpStream::connect(running.http).await.unwrap();
    let text = format!("{request_line} HTTP/1.1\r\nhost: a.example\r\nconnection: close\r\n{rest}");
    tcp.write_all(text.as_bytes()).await.unwrap();
    let mut answer = String::new();
    tcp.read_to_string(&mut answer).await.unwrap();
    answer
}

#[tokio::test]
async fn requests_that_last_hold_up_no_others() {
    let pod = Pod::start().await;
    let running = RunningProxy::start(&web(&json!({}), Some("kubernetes.io/h2c"), &[pod.address])).await;
    let stream = running.tls("a.example", b"h2").await;
    let (mut client, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);
    let mut ask = |path: &str| {
        let asked = Request::get(format!("https://a.example{path}")).body(Full::<Bytes>::default()).unwrap();
        tokio::time::timeout(Duration::from_secs(30), client.send_request(asked))
    };
    // From here on there is a connection to share.
    assert_eq!(ask("/").await.unwrap().unwrap().status(), 200);
    let lasting: Vec<_> = (0..100).map(|_| ask("/slow")).collect();
    assert_eq!(ask("/").await.expect("no answer").unwrap().status(), 200);
    drop(lasting);
}

#[tokio::test]
async fn a_request_that_grows_too_large_is_refused() {
    let pod = Pod::start().await;
    let annotations = json!({"nginx.ingress.kubernetes.io/proxy-body-size": "10"});
    let running = RunningProxy::start(&web(&annotations, None, &[pod.address])).await;
    let body = "transfer-encoding: chunked\r\n\r\n6\r\nhello \r\n6\r\nworld!\r\n0\r\n\r\n";
    let answer = say(&running, "POST /", body).await;
    assert!(answer.starts_with("HTTP/1.1 413 "), "{answer}");
}

#[tokio::test]
async fn who_is_refused_hears_it_at_the_end_of_a_long_request() {
    let pod = Pod::start().await;
    let annotations = json!({"nginx.ingress.kubernetes.io/proxy-body-size": "10"});
    let running = RunningProxy::start(&web(&annotations, None, &[pod.address])).await;
    // More than what systems take in before anybody reads it.
    let body = "x".repeat(16 << 20);
    let length = body.len();
    let rests = [
        format!("content-length: {length}\r\n\r\n{body}"),
        format!("transfer-encoding: chunked\r\n\r\n{length:x}\r\n{body}\r\n0\r\n\r\n"),
    ];
    for rest in rests {
        let answer = say(&running, "POST /", &rest).await;
        assert!(answer.starts_with("HTTP/1.1 413 "), "{answer}");
    }
}

#[tokio::test]
async fn a_get_keeps_its_body() {
    let pod = Pod::start().await;
    let running = RunningProxy::start(&web(&json!({}), None, &[pod.address])).await;
    for body in ["transfer-encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n", "content-length: 5\r\n\r\nhello"] {
        let answer = say(&running, "GET /", body).await;
        assert!(answer.contains(r#""body":"hello""#), "{answer}");
    }
}
