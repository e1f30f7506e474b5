//! Formats values as Go's `fmt` does, and escapes text for HTML, JavaScript and URLs.

use serde_json::{Number, Value};

use crate::data::Data;
use crate::quoted::{is_printable, quoted};

/// Go switches to exponent notation for floats with more than this many digits before the point, and for those below
/// 0.0001.
const MAX_PLAIN_DIGITS: usize = 6;

/// Returns the Go type name of a JSON value.
pub(crate) fn type_of(value: &Value) -> &'static str {
    match value {
        Value::Null => "<nil>",
        Value::Bool(_) => "bool",
        Value::Number(number) if number.is_f64() => "float64",
        Value::Number(_) => "int64",
        Value::String(_) => "string",
        Value::Array(_) => "[]interface {}",
        Value::Object(_) => "map[string]interface {}",
    }
}

/// Formats a value as `%v` does.
pub(crate) fn format_value(value: &Value) -> String {
    Directive { verb: 'v', ..Directive::default() }.write(value)
}

/// Go's `print`: adds a space between two values if neither is a string.
pub(crate) fn print(values: &[Data<'_>]) -> String {
    let mut text = String::new();
    let mut previous_is_string = true;
    for value in values {
        if !previous_is_string && !value.is_string() {
            text.push(' ');
        }
        previous_is_string = value.is_string();
        text.push_str(&format_value(value));
    }
    text
}

pub(crate) fn println(values: &[Data<'_>]) -> String {
    let words: Vec<String> = values.iter().map(|value| format_value(value)).collect();
    words.join(" ") + "\n"
}

/// A `printf` directive such as `%-10s`.
#[derive(Clone, Copy, Debug, Default)]
struct Directive {
    left_align: bool,
    /// The character printed before a non-negative number: `+` or a space.
    sign: Option<char>,
    zero_pad: bool,
    /// The `#` flag, which selects Go syntax.
    alternate: bool,
    width: usize,
    precision: Option<usize>,
    verb: char,
}

/// The upper limit for width and precision.
const MAX_WIDTH: usize = 1_000;

/// As in Go, errors in the format string are written to the output.
pub(crate) fn printf(pattern: &str, values: &[Data<'_>]) -> String {
    let mut text = String::new();
    let mut values = values.iter();
    let mut rest = pattern;
    while let Some((before, after)) = rest.split_once('%') {
        text.push_str(before);
        let (directive, after) = Directive::parse(after);
        rest = after;
        match directive.map(|directive| (directive, directive.verb)) {
            None => text.push_str("%!(NOVERB)"),
            Some((_, '%')) => text.push('%'),
            Some((directive, verb)) => match values.next() {
                Some(value) => text.push_str(&directive.write(value)),
                None => text.push_str(&format!("%!{verb}(MISSING)")),
            },
        }
    }
    text.push_str(rest);
    let extra: Vec<String> = values.map(|value| format!("{}={}", type_of(value), format_value(value))).collect();
    if extra.is_empty() { text } else { format!("{text}%!(EXTRA {})", extra.join(", ")) }
}

impl Directive {
    /// Parses the directive after a `%` and returns it with the remaining text. The directive is `None` if it has no
    /// verb.
    fn parse(text: &str) -> (Option<Directive>, &str) {
        let mut directive = Directive::default();
        let flags = text.len() - text.trim_start_matches(['-', '+', '0', '#', ' ']).len();
        for flag in text[..flags].chars() {
            match flag {
                '-' => directive.left_align = true,
                '+' | ' ' => directive.sign = Some(flag),
                '0' => directive.zero_pad = true,
                _ => directive.alternate = true,
            }
        }
        let (width, rest) = digits(&text[flags..]);
        directive.width = width.unwrap_or(0);
        let rest = match rest.strip_prefix('.') {
            Some(rest) => {
                let (precision, rest) = digits(rest);
                directive.precision = Some(precision.unwrap_or(0));
                rest
            }
            None => rest,
        };
        let mut chars = rest.chars();
        match chars.next() {
            Some(verb) => (Some(Directive { verb, ..directive }), chars.as_str()),
            None => (None, ""),
        }
    }

    fn write(self, value: &Value) -> String {
        match value {
            _ if self.verb == 'T' => self.pad(type_of(value)),
            Value::Array(items) => {
                let items: Vec<String> = items.iter().map(|item| self.write(item)).collect();
                format!("[{}]", items.join(" "))
            }
            Value::Object(fields) => {
                let key = |key: &String| self.write(&Value::String(key.clone()));
                let fields: Vec<String> =
                    fields.iter().map(|(name, value)| format!("{}:{}", key(name), self.write(value))).collect();
                format!("map[{}]", fields.join(" "))
            }
            scalar => match self.format_scalar(scalar) {
                Some(text) => self.pad(&text),
                None => self.bad_verb(value),
            },
        }
    }

    /// Formats Go's bad-verb marker, such as `%!d(string=web)`.
    fn bad_verb(self, value: &Value) -> String {
        match value {
            Value::Null => format!("%!{}(<nil>)", self.verb),
            value => format!("%!{}({}={})", self.verb, type_of(value), format_value(value)),
        }
    }

    fn format_scalar(self, value: &Value) -> Option<String> {
        match (value, self.verb) {
            (Value::Null, 'v') => Some("<nil>".to_owned()),
            (Value::Bool(value), 'v' | 't') => Some(value.to_string()),
            (Value::Number(number), _) => self.number(number),
            (Value::String(text), 'v' | 's' | 'q' | 'x') => {
                let text: String = text.chars().take(self.precision.unwrap_or(usize::MAX)).collect();
                Some(match self.verb {
                    'x' => text.bytes().fold(String::new(), |hex, byte| hex + &format!("{byte:02x}")),
                    'q' => quoted(&text),
                    'v' if self.alternate => quoted(&text),
                    _ => text,
                })
            }
            _ => None,
        }
    }

    fn number(self, number: &Number) -> Option<String> {
        let digits = self.precision.unwrap_or(6);
        let text = match (number.as_i64(), number.as_f64().unwrap_or_default(), self.verb) {
            (Some(integer), _, 'd' | 'v') => integer.to_string(),
            (None, _, 'd' | 'v') if number.is_u64() => number.to_string(),
            (Some(integer), _, 'x' | 'X' | 'o' | 'b') => {
                let size = integer.unsigned_abs();
                let formatted = match self.verb {
                    'x' => format!("{size:x}"),
                    'X' => format!("{size:X}"),
                    'o' => format!("{size:o}"),
                    _ => format!("{size:b}"),
                };
                if integer < 0 { format!("-{formatted}") } else { formatted }
            }
            (Some(integer), _, 'c' | 'q' | 'U') => {
                let ch = u32::try_from(integer).ok().and_then(char::from_u32)?;
                match self.verb {
                    'c' => ch.to_string(),
                    'q' => format!("'{ch}'"),
                    _ => format!("U+{integer:04X}"),
                }
            }
            (None, float, 'f' | 'F') => format!("{float:.digits$}"),
            (None, float, 'e') => exponent(&format!("{float:.digits$e}")),
            (None, float, 'v' | 'g') => general(float, self.precision),
            _ => return None,
        };
        let sign = self.sign.filter(|_| !text.starts_with('-'));
        Some(sign.into_iter().chain(text.chars()).collect())
    }

    fn pad(self, text: &str) -> String {
        let padding = self.width.saturating_sub(text.chars().count());
        if self.left_align {
            return text.to_owned() + &" ".repeat(padding);
        }
        if !self.zero_pad {
            return " ".repeat(padding) + text;
        }
        let (sign, digits) = text.split_at(usize::from(text.starts_with(['-', '+'])));
        format!("{sign}{}{digits}", "0".repeat(padding))
    }
}

/// Formats a float as `%g` does (`1.5`, `1e+21`), with the given number of significant digits or as few as needed.
fn general(float: f64, precision: Option<usize>) -> String {
    let formatted = match precision {
        Some(precision) => {
            let decimals = precision.max(1) - 1;
            format!("{float:.decimals$e}")
        }
        None => format!("{float:e}"),
    };
    let (digits, power) = formatted.split_once('e').unwrap_or((&formatted, "0"));
    let power: i32 = power.parse().unwrap_or_default();
    let max_digits = i32::try_from(precision.unwrap_or(MAX_PLAIN_DIGITS).max(1)).unwrap_or(i32::MAX);
    if power < -4 || power >= max_digits {
        let is_whole = !digits.contains('.');
        let short = if is_whole { digits } else { digits.trim_end_matches('0').trim_end_matches('.') };
        return exponent(&format!("{short}e{power}"));
    }
    // Print the rounded value without an exponent.
    formatted.parse::<f64>().unwrap_or(float).to_string()
}

/// Rewrites an exponent in Go's form, with a sign and at least two digits.
fn exponent(formatted: &str) -> String {
    let (digits, power) = formatted.split_once('e').unwrap_or((formatted, "0"));
    let (sign, power) = power.strip_prefix('-').map_or(('+', power), |power| ('-', power));
    format!("{digits}e{sign}{power:0>2}")
}

/// Escapes text for HTML.
pub(crate) fn html(text: &str) -> String {
    let escape = |ch: char| match ch {
        '<' => "&lt;".to_owned(),
        '>' => "&gt;".to_owned(),
        '&' => "&amp;".to_owned(),
        '"' => "&#34;".to_owned(),
        '\'' => "&#39;".to_owned(),
        '\0' => "\u{fffd}".to_owned(),
        ch => ch.to_string(),
    };
    text.chars().map(escape).collect()
}

/// Escapes text for a JavaScript string.
pub(crate) fn js(text: &str) -> String {
    let escape = |ch: char| match ch {
        '\\' | '\'' | '"' => format!("\\{ch}"),
        ch if matches!(ch, '<' | '>' | '&' | '=') || !is_printable(ch) => {
            format!("\\u{:04X}", u32::from(ch))
        }
        ch => ch.to_string(),
    };
    text.chars().map(escape).collect()
}

/// Escapes text for a URL query.
pub(crate) fn query(text: &str) -> String {
    let escape = |byte: u8| match byte {
        b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' | b'.' | b'~' => char::from(byte).to_string(),
        b' ' => "+".to_owned(),
        byte => format!("%{byte:02X}"),
    };
    text.bytes().map(escape).collect()
}

/// Parses leading digits and returns the number with the remaining text.
fn digits(text: &str) -> (Option<usize>, &str) {
    let rest = text.trim_start_matches(|ch: char| ch.is_ascii_digit());
    let digits = &text[..text.len() - rest.len()];
    let number = (!digits.is_empty()).then(|| digits.parse().unwrap_or(MAX_WIDTH).min(MAX_WIDTH));
    (number, rest)
}
