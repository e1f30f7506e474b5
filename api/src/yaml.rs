//! The one reader of YAML files: manifests, kubeconfigs, configurations. What comes over the network is read by [`crate::decode`].

use serde::de::DeserializeOwned;

use crate::decode::MAX_YAML_DEPTH;

/// Who reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reader {
    /// A command, for whoever wrote the text: an error shows the lines around the mistake.
    Command,
    /// A master. Others read its errors, so these show no line, which may hold a secret; and its threads have small stacks.
    Master,
}

/// A syntax error for people, with line and column.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct YamlError(String);

impl YamlError {
    /// An error of whoever wanted something else of the text.
    pub fn new(problem: impl Into<String>) -> YamlError {
        YamlError(problem.into())
    }
}

impl From<serde_saphyr::Error> for YamlError {
    fn from(error: serde_saphyr::Error) -> YamlError {
        // The other formatter tells which option of the library would take it.
        YamlError(error.render_with_formatter(&serde_saphyr::UserMessageFormatter))
    }
}

/// YAML 1.1, in which manifests are written, as kubectl reads it: `0400` is a file mode. JSON is YAML. What a person gives us may be long.
fn options(reader: Reader) -> serde_saphyr::Options {
    let (nodes, deepest) = match reader {
        Reader::Command => (50_000_000, 64),
        Reader::Master => (2_000_000, MAX_YAML_DEPTH),
    };
    serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_documents: 1_000_000,
            max_nodes: nodes,
            max_events: 2 * nodes,
            max_depth: deepest,
        },
        legacy_octal_numbers: true,
        strict_booleans: false,
        with_snippet: reader == Reader::Command,
    }
}

/// All documents but the empty ones.
pub fn documents<T: DeserializeOwned>(text: &str, reader: Reader) -> Result<Vec<T>, YamlError> {
    serde_saphyr::from_multiple_with_options(text, options(reader)).map_err(|error| {
        let YamlError(problem) = error.into();
        YamlError(match misplaced_space(text) {
            Some(hint) => format!("{hint}\n{problem}"),
            None => problem,
        })
    })
}

/// Names the first character that looks like a space, or like nothing, where YAML needs a plain space. Web pages put them there.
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
    fn a_master_shows_no_line_of_a_file() {
        let text = "token: hunter2\ntoken: hunter2\n";
        let error = |reader| documents::<Value>(text, reader).expect_err("it comes twice").to_string();
        assert!(error(Reader::Command).contains("hunter2"), "{}", error(Reader::Command));
        assert!(!error(Reader::Master).contains("hunter2"), "{}", error(Reader::Master));
    }

    #[test]
    fn a_master_reads_no_deeper_than_its_stack() {
        let nested = |levels: usize| "[".repeat(levels) + &"]".repeat(levels);
        assert!(documents::<Value>(&nested(MAX_YAML_DEPTH - 1), Reader::Master).is_ok());
        assert!(documents::<Value>(&nested(MAX_YAML_DEPTH + 1), Reader::Master).is_err());
    }
}
