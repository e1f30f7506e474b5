//! Parses cron schedules: five fields, or a descriptor such as `@daily`. `times.rs` computes the run times.

mod times;

use std::ops::RangeInclusive;
use std::time::Duration;

pub use times::time_zone;

/// The error for an invalid schedule.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScheduleError {
    #[error("expected exactly 5 fields (minute, hour, day of month, month, day of week), found {0}")]
    Fields(usize),
    #[error(
        "unrecognized descriptor: {0}; expected one of @yearly, @monthly, @weekly, @daily, @hourly or @every \
         DURATION"
    )]
    Descriptor(String),
    #[error("invalid {field} {text:?}: expected a number, name, range or step")]
    Malformed { field: &'static str, text: String },
    #[error("the {field} {number} is not between {least} and {most}")]
    OutOfRange { field: &'static str, number: u32, least: u32, most: u32 },
    #[error("the {field} range {text:?} ends before it begins")]
    Backwards { field: &'static str, text: String },
    #[error("the step in the {0} field must not be zero")]
    NoStep(&'static str),
}

struct CronField {
    name: &'static str,
    range: RangeInclusive<u32>,
    /// Symbolic names of the values, starting at the lowest.
    names: &'static [&'static str],
}

const MONTHS: &[&str] = &["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const DAYS: &[&str] = &["sun", "mon", "tue", "wed", "thu", "fri", "sat"];

const FIELDS: [CronField; 5] = [
    CronField { name: "minute", range: 0..=59, names: &[] },
    CronField { name: "hour", range: 0..=23, names: &[] },
    CronField { name: "day of month", range: 1..=31, names: &[] },
    CronField { name: "month", range: 1..=12, names: MONTHS },
    CronField { name: "day of week", range: 0..=6, names: DAYS },
];

/// A parsed cron schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Schedule {
    /// Runs in the minutes that match the five fields.
    In(CronSpec),
    /// Runs at a fixed interval of whole seconds, at least one.
    Every(Duration),
}

/// The values that the five fields allow, as bit sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CronSpec {
    minutes: u64,
    hours: u64,
    days: u64,
    months: u64,
    weekdays: u64,
    /// Whether day of month or day of week is `*`. If both are restricted, a day needs to match only one of them.
    has_day_wildcard: bool,
}

/// Validates a schedule.
pub fn check(text: &str) -> Result<(), ScheduleError> {
    Schedule::parse(text).map(drop)
}

impl Schedule {
    pub fn parse(text: &str) -> Result<Self, ScheduleError> {
        if let Some(word) = text.strip_prefix('@') {
            return descriptor(word);
        }
        let found: Vec<&str> = text.split_whitespace().collect();
        let Ok(texts) = <[&str; FIELDS.len()]>::try_from(found.as_slice()) else {
            return Err(ScheduleError::Fields(found.len()));
        };
        let mut bits = [0; FIELDS.len()];
        for ((field, text), bits) in FIELDS.iter().zip(texts).zip(&mut bits) {
            *bits = field.numbers(text)?;
        }
        let [minutes, hours, days, months, weekdays] = bits;
        let has_day_wildcard = is_wildcard(texts[2]) || is_wildcard(texts[4]);
        Ok(Self::In(CronSpec { minutes, hours, days, months, weekdays, has_day_wildcard }))
    }
}

/// Whether a field matches every value.
fn is_wildcard(text: &str) -> bool {
    text.split(',').any(|part| ["*", "?", "*/1", "?/1"].contains(&part))
}

fn descriptor(word: &str) -> Result<Schedule, ScheduleError> {
    let unknown = || ScheduleError::Descriptor(format!("@{word}"));
    if let Some(text) = word.strip_prefix("every ") {
        return duration(text).map(|interval| Schedule::Every(whole_seconds(interval))).ok_or_else(unknown);
    }
    Schedule::parse(match word {
        "yearly" | "annually" => "0 0 1 1 *",
        "monthly" => "0 0 1 * *",
        "weekly" => "0 0 * * 0",
        "daily" | "midnight" => "0 0 * * *",
        "hourly" => "0 * * * *",
        _ => return Err(unknown()),
    })
}

fn whole_seconds(duration: Duration) -> Duration {
    Duration::from_secs(duration.as_secs().max(1))
}

/// Parses a duration such as `1h30m`, with units from nanoseconds to hours.
fn duration(text: &str) -> Option<Duration> {
    const UNITS: [(&str, f64); 7] =
        [("ns", 1e-9), ("us", 1e-6), ("µs", 1e-6), ("ms", 1e-3), ("s", 1.0), ("m", 60.0), ("h", 3600.0)];
    let (mut rest, mut seconds) = (text, 0.0);
    while !rest.is_empty() {
        let digits = rest.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(rest.len());
        let end = rest[digits..].find(|c: char| c.is_ascii_digit()).map_or(rest.len(), |end| digits + end);
        let (_, unit) = UNITS.iter().find(|(name, _)| *name == &rest[digits..end])?;
        seconds += rest[..digits].parse::<f64>().ok()? * unit;
        rest = &rest[end..];
    }
    Duration::try_from_secs_f64(seconds).ok().filter(|_| !text.is_empty())
}

impl CronField {
    /// Parses a list such as `1,5-7,*/15` into a bit set.
    fn numbers(&self, text: &str) -> Result<u64, ScheduleError> {
        text.split(',').try_fold(0, |bits, part| Ok(bits | self.part(part)?))
    }

    /// Parses one of `*`, `?`, `5`, `mon` or `1-5`, with an optional step such as `/15`. A single number with a step is
    /// the start of a range.
    fn part(&self, text: &str) -> Result<u64, ScheduleError> {
        let (range, step) = text.split_once('/').map_or((text, None), |(range, step)| (range, Some(step)));
        let stride = match step.map(str::parse::<u32>) {
            None => 1,
            Some(Ok(0)) => return Err(ScheduleError::NoStep(self.name)),
            Some(Ok(stride)) => stride,
            Some(Err(_)) => return Err(self.malformed(text)),
        };
        let (first, last) = match (range, range.split_once('-')) {
            ("*" | "?", _) => (*self.range.start(), *self.range.end()),
            (_, Some((first, last))) => (self.number(first)?, self.number(last)?),
            (single, None) if step.is_some() => (self.number(single)?, *self.range.end()),
            (single, None) => (self.number(single)?, self.number(single)?),
        };
        if first > last {
            return Err(ScheduleError::Backwards { field: self.name, text: range.to_owned() });
        }
        Ok((first..=last)
            .filter(|number| (number - first).is_multiple_of(stride))
            .fold(0, |bits, number| bits | (1 << number)))
    }

    fn number(&self, text: &str) -> Result<u32, ScheduleError> {
        let (min, max) = (*self.range.start(), *self.range.end());
        let named = self.names.iter().position(|name| name.eq_ignore_ascii_case(text));
        let number = match named.and_then(|index| u32::try_from(index).ok()) {
            Some(index) => min + index,
            None => text.parse().map_err(|_| self.malformed(text))?,
        };
        if self.range.contains(&number) {
            return Ok(number);
        }
        Err(ScheduleError::OutOfRange { field: self.name, number, least: min, most: max })
    }

    fn malformed(&self, text: &str) -> ScheduleError {
        ScheduleError::Malformed { field: self.name, text: text.to_owned() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_cron_syntax_and_rejects_invalid_schedules() {
        for good in ["* * * * *", "*/5 0-6 1,15 jan-MAR mon", "0 0 ? * ?", "@daily", "@every 1h30m", "0/15 * * * 6"] {
            assert_eq!(check(good), Ok(()), "{good}");
        }
        let bad = [
            ("", "expected exactly 5 fields (minute, hour, day of month, month, day of week), found 0"),
            ("60 * * * *", "the minute 60 is not between 0 and 59"),
            ("* * 0 * *", "the day of month 0 is not between 1 and 31"),
            ("* * * * 7", "the day of week 7 is not between 0 and 6"),
            ("* 5-1 * * *", "the hour range \"5-1\" ends before it begins"),
            ("*/0 * * * *", "the step in the minute field must not be zero"),
            ("a * * * *", "invalid minute \"a\": expected a number, name, range or step"),
            ("1--2 * * * *", "invalid minute \"-2\": expected a number, name, range or step"),
            (
                "@every day",
                "unrecognized descriptor: @every day; expected one of @yearly, @monthly, @weekly, @daily, \
                 @hourly or @every DURATION",
            ),
        ];
        for (text, expect) in bad {
            assert_eq!(check(text).unwrap_err().to_string(), expect, "{text}");
        }
    }
}
