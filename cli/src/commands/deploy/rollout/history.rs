//! Implements `rollout history` and `rollout undo`. A Deployment's revisions are its ReplicaSets; other workloads use
//! ControllerRevisions.

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Map, Value, json};
use xebec_kinds::patch::PatchKind;
use xebec_kustomize::local_patch::patched;
use xebec_proto::v1::patch_request::Type;
use xebec_proto::v1::{Kind, Representation, Target};

use super::select_all;
use crate::args::{Connection, DryRun, Filter, MutationFlags, Output, PrintOptions, RevisionArguments, UndoArguments};
use crate::client::{ListQuery, Session};
use crate::commands::selection::{SelectedObject, choose};
use crate::commands::show_as;
use crate::merge::LAST_APPLIED;
use crate::print::{self, Table};

const CHANGE_CAUSE_ANNOTATION: &str = "kubernetes.io/change-cause";
const REVISION_ANNOTATION: &str = "deployment.kubernetes.io/revision";
/// Annotations of the Deployment itself, which a rollback preserves.
const PRESERVED_ANNOTATIONS: [&str; 5] = [
    LAST_APPLIED,
    REVISION_ANNOTATION,
    "deployment.kubernetes.io/revision-history",
    "deployment.kubernetes.io/desired-replicas",
    "deployment.kubernetes.io/max-replicas",
];
/// The label that distinguishes the pods of different ReplicaSets.
const POD_TEMPLATE_HASH_LABEL: &str = "pod-template-hash";

/// A revision and the ReplicaSet or ControllerRevision that stores it.
struct Revision {
    number: u64,
    stored: Value,
}

/// `rollout history`
pub(super) async fn show(connection: &Connection, arguments: RevisionArguments) -> Result<()> {
    let (session, chosen, mut tally) = choose(connection, &select_all(arguments.choice)).await?;
    for selected in &chosen {
        tally.count(show_one(&session, selected, arguments.revision, &arguments.printing).await.map(|()| "shown"))?;
    }
    tally.finish()
}

async fn show_one(session: &Session, selected: &SelectedObject, number: u64, printing: &PrintOptions) -> Result<()> {
    let object = session.get(selected.target.clone(), Representation::Object).await?;
    let revisions = revisions(session, selected, &object).await?;
    let found = revisions.iter().find(|revision| revision.number == number);
    ensure!(number == 0 || found.is_some(), "unable to find the specified revision");
    if !printing.is_human_readable() {
        let mut wanted = revisions.iter().filter(|revision| number == 0 || revision.number == number);
        return wanted
            .try_for_each(|revision| show_as(&selected.name, printing, "shown", &revision.stored, DryRun::None));
    }
    if let Some(found) = found {
        let template = print::document(found.template(), Output::Yaml)?;
        return print::out(&print::escape(&format!("{} with revision #{number}\n{template}", selected.name)));
    }
    let mut table = Table::new(&["REVISION", "CHANGE-CAUSE"]);
    for revision in &revisions {
        let cause = revision.stored["metadata"]["annotations"][CHANGE_CAUSE_ANNOTATION].as_str().unwrap_or("<none>");
        table.push(vec![revision.number.to_string(), cause.to_owned()]);
    }
    let output = if table.is_empty() { "No rollout history found.\n".to_owned() } else { table.render_with_header() };
    print::out(&format!("{}\n{output}\n", print::escape(&selected.name)))
}

impl Revision {
    fn template(&self) -> &Value {
        self.stored.pointer("/data/spec/template").unwrap_or(&self.stored["spec"]["template"])
    }
}

/// Returns the workload's revisions, oldest first.
async fn revisions(session: &Session, selected: &SelectedObject, object: &Value) -> Result<Vec<Revision>> {
    let plural = if selected.target.resource == "deployments" { "replicasets" } else { "controllerrevisions" };
    ensure!(selected.target.group == "apps", "no history viewer has been implemented for {}", selected.target.resource);
    let kind = Kind {
        group: "apps".to_owned(),
        version: "v1".to_owned(),
        plural: plural.to_owned(),
        namespaced: true,
        ..Kind::default()
    };
    let listed =
        ListQuery { kind: &kind, name: None, filter: &Filter::default(), representation: Representation::Object };
    let found = session.in_namespace(&selected.target.namespace).list(&listed).await?.items;
    let mut revisions: Vec<_> =
        found.into_iter().filter(|stored| is_owned(stored, object)).filter_map(numbered).collect();
    revisions.sort_by_key(|revision| revision.number);
    Ok(revisions)
}

fn is_owned(stored: &Value, object: &Value) -> bool {
    let owners = stored["metadata"]["ownerReferences"].as_array().map(Vec::as_slice).unwrap_or_default();
    owners.iter().any(|owner| owner["uid"] == object["metadata"]["uid"])
}

fn numbered(stored: Value) -> Option<Revision> {
    let number = stored["revision"].as_u64().or(number(&stored))?;
    Some(Revision { number, stored })
}

/// Returns the revision annotation of a Deployment or ReplicaSet.
pub(super) fn number(object: &Value) -> Option<u64> {
    object["metadata"]["annotations"][REVISION_ANNOTATION].as_str()?.parse().ok()
}

/// `rollout undo`
pub(super) async fn undo(connection: &Connection, arguments: UndoArguments) -> Result<()> {
    let (session, chosen, mut tally) = choose(connection, &select_all(arguments.choice)).await?;
    let session = session.writing(&arguments.outcome.writing);
    for selected in &chosen {
        let undone = undo_one(&session, selected, arguments.to_revision, &arguments.outcome).await;
        tally.count(undone.with_context(|| selected.name.clone()))?;
    }
    tally.finish_as(arguments.outcome.dry_run)
}

async fn undo_one(
    session: &Session,
    selected: &SelectedObject,
    number: u64,
    outcome: &MutationFlags,
) -> Result<&'static str> {
    let (object, skipped) = apply_revision(session, selected, number, outcome.dry_run).await?;
    show_as(&selected.name, &outcome.printing, skipped.as_deref().unwrap_or("rolled back"), &object, outcome.dry_run)?;
    Ok(if skipped.is_some() { "skipped" } else { "rolled back" })
}

/// `rollout undo` for one workload, without output.
pub(in crate::commands) async fn roll_back(session: &Session, target: Target, number: u64) -> Result<()> {
    apply_revision(session, &SelectedObject { name: target.name.clone(), target }, number, DryRun::None).await.map(drop)
}

/// Returns the workload, and a message if it already has the revision's template.
async fn apply_revision(
    session: &Session,
    selected: &SelectedObject,
    number: u64,
    dry_run: DryRun,
) -> Result<(Value, Option<String>)> {
    let object = session.get(selected.target.clone(), Representation::Object).await?;
    let revisions = revisions(session, selected, &object).await?;
    let wanted = choose_revision(&revisions, number)?;
    ensure!(
        object["spec"]["paused"] != true,
        "cannot roll back a paused deployment; resume it first with `xebec rollout resume`"
    );
    if wanted.workload_template() == object["spec"]["template"] {
        let message = format!("skipped rollback (current template already matches revision {})", wanted.number);
        return Ok((object, Some(message)));
    }
    let (patch, local, sent) = match selected.target.resource.as_str() {
        "deployments" => (rollback_patch(&object, wanted), PatchKind::Json, Type::Json),
        _ => (wanted.stored["data"].clone(), PatchKind::Strategic, Type::Strategic),
    };
    let changed = match dry_run {
        DryRun::Client => patched(&object, local, &patch)?,
        _ => session.patch(selected.target.clone(), sent, &patch, dry_run == DryRun::Server).await?,
    };
    Ok((changed, None))
}

/// Revision 0 means the previous one.
fn choose_revision(revisions: &[Revision], number: u64) -> Result<&Revision> {
    if number == 0 {
        return revisions.iter().rev().nth(1).context("no rollout history found");
    }
    match revisions.iter().find(|revision| revision.number == number) {
        Some(found) => Ok(found),
        None => bail!("unable to find specified revision {number} in history"),
    }
}

impl Revision {
    /// Returns the template without the ReplicaSet's hash label and the ControllerRevision's patch directive.
    fn workload_template(&self) -> Value {
        let mut template = self.template().clone();
        if let Some(labels) = template.pointer_mut("/metadata/labels").and_then(Value::as_object_mut) {
            labels.remove(POD_TEMPLATE_HASH_LABEL);
        }
        if let Some(template) = template.as_object_mut() {
            template.remove("$patch");
        }
        template
    }
}

fn rollback_patch(deployment: &Value, wanted: &Revision) -> Value {
    let annotations_of = |object: &Value| object["metadata"]["annotations"].as_object().cloned().unwrap_or_default();
    let is_preserved = |key: &String| PRESERVED_ANNOTATIONS.contains(&key.as_str());
    let preserved = annotations_of(deployment).into_iter().filter(|(key, _)| is_preserved(key));
    let annotations: Map<_, _> =
        preserved.chain(annotations_of(&wanted.stored).into_iter().filter(|(key, _)| !is_preserved(key))).collect();
    json!([
        {"op": "replace", "path": "/spec/template", "value": wanted.workload_template()},
        {"op": "add", "path": "/metadata/annotations", "value": annotations},
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replica_set(revision: &str, image: &str) -> Value {
        json!({
            "metadata": {"annotations": {REVISION_ANNOTATION: revision, CHANGE_CAUSE_ANNOTATION: image}, "ownerReferences": [{"uid": "7"}]},
            "spec": {"template": {"metadata": {"labels": {"app": "web", POD_TEMPLATE_HASH_LABEL: "x"}}, "spec": {"image": image}}},
        })
    }

    fn history() -> Vec<Revision> {
        ["1", "2", "3"].into_iter().filter_map(|number| numbered(replica_set(number, number))).collect()
    }

    #[test]
    fn undo_picks_the_previous_or_the_given_revision() {
        assert_eq!(choose_revision(&history(), 0).unwrap().number, 2);
        assert_eq!(choose_revision(&history(), 1).unwrap().number, 1);
        assert!(choose_revision(&history(), 9).is_err() && choose_revision(&history()[..1], 0).is_err());
    }

    #[test]
    fn rollback_restores_the_template_and_preserves_own_annotations() {
        let deployment = json!({"metadata": {"annotations": {REVISION_ANNOTATION: "3", CHANGE_CAUSE_ANNOTATION: "new", LAST_APPLIED: "{}"}}});
        let patch = rollback_patch(&deployment, &history()[0]);
        assert_eq!(patch[0]["value"], json!({"metadata": {"labels": {"app": "web"}}, "spec": {"image": "1"}}));
        assert_eq!(
            patch[1]["value"],
            json!({REVISION_ANNOTATION: "3", CHANGE_CAUSE_ANNOTATION: "1", LAST_APPLIED: "{}"})
        );
    }

    #[test]
    fn only_owned_revisions_count() {
        let deployment = |uid: &str| json!({"metadata": {"uid": uid}});
        assert!(
            is_owned(&replica_set("1", "a"), &deployment("7")) && !is_owned(&replica_set("1", "a"), &deployment("8"))
        );
    }
}
