//! Connects to the master of this same machine. Right after its start on a slow machine, even a handshake may time out.

use anyhow::Result;
use tokio::time::Instant;
use xebec_proto::dial::DialError;

use crate::args::Connection;
use crate::client::Session;

/// Opens a session, and repeats a handshake that times out for as long as a request may take.
pub(crate) async fn open(connection: &Connection) -> Result<Session> {
    let is_timeout = |error: &anyhow::Error| {
        error.chain().any(|cause| matches!(cause.downcast_ref::<DialError>(), Some(DialError::Timeout { .. })))
    };
    let begun = Instant::now();
    loop {
        match Session::open(connection).await {
            Err(error) if is_timeout(&error) && begun.elapsed() < connection.request_timeout.0 => {}
            opened => return opened,
        }
    }
}
