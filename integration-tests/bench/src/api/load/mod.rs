//! The workloads of the API benchmark and their results.
//!
//! Clients run in a closed loop, each with one request in flight, and are spread evenly over the servers. Every
//! response is verified; a wrong or missing object aborts the run.

mod creates;
mod gets;
mod lists;
mod pods;
mod watchers;

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use bytes::Bytes;
pub use creates::creates;
use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream};
pub use gets::gets;
use http::Method;
pub use lists::{ListResult, list};
pub use pods::Pods;
use tokio::time::Instant;
pub use watchers::{WatchLoad, WatchResult, watchers};

use super::client::Connection;
use super::rig::Cluster;
pub use crate::compat::deprecated_api_load_aliases::*;

/// Clients share a connection as the concurrent requests of one process would.
const CLIENTS_PER_CONNECTION: usize = 10;

/// A pool of clients connected to a cluster.
pub struct ClientPool {
    connections: Vec<Connection>,
    clients: usize,
}

impl ClientPool {
    /// Spreads the clients evenly over all servers.
    pub async fn connect(cluster: &Cluster, clients: usize) -> Result<ClientPool> {
        ClientPool::connect_shared(cluster, clients, CLIENTS_PER_CONNECTION).await
    }

    /// Like `connect`, with the given number of clients per connection.
    pub(super) async fn connect_shared(cluster: &Cluster, clients: usize, per_connection: usize) -> Result<ClientPool> {
        let connection_count = clients.div_ceil(per_connection).max(cluster.addresses().len().min(clients));
        let connections = try_join_all((0..connection_count).map(|server| cluster.connect(server))).await;
        Ok(ClientPool { connections: connections.context("connect the clients")?, clients })
    }

    pub fn clients(&self) -> usize {
        self.clients
    }

    /// Creates the objects in a collection, with one request in flight per client. Returns the time at which each was
    /// sent.
    pub(crate) async fn create_all(
        &self,
        collection: &str,
        bodies: impl IntoIterator<Item = impl Into<Bytes>>,
    ) -> Result<Vec<Instant>> {
        let creates = stream::iter(bodies.into_iter().enumerate()).map(|(number, body)| async move {
            let sent = Instant::now();
            self.connection(number).request(Method::POST, collection, body.into()).await?.expect(201)?;
            anyhow::Ok((number, sent))
        });
        let sent: BTreeMap<usize, Instant> = creates.buffer_unordered(self.clients.max(1)).try_collect().await?;
        Ok(sent.into_values().collect())
    }

    pub fn connection(&self, client: usize) -> &Connection {
        &self.connections[client % self.connections.len()]
    }
}
