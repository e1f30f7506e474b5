//! Parses the part of the command line before the word being completed.

use std::ffi::OsString;

use clap::{ArgMatches, CommandFactory, FromArgMatches};

use super::COMPLETION_TIMEOUT;
use crate::args::{Arguments, Connection, Span};

/// Environment variable with the index of the word being completed; if unset, it is the last word.
const INDEX_ENV_VAR: &str = "_CLAP_COMPLETE_INDEX";

/// An incomplete command line, parsed as far as possible.
pub(crate) struct PartialLine {
    pub(crate) connection: Connection,
    matches: ArgMatches,
}

impl PartialLine {
    /// Parses the words that the shell passed to this process.
    pub(super) fn from_env() -> Option<PartialLine> {
        let words: Vec<OsString> = std::env::args_os().skip_while(|word| word != "--").skip(1).collect();
        let index = std::env::var(INDEX_ENV_VAR).ok().and_then(|index| index.parse().ok());
        let before = index.unwrap_or(words.len().saturating_sub(1));
        PartialLine::read(words.get(..before)?)
    }

    /// Parses `words`, which start with `xebec`.
    pub(crate) fn read(words: &[OsString]) -> Option<PartialLine> {
        let matches = Arguments::command().ignore_errors(true).try_get_matches_from(words).ok()?;
        let connection = Connection::from_arg_matches(&matches).ok()?;
        Some(PartialLine {
            connection: Connection { request_timeout: Span(COMPLETION_TIMEOUT), ..connection },
            matches,
        })
    }

    /// Returns the values of an argument of the innermost subcommand.
    pub(super) fn values(&self, argument: &str) -> Vec<String> {
        let mut matches = &self.matches;
        while let Some((_, submatches)) = matches.subcommand() {
            matches = submatches;
        }
        let raw = matches.try_get_raw(argument).ok().flatten();
        raw.into_iter().flatten().map(|value| value.to_string_lossy().into_owned()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str) -> PartialLine {
        PartialLine::read(&line.split(' ').map(OsString::from).collect::<Vec<_>>()).expect(line)
    }

    #[test]
    fn incomplete_line_yields_connection_flags_and_arguments() {
        let line = read("xebec -n shop get pods --context=home");
        assert_eq!(
            (line.connection.namespace.as_deref(), line.connection.context.as_deref()),
            (Some("shop"), Some("home"))
        );
        assert_eq!(line.values("what"), ["pods"]);
        assert_eq!(read("xebec exec web-1 -n shop").values("pod"), ["web-1"]);
        assert_eq!(read("xebec exec -n shop").connection.namespace.as_deref(), Some("shop"));
        assert!(read("xebec get").values("what").is_empty() && read("xebec get pods").values("nope").is_empty());
    }
}
