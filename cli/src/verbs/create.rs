//! `xebec create`: new objects, from files or of flags.

mod access;
mod limits;
mod network;
mod objects;

use anyhow::{Context, Result, ensure};
use http::Method;
use serde_json::Value;
use xebec_proto::v1::Representation;

pub(in crate::verbs) use access::{subjects, united};

use super::selection::SelectedObject;
use super::tally::Tally;
use super::{edit, files, raw, selection, show};
use crate::args::{Connection, CreateArguments, CreateCommand, DryRun, Files, Outcome, Output};
use crate::client::{Kinds, Session};
use crate::manifest::{self, Manifest};
use crate::{merge, print};

/// Runs it, in the order of the files.
pub(crate) async fn run(connection: &Connection, arguments: CreateArguments) -> Result<()> {
    if let Some(made) = &arguments.made {
        return make(connection, made, &arguments).await;
    }
    let files = arguments.files.needed()?;
    if let Some(path) = &arguments.raw {
        return raw::send(connection, Method::POST, path, files).await;
    }
    let (session, kinds, mut manifests) = files::open(connection, files).await?;
    manifests.retain(selection::labelled(arguments.selector.as_deref())?);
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
        tally.count(one(session, kinds, manifest, arguments).await)?;
    }
    tally.finish_as(arguments.outcome.dry_run)
}

/// All of them in one text, whose objects are created once all are as they should be.
async fn create_edited(
    session: &Session,
    kinds: &Kinds,
    manifests: &[Manifest],
    arguments: &CreateArguments,
) -> Result<()> {
    let texts = manifests.iter().map(|manifest| print::document(&manifest.object, Output::Yaml));
    let text = texts.collect::<Result<Vec<_>>>()?.join("---\n");
    let read = async |edited: &str| {
        let manifests = manifest::parse(edited, "what was edited")?;
        manifests.iter().try_for_each(|manifest| files::kind(kinds, manifest).map(|_| ()))?;
        anyhow::Ok(manifests)
    };
    match edit::by_hand(&text, arguments.windows_line_endings, read).await? {
        Some(manifests) => create_all(session, kinds, &manifests, arguments).await,
        None => Ok(()),
    }
}

/// What is only to be shown needs no cluster, unless the cluster knows what is in it.
async fn make(connection: &Connection, made: &CreateCommand, arguments: &CreateArguments) -> Result<()> {
    let mut object = objects::object(made)?;
    let asks = match made {
        CreateCommand::Role(_) => true,
        CreateCommand::Clusterrole(given) => !given.rule.resource.is_empty(),
        CreateCommand::Job(given) => given.from.is_some(),
        _ => false,
    };
    let outcome = &arguments.outcome;
    if outcome.dry_run == DryRun::Client && !asks {
        return show(&outcome.printing, "created", object, DryRun::Client);
    }
    let (session, kinds, _) = files::open(connection, &Files::default()).await?;
    let session = session.writing(&outcome.writing);
    match made {
        CreateCommand::Role(given) => object["rules"] = access::rules(&given.rule, &kinds)?,
        CreateCommand::Clusterrole(given) if asks => object["rules"] = access::rules(&given.rule, &kinds)?,
        CreateCommand::Job(given) => {
            if let Some(from) = &given.from {
                object = objects::job_of(&cron_job(&session, &kinds, from).await?, &given.name);
            }
        }
        CreateCommand::Token(account) => return token(&session, &kinds, &account.name, &object, arguments).await,
        _ => {}
    }
    one(&session, &kinds, &Manifest { object, origin: "flags".to_owned() }, arguments).await.map(drop)
}

async fn cron_job(session: &Session, kinds: &Kinds, from: &str) -> Result<Value> {
    let (word, name) = from.split_once('/').context("--from takes cronjob/NAME")?;
    let kind = kinds.find(word)?;
    ensure!(kind.plural == "cronjobs", "--from: {word} makes no Jobs; a CronJob does");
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
    let answer = session.create(target, request, arguments.outcome.dry_run == DryRun::Server).await?;
    match print::formatted(&answer, &arguments.outcome.printing)? {
        Some(text) => print::out(&text),
        None => print::line(answer["status"]["token"].as_str().unwrap_or_default()),
    }
}

/// Creates what a command has made for an object, in the object's namespace.
pub(super) async fn beside(
    session: &Session,
    kinds: &Kinds,
    object: &SelectedObject,
    mut made: Value,
    outcome: &Outcome,
    done: &'static str,
) -> Result<&'static str> {
    if outcome.dry_run != DryRun::Client {
        let text = |field: &str| made[field].as_str().unwrap_or_default();
        let kind = kinds.find_manifest(text("apiVersion"), text("kind"))?;
        let target = session.target(kind, Some(&object.target.namespace), print::name(&made));
        made = session.create(target, &made, outcome.dry_run == DryRun::Server).await?;
    }
    show(&outcome.printing, done, made, outcome.dry_run)?;
    Ok(done)
}

async fn one(
    session: &Session,
    kinds: &Kinds,
    manifest: &Manifest,
    arguments: &CreateArguments,
) -> Result<&'static str> {
    let (name, target) = files::address(session, kinds, manifest)?;
    let dry_run = arguments.outcome.dry_run;
    let object = if arguments.save_config { merge::remember(&manifest.object) } else { manifest.object.clone() };
    let created = match dry_run {
        DryRun::Client => object,
        _ => {
            let created = session.create(target, &object, dry_run == DryRun::Server).await;
            created.with_context(|| format!("create {name}"))?
        }
    };
    // The server completes a `generateName`.
    show(&arguments.outcome.printing, "created", created, dry_run)?;
    Ok("created")
}
