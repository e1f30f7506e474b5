//! Implements `xebec ingress`: starts the proxy for Ingresses and Gateways, and its watch loop. It runs as one pod per
//! node, with a service account that can read only what it needs.

use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use async_trait::async_trait;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use serde_json::Value;
use tokio::net::TcpListener;
use tonic::{Status, Streaming};
use xebec_ingress::proxy::{Config, Listeners, Proxy};
use xebec_ingress::watch::{self, ApiError, ApiSession, Connector};
use xebec_model::networking::ingress_class::PROXY_STATUS_PORT;
use xebec_proto::task;
use xebec_proto::v1::{Target, WatchEvent, WatchRequest};

use super::log;
use super::signals::Signals;
use crate::args::Connection;
use crate::client::Session;

/// Unprivileged ports; the pod maps them to host ports 80 and 443.
const HTTP_PORT: u16 = 8080;
const HTTPS_PORT: u16 = 8443;
/// Limit on client connections, if the open file limit allows as many.
const MAX_CONNECTIONS: usize = 16_384;
/// Time at shutdown for the proxy's not-ready status to propagate.
const SHUTDOWN_DELAY: Duration = Duration::from_secs(5);
/// Time to drain connections. Together with `SHUTDOWN_DELAY`, it is below the pod's 30-second termination grace period.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(20);

/// Runs until a termination signal arrives.
pub(crate) async fn run(connection: Connection) -> Result<()> {
    log::start()?;
    let signals = Signals::catch()?;
    let listeners = Listeners {
        http: listen(HTTP_PORT).await?,
        https: listen(HTTPS_PORT).await?,
        status: listen(PROXY_STATUS_PORT).await?,
    };
    let config = Config { connections: connections()?, notice: SHUTDOWN_DELAY, drain: DRAIN_TIMEOUT };
    let proxy = Arc::new(Proxy::start(listeners, config).context("start the proxy")?);
    let sync_task = task::spawn(watch::run(Box::new(connection), proxy.clone()));
    signals.wait().await;
    proxy.shutdown().await;
    sync_task.abort();
    Ok(())
}

/// Listens on both IP families, or on IPv4 if the kernel has no IPv6.
async fn listen(port: u16) -> Result<TcpListener> {
    if let Ok(listener) = TcpListener::bind((Ipv6Addr::UNSPECIFIED, port)).await {
        return Ok(listener);
    }
    TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await.with_context(|| format!("listen on port {port}"))
}

/// Raises the open file limit and derives the connection limit from it. Each connection needs one descriptor for the
/// client and one for the pod, and so does each of as many UDP clients.
fn connections() -> Result<usize> {
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE).context("read the open file limit")?;
    setrlimit(Resource::RLIMIT_NOFILE, hard, hard).context("raise the open file limit")?;
    Ok(usize::try_from(hard / 4).unwrap_or(MAX_CONNECTIONS).clamp(1, MAX_CONNECTIONS))
}

#[async_trait]
impl Connector for Connection {
    async fn connect(&self) -> Result<Arc<dyn ApiSession>, ApiError> {
        Ok(Arc::new(Session::open(self).await.map_err(api_error)?))
    }
}

#[async_trait]
impl ApiSession for Session {
    async fn watch(&self, request: WatchRequest) -> Result<Streaming<WatchEvent>, Status> {
        self.objects().watch(request).await.map(tonic::Response::into_inner)
    }

    async fn create(&self, target: Target, object: &Value) -> Result<(), ApiError> {
        Session::create(self, target, object, false).await.map(drop).map_err(api_error)
    }

    async fn merge(&self, target: Target, patch: &Value) -> Result<(), ApiError> {
        Session::merge(self, target, patch, false).await.map(drop).map_err(api_error)
    }
}

fn api_error(error: anyhow::Error) -> ApiError {
    ApiError { code: error.downcast_ref::<Status>().map(Status::code), message: format!("{error:#}") }
}
