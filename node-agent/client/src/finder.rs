//! Queries a master, over the session's connection, for the nodes from which an image can be downloaded.
//!
//! All nodes query the first master with which they have a session, so that it can limit how many of them pull an image
//! from its registry.

use std::time::Duration;

use async_trait::async_trait;
use tokio::sync::watch;
use tonic::transport::Channel;
use tonic::{Code, Status};
use xebec_proto::causes::chain;
use xebec_proto::dial::DialError;
use xebec_proto::v1::nodes_client::NodesClient;
use xebec_proto::v1::{FindImageRequest, FindImageResponse};

use super::dialer::ConnectedMasters;

/// Covers both waiting for a session and the query. A pull waits for the result, but can proceed without it.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// Finds the nodes from which an image can be downloaded.
#[async_trait]
pub trait ImageFinder: Send + Sync {
    /// `image` is a reference by digest. If the lookup fails, the response lists no nodes.
    async fn find(&self, image: &str) -> FindImageResponse;
}

/// An error looking up an image.
#[derive(Debug, thiserror::Error)]
enum FindError {
    #[error(transparent)]
    Dial(#[from] DialError),
    #[error("the agent is shutting down")]
    ShuttingDown,
    #[error("{}", .0.message())]
    Refused(Box<Status>),
    #[error("no master responded in time")]
    Timeout,
}

/// An [`ImageFinder`] that queries a master.
pub(crate) struct MasterFinder {
    masters: watch::Receiver<ConnectedMasters>,
}

impl MasterFinder {
    pub(crate) fn new(masters: watch::Receiver<ConnectedMasters>) -> MasterFinder {
        MasterFinder { masters }
    }

    async fn query(&self, image: &str) -> Result<FindImageResponse, FindError> {
        let master = ConnectedMasters::wait(&self.masters).await.into_iter().next().ok_or(FindError::ShuttingDown)?;
        let response = match find(master.channel.clone(), image).await {
            Err(status) if status.code() == Code::Unauthenticated => find(master.dial().await?, image).await,
            response => response,
        };
        response.map_err(|status| FindError::Refused(Box::new(status)))
    }
}

async fn find(channel: Channel, image: &str) -> Result<FindImageResponse, Status> {
    let response = NodesClient::new(channel).find_image(FindImageRequest { name: image.to_owned() }).await;
    response.map(tonic::Response::into_inner)
}

#[async_trait]
impl ImageFinder for MasterFinder {
    async fn find(&self, image: &str) -> FindImageResponse {
        let response = tokio::time::timeout(LOOKUP_TIMEOUT, self.query(image)).await.unwrap_or(Err(FindError::Timeout));
        response.unwrap_or_else(|error| {
            tracing::debug!(image, error = chain(&error), "failed to look up the nodes that have the image");
            FindImageResponse::default()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::fake::session;
    use super::*;

    #[tokio::test]
    async fn first_master_is_queried_over_its_session() {
        let (connected, masters) = watch::channel(ConnectedMasters::default());
        let finder = MasterFinder::new(masters);
        let found = async || finder.find("web@sha256:00").await.holders[0].node.clone();
        let (first, second) = (session("n1").await, session("n2").await);
        let (node, ()) =
            tokio::join!(found(), async { connected.send_modify(|masters| masters.put("m2:6443", &second)) });
        assert_eq!(node, "n2", "an early lookup waits for a session");
        connected.send_modify(|masters| masters.put("m1:6443", &first));
        assert_eq!(found().await, "n1");
        drop(first);
        assert_eq!(found().await, "n2");
    }

    #[tokio::test]
    async fn lookup_without_a_master_finds_no_nodes() {
        let finder = MasterFinder::new(watch::channel(ConnectedMasters::default()).1);
        assert_eq!(finder.find("web@sha256:00").await, FindImageResponse::default());
    }
}
