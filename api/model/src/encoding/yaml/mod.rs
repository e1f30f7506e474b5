//! The parser for all YAML: [`values()`] for manifests and request bodies, [`documents`] for typed configuration.

mod input;
mod scalar;
mod values;

pub use scalar::is_plain_string;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::encoding::decode::{self, MAX_YAML_DEPTH};

/// Maximum length of the source line in an error, in characters.
const MAX_QUOTED_LINE: usize = 160;

/// The component that parses the YAML, which determines the limits and the error format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reader {
    /// A CLI command, run by the author of the file. Errors show the surrounding lines.
    Command,
    /// A master. Errors quote no source lines, because other users can read them and a line may contain a secret.
    Master,
}

impl Reader {
    fn max_nodes(self) -> usize {
        match self {
            Reader::Command => 50_000_000,
            Reader::Master => 2_000_000,
        }
    }
}

/// The content of a YAML or JSON file.
#[derive(Debug)]
#[non_exhaustive]
pub struct Values {
    /// The documents that are not empty.
    pub documents: Vec<Value>,
    /// A message for each repeated key, of which the last value counts.
    pub duplicates: Vec<String>,
}

/// A human-readable syntax error, with line and column.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct YamlError(String);

impl YamlError {
    /// Creates an error for valid YAML that the caller rejects.
    pub fn new(problem: impl Into<String>) -> YamlError {
        YamlError(problem.into())
    }
}

impl From<serde_saphyr::Error> for YamlError {
    fn from(error: serde_saphyr::Error) -> YamlError {
        // The default formatter suggests library options that would accept the input.
        YamlError(error.render_with_formatter(&serde_saphyr::UserMessageFormatter))
    }
}

/// Parses YAML 1.1 as kubectl does, so `0400` is an octal file mode. JSON is valid YAML. The limits allow for large
/// user-supplied files.
fn options(reader: Reader) -> serde_saphyr::Options {
    let nodes = reader.max_nodes();
    let depth_limit = match reader {
        Reader::Command => 64,
        Reader::Master => MAX_YAML_DEPTH,
    };
    serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_documents: 1_000_000,
            max_nodes: nodes,
            max_events: 2 * nodes,
            max_depth: depth_limit,
            // The limit on replayed events stops alias bombs; these would only reject large files.
            max_aliases: nodes,
            max_anchors: nodes,
            max_merge_keys: nodes,
            enforce_alias_anchor_ratio: false,
        },
        emit_comments: false,
        legacy_octal_numbers: true,
        strict_booleans: false,
        with_snippet: reader == Reader::Command,
    }
}

/// Parses all non-empty documents. Repeated keys are an error.
pub fn documents<T: DeserializeOwned>(text: &str, reader: Reader) -> Result<Vec<T>, YamlError> {
    // Typed parsing comes first: it reads `1.10` into a string field unchanged, and locates wrong types.
    serde_saphyr::from_multiple_with_options(text, options(reader)).or_else(|error| {
        let untyped = values(text, reader).ok().filter(|values| values.duplicates.is_empty());
        let typed = untyped.and_then(|values| serde_json::from_value(Value::Array(values.documents)).ok());
        typed.ok_or_else(|| with_hint(text, YamlError::from(error).0))
    })
}

/// Parses YAML documents or concatenated JSON objects, as kubectl does.
pub fn values(text: &str, reader: Reader) -> Result<Values, YamlError> {
    decode::json_stream(text, reader.max_nodes()).map_or_else(|| yaml_values(text, reader, reader.max_nodes()), Ok)
}

pub(super) fn yaml_values(text: &str, reader: Reader, max_nodes: usize) -> Result<Values, YamlError> {
    // kubectl splits files at `---` before parsing, so a comment or a byte order mark may follow it directly.
    let text = text.replace("\n---#", "\n--- #").replace("---\n\u{feff}", "---\n").replace("---\r\n\u{feff}", "---\n");
    values::parse(&text, max_nodes).map_err(|values::Failure { problem, at }| {
        let mut message = format!("{problem} at line {}, column {}", at.line(), at.col() + 1);
        if let Some(line) = text.lines().nth(at.line().saturating_sub(1)).filter(|_| reader == Reader::Command) {
            let start = at.col().saturating_sub(MAX_QUOTED_LINE / 2);
            let shown: String = line.chars().skip(start).take(MAX_QUOTED_LINE).collect();
            message +=
                &format!("\n  | {}\n  | {}^", shown.replace(char::is_control, " "), " ".repeat(at.col() - start));
        }
        with_hint(&text, message)
    })
}

fn with_hint(text: &str, problem: String) -> YamlError {
    YamlError(match misplaced_space(text) {
        Some(hint) => format!("{hint}\n{problem}"),
        None => problem,
    })
}

/// Returns a hint about the first Unicode space or zero-width character where YAML needs a plain space. Text copied
/// from web pages often has them.
fn misplaced_space(text: &str) -> Option<String> {
    let is_lookalike = |c: char| (c.is_whitespace() && !c.is_ascii()) || c == '\u{200b}';
    text.lines().zip(1..).find_map(|(line, number)| {
        let (at, found) = line.char_indices().find(|(_, c)| is_lookalike(*c))?;
        let before = line[..at].trim_start_matches([' ', '-']);
        let key = before.strip_suffix(':').unwrap_or(before);
        let is_structural = before.is_empty() || !key.contains([' ', '#', '"', '\'']);
        let name = if found == '\u{a0}' { "a no-break space" } else { "an unusual space" };
        is_structural
            .then(|| format!("line {number} has {name} (U+{:04X}); replace it with a plain space", u32::from(found)))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn master_errors_do_not_quote_source_lines() {
        let text = "token: hunter2\ntoken: hunter2\n";
        let error = |reader| documents::<Value>(text, reader).expect_err("duplicate key is rejected").to_string();
        assert!(error(Reader::Command).contains("hunter2"), "{}", error(Reader::Command));
        assert!(!error(Reader::Master).contains("hunter2"), "{}", error(Reader::Master));
    }

    #[test]
    fn master_rejects_nesting_beyond_the_depth_limit() {
        let nested = |levels: usize| "[".repeat(levels) + &"]".repeat(levels);
        assert!(documents::<Value>(&nested(decode::MAX_DEPTH), Reader::Master).is_ok());
        assert!(documents::<Value>(&nested(decode::MAX_DEPTH + 1), Reader::Master).is_err());
    }

    fn read(text: &str) -> Vec<Value> {
        values(text, Reader::Master).expect(text).documents
    }

    #[test]
    fn syntax_that_kubectl_accepts_is_accepted_by_every_reader() {
        for (text, expected) in [
            (format!("a:\n{}  b: c\n", "# note\n".repeat(500)), json!({"a": {"b": "c"}})),
            ("a: \"b\"# note\nc: [d]# note\ne: |# note\n  f#g\n".into(), json!({"a": "b", "c": ["d"], "e": "f#g\n"})),
            ("a:\n  b: '{\n    1\n  }'\n".into(), json!({"a": {"b": "{ 1 }"}})),
            ("commit: 123e4567".into(), json!({"commit": "123e4567"})),
            (format!("- &v x\n{}", "- *v\n".repeat(120)), json!(vec!["x"; 121])),
            ("{a: 1, <<: [{a: 2, b: 2}, {b: 3, on: 3}]}".into(), json!({"a": 1, "b": 2, "on": 3})),
        ] {
            assert_eq!(decode::yaml(text.as_bytes()).expect(&text), expected);
            assert_eq!(documents::<Value>(&text, Reader::Command).expect(&text), read(&text));
            assert_eq!(read(&text), [expected]);
        }
    }

    #[test]
    fn documents_may_be_concatenated_json_or_files() {
        for text in ["{\"a\":1}\n{\"a\":2}", "a: 1\n---# note\na: 2", "a: 1\n---\n\u{feff}a: 2", "{\"a\":1}\n---\na: 2"]
        {
            assert_eq!(read(text), [json!({"a": 1}), json!({"a": 2})], "{text}");
        }
    }

    #[test]
    fn scalars_have_the_types_that_kubectl_gives_them() {
        let typed = read("[0644, 08, -0x1F, 0b11, 1_000, 1e3, 1.0, .5, On, n, ~, !!str 1, !!int '1', !!binary YQ==]");
        assert_eq!(typed, [json!([420, 8, -31, 3, 1000, 1000, 1, 0.5, true, false, null, "1", 1, "a"])]);
        for text in ["yEs", "nan", "-inf", "1:30", "2030-01-01", "1.2.3", "0x", "-+1", "_1", "="] {
            assert_eq!(read(text), [text]);
        }
    }

    #[test]
    fn last_value_of_a_repeated_key_counts_and_is_reported() {
        for (text, report) in
            [("a: 1\na: 2", "line 2: key \"a\" already set in map"), (r#"{"a":1,"a":2}"#, "duplicate field \"a\"")]
        {
            let parsed = values(text, Reader::Master).expect(text);
            assert_eq!(parsed.documents, [json!({"a": 2})]);
            assert_eq!(parsed.duplicates, [report]);
        }
    }

    #[test]
    fn aliases_cannot_multiply_size_or_depth() {
        let chain = |first: &str, width: usize| {
            let levels = (1..200).map(|level| format!("- &a{level} [{}]\n", format!("*a{},", level - 1).repeat(width)));
            format!("- &a0 {first}\n{}", levels.collect::<String>())
        };
        for (text, reason) in [
            (chain("x", 9), "aliases expand"),
            (chain(&"x".repeat(100_000), 9), "aliases expand"),
            (chain("x", 1), "nested deeper"),
            ("- ".repeat(100_000), "nested deeper"),
            ("&a [*a]".into(), "its own alias"),
        ] {
            let error = values(&text, Reader::Command).expect_err(reason).to_string();
            assert!(error.contains(reason), "{error}");
        }
    }
}
