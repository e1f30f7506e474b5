//! Implements `xebec label` and `xebec annotate`, which differ only in the metadata map that they change.

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Map, Value, json};
use xebec_kinds::patch::PatchKind;
use xebec_kustomize::local_patch::patched;
use xebec_proto::v1::Representation;

use crate::args::{Connection, DryRun, LabelArguments};
use crate::client::Session;
use crate::commands::selection::{SelectedObject, choose, local_files};
use crate::commands::tally::Tally;
use crate::commands::{show, show_as};
use crate::{manifest, print};

/// The metadata field to change, and the verb to print for each outcome.
#[derive(Clone, Copy)]
pub(crate) struct MetadataMap {
    field: &'static str,
    set: &'static str,
    removed: &'static str,
    both: &'static str,
    neither: &'static str,
}

pub(crate) const LABELS: MetadataMap =
    MetadataMap { field: "labels", set: "labeled", removed: "unlabeled", both: "modified", neither: "not labeled" };
pub(crate) const ANNOTATIONS: MetadataMap = MetadataMap {
    field: "annotations",
    set: "annotated",
    removed: "annotated",
    both: "annotated",
    neither: "annotated",
};

pub(crate) async fn run(connection: &Connection, mut arguments: LabelArguments, map: MetadataMap) -> Result<()> {
    let (resource_args, changes) = split(std::mem::take(&mut arguments.choice.what))?;
    arguments.choice.what = resource_args;
    ensure!(
        arguments.list || !changes.is_empty(),
        "at least one update is required: KEY=VALUE sets a value, KEY- removes it"
    );
    if arguments.local {
        return without_cluster(&arguments, &changes, map);
    }
    let (session, chosen, mut tally) = choose(connection, &arguments.choice).await?;
    let session = session.writing(&arguments.outcome.writing);
    for selected in &chosen {
        tally.count(change(&session, selected, &changes, &arguments, map).await)?;
    }
    tally.finish_as(arguments.outcome.dry_run)
}

fn without_cluster(arguments: &LabelArguments, changes: &Map<String, Value>, map: MetadataMap) -> Result<()> {
    let files = local_files(&arguments.choice, arguments.outcome.dry_run)?;
    let mut tally = Tally::default();
    for manifest in manifest::read_all(files)? {
        let changed = apply_changes(&manifest.object, changes, arguments, map).with_context(|| manifest.origin.clone());
        let print_result = changed.and_then(|(object, done)| {
            show(&arguments.outcome.printing, done, object, arguments.outcome.dry_run).map(|()| done)
        });
        tally.count(print_result)?;
    }
    tally.finish()
}

/// Returns the updated object and the verb to print.
fn apply_changes(
    object: &Value,
    changes: &Map<String, Value>,
    arguments: &LabelArguments,
    map: MetadataMap,
) -> Result<(Value, &'static str)> {
    let present = object["metadata"][map.field].as_object().cloned().unwrap_or_default();
    check(&present, changes, arguments.overwrite)?;
    let patch = json!({ "metadata": { map.field: changes } });
    Ok((patched(object, PatchKind::Merge, &patch)?, outcome_verb(&present, changes, map)))
}

/// Splits the arguments into objects and changes; a `null` value removes the key.
fn split(words: Vec<String>) -> Result<(Vec<String>, Map<String, Value>)> {
    let is_change =
        |word: &String| word.find('=').is_some_and(|index| index > 0) || (word.ends_with('-') && word.len() > 1);
    let first = words.iter().position(is_change).unwrap_or(words.len());
    let mut changes = Map::new();
    for word in &words[first..] {
        ensure!(is_change(word), "all resources must be specified before the changes: {word}");
        let (key, value) = match word.split_once('=') {
            Some((key, value)) => (key, json!(value)),
            None => (word.trim_end_matches('-'), Value::Null),
        };
        ensure!(changes.insert(key.to_owned(), value).is_none(), "{key} is specified twice");
    }
    Ok((words[..first].to_vec(), changes))
}

async fn change(
    session: &Session,
    selected: &SelectedObject,
    changes: &Map<String, Value>,
    arguments: &LabelArguments,
    map: MetadataMap,
) -> Result<&'static str> {
    let object = session.get(selected.target.clone(), Representation::Object).await?;
    if arguments.list {
        let present = object["metadata"][map.field].as_object().cloned().unwrap_or_default();
        return list(&selected.name, &present).map(|()| "listed");
    }
    let dry_run = arguments.outcome.dry_run;
    let (mut after, done) = apply_changes(&object, changes, arguments, map).with_context(|| selected.name.clone())?;
    if after["metadata"][map.field] != object["metadata"][map.field] && dry_run != DryRun::Client {
        let mut patch = json!({ "metadata": { map.field: changes } });
        if let Some(revision) = &arguments.resource_version {
            patch["metadata"]["resourceVersion"] = json!(revision);
        }
        after = session.merge(selected.target.clone(), &patch, dry_run == DryRun::Server).await?;
    }
    show_as(&selected.name, &arguments.outcome.printing, done, &after, dry_run)?;
    Ok(done)
}

fn list(name: &str, present: &Map<String, Value>) -> Result<()> {
    let lines = present.iter().map(|(key, value)| format!("  {key}={}\n", value.as_str().unwrap_or_default()));
    print::out(&print::escape(&format!("{name}:\n{}", lines.collect::<String>())))
}

/// Rejects changes to existing values unless `overwrite` is set.
fn check(present: &Map<String, Value>, changes: &Map<String, Value>, overwrite: bool) -> Result<()> {
    for (key, value) in changes.iter().filter(|(_, value)| !overwrite && !value.is_null()) {
        if let Some(other) = present.get(key).filter(|present| *present != value) {
            bail!("'{key}' already has a value ({}), and --overwrite is false", other.as_str().unwrap_or_default());
        }
    }
    Ok(())
}

fn outcome_verb(present: &Map<String, Value>, changes: &Map<String, Value>, map: MetadataMap) -> &'static str {
    let sets = changes.iter().any(|(key, value)| !value.is_null() && present.get(key) != Some(value));
    let removes = changes.iter().any(|(key, value)| value.is_null() && present.contains_key(key));
    match (sets, removes) {
        (true, true) => map.both,
        (true, false) => map.set,
        (false, true) => map.removed,
        (false, false) => map.neither,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<String> {
        line.split(' ').map(str::to_owned).collect()
    }

    #[test]
    fn objects_come_before_changes() {
        let (resource_args, changes) = split(words("pod a b app=till old- url=x=y")).unwrap();
        assert_eq!(resource_args, ["pod", "a", "b"]);
        assert_eq!(Value::Object(changes), json!({"app": "till", "old": null, "url": "x=y"}));
        for line in ["pod a=b c", "pod a=b a-"] {
            assert!(split(words(line)).is_err(), "{line}");
        }
    }

    #[test]
    fn outcome_verbs_match_kubectl() {
        let present = json!({"app": "till"}).as_object().cloned().unwrap();
        let outcome_verb = |line: &str| outcome_verb(&present, &split(words(line)).expect(line).1, LABELS);
        for (line, expected) in [
            ("tier=x", "labeled"),
            ("app-", "unlabeled"),
            ("tier=x app-", "modified"),
            ("app=till gone-", "not labeled"),
        ] {
            assert_eq!(outcome_verb(line), expected, "{line}");
        }
    }

    #[test]
    fn existing_value_requires_overwrite() {
        let present = json!({"app": "till"}).as_object().cloned().unwrap();
        let check = |line: &str, overwrite| check(&present, &split(words(line)).expect(line).1, overwrite).is_ok();
        assert!(
            !check("app=other", false) && check("app=other", true) && check("app=till", false) && check("app-", false)
        );
    }
}
