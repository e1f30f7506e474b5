//! `xebec rollout`: how a workload's pods are replaced, and back.

mod history;
pub(super) mod status;

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use tokio::time::Instant;
use xebec_api::patch::PatchKind;
use xebec_proto::v1::Representation;

use super::laid::patched;
use super::selection::{SelectedObject, choose};
use super::show_as;
use super::until::until;
use crate::args::{ChangedArguments, Choice, Connection, DryRun, Outcome, RolloutCommand, RolloutStatusArguments};
use crate::client::Session;
use crate::print;

/// What kubectl writes into a template, so that its pods are replaced.
const RESTARTED: &str = "kubectl.kubernetes.io/restartedAt";

/// Runs it. A kind alone means all of it.
pub(crate) async fn run(connection: &Connection, command: RolloutCommand) -> Result<()> {
    match command {
        RolloutCommand::Status(arguments) => status(connection, arguments).await,
        RolloutCommand::History(arguments) => history::show(connection, arguments).await,
        RolloutCommand::Undo(arguments) => history::undo(connection, arguments).await,
        RolloutCommand::Restart(arguments) => change(connection, arguments, restart).await,
        RolloutCommand::Pause(arguments) => change(connection, arguments, pause).await,
        RolloutCommand::Resume(arguments) => change(connection, arguments, resume).await,
    }
}

/// Of a kind without names.
fn all(choice: Choice) -> Choice {
    Choice { all: true, ..choice }
}

async fn status(connection: &Connection, arguments: RolloutStatusArguments) -> Result<()> {
    let timeout = arguments.timeout.0;
    let (session, chosen, mut tally) = choose(connection, &all(arguments.choice)).await?;
    for one in &chosen {
        let deadline = (!timeout.is_zero()).then(|| Instant::now() + timeout);
        let how = WatchOptions { stays: arguments.watch, revision: arguments.revision, deadline };
        tally.count(follow(&session, one, &how).await)?;
    }
    tally.finish()
}

/// How a rollout is looked at.
struct WatchOptions {
    stays: bool,
    /// 0: whatever comes.
    revision: u64,
    deadline: Option<Instant>,
}

/// Tells each step once.
async fn follow(session: &Session, one: &SelectedObject, how: &WatchOptions) -> Result<&'static str> {
    session.get(one.target.clone(), Representation::Object).await?;
    let mut told = String::new();
    let ended = until(session, &one.target, how.deadline, |object| {
        let object = object.context("object has been deleted")?;
        is_meant(&object, how.revision)?;
        let (text, done) = status::of(&one.target.resource, &object)?;
        if text != told {
            print::line(&print::escape(&text))?;
            told = text;
        }
        Ok((done || !how.stays).then_some(()))
    });
    ensure!(ended.await?.is_some(), "timed out waiting for the condition");
    Ok("shown")
}

/// Who waits for one revision does not want to hear of the next.
fn is_meant(object: &Value, wanted: u64) -> Result<()> {
    if wanted == 0 {
        return Ok(());
    }
    ensure!(object["kind"] == "Deployment", "--revision is for Deployments: others do not say which one they have");
    let now = history::number(object).unwrap_or_default();
    ensure!(now == wanted, "desired revision ({wanted}) is different from the running revision ({now})");
    Ok(())
}

/// The patch that makes a change, and how it is called.
type PatchFn = fn(&Value) -> Result<(Value, &'static str)>;

async fn change(connection: &Connection, arguments: ChangedArguments, change: PatchFn) -> Result<()> {
    let (session, chosen, mut tally) = choose(connection, &all(arguments.choice)).await?;
    let session = session.writing(&arguments.outcome.writing);
    for one in &chosen {
        let changed = change_one(&session, one, change, &arguments.outcome).await;
        tally.count(changed.with_context(|| one.name.clone()))?;
    }
    tally.finish_as(arguments.outcome.dry_run)
}

async fn change_one(
    session: &Session,
    one: &SelectedObject,
    change: PatchFn,
    outcome: &Outcome,
) -> Result<&'static str> {
    let object = session.get(one.target.clone(), Representation::Object).await?;
    let (patch, done) = change(&object)?;
    let changed = match outcome.dry_run {
        DryRun::Client => patched(&object, PatchKind::Merge, &patch)?,
        dry_run => session.merge(one.target.clone(), &patch, dry_run == DryRun::Server).await?,
    };
    show_as(&one.name, &outcome.printing, done, &changed, outcome.dry_run)?;
    Ok(done)
}

fn restart(object: &Value) -> Result<(Value, &'static str)> {
    ensure!(object["spec"]["paused"] != true, "can't restart paused deployment (run rollout resume first)");
    ensure!(object["spec"]["template"].is_object(), "restarting is not supported");
    let now = jiff::Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
    let annotations = json!({ "annotations": { RESTARTED: now } });
    Ok((json!({ "spec": { "template": { "metadata": annotations } } }), "restarted"))
}

fn pause(object: &Value) -> Result<(Value, &'static str)> {
    pausable(object)?;
    ensure!(object["spec"]["paused"] != true, "is already paused");
    Ok((json!({ "spec": { "paused": true } }), "paused"))
}

fn resume(object: &Value) -> Result<(Value, &'static str)> {
    pausable(object)?;
    ensure!(object["spec"]["paused"] == true, "is not paused");
    Ok((json!({ "spec": { "paused": false } }), "resumed"))
}

fn pausable(object: &Value) -> Result<()> {
    if object["kind"] != "Deployment" {
        bail!("pausing is not supported");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_paused_deployment_is_not_restarted_and_not_paused_again() {
        let deployment = |paused| json!({"kind": "Deployment", "spec": {"paused": paused, "template": {}}});
        assert!(restart(&deployment(true)).is_err() && pause(&deployment(true)).is_err());
        assert!(resume(&deployment(false)).is_err());
        let (patch, done) = restart(&deployment(false)).expect("it runs");
        assert_eq!(done, "restarted");
        assert!(patch["spec"]["template"]["metadata"]["annotations"][RESTARTED].is_string(), "{patch}");
    }

    #[test]
    fn who_waits_for_a_revision_waits_for_no_other() {
        let deployment =
            json!({"kind": "Deployment", "metadata": {"annotations": {"deployment.kubernetes.io/revision": "3"}}});
        assert!(is_meant(&deployment, 0).is_ok() && is_meant(&deployment, 3).is_ok());
        assert!(is_meant(&deployment, 2).is_err() && is_meant(&json!({"kind": "DaemonSet"}), 3).is_err());
    }

    #[test]
    fn only_deployments_pause() {
        assert!(pause(&json!({"kind": "DaemonSet", "spec": {}})).is_err());
    }
}
