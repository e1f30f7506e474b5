//! Calls the API of other masters with this master's identity.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use rustls::ClientConfig;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};
use xebec_proto::dial::{Endpoint, dial};
use xebec_proto::v1::cluster_client::ClusterClient;
use xebec_proto::v1::{ClusterStatusRequest, ClusterStatusResponse, Divergence};

/// The metadata key that marks a request as forwarded by a master.
const FORWARDED: &str = "xebec-forwarded";
/// The timeout of a query to another master. A healthy master responds sooner.
pub(super) const QUERY_TIMEOUT: Duration = Duration::from_secs(1);

/// Dials other masters with this master's client certificate.
#[derive(Clone)]
pub struct MasterClient {
    tls: Arc<ClientConfig>,
}

impl MasterClient {
    pub fn new(tls: Arc<ClientConfig>) -> Self {
        Self { tls }
    }

    /// Connects to the Cluster service of the master at `host:port`.
    pub async fn cluster(&self, address: &str, timeout: Duration) -> Result<ClusterClient<Channel>, Status> {
        self.channel(address, timeout).await.map(ClusterClient::new)
    }

    /// Connects to the API of the master at `host:port`.
    pub(crate) async fn channel(&self, address: &str, timeout: Duration) -> Result<Channel, Status> {
        let endpoint: Endpoint = address.parse().map_err(|_| Status::internal("invalid API address of a member"))?;
        let unreachable = |error| Status::unavailable(format!("the master at {address} cannot be reached: {error}"));
        dial(&endpoint, self.tls.clone(), timeout).await.map_err(unreachable)
    }

    /// Queries the cluster status from the masters at these addresses. Omits those that do not respond within a second,
    /// and those that have diverged, which count towards no quorum.
    pub async fn query_statuses(&self, addresses: &[String]) -> Vec<ClusterStatusResponse> {
        let status = |mut cluster: ClusterClient<Channel>| async move {
            let response = cluster.status(forwarded(ClusterStatusRequest {}, QUERY_TIMEOUT)).await?;
            match Divergence::read_from(response.metadata()) {
                Some(found) if found.masters.contains(&response.get_ref().answered_by) => {
                    Err(Status::unavailable(found.message))
                }
                _ => Ok(response),
            }
        };
        let queries = addresses.iter().map(|address| self.query(address, status));
        join_all(queries).await.into_iter().flatten().collect()
    }

    /// Runs `call` against one master. Returns `None` if it fails or takes more than a second.
    pub(super) async fn query<A, F>(&self, address: &str, call: impl FnOnce(ClusterClient<Channel>) -> F) -> Option<A>
    where
        F: Future<Output = Result<Response<A>, Status>>,
    {
        let result = self.query_with_timeout(address, QUERY_TIMEOUT, call).await;
        result.inspect_err(|error| tracing::debug!(address, %error, "query to another master failed")).ok()
    }

    /// Runs `call` against one master with the given timeout.
    pub(super) async fn query_with_timeout<A, F>(
        &self,
        address: &str,
        timeout: Duration,
        call: impl FnOnce(ClusterClient<Channel>) -> F,
    ) -> Result<A, Status>
    where
        F: Future<Output = Result<Response<A>, Status>>,
    {
        let pending = async { call(self.cluster(address, timeout).await?).await };
        let timed_out = |_| Status::deadline_exceeded("the request timed out");
        Ok(tokio::time::timeout(timeout, pending).await.map_err(timed_out)??.into_inner())
    }
}

/// Builds a request with a timeout, marked so that the receiving master does not forward it again.
pub fn forwarded<T>(message: T, timeout: Duration) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(timeout);
    request.metadata_mut().insert(FORWARDED, tonic::metadata::MetadataValue::from_static("1"));
    request
}

/// Whether the request was forwarded by another master.
pub fn is_forwarded<T>(request: &Request<T>) -> bool {
    request.metadata().contains_key(FORWARDED)
}
