//! A channel on which every request carries the newest credential.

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
use xebec_proto::dial::{DialError, dial_by};

use super::Link;
use super::traced::Traced;

/// Clones share one connection.
#[derive(Clone)]
pub(crate) struct CredentialedChannel(Arc<Shared>);

struct Shared {
    link: Link,
    connect_timeout: Duration,
    /// With the TLS settings that it was dialled with.
    connection: Mutex<(Arc<ClientConfig>, Traced)>,
}

impl CredentialedChannel {
    /// Connects now.
    pub(super) async fn open(link: Link, connect_timeout: Duration) -> Result<Self, DialError> {
        let tls = link.identity.current().await.tls.clone();
        let channel = dial(&link, &tls, connect_timeout).await?;
        Ok(Self(Arc::new(Shared { link, connect_timeout, connection: Mutex::new((tls, channel)) })))
    }
}

impl Shared {
    /// A new client certificate needs a new connection. Streams go on over the old one.
    async fn channel(&self, tls: &Arc<ClientConfig>) -> Traced {
        let mut connection = self.connection.lock().await;
        if !Arc::ptr_eq(&connection.0, tls)
            && let Ok(channel) = dial(&self.link, tls, self.connect_timeout).await
        {
            *connection = (tls.clone(), channel);
        }
        connection.1.clone()
    }

    async fn send(self: Arc<Self>, mut request: Request<Body>) -> Result<Response<Body>, Error> {
        let presented = self.link.identity.current().await;
        presented.headers.add_to(request.headers_mut());
        let answer = self.channel(&presented.tls).await.oneshot(request).await?;
        let code = Status::from_header_map(answer.headers()).map(|status| status.code());
        if answer.status() == StatusCode::UNAUTHORIZED || code == Some(Code::Unauthenticated) {
            presented.refused();
        }
        Ok(answer)
    }
}

async fn dial(link: &Link, tls: &Arc<ClientConfig>, timeout: Duration) -> Result<Traced, DialError> {
    Ok(Traced::new(dial_by(&link.route, &link.endpoint, tls.clone(), timeout).await?, link.verbosity))
}

impl Service<Request<Body>> for CredentialedChannel {
    type Response = Response<Body>;
    type Error = Error;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, Error>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        Box::pin(self.0.clone().send(request))
    }
}
