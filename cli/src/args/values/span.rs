//! Parses durations in flags and config files: `250ms`, `30s`, `1h30m`, `30d`.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A non-negative duration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct Span(pub(crate) Duration);

#[derive(Debug, thiserror::Error)]
#[error("invalid duration {0:?}: expected a number and a unit, such as 250ms, 30s, 5m, 24h or 30d")]
pub(crate) struct SpanError(String);

impl FromStr for Span {
    type Err = SpanError;

    fn from_str(text: &str) -> Result<Span, SpanError> {
        let text = if text == "0" { "0s" } else { text }; // Go accepts "0" without a unit.
        let with_days = || text.parse::<jiff::Span>().ok()?.to_duration(jiff::SpanRelativeTo::days_are_24_hours()).ok();
        let parsed = text.parse::<jiff::SignedDuration>().ok().or_else(with_days);
        let duration = parsed.and_then(|signed| Duration::try_from(signed).ok());
        duration.map(Span).ok_or_else(|| SpanError(text.to_owned()))
    }
}

impl TryFrom<String> for Span {
    type Error = SpanError;

    fn try_from(text: String) -> Result<Span, SpanError> {
        text.parse()
    }
}

impl From<Span> for String {
    fn from(span: Span) -> String {
        span.to_string()
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let millis = self.0.as_millis();
        if millis.is_multiple_of(1000) { write!(f, "{}s", millis / 1000) } else { write!(f, "{millis}ms") }
    }
}

/// A duration in which a plain number means milliseconds, as in etcd's flags.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "RawMillis", into = "String")]
pub(crate) struct Millis(pub(crate) Duration);

/// The value as written in a config file, where a number needs no quotes.
#[derive(Deserialize)]
#[serde(untagged)]
enum RawMillis {
    Number(u64),
    Text(String),
}

impl FromStr for Millis {
    type Err = SpanError;

    fn from_str(text: &str) -> Result<Millis, SpanError> {
        match text.parse() {
            Ok(millis) => Ok(Millis(Duration::from_millis(millis))),
            Err(_) => text.parse().map(|Span(duration)| Millis(duration)),
        }
    }
}

impl TryFrom<RawMillis> for Millis {
    type Error = SpanError;

    fn try_from(raw: RawMillis) -> Result<Millis, SpanError> {
        match raw {
            RawMillis::Number(millis) => Ok(Millis(Duration::from_millis(millis))),
            RawMillis::Text(text) => text.parse(),
        }
    }
}

impl From<Millis> for String {
    fn from(Millis(duration): Millis) -> String {
        Span(duration).to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_durations_with_units() {
        for (text, millis) in [
            ("0", 0),
            ("250ms", 250),
            ("30s", 30_000),
            ("1h30m", 5_400_000),
            ("24h", 86_400_000),
            ("1d12h", 129_600_000),
            ("2 weeks", 1_209_600_000),
        ] {
            assert_eq!(text.parse::<Span>().expect(text).0, Duration::from_millis(millis));
        }
        for text in ["", "5", "-3s", "-1d", "1 month", "soon"] {
            assert!(text.parse::<Span>().is_err(), "{text:?}");
        }
    }

    #[test]
    fn millis_treats_a_plain_number_as_milliseconds() {
        for text in ["100", "100ms"] {
            assert_eq!(text.parse::<Millis>().expect(text).0, Duration::from_millis(100));
        }
        let read = |json| serde_json::from_str::<Millis>(json).map(|millis| millis.0.as_millis()).ok();
        assert_eq!([r#"500"#, r#""500""#, r#""1s""#, r#""-1""#].map(read), [Some(500), Some(500), Some(1_000), None]);
    }

    #[test]
    fn display_round_trips() {
        for text in ["1500ms", "90s"] {
            let span: Span = text.parse().expect(text);
            assert_eq!(span.to_string().parse::<Span>().unwrap(), span);
        }
    }
}
