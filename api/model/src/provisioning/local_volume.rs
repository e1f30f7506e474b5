//! The annotations and conditions of local-path volumes and their claims.

use jiff::{SignedDuration, Span, SpanRelativeTo, Timestamp};
use serde_json::Value;

use crate::Object;
use crate::value::{list, text};

/// Volume annotation: how long the data outlives its claim.
pub const KEEP_DELETED_FOR: &str = "xebec.dev/keep-deleted-for";
/// Volume annotation: when that period began again.
pub const KEPT_SINCE: &str = "xebec.dev/kept-since";
/// Volume annotation: `true` if a project quota is to enforce the capacity.
pub const ENFORCE_SIZE: &str = "xebec.dev/enforce-size";

/// Claim condition. Its `lastProbeTime` is the time of the last backup.
pub const BACKED_UP: &str = "BackedUp";
/// Claim conditions that exist only while they are false.
pub const WITHIN_SIZE: &str = "WithinSize";
pub const SIZE_ENFORCED: &str = "SizeEnforced";

/// Parses a duration such as `90s`, `24h` or `7d`, of at most a year.
pub fn duration(text: &str) -> Option<SignedDuration> {
    let parsed = text.parse::<Span>().ok()?.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?;
    (SignedDuration::ZERO..=SignedDuration::from_hours(366 * 24)).contains(&parsed).then_some(parsed)
}

/// Returns when a volume lost its claim.
pub fn released_at(volume: &Object) -> Option<Timestamp> {
    volume.volume().filter(|info| info.phase == "Released")?;
    text(&volume.to_value(), "/status/lastPhaseTransitionTime")?.parse().ok()
}

/// Returns until when the volume of a deleted claim is kept. A mistyped duration counts as a day.
pub fn kept_until(volume: &Object) -> Option<Timestamp> {
    let period = duration(volume.meta().annotations.get(KEEP_DELETED_FOR)?).unwrap_or(SignedDuration::from_hours(24));
    let is_deleting = volume.meta().deletion_timestamp.is_some();
    volume.volume().filter(|info| info.is_local_path() && info.reclaim_policy == "Delete" && !is_deleting)?;
    let renewed = volume.meta().annotations.get(KEPT_SINCE).and_then(|time| time.parse().ok());
    released_at(volume)?.max(renewed.unwrap_or_default()).checked_add(period).ok()
}

/// Returns the conditions in a claim's status that need attention.
pub fn problems(status: &Value) -> impl Iterator<Item = &Value> {
    list(status, "/conditions").iter().filter(|condition| {
        condition["status"] == "False"
            && [BACKED_UP, WITHIN_SIZE, SIZE_ENFORCED].iter().any(|name| condition["type"] == *name)
    })
}
