//! The parser for all YAML files: manifests, kubeconfigs and configuration. Request bodies are parsed by
//! [`crate::encoding::decode`].

use serde::de::DeserializeOwned;

use crate::encoding::decode::MAX_YAML_DEPTH;

/// The component that parses the YAML, which determines the limits and the error format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reader {
    /// A CLI command, run by the author of the file. Errors show the surrounding lines.
    Command,
    /// A master. Errors quote no source lines, because other users can read them and a line may contain a secret. The
    /// depth limit is lower because its threads have small stacks.
    Master,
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
    let (nodes, depth_limit) = match reader {
        Reader::Command => (50_000_000, 64),
        Reader::Master => (2_000_000, MAX_YAML_DEPTH),
    };
    serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_documents: 1_000_000,
            max_nodes: nodes,
            max_events: 2 * nodes,
            max_depth: depth_limit,
        },
        legacy_octal_numbers: true,
        strict_booleans: false,
        with_snippet: reader == Reader::Command,
    }
}

/// Parses all non-empty documents.
pub fn documents<T: DeserializeOwned>(text: &str, reader: Reader) -> Result<Vec<T>, YamlError> {
    serde_saphyr::from_multiple_with_options(text, options(reader)).map_err(|error| {
        let YamlError(problem) = error.into();
        YamlError(match misplaced_space(text) {
            Some(hint) => format!("{hint}\n{problem}"),
            None => problem,
        })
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
    use serde_json::Value;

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
        assert!(documents::<Value>(&nested(MAX_YAML_DEPTH - 1), Reader::Master).is_ok());
        assert!(documents::<Value>(&nested(MAX_YAML_DEPTH + 1), Reader::Master).is_err());
    }
}
