//! Views, sets or edits the last-applied annotation of `kubectl apply`, without changing the rest of the object.

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use xebec_proto::v1::Representation;

use crate::args::{
    Connection, DryRun, EditLastArguments, LastAppliedCommand, Output, SetLastArguments, ViewLastArguments,
};
use crate::client::{Kinds, Session};
use crate::commands::basic::edit;
use crate::commands::selection::{SelectedObject, choose};
use crate::commands::tally::Tally;
use crate::commands::{files, show_as};
use crate::manifest::Manifest;
use crate::manifest::parse_fragment;
use crate::merge::{self, LAST_APPLIED};
use crate::print;

pub(super) async fn run(connection: &Connection, command: LastAppliedCommand) -> Result<()> {
    match command {
        LastAppliedCommand::View(arguments) => view(connection, &arguments).await,
        LastAppliedCommand::Set(arguments) => set(connection, &arguments).await,
        LastAppliedCommand::Edit(arguments) => edit(connection, &arguments).await,
    }
}

/// Returns the object and its last applied configuration.
async fn get_last_applied(session: &Session, selected: &SelectedObject) -> Result<(Value, Value)> {
    let object = session.get(selected.target.clone(), Representation::Object).await?;
    let last = merge::last_applied(&object);
    ensure!(
        !last.is_null(),
        "no last-applied-configuration annotation found on resource: {}; server-side apply does not write \
         this annotation",
        selected.name
    );
    Ok((object, last))
}

async fn view(connection: &Connection, arguments: &ViewLastArguments) -> Result<()> {
    let (session, chosen, mut tally) = choose(connection, &arguments.choice).await?;
    let output = if arguments.output == "json" { Output::Json } else { Output::Yaml };
    for selected in &chosen {
        if let Some((_, last)) = tally.count_value("shown", get_last_applied(&session, selected).await)? {
            print::out(&print::document(&last, output)?)?;
        }
    }
    tally.finish()
}

/// Returns a patch that sets only the annotation.
fn patch(config: &Value) -> Value {
    let annotated = merge::with_last_applied(config);
    json!({ "metadata": { "annotations": { LAST_APPLIED: annotated["metadata"]["annotations"][LAST_APPLIED] } } })
}

async fn set(connection: &Connection, arguments: &SetLastArguments) -> Result<()> {
    let (session, kinds, manifests) = files::open(connection, arguments.files.require_any()?).await?;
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
    for selected in &chosen {
        let edited = edit_one(&session, selected, arguments).await;
        tally.count(edited.with_context(|| format!("edit {}", selected.name)))?;
    }
    tally.finish()
}

async fn edit_one(session: &Session, selected: &SelectedObject, arguments: &EditLastArguments) -> Result<&'static str> {
    let (_, last) = get_last_applied(session, selected).await?;
    let send = async |edited: &str| {
        let config: Value = parse_fragment(edited)?;
        ensure!(config.is_object(), "the configuration must be an object");
        session.merge(selected.target.clone(), &patch(&config), false).await
    };
    let text = print::document(&last, Output::Yaml)?;
    let Some(object) = edit::edit_until_accepted(&text, arguments.windows_line_endings, send).await? else {
        return Ok("unchanged");
    };
    show_as(&selected.name, &arguments.printing, "edited", &object, DryRun::None)?;
    Ok("edited")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_annotation_changes() {
        let config = json!({"kind": "ConfigMap", "metadata": {"name": "a"}, "data": {"a": "b"}});
        let patch = patch(&config);
        assert_eq!(patch.as_object().unwrap().len(), 1);
        assert_eq!(merge::last_applied(&patch), config);
    }
}
