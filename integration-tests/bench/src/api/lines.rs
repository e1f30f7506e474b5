//! Reads a watch line by line; each line is one event.

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use bytes::{Bytes, BytesMut};
use http::Method;
use tokio::time::{Instant, sleep};

use super::client::{Connection, StreamingResponse};

/// Delay before retrying after a 429, which a server may return when many watches start at once.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// How long to keep retrying.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);

/// An established watch.
pub(crate) struct WatchLines {
    stream: StreamingResponse,
    received: BytesMut,
}

impl WatchLines {
    /// Watches a collection, starting at revision `from`.
    pub(crate) async fn watch(connection: &Connection, collection: &str, from: u64) -> Result<WatchLines> {
        let path = format!("{collection}?watch=true&timeoutSeconds=600&resourceVersion={from}");
        let deadline = Instant::now() + RETRY_TIMEOUT;
        loop {
            let stream = connection.send(Method::GET, &path, Bytes::new()).await?;
            match stream.code {
                200 => return Ok(WatchLines { stream, received: BytesMut::new() }),
                429 if Instant::now() < deadline => sleep(RETRY_DELAY).await,
                other => bail!("watch request failed with status {other}"),
            }
        }
    }

    /// Returns the next line, or `None` when the server has ended the watch.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>> {
        let mut scanned = 0;
        loop {
            if let Some(end) = self.received[scanned..].iter().position(|byte| *byte == b'\n') {
                return Ok(Some(self.received.split_to(scanned + end + 1).freeze()));
            }
            scanned = self.received.len();
            let Some(chunk) = self.stream.next().await? else {
                ensure!(self.received.is_empty(), "the watch ended in the middle of an event");
                return Ok(None);
            };
            self.received.extend_from_slice(&chunk);
        }
    }
}
