//! Revisions of a workload: a Deployment has them in its ReplicaSets, the others in ControllerRevisions.

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Map, Value, json};
use xebec_api::patch::PatchKind;
use xebec_proto::v1::patch_request::Type;
use xebec_proto::v1::{Kind, Representation};

use super::all;
use crate::args::{Connection, DryRun, Filter, Outcome, Output, Printing, RevisionArguments, UndoArguments};
use crate::client::{Listed, Session};
use crate::merge::LAST_APPLIED;
use crate::print::{self, Table};
use crate::verbs::selection::{SelectedObject, choose};
use crate::verbs::{patched, show_as};

const CAUSE: &str = "kubernetes.io/change-cause";
const REVISION: &str = "deployment.kubernetes.io/revision";
/// Of the Deployment itself, whatever revision it goes to.
const KEPT: [&str; 5] = [
    LAST_APPLIED,
    REVISION,
    "deployment.kubernetes.io/revision-history",
    "deployment.kubernetes.io/desired-replicas",
    "deployment.kubernetes.io/max-replicas",
];
/// What tells the pods of one ReplicaSet from those of another.
const HASH: &str = "pod-template-hash";

/// One of them, with the object that keeps it.
struct Revision {
    number: u64,
    kept: Value,
}

/// `rollout history`
pub(super) async fn show(connection: &Connection, arguments: RevisionArguments) -> Result<()> {
    let (session, chosen, mut tally) = choose(connection, &all(arguments.choice)).await?;
    for one in &chosen {
        tally.count(show_one(&session, one, arguments.revision, &arguments.printing).await.map(|()| "shown"))?;
    }
    tally.finish()
}

async fn show_one(session: &Session, one: &SelectedObject, number: u64, printing: &Printing) -> Result<()> {
    let object = session.get(one.target.clone(), Representation::Object).await?;
    let revisions = revisions(session, one, &object).await?;
    let found = revisions.iter().find(|revision| revision.number == number);
    ensure!(number == 0 || found.is_some(), "unable to find the specified revision");
    if !printing.is_own() {
        let mut wanted = revisions.iter().filter(|revision| number == 0 || revision.number == number);
        return wanted.try_for_each(|revision| show_as(&one.name, printing, "shown", &revision.kept, DryRun::None));
    }
    if let Some(found) = found {
        let template = print::document(found.template(), Output::Yaml)?;
        return print::out(&print::escape(&format!("{} with revision #{number}\n{template}", one.name)));
    }
    let mut table = Table::new(&["REVISION", "CHANGE-CAUSE"]);
    for revision in &revisions {
        let cause = revision.kept["metadata"]["annotations"][CAUSE].as_str().unwrap_or("<none>");
        table.push(vec![revision.number.to_string(), cause.to_owned()]);
    }
    let shown = if table.is_empty() { "No rollout history found.\n".to_owned() } else { table.drain(true) };
    print::out(&format!("{}\n{shown}\n", print::escape(&one.name)))
}

impl Revision {
    fn template(&self) -> &Value {
        self.kept.pointer("/data/spec/template").unwrap_or(&self.kept["spec"]["template"])
    }
}

/// The oldest first.
async fn revisions(session: &Session, one: &SelectedObject, object: &Value) -> Result<Vec<Revision>> {
    let plural = if one.target.resource == "deployments" { "replicasets" } else { "controllerrevisions" };
    ensure!(one.target.group == "apps", "no history viewer has been implemented for {}", one.target.resource);
    let kind = Kind {
        group: "apps".to_owned(),
        version: "v1".to_owned(),
        plural: plural.to_owned(),
        namespaced: true,
        ..Kind::default()
    };
    let listed = Listed { kind: &kind, name: None, filter: &Filter::default(), representation: Representation::Object };
    let found = session.within(&one.target.namespace).list(&listed).await?.items;
    let mut revisions: Vec<_> = found.into_iter().filter(|kept| is_owned(kept, object)).filter_map(numbered).collect();
    revisions.sort_by_key(|revision| revision.number);
    Ok(revisions)
}

fn is_owned(kept: &Value, object: &Value) -> bool {
    let owners = kept["metadata"]["ownerReferences"].as_array().map(Vec::as_slice).unwrap_or_default();
    owners.iter().any(|owner| owner["uid"] == object["metadata"]["uid"])
}

fn numbered(kept: Value) -> Option<Revision> {
    let number = kept["revision"].as_u64().or(number(&kept))?;
    Some(Revision { number, kept })
}

/// What a Deployment or ReplicaSet says of itself.
pub(super) fn number(object: &Value) -> Option<u64> {
    object["metadata"]["annotations"][REVISION].as_str()?.parse().ok()
}

/// `rollout undo`
pub(super) async fn undo(connection: &Connection, arguments: UndoArguments) -> Result<()> {
    let (session, chosen, mut tally) = choose(connection, &all(arguments.choice)).await?;
    let session = session.writing(&arguments.outcome.writing);
    for one in &chosen {
        let undone = undo_one(&session, one, arguments.to_revision, &arguments.outcome).await;
        tally.count(undone.with_context(|| one.name.clone()))?;
    }
    tally.finish_as(arguments.outcome.dry_run)
}

async fn undo_one(session: &Session, one: &SelectedObject, number: u64, outcome: &Outcome) -> Result<&'static str> {
    let object = session.get(one.target.clone(), Representation::Object).await?;
    let revisions = revisions(session, one, &object).await?;
    let wanted = choose_revision(&revisions, number)?;
    ensure!(object["spec"]["paused"] != true, "it is paused; resume it first with `xebec rollout resume`");
    let (printing, dry_run) = (&outcome.printing, outcome.dry_run);
    if wanted.template_of_object() == object["spec"]["template"] {
        let told = format!("skipped rollback (current template already matches revision {})", wanted.number);
        return show_as(&one.name, printing, &told, &object, dry_run).map(|()| "skipped");
    }
    let (patch, local, sent) = match one.target.resource.as_str() {
        "deployments" => (back(&object, wanted), PatchKind::Json, Type::Json),
        _ => (wanted.kept["data"].clone(), PatchKind::Strategic, Type::Strategic),
    };
    let changed = match dry_run {
        DryRun::Client => patched(&object, local, &patch)?,
        _ => session.patch(one.target.clone(), sent, &patch, dry_run == DryRun::Server).await?,
    };
    show_as(&one.name, printing, "rolled back", &changed, dry_run)?;
    Ok("rolled back")
}

/// 0 means the one before the last.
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
    /// Without what a ReplicaSet adds to it, and a ControllerRevision's patch.
    fn template_of_object(&self) -> Value {
        let mut template = self.template().clone();
        if let Some(labels) = template.pointer_mut("/metadata/labels").and_then(Value::as_object_mut) {
            labels.remove(HASH);
        }
        if let Some(template) = template.as_object_mut() {
            template.remove("$patch");
        }
        template
    }
}

fn back(deployment: &Value, wanted: &Revision) -> Value {
    let of = |object: &Value| object["metadata"]["annotations"].as_object().cloned().unwrap_or_default();
    let is_kept = |key: &String| KEPT.contains(&key.as_str());
    let own = of(deployment).into_iter().filter(|(key, _)| is_kept(key));
    let annotations: Map<_, _> = own.chain(of(&wanted.kept).into_iter().filter(|(key, _)| !is_kept(key))).collect();
    json!([
        {"op": "replace", "path": "/spec/template", "value": wanted.template_of_object()},
        {"op": "add", "path": "/metadata/annotations", "value": annotations},
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replica_set(revision: &str, image: &str) -> Value {
        json!({
            "metadata": {"annotations": {REVISION: revision, CAUSE: image}, "ownerReferences": [{"uid": "7"}]},
            "spec": {"template": {"metadata": {"labels": {"app": "web", HASH: "x"}}, "spec": {"image": image}}},
        })
    }

    fn history() -> Vec<Revision> {
        ["1", "2", "3"].into_iter().filter_map(|number| numbered(replica_set(number, number))).collect()
    }

    #[test]
    fn back_is_the_revision_before_or_the_one_that_is_named() {
        assert_eq!(choose_revision(&history(), 0).expect("there").number, 2);
        assert_eq!(choose_revision(&history(), 1).expect("there").number, 1);
        assert!(choose_revision(&history(), 9).is_err() && choose_revision(&history()[..1], 0).is_err());
    }

    #[test]
    fn a_deployment_gets_the_old_template_and_keeps_what_is_its_own() {
        let deployment = json!({"metadata": {"annotations": {REVISION: "3", CAUSE: "new", LAST_APPLIED: "{}"}}});
        let patch = back(&deployment, &history()[0]);
        assert_eq!(patch[0]["value"], json!({"metadata": {"labels": {"app": "web"}}, "spec": {"image": "1"}}));
        assert_eq!(patch[1]["value"], json!({REVISION: "3", CAUSE: "1", LAST_APPLIED: "{}"}));
    }

    #[test]
    fn only_its_own_revisions_count() {
        let deployment = |uid: &str| json!({"metadata": {"uid": uid}});
        assert!(
            is_owned(&replica_set("1", "a"), &deployment("7")) && !is_owned(&replica_set("1", "a"), &deployment("8"))
        );
    }
}
