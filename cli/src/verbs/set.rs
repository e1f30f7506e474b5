//! `xebec set`: what pods are made of, changed in pods and in templates.
//!
//! Each command is a function from an object to a strategic patch of it; here that is laid over everything that is meant.

mod account;
mod env;
mod image;
mod resources;
mod selector;
mod subject;
mod template;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use xebec_api::patch::PatchKind;
use xebec_proto::v1::Representation;
use xebec_proto::v1::patch_request::Type;

use super::laid::patched;
use super::selection::{SelectedObject, choose, needs_no_cluster};
use super::show;
use super::tally::Tally;
use crate::args::{Connection, DryRun, PodsArguments, SetCommand};
use crate::client::Session;
use crate::manifest;

/// Runs it.
pub(crate) async fn run(connection: &Connection, command: SetCommand) -> Result<()> {
    match command {
        SetCommand::Image(arguments) => image::run(connection, arguments).await,
        SetCommand::Env(arguments) => env::run(connection, arguments).await,
        SetCommand::Resources(arguments) => resources::run(connection, &arguments).await,
        SetCommand::Serviceaccount(arguments) => account::run(connection, arguments).await,
        SetCommand::Selector(arguments) => selector::run(connection, arguments).await,
        SetCommand::Subject(arguments) => subject::run(connection, &arguments).await,
    }
}

/// A change of what pods are made of.
struct ObjectPatch<'a> {
    /// `image updated`
    done: &'static str,
    /// From an object to its strategic patch.
    patch: &'a dyn Fn(&Value) -> Result<Value>,
}

/// Makes the change in all that is meant. What is so already is not spoken of.
async fn change(connection: &Connection, arguments: &PodsArguments, change: &ObjectPatch<'_>) -> Result<()> {
    if arguments.local {
        return change_files(arguments, change);
    }
    let (session, chosen, mut tally) = choose(connection, &arguments.choice).await?;
    let session = session.writing(&arguments.outcome.writing);
    for one in &chosen {
        let changed = change_one(&session, one, arguments, change).await;
        tally.count(changed.with_context(|| one.name.clone()))?;
    }
    tally.finish_as(arguments.outcome.dry_run)
}

async fn change_one(
    session: &Session,
    one: &SelectedObject,
    arguments: &PodsArguments,
    change: &ObjectPatch<'_>,
) -> Result<&'static str> {
    let dry_run = arguments.outcome.dry_run;
    let before = session.get(one.target.clone(), Representation::Object).await?;
    let patch = (change.patch)(&before)?;
    let mut after = patched(&before, PatchKind::Strategic, &patch)?;
    if after == before {
        return Ok("unchanged");
    }
    if dry_run != DryRun::Client {
        after = session.patch(one.target.clone(), Type::Strategic, &patch, dry_run == DryRun::Server).await?;
    }
    show(&arguments.outcome.printing, change.done, after, dry_run)?;
    Ok("updated")
}

fn change_files(arguments: &PodsArguments, change: &ObjectPatch<'_>) -> Result<()> {
    let files = needs_no_cluster(&arguments.choice, arguments.outcome.dry_run)?;
    let mut tally = Tally::default();
    for manifest in manifest::read_all(files)? {
        let patch = (change.patch)(&manifest.object);
        let after = patch.and_then(|patch| patched(&manifest.object, PatchKind::Strategic, &patch));
        let shown = after
            .with_context(|| manifest.origin.clone())
            .and_then(|after| show(&arguments.outcome.printing, change.done, after, arguments.outcome.dry_run));
        tally.count(shown.map(|()| "updated"))?;
    }
    tally.finish()
}

/// Objects come first, then what is changed in them: `deployment/web app=web:2`.
fn split(mut words: Vec<String>, what: &str) -> Result<(Vec<String>, Vec<String>)> {
    let is_change = |word: &String| word.find('=').is_some_and(|at| at > 0) || word.ends_with('-');
    let first = words.iter().position(is_change).unwrap_or(words.len());
    let changes = words.split_off(first);
    let stray = changes.iter().find(|word| !is_change(word));
    ensure!(stray.is_none(), "all resources must be specified before {what} changes: {}", changes.join(" "));
    Ok((words, changes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_come_before_changes() {
        let split = |line: &str| split(line.split(' ').map(str::to_owned).collect(), "image").ok();
        let (objects, changes) = split("deploy web a=b c- -").expect("good");
        assert_eq!((objects.join(" "), changes.join(" ")), ("deploy web".to_owned(), "a=b c- -".to_owned()));
        assert_eq!(split("deploy/web a=b pod/x"), None);
    }
}
