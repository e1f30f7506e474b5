//! Labels the node on a machine that is also a master, so that it has the role `control-plane` and may run the Ingress
//! proxy.
//!
//! A node may not assign itself a role, so the installer does it with the master's credentials. Existing nodes are left
//! alone: a new label could change where pods are scheduled.

use std::pin::pin;
use std::time::Duration;

use anyhow::Result;

use super::join::connection;
use crate::client::local_master;
use crate::install::settings::Settings;
use crate::print;
use crate::settings::host;

const LABEL: &str = "node-role.kubernetes.io/control-plane";
const NOTICE_INTERVAL: Duration = Duration::from_secs(30);

/// Sets the label. A failure is only a warning, because the node works without it.
pub(super) async fn label(master: &Settings, agent: &Settings) -> Result<()> {
    let named = agent.get("node-name").and_then(|name| name.as_str());
    let node = named.map_or_else(host::name, |name| Ok(name.to_owned()))?;
    let connection = connection(master);
    let mut labelling = pin!(local_master::label_node(&connection, &node, LABEL, None));
    let labelled = loop {
        match tokio::time::timeout(NOTICE_INTERVAL, &mut labelling).await {
            Ok(labelled) => break labelled,
            Err(_) => print::note(&format!("still waiting for node {node} to register")),
        }
    };
    if let Err(error) = labelled {
        print::note(&format!(
            "warning: failed to set the node's role ({error:#}); run `xebec label node {node} {LABEL}=true`"
        ));
    }
    Ok(())
}
