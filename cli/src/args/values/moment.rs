//! Parses a moment in the past: `10:32`, `15m ago`, `yesterday`, `2026-03-01 10:32`, or a revision.

use jiff::tz::TimeZone;
use jiff::{Timestamp, Zoned, civil};
use xebec_proto::v1::read_at_request::Moment;

use super::span::Span;

const EXPECTED_TIME: &str =
    "expected an age such as 15m or 2d, or a time such as 10:32, yesterday or \"2026-03-01 10:32\"";

pub(crate) fn parse_moment(text: &str) -> Result<Moment, String> {
    match text.parse() {
        Ok(revision) => Ok(Moment::Revision(revision)),
        Err(_) => parse_time(text).map(|time| Moment::TimeMs(time.as_millisecond())),
    }
}

/// Also accepts a future time, as kubectl does.
pub(crate) fn parse_any_time(text: &str) -> Result<Timestamp, &'static str> {
    resolve(text.trim(), &Zoned::now()).ok_or(EXPECTED_TIME)
}

pub(crate) fn parse_time(text: &str) -> Result<Timestamp, String> {
    let time = parse_any_time(text)?;
    let now = Zoned::now();
    if time > now.timestamp() {
        return Err(format!("that is in the future; it is now {}", now.strftime("%F %T %Z")));
    }
    Ok(time)
}

/// Times without an offset are in the zone of `now`. A time of day is the last such time.
fn resolve(text: &str, now: &Zoned) -> Option<Timestamp> {
    // jiff would take the time of day 10:32:05 for a duration.
    let age = text.strip_prefix('-').or(text.strip_suffix(" ago")).unwrap_or(text);
    if let Some(Span(age)) = age.parse().ok().filter(|_| !text.contains(':')) {
        return now.timestamp().checked_sub(age).ok();
    }
    if let Some((time, zone)) = text.rsplit_once(' ').filter(|(_, zone)| zone.starts_with(char::is_alphabetic)) {
        // An abbreviation is ambiguous, unless it is that of the local zone.
        let now = if zone.eq_ignore_ascii_case("UTC") { now.with_time_zone(TimeZone::UTC) } else { now.clone() };
        let is_in_zone =
            |time: &Timestamp| now.time_zone().to_offset_info(*time).abbreviation().eq_ignore_ascii_case(zone);
        return resolve_in_zone(time, &now).filter(is_in_zone);
    }
    resolve_in_zone(text, now)
}

fn resolve_in_zone(text: &str, now: &Zoned) -> Option<Timestamp> {
    let local = |time: civil::DateTime| now.time_zone().to_timestamp(time).ok();
    let of_day =
        |text| ["%H:%M", "%H:%M:%S%.f"].into_iter().find_map(|format| civil::Time::strptime(format, text).ok());
    let (day, time) = text.split_once(' ').unwrap_or((text, "0:00"));
    for (name, date) in [("today", now.date()), ("yesterday", now.date().yesterday().ok()?)] {
        if day.eq_ignore_ascii_case(name) {
            return local(date.to_datetime(of_day(time)?));
        }
    }
    match of_day(text) {
        Some(time) if time <= now.time() => local(now.date().to_datetime(time)),
        Some(time) => local(now.date().yesterday().ok()?.to_datetime(time)),
        // Zones without an abbreviation are printed as in `10:32:00 +04`.
        None => text.replace(" +", "+").replace(" -", "-").parse().ok().or_else(|| local(text.parse().ok()?)),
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
            ("1m ago", "2030-01-02T09:59:00Z"),
            ("2 days ago", "2029-12-31T10:00:00Z"),
            ("yesterday", "2029-12-31T22:00:00Z"),
            ("Yesterday 9:32", "2030-01-01T07:32:00Z"),
            ("2030-01-01 20:05:00 UTC", "2030-01-01T20:05:00Z"),
            ("2030-01-01 20:05:00 -03", "2030-01-01T23:05:00Z"),
            ("9:32", "2030-01-02T07:32:00Z"),
            ("23:00:05", "2030-01-01T21:00:05Z"),
            ("2030-01-01 10:32", "2030-01-01T08:32:00Z"),
            ("2030-01-01", "2029-12-31T22:00:00Z"),
            ("2030-01-01T10:32:00Z", "2030-01-01T10:32:00Z"),
        ] {
            assert_eq!(resolve(text, &now).unwrap().to_string(), expected, "{text}");
        }
        for text in ["", "12", "-5", "25:00", "--5m", "99999999999d", "soon", "yesterday noon", "9:32 PST", "-1m ago"] {
            assert_eq!(resolve(text, &now), None, "{text}");
        }
    }
}
