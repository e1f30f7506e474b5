//! A gRPC channel that attaches the current credential to every request.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use http::{Request, Response, StatusCode};
use rustls::ClientConfig;
use tokio::sync::Mutex;
use tonic::body::Body;
use tonic::transport::Error;
use tonic::{Code, Status};
use tower::{Service, ServiceExt};
use xebec_control_plane::server::console::ConsoleCaller;
use xebec_proto::dial::{DialError, dial_via};

use super::Link;
use super::traced::TracedChannel;

/// Clones share one connection.
#[derive(Clone)]
pub(crate) struct CredentialedChannel(Transport);

#[derive(Clone)]
enum Transport {
    Network(Arc<Shared>),
    /// To the master in this process, as the user of a console session.
    InProcess(Arc<ConsoleCaller>),
}

struct Shared {
    link: Link,
    connect_timeout: Duration,
    /// The channel and the TLS configuration that it was dialed with.
    connection: Mutex<(Arc<ClientConfig>, TracedChannel)>,
}

impl CredentialedChannel {
    /// Connects immediately.
    pub(super) async fn open(link: Link, connect_timeout: Duration) -> Result<Self, DialError> {
        let tls = link.identity.current().await.tls.clone();
        let channel = dial(&link, &tls, connect_timeout).await?;
        Ok(Self(Transport::Network(Arc::new(Shared { link, connect_timeout, connection: Mutex::new((tls, channel)) }))))
    }

    pub(super) fn in_process(caller: ConsoleCaller) -> Self {
        Self(Transport::InProcess(Arc::new(caller)))
    }

    pub(super) fn link(&self) -> Option<&Link> {
        match &self.0 {
            Transport::Network(shared) => Some(&shared.link),
            Transport::InProcess(_) => None,
        }
    }
}

impl Shared {
    /// Returns the channel, reconnecting if the client certificate has changed. Open streams continue on the old
    /// connection.
    async fn channel(&self, tls: &Arc<ClientConfig>) -> TracedChannel {
        let mut connection = self.connection.lock().await;
        if !Arc::ptr_eq(&connection.0, tls)
            && let Ok(channel) = dial(&self.link, tls, self.connect_timeout).await
        {
            *connection = (tls.clone(), channel);
        }
        connection.1.clone()
    }

    async fn send(self: Arc<Self>, mut request: Request<Body>) -> Result<Response<Body>, Error> {
        let credential = self.link.identity.current().await;
        credential.headers.add_to(request.headers_mut());
        let response = self.channel(&credential.tls).await.oneshot(request).await?;
        let code = Status::from_header_map(response.headers()).map(|status| status.code());
        if response.status() == StatusCode::UNAUTHORIZED || code == Some(Code::Unauthenticated) {
            credential.mark_rejected();
        }
        Ok(response)
    }
}

async fn dial(link: &Link, tls: &Arc<ClientConfig>, timeout: Duration) -> Result<TracedChannel, DialError> {
    Ok(TracedChannel::new(dial_via(&link.route, &link.endpoint, tls.clone(), timeout).await?, link.verbosity))
}

impl Service<Request<Body>> for CredentialedChannel {
    type Response = Response<Body>;
    type Error = Error;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, Error>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        match self.0.clone() {
            Transport::Network(shared) => Box::pin(shared.send(request)),
            Transport::InProcess(caller) => Box::pin(async move { Ok(caller.send(request).await) }),
        }
    }
}
