//! Implements `xebec rollout`: manages the rollout of a Deployment, DaemonSet or StatefulSet.

mod history;
pub(in crate::commands) mod status;

use anyhow::{Context, Result, bail, ensure};
pub(in crate::commands) use history::roll_back;
use serde_json::{Value, json};
use tokio::sync::OnceCell;
use tokio::time::Instant;
use xebec_kinds::patch::PatchKind;
use xebec_kustomize::local_patch::patched;
use xebec_model::workloads::rollback;
use xebec_proto::v1::Representation;

use crate::args::{
    Connection, DryRun, MutationFlags, ObjectSelection, RolloutChangeArguments, RolloutCommand, RolloutStatusArguments,
};
use crate::client::{Kinds, Session, has_code, is_transient};
use crate::commands::poll::poll_until;
use crate::commands::selection::{SelectedObject, choose};
use crate::commands::{pods, show_as};
use crate::print;

/// The template annotation that kubectl sets to restart the pods.
const RESTARTED_AT_ANNOTATION: &str = "kubectl.kubernetes.io/restartedAt";

/// A kind without names selects all its objects.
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

/// Makes a kind without names select all its objects.
fn select_all(choice: ObjectSelection) -> ObjectSelection {
    ObjectSelection { all: true, ..choice }
}

async fn status(connection: &Connection, arguments: RolloutStatusArguments) -> Result<()> {
    let timeout = arguments.timeout.0;
    let (session, chosen, mut tally) = choose(connection, &select_all(arguments.choice)).await?;
    for selected in &chosen {
        let deadline = (!timeout.is_zero()).then(|| Instant::now() + timeout);
        let options = WatchOptions { watch: arguments.watch, revision: arguments.revision, deadline };
        tally.count(follow(&session, selected, &options).await)?;
    }
    tally.finish()
}

/// The masters take up to this long to notice a new attempt after a rollback.
pub(super) const RETRY_NOTICE: std::time::Duration = std::time::Duration::from_secs(3);
const PROBATION_INTERVAL: std::time::Duration = std::time::Duration::from_secs(1);

/// Options of `rollout status`.
struct WatchOptions {
    watch: bool,
    /// 0 follows the latest revision.
    revision: u64,
    deadline: Option<Instant>,
}

/// Watches a rollout, printing each new status once.
async fn follow(session: &Session, selected: &SelectedObject, options: &WatchOptions) -> Result<&'static str> {
    let first = session.get(selected.target.clone(), Representation::Object).await?;
    let is_safe = options.watch && first["metadata"]["annotations"][rollback::SAFE_ROLLOUT] == "true";
    if is_safe {
        // A change of configuration may be about to start a rollout.
        tokio::time::sleep(RETRY_NOTICE / 2).await;
    }
    if rollback::cause(&first).is_some() {
        let is_retried =
            |object: Option<Value>| Ok(object.is_none_or(|object| rollback::cause(&object).is_none()).then_some(()));
        poll_until(session, &selected.target, Some(Instant::now() + RETRY_NOTICE), is_retried).await?;
    }
    let mut last_status = String::new();
    let mut show = |text: &str| -> Result<()> {
        if std::mem::replace(&mut last_status, text.to_owned()) != text {
            print::line(&print::escape(text))?;
        }
        Ok(())
    };
    let kinds = OnceCell::new();
    loop {
        let ended = poll_until(session, &selected.target, options.deadline, |object| {
            let object = object.context("object has been deleted")?;
            check_revision(&object, options.revision)?;
            let (text, done) = status::rollout_status(&selected.target.resource, &object)?;
            if done || !options.watch { Ok(Some((text, object))) } else { show(&text).map(|()| None) }
        });
        let (text, object) = ended.await?.context("timed out waiting for the condition")?;
        let has_time = options.deadline.is_none_or(|deadline| Instant::now() < deadline);
        if !(is_safe && has_time && must_wait(is_on_probation(session, &kinds, selected, &object).await)?) {
            return show(&text).map(|()| "shown");
        }
        show("Waiting for the new pods to stay ready...")?;
        tokio::time::sleep(PROBATION_INTERVAL).await;
    }
}

fn must_wait(is_on_probation: Result<bool>) -> Result<bool> {
    match is_on_probation {
        // A user who may not list pods gets the answer that kubectl gives.
        Err(error) if has_code(&error, tonic::Code::PermissionDenied) => Ok(false),
        Err(error) if is_transient(&error) => Ok(true),
        result => result,
    }
}

async fn is_on_probation(
    session: &Session,
    kinds: &OnceCell<Kinds>,
    selected: &SelectedObject,
    object: &Value,
) -> Result<bool> {
    let kinds = kinds.get_or_try_init(|| Kinds::fetch(session)).await?;
    let selector = pods::selector_of(kinds.find(&selected.target.resource)?, object)?;
    let mut pods = pods::labelled(&session.in_namespace(&selected.target.namespace), kinds, selector).await?;
    pods.retain(|pod| pod["metadata"]["deletionTimestamp"].is_null());
    Ok(status::is_on_probation(object, &pods, jiff::Timestamp::now()))
}

/// Fails if `--revision` is no longer the Deployment's current revision.
fn check_revision(object: &Value, wanted: u64) -> Result<()> {
    if wanted == 0 {
        return Ok(());
    }
    ensure!(
        object["kind"] == "Deployment",
        "--revision is only supported for Deployments: other kinds do not record their current revision"
    );
    let now = history::number(object).unwrap_or_default();
    ensure!(now == wanted, "desired revision ({wanted}) is different from the running revision ({now})");
    Ok(())
}

/// Returns the patch for a change, and the verb to print.
type PatchFn = fn(&Value) -> Result<(Value, &'static str)>;

async fn change(connection: &Connection, arguments: RolloutChangeArguments, change: PatchFn) -> Result<()> {
    let (session, chosen, mut tally) = choose(connection, &select_all(arguments.choice)).await?;
    let session = session.writing(&arguments.outcome.writing);
    for selected in &chosen {
        let changed = change_one(&session, selected, change, &arguments.outcome).await;
        tally.count(changed.with_context(|| selected.name.clone()))?;
    }
    tally.finish_as(arguments.outcome.dry_run)
}

async fn change_one(
    session: &Session,
    selected: &SelectedObject,
    change: PatchFn,
    outcome: &MutationFlags,
) -> Result<&'static str> {
    let object = session.get(selected.target.clone(), Representation::Object).await?;
    let (patch, done) = change(&object)?;
    let changed = match outcome.dry_run {
        DryRun::Client => patched(&object, PatchKind::Merge, &patch)?,
        dry_run => session.merge(selected.target.clone(), &patch, dry_run == DryRun::Server).await?,
    };
    show_as(&selected.name, &outcome.printing, done, &changed, outcome.dry_run)?;
    Ok(done)
}

fn restart(object: &Value) -> Result<(Value, &'static str)> {
    ensure!(object["spec"]["paused"] != true, "can't restart paused deployment (run rollout resume first)");
    ensure!(object["spec"]["template"].is_object(), "restarting is not supported");
    let now = jiff::Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
    let annotations = json!({ "annotations": { RESTARTED_AT_ANNOTATION: now } });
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
    fn paused_deployment_is_not_restarted_and_not_paused_again() {
        let deployment = |paused| json!({"kind": "Deployment", "spec": {"paused": paused, "template": {}}});
        assert!(restart(&deployment(true)).is_err() && pause(&deployment(true)).is_err());
        assert!(resume(&deployment(false)).is_err());
        let (patch, done) = restart(&deployment(false)).expect("the Deployment is not paused");
        assert_eq!(done, "restarted");
        assert!(patch["spec"]["template"]["metadata"]["annotations"][RESTARTED_AT_ANNOTATION].is_string(), "{patch}");
    }

    #[test]
    fn revision_flag_fails_on_another_revision() {
        let deployment =
            json!({"kind": "Deployment", "metadata": {"annotations": {"deployment.kubernetes.io/revision": "3"}}});
        assert!(check_revision(&deployment, 0).is_ok() && check_revision(&deployment, 3).is_ok());
        assert!(check_revision(&deployment, 2).is_err() && check_revision(&json!({"kind": "DaemonSet"}), 3).is_err());
    }

    #[test]
    fn failure_to_list_pods_is_a_success_only_without_the_permission() {
        let failed = |code| must_wait(Err(tonic::Status::new(code, "").into())).ok();
        assert_eq!(failed(tonic::Code::PermissionDenied), Some(false));
        assert_eq!(failed(tonic::Code::Unavailable), Some(true));
        assert_eq!(failed(tonic::Code::Unauthenticated), None);
    }

    #[test]
    fn only_deployments_pause() {
        assert!(pause(&json!({"kind": "DaemonSet", "spec": {}})).is_err());
    }
}
