//! Parses a moment in the past: `10:32`, `-15m`, `2026-03-01 10:32`, or a revision.

use std::time::Duration;

use jiff::{Timestamp, Zoned, civil};
use xebec_proto::v1::read_at_request::Moment;

const EXPECTED_TIME: &str = "expected an age such as 15m or 2d, or a time such as 10:32 or \"2026-03-01 10:32\"";

/// Parses a duration that may have days, such as `30d` or `1d12h`.
pub(crate) fn parse_age(text: &str) -> Option<Duration> {
    // jiff would take the time of day 10:32:05 for a duration.
    let span: jiff::Span = text.parse().ok().filter(|_| !text.contains(':'))?;
    span.to_duration(jiff::SpanRelativeTo::days_are_24_hours()).ok()?.try_into().ok()
}

pub(crate) fn parse_moment(text: &str) -> Result<Moment, String> {
    match text.parse() {
        Ok(revision) => Ok(Moment::Revision(revision)),
        Err(_) => parse_time(text).map(|time| Moment::TimeMs(time.as_millisecond())),
    }
}

pub(crate) fn parse_time(text: &str) -> Result<Timestamp, String> {
    let now = Zoned::now();
    let time = resolve(text.trim(), &now).ok_or(EXPECTED_TIME)?;
    if time > now.timestamp() {
        return Err(format!("that is in the future; it is now {}", now.strftime("%F %T %Z")));
    }
    Ok(time)
}

/// Times without an offset are in the zone of `now`. A time of day is the last such time.
fn resolve(text: &str, now: &Zoned) -> Option<Timestamp> {
    if let Some(age) = parse_age(text.strip_prefix('-').unwrap_or(text)) {
        return now.timestamp().checked_sub(age).ok();
    }
    let local = |time: civil::DateTime| now.time_zone().to_timestamp(time).ok();
    let of_day = ["%H:%M", "%H:%M:%S%.f"].into_iter().find_map(|format| civil::Time::strptime(format, text).ok());
    match of_day {
        Some(time) if time <= now.time() => local(now.date().to_datetime(time)),
        Some(time) => local(now.date().yesterday().ok()?.to_datetime(time)),
        None => text.parse().ok().or_else(|| local(text.parse().ok()?)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_local_and_in_the_past() {
        let now: Zoned = "2030-01-02T12:00+02:00[+02:00]".parse().unwrap();
        for (text, expected) in [
            ("-15m", "2030-01-02T09:45:00Z"),
            ("1d2h", "2030-01-01T08:00:00Z"),
            ("9:32", "2030-01-02T07:32:00Z"),
            ("23:00:05", "2030-01-01T21:00:05Z"),
            ("2030-01-01 10:32", "2030-01-01T08:32:00Z"),
            ("2030-01-01", "2029-12-31T22:00:00Z"),
            ("2030-01-01T10:32:00Z", "2030-01-01T10:32:00Z"),
        ] {
            assert_eq!(resolve(text, &now).unwrap().to_string(), expected, "{text}");
        }
        for text in ["", "12", "-5", "25:00", "--5m", "99999999999d", "soon"] {
            assert_eq!(resolve(text, &now), None, "{text}");
        }
    }
}
