//! Stores each template that a workload has had in a ControllerRevision, so that users can roll back and pods can
//! record their revision.
//!
//! The current template's revision has the highest number. A restored template reuses its old revision, which gets a
//! new number. A revision holds a patch that restores its template; kubectl applies it unchanged.

use std::collections::BTreeSet;

use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::{history, template};
use crate::action::Action;
use crate::names::stem;
use crate::resource::Resource;
use crate::state::owners::owner_reference;
use crate::state::replica::REVISION_HASH_LABEL;
use crate::state::{ClusterState, Entry};

/// A workload annotation that is not copied to its revisions.
const LAST_APPLIED_ANNOTATION: &str = "kubectl.kubernetes.io/last-applied-configuration";
/// The strategic merge directive that makes the patch replace the whole template.
const PATCH_DIRECTIVE: &str = "$patch";

pub(crate) struct Revision<'a> {
    entry: &'a Entry,
    number: i64,
    data: Value,
    /// Whether it holds the current template.
    is_latest: bool,
}

#[derive(Deserialize)]
struct ControllerRevision {
    #[serde(default)]
    revision: i64,
    #[serde(default)]
    data: Value,
}

impl<'a> Revision<'a> {
    fn read(entry: &'a Entry, desired: &Value) -> Option<Self> {
        let ControllerRevision { revision, data } = entry.object.decode().ok()?;
        Some(Self { entry, number: revision, is_latest: data == *desired, data })
    }

    pub(crate) fn name(&self) -> &'a str {
        &self.entry.reference.name
    }

    /// Returns the hash suffix of the revision's name.
    pub(crate) fn hash(&self) -> &'a str {
        hash_of(self.name())
    }

    /// Returns the stored pod template.
    pub(crate) fn template(&self) -> Value {
        let mut template = self.data.pointer("/spec/template").cloned().unwrap_or_default();
        if let Some(fields) = template.as_object_mut() {
            fields.remove(PATCH_DIRECTIVE);
        }
        template
    }
}

/// A pod's label holds either the full revision name or only its hash.
fn hash_of(name: &str) -> &str {
    name.rsplit_once('-').map_or(name, |(_, hash)| hash)
}

/// A workload's revisions and its current template.
pub(crate) struct Revisions<'a> {
    owner: &'a Entry,
    /// Sorted by revision number, lowest first.
    all: Vec<Revision<'a>>,
    /// The `data` of the current template's revision.
    desired: Value,
    /// The hash of the current template.
    hash: String,
    collisions: i64,
}

impl<'a> Revisions<'a> {
    pub(crate) fn read(owner: &'a Entry, owned: &[&'a Entry], template: &Value, status: &Value) -> Self {
        let collisions = status.get("collisionCount").and_then(Value::as_i64).unwrap_or(0);
        let mut desired = json!({"spec": {"template": template}});
        desired["spec"]["template"][PATCH_DIRECTIVE] = json!("replace");
        let mut all: Vec<_> = owned.iter().filter_map(|entry| Revision::read(entry, &desired)).collect();
        all.sort_by_key(|revision| (revision.number, revision.name()));
        Self { owner, all, desired, hash: template::hash(template, collisions), collisions }
    }

    /// Returns the revision of the current template, if it exists.
    pub(crate) fn latest(&self) -> Option<&Revision<'a>> {
        self.all.iter().rev().find(|revision| revision.is_latest)
    }

    pub(crate) fn named(&self, name: &str) -> Option<&Revision<'a>> {
        self.all.iter().find(|revision| revision.name() == name)
    }

    /// Whether a pod was created from the current template. Works even if the revision is missing or duplicated.
    pub(crate) fn is_latest(&self, pod: &Entry) -> bool {
        let Some(hash) = pod.meta().labels.get(REVISION_HASH_LABEL).map(|name| hash_of(name)) else { return false };
        hash == self.hash || self.all.iter().any(|revision| revision.is_latest && revision.hash() == hash)
    }

    /// Returns the action that gives the current template a revision with the highest number, or `None` if it has one.
    /// `label` is the revision's hash label.
    pub(crate) fn sync_latest(&self, state: &ClusterState, label: &str) -> Option<Action> {
        let highest = self.all.last().map_or(0, |last| last.number);
        let next = highest.saturating_add(1);
        match self.latest() {
            None => Some(self.create(state, label, next)),
            Some(latest) if latest.number >= highest => None,
            Some(latest) => {
                let patch = json!({"revision": next});
                Some(Action::Patch { target: latest.entry.exact_target(), status: false, patch })
            }
        }
    }

    /// Creates the revision. If its name is taken, increments the workload's `collisionCount` instead, which changes
    /// the next hash.
    fn create(&self, state: &ClusterState, label: &str, number: i64) -> Action {
        let name = format!("{}-{}", stem(&self.owner.reference.name, self.hash.len()), self.hash);
        if state.get(&self.owner.reference.sibling(Resource::CONTROLLER_REVISIONS, &name)).is_some() {
            let patch = json!({"status": {"collisionCount": self.collisions + 1}});
            return Action::Patch { target: self.owner.exact_target(), status: true, patch };
        }
        let namespace = self.owner.reference.namespace.to_string();
        let mut labels = self.labels();
        labels.insert(label.to_owned(), json!(self.hash));
        let annotations = self.owner.meta().annotations.iter().filter(|(key, _)| *key != LAST_APPLIED_ANNOTATION);
        let annotations: Map<String, Value> = annotations.map(|(key, value)| (key.clone(), json!(value))).collect();
        let object = json!({
            "apiVersion": "apps/v1", "kind": "ControllerRevision",
            "metadata": {
                "name": name, "namespace": namespace, "labels": labels, "annotations": annotations,
                "ownerReferences": [owner_reference(self.owner)],
            },
            "revision": number, "data": self.desired,
        });
        Action::Create { resource: Resource::CONTROLLER_REVISIONS, namespace, object }
    }

    fn labels(&self) -> Map<String, Value> {
        let labels = self.desired.pointer("/spec/template/metadata/labels").and_then(Value::as_object);
        labels.cloned().unwrap_or_default()
    }

    /// Deletes the oldest revisions beyond the limit, except the latest, `retained`, and those that pods still use.
    pub(crate) fn clean_up(
        &self,
        retained: Option<&str>,
        pods: impl Iterator<Item = &'a Entry>,
        limit: Option<usize>,
    ) -> Vec<Action> {
        let used: BTreeSet<&str> =
            pods.filter_map(|pod| Some(hash_of(pod.meta().labels.get(REVISION_HASH_LABEL)?))).collect();
        let is_unused = |revision: &&Revision<'_>| {
            let is_used = used.contains(revision.hash()) || retained == Some(revision.name());
            !is_used && !revision.is_latest && !revision.entry.is_deleting()
        };
        history::clean_up(self.all.iter().filter(is_unused).map(|revision| (revision.number, revision.entry)), limit)
    }
}
