//! Implements `xebec set`: updates specific fields of pods, pod templates and other objects.
//!
//! Each subcommand supplies a function from an object to a strategic merge patch; this module applies it to every
//! selected object.

mod account;
mod env;
mod image;
mod resources;
mod selector;
mod subject;
mod template;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use xebec_kinds::patch::PatchKind;
use xebec_kustomize::local_patch::patched;
use xebec_proto::v1::Representation;
use xebec_proto::v1::patch_request::Type;

use crate::args::{Connection, DryRun, SetCommand, SetTargetArguments};
use crate::client::Session;
use crate::commands::selection::{SelectedObject, choose, local_files};
use crate::commands::show;
use crate::commands::tally::Tally;
use crate::manifest;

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

/// The update that a subcommand makes.
struct ObjectPatch<'a> {
    /// The confirmation to print, such as `image updated`.
    done: &'static str,
    /// Returns the strategic merge patch for an object.
    patch: &'a dyn Fn(&Value) -> Result<Value>,
}

/// Applies the update to every selected object. Unchanged objects print nothing.
async fn change(connection: &Connection, arguments: &SetTargetArguments, change: &ObjectPatch<'_>) -> Result<()> {
    if arguments.local {
        return change_files(arguments, change);
    }
    let (session, chosen, mut tally) = choose(connection, &arguments.choice).await?;
    let session = session.writing(&arguments.outcome.writing);
    for selected in &chosen {
        let changed = change_one(&session, selected, arguments, change).await;
        tally.count(changed.with_context(|| selected.name.clone()))?;
    }
    tally.finish_as(arguments.outcome.dry_run)
}

async fn change_one(
    session: &Session,
    selected: &SelectedObject,
    arguments: &SetTargetArguments,
    change: &ObjectPatch<'_>,
) -> Result<&'static str> {
    let dry_run = arguments.outcome.dry_run;
    let before = session.get(selected.target.clone(), Representation::Object).await?;
    let patch = (change.patch)(&before)?;
    let mut after = patched(&before, PatchKind::Strategic, &patch)?;
    if after == before {
        return Ok("unchanged");
    }
    if dry_run != DryRun::Client {
        after = session.patch(selected.target.clone(), Type::Strategic, &patch, dry_run == DryRun::Server).await?;
    }
    show(&arguments.outcome.printing, change.done, after, dry_run)?;
    Ok("updated")
}

fn change_files(arguments: &SetTargetArguments, change: &ObjectPatch<'_>) -> Result<()> {
    let files = local_files(&arguments.choice, arguments.outcome.dry_run)?;
    let mut tally = Tally::default();
    for manifest in manifest::read_all(files)? {
        let patch = (change.patch)(&manifest.object);
        let after = patch.and_then(|patch| patched(&manifest.object, PatchKind::Strategic, &patch));
        let print_result = after
            .with_context(|| manifest.origin.clone())
            .and_then(|after| show(&arguments.outcome.printing, change.done, after, arguments.outcome.dry_run));
        tally.count(print_result.map(|()| "updated"))?;
    }
    tally.finish()
}

/// Splits the arguments into objects and the changes that follow them: `deployment/web app=web:2`.
fn split(mut words: Vec<String>, change_kind: &str) -> Result<(Vec<String>, Vec<String>)> {
    let is_change = |word: &String| word.find('=').is_some_and(|index| index > 0) || word.ends_with('-');
    let first = words.iter().position(is_change).unwrap_or(words.len());
    let changes = words.split_off(first);
    let stray = changes.iter().find(|word| !is_change(word));
    ensure!(stray.is_none(), "all resources must be specified before {change_kind} changes: {}", changes.join(" "));
    Ok((words, changes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_come_before_changes() {
        let split = |line: &str| split(line.split(' ').map(str::to_owned).collect(), "image").ok();
        let (objects, changes) = split("deploy web a=b c- -").unwrap();
        assert_eq!((objects.join(" "), changes.join(" ")), ("deploy web".to_owned(), "a=b c- -".to_owned()));
        assert_eq!(split("deploy/web a=b pod/x"), None);
    }
}
