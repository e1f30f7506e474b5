//! String and number formats. As in JSON Schema, an unknown format accepts any value.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

/// Whether a string matches `format`.
pub fn string_matches(format: &str, text: &str) -> bool {
    match format {
        "date-time" | "datetime" => text.parse::<jiff::Timestamp>().is_ok(),
        "date" => text.len() == 10 && text.parse::<jiff::civil::Date>().is_ok(),
        "byte" => STANDARD.decode(text).is_ok(),
        "ipv4" => text.parse::<std::net::Ipv4Addr>().is_ok(),
        "ipv6" => text.parse::<std::net::Ipv6Addr>().is_ok(),
        "cidr" => text.contains('/') && text.parse::<ipnetwork::IpNetwork>().is_ok(),
        "uri" => xebec_cel::is_url(text),
        "duration" => duration(text).is_some(),
        "uuid" => is_uuid(text),
        _ => true,
    }
}

/// Parses the `duration` format: Go's syntax, or whole numbers with units, such as `7d` and `2 hours`.
pub fn duration(text: &str) -> Option<jiff::SignedDuration> {
    xebec_cel::parse_duration(text).or_else(|| {
        let numbers = text.split(|letter: char| !letter.is_ascii_digit()).filter(|digits| !digits.is_empty());
        let units = text.split(|letter: char| letter.is_ascii_digit()).skip(1).filter(|unit| !unit.is_empty());
        let terms =
            numbers.zip(units).filter_map(|(number, unit)| number.parse::<i64>().ok()?.checked_mul(nanoseconds(unit)?));
        terms.reduce(i64::saturating_add).map(jiff::SignedDuration::from_nanos)
    })
}

/// Returns the length of the unit that `text` starts with.
fn nanoseconds(text: &str) -> Option<i64> {
    const SECOND: i64 = 1_000_000_000;
    const UNITS: [(&[&str], &str, i64); 8] = [
        (&["ns"], "nano", 1),
        (&["us", "µs"], "micro", 1000),
        (&["ms"], "milli", 1_000_000),
        (&["s"], "sec", SECOND),
        (&["m"], "min", 60 * SECOND),
        (&["h", "hr"], "hour", 3600 * SECOND),
        (&["d"], "day", 86_400 * SECOND),
        (&["w", "wk"], "week", 604_800 * SECOND),
    ];
    let word = text.trim_start().split(|letter: char| !letter.is_alphabetic()).next()?.to_lowercase();
    let unit = UNITS.iter().find(|(symbols, name, _)| symbols.contains(&word.as_str()) || word.starts_with(name));
    unit.map(|(_, _, length)| *length)
}

/// Whether a number is within the range of `format`.
pub fn number_fits(format: &str, number: &Value) -> bool {
    match format {
        "int32" => number.as_f64().is_some_and(|n| (f64::from(i32::MIN)..=f64::from(i32::MAX)).contains(&n)),
        "int64" => number.as_i64().is_some() || number.as_u64().is_none(),
        _ => true,
    }
}

fn is_uuid(text: &str) -> bool {
    let parts: Vec<&str> = text.split('-').collect();
    let lengths: Vec<usize> = parts.iter().map(|part| part.len()).collect();
    let plain = text.len() == 32 && parts.len() == 1;
    (plain || lengths == [8, 4, 4, 4, 12]) && text.chars().all(|c| c == '-' || c.is_ascii_hexdigit())
}
