//! Asking another master's API, as a master.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use rustls::ClientConfig;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};
use xebec_proto::dial::{Endpoint, dial};
use xebec_proto::v1::cluster_client::ClusterClient;
use xebec_proto::v1::{ClusterStatusRequest, ClusterStatusResponse};

/// Says that a master has forwarded this request.
const FORWARDED: &str = "xebec-forwarded";
/// Who is there answers sooner.
pub(super) const ASKING: Duration = Duration::from_secs(1);

/// Dials other masters with this master's client certificate.
#[derive(Clone)]
pub struct MasterClient {
    tls: Arc<ClientConfig>,
}

impl MasterClient {
    /// With this master's TLS.
    pub fn new(tls: Arc<ClientConfig>) -> Self {
        Self { tls }
    }

    /// The Cluster service of the master whose API is at `host:port`.
    pub async fn cluster(&self, address: &str, timeout: Duration) -> Result<ClusterClient<Channel>, Status> {
        self.channel(address, timeout).await.map(ClusterClient::new)
    }

    /// A connection to the master whose API is at `host:port`.
    pub(crate) async fn channel(&self, address: &str, timeout: Duration) -> Result<Channel, Status> {
        let endpoint: Endpoint =
            address.parse().map_err(|_| Status::internal("a member's API address cannot be read"))?;
        let unreachable = |error| Status::unavailable(format!("the master at {address} cannot be reached: {error}"));
        dial(&endpoint, self.tls.clone(), timeout).await.map_err(unreachable)
    }

    /// What the masters at these addresses say of their cluster, as far as they answer within a second.
    pub async fn ask_all(&self, addresses: &[String]) -> Vec<ClusterStatusResponse> {
        let status = |mut cluster: ClusterClient<Channel>| async move {
            cluster.status(forwarded(ClusterStatusRequest {}, ASKING)).await
        };
        let answers = addresses.iter().map(|address| self.ask(address, status));
        join_all(answers).await.into_iter().flatten().collect()
    }

    /// What one master answers to `call`, if it does so within a second.
    pub(super) async fn ask<A, F>(&self, address: &str, call: impl FnOnce(ClusterClient<Channel>) -> F) -> Option<A>
    where
        F: Future<Output = Result<Response<A>, Status>>,
    {
        let answer = self.ask_within(address, ASKING, call).await;
        answer.inspect_err(|error| tracing::debug!(address, %error, "another master does not answer")).ok()
    }

    /// What one master answers to `call`, or why it does not.
    pub(super) async fn ask_within<A, F>(
        &self,
        address: &str,
        patience: Duration,
        call: impl FnOnce(ClusterClient<Channel>) -> F,
    ) -> Result<A, Status>
    where
        F: Future<Output = Result<Response<A>, Status>>,
    {
        let asking = async { call(self.cluster(address, patience).await?).await };
        let late = |_| Status::deadline_exceeded("it does not answer in time");
        Ok(tokio::time::timeout(patience, asking).await.map_err(late)??.into_inner())
    }
}

/// A request that the next master will not forward again, with a deadline.
pub fn forwarded<T>(message: T, timeout: Duration) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(timeout);
    request.metadata_mut().insert(FORWARDED, tonic::metadata::MetadataValue::from_static("1"));
    request
}

/// Whether another master has forwarded it.
pub fn is_forwarded<T>(request: &Request<T>) -> bool {
    request.metadata().contains_key(FORWARDED)
}
