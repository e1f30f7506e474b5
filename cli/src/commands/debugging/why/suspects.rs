//! Decides which changes may be blamed: those to what a diagnosis names, made since it last worked and before it failed.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use xebec_apiserver::request::user::SAFE_ROLLOUTS;
use xebec_model::meta::conditions;
use xebec_model::pod::Reference;
use xebec_model::workloads::rollback::ROLLED_BACK;
use xebec_proto::v1::HistoryAction;

use super::pod_context::{list, text};
use crate::commands::history::{Difference, Entry};

/// If nothing shows when a pod last worked, older changes are not blamed.
const MAX_DELAY: SignedDuration = SignedDuration::from_mins(10);
/// A pod that fails later than this after its creation has worked.
const START_TIME: SignedDuration = SignedDuration::from_mins(2);

pub(super) struct Suspect {
    /// Such as `ConfigMap settings lost the key URL`.
    pub(super) change: String,
    pub(super) entry: Entry,
    /// The entry that deleted the object which this one replaces.
    pub(super) deletion: Option<u64>,
}

/// The failure of a pod.
pub(super) struct Trouble<'a> {
    pod: &'a Value,
    explanation: &'a str,
    onset: Timestamp,
    /// When this pod or another of its workload last started well.
    worked: Option<Timestamp>,
    has_good_template: bool,
}

impl<'a> Trouble<'a> {
    pub(super) fn new(pod: &'a Value, siblings: &[Value], onset: Timestamp, explanation: &'a str) -> Trouble<'a> {
        let created = text(pod, "/metadata/creationTimestamp").parse().ok();
        let own = created.filter(|created| {
            onset.duration_since(*created) > START_TIME && pod["metadata"]["generation"].as_u64() <= Some(1)
        });
        // A container that has restarted may be between two crashes.
        let is_steady = |other: &&Value| {
            conditions::is_true(other, "Ready")
                && list(other, "/status/containerStatuses").iter().all(|status| status["restartCount"] == 0)
        };
        let mut steady = siblings.iter().filter(is_steady);
        let starts = steady
            .clone()
            .filter_map(|other| text(other, "/status/containerStatuses/0/state/running/startedAt").parse().ok());
        let worked = starts.chain(own).max();
        let revision = |pod: &Value| {
            ["pod-template-hash", "controller-revision-hash"].map(|key| pod["metadata"]["labels"][key].clone())
        };
        let has_good_template = own.is_some() || steady.any(|other| revision(other) == revision(pod));
        Trouble { pod, explanation, onset, worked, has_good_template }
    }

    /// The objects that the diagnosis names, or else all that a started container reads.
    pub(super) fn involved(&self, mut used: BTreeSet<Reference>) -> BTreeSet<Reference> {
        let names_any = used.iter().any(|reference| self.names(reference));
        let may_be_any = !names_any && self.is_scheduled() && !self.is_about_image();
        used.retain(|reference| self.names(reference) || (may_be_any && reference.to.is_content()));
        used
    }

    pub(super) fn in_template(&self, kind: &str, name: &str, entries: Vec<Entry>) -> Vec<Suspect> {
        let matters = |Difference { path, .. }: &Difference| match self.is_scheduled() {
            true => !self.is_about_image() || path.contains(".image") || path.ends_with(']'),
            false => ![".image", ".env", ".command", ".args", "Probe"].iter().any(|field| path.contains(field)),
        };
        let mut found = changes(kind, name, since_rolled_out(entries));
        found.retain(|Suspect { entry, .. }| !self.has_good_template && entry.changes.iter().any(matters));
        let is_recent = found.last().is_some_and(|last| self.onset.duration_since(last.entry.time) < MAX_DELAY);
        if is_recent { found } else { Vec::new() }
    }

    pub(super) fn in_reference(&self, reference: &Reference, entries: Vec<Entry>) -> Vec<Suspect> {
        let mut found = changes(reference.to.kind(), &reference.name, entries);
        // What is missing now, however long ago it was removed.
        let is_loss = |Suspect { entry, .. }: &Suspect| {
            entry.is_deletion()
                || entry.changes.iter().filter_map(Difference::lost_key).any(|key| mentions(self.explanation, key))
        };
        if let Some(last) = found.pop_if(|last| self.names(reference) && is_loss(last)) {
            return vec![last];
        }
        let since = self.worked.map_or(self.onset.as_second() - MAX_DELAY.as_secs(), Timestamp::as_second);
        found.retain(|suspect| suspect.entry.time.as_second() > since);
        if found.first().is_some_and(|first| !self.has_read(reference, first.entry.time)) {
            found.clear();
        }
        found
    }

    /// A change after the onset may be the repair. Of several, it must be known that the first broke something that worked.
    pub(super) fn is_explained_by(&self, found: &[Suspect]) -> bool {
        let has_start =
            found.len() == 1 || self.worked.is_some() || found.first().is_some_and(|first| first.entry.was_rolled_out);
        has_start && found.iter().all(|suspect| suspect.entry.time.as_second() <= self.onset.as_second())
    }

    /// A running container keeps its environment.
    fn has_read(&self, reference: &Reference, changed: Timestamp) -> bool {
        let is_older = |status: &Value| {
            text(status, "/state/running/startedAt")
                .parse()
                .is_ok_and(|start: Timestamp| start.as_second() < changed.as_second())
        };
        let statuses = list(self.pod, "/status/containerStatuses");
        statuses.is_empty()
            || !statuses.iter().all(is_older)
            || mentions(&self.pod["spec"]["volumes"].to_string(), &reference.name)
    }

    fn names(&self, reference: &Reference) -> bool {
        let kind = if reference.to.is_content() { reference.to.kind() } else { "claim" };
        self.explanation
            .to_lowercase()
            .split_once(&kind.to_lowercase())
            .is_some_and(|(_, rest)| mentions(rest, &reference.name))
    }

    fn is_scheduled(&self) -> bool {
        self.pod["spec"]["nodeName"].is_string()
    }

    fn is_about_image(&self) -> bool {
        self.explanation.contains("cannot be pulled")
    }
}

/// The last change to what the diagnosis of something other than a pod mentions.
pub(super) fn in_object(kind: &str, name: &str, entries: Vec<Entry>, explanation: &str) -> Option<Suspect> {
    let is_mentioned = |change: &Difference| {
        let field = change.path.split(['.', '[']).nth(1).unwrap_or_default();
        match (kind, field) {
            ("Service", _) => mentions(explanation, field.trim_end_matches('s')),
            (_, "template") => explanation.contains("cannot create pods") || explanation.contains("no node matches"),
            _ => change.new_value().is_some_and(|value| mentions(explanation, &value)),
        }
    };
    // An Ingress is not at fault for what is wrong inside the Service that it finds.
    if kind == "Ingress" && ["which sends port", "which has no pods"].iter().any(|part| explanation.contains(part)) {
        return None;
    }
    let mut found = changes(kind, name, since_rolled_out(entries));
    found.retain(|Suspect { entry, .. }| entry.is_deletion() || entry.changes.iter().any(is_mentioned));
    // If one field was changed twice in a row, the value in between need not have worked.
    let last = found.pop()?;
    let is_retry = found.last().is_some_and(|earlier| {
        let restores = earlier
            .entry
            .changes
            .iter()
            .any(|change| found.iter().flat_map(|first| &first.entry.changes).any(|first| change.reverts(first)));
        last.entry.time.duration_since(earlier.entry.time) < MAX_DELAY && !restores
    });
    (last.entry.is_deletion() || !is_retry).then_some(last)
}

fn mentions(text: &str, word: &str) -> bool {
    text.split(|letter: char| !letter.is_alphanumeric() && !"-_.".contains(letter)).any(|other| other == word)
}

/// Drops the changes of a workload that have worked, or were rolled back.
fn since_rolled_out(mut entries: Vec<Entry>) -> Vec<Entry> {
    let is_rollback = |entry: &Entry| {
        entry.changes.iter().any(|change| change.path.contains(ROLLED_BACK) && change.new_value().is_some())
    };
    let start = entries.iter().rposition(|entry| entry.was_rolled_out || is_rollback(entry));
    entries.split_off(start.unwrap_or_default())
}

/// The changes since the object was last created, oldest first.
fn changes(kind: &str, name: &str, mut entries: Vec<Entry>) -> Vec<Suspect> {
    let mut found = Vec::new();
    while let Some(entry) = entries.pop() {
        if entry.action == HistoryAction::Created {
            // Deleting and creating is a common way to change these.
            let is_replaced =
                |earlier: &&Entry| ["ConfigMap", "Secret"].contains(&kind) && !entry.routine && earlier.is_deletion();
            let deletion = entries.last().filter(is_replaced).map(|earlier| earlier.revision);
            found.extend(deletion.map(|_| Suspect { change: format!("{kind} {name} was replaced"), entry, deletion }));
            break;
        }
        if let Some(predicate) = predicate(&entry).filter(|_| !entry.routine) {
            found.push(Suspect { change: format!("{kind} {name} {predicate}"), entry, deletion: None });
        }
    }
    found.reverse();
    found
}

/// Restarts and scaling only bring out an earlier change, and an object's own metadata does not affect pods.
pub(super) fn predicate(entry: &Entry) -> Option<String> {
    if entry.is_deletion() {
        return Some("was deleted".to_owned());
    }
    let is_incidental =
        |path: &str| path.starts_with("metadata") || path == "spec.replicas" || path.ends_with("/restartedAt]");
    if entry.user == SAFE_ROLLOUTS || entry.changes.iter().all(|change| is_incidental(&change.path)) {
        return None;
    }
    Some(match entry.changes.iter().map(Difference::lost_key).collect::<Vec<_>>().as_slice() {
        [Some(key)] => format!("lost the key {key}"),
        _ => format!("was changed ({})", entry.summary),
    })
}

#[cfg(test)]
mod tests {
    use HistoryAction::{Changed, Created, Deleted};
    use serde_json::json;
    use xebec_model::pod::Referent;

    use super::*;

    /// An old pod started at second 100, and a new one has failed since 200. An entry's revision is its second.
    fn blamed(explanation: &str, history: &[(HistoryAction, u32)]) -> Vec<(Option<u64>, u64)> {
        let at = |second: u32| Timestamp::from_second(second.into()).unwrap();
        let entry = |(action, second): &(HistoryAction, u32)| {
            let mut entry = Entry::default();
            (entry.action, entry.revision, entry.time) = (*action, (*second).into(), at(*second));
            entry.changes = Difference::between(&json!({"data": {"a": "1"}}), &json!({"data": {"a": "2"}}));
            entry
        };
        let running = json!({"restartCount": 0, "state": {"running": {"startedAt": at(100).to_string()}}});
        let old =
            json!({"status": {"conditions": [{"type": "Ready", "status": "True"}], "containerStatuses": [running]}});
        let pod = json!({"spec": {"nodeName": "w1"}});
        let trouble = Trouble::new(&pod, &[old], at(200), explanation);
        let used = trouble.involved([Reference { to: Referent::ConfigMap, name: "settings".into() }].into());
        let found: Vec<_> =
            used.iter().flat_map(|used| trouble.in_reference(used, history.iter().map(entry).collect())).collect();
        found.iter().filter(|_| trouble.is_explained_by(&found)).map(|one| (one.deletion, one.entry.revision)).collect()
    }

    #[test]
    fn changes_between_the_last_good_start_and_the_failure_are_blamed() {
        assert_eq!(blamed("crashes", &[(Changed, 50), (Changed, 150), (Changed, 160)]), [(None, 150), (None, 160)]);
        assert_eq!(blamed("crashes", &[(Changed, 150), (Changed, 250)]), [], "the second may be the repair");
        assert_eq!(blamed("its image cannot be pulled", &[(Changed, 150)]), []);
    }

    #[test]
    fn deletion_is_named_only_while_the_object_is_missing() {
        let missing = r#"the required ConfigMap "settings" does not exist"#;
        assert_eq!(blamed(missing, &[(Changed, 120), (Deleted, 150)]), [(None, 150)]);
        assert_eq!(blamed(missing, &[(Deleted, 150), (Created, 250)]), []);
        assert_eq!(blamed("crashes", &[(Deleted, 150), (Created, 160)]), [(Some(150), 160)]);
    }
}
