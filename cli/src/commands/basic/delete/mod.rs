//! Implements `xebec delete`: deletes objects and, by default, waits until they are gone.

mod grace;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::args::{Cascade, Connection, DeleteArguments, DeletionOptions, DryRun};
use crate::client::{self, Session};
use crate::commands::debugging::why::ignore_forbidden;
use crate::commands::poll::poll_until;
use crate::commands::selection::{SelectedObject, choose};
use crate::commands::tally::Tally;
use crate::commands::{NO_RESOURCES, confirm, raw};
use crate::print;

/// After this time, prints a notice that an object is still terminating.
const SLOW_DELETION_NOTICE: Duration = Duration::from_secs(60);

/// Options for deleting objects.
pub(in crate::commands) struct DeletePolicy {
    pub(in crate::commands) deletion: DeletionOptions,
    pub(in crate::commands) dry_run: DryRun,
    /// Whether an already deleted object is not an error.
    pub(in crate::commands) ignore_not_found: bool,
    /// What to print for each object.
    pub(in crate::commands) output: DeleteOutput,
}

impl DeletePolicy {
    /// Rejects contradictory flags before anything is deleted.
    pub(in crate::commands) fn check(&self) -> Result<()> {
        grace::period(&self.deletion).map(drop)
    }
}

/// What to print for a deleted object.
#[derive(Clone, Copy)]
pub(in crate::commands) enum DeleteOutput {
    /// A confirmation with this verb.
    Done(&'static str),
    /// Only the name.
    Name,
    Nothing,
}

pub(crate) async fn run(connection: &Connection, arguments: DeleteArguments) -> Result<()> {
    if let Some(path) = &arguments.raw {
        return raw::delete(connection, path).await;
    }
    grace::period(&arguments.deletion)?; // Validate the flags before contacting the server.
    let (session, mut chosen, mut tally) = choose(connection, &arguments.choice).await?;
    if !arguments.choice.files.files.is_empty() {
        chosen.reverse(); // Delete in reverse order of creation.
    }
    if arguments.interactive && !chosen.is_empty() && !prompt_confirmation(&chosen)? {
        return tally.finish();
    }
    let policy = DeletePolicy {
        deletion: arguments.deletion,
        dry_run: arguments.dry_run,
        // With a selector or --all, an object that was deleted in the meantime is not an error.
        ignore_not_found: arguments.ignore_not_found
            || arguments.choice.all
            || arguments.choice.filter.selector.is_some(),
        output: if arguments.output.is_some() { DeleteOutput::Name } else { DeleteOutput::Done("deleted") },
    };
    let is_nothing_selected = chosen.is_empty();
    remove(&session, chosen, &policy, &mut tally).await?;
    // With `-o name`, print nothing but names.
    if is_nothing_selected && tally.is_empty() && arguments.output.is_none() {
        print::line(NO_RESOURCES)?;
    }
    tally.finish_as(arguments.dry_run)
}

/// Prompts for confirmation.
fn prompt_confirmation(chosen: &[SelectedObject]) -> Result<bool> {
    let names: String = chosen.iter().map(|object| format!("{}\n", object.name)).collect();
    print::note(&print::escape(&format!(
        "You are about to delete the following {} resource(s):\n{names}",
        chosen.len()
    )));
    let is_yes = print::confirm("Do you want to continue? (y/N)\n")?;
    if !is_yes {
        print::note("deletion is cancelled");
    }
    Ok(is_yes)
}

/// Deletes the objects and, unless disabled, waits until they are gone.
pub(in crate::commands) async fn remove(
    session: &Session,
    chosen: Vec<SelectedObject>,
    policy: &DeletePolicy,
    tally: &mut Tally,
) -> Result<()> {
    let grace = grace::period(&policy.deletion)?;
    grace::warn(grace);
    let terminating = delete_all(session, chosen, policy, &options(policy, grace), tally).await?;
    if policy.deletion.wait && !policy.deletion.no_wait && policy.dry_run == DryRun::None {
        // A user who may delete but not get the objects cannot wait, and is done.
        tally
            .count_failure(ignore_forbidden(wait(session, &terminating, policy.deletion.timeout.0).await).map(drop))?;
    }
    Ok(())
}

/// Returns the objects that are still terminating, each with its `identity`.
async fn delete_all(
    session: &Session,
    chosen: Vec<SelectedObject>,
    policy: &DeletePolicy,
    options: &Value,
    tally: &mut Tally,
) -> Result<Vec<(SelectedObject, String)>> {
    let mut terminating = Vec::new();
    for object in chosen {
        let response = delete(session, &object, options, policy).await;
        if policy.ignore_not_found
            && response.as_ref().is_err_and(|error| client::has_code(error, tonic::Code::NotFound))
        {
            continue;
        }
        let response = tally.count_value("deleted", response)?;
        terminating.extend(response.as_ref().and_then(identity).map(|identity| (object, identity)));
    }
    Ok(terminating)
}

async fn delete(session: &Session, object: &SelectedObject, options: &Value, policy: &DeletePolicy) -> Result<Value> {
    let response = match policy.dry_run {
        DryRun::Client => Value::Null,
        _ => session.delete(object.target.clone(), options).await.with_context(|| format!("delete {}", object.name))?,
    };
    match policy.output {
        DeleteOutput::Done(done) => confirm(&object.name, done, policy.dry_run)?,
        DeleteOutput::Name => print::line(&print::escape(&object.name))?,
        DeleteOutput::Nothing => {}
    }
    Ok(response)
}

fn options(policy: &DeletePolicy, grace: Option<u32>) -> Value {
    let cascade = match policy.deletion.cascade {
        Cascade::Background => "Background",
        Cascade::Foreground => "Foreground",
        Cascade::Orphan => "Orphan",
    };
    let mut options = json!({ "apiVersion": "v1", "kind": "DeleteOptions", "propagationPolicy": cascade });
    if let Some(seconds) = grace {
        options["gracePeriodSeconds"] = json!(seconds);
    }
    if policy.dry_run == DryRun::Server {
        options["dryRun"] = json!(["All"]);
    }
    options
}

/// Identifies an object that still exists; a Status means that it is gone. Includes the creation time, because a static
/// pod is recreated with the same UID.
fn identity(response: &Value) -> Option<String> {
    let metadata = &response["metadata"];
    let exists = response["kind"] != "Status" && metadata["uid"].is_string();
    exists.then(|| format!("{} {}", metadata["uid"], metadata["creationTimestamp"]))
}

async fn wait(session: &Session, terminating: &[(SelectedObject, String)], timeout: Duration) -> Result<()> {
    let start = Instant::now();
    let deadline = (!timeout.is_zero()).then(|| start + timeout);
    let notice_at =
        deadline.map_or(start + SLOW_DELETION_NOTICE, |deadline| deadline.min(start + SLOW_DELETION_NOTICE));
    let mut remaining = Vec::new();
    for (object, before) in terminating {
        // A recreated object with the same name does not count.
        let is_gone = |found: Option<Value>| {
            let is_another = found.and_then(|found| identity(&found)).is_none_or(|now| now != *before);
            Ok(is_another.then_some(()))
        };
        let mut deletion_seen = poll_until(session, &object.target, Some(notice_at), is_gone).await?;
        if deletion_seen.is_none() && deadline != Some(notice_at) {
            let notice =
                format!("{} is still terminating; run `xebec describe` to see what it is waiting for", object.name);
            print::note(&print::escape(&notice));
            deletion_seen = poll_until(session, &object.target, deadline, is_gone).await?;
        }
        if deletion_seen.is_none() {
            remaining.push(object.name.as_str());
        }
    }
    let (remaining, timeout) = (remaining.join(", "), timeout.as_secs());
    ensure!(
        remaining.is_empty(),
        "{remaining} is still terminating after {timeout} s; run `xebec describe` to see what it is waiting for"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recreated_object_has_a_new_identity_even_with_the_same_uid() {
        let pod =
            |uid: &str, created: &str| json!({"kind": "Pod", "metadata": {"uid": uid, "creationTimestamp": created}});
        let before = identity(&pod("a", "2026-12-21T01:00:00Z"));
        assert!(before.is_some());
        assert_eq!(before, identity(&pod("a", "2026-12-21T01:00:00Z")));
        assert_ne!(before, identity(&pod("a", "2026-12-21T01:00:03Z")));
        assert_ne!(before, identity(&pod("b", "2026-12-21T01:00:00Z")));
        assert_eq!(identity(&json!({"kind": "Status", "metadata": {}})), None);
    }
}
