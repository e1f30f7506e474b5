//! Implements `xebec replace`: replaces whole objects with their manifests.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use http::Method;
use serde_json::Value;
use xebec_proto::v1::{Representation, Target};

use crate::args::{Connection, DeletionOptions, DryRun, ReplaceArguments, Span};
use crate::client::{Kinds, Session};
use crate::commands::basic::delete;
use crate::commands::basic::delete::{DeleteOutput, DeletePolicy};
use crate::commands::selection::SelectedObject;
use crate::commands::tally::Tally;
use crate::commands::{files, raw, show};
use crate::manifest::Manifest;
use crate::merge;

/// Default timeout for the deletion with `--force`.
const DEFAULT_DELETE_TIMEOUT: Span = Span(Duration::from_secs(300));

/// Replaces the objects in file order.
pub(crate) async fn run(connection: &Connection, arguments: ReplaceArguments) -> Result<()> {
    check(&arguments)?;
    if let Some(path) = &arguments.raw {
        return raw::send(connection, Method::PUT, path, arguments.files.require_any()?).await;
    }
    let (session, kinds, manifests) = files::open(connection, arguments.files.require_any()?).await?;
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
        tally.count(replace_one(&session, &kinds, manifest, &arguments).await)?;
    }
    tally.finish_as(arguments.outcome.dry_run)
}

/// Validates the flags with kubectl's messages, and rejects `--force` on a subresource, which would delete the whole
/// object.
fn check(arguments: &ReplaceArguments) -> Result<()> {
    let is_set = |seconds: i64| seconds >= 0;
    ensure!(
        arguments.force || !arguments.grace_period.is_some_and(is_set),
        "--grace-period must have --force specified"
    );
    ensure!(arguments.force || arguments.timeout.is_none(), "--timeout must have --force specified");
    ensure!(arguments.force || !arguments.wait, "--wait must have --force specified");
    let is_dry = arguments.outcome.dry_run != DryRun::None;
    ensure!(!arguments.force || !is_dry, "--dry-run can not be used when --force is set");
    let is_subresource = arguments.subresource.is_some();
    ensure!(
        !arguments.force || !is_subresource,
        "--subresource can not be used when --force is set: it would delete the object"
    );
    Ok(())
}

/// Returns the deletion options for `--force`.
fn deletion(arguments: &ReplaceArguments) -> DeletePolicy {
    let deletion = DeletionOptions {
        cascade: arguments.cascade,
        grace_period: arguments.grace_period,
        now: false,
        force: false,
        wait: true,
        no_wait: false,
        timeout: arguments.timeout.unwrap_or(DEFAULT_DELETE_TIMEOUT),
    };
    DeletePolicy { deletion, dry_run: DryRun::None, ignore_not_found: true, output: DeleteOutput::Done("deleted") }
}

async fn replace_one(
    session: &Session,
    kinds: &Kinds,
    manifest: &Manifest,
    arguments: &ReplaceArguments,
) -> Result<&'static str> {
    let (name, mut target) = files::address(session, kinds, manifest)?;
    let mut object =
        if arguments.save_config { merge::with_last_applied(&manifest.object) } else { manifest.object.clone() };
    let dry_run = arguments.outcome.dry_run;
    let replaced = match dry_run {
        DryRun::Client => Ok(object),
        _ if arguments.force => {
            clear_resource_version(&mut object);
            session.create(target, &object, false).await
        }
        _ => {
            target.subresource = arguments.subresource.clone().unwrap_or_default();
            update(session, target, object, dry_run == DryRun::Server).await
        }
    };
    let failed = || match arguments.force {
        true => format!("{name} was deleted, but could not be recreated"),
        false => format!("replace {name}"),
    };
    show(&arguments.outcome.printing, "replaced", replaced.with_context(failed)?, dry_run)?;
    Ok("replaced")
}

/// A manifest without a resourceVersion replaces the current version. Custom resources require one, so it is fetched.
async fn update(session: &Session, target: Target, mut object: Value, dry_run: bool) -> Result<Value> {
    if object["metadata"]["resourceVersion"].is_null() {
        let current = session.get(target.clone(), Representation::Object).await?;
        object["metadata"]["resourceVersion"] = current["metadata"]["resourceVersion"].clone();
    }
    session.update(target, &object, dry_run).await
}

/// Manifests often come from `get -o yaml`, but a new object must have no resourceVersion.
fn clear_resource_version(object: &mut Value) {
    if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.remove("resourceVersion");
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::args::{Arguments, ChangeCommand, Command};

    #[test]
    fn deletion_flags_require_force() {
        let check = |flags: &str| {
            let line = format!("xebec replace -f a.yaml {flags}");
            match Arguments::parse_from(line.split_whitespace()).command {
                Command::Change(ChangeCommand::Replace(arguments)) => check(&arguments).is_ok(),
                _ => panic!("{line} should parse as replace"),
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
