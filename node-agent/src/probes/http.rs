//! HTTP probes and hooks.
//!
//! As Kubernetes specifies, certificates are not verified for HTTPS: the probe only checks that the server responds,
//! and a server's certificate is rarely valid for its pod's address.

use std::sync::Arc;
use std::time::Duration;

use http::header::LOCATION;
use http::{Request, Response, Uri};
use http_body_util::{BodyExt, Empty};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use k8s_openapi::api::core::v1::HTTPGetAction;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};

use super::{ProbeError, authority, tcp};
use crate::insecure_tls::AnyServer;

const MAX_REDIRECTS: usize = 10;
/// Servers recognize probes by this prefix: they answer them without a redirect to HTTPS or a login, and omit them from
/// their logs.
const USER_AGENT: &str = "kube-probe/1.35 xebec-probe";
/// Maximum bytes of a redirect's body that are read. Masters accept events of up to 16 KiB.
const MAX_BODY_SIZE: usize = 10 * 1024;
/// How long to wait for a redirect's body; the response counts without it too.
const BODY_TIMEOUT: Duration = Duration::from_millis(250);

/// The relevant parts of an HTTP response.
#[derive(Debug)]
pub(super) struct ProbeResponse {
    pub(super) status: u16,
    location: Option<String>,
    /// The start of a redirect's body; empty for other responses.
    pub(super) body: String,
}

/// Sends the GET request. Redirects are followed as long as they stay on the same host; one to another host is returned
/// as the response.
pub(super) async fn get(host: &str, port: u16, action: &HTTPGetAction) -> Result<ProbeResponse, ProbeError> {
    let path = action.path.as_deref().filter(|path| !path.is_empty()).unwrap_or("/");
    let path = if path.starts_with('/') { path.to_owned() } else { format!("/{path}") };
    let mut target = ProbeUrl { secure: action.scheme.as_deref() == Some("HTTPS"), host: host.to_owned(), port, path };
    for _ in 0..=MAX_REDIRECTS {
        let response = target.get(action).await?;
        let location = response.location.as_deref().filter(|_| matches!(response.status, 301 | 302 | 303 | 307 | 308));
        match location.and_then(|to| target.redirected(to)) {
            Some(next) => target = next,
            None => return Ok(response),
        }
    }
    Err(failed(&target.url(), format!("stopped after {MAX_REDIRECTS} redirects")))
}

#[derive(Debug, PartialEq, Eq)]
struct ProbeUrl {
    secure: bool,
    host: String,
    port: u16,
    path: String,
}

impl ProbeUrl {
    fn url(&self) -> String {
        format!("{}://{}{}", if self.secure { "https" } else { "http" }, authority(&self.host, self.port), self.path)
    }

    async fn get(&self, action: &HTTPGetAction) -> Result<ProbeResponse, ProbeError> {
        let url = self.url();
        let request = request(&url, &self.host, self.port, &self.path, action)?;
        let stream = tcp::connect(&self.host, self.port).await?;
        if !self.secure {
            return send(stream, request, &url).await;
        }
        let name = ServerName::try_from(self.host.clone()).map_err(|error| failed(&url, error))?;
        let connector = tokio_rustls::TlsConnector::from(Arc::new(tls().map_err(|error| failed(&url, error))?));
        let stream = connector.connect(name, stream).await.map_err(|error| failed(&url, error))?;
        send(stream, request, &url).await
    }

    /// Returns the target of a redirect, if it is on the same host.
    fn redirected(&self, location: &str) -> Option<ProbeUrl> {
        let scheme = if self.secure { "https:" } else { "http:" };
        let location = if location.starts_with("//") { format!("{scheme}{location}") } else { location.to_owned() };
        let uri = location.parse::<Uri>().ok().filter(|uri| uri.scheme().is_some());
        let Some(uri) = uri else { return Some(self.with_path(&location)) };
        let secure = uri.scheme_str().map_or(self.secure, |scheme| scheme == "https");
        let port = uri.port_u16().unwrap_or(if secure { 443 } else { 80 });
        let path = uri.path_and_query().map_or("/", |path| path.as_str()).to_owned();
        let host = uri.host().map(|host| host.trim_start_matches('[').trim_end_matches(']'));
        (host == Some(self.host.as_str())).then(|| ProbeUrl { secure, host: self.host.clone(), port, path })
    }

    /// Resolves an absolute or relative path on the same server.
    fn with_path(&self, location: &str) -> ProbeUrl {
        let location = location.split('#').next().unwrap_or_default();
        let current_path = self.path.split('?').next().unwrap_or_default();
        let dir = &current_path[..current_path.rfind('/').map_or(0, |slash| slash + 1)];
        let path = if location.starts_with('/') { location.to_owned() } else { format!("{dir}{location}") };
        ProbeUrl { secure: self.secure, host: self.host.clone(), port: self.port, path }
    }
}

fn request(
    url: &str,
    host: &str,
    port: u16,
    path: &str,
    action: &HTTPGetAction,
) -> Result<Request<Empty<bytes::Bytes>>, ProbeError> {
    let uri: Uri = path.parse().map_err(|error| failed(url, error))?;
    let headers = action.http_headers.as_deref().unwrap_or_default();
    let defaults =
        [("host", authority(host, port)), ("user-agent", USER_AGENT.to_owned()), ("accept", "*/*".to_owned())];
    let has_header = |name: &str| headers.iter().any(|header| header.name.eq_ignore_ascii_case(name));
    let mut builder = Request::get(uri);
    for (name, value) in defaults.iter().filter(|(name, _)| !has_header(name)) {
        builder = builder.header(*name, value);
    }
    for header in headers {
        builder = builder.header(&header.name, &header.value);
    }
    builder.body(Empty::new()).map_err(|error| failed(url, error))
}

async fn send(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    request: Request<Empty<bytes::Bytes>>,
    url: &str,
) -> Result<ProbeResponse, ProbeError> {
    let handshake = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await;
    let (mut sender, connection) = handshake.map_err(|error| failed(url, error))?;
    let connection = async { connection.await.map_err(|error| failed(url, error)) };
    let response = async {
        match sender.send_request(request).await {
            Ok(response) => Ok(read(response).await),
            Err(error) => Err(failed(url, error)),
        }
    };
    tokio::pin!(connection, response);
    tokio::select! {
        response = &mut response => response,
        closed = &mut connection => {
            closed?;
            response.await
        }
    }
}

async fn read(response: Response<Incoming>) -> ProbeResponse {
    let location = response.headers().get(LOCATION).and_then(|location| location.to_str().ok()).map(str::to_owned);
    let status = response.status();
    let body = if status.is_redirection() { read_body_prefix(response.into_body()).await } else { String::new() };
    ProbeResponse { status: status.as_u16(), location, body }
}

async fn read_body_prefix(mut body: Incoming) -> String {
    let mut bytes: Vec<u8> = Vec::new();
    let reading = async {
        while bytes.len() < MAX_BODY_SIZE
            && let Some(Ok(frame)) = body.frame().await
        {
            bytes.extend_from_slice(&frame.into_data().unwrap_or_default());
        }
    };
    if tokio::time::timeout(BODY_TIMEOUT, reading).await.is_err() {
        tracing::debug!("timed out reading the body of a probe's redirect; truncating it");
    }
    let mut text = String::from_utf8_lossy(&bytes).into_owned();
    text.truncate(text.floor_char_boundary(MAX_BODY_SIZE));
    text
}

fn failed(url: &str, error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> ProbeError {
    ProbeError::Http { url: url.to_owned(), source: error.into() }
}

fn tls() -> Result<ClientConfig, rustls::Error> {
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    Ok(builder.dangerous().with_custom_certificate_verifier(Arc::new(AnyServer)).with_no_client_auth())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
    use serde_json::json;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use xebec_test_support::skip;

    use super::*;

    /// Serves one response per request, and asserts the resulting status and the requested paths.
    async fn check(responses: &[&str], expect: Result<u16, &str>, paths: &[&str]) {
        check_at("127.0.0.1", responses, expect, paths).await;
    }

    async fn check_at(host: &str, responses: &[&str], expect: Result<u16, &str>, paths: &[&str]) {
        let listener = TcpListener::bind((host, 0)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let responses: Vec<String> =
            responses.iter().map(|response| response.replace("PORT", &port.to_string())).collect();
        let server = tokio::spawn(async move {
            let mut requested = Vec::new();
            for response in responses {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut buffer = [0; 1024];
                let count = stream.read(&mut buffer).await.unwrap();
                let request = String::from_utf8_lossy(&buffer[..count]).into_owned();
                requested.push(request.split(' ').nth(1).unwrap().to_owned());
                stream.write_all(response.as_bytes()).await.unwrap();
            }
            requested
        });
        let action = HTTPGetAction {
            path: Some("/a/healthz".into()),
            port: IntOrString::Int(i32::from(port)),
            ..HTTPGetAction::default()
        };
        let found = get(host, port, &action).await.map(|response| response.status).map_err(|error| error.to_string());
        assert_eq!(found, expect.map_err(str::to_owned));
        assert_eq!(server.await.unwrap(), paths);
    }

    #[test]
    fn custom_header_replaces_the_default() {
        let headers = |probe_headers: serde_json::Value| {
            let action = serde_json::from_value(json!({"port": 80, "httpHeaders": probe_headers})).unwrap();
            let request = request("", "10.42.0.5", 80, "/", &action).unwrap();
            let lines = request.headers().iter().map(|(name, value)| format!("{name}: {}", value.to_str().unwrap()));
            lines.collect::<BTreeSet<_>>().into_iter().collect::<Vec<_>>()
        };
        let defaults = ["accept: */*", "host: 10.42.0.5:80", "user-agent: kube-probe/1.35 xebec-probe"];
        assert_eq!(headers(json!([])), defaults);
        let probe_headers = json!([{"name": "Accept", "value": "text/plain"}, {"name": "User-Agent", "value": "me"}]);
        assert_eq!(headers(probe_headers), ["accept: text/plain", "host: 10.42.0.5:80", "user-agent: me"]);
    }

    fn redirect(to: &str) -> String {
        format!("HTTP/1.1 302 Found\r\nlocation: {to}\r\ncontent-length: 0\r\n\r\n")
    }

    #[tokio::test]
    async fn ipv6_host_is_probed_and_its_redirects_are_followed() {
        if TcpListener::bind("[::1]:0").await.is_err() {
            skip::because("IPv6");
            return;
        }
        let request = request("", "::1", 80, "/", &HTTPGetAction::default()).unwrap();
        assert_eq!(request.headers()["host"], "[::1]:80");
        let elsewhere = redirect("http://[::1]:PORT/b");
        check_at("::1", &[&elsewhere, "HTTP/1.1 204 No Content\r\n\r\n"], Ok(204), &["/a/healthz", "/b"]).await;
    }

    #[tokio::test]
    async fn redirects_are_followed_on_the_same_host_only() {
        check(&["HTTP/1.1 204 No Content\r\n\r\n"], Ok(204), &["/a/healthz"]).await;
        let error = "HTTP/1.1 500 Oh\r\ncontent-length: 0\r\n\r\n";
        let requested = ["/a/healthz", "/error?x=1"];
        check(&[&redirect("/error?x=1"), error], Ok(500), &requested).await;
        check(&[&redirect("http://127.0.0.1:PORT/error?x=1"), error], Ok(500), &requested).await;
        check(&[&redirect("error"), error], Ok(500), &["/a/healthz", "/a/error"]).await;
        // The probe stops here: no request is sent to another host.
        check(&[&redirect("http://login.invalid/")], Ok(302), &["/a/healthz"]).await;
        check(&[&redirect("//login.invalid/x")], Ok(302), &["/a/healthz"]).await;
    }
}
