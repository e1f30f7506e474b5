//! Connects to the master on this machine. Just after it starts on a slow machine, even a handshake may time out.

use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::json;
use tokio::time::Instant;
use xebec_proto::dial::DialError;
use xebec_proto::v1::Target;

use crate::args::Connection;
use crate::client::Session;

/// Time for a started agent to register its node, even on a very slow machine.
const REGISTER_TIMEOUT: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Opens a session, retrying handshake timeouts until the request timeout expires.
pub(crate) async fn open(connection: &Connection) -> Result<Session> {
    let is_timeout = |error: &anyhow::Error| {
        error.chain().any(|cause| matches!(cause.downcast_ref::<DialError>(), Some(DialError::Timeout { .. })))
    };
    let started = Instant::now();
    loop {
        match Session::open(connection).await {
            Err(error) if is_timeout(&error) && started.elapsed() < connection.request_timeout.0 => {}
            opened => return opened,
        }
    }
}

/// Waits for the node to register and sets its label `key` to `true`. An existing value is kept unless it equals
/// `replaceable`.
pub(crate) async fn label_node(
    connection: &Connection,
    node: &str,
    key: &str,
    replaceable: Option<&str>,
) -> Result<()> {
    let session = open(connection).await?;
    let target = Target { version: "v1".into(), resource: "nodes".into(), name: node.into(), ..Target::default() };
    let registered = async {
        loop {
            if let Some(object) = session.find(target.clone()).await? {
                return anyhow::Ok(object);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let object = tokio::time::timeout(REGISTER_TIMEOUT, registered)
        .await
        .context("timed out waiting for the node to register")??;
    let present = object["metadata"]["labels"][key].as_str();
    if present.is_none() || present == replaceable {
        session.merge(target, &json!({"metadata": {"labels": {key: "true"}}}), false).await?;
    }
    Ok(())
}
