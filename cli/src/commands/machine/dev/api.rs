//! Lets pods reach an API server that listens on loopback, which pods do not share with the host. The `kubernetes`
//! Service routes to the same port on the node's address, and this process forwards from there, accepting only pods and
//! the machine itself.

use std::net::{IpAddr, SocketAddr};

use anyhow::{Context, Result};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use xebec_model::networking::family::{Cidrs, Family};

use super::FIELD_MANAGER;
use super::forward::forward_filtered;
use crate::client::{Applier, Kinds, Session};

const ENDPOINT_SLICE_NAME: &str = "kubernetes-dev";

/// Forwards until the result is dropped. Does nothing if the API server does not listen on loopback.
pub(super) async fn open(session: &Session, api: SocketAddr, node: IpAddr, pods: Cidrs) -> Result<JoinSet<()>> {
    let kinds = Kinds::fetch(session).await?;
    let target = session.target(kinds.find("endpointslices")?, Some("default"), ENDPOINT_SLICE_NAME);
    if !api.ip().is_loopback() || node.is_loopback() {
        // An earlier run may have created the EndpointSlice.
        if session.find(target.clone()).await?.is_some() {
            session.delete(target, &json!({})).await?;
        }
        return Ok(JoinSet::new());
    }
    let admits = move |client| is_local_client(client, node, &pods);
    let address = SocketAddr::new(node, api.port());
    let open = forward_filtered(address, api, admits).await.with_context(|| format!("listen on {address}"))?;
    session.apply(target, &slice(address), &Applier { manager: FIELD_MANAGER, force: true, dry_run: false }).await?;
    Ok(open)
}

fn is_local_client(client: IpAddr, node: IpAddr, pods: &Cidrs) -> bool {
    client == node || pods.all().any(|range| range.contains(client))
}

fn slice(address: SocketAddr) -> Value {
    let labels =
        json!({"kubernetes.io/service-name": "kubernetes", "endpointslice.kubernetes.io/managed-by": "xebec-dev"});
    json!({
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {"name": ENDPOINT_SLICE_NAME, "namespace": "default", "labels": labels},
        "addressType": Family::of(address.ip()).name(),
        "endpoints": [{"addresses": [address.ip()], "conditions": {"ready": true}}],
        "ports": [{"name": "https", "port": address.port(), "protocol": "TCP"}],
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_on_other_machines_are_rejected() {
        let (node, pods) = (IpAddr::from([192, 0, 2, 1]), "10.42.0.0/16".parse().unwrap());
        let clients = [[192, 0, 2, 1], [10, 42, 0, 7], [192, 0, 2, 2]];
        assert_eq!(clients.map(|client| is_local_client(client.into(), node, &pods)), [true, true, false]);
    }
}
