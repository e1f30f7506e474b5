//! Labels the node of a machine that is also a master, so that `kubectl get nodes` shows the role `control-plane`.
//!
//! A node may not give itself a role, so the installer does it with the master's credentials. Existing nodes are left alone: a new label
//! could change where their pods may run.

use std::time::Duration;

use anyhow::Result;
use serde_json::json;
use xebec_proto::v1::Target;

use super::invite::connection;
use super::settings::Settings;
use crate::client::Session;
use crate::daemon::host;
use crate::print;

const LABEL: &str = "node-role.kubernetes.io/control-plane";
/// For an agent that has started to register its node.
const REGISTER_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A failure is only reported, since the node works without the label.
pub(super) async fn label(master: &Settings, agent: &Settings) -> Result<()> {
    let named = agent.get("node-name").and_then(|name| name.as_str());
    let node = named.map_or_else(host::name, |name| Ok(name.to_owned()))?;
    let labelled = tokio::time::timeout(REGISTER_TIMEOUT, label_when_registered(master, &node)).await;
    if let Err(error) = labelled.map_err(anyhow::Error::from).flatten() {
        print::note(&format!("warning: the node has no role ({error:#}); run `xebec label node {node} {LABEL}=true`"));
    }
    Ok(())
}

async fn label_when_registered(master: &Settings, node: &str) -> Result<()> {
    let session = Session::open(&connection(master)).await?;
    let target = Target { version: "v1".into(), resource: "nodes".into(), name: node.into(), ..Target::default() };
    while session.find(target.clone()).await?.is_none() {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    session.merge(target, &json!({"metadata": {"labels": {LABEL: "true"}}}), false).await.map(drop)
}
