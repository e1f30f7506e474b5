//! Finds the last change to an unhealthy object, its workload, or what its pod uses.

use anyhow::Result;
use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use xebec_apiserver::request::user::SAFE_ROLLOUTS;
use xebec_proto::v1::{HistoryAction, Kind, ListHistoryRequest};

use super::finding::{Finding, Health};
use super::pod_context::{PodContext, condition, text};
use super::{ignore_forbidden, pod};
use crate::client::{Kinds, Session};
use crate::commands::debugging::events::age;
use crate::commands::history::{Difference, Entry, Timeline, local_time};
use crate::commands::pods;
use crate::print;

const MAX_RELATED: usize = 32;
/// More than a day of a crash loop.
const MAX_CRASHES: u32 = 500;
const MAX_CHANGES: u32 = 50;
/// Twice the longest restart delay: crashes that are further apart are separate failures.
const CRASH_LOOP_PAUSE: SignedDuration = SignedDuration::from_mins(10);

/// Returns a sentence without its final period. The diagnosis stands without it, so errors are left out: an older
/// master has no history.
pub(in crate::commands) async fn explain(
    session: &Session,
    kinds: &Kinds,
    kind: &Kind,
    object: &Value,
    found: &Finding,
) -> Option<String> {
    if found.state != Health::Unhealthy {
        return None;
    }
    search(session, kinds, kind, object).await.unwrap_or_default()
}

async fn search(session: &Session, kinds: &Kinds, kind: &Kind, object: &Value) -> Result<Option<String>> {
    let pod = failing_pod(session, kinds, kind, object).await?;
    let mut related = vec![(kind, print::name(object).to_owned())];
    related.extend(pod.iter().flat_map(|pod| used_by(kinds, pod)).take(MAX_RELATED));
    related.dedup();
    let mut changes = Vec::new();
    for (kind, name) in related {
        let last = last_relevant(entries(session, kinds, kind, &name, MAX_CHANGES).await?, &kind.kind);
        changes.extend(last.map(|(predicate, entry)| (format!("{} {name} {predicate}", kind.kind), entry)));
    }
    let Some((change, entry)) = changes.into_iter().max_by_key(|(_, entry)| entry.revision) else { return Ok(None) };
    let onset = match &pod {
        Some(pod) => onset(pod, &entries(session, kinds, kinds.find("pods")?, print::name(pod), MAX_CRASHES).await?),
        None => None,
    };
    let undo = format!("{} did that; `xebec undo {}` reverts it", entry.author(), entry.revision);
    Ok(Some(match onset.filter(|(_, since)| since.as_second() >= entry.time.as_second()) {
        Some((state, since)) => format!(
            "It has been {state} since {}, {} after {change}. User {undo}",
            local_time(since),
            age(entry.time, since)
        ),
        None => format!("The last related change was at {}: {change}. User {undo}", local_time(entry.time)),
    }))
}

async fn failing_pod(session: &Session, kinds: &Kinds, kind: &Kind, object: &Value) -> Result<Option<Value>> {
    if pods::is_pod(kind) {
        return Ok(Some(object.clone()));
    }
    let Ok(selector) = pods::selector_of(kind, object) else { return Ok(None) };
    let mut pods = pods::labelled(session, kinds, selector).await?;
    pods.retain(|pod| super::workload::is_relevant(object, pod));
    let states = pods.into_iter().map(|pod| (pod::explain(&PodContext::from_pod(&pod)).state, pod));
    Ok(states.filter(|(state, _)| *state != Health::Healthy).max_by_key(|(state, _)| *state).map(|(_, pod)| pod))
}

fn used_by<'a>(kinds: &'a Kinds, pod: &Value) -> Vec<(&'a Kind, String)> {
    let owner = PodContext::from_pod(pod).top_owner();
    let spec = xebec_model::pod::decode_spec(&pod["spec"]).unwrap_or_default();
    let references = xebec_model::pod::references::of(print::name(pod), &spec);
    let names = owner.split_once('/').into_iter().chain(references.iter().map(|used| (used.to.plural(), &*used.name)));
    names.filter_map(|(kind, name)| Some((kinds.find(kind).ok()?, name.to_owned()))).collect()
}

async fn entries(session: &Session, kinds: &Kinds, kind: &Kind, name: &str, limit: u32) -> Result<Vec<Entry>> {
    // Controllers create pods and ServiceAccounts again. Their autoscaling would crowd out the changes of a workload.
    let include_routine = kind.group.is_empty();
    let request = ListHistoryRequest {
        include_routine,
        target: Some(session.target(kind, None, name)),
        limit,
        ..Default::default()
    };
    Ok(ignore_forbidden(Timeline::fetch(session, kinds, request).await)?.unwrap_or_default().entries)
}

fn last_relevant(mut entries: Vec<Entry>, kind: &str) -> Option<(String, Entry)> {
    while let Some(entry) = entries.pop() {
        if entry.action == HistoryAction::Created {
            // Deleting and creating is a common way to change these.
            let is_replaced = ["ConfigMap", "Secret"].contains(&kind)
                && !entry.routine
                && entries.last().is_some_and(Entry::is_deletion);
            return is_replaced.then(|| ("was replaced".to_owned(), entry));
        }
        if let Some(predicate) = predicate(&entry).filter(|_| !entry.routine) {
            return Some((predicate, entry));
        }
    }
    None
}

/// Restarts and scaling only bring out an earlier change, and an object's own metadata does not affect pods.
fn predicate(entry: &Entry) -> Option<String> {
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
