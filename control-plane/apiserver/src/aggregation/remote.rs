//! A client for an extension API server that serves one group version.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use http::header::{ACCEPT, HOST};
use http::{HeaderMap, HeaderValue, Request};
use http_body_util::{BodyExt, Empty, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use k8s_openapi::kube_aggregator::pkg::apis::apiregistration::v1::APIServiceSpec;
use rustls::ClientConfig;
use rustls::client::ResolvesClientCert;
use serde_json::Value;
use tokio::time::Instant;

use super::availability::RemoteError;
use super::{identity, resources};
use crate::authn::User;
use crate::outbound::tls::{self, Trust};
use crate::outbound::{AllowedBackends, Connection, DialError, Dialer, PortRef, ServiceRef};

/// The timeout of each request, including the connection.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum size of a discovery response in bytes.
const MAX_RESPONSE_BYTES: usize = 4 << 20;

/// The last known discovery information of a server.
#[derive(Clone, Debug, Default)]
pub struct ServedResources {
    /// The resources, in aggregated discovery format.
    pub resources: Vec<Value>,
    /// Whether the latest poll succeeded. If not, the information is from an earlier poll.
    pub is_fresh: bool,
    /// The path and query of the server's OpenAPI v3 document, if it has one.
    pub open_api: Option<String>,
}

/// An extension API server.
pub struct Remote {
    pub group: String,
    pub version: String,
    service: ServiceRef,
    tls: Result<Arc<ClientConfig>, String>,
    dialler: Dialer,
    served: ArcSwap<ServedResources>,
}

impl fmt::Display for Remote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "https://{}{}", self.authority(), self.path())
    }
}

impl Remote {
    /// Creates a client for the Service that an APIService names, or returns `None` if it names none. `proxy` provides
    /// the client certificate.
    pub(super) fn new(spec: &APIServiceSpec, dialler: Dialer, proxy: Arc<dyn ResolvesClientCert>) -> Option<Remote> {
        let service = spec.service.as_ref()?;
        let port = service.port.and_then(|port| u16::try_from(port).ok()).unwrap_or(443);
        Some(Remote {
            group: spec.group.clone().unwrap_or_default(),
            version: spec.version.clone().unwrap_or_default(),
            service: ServiceRef {
                namespace: service.namespace.clone().unwrap_or_default(),
                name: service.name.clone().unwrap_or_default(),
                port: PortRef::Number(port),
            },
            tls: trust(spec).and_then(|trust| {
                let config = tls::config(&trust, Some(proxy));
                config.map_err(|error| format!("invalid spec.caBundle: {error}"))
            }),
            dialler,
            served: ArcSwap::default(),
        })
    }

    /// The Service in front of the server.
    pub(super) fn service(&self) -> &ServiceRef {
        &self.service
    }

    /// The last known discovery information.
    pub fn served(&self) -> Arc<ServedResources> {
        self.served.load_full()
    }

    /// The server's `host:port`.
    pub fn authority(&self) -> String {
        format!("{}:{}", self.host(), self.service.port)
    }

    fn host(&self) -> String {
        format!("{}.{}.svc", self.service.name, self.service.namespace)
    }

    fn path(&self) -> String {
        format!("/apis/{}/{}", self.group, self.version)
    }

    /// Opens a TLS connection to the server.
    pub async fn connect(&self, deadline: Instant) -> Result<Connection, RemoteError> {
        let config = self.tls.clone().map_err(RemoteError::Trust)?;
        let connection = self.dialler.service(&self.service, AllowedBackends::Anywhere, deadline).await?;
        Ok(tls::secure(connection, &self.host(), config, deadline).await?)
    }

    /// GETs the JSON at `path` as `user`.
    pub async fn read(&self, path: &str, user: &User) -> Result<Value, RemoteError> {
        tokio::time::timeout(REQUEST_TIMEOUT, self.get(path, user)).await.unwrap_or(Err(RemoteError::TimedOut))
    }

    /// Polls the server's discovery endpoint and caches the result.
    pub(super) async fn refresh(&self) -> Result<(), RemoteError> {
        let result = tokio::time::timeout(REQUEST_TIMEOUT, self.discover()).await.unwrap_or(Err(RemoteError::TimedOut));
        let served = match &result {
            Ok(served) => served.clone(),
            Err(_) => ServedResources { is_fresh: false, ..(*self.served()).clone() },
        };
        self.served.store(Arc::new(served));
        result.map(drop)
    }

    async fn discover(&self) -> Result<ServedResources, RemoteError> {
        self.check()?;
        let user = User::aggregator();
        let list = self.get(&self.path(), &user).await?;
        let resources = resources::from_resource_list(&list, &self.group, &self.version);
        let resources = resources.ok_or_else(|| RemoteError::InvalidResponse(self.path()))?;
        // OpenAPI is optional and does not affect availability.
        let open_api = self.get("/openapi/v3", &user).await.ok().and_then(|index| self.open_api_url(&index));
        Ok(ServedResources { resources, is_fresh: true, open_api })
    }

    /// Runs the checks that need no connection.
    fn check(&self) -> Result<(), DialError> {
        self.dialler.check(&self.service)
    }

    fn open_api_url(&self, index: &Value) -> Option<String> {
        let entry = index.get("paths")?.get(self.path().trim_start_matches('/'))?;
        Some(entry.get("serverRelativeURL")?.as_str()?.to_owned())
    }

    async fn get(&self, path: &str, user: &User) -> Result<Value, RemoteError> {
        let connection = self.connect(Instant::now() + REQUEST_TIMEOUT).await?;
        let (mut sender, connection) = http1::handshake(TokioIo::new(connection)).await?;
        let connection_task = tokio::spawn(connection);
        let response = sender.send_request(self.request(path, user)).await;
        let read = async {
            let response = response?;
            let code = response.status();
            if !code.is_success() {
                return Err(RemoteError::BadStatus { path: path.to_owned(), code: code.as_u16() });
            }
            let body = Limited::new(response.into_body(), MAX_RESPONSE_BYTES).collect().await;
            let bytes = body.map_err(|_| RemoteError::InvalidResponse(path.to_owned()))?.to_bytes();
            serde_json::from_slice(&bytes).map_err(|_| RemoteError::InvalidResponse(path.to_owned()))
        };
        let read = read.await;
        connection_task.abort();
        read
    }

    fn request(&self, path: &str, user: &User) -> Request<Empty<Bytes>> {
        let mut request = Request::new(Empty::new());
        *request.uri_mut() = path.parse().unwrap_or_default();
        let headers = request.headers_mut();
        *headers = identity::headers(user);
        headers.insert(ACCEPT, HeaderValue::from_static("application/json"));
        add_host(headers, &self.authority());
        request
    }
}

fn add_host(headers: &mut HeaderMap, authority: &str) {
    if let Ok(host) = HeaderValue::from_str(authority) {
        headers.insert(HOST, host);
    }
}

fn trust(spec: &APIServiceSpec) -> Result<Trust, String> {
    if spec.insecure_skip_tls_verify == Some(true) {
        return Ok(Trust::Anybody);
    }
    let bundle = spec.ca_bundle.as_ref().map(|bundle| bundle.0.clone()).filter(|bundle| !bundle.is_empty());
    let message = "cannot verify the server: spec.caBundle is empty and spec.insecureSkipTLSVerify is not set";
    bundle.map(Trust::Bundle).ok_or_else(|| message.to_owned())
}
