//! `xebec label` and `xebec annotate`: the same on two maps of every object.

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Map, Value, json};
use xebec_api::patch::PatchKind;
use xebec_proto::v1::Representation;

use super::laid::patched;
use super::selection::{SelectedObject, choose, needs_no_cluster};
use super::tally::Tally;
use super::{show, show_as};
use crate::args::{Connection, DryRun, LabelArguments};
use crate::client::Session;
use crate::{manifest, print};

/// Which map, and how a change of it is called.
#[derive(Clone, Copy)]
pub(crate) struct Pairs {
    field: &'static str,
    set: &'static str,
    removed: &'static str,
    both: &'static str,
    neither: &'static str,
}

pub(crate) const LABELS: Pairs =
    Pairs { field: "labels", set: "labeled", removed: "unlabeled", both: "modified", neither: "not labeled" };
pub(crate) const ANNOTATIONS: Pairs =
    Pairs { field: "annotations", set: "annotated", removed: "annotated", both: "annotated", neither: "annotated" };

/// Runs it.
pub(crate) async fn run(connection: &Connection, mut arguments: LabelArguments, pairs: Pairs) -> Result<()> {
    let (what, changes) = split(std::mem::take(&mut arguments.choice.what))?;
    arguments.choice.what = what;
    ensure!(arguments.list || !changes.is_empty(), "say what to change: KEY=VALUE sets, KEY- removes");
    if arguments.local {
        return without_cluster(&arguments, &changes, pairs);
    }
    let (session, chosen, mut tally) = choose(connection, &arguments.choice).await?;
    let session = session.writing(&arguments.outcome.writing);
    for one in &chosen {
        tally.count(change(&session, one, &changes, &arguments, pairs).await)?;
    }
    tally.finish_as(arguments.outcome.dry_run)
}

fn without_cluster(arguments: &LabelArguments, changes: &Map<String, Value>, pairs: Pairs) -> Result<()> {
    let files = needs_no_cluster(&arguments.choice, arguments.outcome.dry_run)?;
    let mut tally = Tally::default();
    for manifest in manifest::read_all(files)? {
        let changed = lay(&manifest.object, changes, arguments, pairs).with_context(|| manifest.origin.clone());
        let shown = changed.and_then(|(object, done)| {
            show(&arguments.outcome.printing, done, object, arguments.outcome.dry_run).map(|()| done)
        });
        tally.count(shown)?;
    }
    tally.finish()
}

/// The object with the changes, and how they are called.
fn lay(
    object: &Value,
    changes: &Map<String, Value>,
    arguments: &LabelArguments,
    pairs: Pairs,
) -> Result<(Value, &'static str)> {
    let present = object["metadata"][pairs.field].as_object().cloned().unwrap_or_default();
    check(&present, changes, arguments.overwrite)?;
    let patch = json!({ "metadata": { pairs.field: changes } });
    Ok((patched(object, PatchKind::Merge, &patch)?, called(&present, changes, pairs)))
}

/// Objects first, then changes; `null` removes.
fn split(words: Vec<String>) -> Result<(Vec<String>, Map<String, Value>)> {
    let is_change = |word: &String| word.find('=').is_some_and(|at| at > 0) || (word.ends_with('-') && word.len() > 1);
    let first = words.iter().position(is_change).unwrap_or(words.len());
    let mut changes = Map::new();
    for word in &words[first..] {
        ensure!(is_change(word), "objects come before changes: {word}");
        let (key, value) = match word.split_once('=') {
            Some((key, value)) => (key, json!(value)),
            None => (word.trim_end_matches('-'), Value::Null),
        };
        ensure!(changes.insert(key.to_owned(), value).is_none(), "{key} is changed twice");
    }
    Ok((words[..first].to_vec(), changes))
}

async fn change(
    session: &Session,
    one: &SelectedObject,
    changes: &Map<String, Value>,
    arguments: &LabelArguments,
    pairs: Pairs,
) -> Result<&'static str> {
    let object = session.get(one.target.clone(), Representation::Object).await?;
    if arguments.list {
        let present = object["metadata"][pairs.field].as_object().cloned().unwrap_or_default();
        return list(&one.name, &present).map(|()| "listed");
    }
    let dry_run = arguments.outcome.dry_run;
    let (mut after, done) = lay(&object, changes, arguments, pairs).with_context(|| one.name.clone())?;
    if done != pairs.neither && dry_run != DryRun::Client {
        let mut patch = json!({ "metadata": { pairs.field: changes } });
        if let Some(revision) = &arguments.resource_version {
            patch["metadata"]["resourceVersion"] = json!(revision);
        }
        after = session.merge(one.target.clone(), &patch, dry_run == DryRun::Server).await?;
    }
    show_as(&one.name, &arguments.outcome.printing, done, &after, dry_run)?;
    Ok(done)
}

fn list(name: &str, present: &Map<String, Value>) -> Result<()> {
    let lines = present.iter().map(|(key, value)| format!("  {key}={}\n", value.as_str().unwrap_or_default()));
    print::out(&print::escape(&format!("{name}:\n{}", lines.collect::<String>())))
}

/// Who does not say --overwrite changes nothing that is there.
fn check(present: &Map<String, Value>, changes: &Map<String, Value>, overwrite: bool) -> Result<()> {
    for (key, value) in changes.iter().filter(|(_, value)| !overwrite && !value.is_null()) {
        if let Some(other) = present.get(key).filter(|present| *present != value) {
            bail!("'{key}' already has a value ({}), and --overwrite is false", other.as_str().unwrap_or_default());
        }
    }
    Ok(())
}

fn called(present: &Map<String, Value>, changes: &Map<String, Value>, pairs: Pairs) -> &'static str {
    let sets = changes.iter().any(|(key, value)| !value.is_null() && present.get(key) != Some(value));
    let removes = changes.iter().any(|(key, value)| value.is_null() && present.contains_key(key));
    match (sets, removes) {
        (true, true) => pairs.both,
        (true, false) => pairs.set,
        (false, true) => pairs.removed,
        (false, false) => pairs.neither,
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
        let (what, changes) = split(words("pod a b app=till old- url=x=y")).expect("good");
        assert_eq!(what, ["pod", "a", "b"]);
        assert_eq!(Value::Object(changes), json!({"app": "till", "old": null, "url": "x=y"}));
        for line in ["pod a=b c", "pod a=b a-"] {
            assert!(split(words(line)).is_err(), "{line}");
        }
    }

    #[test]
    fn a_change_is_called_as_kubectl_calls_it() {
        let present = json!({"app": "till"}).as_object().cloned().expect("a map");
        let called = |line: &str| called(&present, &split(words(line)).expect(line).1, LABELS);
        for (line, expected) in [
            ("tier=x", "labeled"),
            ("app-", "unlabeled"),
            ("tier=x app-", "modified"),
            ("app=till gone-", "not labeled"),
        ] {
            assert_eq!(called(line), expected, "{line}");
        }
    }

    #[test]
    fn what_is_there_is_changed_on_request_only() {
        let present = json!({"app": "till"}).as_object().cloned().expect("a map");
        let check = |line: &str, overwrite| check(&present, &split(words(line)).expect(line).1, overwrite).is_ok();
        assert!(
            !check("app=other", false) && check("app=other", true) && check("app=till", false) && check("app-", false)
        );
    }
}
