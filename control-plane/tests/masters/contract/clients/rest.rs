//! The REST client of the contract tests.

use std::sync::Arc;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http2::SendRequest;
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::ClientConfig;
use serde_json::Value;
use tokio::net::TcpStream;
use xebec_control_plane::server::Master;

use crate::contract::request::{ApiRequest, ApiResponse, Verb, substitute_namespace};
use crate::support::{TIMEOUT, admin, endpoint};

/// A REST client on a single HTTP/2 connection.
#[derive(Clone)]
pub(crate) struct Rest {
    authority: String,
    sender: SendRequest<Full<Bytes>>,
}

/// An HTTP response with its complete body.
pub(crate) struct Reply {
    pub(crate) code: u16,
    pub(crate) headers: http::HeaderMap,
    pub(crate) body: Bytes,
}

impl Reply {
    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|_| String::from_utf8_lossy(&self.body).into())
    }
}

impl Rest {
    pub(crate) async fn new(master: &Master) -> Rest {
        Rest::with_tls(master, admin(master)).await
    }

    pub(crate) async fn with_tls(master: &Master, tls: Arc<ClientConfig>) -> Rest {
        Rest::connect(&endpoint(master).to_string(), tls).await
    }

    /// Connects to a server at `host:port`.
    pub(crate) async fn connect(authority: &str, tls: Arc<ClientConfig>) -> Rest {
        let tcp = TcpStream::connect(authority).await.unwrap();
        let name = rustls::pki_types::ServerName::from(tcp.peer_addr().unwrap().ip());
        let stream = tokio_rustls::TlsConnector::from(tls).connect(name, tcp).await.unwrap();
        let handshake = hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(stream));
        let (sender, connection) = handshake.await.unwrap();
        tokio::spawn(connection);
        Rest { authority: authority.to_owned(), sender }
    }

    /// Sends a request and returns the response without reading its body.
    pub(crate) async fn open(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<Bytes>,
    ) -> http::Response<hyper::body::Incoming> {
        let mut request = http::Request::builder().method(method).uri(format!("https://{}{path}", self.authority));
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let request = request.body(Full::new(body.into())).unwrap();
        self.sender.clone().send_request(request).await.unwrap()
    }

    pub(crate) async fn send(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<Bytes>,
    ) -> Reply {
        let (parts, body) = self.open(method, path, headers, body).await.into_parts();
        let body = tokio::time::timeout(TIMEOUT, body.collect()).await.unwrap().unwrap().to_bytes();
        Reply { code: parts.status.as_u16(), headers: parts.headers, body }
    }

    pub(crate) async fn get(&self, path: &str) -> Reply {
        self.send("GET", path, &[], "").await
    }

    pub(crate) async fn request(&self, request: &ApiRequest, namespace: &str) -> ApiResponse {
        let (method, content_type) = match request.verb {
            Verb::Get | Verb::List => ("GET", ""),
            Verb::Create => ("POST", "application/json"),
            Verb::Update => ("PUT", "application/json"),
            Verb::Patch(content_type) => ("PATCH", content_type),
            Verb::Delete | Verb::DeleteCollection => ("DELETE", "application/json"),
        };
        let headers = [("content-type", content_type)];
        let headers = if content_type.is_empty() { &headers[..0] } else { &headers[..] };
        let body =
            request.body.as_ref().map(|body| substitute_namespace(body, namespace).to_string()).unwrap_or_default();
        let reply = self.send(method, &path(request, namespace), headers, body).await;
        ApiResponse { code: reply.code, body: reply.json() }
    }

    /// Watches the objects that the list request selects.
    pub(super) async fn watch(&self, list: &ApiRequest, namespace: &str) -> hyper::body::Incoming {
        let path = path(&list.clone().with("watch", "1"), namespace);
        let response = self.open("GET", &path, &[], "").await;
        assert_eq!(response.status(), 200, "{path}");
        response.into_body()
    }
}

fn path(request: &ApiRequest, namespace: &str) -> String {
    let resource = request.resource;
    let root = match resource.group {
        "" => format!("/api/{}", resource.version),
        group => format!("/apis/{group}/{}", resource.version),
    };
    let namespace = match request.namespace.unwrap_or(namespace) {
        namespace if resource.namespaced && !namespace.is_empty() => format!("/namespaces/{namespace}"),
        _ => String::new(),
    };
    let mut path = format!("{root}{namespace}/{}", resource.plural);
    for segment in [request.name.as_str(), request.subresource].into_iter().filter(|segment| !segment.is_empty()) {
        path.push('/');
        path.push_str(segment);
    }
    let query: Vec<String> =
        request.query.iter().map(|(key, value)| format!("{key}={}", percent_encode(value))).collect();
    if query.is_empty() { path } else { format!("{path}?{}", query.join("&")) }
}

/// Percent-encodes everything except characters that are always safe.
fn percent_encode(text: &str) -> String {
    let mut out = String::new();
    for byte in text.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'.' | b'_' => out.push(char::from(byte)),
            other => out.push_str(&format!("%{other:02X}")),
        }
    }
    out
}
