//! Writes YAML with kubectl's key order, quotes and line breaks, because scripts read it with `grep` and `awk`.

use anyhow::Result;
use libyaml_safer::{Emitter, Encoding, Event, MappingStyle, ScalarStyle, SequenceStyle};
use serde_json::Value;
use xebec_model::encoding::yaml::is_plain_string;

pub(super) fn document(value: &Value) -> Result<String> {
    let mut text = Vec::new();
    let mut emitter = Emitter::new();
    emitter.set_output(&mut text);
    emitter.set_unicode(true);
    emitter.emit(Event::stream_start(Encoding::Utf8))?;
    emitter.emit(Event::document_start(None, &[], true))?;
    emit(&mut emitter, value)?;
    emitter.emit(Event::document_end(true))?;
    emitter.flush()?;
    Ok(String::from_utf8(text)?)
}

fn emit(emitter: &mut Emitter<'_>, value: &Value) -> libyaml_safer::Result<()> {
    match value {
        Value::Array(items) => {
            emitter.emit(Event::sequence_start(None, None, true, SequenceStyle::Block))?;
            for item in items {
                emit(emitter, item)?;
            }
            emitter.emit(Event::sequence_end())
        }
        Value::Object(fields) => {
            let mut fields: Vec<_> = fields.iter().collect();
            fields.sort_by_cached_key(|(key, _)| sort_key(key));
            emitter.emit(Event::mapping_start(None, None, true, MappingStyle::Block))?;
            for (key, field) in fields {
                emitter.emit(string(key))?;
                emit(emitter, field)?;
            }
            emitter.emit(Event::mapping_end())
        }
        Value::String(text) => emitter.emit(string(text)),
        other => emitter.emit(Event::scalar(None, None, &other.to_string(), true, true, ScalarStyle::Plain)),
    }
}

/// The emitter itself adds the quotes that the syntax requires.
fn string(text: &str) -> Event {
    let style = match text {
        // YAML versions disagree on whether these are line breaks.
        _ if text.contains(['\u{2028}', '\u{2029}']) => ScalarStyle::DoubleQuoted,
        _ if text.contains('\n') => ScalarStyle::Literal,
        _ if text == "<<" || !is_plain_string(text) || is_timestamp(text) || is_base_60(text) => {
            ScalarStyle::DoubleQuoted
        }
        _ => ScalarStyle::Plain,
    };
    Event::scalar(None, None, text, true, true, style)
}

fn is_timestamp(text: &str) -> bool {
    let has_format = |format: &str| jiff::civil::Date::strptime(format, text).is_ok();
    text.find('-') == Some(4)
        && (text.parse::<jiff::Timestamp>().is_ok() || has_format("%Y-%m-%d") || has_format("%Y-%m-%d %H:%M:%S%.f"))
}

/// Whether YAML 1.1 reads the text as a number such as `1:30`.
fn is_base_60(text: &str) -> bool {
    let is_digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    whole.split_once(':').is_some_and(|(first, rest)| {
        let is_place =
            |part: &str| part.len() <= 2 && is_digits(part) && part.parse::<u8>().is_ok_and(|place| place < 60);
        first.parse::<i64>().is_ok() && rest.split(':').all(is_place) && is_digits(fraction)
    })
}

/// A part of a key, in sort order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum KeyPart {
    Punctuation(char),
    Number { value: u64, digits: usize },
    Letter(char),
}

/// Sorts `a2` before `a10`, and `A_B` before `AA`.
fn sort_key(key: &str) -> Vec<KeyPart> {
    let mut parts = Vec::new();
    for letter in key.chars() {
        match (letter.to_digit(10), parts.last_mut()) {
            (Some(digit), Some(KeyPart::Number { value, digits })) => {
                *value = value.saturating_mul(10).saturating_add(digit.into());
                *digits += 1;
            }
            (Some(digit), _) => parts.push(KeyPart::Number { value: digit.into(), digits: 1 }),
            _ if letter.is_alphabetic() => parts.push(KeyPart::Letter(letter)),
            _ => parts.push(KeyPart::Punctuation(letter)),
        }
    }
    parts
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use xebec_model::encoding::decode;

    use super::*;

    #[test]
    fn every_combination_of_awkward_text_is_read_back_unchanged() {
        let long = "word ".repeat(17) + "end";
        let pieces = [
            "", " ", "\n", "\t", "\r", "\0", "'", "\"", "\\", "#", ":", "-", "---", "<<", "1", "ä", "😀", "\u{85}",
            "\u{2028}", &long,
        ];
        let pairs = pieces.iter().flat_map(|first| pieces.map(|second| format!("{first}{second}")));
        for text in pairs.flat_map(|pair| pieces.map(|third| format!("{pair}{third}"))) {
            let value = json!({&text: [text, {"a": text}]});
            let written = document(&value).expect(&text);
            assert_eq!(decode::yaml(written.as_bytes()).expect(&written), value, "{written}");
        }
    }
}
