//! Decides when a claim is backed up, and how.

use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use xebec_model::Meta;
use xebec_model::provisioning::local_volume::duration;
use xebec_model::workloads::cron::Schedule;

/// Annotations of a claim or its namespace.
const SCHEDULE: &str = "xebec.dev/backup-schedule";
const KEEP: &str = "xebec.dev/backup-keep";
const MAX_FREEZE: &str = "xebec.dev/backup-max-freeze";

const DEFAULT_KEEP: usize = 7;
const MAX_KEEP: usize = 1000;
const DEFAULT_MAX_FREEZE_SECONDS: u64 = 60;
pub(super) const LATE_AFTER: SignedDuration = SignedDuration::from_hours(1);
/// A backup further in the future was dated by a wrong clock.
const MAX_SKEW: SignedDuration = SignedDuration::from_mins(5);

pub(super) struct Policy<'a> {
    pub(super) claim: &'a Meta,
    pub(super) namespace: Option<&'a Meta>,
}

impl Policy<'_> {
    pub(super) fn schedule(&self, default: Option<&Schedule>) -> Result<Option<Schedule>, String> {
        let parse = |text: &str| match text {
            "off" => Some(None),
            text => Schedule::parse(text)
                .ok()
                .filter(|found| found.next(Timestamp::UNIX_EPOCH, &TimeZone::UTC).is_some())
                .map(Some),
        };
        Ok(self
            .read(SCHEDULE, "a cron schedule such as @daily or \"0 3 * * *\", or off", parse)?
            .unwrap_or(default.cloned()))
    }

    pub(super) fn keep(&self) -> Result<usize, String> {
        let parse = |text: &str| text.parse().ok().filter(|count| (1..=MAX_KEEP).contains(count));
        Ok(self.read(KEEP, "a number from 1 to 1000", parse)?.unwrap_or(DEFAULT_KEEP))
    }

    pub(super) fn max_freeze_seconds(&self) -> Result<u64, String> {
        let parse =
            |text: &str| Some(duration(text)?.as_secs().unsigned_abs()).filter(|seconds| (1..=3600).contains(seconds));
        Ok(self.read(MAX_FREEZE, "a duration from 1s to 1h", parse)?.unwrap_or(DEFAULT_MAX_FREEZE_SECONDS))
    }

    fn read<T>(&self, name: &str, expected: &str, parse: impl Fn(&str) -> Option<T>) -> Result<Option<T>, String> {
        let text = self.claim.annotations.get(name).or_else(|| self.namespace?.annotations.get(name));
        let invalid = |text: &str| format!("the annotation {name} must be {expected}, not \"{text:.60}\"");
        text.map(|text| parse(text.trim()).ok_or_else(|| invalid(text))).transpose()
    }
}

/// Returns since when a backup is due. The first is due at once, so that a wrong setup shows.
pub(super) fn due_since(
    schedule: &Schedule,
    last: Option<Timestamp>,
    now: Timestamp,
    zone: &TimeZone,
) -> Option<Timestamp> {
    match last.filter(|last| last.duration_since(now) < MAX_SKEW) {
        Some(last) => schedule.next(last, zone).filter(|next| *next <= now),
        None => Some(now),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use xebec_model::Object;

    use super::*;

    fn annotated(annotations: &Value) -> Object {
        let metadata = json!({"name": "a", "annotations": annotations});
        Object::from_value(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})).expect("it is valid")
    }

    #[test]
    fn claim_overrides_its_namespace_and_a_mistake_is_no_default() {
        let namespace = annotated(&json!({SCHEDULE: "@daily", KEEP: "30"}));
        let claim = annotated(&json!({SCHEDULE: "off", MAX_FREEZE: "2m"}));
        let policy = Policy { claim: claim.meta(), namespace: Some(namespace.meta()) };
        assert_eq!((policy.schedule(None), policy.keep(), policy.max_freeze_seconds()), (Ok(None), Ok(30), Ok(120)));
        let claim = annotated(&json!({SCHEDULE: "0 0 31 2 *", KEEP: "0", MAX_FREEZE: "0s"}));
        let policy = Policy { claim: claim.meta(), ..policy };
        assert!(policy.schedule(None).is_err() && policy.keep().is_err() && policy.max_freeze_seconds().is_err());
    }

    #[test]
    fn backup_is_due_after_a_missed_time_and_after_a_wrong_clock() {
        let at = |hours: i64| Timestamp::from_second(hours * 3600).unwrap();
        let due =
            |last: Option<i64>| due_since(&Schedule::parse("@daily").unwrap(), last.map(at), at(60), &TimeZone::UTC);
        assert_eq!([None, Some(1), Some(49), Some(999)].map(due), [Some(at(60)), Some(at(24)), None, Some(at(60))]);
    }
}
