//! Implements `xebec scale`: sets the number of replicas.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tokio::time::Instant;
use xebec_proto::v1::{Representation, Target};

use crate::args::{Connection, DryRun, ScaleArguments};
use crate::client::Session;
use crate::commands::poll::poll_until;
use crate::commands::selection::{SelectedObject, choose};
use crate::commands::{confirm, show_as};

/// Uses the `scale` subresource, so that permission to scale is enough.
pub(crate) async fn run(connection: &Connection, arguments: ScaleArguments) -> Result<()> {
    let (session, chosen, mut tally) = choose(connection, &arguments.choice).await?;
    let session = session.writing(&arguments.outcome.writing);
    for selected in &chosen {
        let scaled = scale(&session, selected, &arguments).await;
        tally.count(scaled.with_context(|| format!("scale {}", selected.name)))?;
    }
    tally.finish_as(arguments.outcome.dry_run)
}

async fn scale(session: &Session, selected: &SelectedObject, arguments: &ScaleArguments) -> Result<&'static str> {
    ensure!(selected.target.resource != "pods", "pods cannot be scaled; scale their Deployment instead");
    let dry_run = arguments.outcome.dry_run;
    let mut target = selected.target.clone();
    target.subresource = "scale".to_owned();
    let mut patch = json!({ "spec": { "replicas": arguments.replicas } });
    if let Some(revision) = &arguments.resource_version {
        patch["metadata"] = json!({ "resourceVersion": revision });
    }
    if let Some(expected) = arguments.current_replicas {
        let scale = session.get(target.clone(), Representation::Object).await?;
        let found = scale["spec"]["replicas"].as_u64().unwrap_or_default();
        ensure!(found == u64::from(expected), "expected replicas to be {expected}, was {found}");
        if arguments.resource_version.is_none() {
            patch["metadata"] = json!({ "resourceVersion": scale["metadata"]["resourceVersion"] });
        }
    }
    if dry_run != DryRun::Client {
        session.merge(target.clone(), &patch, dry_run == DryRun::Server).await?;
    }
    if dry_run == DryRun::None && !arguments.timeout.0.is_zero() {
        wait(session, &target, arguments.replicas, arguments.timeout.0).await?;
    }
    if arguments.outcome.printing.is_human_readable() {
        confirm(&selected.name, "scaled", dry_run)?;
        return Ok("scaled");
    }
    let object = session.get(selected.target.clone(), Representation::Object).await?;
    show_as(&selected.name, &arguments.outcome.printing, "scaled", &object, dry_run)?;
    Ok("scaled")
}

async fn wait(session: &Session, target: &Target, wanted: u32, timeout: Duration) -> Result<()> {
    let deadline = Some(Instant::now() + timeout);
    let has_all = |scale: Option<Value>| {
        let replicas = scale.context("the object was deleted")?["status"]["replicas"].as_u64().unwrap_or_default();
        Ok((replicas == u64::from(wanted)).then_some(()))
    };
    let done = poll_until(session, target, deadline, has_all).await?;
    ensure!(done.is_some(), "timed out waiting for {wanted} replicas");
    Ok(())
}
