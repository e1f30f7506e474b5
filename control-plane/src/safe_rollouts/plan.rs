//! Decides the next step of one workload's safe rollout.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Its change in the pod template starts the rollout. A revision, because a hash would allow guessing a Secret.
const CONFIG_ANNOTATION: &str = "xebec.dev/config-revision";
pub(super) const CONFIG_CHANGED: &str = "ConfigChanged";
/// A pod without a readiness probe is ready for a moment before it crashes.
const STABLE_SECONDS: i64 = 10;

/// A ConfigMap or Secret.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Content {
    /// Empty if the object does not exist.
    pub(super) digest: String,
    pub(super) revision: u64,
    /// Whether the object was updated after the workload began to use it, or opted in.
    pub(super) is_newer: bool,
}

#[derive(Clone, Default)]
pub(super) struct Observed {
    pub(super) template: Value,
    /// The template before the last change, if all its pods were available then.
    pub(super) replaced: Option<Value>,
    /// What the template uses, by names such as `ConfigMap settings`.
    pub(super) config: BTreeMap<String, Content>,
    pub(super) is_complete: bool,
    /// Why the pods of the template will not become ready.
    pub(super) failure: Option<String>,
    /// Unix seconds.
    pub(super) now: i64,
}

/// What the masters remember about a workload.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Record {
    template: Value,
    pub(super) digests: BTreeMap<String, String>,
    /// The last template whose pods were all available.
    healthy: Option<Value>,
    /// The revisions of the changes to ConfigMaps and Secrets that no healthy rollout has followed.
    changes: BTreeMap<String, u64>,
    /// The last template that was rolled back.
    reverted: Option<Value>,
    pub(super) phase: Phase,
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
#[derive(Debug, PartialEq)]
pub(super) struct Step {
    pub(super) record: Record,
    pub(super) template: Option<Value>,
    /// A reason and a message.
    pub(super) event: Option<(&'static str, String)>,
}

pub(super) fn next(mut record: Record, observed: &Observed) -> Step {
    let rolling = Phase::Rolling { since: observed.now, complete_since: None };
    if record.template != observed.template {
        let is_first = record.template.is_null();
        if let Some(replaced) =
            observed.replaced.as_ref().filter(|replaced| Some(*replaced) != record.reverted.as_ref())
        {
            record.mark_healthy(replaced);
        }
        record.template = observed.template.clone();
        record.phase = rolling;
        if is_first && observed.is_complete && record.healthy.is_none() {
            record.mark_healthy(&observed.template);
        }
    }
    let changed = record.compare(&observed.config);
    if let Some(revision) = changed.values().max() {
        if observed.is_complete {
            record.mark_healthy(&observed.template);
        }
        record.template["metadata"]["annotations"][CONFIG_ANNOTATION] = revision.to_string().into();
        record.phase = rolling;
        let message = format!("Rolling out the change of {}", names(&changed));
        record.changes.extend(changed);
        return Step { template: Some(record.template.clone()), record, event: Some((CONFIG_CHANGED, message)) };
    }
    match (record.phase, &observed.failure) {
        (Phase::Rolling { complete_since: Some(since), .. }, _)
            if observed.is_complete && observed.now - since >= STABLE_SECONDS =>
        {
            record.mark_healthy(&observed.template);
        }
        (Phase::Rolling { .. }, Some(cause)) if !observed.is_complete => return fail(record, cause),
        (Phase::Rolling { since, complete_since }, _) => {
            let complete_since = observed.is_complete.then(|| complete_since.unwrap_or(observed.now));
            record.phase = Phase::Rolling { since, complete_since };
        }
        (Phase::Reverting | Phase::Stuck, _) if observed.is_complete => record.phase = Phase::Settled,
        _ => {}
    }
    Step { record, template: None, event: None }
}

fn fail(mut record: Record, cause: &str) -> Step {
    let mut entries: Vec<u64> = record.changes.values().copied().collect();
    entries.sort_unstable();
    let undo: String = entries.iter().rev().map(|entry| format!(" {entry}")).collect();
    let advice = if entries.is_empty() {
        String::new()
    } else {
        format!(". {} changed before it; to revert that: xebec undo{undo}", names(&record.changes))
    };
    let stuck = |record: Record, reason: &str| Step {
        record: Record { phase: Phase::Stuck, ..record },
        template: None,
        event: Some(("RolloutFailed", format!("Not rolled back, because {reason}: {cause}{advice}"))),
    };
    let Some(healthy) = record.healthy.clone().filter(|healthy| *healthy != record.template) else {
        return stuck(record, "no other template is known to work");
    };
    // A GitOps tool would apply it again and again.
    if record.reverted.as_ref() == Some(&record.template) {
        return stuck(record, "this template was already rolled back once");
    }
    record.reverted = Some(std::mem::replace(&mut record.template, healthy.clone()));
    record.phase = Phase::Reverting;
    let event = if entries.is_empty() {
        ("RolledBack", format!("Went back to the last healthy template: {cause}"))
    } else {
        ("RolloutStopped", format!("Stopped the rollout and kept the remaining old pods: {cause}{advice}"))
    };
    Step { record, template: Some(healthy), event: Some(event) }
}

impl Record {
    /// Whether broken pods of a failed rollout may hold up the way back, or the rollout that brings the fix.
    pub(super) fn is_recovering(&self) -> bool {
        self.reverted.is_some() && matches!(self.phase, Phase::Reverting | Phase::Rolling { .. })
    }

    /// When the rollout of this template began, if it is in progress.
    pub(super) fn rolling_since(&self, template: &Value) -> Option<i64> {
        let Phase::Rolling { since, .. } = self.phase else { return None };
        (self.template == *template).then_some(since)
    }

    fn mark_healthy(&mut self, template: &Value) {
        // The old pods of a stopped rollout prove nothing about the configuration.
        if self.healthy.as_ref() != Some(template) {
            self.changes.clear();
            self.reverted = None;
        }
        self.healthy = Some(template.clone());
        self.phase = Phase::Settled;
    }

    /// Remembers the digests, and returns the revisions of what has changed. A deletion starts no rollout.
    fn compare(&mut self, config: &BTreeMap<String, Content>) -> BTreeMap<String, u64> {
        self.digests.retain(|name, _| config.contains_key(name));
        self.changes.retain(|name, _| config.contains_key(name));
        let mut changed = BTreeMap::new();
        for (name, content) in config {
            let known = self
                .digests
                .entry(name.clone())
                .or_insert_with(|| if content.is_newer { String::new() } else { content.digest.clone() });
            if !content.digest.is_empty() && *known != content.digest {
                known.clone_from(&content.digest);
                changed.insert(name.clone(), content.revision);
            }
        }
        changed
    }
}

fn names(changes: &BTreeMap<String, u64>) -> String {
    changes.keys().cloned().collect::<Vec<_>>().join(" and ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    struct Workload {
        record: Record,
        observed: Observed,
    }

    impl Workload {
        fn healthy() -> Workload {
            let observed = Observed { template: json!({"spec": "good"}), is_complete: true, ..Observed::default() };
            let mut workload = Workload { record: Record::default(), observed };
            assert_eq!(workload.configure("first", 5), "");
            workload
        }

        fn step(&mut self) -> String {
            let step = next(self.record.clone(), &self.observed);
            self.record = step.record;
            if let Some(template) = step.template {
                self.observed = Observed { template, is_complete: false, failure: None, ..self.observed.clone() };
            }
            step.event.map(|(reason, message)| format!("{reason}: {message}")).unwrap_or_default()
        }

        fn configure(&mut self, digest: &str, revision: u64) -> String {
            self.observed
                .config
                .insert("ConfigMap settings".into(), Content { digest: digest.into(), revision, is_newer: false });
            self.step()
        }

        fn crash(&mut self) -> String {
            self.observed.is_complete = false;
            self.observed.failure = Some("it crashes".into());
            self.step()
        }
    }

    #[test]
    fn broken_template_goes_back_once() {
        let mut workload = Workload::healthy();
        workload.observed.template = json!({"spec": "bad"});
        assert_eq!(workload.step(), "", "briefly complete");
        assert_eq!(workload.crash(), "RolledBack: Went back to the last healthy template: it crashes");
        assert_eq!(workload.observed.template, json!({"spec": "good"}));
        assert_eq!(workload.crash(), "");
        workload.observed.template = json!({"spec": "bad"});
        assert!(workload.crash().contains("already rolled back once"));
        assert_eq!(workload.crash(), "");
        assert_eq!(workload.observed.template, json!({"spec": "bad"}));
    }

    #[test]
    fn failure_after_a_stable_rollout_changes_nothing() {
        let mut workload = Workload::healthy();
        workload.observed.template = json!({"spec": "new"});
        workload.step();
        workload.observed.now += STABLE_SECONDS;
        workload.step();
        assert_eq!(workload.crash(), "");
    }

    #[test]
    fn broken_configuration_stops_and_names_the_undo() {
        let mut workload = Workload::healthy();
        assert_eq!(
            [workload.configure("first", 6), workload.configure("", 0), workload.configure("first", 8)],
            [""; 3]
        );
        assert_eq!(workload.configure("second", 9), "ConfigChanged: Rolling out the change of ConfigMap settings");
        assert!(
            workload
                .crash()
                .ends_with("it crashes. ConfigMap settings changed before it; to revert that: xebec undo 9")
        );
        assert_eq!(workload.observed.template, json!({"spec": "good"}));
        assert_eq!(workload.step(), "");
        workload.configure("first", 12);
        assert_eq!(workload.observed.template["metadata"]["annotations"][CONFIG_ANNOTATION], "12");
    }

    #[test]
    fn first_rollout_goes_back_only_to_a_template_that_worked() {
        let observed =
            Observed { template: json!({"spec": "bad"}), failure: Some("it crashes".into()), ..Observed::default() };
        assert_eq!(next(Record::default(), &observed).event.unwrap().0, "RolloutFailed");
        let replaced = Some(json!({"spec": "good"}));
        assert_eq!(next(Record::default(), &Observed { replaced: replaced.clone(), ..observed }).template, replaced);
    }
}
