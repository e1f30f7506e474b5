//! The text form of timestamps and durations, in JSON and in `string()`.

use std::fmt::Write;

use jiff::{SignedDuration, Timestamp};

/// RFC 3339, in UTC.
pub(crate) fn timestamp_text(timestamp: Timestamp) -> String {
    timestamp.to_string()
}

/// Formats as seconds with an optional fraction, such as `1.5s`.
pub(crate) fn duration_text(duration: SignedDuration) -> String {
    let (seconds, nanos) = (duration.as_secs(), duration.subsec_nanos());
    let sign = if seconds < 0 || nanos < 0 { "-" } else { "" };
    let mut text = format!("{sign}{}", seconds.unsigned_abs());
    if nanos != 0 {
        let fraction = format!("{:09}", nanos.unsigned_abs());
        write!(text, ".{}", fraction.trim_end_matches('0')).expect("writing to a String cannot fail");
    }
    text.push('s');
    text
}
