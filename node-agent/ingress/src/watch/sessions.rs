//! A pool of connections to the masters, replaced periodically.
//!
//! A connection sends the pod's token as it was when the connection was opened, and tokens are rotated. A new
//! connection may also reach another master, which helps if the old one is partitioned from the others without
//! noticing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::Instant;

use super::client::{ApiError, ApiSession, Connector};

/// Requests do not reuse a connection older than this. Tokens are rotated many minutes before they expire.
const MAX_CONNECTION_AGE: Duration = Duration::from_secs(120);
/// Watches per connection. A master allows 1000.
const WATCHES_PER_CONNECTION: usize = 500;

/// A connection and the time when it was opened.
type OpenSession = (Instant, Arc<dyn ApiSession>);

/// The current connection of each group of watchers.
pub(super) struct SessionPool {
    connector: Box<dyn Connector>,
    open: Mutex<BTreeMap<usize, OpenSession>>,
}

impl SessionPool {
    pub(super) fn new(connector: Box<dyn Connector>) -> SessionPool {
        SessionPool { connector, open: Mutex::default() }
    }

    /// Returns the connection for the watcher with this index. Concurrent callers wait while it is being opened.
    pub(super) async fn get(&self, number: usize) -> Result<Arc<dyn ApiSession>, ApiError> {
        let mut open = self.open.lock().await;
        let group = number / WATCHES_PER_CONNECTION;
        if let Some((since, session)) = open.get(&group)
            && since.elapsed() < MAX_CONNECTION_AGE
        {
            return Ok(session.clone());
        }
        let session = self.connector.connect().await?;
        open.insert(group, (Instant::now(), session.clone()));
        Ok(session)
    }

    /// Discards a broken connection.
    pub(super) async fn discard(&self, number: usize) {
        self.open.lock().await.remove(&(number / WATCHES_PER_CONNECTION));
    }
}
