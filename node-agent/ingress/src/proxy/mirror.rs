//! Copies of requests, for Services that are to see them. Nobody waits for what they answer.

use std::sync::Arc;
use std::time::Duration;

use http_body_util::BodyExt;
use tokio::time::timeout;

use super::Shared;
use super::forward::{Forwarder, Outgoing};
use crate::table::{Backend, Route};

/// Copies on their way. A namespace that has its share of them gets no more.
pub(super) const MOST: usize = 256;
/// From the copy's head to the end of its answer.
const PATIENCE: Duration = Duration::from_secs(60);

/// Sends a copy, which the rule of this route asks for.
pub(super) fn send(shared: &Arc<Shared>, request: Outgoing, backend: Arc<Backend>, route: Arc<Route>) {
    let Some(place) = shared.mirrors.take(&route.owner.name.namespace) else {
        tracing::debug!(owner = %route.owner, "too many copies are on their way: none is sent");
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
        let sent = timeout(PATIENCE, deliver(&forwarder, request)).await;
        if let Err(why) = sent.unwrap_or_else(|_| Err("it took too long".to_owned())) {
            tracing::debug!(owner = %route.owner, why, "a copy of a request was not answered");
        }
        drop(place);
    });
}

/// Hears the answer out, so that the connection can be kept.
async fn deliver(forwarder: &Forwarder<'_>, request: Outgoing) -> Result<(), String> {
    let (answer, _work) = forwarder.send(request).await.map_err(|refusal| refusal.to_string())?;
    let mut body = answer.into_body();
    while let Some(frame) = body.frame().await {
        frame.map_err(|error| error.to_string())?;
    }
    Ok(())
}
