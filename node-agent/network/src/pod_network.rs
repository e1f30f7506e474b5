//! The network interface that the agent's pod management depends on.

use std::net::IpAddr;
use std::path::Path;

use async_trait::async_trait;
use k8s_openapi::api::core::v1::PodSpec;
use tokio::sync::watch;
use xebec_node_plan::network::addresses::Addresses;
use xebec_node_plan::network::encryption::EncryptionStatus;
use xebec_node_plan::network::nft::HostPort;

use super::NetworkError;

/// A pod that is to be attached to the network.
#[derive(Clone, Copy, Debug)]
pub struct NewPod<'a> {
    pub uid: &'a str,
    pub namespace: &'a str,
    pub name: &'a str,
    pub spec: &'a PodSpec,
}

/// Attaches pods to the network. All calls are idempotent.
#[async_trait]
pub trait PodNetwork: Send + Sync {
    /// Attaches the pod whose network namespace is pinned at `netns`, and returns its addresses. A pod that already has
    /// an address retains it. Fails with [`NetworkError::NotReady`] until [`PodNetwork::ready`] is true.
    async fn attach(&self, pod: NewPod<'_>, netns: &Path) -> Result<Addresses, NetworkError>;

    /// Forwards host ports to the pod, replacing its earlier ones. Fails if another pod has one of them.
    fn publish(&self, pod_uid: &str, ports: Vec<HostPort>) -> Result<(), NetworkError>;

    /// Detaches the pod and releases its host ports and address. An unknown pod is not an error.
    async fn detach(&self, pod_uid: &str) -> Result<(), NetworkError>;

    /// Whether this node has a pod subnet, its devices and its Service rules.
    fn ready(&self) -> watch::Receiver<bool>;

    /// Whether the initial state has been received from the masters. CNI plugins may need host-network pods before they
    /// can attach any pod.
    fn is_told(&self) -> bool {
        *self.ready().borrow()
    }

    /// Returns the `resolv.conf` that the pod's own network provides in place of the node's, if any.
    fn resolv_conf(&self, _pod_uid: &str) -> Option<String> {
        None
    }

    /// Watches what blocks pod traffic on this node, if anything.
    fn blocked(&self) -> watch::Receiver<Option<String>> {
        watch::channel(None).1
    }

    /// Watches the state of encryption between nodes; `None` if it is not enabled.
    fn encryption(&self) -> watch::Receiver<Option<EncryptionStatus>> {
        watch::channel(None).1
    }

    /// Whether the cluster has IPv6.
    fn has_ipv6(&self) -> bool {
        false
    }

    /// Watches why this node lacks full IPv6 support, if it does.
    fn missing_v6(&self) -> watch::Receiver<Option<&'static str>> {
        watch::channel(None).1
    }

    /// After a restart, adopts exactly these pods with these addresses, and removes any other leftovers.
    async fn adopt(&self, live: &[(String, IpAddr)]) -> Result<(), NetworkError>;

    /// Returns the Service environment variables for a pod in `namespace` (`WEB_SERVICE_HOST`, ...).
    fn service_env(&self, namespace: &str, links: bool) -> Vec<(String, String)>;

    /// Returns the cluster DNS address, or `None` if the cluster has no DNS server.
    fn name_server(&self) -> Option<IpAddr> {
        None
    }
}
