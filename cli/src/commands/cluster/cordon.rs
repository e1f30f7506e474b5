//! Implements `xebec cordon` and `xebec uncordon`.

use anyhow::{Context, Result};
use serde_json::json;

use super::nodes::{SelectedNode, choice, fetch_selected};
use crate::args::{Connection, DryRun, NodeSelection};
use crate::client::Session;
use crate::commands::confirm;
use crate::commands::tally::Tally;

/// Whether new pods may be scheduled on a node.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Schedulability {
    Schedulable,
    Unschedulable,
}

pub(crate) async fn run(connection: &Connection, nodes: NodeSelection, schedulability: Schedulability) -> Result<()> {
    let (session, found) = fetch_selected(connection, &choice(&nodes.names, nodes.selector.as_deref())).await?;
    let mut tally = Tally::default();
    for node in &found {
        tally.count(set(&session, node, schedulability, nodes.dry_run).await)?;
    }
    tally.finish_as(nodes.dry_run)
}

/// Cordons or uncordons one node, and prints the result.
pub(super) async fn set(
    session: &Session,
    node: &SelectedNode,
    schedulability: Schedulability,
    dry_run: DryRun,
) -> Result<&'static str> {
    let is_unschedulable = node.object["spec"]["unschedulable"] == true;
    let (done, already, verb) = match schedulability {
        Schedulability::Unschedulable => ("cordoned", "already cordoned", "cordon"),
        Schedulability::Schedulable => ("uncordoned", "already uncordoned", "uncordon"),
    };
    if is_unschedulable == (schedulability == Schedulability::Unschedulable) {
        return confirm(&node.display_name, already, dry_run).map(|()| already);
    }
    if dry_run != DryRun::Client {
        let patch =
            json!({ "spec": { "unschedulable": (schedulability == Schedulability::Unschedulable).then_some(true) } });
        let changed = session.merge(node.target.clone(), &patch, dry_run == DryRun::Server).await;
        changed.with_context(|| format!("unable to {verb} node {:?}", node.name()))?;
    }
    confirm(&node.display_name, done, dry_run)?;
    Ok(done)
}
