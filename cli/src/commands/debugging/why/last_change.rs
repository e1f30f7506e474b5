//! Finds the changes that a diagnosis points to. `suspects` has the rules.

use anyhow::Result;
use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use xebec_model::pod::{decode_spec, references};
use xebec_proto::v1::{HistoryAction, Kind, ListHistoryRequest, Target};

use super::finding::{Finding, Health, Subject};
use super::ignore_forbidden;
use super::pod_context::{PodContext, condition, text};
use super::suspects::{self, Suspect, Trouble};
use crate::client::{Kinds, Session};
use crate::commands::debugging::events::age;
use crate::commands::history::{Entry, Timeline, local_time};
use crate::commands::pods;
use crate::print;

const MAX_RELATED: usize = 32;
/// More than a day of a crash loop.
const MAX_CRASHES: u32 = 500;
const MAX_CHANGES: u32 = 50;
/// Twice the longest restart delay: crashes that are further apart are separate failures.
const CRASH_LOOP_PAUSE: SignedDuration = SignedDuration::from_mins(10);

/// Returns a sentence without its final period. The diagnosis stands without it, so errors are left out: an older
/// master has no history. The sentence replaces the advice to roll back, whose revision may be broken too.
pub(in crate::commands) async fn explain(
    session: &Session,
    kinds: &Kinds,
    kind: &Kind,
    object: &Value,
    found: &mut Finding,
) -> Option<String> {
    if found.state != Health::Unhealthy {
        return None;
    }
    let search = Search { session, kinds, explanation: &found.explanation };
    let own = (kind, print::name(object));
    let sentence = match &found.subject {
        Subject::Pod(pod) => search.for_pod(pod).await,
        Subject::Service(name) => search.for_objects(&[own, (kinds.find("services").ok()?, name)]).await,
        Subject::Itself => search.for_objects(&[own]).await,
    };
    let sentence = sentence.ok()??;
    found.advice.truncate(found.advice.find(super::rollout::ROLL_BACK).unwrap_or(usize::MAX));
    Some(sentence)
}

struct Search<'a> {
    session: &'a Session,
    kinds: &'a Kinds,
    explanation: &'a str,
}

impl Search<'_> {
    async fn for_pod(&self, pod: &Value) -> Result<Option<String>> {
        let crashes = self.entries(self.kinds.find("pods")?, print::name(pod), MAX_CRASHES).await?;
        let Some((state, onset)) = onset(pod, &crashes) else { return Ok(None) };
        let owner = PodContext::from_pod(pod).top_owner();
        let (resource, name) = owner.split_once('/').unwrap_or_default();
        let kind = self.kinds.find(resource)?;
        let siblings = self.pods_of(kind, name).await.unwrap_or_default();
        let trouble = Trouble::new(pod, &siblings, onset, self.explanation);
        let mut found = trouble.in_template(&kind.kind, name, self.entries(kind, name, MAX_CHANGES).await?);
        let used = references::of(print::name(pod), &decode_spec(&pod["spec"]).unwrap_or_default());
        for used in trouble.involved(used).iter().take(MAX_RELATED) {
            let entries = self.entries(self.kinds.find(used.to.plural())?, &used.name, MAX_CHANGES).await?;
            found.extend(trouble.in_reference(used, entries));
        }
        found.sort_by_key(|suspect| suspect.entry.revision);
        let Some(first) = found.first().filter(|_| trouble.is_explained_by(&found)) else { return Ok(None) };
        let delay = age(first.entry.time, onset);
        Ok(Some(format!("It has been {state} since {}, {delay} after {}", local_time(onset), advice(first, &found))))
    }

    async fn for_objects(&self, objects: &[(&Kind, &str)]) -> Result<Option<String>> {
        let mut found = Vec::new();
        for (kind, name) in objects {
            let entries = self.entries(kind, name, MAX_CHANGES).await?;
            found.extend(suspects::in_object(&kind.kind, name, entries, self.explanation));
        }
        let Some(last) = found.into_iter().max_by_key(|suspect| suspect.entry.revision) else { return Ok(None) };
        if !last.entry.is_deletion() && self.is_outdated(&last.entry).await? {
            return Ok(None);
        }
        let advice = advice(&last, std::slice::from_ref(&last));
        Ok(Some(format!("The last related change was at {}: {advice}", local_time(last.entry.time))))
    }

    /// A Service has no status that shows when it worked, so a later change of pods may as well be the cause.
    async fn is_outdated(&self, entry: &Entry) -> Result<bool> {
        let target = Some(Target { namespace: self.session.namespace().to_owned(), ..Target::default() });
        let since_ms = entry.time.as_millisecond();
        let request = ListHistoryRequest { target, since_ms, limit: MAX_CRASHES, ..Default::default() };
        let later = Timeline::fetch(self.session, self.kinds, request).await?.entries;
        let affects_pods = |other: &Entry| {
            let is_workload = other.object.contains(".apps/") || other.object.starts_with("pod/");
            is_workload && other.revision > entry.revision && suspects::predicate(other).is_some()
        };
        Ok(later.len() == MAX_CRASHES as usize || later.iter().any(affects_pods))
    }

    async fn pods_of(&self, kind: &Kind, name: &str) -> Result<Vec<Value>> {
        let workload = self.session.find(self.session.target(kind, None, name)).await?.unwrap_or_default();
        pods::labelled(self.session, self.kinds, pods::selector_of(kind, &workload)?).await
    }

    async fn entries(&self, kind: &Kind, name: &str, limit: u32) -> Result<Vec<Entry>> {
        // Controllers create pods and ServiceAccounts again. Their autoscaling would crowd out the changes of a workload.
        let include_routine = kind.group.is_empty();
        let target = Some(self.session.target(kind, None, name));
        let request = ListHistoryRequest { include_routine, target, limit, ..Default::default() };
        Ok(ignore_forbidden(Timeline::fetch(self.session, self.kinds, request).await)?.unwrap_or_default().entries)
    }
}

fn advice(first: &Suspect, all: &[Suspect]) -> String {
    let mut revisions: Vec<u64> =
        all.iter().flat_map(|suspect| suspect.deletion.into_iter().chain([suspect.entry.revision])).collect();
    revisions.sort_unstable();
    let undo: String = revisions.iter().rev().map(|revision| format!(" {revision}")).collect();
    let rest = if all.len() > 1 { " and the related changes since" } else { "" };
    format!("{}. User {} did that; `xebec undo{undo}` reverts it{rest}", first.change, first.entry.author())
}

/// When the pod's present trouble began.
fn onset(pod: &Value, entries: &[Entry]) -> Option<(&'static str, Timestamp)> {
    let transition = condition(pod, "Ready").and_then(|ready| ready["lastTransitionTime"].as_str());
    let created: Timestamp = text(pod, "/metadata/creationTimestamp").parse().ok()?;
    let mut onset = ("failing", transition.and_then(|time| time.parse().ok()).unwrap_or(created));
    for crash in entries.iter().rev().filter(|entry| entry.action == HistoryAction::Crashed && entry.time >= created) {
        if onset.1.duration_since(crash.time) > CRASH_LOOP_PAUSE {
            break;
        }
        onset = ("crashing", crash.time);
    }
    Some(onset)
}
