//! Implements `xebec create`: creates objects from files or from flags.

mod limits;
mod network;
mod objects;
mod rbac;

use std::io::IsTerminal;

use anyhow::{Context, Result, ensure};
use http::Method;
pub(in crate::commands) use rbac::{merge_subjects, subjects};
use serde_json::Value;
use xebec_proto::v1::Representation;

use super::edit;
use crate::args::{Connection, CreateArguments, CreateCommand, DryRun, Files, MutationFlags, Output};
use crate::client::{Kinds, Session};
use crate::commands::selection::SelectedObject;
use crate::commands::tally::Tally;
use crate::commands::{files, raw, selection, show};
use crate::manifest::{self, Manifest};
use crate::{merge, print};

/// Creates the objects in file order.
pub(crate) async fn run(connection: &Connection, arguments: CreateArguments) -> Result<()> {
    if let Some(subcommand) = &arguments.made {
        return create_from_flags(connection, subcommand, &arguments).await;
    }
    let files = arguments.files.require_any()?;
    if let Some(path) = &arguments.raw {
        return raw::send(connection, Method::POST, path, files).await;
    }
    let (session, kinds, mut manifests) = files::open(connection, files).await?;
    manifests.retain(selection::labelled(arguments.selector.as_deref())?);
    for manifest in &mut manifests {
        if manifest.namespace().is_none() && files::kind(&kinds, manifest).is_ok_and(|kind| kind.namespaced) {
            manifest.object["metadata"]["namespace"] = session.namespace().into();
        }
    }
    let session = session.writing(&arguments.outcome.writing);
    if arguments.edit {
        return create_edited(&session, &kinds, &manifests, &arguments).await;
    }
    create_all(&session, &kinds, &manifests, &arguments).await
}

async fn create_all(
    session: &Session,
    kinds: &Kinds,
    manifests: &[Manifest],
    arguments: &CreateArguments,
) -> Result<()> {
    let mut tally = Tally::default();
    for manifest in manifests {
        tally.count(create_one(session, kinds, manifest, arguments).await)?;
    }
    tally.finish_as(arguments.outcome.dry_run)
}

/// Opens all manifests in one editor session, and creates them once all are valid.
async fn create_edited(
    session: &Session,
    kinds: &Kinds,
    manifests: &[Manifest],
    arguments: &CreateArguments,
) -> Result<()> {
    let texts = manifests.iter().map(|manifest| print::document(&manifest.object, Output::Yaml));
    let text = texts.collect::<Result<Vec<_>>>()?.join("---\n");
    let read = async |edited: &str| {
        let manifests = manifest::parse(edited, "the edited text")?;
        manifests.iter().try_for_each(|manifest| files::kind(kinds, manifest).map(|_| ()))?;
        anyhow::Ok(manifests)
    };
    match edit::edit_until_accepted(&text, arguments.windows_line_endings, read).await? {
        Some(manifests) => create_all(session, kinds, &manifests, arguments).await,
        None => Ok(()),
    }
}

/// Creates an object from flags. A client-side dry run needs no cluster, unless building the object does.
async fn create_from_flags(
    connection: &Connection,
    subcommand: &CreateCommand,
    arguments: &CreateArguments,
) -> Result<()> {
    let mut object = objects::object(subcommand)?;
    let needs_cluster = match subcommand {
        CreateCommand::Role(_) => true,
        CreateCommand::Clusterrole(options) => !options.rule.resource.is_empty(),
        CreateCommand::Job(options) => options.from.is_some(),
        _ => false,
    };
    let outcome = &arguments.outcome;
    if outcome.dry_run == DryRun::Client && !needs_cluster {
        set_explicit_namespace(connection, &mut object);
        return show(&outcome.printing, "created", object, DryRun::Client);
    }
    let (session, kinds, _) = files::open(connection, &Files::default()).await?;
    let session = session.writing(&outcome.writing);
    match subcommand {
        CreateCommand::Role(options) => object["rules"] = rbac::rules(&options.rule, &kinds)?,
        CreateCommand::Clusterrole(options) if needs_cluster => object["rules"] = rbac::rules(&options.rule, &kinds)?,
        CreateCommand::Job(options) => {
            if let Some(from) = &options.from {
                object = objects::job_of(&cron_job(&session, &kinds, from).await?, &options.name);
            }
        }
        CreateCommand::Token(account) => return token(&session, &kinds, &account.name, &object, arguments).await,
        _ => {}
    }
    set_explicit_namespace(connection, &mut object);
    create_one(&session, &kinds, &Manifest { object, origin: "flags".to_owned() }, arguments).await.map(drop)
}

/// Writes `-n` into a generated object, so that `--dry-run=client -o yaml | xebec apply -f -` keeps the namespace.
pub(super) fn set_explicit_namespace(connection: &Connection, object: &mut Value) {
    let text = |field: &str| object[field].as_str().unwrap_or_default();
    let is_namespaced =
        xebec_kinds::kinds::find_api_version(text("apiVersion"), text("kind")).is_some_and(|kind| kind.is_namespaced());
    if let Some(namespace) = connection.namespace.as_deref().filter(|name| is_namespaced && !name.is_empty()) {
        object["metadata"]["namespace"] = namespace.into();
    }
}

async fn cron_job(session: &Session, kinds: &Kinds, from: &str) -> Result<Value> {
    let (word, name) = from.split_once('/').context("--from must be cronjob/NAME")?;
    let kind = kinds.find(word)?;
    ensure!(kind.plural == "cronjobs", "--from: cannot create a Job from {word}; expected a CronJob");
    session.get(session.target(kind, None, name), Representation::Object).await
}

async fn token(
    session: &Session,
    kinds: &Kinds,
    account: &str,
    request: &Value,
    arguments: &CreateArguments,
) -> Result<()> {
    let mut target = session.target(kinds.find("serviceaccounts")?, None, account);
    target.subresource = "token".to_owned();
    let response = session.create(target, request, arguments.outcome.dry_run == DryRun::Server).await?;
    match print::formatted(&response, &arguments.outcome.printing)? {
        Some(text) => print::out(&text),
        None if !std::io::stdout().is_terminal() => {
            print::out(response["status"]["token"].as_str().unwrap_or_default())
        }
        None => print::line(response["status"]["token"].as_str().unwrap_or_default()),
    }
}

/// Creates an object generated for `object`, in the same namespace.
pub(in crate::commands) async fn create_for(
    session: &Session,
    kinds: &Kinds,
    object: &SelectedObject,
    mut generated: Value,
    outcome: &MutationFlags,
    done: &'static str,
) -> Result<&'static str> {
    if outcome.dry_run != DryRun::Client {
        let text = |field: &str| generated[field].as_str().unwrap_or_default();
        let kind = kinds.find_manifest(text("apiVersion"), text("kind"))?;
        let target = session.target(kind, Some(&object.target.namespace), print::name(&generated));
        generated = session.create(target, &generated, outcome.dry_run == DryRun::Server).await?;
    }
    show(&outcome.printing, done, generated, outcome.dry_run)?;
    Ok(done)
}

async fn create_one(
    session: &Session,
    kinds: &Kinds,
    manifest: &Manifest,
    arguments: &CreateArguments,
) -> Result<&'static str> {
    let (name, target) = files::address(session, kinds, manifest)?;
    let dry_run = arguments.outcome.dry_run;
    let object =
        if arguments.save_config { merge::with_last_applied(&manifest.object) } else { manifest.object.clone() };
    let created = match dry_run {
        DryRun::Client => object,
        _ => {
            let created =
                session.create(target, &manifest::without_server_fields(&object), dry_run == DryRun::Server).await;
            created.with_context(|| format!("create {name}"))?
        }
    };
    // The server completes a `generateName`.
    show(&arguments.outcome.printing, "created", created, dry_run)?;
    Ok("created")
}
