//! Lets pods reach an API that listens at loopback, which is another one in each pod. The Service `kubernetes` leads to the same port at
//! the node's address, and from there this process leads on: pods and the machine itself, and nobody else.

use std::net::{IpAddr, SocketAddr};

use anyhow::{Context, Result};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use xebec_api::family::{Cidrs, Family};

use super::FIELD_MANAGER;
use super::forward::forward_for;
use crate::client::{Applier, Kinds, Session};

const SLICE: &str = "kubernetes-dev";

/// Until the result is dropped. An API that listens elsewhere is reached where it is.
pub(super) async fn open(session: &Session, api: SocketAddr, node: IpAddr, pods: Cidrs) -> Result<JoinSet<()>> {
    let kinds = Kinds::fetch(session).await?;
    let target = session.target(kinds.find("endpointslices")?, Some("default"), SLICE);
    if !api.ip().is_loopback() || node.is_loopback() {
        // An earlier start may have made it.
        if session.find(target.clone()).await?.is_some() {
            session.delete(target, &json!({})).await?;
        }
        return Ok(JoinSet::new());
    }
    let admits = move |client| is_of_machine(client, node, &pods);
    let at = SocketAddr::new(node, api.port());
    let open = forward_for(at, api, admits).await.with_context(|| format!("listen at {at}"))?;
    session.apply(target, &slice(at), &Applier { manager: FIELD_MANAGER, force: true, dry_run: false }).await?;
    Ok(open)
}

fn is_of_machine(client: IpAddr, node: IpAddr, pods: &Cidrs) -> bool {
    client == node || pods.all().any(|range| range.contains(client))
}

fn slice(at: SocketAddr) -> Value {
    let labels =
        json!({"kubernetes.io/service-name": "kubernetes", "endpointslice.kubernetes.io/managed-by": "xebec-dev"});
    json!({
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {"name": SLICE, "namespace": "default", "labels": labels},
        "addressType": Family::of(at.ip()).name(),
        "endpoints": [{"addresses": [at.ip()], "conditions": {"ready": true}}],
        "ports": [{"name": "https", "port": at.port(), "protocol": "TCP"}],
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_machines_are_not_let_in() {
        let (node, pods) = (IpAddr::from([192, 0, 2, 1]), "10.42.0.0/16".parse().unwrap());
        let clients = [[192, 0, 2, 1], [10, 42, 0, 7], [192, 0, 2, 2]];
        assert_eq!(clients.map(|client| is_of_machine(client.into(), node, &pods)), [true, true, false]);
    }
}
