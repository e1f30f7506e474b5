//! Parses env files (`fileKeyRef`), which one container writes and another gets its variables from.
//!
//! ```text
//! # A comment
//! COLOUR='dark blue'   # another
//! LINES='one
//! two'
//! ```

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Container, FileKeySelector};

const BLANKS: [char; 2] = [' ', '\t'];

/// The contents of env files, by volume and path. Missing files have no entry.
pub type EnvFiles = BTreeMap<(String, String), Vec<u8>>;

/// A syntax error in an env file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {problem}")]
pub struct InvalidLine {
    /// The line number, starting at 1.
    pub line: usize,
    pub problem: &'static str,
}

/// Returns the env file references of a container.
pub fn sources(container: &Container) -> impl Iterator<Item = &FileKeySelector> {
    container.env.iter().flatten().filter_map(|variable| variable.value_from.as_ref()?.file_key_ref.as_ref())
}

/// Returns the value of a variable, or `None` if the file does not define it. Lines after the definition are not
/// parsed.
pub fn find(text: &str, key: &str) -> Result<Option<String>, InvalidLine> {
    let mut lines = text.lines().enumerate();
    while let Some((number, line)) = lines.next() {
        let line = line.trim_start_matches(BLANKS);
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let invalid = |problem| InvalidLine { line: number + 1, problem };
        let (name, value) = line.split_once('=').ok_or_else(|| invalid("missing ="))?;
        if name.is_empty() || name.ends_with(BLANKS) {
            return Err(invalid("expected a name directly before ="));
        }
        let value = match value.strip_prefix('\'') {
            Some(rest) => quoted(rest, &mut lines).map_err(invalid)?,
            // A shell would treat this as an empty variable followed by a command.
            None if value.starts_with(BLANKS) => String::new(),
            None => return Err(invalid("the value must be in single quotes")),
        };
        if name == key {
            return Ok(Some(value));
        }
    }
    Ok(None)
}

/// Parses the rest of a quoted value, which may span several lines.
fn quoted<'a>(
    first: &'a str,
    remaining_lines: &mut impl Iterator<Item = (usize, &'a str)>,
) -> Result<String, &'static str> {
    let (mut value, mut rest) = (String::new(), first);
    loop {
        if let Some((end, after)) = rest.split_once('\'') {
            value.push_str(end);
            let after = after.trim_start_matches(BLANKS);
            let is_line_end = after.is_empty() || after.starts_with('#');
            return if is_line_end { Ok(value) } else { Err("only a comment may follow the value") };
        }
        value.push_str(rest);
        value.push('\n');
        (_, rest) = remaining_lines.next().ok_or("missing closing quote")?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, expect: Result<Option<&str>, &str>) {
        let found = find(text, "A");
        let found = found.as_ref().map(Option::as_deref).map_err(ToString::to_string);
        assert_eq!(found, expect.map_err(str::to_owned), "{text:?}");
    }

    #[test]
    fn quoted_values_are_parsed() {
        check("# A='0'\n\n  B='x'\n\tA='$HOME \"1\"' # it\n", Ok(Some("$HOME \"1\"")));
        check("B='\nA=\n'\nA='one\n\n two'", Ok(Some("one\n\n two")));
        check("A=''", Ok(Some("")));
        check("A= 'x'", Ok(Some("")));
        check("A='1'\r\nA='2'", Ok(Some("1")));
        check("AA='1'", Ok(None));
        check("", Ok(None));
    }

    #[test]
    fn syntax_errors_name_the_line() {
        check("\nexport", Err("line 2: missing ="));
        check("A ='1'", Err("line 1: expected a name directly before ="));
        check("A=1", Err("line 1: the value must be in single quotes"));
        check("A='1'2", Err("line 1: only a comment may follow the value"));
        check("B='1'\nA='1\n", Err("line 2: missing closing quote"));
        check("A='1'\nB=2", Ok(Some("1")));
    }
}
