//! `xebec cordon` and `xebec uncordon`: whether new pods may come to a node.

use anyhow::{Context, Result};
use serde_json::json;

use super::confirm;
use super::nodes::{Node, choice, meant};
use super::tally::Tally;
use crate::args::{Connection, DryRun, Nodes};
use crate::client::Session;

/// Whether new pods may come.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Schedulability {
    /// They may.
    Schedulable,
    /// They may not.
    Unschedulable,
}

/// Runs it.
pub(crate) async fn run(connection: &Connection, nodes: Nodes, schedulability: Schedulability) -> Result<()> {
    let (session, found) = meant(connection, &choice(&nodes.names, nodes.selector.as_deref())).await?;
    let mut tally = Tally::default();
    for node in &found {
        tally.count(set(&session, node, schedulability, nodes.dry_run).await)?;
    }
    tally.finish_as(nodes.dry_run)
}

/// Opens or closes one node, and says so.
pub(super) async fn set(
    session: &Session,
    node: &Node,
    schedulability: Schedulability,
    dry_run: DryRun,
) -> Result<&'static str> {
    let is_unschedulable = node.object["spec"]["unschedulable"] == true;
    let (done, already, verb) = match schedulability {
        Schedulability::Unschedulable => ("cordoned", "already cordoned", "cordon"),
        Schedulability::Schedulable => ("uncordoned", "already uncordoned", "uncordon"),
    };
    if is_unschedulable == (schedulability == Schedulability::Unschedulable) {
        return confirm(&node.called, already, dry_run).map(|()| already);
    }
    if dry_run != DryRun::Client {
        let patch =
            json!({ "spec": { "unschedulable": (schedulability == Schedulability::Unschedulable).then_some(true) } });
        let changed = session.merge(node.target.clone(), &patch, dry_run == DryRun::Server).await;
        changed.with_context(|| format!("unable to {verb} node {:?}", node.name()))?;
    }
    confirm(&node.called, done, dry_run)?;
    Ok(done)
}
