//! Peer-to-peer image distribution: nodes that already have an image are tried before the registry.
//!
//! By then the registry has resolved the name and accepted the pod's credentials, if it requires any, so peers give a
//! pod no access that the registry would deny. Content is verified by its digest, regardless of the sender. A peer that
//! is down, slow or sends bad data causes a short delay, and then the registry is used.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use reqwest::Client;
use reqwest::redirect::Policy;
use rustls::ClientConfig;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::Instant;
use xebec_node_client::ImageFinder;
use xebec_node_plan::images::registry::endpoint::Endpoint;
use xebec_node_plan::images::registry::origin::ServerOrigin;
use xebec_proto::causes::chain;
use xebec_proto::node_tls::NodeKey;
use xebec_proto::v1::ImageHolder;

use super::PullRetryPolicy;
use super::authorization::PullCredentials;
use super::error::PullError;
use super::server::{RegistryServer, content_error};

/// The URL prefix under which nodes serve content: `/images/NAME@DIGEST/blobs/DIGEST`, and likewise with `manifests`.
pub(crate) const PEER_IMAGES_PATH: &str = "/images";
/// How long a node waits for peers that are pulling the same image, in order to get it from them.
const MAX_PEER_WAIT: Duration = Duration::from_secs(30);

/// The other nodes of the cluster, as image sources. By default there are none.
#[derive(Clone, Default)]
pub struct Peers(Option<Arc<Inner>>);

struct Inner {
    finder: Arc<dyn ImageFinder>,
    tls: watch::Receiver<Arc<ClientConfig>>,
    retry_policy: PullRetryPolicy,
}

impl Peers {
    /// Uses the peers that a master reports. Connections to them present the node's client certificate for the control
    /// plane.
    pub fn new(
        finder: Arc<dyn ImageFinder>,
        tls: watch::Receiver<Arc<ClientConfig>>,
        retry_policy: PullRetryPolicy,
    ) -> Peers {
        Peers(Some(Arc::new(Inner { finder, tls, retry_policy })))
    }

    /// Returns the peers that have an image, which is named by digest. While enough other nodes are pulling it, waits
    /// for them.
    pub(super) async fn with_image(&self, image: &str) -> Vec<RegistryServer> {
        let Some(inner) = &self.0 else { return Vec::new() };
        let mut found = inner.finder.find(image).await;
        if !inner.reachable(found.fetching.clone()).await.is_empty() {
            let deadline = Instant::now() + MAX_PEER_WAIT;
            while !found.fetching.is_empty() && Instant::now() < deadline {
                tokio::time::sleep(inner.retry_policy.pause).await;
                found = inner.finder.find(image).await;
            }
        }
        inner.servers(image, inner.reachable(found.holders).await)
    }
}

impl Inner {
    /// Returns the nodes that accept a connection. If a firewall separates the nodes there are none, at the cost of one
    /// short timeout.
    async fn reachable(&self, nodes: Vec<ImageHolder>) -> Vec<ImageHolder> {
        let reach = |node: ImageHolder| async move {
            let connected = tokio::time::timeout(self.connect_timeout(), TcpStream::connect(&node.address)).await;
            matches!(connected, Ok(Ok(_))).then_some(node)
        };
        join_all(nodes.into_iter().map(reach)).await.into_iter().flatten().collect()
    }

    /// Timeout for checking that a peer is reachable.
    fn connect_timeout(&self) -> Duration {
        self.retry_policy.silence / 4
    }

    fn servers(&self, image: &str, holders: Vec<ImageHolder>) -> Vec<RegistryServer> {
        let server = |holder: &ImageHolder| match self.server(image, holder) {
            Ok(server) => Some(server),
            Err(error) => {
                tracing::debug!(node = holder.node, error = chain(&error), "cannot use a peer that has the image");
                None
            }
        };
        holders.iter().filter_map(server).collect()
    }

    fn server(&self, image: &str, holder: &ImageHolder) -> Result<RegistryServer, PullError> {
        let url = format!("https://{}", holder.address);
        let (origin, _) = ServerOrigin::parse(&url).ok_or_else(|| content_error(&url, "invalid node address"))?;
        let key = NodeKey::from_client_config(&self.tls.borrow())
            .ok_or_else(|| content_error(&url, "this node has no certificate"))?;
        let tls = key.client(&holder.node).map_err(|source| PullError::Tls { server: url.clone(), source })?;
        let client = Client::builder().tls_backend_preconfigured(tls).redirect(Policy::none()).no_proxy();
        let client = client.connect_timeout(self.retry_policy.silence).build();
        let client = client.map_err(|source| PullError::Unreachable { url, source })?;
        let endpoint = Endpoint { resolves: false, ..Endpoint::new(origin, PEER_IMAGES_PATH.to_owned()) };
        RegistryServer::with_client(client, endpoint, image, &PullCredentials::default(), self.retry_policy)
    }
}
