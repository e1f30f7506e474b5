//! Where kustomize reads objects differently from `kubectl apply -f`: `yes` and `off` are strings, a date is a
//! timestamp, and annotations are always text. It also remembers how a value was written, which affects patches.

use std::collections::BTreeSet;
use std::ops::Range;

use granit_parser::{Event, Parser, ScalarStyle, StrInput};
use serde_json::{Map, Value};
use xebec_model::encoding::yaml::is_plain_string;

const YAML_1_1_BOOLEANS: [&str; 6] = ["y", "n", "yes", "no", "on", "off"];

/// How the values in one file were written. Fields are known by name only, because patches move list items.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Notation {
    blank: BTreeSet<String>,
    braced: BTreeSet<String>,
    quoted: BTreeSet<(String, String)>,
}

impl Notation {
    /// A JSON patch rewrites the object without blanks and optional quotes. Empty maps keep their braces.
    pub(crate) fn after_json_patch(&self) -> Notation {
        Notation { braced: self.braced.clone(), ..Notation::default() }
    }

    /// Whether the field was written without a value, not as `null`.
    pub(crate) fn is_blank(&self, field: &str) -> bool {
        self.blank.contains(field)
    }

    /// Turns labels or annotations into strings.
    pub(crate) fn stringify(&self, pairs: &mut Map<String, Value>) {
        for (name, value) in pairs {
            match value {
                Value::String(_) => {}
                Value::Null if self.is_blank(name) => *value = Value::from(""),
                Value::Array(_) | Value::Object(_) => *value = Value::from(""),
                _ => *value = Value::from(value.to_string()),
            }
        }
    }

    /// Whether the field is a map in flow style, such as `{}`.
    pub(crate) fn is_braced(&self, field: &str) -> bool {
        self.braced.contains(field)
    }

    pub(crate) fn is_quoted(&self, field: &str, text: &str) -> bool {
        !is_plain_string(text) || self.quoted.contains(&(field.to_owned(), text.to_owned()))
    }
}

/// What the next node in an open collection is.
enum Position {
    Item,
    Key,
    Value(String),
}

/// Returns a text that the common parser reads as kustomize reads `text`. Syntax errors are left to that parser.
pub(crate) fn translate(text: &str) -> (String, Notation) {
    let text = &*block_scalars(text, true);
    let mut notation = Notation::default();
    let mut translated = String::new();
    let mut copied = 0;
    let mut path = Vec::new();
    for (event, range) in events(text) {
        match &event {
            Event::MappingStart(..) if text.as_bytes().get(range.start) == Some(&b'{') => {
                if let Some(Position::Value(field)) = path.last() {
                    notation.braced.insert(field.clone());
                }
            }
            Event::Scalar(value, ScalarStyle::Plain, _, None) => {
                let is_written = !value.is_empty() && text.get(range.clone()) == Some(value);
                if is_written && let Some(string) = as_string(value, &path) {
                    translated.extend([text.get(copied..range.start).unwrap_or_default(), "'", &string, "'"]);
                    copied = range.end;
                } else if !is_written && let Some(Position::Value(field)) = path.last() {
                    notation.blank.insert(field.clone());
                }
            }
            Event::Scalar(value, ..) => {
                if let Some(Position::Value(field)) = path.last() {
                    notation.quoted.insert((field.clone(), value.to_string()));
                }
            }
            _ => {}
        }
        advance(&mut path, &event);
    }
    translated.push_str(text.get(copied..).unwrap_or_default());
    (translated, notation)
}

/// Steps over an event.
fn advance(path: &mut Vec<Position>, event: &Event<'_>) {
    let text: &str = match event {
        Event::MappingStart(..) => return path.push(Position::Key),
        Event::SequenceStart(..) => return path.push(Position::Item),
        Event::MappingEnd | Event::SequenceEnd => {
            path.pop();
            ""
        }
        Event::Scalar(text, ..) => text,
        _ => "",
    };
    match path.last_mut() {
        Some(position @ Position::Key) => *position = Position::Value(text.to_owned()),
        Some(position @ Position::Value(_)) => *position = Position::Key,
        Some(Position::Item) | None => {}
    }
}

fn is_annotation(path: &[Position]) -> bool {
    matches!(path, [Position::Value(outer), Position::Value(inner), _] if outer == "metadata" && inner == "annotations")
}

/// Returns the string that kustomize makes of an unquoted scalar, if the common parser would read something else.
fn as_string(text: &str, path: &[Position]) -> Option<String> {
    let is_date = text.bytes().map(|byte| if byte.is_ascii_digit() { b'0' } else { byte }).eq(*b"0000-00-00");
    match path {
        _ if is_annotation(path) => {
            // In a patch, null may remove the annotation.
            let is_null = text == "~" || text.eq_ignore_ascii_case("null");
            (!is_plain_string(text) && !is_null).then(|| text.to_owned())
        }
        [.., Position::Item | Position::Value(_)] if is_date => Some(format!("{text}T00:00:00Z")),
        _ => YAML_1_1_BOOLEANS.iter().any(|word| word.eq_ignore_ascii_case(text)).then(|| text.to_owned()),
    }
}

/// Returns the events up to the first syntax error, with their byte ranges.
fn events(text: &str) -> impl Iterator<Item = (Event<'_>, Range<usize>)> {
    let parser = Parser::with_options(StrInput::new(text), granit_parser::options! { emit_comments: false });
    parser.map_while(Result::ok).map(|(event, span)| (event, span.byte_range().unwrap_or_default()))
}

/// Like [`translate`], for kustomizations and JSON patches, where only the end of the text is special.
pub(crate) fn translate_end(text: &str) -> String {
    block_scalars(text, false)
}

/// Replaces the block scalars that have other line breaks in kustomize with quoted ones. One that ends a text without
/// a final line break does not get one.
fn block_scalars(text: &str, refolds: bool) -> String {
    if text.ends_with('\n') && !(refolds && text.contains(" >")) {
        return text.to_owned();
    }
    let mut translated = String::new();
    let mut copied = 0;
    let mut previous_end = 0;
    let mut path = Vec::new();
    for (event, range) in events(text) {
        advance(&mut path, &event);
        let Event::Scalar(value, style, ..) = event else { continue };
        let before = std::mem::replace(&mut previous_end, range.end);
        if !matches!(style, ScalarStyle::Literal | ScalarStyle::Folded) || value.trim().is_empty() {
            continue;
        }
        let content_end = text.get(..range.end).unwrap_or_default().trim_end().len();
        let is_unterminated = !text[content_end..].contains('\n');
        let mut wanted = value.strip_suffix('\n').filter(|_| is_unterminated).unwrap_or(&value).to_owned();
        if refolds && style == ScalarStyle::Folded && !is_annotation(&path) {
            wanted = refolded(&wanted);
        }
        if wanted != value
            && let Some(header) = text.get(before..content_end).and_then(block_header)
        {
            let start = before + header;
            // Errors keep their line numbers.
            let lines = "\n".repeat(text[start..content_end].matches('\n').count());
            translated.extend([text.get(copied..start).unwrap_or_default(), &Value::from(wanted).to_string(), &lines]);
            copied = content_end;
        }
    }
    translated + &text[copied..]
}

/// Returns the offset of the first `|` or `>` outside comments.
fn block_header(text: &str) -> Option<usize> {
    let mut is_comment = false;
    text.bytes().position(|byte| {
        is_comment = byte == b'#' || (is_comment && byte != b'\n');
        !is_comment && matches!(byte, b'|' | b'>')
    })
}

/// kustomize writes and rereads a folded scalar, which adds an empty line before each indented part, unless the value
/// needs quotes.
fn refolded(text: &str) -> String {
    let is_indented = |text: &str| text.trim_start_matches('\n').starts_with([' ', '\t']);
    let needs_quotes = text.ends_with(' ') || text.contains(" \n") || text.contains(|letter| letter > '\u{ffff}');
    if needs_quotes || is_indented(text) {
        return text.to_owned();
    }
    let mut result = String::new();
    let mut rest = text;
    while let Some((line, after)) = rest.split_once('\n') {
        let adds_line = !line.is_empty() && !is_indented(line) && is_indented(after);
        result.extend([line, if adds_line { "\n\n" } else { "\n" }]);
        rest = after;
    }
    result + rest
}
