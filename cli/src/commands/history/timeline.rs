//! History entries as users see them, in the table, in `-o json` and in the console.

use anyhow::Result;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde::{Serialize, Serializer};
use serde_json::Value;
use xebec_proto::v1::{HistoryAction, HistoryEntry, HistoryGap, JournalRecord, ListHistoryRequest, Target};

use super::difference::Difference;
use crate::client::{Kinds, Session};
use crate::commands::deploy::rollout::status::rollout_status;
use crate::print;

/// The number of fields that a summary names.
const SUMMARY_FIELDS: usize = 3;

/// Oldest first.
#[derive(Default, Serialize)]
pub(in crate::commands) struct Timeline {
    pub(in crate::commands) entries: Vec<Entry>,
    pub(super) gaps: Vec<Gap>,
    /// The revision at which older entries continue.
    pub(super) next: Option<u64>,
}

#[derive(Default, Serialize)]
pub(in crate::commands) struct Entry {
    pub(in crate::commands) revision: u64,
    #[serde(serialize_with = "as_text")]
    pub(in crate::commands) time: Timestamp,
    pub(in crate::commands) user: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    impersonator: String,
    #[serde(serialize_with = "as_word")]
    pub(in crate::commands) action: HistoryAction,
    pub(in crate::commands) routine: bool,
    pub(super) namespace: String,
    /// Such as `deployment.apps/web`.
    pub(in crate::commands) object: String,
    pub(in crate::commands) summary: String,
    pub(in crate::commands) changes: Vec<Difference>,
    /// Whether it has changed a workload whose pods were all available.
    #[serde(skip)]
    pub(in crate::commands) was_rolled_out: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Gap {
    first_revision: u64,
    pub(super) last_revision: u64,
    pub(super) summary: String,
}

impl Timeline {
    /// Follows the pages until the request's limit is reached.
    pub(in crate::commands) async fn fetch(
        session: &Session,
        kinds: &Kinds,
        mut request: ListHistoryRequest,
    ) -> Result<Timeline> {
        let is_limited = request.limit > 0;
        let mut timeline = Timeline::default();
        loop {
            let page = session.list_history(request.clone()).await?;
            request.through = page.next;
            request.limit = request.limit.saturating_sub(page.entries.len() as u32);
            timeline.entries.extend(page.entries.into_iter().map(|entry| Entry::new(kinds, entry)));
            timeline.gaps.extend(page.gaps.iter().map(Gap::new));
            if page.next == 0 || (is_limited && request.limit == 0) {
                timeline.entries.reverse();
                timeline.gaps.reverse();
                return Ok(Timeline { next: Some(page.next).filter(|next| *next > 0), ..timeline });
            }
        }
    }
}

impl Entry {
    pub(super) fn new(kinds: &Kinds, entry: HistoryEntry) -> Entry {
        let target = entry.target.unwrap_or_default();
        let record = entry.record.unwrap_or_default();
        let action = record.action();
        let compared = (action == HistoryAction::Changed).then(|| sides(&record));
        let changes = compared.as_ref().map(|[before, after]| Difference::between(before, after)).unwrap_or_default();
        let was_rolled_out = compared.is_some_and(|[before, _]| {
            before["spec"]["replicas"] != 0
                && rollout_status(&target.resource, &before).is_ok_and(|(_, is_done)| is_done)
        });
        let mut parts: Vec<String> = changes.iter().take(SUMMARY_FIELDS).map(Difference::brief).collect();
        if changes.len() > SUMMARY_FIELDS {
            parts.push(format!("and {} more", changes.len() - SUMMARY_FIELDS));
        }
        let summary = match record.message.lines().next() {
            Some(cause) => format!("{}: {cause}", word(action)),
            None if parts.is_empty() => word(action),
            None => parts.join(", "),
        };
        Entry {
            revision: record.revision,
            time: Timestamp::from_millisecond(record.time_ms).unwrap_or_default(),
            user: record.user,
            impersonator: record.impersonator,
            action,
            routine: record.routine,
            object: object_name(kinds, &target),
            namespace: target.namespace,
            summary,
            changes,
            was_rolled_out,
        }
    }

    pub(in crate::commands) fn is_deletion(&self) -> bool {
        matches!(self.action, HistoryAction::Deleted | HistoryAction::Terminating)
    }

    pub(in crate::commands) fn author(&self) -> String {
        match (self.user.as_str(), self.impersonator.as_str()) {
            ("", _) => "<unknown>".to_owned(),
            (user, "") => user.to_owned(),
            (user, impersonator) => format!("{impersonator} as {user}"),
        }
    }
}

impl Gap {
    fn new(gap: &HistoryGap) -> Gap {
        let range = gap.range.unwrap_or_default();
        let time = |time_ms| Timestamp::from_millisecond(time_ms).ok().filter(|_| time_ms != 0).map(local_time);
        let summary = match [gap.from_ms, gap.until_ms].map(time) {
            [Some(from), Some(until)] => format!("gap: this master has no history from {from} to {until}"),
            [Some(from), None] => format!("gap: this master has no history after {from}"),
            [None, Some(until)] => format!("the history starts at {until}"),
            [None, None] => format!("the history starts after revision {}", range.through),
        };
        Gap { first_revision: range.after.saturating_add(1), last_revision: range.through, summary }
    }
}

/// The object before and after, or null where it did not exist.
pub(super) fn sides(record: &JournalRecord) -> [Value; 2] {
    [&record.before, &record.after].map(|json| serde_json::from_slice(json).unwrap_or_default())
}

pub(super) fn object_name(kinds: &Kinds, target: &Target) -> String {
    let resource = format!("{}.{}", target.resource, target.group);
    // The kind is unknown once its CRD is deleted.
    kinds
        .find(&resource)
        .map_or_else(|_| format!("{resource}/{}", target.name), |kind| print::qualified_name(kind, &target.name))
}

/// In a form that `--at` and `--since` accept.
pub(in crate::commands) fn local_time(time: Timestamp) -> String {
    time.to_zoned(TimeZone::system()).strftime("%F %T").to_string()
}

fn word(action: HistoryAction) -> String {
    action.as_str_name().trim_start_matches("HISTORY_ACTION_").to_lowercase()
}

fn as_word<S: Serializer>(action: &HistoryAction, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&word(*action))
}

fn as_text<S: Serializer>(time: &Timestamp, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&format_args!("{time:.3}"))
}
