//! A fake registry on loopback. Tests can make it stall, disconnect, send corrupt data, return errors or require
//! authentication.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;
use tokio_util::task::AbortOnDropHandle;
use xebec_proto::task;
use xebec_proto::tls::{ClientIdentity, provider};

pub(crate) const INDEX: &str = "application/vnd.oci.image.index.v1+json";
pub(crate) const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
pub(crate) const GZIP: &str = "application/vnd.oci.image.layer.v1.tar+gzip";
pub(crate) const ZSTD: &str = "application/vnd.oci.image.layer.v1.tar+zstd";

/// A fault to inject into a response.
#[derive(Clone, Debug)]
pub(crate) enum Fault {
    /// Sends this many bytes of the body, then stalls.
    Stall(usize),
    /// Sends this many bytes of the body, then closes the connection.
    Disconnect(usize),
    /// Sends a different body of the same length.
    CorruptBody,
    /// Responds with this status and header.
    Status(u16, &'static str),
    /// Ignores the `Range` header and sends the whole body.
    NoRange,
}

/// The authentication that the registry requires.
#[derive(Clone, Debug)]
pub(crate) struct Authentication {
    /// `user:password` in base64. If empty, anonymous clients get a token.
    pub(crate) secret: &'static str,
    /// The token service's URL; `None` means basic authentication.
    pub(crate) realm: Option<String>,
}

#[derive(Default)]
struct RegistryState {
    content: BTreeMap<String, Vec<u8>>,
    tags: BTreeMap<String, String>,
    /// Each fault applies to the next request whose request line contains the string.
    faults: Vec<(String, Fault)>,
    authentication: Option<Authentication>,
    /// If set, all requests are redirected to this address.
    redirect_to: Option<SocketAddr>,
    log: Vec<String>,
}

/// The fake registry.
pub(crate) struct Registry {
    pub(crate) address: SocketAddr,
    state: Arc<Mutex<RegistryState>>,
    request_count: watch::Sender<usize>,
    _listening: AbortOnDropHandle<()>,
}

struct FakeResponse {
    status: u16,
    headers: Vec<String>,
    body: Vec<u8>,
    fault: Option<Fault>,
}

pub(crate) fn digest(bytes: &[u8]) -> String {
    crate::image_format::digest(Sha256::new_with_prefix(bytes))
}

impl Registry {
    /// Starts an empty registry.
    pub(crate) async fn open() -> Registry {
        Registry::open_at("127.0.0.1:0", None).await
    }

    /// Starts a registry that serves HTTPS, and returns its self-signed certificate too.
    pub(crate) async fn open_secure() -> (Registry, String) {
        let key = xebec_proto::key::generate().unwrap();
        let certificate =
            rcgen::CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap().self_signed(&key).unwrap();
        let identity = ClientIdentity::from_pem(certificate.pem().as_bytes(), key.serialize_pem().as_bytes()).unwrap();
        let server =
            rustls::ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions().unwrap();
        let server = server.with_no_client_auth().with_single_cert(identity.chain, identity.key).unwrap();
        (Registry::open_at("127.0.0.1:0", Some(Arc::new(server).into())).await, certificate.pem())
    }

    pub(crate) async fn open_at(address: &str, tls: Option<TlsAcceptor>) -> Registry {
        let listener = TcpListener::bind(address).await.unwrap();
        let address = listener.local_addr().unwrap();
        let (state, request_count) = (Arc::new(Mutex::new(RegistryState::default())), watch::Sender::new(0));
        let (shared, count) = (state.clone(), request_count.clone());
        let listening = task::spawn(async move {
            let mut connections = tokio::task::JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                connections.spawn(handle_connection(stream, tls.clone(), shared.clone(), count.clone()));
            }
        });
        Registry { address, state, request_count, _listening: AbortOnDropHandle::new(listening) }
    }

    fn state(&self) -> std::sync::MutexGuard<'_, RegistryState> {
        self.state.lock().unwrap()
    }

    /// Stores a blob and returns its descriptor.
    pub(crate) fn put(&self, media_type: &str, bytes: Vec<u8>) -> Value {
        let digest = digest(&bytes);
        let descriptor = json!({"mediaType": media_type, "digest": digest, "size": bytes.len()});
        self.state().content.insert(digest, bytes);
        descriptor
    }

    /// Stores an image for this platform under a tag, in an index that lists another platform first. Each layer is its
    /// media type, its bytes as served, and its diff ID. Returns the index's digest.
    pub(crate) fn put_image(&self, tag: &str, config: Value, layers: &[(&str, Vec<u8>, String)]) -> String {
        let mut config = config;
        config["rootfs"] =
            json!({"type": "layers", "diff_ids": layers.iter().map(|layer| &layer.2).collect::<Vec<_>>()});
        let config = self.put("application/vnd.oci.image.config.v1+json", config.to_string().into_bytes());
        let layers: Vec<Value> = layers.iter().map(|(kind, bytes, _)| self.put(kind, bytes.clone())).collect();
        let manifest = json!({"schemaVersion": 2, "mediaType": MANIFEST, "config": config, "layers": layers});
        let mut native = self.put(MANIFEST, manifest.to_string().into_bytes());
        native["platform"] = json!({"os": "linux", "architecture": xebec_model::architecture()});
        let mut other = json!({"mediaType": MANIFEST, "digest": digest(b"other"), "size": 5});
        other["platform"] = json!({"os": "linux", "architecture": "s390x"});
        let index = json!({"schemaVersion": 2, "mediaType": INDEX, "manifests": [other, native]}).to_string();
        let digest = digest(index.as_bytes());
        self.put(INDEX, index.into_bytes());
        self.state().tags.insert(tag.to_owned(), digest.clone());
        digest
    }

    /// Stores an artifact of these files under a tag.
    pub(crate) fn put_artifact(&self, tag: &str, files: &[(&str, &[u8])]) {
        let file = |(name, bytes): &(&str, &[u8])| {
            let mut layer = self.put("application/octet-stream", bytes.to_vec());
            layer["annotations"] = json!({"org.opencontainers.image.title": name});
            layer
        };
        let layers: Vec<Value> = files.iter().map(file).collect();
        let config = self.put("application/vnd.oci.empty.v1+json", b"{}".to_vec());
        let manifest = json!({"schemaVersion": 2, "mediaType": MANIFEST, "config": config, "layers": layers});
        let manifest = self.put(MANIFEST, manifest.to_string().into_bytes());
        let digest = manifest["digest"].as_str().unwrap().to_owned();
        self.state().tags.insert(tag.to_owned(), digest);
    }

    /// Injects a fault into the response to the next request whose request line contains `part`.
    pub(crate) fn inject_fault(&self, part: &str, fault: Fault) {
        self.state().faults.push((part.to_owned(), fault));
    }

    pub(crate) fn require(&self, authentication: Authentication) {
        self.state().authentication = Some(authentication);
    }

    /// Redirects all requests to another registry.
    pub(crate) fn redirect_all_to(&self, to: &Registry) {
        self.state().redirect_to = Some(to.address);
    }

    /// Returns the requests since the last call, as `GET blobs/…` with shortened digests.
    pub(crate) fn log(&self) -> Vec<String> {
        std::mem::take(&mut self.state().log)
    }

    /// Waits until the registry has received `times` requests in total.
    pub(crate) async fn wait_for_requests(&self, times: usize) {
        let request_count =
            self.request_count.subscribe().wait_for(|request_count| *request_count >= times).await.map(drop);
        request_count.expect("the registry holds the sender");
    }
}

async fn handle_connection(
    stream: TcpStream,
    tls: Option<TlsAcceptor>,
    state: Arc<Mutex<RegistryState>>,
    request_count: watch::Sender<usize>,
) {
    match tls {
        None => serve(stream, state, request_count).await,
        Some(tls) => {
            if let Ok(stream) = tls.accept(stream).await {
                serve(stream, state, request_count).await;
            }
        }
    }
}

async fn serve(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    state: Arc<Mutex<RegistryState>>,
    request_count: watch::Sender<usize>,
) {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        match stream.read_u8().await {
            Ok(byte) => head.push(byte),
            Err(_) => return,
        }
    }
    let head = String::from_utf8(head).unwrap();
    let response = state.lock().unwrap().respond(&head);
    request_count.send_modify(|request_count| *request_count += 1);
    let mut text =
        format!("HTTP/1.1 {} It\r\nconnection: close\r\ncontent-length: {}\r\n", response.status, response.body.len());
    response.headers.iter().for_each(|header| write!(text, "{header}\r\n").unwrap());
    let sent = match response.fault {
        Some(Fault::Stall(count) | Fault::Disconnect(count)) => count.min(response.body.len()),
        _ if head.starts_with("HEAD") => 0,
        _ => response.body.len(),
    };
    let bytes = [text.as_bytes(), b"\r\n", &response.body[..sent]].concat();
    stream.write_all(&bytes).await.ok();
    if let Some(Fault::Stall(_)) = response.fault {
        std::future::pending::<()>().await;
    }
    stream.shutdown().await.ok();
}

impl RegistryState {
    fn respond(&mut self, head: &str) -> FakeResponse {
        let line = head.lines().next().unwrap();
        let [method, path, _] = line.split(' ').collect::<Vec<_>>()[..] else { panic!("invalid request line: {line}") };
        self.log.push(summarize_request(method, path));
        let index = self.faults.iter().position(|(part, _)| line.contains(part.as_str()));
        let fault = index.map(|index| self.faults.remove(index).1);
        let header = |name: &str| head.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
        if let Some(Fault::Status(status, header)) = fault {
            let body = json!({"errors": [{"code": "X", "message": "out of order"}]}).to_string().into_bytes();
            return FakeResponse { status, headers: vec![header.to_owned()], body, fault: None };
        }
        if let Some(to) = self.redirect_to {
            let headers = vec![format!("location: http://{to}{path}")];
            return FakeResponse { status: 301, headers, body: Vec::new(), fault: None };
        }
        if let Some(unauthorized) = self.check_authorization(path, header("authorization:")) {
            return unauthorized;
        }
        let mut response = self.content(path);
        if let Some(Fault::CorruptBody) = fault {
            response.body.iter_mut().for_each(|byte| *byte = b' ');
        }
        let from =
            header("range:").and_then(|range| range.strip_prefix("bytes=")?.strip_suffix('-')?.parse::<usize>().ok());
        if let Some(from) = from.filter(|_| !matches!(fault, Some(Fault::NoRange))) {
            let body_len = response.body.len();
            response.headers.push(format!("content-range: bytes {from}-{}/{body_len}", body_len - 1));
            (response.status, response.body) = (206, response.body.split_off(from));
        }
        FakeResponse { fault, ..response }
    }

    /// Returns a 401 response unless the request is authorized. The token service requires basic authentication; the
    /// registry requires the token, or basic authentication if there is no token service.
    fn check_authorization(&self, path: &str, presented: Option<&str>) -> Option<FakeResponse> {
        let authentication = self.authentication.as_ref()?;
        let (expected, challenge) = match &authentication.realm {
            Some(_) if path.starts_with("/token") && authentication.secret.is_empty() => return None,
            Some(_) if path.starts_with("/token") => (format!("Basic {}", authentication.secret), None),
            Some(realm) => (
                "Bearer t0ken".to_owned(),
                Some(format!("www-authenticate: Bearer realm=\"{realm}\",service=\"double\"")),
            ),
            None => (
                format!("Basic {}", authentication.secret),
                Some("www-authenticate: Basic realm=\"double\"".to_owned()),
            ),
        };
        let unauthorized =
            FakeResponse { status: 401, headers: challenge.into_iter().collect(), body: Vec::new(), fault: None };
        (presented != Some(expected.as_str())).then_some(unauthorized)
    }

    fn content(&self, path: &str) -> FakeResponse {
        if path.starts_with("/token") {
            return FakeResponse {
                status: 200,
                headers: Vec::new(),
                body: b"{\"token\": \"t0ken\"}".to_vec(),
                fault: None,
            };
        }
        let name = path.split('?').next().unwrap().rsplit('/').next().unwrap();
        let digest = self.tags.get(name).map_or(name, String::as_str);
        match self.content.get(digest) {
            Some(bytes) => {
                let headers = vec![format!("docker-content-digest: {digest}")];
                FakeResponse { status: 200, headers, body: bytes.clone(), fault: None }
            }
            None => FakeResponse { status: 404, headers: Vec::new(), body: Vec::new(), fault: None },
        }
    }
}

fn summarize_request(method: &str, path: &str) -> String {
    let path = path.split('?').next().unwrap();
    let path = path.rsplitn(3, '/').collect::<Vec<_>>();
    let [name, kind, ..] = path[..] else { return format!("{method} {path:?}") };
    match name.strip_prefix("sha256:") {
        Some(digits) => format!("{method} {kind}/{}", &digits[..6]),
        None if kind.is_empty() => format!("{method} {name}"),
        None => format!("{method} {kind}/{name}"),
    }
}
