//! Decides the next step of one workload's safe rollout.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use xebec_model::workloads::rollback::STABLE_SECONDS;

/// Its change in the pod template starts the rollout. A revision, because a hash would allow guessing a Secret.
pub(super) const CONFIG_ANNOTATION: &str = "xebec.dev/config-revision";
pub(super) const CONFIG_CHANGED: &str = "ConfigChanged";
pub(super) const UNDO_ADVICE: &str = "; to revert that: xebec undo";
/// No undo is advised for more edits of one object.
pub(super) const MAX_EDITS: usize = 10;

/// What the pods read of a ConfigMap or Secret.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Content {
    /// Empty if the object does not exist.
    pub(super) digest: String,
    pub(super) revision: u64,
    /// The digest at the last look, or when the workload began to read this.
    pub(super) previous: String,
    /// The revisions that led from there to here, if all are known.
    pub(super) edits: Option<Vec<u64>>,
}

/// A workload at one moment.
#[derive(Clone, Debug, Default)]
pub(super) struct Version {
    pub(super) template: Value,
    pub(super) source: Source,
    pub(super) desired: i64,
    pub(super) available: i64,
    /// Whether all pods have this template.
    pub(super) is_alone: bool,
}

/// Who has specified a template.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Source {
    /// Its part of `managedFields`.
    pub(super) owners: Value,
    /// Its part of kubectl's last applied configuration.
    pub(super) applied: Value,
}

#[derive(Clone, Debug)]
pub(super) struct Failure {
    pub(super) cause: String,
    /// Some new pods are ready, and the others only find no node or quota.
    pub(super) lacks_only_room: bool,
}

#[derive(Clone, Default)]
pub(super) struct Observed {
    pub(super) current: Version,
    /// The last version that served alone, if it was replaced since the last look.
    pub(super) replaced: Option<Version>,
    /// Whether a pod has become unavailable since the last look, however briefly.
    pub(super) has_dipped: bool,
    /// By names such as `ConfigMap settings`. The keys follow a colon, unless all are read.
    pub(super) config: BTreeMap<String, Content>,
    /// Why the pods of the template will not become ready.
    pub(super) failure: Option<Failure>,
    /// Unix seconds.
    pub(super) now: i64,
}

/// What the masters remember about a workload.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Record {
    template: Value,
    pub(super) digests: BTreeMap<String, String>,
    /// The last template that served.
    healthy: Option<Value>,
    pub(super) healthy_source: Option<Source>,
    /// How many pods were available before the rollout. No new version owes more.
    capacity: Option<i64>,
    /// The revisions of the changes to ConfigMaps and Secrets that no healthy rollout has followed.
    changes: BTreeMap<String, u64>,
    ways_back: BTreeMap<String, WayBack>,
    /// The last template that was rolled back.
    reverted: Option<Value>,
    /// Whether an edit of the template was taken back, so that no change of configuration is the repair.
    pub(super) has_lost_edit: bool,
    /// How many edits of the template a rollback would take back.
    edits: u32,
    pub(super) phase: Phase,
}

/// The content that has worked, and the history entries to undo for it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct WayBack {
    digest: String,
    edits: Option<Vec<u64>>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) enum Phase {
    /// A failure now is not due to a rollout.
    #[default]
    Settled,
    Rolling {
        since: i64,
        complete_since: Option<i64>,
    },
    Reverting,
    /// Failed, with no way back.
    Stuck,
}

/// The template is written before the record. If the leader fails in between, its successor takes no step twice.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Step {
    pub(super) record: Record,
    pub(super) template: Option<Value>,
    /// A reason and a message.
    pub(super) event: Option<(&'static str, String)>,
    /// The cause, if this step is a rollback.
    pub(super) rollback: Option<String>,
    /// Whether the user has made a new attempt, which outdates an earlier rollback.
    pub(super) is_retry: bool,
}

pub(super) fn next(mut record: Record, observed: &Observed) -> Step {
    let current = &observed.current;
    let is_edited = record.template != current.template;
    let is_retry = is_edited && record.healthy.as_ref() != Some(&current.template);
    if is_edited {
        record.begin_edit(observed);
    }
    let serves = record.is_served_by(current);
    let has_new_config = observed.config.values().any(Content::is_changed);
    if serves && (has_new_config || record.phase == Phase::Settled) {
        record.mark_healthy(current);
    }
    let changed = record.compare(&observed.config);
    if let Some(revision) = changed.values().max() {
        record.template["metadata"]["annotations"][CONFIG_ANNOTATION] = revision.to_string().into();
        record.begin(Some(current), observed);
        let event = Some((CONFIG_CHANGED, format!("Rolling out the change of {}", names(&changed))));
        let template = Some(record.template.clone());
        return Step { template, event, is_retry: !record.has_lost_edit, record, rollback: None };
    }
    let serves = serves && !(observed.has_dipped && matches!(record.phase, Phase::Rolling { .. }));
    let is_excused = |failure: &Failure| failure.lacks_only_room && record.has_enough(current);
    match (record.phase, observed.failure.as_ref().filter(|failure| !serves && !is_excused(failure))) {
        (Phase::Rolling { complete_since: Some(since), .. }, _) if serves && observed.now - since >= STABLE_SECONDS => {
            record.mark_healthy(current);
        }
        (Phase::Rolling { .. }, Some(failure)) => return fail(record, &failure.cause, observed),
        (Phase::Rolling { since, complete_since }, _) => {
            let complete_since = serves.then(|| complete_since.unwrap_or(observed.now));
            record.phase = Phase::Rolling { since, complete_since };
        }
        (Phase::Reverting, _) if serves => record.phase = Phase::Settled,
        (Phase::Stuck, _) if serves => {
            record.phase = Phase::Rolling { since: observed.now, complete_since: Some(observed.now) };
        }
        _ => {}
    }
    Step { record, is_retry, ..Step::default() }
}

fn fail(mut record: Record, cause: &str, observed: &Observed) -> Step {
    let stuck = |record: Record, reason: &str| Step {
        event: Some(("RolloutFailed", format!("Not rolled back, because {reason}: {cause}{}", record.advice()))),
        record: Record { phase: Phase::Stuck, ..record },
        ..Step::default()
    };
    let Some(healthy) = record.healthy.clone().filter(|healthy| *healthy != record.template) else {
        return stuck(record, "no other template is known to work");
    };
    // A GitOps tool would apply it again and again.
    if record.reverted.as_ref() == Some(&record.template) {
        return stuck(record, "this template was already rolled back once");
    }
    let failed = std::mem::replace(&mut record.template, healthy.clone());
    let mut reconfigured = healthy.clone();
    if let Some(revision) = failed["metadata"]["annotations"].get(CONFIG_ANNOTATION) {
        reconfigured["metadata"]["annotations"][CONFIG_ANNOTATION] = revision.clone();
    }
    let is_edit = reconfigured != failed;
    record.has_lost_edit |= is_edit;
    record.reverted = Some(failed);
    record.phase = Phase::Reverting;
    let mut cause = cause.to_owned();
    // A later edit may depend on the broken one, so it is not tried alone.
    let edits = std::mem::take(&mut record.edits);
    if is_edit && edits > 1 {
        cause += &format!(". All {edits} edits since the healthy template were taken back; see xebec history");
    }
    if is_edit && reconfigured != healthy && !record.changes.is_empty() {
        // The configuration may be innocent, so it gets a rollout of its own.
        record.template = reconfigured;
        record.begin(None, observed);
    } else {
        cause += &record.advice();
    }
    let event = if is_edit {
        ("RolledBack", format!("Went back to the last healthy template: {cause}"))
    } else {
        ("RolloutStopped", format!("Stopped the rollout and kept the remaining old pods: {cause}"))
    };
    Step { template: Some(record.template.clone()), record, event: Some(event), rollback: Some(cause), is_retry: false }
}

impl Content {
    /// A deletion starts no rollout.
    fn is_changed(&self) -> bool {
        !self.digest.is_empty() && self.digest != self.previous
    }
}

impl Record {
    /// Whether broken pods of a failed rollout may hold up the way back, or the rollout that brings the fix.
    pub(super) fn is_recovering(&self) -> bool {
        self.reverted.is_some() && matches!(self.phase, Phase::Reverting | Phase::Rolling { .. })
    }

    /// When the rollout of this template began, if it is in progress.
    pub(super) fn rolling_since(&self, template: &Value) -> Option<i64> {
        let Phase::Rolling { since, .. } = self.phase else { return None };
        self.has_template(template).then_some(since)
    }

    pub(super) fn has_template(&self, template: &Value) -> bool {
        self.template == *template
    }

    fn has_enough(&self, version: &Version) -> bool {
        version.available >= self.capacity.unwrap_or_default().min(version.desired).max(1)
    }

    fn is_served_by(&self, version: &Version) -> bool {
        version.is_alone && self.has_enough(version)
    }

    fn begin_edit(&mut self, observed: &Observed) {
        let is_first = self.template.is_null();
        if let Some(replaced) = &observed.replaced
            && (self.healthy.is_none() || self.is_served_by(replaced))
        {
            self.mark_healthy(replaced);
        }
        self.template = observed.current.template.clone();
        self.has_lost_edit = false;
        self.edits = self.edits.saturating_add(1);
        self.begin(observed.replaced.as_ref(), observed);
        if is_first && self.healthy.is_none() && self.is_served_by(&observed.current) {
            self.mark_healthy(&observed.current);
        }
    }

    fn begin(&mut self, before: Option<&Version>, observed: &Observed) {
        if self.phase == Phase::Settled {
            let available = before.map(|before| before.available).filter(|count| *count > 0);
            self.capacity = available.or(Some(observed.current.desired));
        }
        self.phase = Phase::Rolling { since: observed.now, complete_since: None };
    }

    fn mark_healthy(&mut self, version: &Version) {
        // The old pods of a stopped rollout prove nothing about the configuration.
        if self.healthy.as_ref() != Some(&version.template) {
            self.changes.clear();
            self.ways_back.clear();
            self.reverted = None;
        }
        self.healthy = Some(version.template.clone());
        self.healthy_source = Some(version.source.clone());
        self.edits = 0;
        self.phase = Phase::Settled;
    }

    /// Remembers the digests, and returns the revisions of what has changed.
    fn compare(&mut self, config: &BTreeMap<String, Content>) -> BTreeMap<String, u64> {
        self.digests = config.iter().map(|(name, content)| (name.clone(), content.previous.clone())).collect();
        self.changes.retain(|name, _| config.contains_key(name));
        let mut changed = BTreeMap::new();
        for (name, content) in config.iter().filter(|(_, content)| content.is_changed()) {
            self.digests.insert(name.clone(), content.digest.clone());
            changed.insert(name.clone(), content.revision);
            if self.changes.insert(name.clone(), content.revision).is_none() {
                self.ways_back
                    .insert(name.clone(), WayBack { digest: content.previous.clone(), edits: Some(Vec::new()) });
            }
            let Some(way) = self.ways_back.get_mut(name) else { continue };
            let edits = way.edits.take().zip(content.edits.clone()).map(|(earlier, later)| [earlier, later].concat());
            way.edits = edits.filter(|edits| edits.len() <= MAX_EDITS);
            if way.digest == content.digest {
                self.changes.remove(name);
            }
        }
        self.ways_back.retain(|name, _| self.changes.contains_key(name));
        changed
    }

    /// Names an undo only if it brings back all of the configuration that worked.
    fn advice(&self) -> String {
        let edits: Option<Vec<_>> = self.changes.keys().map(|name| self.ways_back.get(name)?.edits.clone()).collect();
        let Some(mut entries) = edits.map(|edits| edits.concat()) else {
            return format!(". {} changed before it; see xebec history", names(&self.changes));
        };
        entries.sort_unstable();
        let undo: String = entries.iter().rev().map(|entry| format!(" {entry}")).collect();
        if undo.is_empty() { undo } else { format!(". {} changed before it{UNDO_ADVICE}{undo}", names(&self.changes)) }
    }
}

fn names(changes: &BTreeMap<String, u64>) -> String {
    changes.keys().filter_map(|name| name.split(':').next()).collect::<Vec<_>>().join(" and ")
}
