//! What `kubectl apply` keeps with an object: shown, set, or changed by hand. The object itself stays as it is.

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use xebec_proto::v1::Representation;

use crate::args::{
    Connection, DryRun, EditLastArguments, LastAppliedCommand, Output, SetLastArguments, ViewLastArguments,
};
use crate::client::{Kinds, Session};
use crate::manifest::Manifest;
use crate::merge::{self, LAST_APPLIED};
use crate::verbs::selection::{SelectedObject, choose};
use crate::verbs::tally::Tally;
use crate::verbs::{edit, files, show_as};
use crate::{print, yaml};

/// Runs one.
pub(super) async fn run(connection: &Connection, command: LastAppliedCommand) -> Result<()> {
    match command {
        LastAppliedCommand::View(arguments) => view(connection, &arguments).await,
        LastAppliedCommand::Set(arguments) => set(connection, &arguments).await,
        LastAppliedCommand::Edit(arguments) => edit(connection, &arguments).await,
    }
}

/// The object, and what it says of the last time.
async fn kept(session: &Session, one: &SelectedObject) -> Result<(Value, Value)> {
    let object = session.get(one.target.clone(), Representation::Object).await?;
    let last = merge::last_applied(&object);
    ensure!(
        !last.is_null(),
        "no last-applied-configuration annotation found on resource: {}; who applies with the cluster's merge leaves none",
        one.name
    );
    Ok((object, last))
}

async fn view(connection: &Connection, arguments: &ViewLastArguments) -> Result<()> {
    let (session, chosen, mut tally) = choose(connection, &arguments.choice).await?;
    let output = if arguments.output == "json" { Output::Json } else { Output::Yaml };
    for one in &chosen {
        if let Some((_, last)) = tally.keep("shown", kept(&session, one).await)? {
            print::out(&print::document(&last, output)?)?;
        }
    }
    tally.finish()
}

/// The patch that keeps this, and changes nothing else.
fn patch(config: &Value) -> Value {
    let remembering = merge::remember(config);
    json!({ "metadata": { "annotations": { LAST_APPLIED: remembering["metadata"]["annotations"][LAST_APPLIED] } } })
}

async fn set(connection: &Connection, arguments: &SetLastArguments) -> Result<()> {
    let (session, kinds, manifests) = files::open(connection, arguments.files.needed()?).await?;
    let session = session.writing(&arguments.outcome.writing);
    let mut tally = Tally::default();
    for manifest in &manifests {
        tally.count(set_one(&session, &kinds, manifest, arguments).await)?;
    }
    tally.finish_as(arguments.outcome.dry_run)
}

async fn set_one(
    session: &Session,
    kinds: &Kinds,
    manifest: &Manifest,
    arguments: &SetLastArguments,
) -> Result<&'static str> {
    let (name, target) = files::address(session, kinds, manifest)?;
    let mut object = session.get(target.clone(), Representation::Object).await?;
    if merge::last_applied(&object).is_null() && !arguments.create_annotation {
        bail!(
            "no last-applied-configuration annotation found on resource: {name}, \
             to create the annotation, run the command with --create-annotation"
        );
    }
    let dry_run = arguments.outcome.dry_run;
    if dry_run != DryRun::Client {
        object = session.merge(target, &patch(&manifest.object), dry_run == DryRun::Server).await?;
    }
    show_as(&name, &arguments.outcome.printing, "configured", &object, dry_run)?;
    Ok("configured")
}

async fn edit(connection: &Connection, arguments: &EditLastArguments) -> Result<()> {
    let (session, chosen, mut tally) = choose(connection, &arguments.choice).await?;
    let session = session.writing(&arguments.writing);
    for one in &chosen {
        let edited = edit_one(&session, one, arguments).await;
        tally.count(edited.with_context(|| format!("edit {}", one.name)))?;
    }
    tally.finish()
}

async fn edit_one(session: &Session, one: &SelectedObject, arguments: &EditLastArguments) -> Result<&'static str> {
    let (_, last) = kept(session, one).await?;
    let send = async |edited: &str| {
        let config: Value = yaml::one(edited)?;
        ensure!(config.is_object(), "a configuration is an object with its fields");
        session.merge(one.target.clone(), &patch(&config), false).await
    };
    let text = print::document(&last, Output::Yaml)?;
    let Some(object) = edit::by_hand(&text, arguments.windows_line_endings, send).await? else {
        return Ok("unchanged");
    };
    show_as(&one.name, &arguments.printing, "edited", &object, DryRun::None)?;
    Ok("edited")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_annotation_changes() {
        let config = json!({"kind": "ConfigMap", "metadata": {"name": "a"}, "data": {"a": "b"}});
        let patch = patch(&config);
        assert_eq!(patch.as_object().expect("an object").len(), 1);
        assert_eq!(merge::last_applied(&patch), config);
    }
}
