//! `xebec delete`: say goodbye, and by default wait until they are gone.

mod grace;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::selection::{SelectedObject, choose};
use super::tally::Tally;
use super::until::until;
use super::why::allowed;
use super::{NOTHING, confirm, raw};
use crate::args::{Cascade, Connection, DeleteArguments, DeletionOptions, DryRun};
use crate::client::{self, Session};
use crate::print;

/// After so long, people are told that something still keeps an object.
const LONG: Duration = Duration::from_secs(60);

/// How objects are deleted.
pub(super) struct DeletePolicy {
    /// What people say of it.
    pub(super) deletion: DeletionOptions,
    /// Whether anything is done.
    pub(super) dry_run: DryRun,
    /// What is gone already is no error.
    pub(super) is_lenient: bool,
    /// What is printed of each.
    pub(super) says: DeleteOutput,
}

impl DeletePolicy {
    /// Refuses what contradicts itself, before anything is done.
    pub(super) fn check(&self) -> Result<()> {
        grace::period(&self.deletion).map(drop)
    }
}

/// What is printed of an object that goes.
#[derive(Clone, Copy)]
pub(super) enum DeleteOutput {
    /// A sentence with this word.
    Done(&'static str),
    /// Its name.
    Name,
    /// Nothing.
    Nothing,
}

/// Runs it.
pub(crate) async fn run(connection: &Connection, arguments: DeleteArguments) -> Result<()> {
    if let Some(path) = &arguments.raw {
        return raw::delete(connection, path).await;
    }
    grace::period(&arguments.deletion)?; // What contradicts itself is told before anybody is asked.
    let (session, mut chosen, mut tally) = choose(connection, &arguments.choice).await?;
    if !arguments.choice.files.files.is_empty() {
        chosen.reverse(); // What was made last goes first.
    }
    if arguments.interactive && !chosen.is_empty() && !is_agreed(&chosen)? {
        return tally.finish();
    }
    let manner = DeletePolicy {
        deletion: arguments.deletion,
        dry_run: arguments.dry_run,
        // Who has chosen by label does not mean one that has gone since.
        is_lenient: arguments.ignore_not_found || arguments.choice.all || arguments.choice.filter.selector.is_some(),
        says: if arguments.output.is_some() { DeleteOutput::Name } else { DeleteOutput::Done("deleted") },
    };
    remove(&session, chosen, &manner, &mut tally).await?;
    // Where only names are wanted, there is none.
    if tally.is_empty() && arguments.output.is_none() {
        print::line(NOTHING)?;
    }
    tally.finish_as(arguments.dry_run)
}

/// Asks the person at the terminal.
fn is_agreed(chosen: &[SelectedObject]) -> Result<bool> {
    let names: String = chosen.iter().map(|one| format!("{}\n", one.name)).collect();
    print::note(&print::escape(&format!(
        "You are about to delete the following {} resource(s):\n{names}",
        chosen.len()
    )));
    let is_yes = print::agreed("Do you want to continue? (y/N)\n")?;
    if !is_yes {
        print::note("deletion is cancelled");
    }
    Ok(is_yes)
}

/// Deletes them, and waits for that unless somebody wants it otherwise.
pub(super) async fn remove(
    session: &Session,
    chosen: Vec<SelectedObject>,
    manner: &DeletePolicy,
    tally: &mut Tally,
) -> Result<()> {
    let grace = grace::period(&manner.deletion)?;
    grace::warn(grace);
    let terminating = delete_all(session, chosen, manner, &options(manner, grace), tally).await?;
    if manner.deletion.wait && !manner.deletion.no_wait && manner.dry_run == DryRun::None {
        // Who may delete, and not look, is done.
        tally.fail_if(allowed(wait(session, &terminating, manner.deletion.timeout.0).await).map(drop))?;
    }
    Ok(())
}

/// Those that are still there, each with what tells it from another of its name.
async fn delete_all(
    session: &Session,
    chosen: Vec<SelectedObject>,
    manner: &DeletePolicy,
    options: &Value,
    tally: &mut Tally,
) -> Result<Vec<(SelectedObject, String)>> {
    let mut terminating = Vec::new();
    for one in chosen {
        let answer = delete(session, &one, options, manner).await;
        if manner.is_lenient && answer.as_ref().is_err_and(|error| client::is(error, tonic::Code::NotFound)) {
            continue;
        }
        let answer = tally.keep("deleted", answer)?;
        terminating.extend(answer.as_ref().and_then(identity).map(|identity| (one, identity)));
    }
    Ok(terminating)
}

async fn delete(session: &Session, one: &SelectedObject, options: &Value, manner: &DeletePolicy) -> Result<Value> {
    let answer = match manner.dry_run {
        DryRun::Client => Value::Null,
        _ => session.delete(one.target.clone(), options).await.with_context(|| format!("delete {}", one.name))?,
    };
    match manner.says {
        DeleteOutput::Done(done) => confirm(&one.name, done, manner.dry_run)?,
        DeleteOutput::Name => print::line(&print::escape(&one.name))?,
        DeleteOutput::Nothing => {}
    }
    Ok(answer)
}

fn options(manner: &DeletePolicy, grace: Option<u32>) -> Value {
    let cascade = match manner.deletion.cascade {
        Cascade::Background => "Background",
        Cascade::Foreground => "Foreground",
        Cascade::Orphan => "Orphan",
    };
    let mut options = json!({ "apiVersion": "v1", "kind": "DeleteOptions", "propagationPolicy": cascade });
    if let Some(seconds) = grace {
        options["gracePeriodSeconds"] = json!(seconds);
    }
    if manner.dry_run == DryRun::Server {
        options["dryRun"] = json!(["All"]);
    }
    options
}

/// Of an object that is still there; a Status says that it is gone. A pod that a node has from a file comes back with the same uid.
fn identity(answer: &Value) -> Option<String> {
    let metadata = &answer["metadata"];
    let is_there = answer["kind"] != "Status" && metadata["uid"].is_string();
    is_there.then(|| format!("{} {}", metadata["uid"], metadata["creationTimestamp"]))
}

async fn wait(session: &Session, terminating: &[(SelectedObject, String)], timeout: Duration) -> Result<()> {
    let start = Instant::now();
    let deadline = (!timeout.is_zero()).then(|| start + timeout);
    let soon = deadline.map_or(start + LONG, |deadline| deadline.min(start + LONG));
    let mut left = Vec::new();
    for (one, before) in terminating {
        // An object of the same name made anew is another.
        let is_gone = |object: Option<Value>| {
            let is_another = object.and_then(|object| identity(&object)).is_none_or(|now| now != *before);
            Ok(is_another.then_some(()))
        };
        let mut gone = until(session, &one.target, Some(soon), is_gone).await?;
        if gone.is_none() && deadline != Some(soon) {
            let told = format!("{} still terminates; `xebec describe` says what it waits for", one.name);
            print::note(&print::escape(&told));
            gone = until(session, &one.target, deadline, is_gone).await?;
        }
        if gone.is_none() {
            left.push(one.name.as_str());
        }
    }
    let (left, timeout) = (left.join(", "), timeout.as_secs());
    ensure!(left.is_empty(), "{left} still terminates after {timeout} s; `xebec describe` says what it waits for");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_made_anew_is_another_whatever_its_uid() {
        let pod = |uid: &str, made: &str| json!({"kind": "Pod", "metadata": {"uid": uid, "creationTimestamp": made}});
        let before = identity(&pod("a", "2026-12-21T01:00:00Z"));
        assert!(before.is_some());
        assert_eq!(before, identity(&pod("a", "2026-12-21T01:00:00Z")));
        assert_ne!(before, identity(&pod("a", "2026-12-21T01:00:03Z")));
        assert_ne!(before, identity(&pod("b", "2026-12-21T01:00:00Z")));
        assert_eq!(identity(&json!({"kind": "Status", "metadata": {}})), None);
    }
}
