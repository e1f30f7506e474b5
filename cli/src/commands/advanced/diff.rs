//! Implements `xebec diff`: shows what `apply` would change, line by line.
//!
//! The server computes each object with a dry run, and the system's `diff` (or `$KUBECTL_EXTERNAL_DIFF`) compares two
//! directories. The exit code is that of the diff tool: 0 for no differences, 1 for differences, and higher on error.

use std::path::Path;
use std::process::{Command, ExitCode};

use anyhow::{Context, Result};
use futures::stream::{self, StreamExt, TryStreamExt};
use serde_json::Value;
use xebec_model::encoding::manifest::secret;
use xebec_proto::v1::Target;

use super::apply::{PruneScope, dry_run_apply, find_prunable};
use crate::args::{Connection, DiffArguments, Output};
use crate::client::{Applier, Kinds, Session};
use crate::commands::debugging::describe::conceal_values;
use crate::commands::files;
use crate::commands::selection::{SelectedObject, labelled};
use crate::manifest::Manifest;
use crate::{error_hints, merge, print};

/// Exit code of `diff` and `plan` on error; `plan` also uses it if an object fails.
pub(in crate::commands) const ERROR_EXIT_CODE: u8 = 2;

/// An object before and after the apply; either side is null if it does not exist.
struct ObjectDiff {
    file: String,
    before: Value,
    after: Value,
}

pub(crate) async fn run(connection: &Connection, arguments: DiffArguments) -> Result<ExitCode> {
    Ok(exit_code(compare(connection, &arguments).await))
}

/// Converts a result to an exit code, printing the error if there is one.
pub(in crate::commands) fn exit_code(code: Result<u8>) -> ExitCode {
    ExitCode::from(code.unwrap_or_else(|error| {
        print::note(&error_hints::explain(&error));
        ERROR_EXIT_CODE
    }))
}

async fn compare(connection: &Connection, arguments: &DiffArguments) -> Result<u8> {
    let is_selected = labelled(arguments.pruning.selector.as_deref())?;
    let (session, kinds, manifests) = files::open(connection, arguments.files.require_any()?).await?;
    let selected = stream::iter(manifests.iter().filter(|manifest| is_selected(manifest)));
    let entry = |manifest| diff_object(&session, &kinds, manifest, arguments);
    let mut diffs: Vec<ObjectDiff> = selected.map(entry).buffered(arguments.concurrency.into()).try_collect().await?;
    if arguments.pruning.prune {
        let scope =
            PruneScope { session: &session, kinds: &kinds, has_explicit_namespace: connection.namespace.is_some() };
        let prunable = find_prunable(&scope, &manifests, &arguments.pruning, &arguments.field_manager).await?;
        let entry = |(entry, before): (SelectedObject, Value)| ObjectDiff {
            file: file_name(&entry.target),
            before,
            after: Value::Null,
        };
        diffs.extend(prunable.into_iter().map(entry));
    }
    let dir = tempfile::tempdir().context("create a temporary directory for the diff")?;
    let (live, merged) = (dir.path().join("LIVE"), dir.path().join("MERGED"));
    for dir in [&live, &merged] {
        std::fs::create_dir(dir).context("create a temporary directory for the diff")?;
    }
    for entry in &mut diffs {
        mask(entry, arguments.show_managed_fields);
        write(&live.join(&entry.file), &entry.before)?;
        write(&merged.join(&entry.file), &entry.after)?;
    }
    run_diff_tool(&live, &merged)
}

async fn diff_object(
    session: &Session,
    kinds: &Kinds,
    manifest: &Manifest,
    arguments: &DiffArguments,
) -> Result<ObjectDiff> {
    let (name, target) = files::address(session, kinds, manifest)?;
    let (file, wanted) = (file_name(&target), secret::encode(&manifest.object));
    let before = session.find(target.clone()).await?;
    let applier = Applier { manager: &arguments.field_manager, force: arguments.force_conflicts, dry_run: true };
    let after = match arguments.server_side {
        true => session.apply(target, &wanted, &applier).await,
        false => dry_run_apply(session, target, &wanted, before.as_ref(), &applier).await,
    };
    let after = after.with_context(|| format!("diff {name}"))?;
    Ok(ObjectDiff { file, before: before.unwrap_or_default(), after })
}

fn file_name(target: &Target) -> String {
    let parts = [&target.group, &target.version, &target.resource, &target.namespace, &target.name];
    parts.map(String::as_str).join(".").replace('/', "_")
}

/// Masks Secret values while preserving whether they differ, and removes bookkeeping metadata.
fn mask(entry: &mut ObjectDiff, show_managed_fields: bool) {
    conceal_values(&mut entry.before, &mut entry.after);
    for object in [&mut entry.before, &mut entry.after] {
        if !show_managed_fields {
            print::hide_managed_fields(object);
        }
        if let Some(annotations) = object.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut) {
            annotations.remove(merge::LAST_APPLIED);
        }
    }
}

fn write(path: &Path, object: &Value) -> Result<()> {
    if object.is_null() {
        return Ok(());
    }
    std::fs::write(path, print::document(object, Output::Yaml)?).context("write an object for the diff")
}

fn run_diff_tool(live: &Path, merged: &Path) -> Result<u8> {
    let diff_command = std::env::var("KUBECTL_EXTERNAL_DIFF").ok().filter(|words| !words.trim().is_empty());
    let diff_command = diff_command.unwrap_or_else(|| "diff -u -N".to_owned());
    let mut words = diff_command.split_whitespace();
    let tool = words.next().unwrap_or("diff");
    let status = Command::new(tool).args(words).arg(live).arg(merged).status();
    let status = status.with_context(|| format!("run {tool}"))?;
    Ok(status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(ERROR_EXIT_CODE))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn masked(before: Value, after: Value) -> ObjectDiff {
        let mut entry = ObjectDiff { file: String::new(), before, after };
        mask(&mut entry, false);
        entry
    }

    #[test]
    fn secret_values_are_compared_but_masked() {
        let secret = |a: &str| json!({"kind": "Secret", "metadata": {"annotations": {merge::LAST_APPLIED: "x"}}, "data": {"a": a, "b": "c2FtZQ=="}});
        let ObjectDiff { before, after, .. } = masked(secret("b2xk"), secret("bmV3"));
        assert_eq!((&before["data"]["a"], &after["data"]["a"]), (&json!("*** (before)"), &json!("*** (after)")));
        assert_eq!((&before["data"]["b"], &after["data"]["b"]), (&json!("***"), &json!("***")));
        assert!(before["metadata"]["annotations"].get(merge::LAST_APPLIED).is_none());
        let deleted = masked(secret("b2xk"), Value::Null);
        assert_eq!((&deleted.before["data"]["a"], deleted.after), (&json!("*** (before)"), Value::Null));
    }

    #[test]
    fn new_object_has_no_previous_state() {
        let new = masked(Value::Null, json!({"kind": "ConfigMap", "data": {"a": "b"}}));
        assert_eq!((new.before, &new.after["data"]["a"]), (Value::Null, &json!("b")));
    }
}
