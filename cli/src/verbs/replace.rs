//! `xebec replace`: objects as files say, all of them, in place of those that are there.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use http::Method;
use serde_json::Value;
use xebec_proto::v1::{Representation, Target};

use super::delete::{DeleteOutput, DeletePolicy};
use super::selection::SelectedObject;
use super::tally::Tally;
use super::{delete, files, raw, show};
use crate::args::{Connection, DeletionOptions, DryRun, ReplaceArguments, Span};
use crate::client::{Kinds, Session};
use crate::manifest::Manifest;
use crate::merge;

/// To wait for objects that are made anew.
const PATIENCE: Span = Span(Duration::from_secs(300));

/// Runs it, in the order of the files.
pub(crate) async fn run(connection: &Connection, arguments: ReplaceArguments) -> Result<()> {
    check(&arguments)?;
    if let Some(path) = &arguments.raw {
        return raw::send(connection, Method::PUT, path, arguments.files.needed()?).await;
    }
    let (session, kinds, manifests) = files::open(connection, arguments.files.needed()?).await?;
    let session = session.writing(&arguments.outcome.writing);
    let mut tally = Tally::default();
    if arguments.force {
        let addresses = manifests.iter().map(|manifest| files::address(&session, &kinds, manifest));
        let chosen = addresses
            .map(|found| found.map(|(name, target)| SelectedObject { name, target }))
            .collect::<Result<_>>()?;
        delete::remove(&session, chosen, &deletion(&arguments), &mut tally).await?;
        if tally.has_failed() {
            return tally.finish_as(arguments.outcome.dry_run);
        }
    }
    for manifest in &manifests {
        tally.count(one(&session, &kinds, manifest, &arguments).await)?;
    }
    tally.finish_as(arguments.outcome.dry_run)
}

/// What kubectl refuses, in its words; and a part that is to be replaced by deleting the whole.
fn check(arguments: &ReplaceArguments) -> Result<()> {
    let asks = |seconds: i64| seconds >= 0;
    ensure!(arguments.force || !arguments.grace_period.is_some_and(asks), "--grace-period must have --force specified");
    ensure!(arguments.force || arguments.timeout.is_none(), "--timeout must have --force specified");
    ensure!(arguments.force || !arguments.wait, "--wait must have --force specified");
    let is_dry = arguments.outcome.dry_run != DryRun::None;
    ensure!(!arguments.force || !is_dry, "--dry-run can not be used when --force is set");
    let is_part = arguments.subresource.is_some();
    ensure!(
        !arguments.force || !is_part,
        "--subresource can not be used when --force is set: it would delete the object"
    );
    Ok(())
}

/// How objects go that are made anew.
fn deletion(arguments: &ReplaceArguments) -> DeletePolicy {
    let deletion = DeletionOptions {
        cascade: arguments.cascade,
        grace_period: arguments.grace_period,
        now: false,
        force: false,
        wait: true,
        no_wait: false,
        timeout: arguments.timeout.unwrap_or(PATIENCE),
    };
    DeletePolicy { deletion, dry_run: DryRun::None, is_lenient: true, says: DeleteOutput::Done("deleted") }
}

async fn one(
    session: &Session,
    kinds: &Kinds,
    manifest: &Manifest,
    arguments: &ReplaceArguments,
) -> Result<&'static str> {
    let (name, mut target) = files::address(session, kinds, manifest)?;
    let mut object = if arguments.save_config { merge::remember(&manifest.object) } else { manifest.object.clone() };
    let dry_run = arguments.outcome.dry_run;
    let replaced = match dry_run {
        DryRun::Client => Ok(object),
        _ if arguments.force => {
            forget_revision(&mut object);
            session.create(target, &object, false).await
        }
        _ => {
            target.subresource = arguments.subresource.clone().unwrap_or_default();
            update(session, target, object, dry_run == DryRun::Server).await
        }
    };
    let failed = || match arguments.force {
        true => format!("{name} is deleted, and was not created anew"),
        false => format!("replace {name}"),
    };
    show(&arguments.outcome.printing, "replaced", replaced.with_context(failed)?, dry_run)?;
    Ok("replaced")
}

/// A file that names no revision means the object as it is now. Custom kinds want to be told which that is.
async fn update(session: &Session, target: Target, mut object: Value, dry_run: bool) -> Result<Value> {
    if object["metadata"]["resourceVersion"].is_null() {
        let current = session.get(target.clone(), Representation::Object).await?;
        object["metadata"]["resourceVersion"] = current["metadata"]["resourceVersion"].clone();
    }
    session.update(target, &object, dry_run).await
}

/// Files are often what `get -o yaml` has printed, and a new object has no revision.
fn forget_revision(object: &mut Value) {
    if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.remove("resourceVersion");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Arguments, ChangeCommand, Command};
    use clap::Parser;

    #[test]
    fn only_who_deletes_has_time_for_it() {
        let check = |flags: &str| {
            let line = format!("xebec replace -f a.yaml {flags}");
            match Arguments::parse_from(line.split_whitespace()).command {
                Command::Change(ChangeCommand::Replace(arguments)) => check(&arguments).is_ok(),
                _ => panic!("{line} replaces"),
            }
        };
        for (flags, good) in [
            ("", true),
            ("--force --grace-period=5 --timeout=1m", true),
            ("--grace-period=-1", true),
            ("--grace-period=5", false),
            ("--timeout=1m", false),
            ("--force --dry-run=client", false),
            ("--subresource=status", true),
            ("--force --subresource=status", false),
        ] {
            assert_eq!(check(flags), good, "{flags}");
        }
    }
}
