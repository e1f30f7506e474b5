//! Implements `xebec undo`. An undo is an ordinary write by the caller, so RBAC, admission and the history apply to it.

mod recreate;
mod revert;
mod revival;
mod taken;
mod warnings;

use anyhow::{Context, Result, anyhow, bail, ensure};
use serde::Serialize;
use serde_json::{Value, json};
use tonic::Code;
use xebec_kinds::apply::RESTORING_MANAGER;
use xebec_proto::v1::{HistoryAction, ListHistoryRequest, Target, patch_request};

use self::revival::Revival;
use super::difference::Difference;
use super::timeline::{Entry, Timeline, local_time, sides};
use crate::args::{Connection, DryRun, UndoEntryArguments, WriteFlags};
use crate::client::{self, Kinds, Session};
use crate::print;

#[derive(Serialize)]
pub(in crate::commands) struct Plan {
    entry: Entry,
    /// `create`, `change`, `delete`, or `none` if there is nothing left to undo.
    #[serde(flatten)]
    write: Write,
    changes: Vec<Difference>,
    warnings: Vec<String>,
    #[serde(skip)]
    target: Target,
}

#[derive(Serialize)]
#[serde(tag = "write", rename_all = "camelCase")]
enum Write {
    Create {
        #[serde(skip)]
        revival: Revival,
    },
    Change {
        #[serde(skip)]
        patch: Value,
    },
    Delete {
        #[serde(skip)]
        options: Value,
    },
    None,
}

pub(crate) async fn run(connection: &Connection, arguments: UndoEntryArguments) -> Result<()> {
    let session = Session::open(connection).await?;
    for revision in arguments.entries {
        let plan = match arguments.dry_run {
            DryRun::Client => Plan::new(&session, revision).await?,
            _ => undo(&session, revision, None).await?,
        };
        print::line(&print::escape(&plan.describe()))?;
        for warning in &plan.warnings {
            print::note(&print::escape(&format!("Warning: {warning}")));
        }
        if arguments.dry_run == DryRun::None && !matches!(plan.write, Write::None) {
            super::confirm("Continue?", arguments.yes)?;
            undo(&session, revision, Some(&plan.outline())).await?;
            print::line(&format!("entry {revision} undone"))?;
        }
    }
    Ok(())
}

/// Carries out the plan if it still has the `approved` outline. Without one, this is a dry run.
pub(in crate::commands) async fn undo(session: &Session, revision: u64, approved: Option<&str>) -> Result<Plan> {
    for pause in client::conflict_pauses() {
        let plan = Plan::new(session, revision).await?;
        ensure!(
            approved.is_none_or(|outline| outline == plan.outline()),
            "{} has changed since the plan was shown; start the undo again",
            plan.entry.object
        );
        match plan.execute(session, approved.is_none()).await {
            Err(error) if client::has_code(&error, Code::Aborted) => tokio::time::sleep(pause).await,
            Err(error) if client::has_code(&error, Code::NotFound) && matches!(plan.write, Write::Create { .. }) => {
                let namespace = &plan.target.namespace;
                bail!(
                    "namespace {namespace} does not exist; undo its deletion first: `xebec history namespace/{namespace}`"
                )
            }
            result => return result.map(|()| plan),
        }
    }
    bail!("cannot undo entry {revision}: the object is being changed all the time; try again")
}

impl Plan {
    async fn new(session: &Session, revision: u64) -> Result<Plan> {
        let kinds = Kinds::fetch(session).await?;
        let found = session.history_entry(revision).await?;
        let [before, after] = sides(found.record.as_ref().context("the master returned no entry")?);
        let entry = Entry::new(&kinds, found);
        let is_deletion = entry.is_deletion();
        let is_write = is_deletion || matches!(entry.action, HistoryAction::Created | HistoryAction::Changed);
        ensure!(is_write, "entry {revision} is not a change that can be undone: {} {}", entry.object, entry.summary);
        let known = if before.is_null() { &after } else { &before };
        let target = target_of(session, &kinds, known, &entry.namespace, print::name(known))
            .context("the object's kind is no longer served; if its CRD was deleted, undo that first")?;
        let current = session.find(target.clone()).await?;
        let mut plan = Plan { entry, write: Write::None, changes: Vec::new(), warnings: Vec::new(), target };
        match &current {
            None if is_deletion => plan.create(session, &kinds, &before).await?,
            None if before.is_null() => {}
            None => return Err(plan.conflict("was deleted since; undo the deletion first")),
            Some(current)
                if current["metadata"]["deletionTimestamp"].is_string()
                    && plan.entry.action != HistoryAction::Changed =>
            {
                return Err(plan.conflict("is being deleted, which cannot be stopped; wait until it is gone"));
            }
            Some(current) if is_deletion && revival::is_unfinished(current, &before) => {
                plan.create(session, &kinds, &before).await?
            }
            Some(_) if is_deletion => return Err(plan.conflict("exists again")),
            Some(current) if before.is_null() => plan.delete(session, &kinds, &after, current).await?,
            Some(current) => plan.change(&before, &after, current)?,
        }
        if let (Some(current), Write::Change { .. } | Write::Delete { .. }) = (&current, &plan.write) {
            plan.warnings.extend(warnings::for_managers(current));
        }
        Ok(plan)
    }

    fn change(&mut self, before: &Value, after: &Value, current: &Value) -> Result<()> {
        if before["apiVersion"] != after["apiVersion"] {
            return Err(self.conflict("was converted to another version by that change; use `xebec get --at`"));
        }
        let reverted = revert::revert(before, after, current);
        let reverted = reverted
            .map_err(|paths| self.conflict(&format!("has later changes of {}; undo those first", paths.join(", "))))?;
        self.changes = Difference::between(current, &reverted);
        if !self.changes.is_empty() {
            // The patch then names the revision, so that a concurrent write is a conflict.
            let mut unversioned = current.clone();
            unversioned["metadata"]["resourceVersion"].take();
            self.write = Write::Change { patch: serde_json::to_value(json_patch::diff(&unversioned, &reverted))? };
        }
        Ok(())
    }

    async fn create(&mut self, session: &Session, kinds: &Kinds, deleted: &Value) -> Result<()> {
        let taken = taken::find(session, &self.target, &self.entry, deleted).await?;
        let revival = Revival::plan(session, kinds, deleted, taken).await?;
        self.warnings = revival.warnings.iter().cloned().collect();
        self.write = Write::Create { revival };
        Ok(())
    }

    async fn delete(&mut self, session: &Session, kinds: &Kinds, created: &Value, current: &Value) -> Result<()> {
        let metadata = &current["metadata"];
        if metadata["uid"] != created["metadata"]["uid"] {
            return Err(self.conflict("was deleted and created again since"));
        }
        // What only controllers have changed, such as a pod's node, is no conflict.
        let request = ListHistoryRequest {
            target: Some(self.target.clone()),
            since_ms: self.entry.time.as_millisecond(),
            ..Default::default()
        };
        let later = Timeline::fetch(session, kinds, request.clone()).await?;
        let has_gap = later.gaps.iter().any(|gap| gap.last_revision > self.entry.revision);
        let edits = || later.entries.iter().flat_map(|entry| &entry.changes);
        let is_edited = |path: &String| edits().any(|edit| edit.path.starts_with(path) || path.starts_with(&edit.path));
        let changed = Difference::between(created, current).into_iter().map(|change| change.path);
        let paths: Vec<String> = changed.filter(|path| has_gap || is_edited(path)).collect();
        if !paths.is_empty() {
            return Err(self.conflict(&format!(
                "has later changes of {}; undo those first, or use `xebec delete`",
                paths.join(", ")
            )));
        }
        self.warnings.extend(warnings::for_deletion(current));
        let request = ListHistoryRequest { since_ms: 0, through: self.entry.revision - 1, limit: 1, ..request };
        for earlier in
            Timeline::fetch(session, kinds, request).await?.entries.iter().filter(|entry| entry.is_deletion())
        {
            self.warnings.push(format!(
                "it replaced an earlier object; `xebec undo {}` then brings that back",
                earlier.revision
            ));
        }
        let preconditions = json!({"uid": metadata["uid"], "resourceVersion": metadata["resourceVersion"]});
        self.write =
            Write::Delete { options: json!({"propagationPolicy": "Background", "preconditions": preconditions}) };
        Ok(())
    }

    async fn execute(&self, session: &Session, dry_run: bool) -> Result<()> {
        let target = self.target.clone();
        let flags = WriteFlags { field_manager: Some(RESTORING_MANAGER.to_owned()), ..WriteFlags::default() };
        let session = &session.clone().writing(&flags);
        match &self.write {
            Write::Create { revival } => Box::pin(revival.execute(session, &target, dry_run)).await,
            Write::Change { patch } => session.patch(target, patch_request::Type::Json, patch, dry_run).await.map(drop),
            Write::Delete { options } => {
                let mut options = options.clone();
                options["dryRun"] = Value::from_iter(dry_run.then_some("All"));
                session.delete(target, &options).await.map(drop)
            }
            Write::None => Ok(()),
        }
    }

    fn conflict(&self, problem: &str) -> anyhow::Error {
        let Entry { revision, object, namespace, .. } = &self.entry;
        let flag = if namespace.is_empty() { String::new() } else { format!(" -n {namespace}") };
        anyhow!("cannot undo entry {revision}: {object} {problem}. See `xebec history {object}{flag}`")
    }

    fn describe(&self) -> String {
        let Entry { revision, time, summary, .. } = &self.entry;
        format!("Entry {revision}, by {} at {}: {summary}\n{}", self.entry.author(), local_time(*time), self.outline())
    }

    /// What will be written, in words.
    pub(in crate::commands) fn outline(&self) -> String {
        let Entry { object, namespace, .. } = &self.entry;
        let object = if namespace.is_empty() { object.clone() } else { format!("{object} in namespace {namespace}") };
        let changes: String = self.changes.iter().map(|change| format!("\n{}", change.in_full())).collect();
        match &self.write {
            Write::Create { revival } => format!("Undo will create {object} again{}", revival.outline()),
            Write::Change { .. } => format!("Undo will change {object}:{changes}"),
            Write::Delete { .. } => format!("Undo will delete {object}."),
            Write::None => format!("There is nothing left to undo of {object}."),
        }
    }
}

/// `typed` has an `apiVersion` and a `kind`.
fn target_of(session: &Session, kinds: &Kinds, typed: &Value, namespace: &str, name: &str) -> Option<Target> {
    let kind = kinds.find_manifest(typed["apiVersion"].as_str()?, typed["kind"].as_str()?).ok()?;
    Some(session.target(kind, Some(namespace), name))
}
