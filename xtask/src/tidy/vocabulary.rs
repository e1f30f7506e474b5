//! Rejects words that Xebec once used in place of the standard term, in prose and in identifiers.

use anyhow::Result;

use super::{Finding, SourceTree};

/// Each retired word, and what to write instead.
const RETIRED: [(&str, &str); 14] = [
    ("anew", "again"),
    ("custom kind", "custom resource"),
    ("custom kinds", "custom resources"),
    ("folder", "directory"),
    ("folders", "directories"),
    ("in vain", "without effect"),
    ("mend", "repair"),
    ("mended", "repaired"),
    ("patience", "timeout"),
    ("rival", "conflict"),
    ("rivals", "conflicts"),
    ("turnover", "churn"),
    ("whoever", "the caller"),
    ("worthless", "revoked"),
];

/// Released names that must not change: a gRPC field, a stored key, a log field, a variant and a command alias.
const RELEASED: [&str; 6] =
    ["StartAnew", "xtask turnover", "patience_ms", "\"folders\"", "(folder = ", "alias = \"turnover\""];

/// This file, and the deprecated aliases.
const EXEMPT_FILES: [&str; 2] = ["/vocabulary.rs", "/compat.rs"];

const EXTENSIONS: [&str; 8] = [".rs", ".md", ".proto", ".toml", ".go", ".py", ".sh", ".yml"];

pub(super) fn check(tree: &SourceTree) -> Result<Vec<Finding>> {
    let has_suffix = |path: &str, suffixes: &[&str]| suffixes.iter().any(|suffix| path.ends_with(suffix));
    let files = tree.files.iter().filter(|file| has_suffix(&file.path, &EXTENSIONS));
    let mut findings = Vec::new();
    for file in files.filter(|file| !has_suffix(&file.path, &EXEMPT_FILES)) {
        for (index, line) in file.text.lines().enumerate() {
            findings.extend(retired_word(line).map(|(word, instead)| Finding {
                rule: "vocabulary",
                path: file.path.clone(),
                problem: format!("line {} contains {word:?}; use a standard term such as {instead:?}", index + 1),
            }));
        }
    }
    Ok(findings)
}

fn retired_word(line: &str) -> Option<(&'static str, &'static str)> {
    let words = words(line);
    let is_whole_word = |at: usize, word: &str| words[..at].ends_with(' ') && words[at + word.len()..].starts_with(' ');
    let found = RETIRED.into_iter().find(|(word, _)| words.match_indices(word).any(|(at, _)| is_whole_word(at, word)));
    found.filter(|_| !RELEASED.iter().any(|name| line.contains(name)))
}

/// Returns the line in lower case, with spaces around every word, also within `snake_case` and `CamelCase`.
fn words(line: &str) -> String {
    let (mut words, mut after_lowercase) = (String::from(" "), false);
    for letter in line.chars() {
        if after_lowercase && letter.is_ascii_uppercase() {
            words.push(' ');
        }
        match letter {
            'a'..='z' | 'A'..='Z' => words.push(letter.to_ascii_lowercase()),
            ' ' | '_' | '-' => words.push(' '),
            // Any other character also ends a phrase.
            _ => words.push_str("  "),
        }
        after_lowercase = letter.is_ascii_lowercase();
    }
    words + " "
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retired_words_are_found_in_prose_and_identifiers() {
        let found = |line| retired_word(line).map(|(word, _)| word);
        assert_eq!(found("const JOIN_PATIENCE: Duration"), Some("patience"));
        assert_eq!(found("struct CustomKind;"), Some("custom kind"));
        assert_eq!(found("// Starts anew."), Some("anew"));
        assert_eq!(found("self.custom(kind)"), None);
        assert_eq!(found("We recommend the first arrival."), None);
        assert_eq!(found("uint32 patience_ms = 3;"), None);
    }
}
