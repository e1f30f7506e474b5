//! Calls one webhook server, with limited concurrency, a deadline per call and pooled connections.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http::{Method, Request, Response, Uri, header};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::Incoming;
use hyper_util::client::legacy::{self, connect};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use serde_json::Value;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tower::Service;
use xebec_model::encoding::decode;

use super::{CallError, Endpoint, ServerLocation};
use crate::outbound::{AllowedBackends, Connection, DialError, Dialer, tls};

/// The limit on concurrent calls to one server. Further calls wait, within their own deadline.
const MAX_CONCURRENT_CALLS: usize = 64;
/// How many idle connections are pooled.
const MAX_IDLE_CONNECTIONS: usize = 8;
/// How long an idle connection stays in the pool.
const IDLE_TIMEOUT: Duration = Duration::from_secs(90);
/// The timeout for dialling and the TLS handshake, unless the caller's deadline is earlier.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The client for one webhook server. Clones share its connections.
#[derive(Clone)]
pub struct Client {
    uri: Uri,
    http: legacy::Client<Connector, Full<Bytes>>,
    permits: Arc<Semaphore>,
}

impl Client {
    /// Creates a client for `endpoint` that connects through `dialler`.
    pub fn new(endpoint: Endpoint, dialler: Dialer) -> Client {
        let uri = endpoint.uri.clone();
        let mut builder = legacy::Client::builder(TokioExecutor::new());
        builder
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(IDLE_TIMEOUT)
            .pool_max_idle_per_host(MAX_IDLE_CONNECTIONS);
        let http = builder.build(Connector { endpoint: Arc::new(endpoint), dialler });
        Client { uri, http, permits: Arc::new(Semaphore::new(MAX_CONCURRENT_CALLS)) }
    }

    /// Adds the `timeout` query parameter, which is the server's time limit.
    pub fn with_timeout_param(mut self, timeout: Duration) -> Client {
        // Validation rejects a webhook URL that already has a query.
        if let Ok(uri) = format!("{}?timeout={}s", self.uri, timeout.as_secs()).parse() {
            self.uri = uri;
        }
        self
    }

    /// Formats an error as Go's HTTP client does, including the URL.
    pub fn describe_error(&self, error: &CallError) -> String {
        format!("Post \"{}\": {error}", self.uri)
    }

    /// Sends a request and reads a response of at most `max_bytes` bytes.
    pub async fn post(&self, body: &Value, max_bytes: usize, deadline: Instant) -> Result<Value, CallError> {
        let call = async {
            let _permit = self.permits.acquire().await.map_err(|error| CallError::Http(error.into()))?;
            read(self.send(body).await?, max_bytes).await
        };
        tokio::time::timeout_at(deadline, call).await.unwrap_or(Err(CallError::TimedOut))
    }

    /// Sends the request, and retries once if the connection breaks before a response: a server may close an idle
    /// connection just as a request is sent on it.
    async fn send(&self, body: &Value) -> Result<Response<Incoming>, CallError> {
        let response = match self.http.request(self.request(body)?).await {
            Err(error) if !error.is_connect() => self.http.request(self.request(body)?).await,
            response => response,
        };
        response.map_err(|error| CallError::Http(error.into()))
    }

    fn request(&self, body: &Value) -> Result<Request<Full<Bytes>>, CallError> {
        let request = Request::builder()
            .method(Method::POST)
            .uri(self.uri.clone())
            .header(header::CONTENT_TYPE, "application/json")
            .header(header::ACCEPT, "application/json")
            .header(header::USER_AGENT, "xebec");
        request.body(Full::from(body.to_string())).map_err(|error| CallError::Http(error.into()))
    }
}

async fn read(response: Response<Incoming>, max_bytes: usize) -> Result<Value, CallError> {
    let code = response.status();
    if code.is_redirection() {
        return Err(CallError::Redirect(code.as_u16()));
    }
    if !code.is_success() {
        return Err(CallError::Code(code.as_u16()));
    }
    let bytes = match Limited::new(response.into_body(), max_bytes).collect().await {
        Ok(body) => body.to_bytes(),
        Err(error) if error.is::<LengthLimitError>() => return Err(CallError::TooLarge(max_bytes)),
        Err(error) => return Err(CallError::Http(error)),
    };
    decode::json(&bytes).map_err(|status| CallError::Malformed(status.message))
}

/// Connects to one endpoint, ignoring the request URL.
#[derive(Clone)]
struct Connector {
    endpoint: Arc<Endpoint>,
    dialler: Dialer,
}

type Connecting = Pin<Box<dyn Future<Output = Result<TokioIo<Connection>, DialError>> + Send>>;

impl Service<Uri> for Connector {
    type Response = TokioIo<Connection>;
    type Error = DialError;
    type Future = Connecting;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), DialError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Connecting {
        let Connector { endpoint, dialler } = self.clone();
        Box::pin(async move {
            let deadline = Instant::now() + CONNECT_TIMEOUT;
            let connection = match &endpoint.location {
                ServerLocation::Host(host, port) => dialler.host(host, *port, deadline).await?,
                ServerLocation::Service(service) => {
                    dialler.service(service, AllowedBackends::Anywhere, deadline).await?
                }
            };
            Ok(TokioIo::new(tls::secure(connection, &endpoint.name, endpoint.tls.clone(), deadline).await?))
        })
    }
}

impl connect::Connection for Connection {
    fn connected(&self) -> connect::Connected {
        connect::Connected::new()
    }
}
