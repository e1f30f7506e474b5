//! Resolves the objects that a command line selects: by name, label or file, or all of a kind.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use xebec_model::LabelSelector;
use xebec_proto::v1::{Kind, Representation, Target};

use super::files;
use super::tally::Tally;
use crate::args::{Connection, DryRun, Files, Filter, ObjectSelection};
use crate::client::{Kinds, ListQuery, Selected, Session};
use crate::manifest::Manifest;
use crate::print;

pub(super) struct SelectedObject {
    /// Display name, such as `deployment.apps/web`.
    pub(super) name: String,
    pub(super) target: Target,
}

/// Connects and resolves the selection. Manifests that cannot be resolved are reported and counted in the tally.
pub(super) async fn choose(
    connection: &Connection,
    choice: &ObjectSelection,
) -> Result<(Session, Vec<SelectedObject>, Tally)> {
    let by_files = !choice.files.files.is_empty();
    ensure!(!by_files || choice.what.is_empty(), "specify either object names or files with -f, not both");
    ensure!(
        !by_files || non_blank(choice.filter.field_selector.as_deref()).is_none(),
        "--field-selector cannot be used with files"
    );
    let is_selected = labelled(choice.filter.selector.as_deref())?;
    let (session, kinds, mut manifests) = files::open(connection, &choice.files).await?;
    manifests.retain(is_selected);
    let mut tally = Tally::default();
    let chosen = match by_files {
        true => of_files(&session, &kinds, &manifests, &mut tally)?,
        false => of_words(&session, &kinds, choice).await?,
    };
    Ok((session, chosen, tally))
}

/// Returns a predicate for manifests that match the label selector.
pub(super) fn labelled(selector: Option<&str>) -> Result<impl Fn(&Manifest) -> bool> {
    let labels = LabelSelector::parse(non_blank(selector).unwrap_or_default()).context("--selector")?;
    Ok(move |manifest: &Manifest| labels.matches(&labels_of(manifest)))
}

/// Treats a blank value as unset, so that `-l "$LABELS"` with an empty variable does not select everything.
fn non_blank(text: Option<&str>) -> Option<&str> {
    text.map(str::trim).filter(|text| !text.is_empty())
}

fn labels_of(manifest: &Manifest) -> BTreeMap<String, String> {
    let labels = manifest.object["metadata"]["labels"].as_object().into_iter().flatten();
    labels.map(|(key, value)| (key.clone(), value.as_str().unwrap_or_default().to_owned())).collect()
}

fn of_files(
    session: &Session,
    kinds: &Kinds,
    manifests: &[Manifest],
    tally: &mut Tally,
) -> Result<Vec<SelectedObject>> {
    let mut chosen = Vec::new();
    for manifest in manifests {
        match files::address(session, kinds, manifest) {
            Ok((name, target)) => chosen.push(SelectedObject { name, target }),
            Err(error) => tally.count_failure(Err(error))?,
        }
    }
    Ok(chosen)
}

async fn of_words(session: &Session, kinds: &Kinds, choice: &ObjectSelection) -> Result<Vec<SelectedObject>> {
    let mut chosen = Vec::new();
    for selection in kinds.select(&choice.what)? {
        check(choice, &selection)?;
        match selection.names.is_empty() {
            true => chosen.extend(matching(session, &selection.kind, choice).await?),
            false => chosen.extend(selection.names.iter().map(|name| named(session, &selection.kind, None, name))),
        }
    }
    Ok(chosen)
}

/// Requires names, a selector or `--all`.
fn check(choice: &ObjectSelection, selection: &Selected) -> Result<()> {
    if selection.names.is_empty() {
        let has_selection = choice.all || selects(&choice.filter);
        ensure!(has_selection, "specify the {} by name, select them with -l, or pass --all", selection.kind.plural);
        return Ok(());
    }
    check_names(&choice.filter, &selection.kind)
}

/// Rejects a selector or `--all-namespaces` together with names, because it would be ignored.
pub(super) fn check_names(filter: &Filter, kind: &Kind) -> Result<()> {
    ensure!(!selects(filter), "name cannot be provided when a selector is specified");
    let is_all_namespaces = filter.all_namespaces && kind.namespaced;
    ensure!(!is_all_namespaces, "a resource cannot be retrieved by name across all namespaces");
    Ok(())
}

fn selects(filter: &Filter) -> bool {
    [&filter.selector, &filter.field_selector].iter().any(|text| non_blank(text.as_deref()).is_some())
}

async fn matching(session: &Session, kind: &Kind, choice: &ObjectSelection) -> Result<Vec<SelectedObject>> {
    let listed = ListQuery { kind, name: None, filter: &choice.filter, representation: Representation::Object };
    let found = session.list(&listed).await?.items;
    let to_selected =
        |object: &Value| named(session, kind, object["metadata"]["namespace"].as_str(), print::name(object));
    Ok(found.iter().map(to_selected).collect())
}

fn named(session: &Session, kind: &Kind, namespace: Option<&str>, name: &str) -> SelectedObject {
    SelectedObject { name: print::qualified_name(kind, name), target: session.target(kind, namespace, name) }
}

/// Validates the flags for `--local`, which works on files without a cluster, and returns the files.
pub(super) fn local_files(choice: &ObjectSelection, dry_run: DryRun) -> Result<&Files> {
    ensure!(dry_run != DryRun::Server, "cannot specify --local and --dry-run=server - did you mean --dry-run=client?");
    ensure!(choice.what.is_empty(), "you must specify resources by --filename when --local is set.");
    choice.files.require_any()
}

/// Converts the names for a single-kind command to the form of [`ObjectSelection`]: `n1` and `node/n1` are equivalent.
/// No names selects the whole kind.
pub(super) fn by_name(kind: &str, names: &[String]) -> Vec<String> {
    let qualified = |name: &String| if name.contains('/') { name.clone() } else { format!("{kind}/{name}") };
    if names.is_empty() { vec![kind.to_owned()] } else { names.iter().map(qualified).collect() }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn is_accepted(filter: &Filter, all: bool, names: &[&str]) -> bool {
        let kind = Kind { plural: "pods".to_owned(), namespaced: true, ..Kind::default() };
        let selection =
            Selected { kind, names: names.iter().map(|name| (*name).to_owned()).collect(), ..Selected::default() };
        check(&ObjectSelection { filter: filter.clone(), all, ..ObjectSelection::default() }, &selection).is_ok()
    }

    #[test]
    fn selection_must_be_explicit() {
        let by_label = |selector: &str| Filter { selector: Some(selector.to_owned()), ..Filter::default() };
        let by_field = |selector: &str| Filter { field_selector: Some(selector.to_owned()), ..Filter::default() };
        let all_namespaces = Filter { all_namespaces: true, ..Filter::default() };
        let nothing = Filter::default();
        assert!(is_accepted(&by_label("a=b"), false, &[]) && is_accepted(&by_field("a=b"), false, &[]));
        assert!(is_accepted(&nothing, true, &[]) && is_accepted(&nothing, false, &["web"]));
        assert!(is_accepted(&nothing, true, &["web"]), "`rollout` always sets `all`, and still accepts names");
        for empty in [&nothing, &all_namespaces, &by_label(""), &by_label(" "), &by_field("")] {
            assert!(!is_accepted(empty, false, &[]), "{empty:?} must not select all objects");
        }
        assert!(!is_accepted(&by_label("a=b"), false, &["web"]) && !is_accepted(&all_namespaces, false, &["web"]));
    }

    #[test]
    fn label_selector_filters_manifests() {
        let manifest =
            |labels: Value| Manifest { object: json!({"metadata": {"labels": labels}}), origin: String::new() };
        let selector = LabelSelector::parse("app=web").unwrap();
        let is_selected = |labels: Value| selector.matches(&labels_of(&manifest(labels)));
        assert_eq!([json!({"app": "web"}), json!({"app": "db"}), Value::Null].map(is_selected), [true, false, false]);
    }

    #[test]
    fn name_may_include_its_kind() {
        let named = |names: &[&str]| by_name("nodes", &names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>());
        assert_eq!(named(&["n1", "node/n2"]), ["nodes/n1", "node/n2"]);
        assert_eq!(named(&[]), ["nodes"]);
    }
}
