//! Acknowledges a network generation to the masters once nothing on this node sends traffic to removed endpoints.
//!
//! A terminating pod keeps running until all nodes have acknowledged. Traffic reaches it through the nodes' rules and
//! through the ingress proxy, which watches endpoints and balances across them on its own. If this node runs a proxy,
//! it is therefore queried first. A proxy that does not respond in time delays the acknowledgement only briefly, and is
//! then skipped for a while.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use xebec_model::networking::ingress_class::{PROXY_LABEL, PROXY_STATUS_PORT};
use xebec_node_client::Uplink;
use xebec_node_plan::pod::observed::Preparation;

use crate::pods::{PodView, Pods};

/// The proxy itself responds after two seconds if it has not received the generation.
const PROXY_TIMEOUT: Duration = Duration::from_secs(3);
const SKIP_DURATION: Duration = Duration::from_secs(10);

/// Runs until the agent stops.
pub(crate) async fn run(uplink: Uplink, pods: Pods, stop: CancellationToken) {
    uplink.require_acknowledgement();
    let mut proxy_state = ProxyState { confirmed: 0, skip_until: Instant::now() };
    while let Some(programmed) = stop.run_until_cancelled(uplink.programmed()).await {
        let waited = stop.run_until_cancelled(proxy_state.wait_for_generation(&pods, programmed.endpoints)).await;
        if waited.is_none() {
            return;
        }
        uplink.acknowledge(programmed.generation);
    }
}

/// The agent's view of the local ingress proxy.
struct ProxyState {
    /// The latest endpoints generation that the proxy has confirmed.
    confirmed: u64,
    skip_until: Instant,
}

impl ProxyState {
    /// Waits, with a timeout, until the local proxy (if any) has applied this endpoints generation.
    async fn wait_for_generation(&mut self, pods: &Pods, generation: u64) {
        if generation <= self.confirmed || Instant::now() < self.skip_until {
            return;
        }
        let Some(proxy) = pods.views().iter().find_map(proxy) else { return };
        match timeout(PROXY_TIMEOUT, has_applied(proxy, generation)).await {
            Ok(Ok(true)) => self.confirmed = generation,
            // The proxy has only just started, or its release lacks this endpoint.
            Ok(Err(error)) => tracing::debug!(%error, "failed to query the endpoints generation of the ingress proxy"),
            Ok(Ok(false)) | Err(_) => {
                tracing::warn!(
                    "the ingress proxy is slow to apply endpoint changes; requests may reach terminating pods"
                );
                self.skip_until = Instant::now() + SKIP_DURATION;
            }
        }
    }
}

/// Returns the pod's IP if it is an ingress proxy pod with a ready sandbox.
fn proxy(pod: &PodView) -> Option<IpAddr> {
    let desired = pod.desired.borrow();
    let meta = &desired.pod.metadata;
    let label = meta.labels.as_ref().and_then(|labels| labels.get(PROXY_LABEL.0));
    let is_proxy =
        meta.namespace.as_deref() == Some("kube-system") && label.is_some_and(|label| label == PROXY_LABEL.1);
    let observed = pod.observed.borrow();
    observed.address.filter(|_| is_proxy && observed.sandbox == Preparation::Ready)
}

/// Whether the proxy has applied endpoint changes up to this generation.
async fn has_applied(proxy: IpAddr, generation: u64) -> io::Result<bool> {
    let mut tcp = TcpStream::connect((proxy, PROXY_STATUS_PORT)).await?;
    let request = format!("GET /endpoints/{generation} HTTP/1.1\r\nHost: proxy\r\nConnection: close\r\n\r\n");
    tcp.write_all(request.as_bytes()).await?;
    let mut status = [0; "HTTP/1.1 200".len()];
    tcp.read_exact(&mut status).await?;
    match &status[9..] {
        b"200" => Ok(true),
        b"503" => Ok(false),
        other => Err(io::Error::other(format!("unexpected HTTP status {}", String::from_utf8_lossy(other)))),
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::sync::Arc;

    use k8s_openapi::api::core::v1::Pod;
    use serde_json::json;
    use tokio::sync::watch;
    use xebec_node_plan::desired::Desired;
    use xebec_node_plan::desired::references::References;
    use xebec_node_plan::pod::observed::Observed;

    use super::*;
    use crate::pods::ProbeCounts;

    #[test]
    fn proxy_is_identified_by_label_and_ready_sandbox() {
        let address = IpAddr::V4(Ipv4Addr::new(10, 42, 1, 9));
        let found = |namespace: &str, label: &str, sandbox: Preparation| {
            let metadata = json!({"namespace": namespace, "labels": {"app.kubernetes.io/name": label}});
            let pod: Pod = serde_json::from_value(json!({"metadata": metadata})).unwrap();
            let desired = Arc::new(Desired { pod, removed: false, references: References::default() });
            let observed = Observed { address: Some(address), sandbox, ..Observed::default() };
            let (desired, observed) = (watch::channel(desired).1, watch::channel(observed).1);
            proxy(&PodView { desired, observed, probes: ProbeCounts::default() })
        };
        assert_eq!(found("kube-system", "xebec-ingress", Preparation::Ready), Some(address));
        assert_eq!(found("kube-system", "xebec-ingress", Preparation::Absent), None);
        assert_eq!(found("kube-system", "other", Preparation::Ready), None);
        assert_eq!(found("shop", "xebec-ingress", Preparation::Ready), None);
    }
}
