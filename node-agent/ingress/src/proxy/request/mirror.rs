//! Request mirroring: sends copies of requests to other Services and discards the responses.

use std::sync::Arc;
use std::time::Duration;

use http_body_util::BodyExt;
use tokio::time::timeout;

use super::forward::{Forwarder, Outgoing};
use crate::proxy::Shared;
use crate::table::{Backend, Route};

/// Maximum number of mirrored requests in flight. Each namespace is limited to its share.
pub(in crate::proxy) const MAX_IN_FLIGHT: usize = 256;
/// Timeout from sending a mirrored request to the end of its response.
const MIRROR_TIMEOUT: Duration = Duration::from_secs(60);

/// Sends a mirrored request for `route` in the background.
pub(in crate::proxy) fn send(shared: &Arc<Shared>, request: Outgoing, backend: Arc<Backend>, route: Arc<Route>) {
    let Some(permit) = shared.mirrors.take(&route.owner.name.namespace) else {
        tracing::debug!(owner = %route.owner, "too many mirrored requests in flight; skipping mirror");
        return;
    };
    let shared = shared.clone();
    tokio::spawn(async move {
        let forwarder = Forwarder {
            peers: &shared.peers,
            connector: &shared.connector,
            backend: &backend,
            route: &route,
            preferred: None,
        };
        let sent = timeout(MIRROR_TIMEOUT, deliver(&forwarder, request)).await;
        if let Err(error) = sent.unwrap_or_else(|_| Err("timed out".to_owned())) {
            tracing::debug!(owner = %route.owner, why = error, "mirrored request failed");
        }
        drop(permit);
    });
}

/// Sends the request and drains the response, so that the connection can be reused.
async fn deliver(forwarder: &Forwarder<'_>, request: Outgoing) -> Result<(), String> {
    let (response, _in_flight) = forwarder.send(request).await.map_err(|rejection| rejection.to_string())?;
    let mut body = response.into_body();
    while let Some(frame) = body.frame().await {
        frame.map_err(|error| error.to_string())?;
    }
    Ok(())
}
