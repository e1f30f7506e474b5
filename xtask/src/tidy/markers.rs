//! Rejects markers of unfinished work: work belongs in the code or in an issue, not in a comment.

use anyhow::Result;

use super::tree::SourceFile;
use super::{Finding, SourceTree};

/// Each marker is split so that this file does not match itself.
const MARKERS: [&str; 8] = [
    concat!("TO", "DO"),
    concat!("FIX", "ME"),
    concat!("XX", "X:"),
    concat!("to", "do!("),
    concat!("unimpl", "emented!("),
    concat!("for ", "now"),
    concat!("not yet ", "implemented"),
    concat!("not ", "implemented yet"),
];
const EXTENSIONS: [&str; 7] = [".rs", ".toml", ".md", ".proto", ".yaml", ".yml", ".sh"];

pub(super) fn check(tree: &SourceTree) -> Result<Vec<Finding>> {
    let texts = tree.files.iter().filter(|file| EXTENSIONS.iter().any(|extension| file.path.ends_with(extension)));
    Ok(texts.flat_map(find).collect())
}

fn find(file: &SourceFile) -> Vec<Finding> {
    let lines = file.text.lines().enumerate();
    let marked = lines.filter_map(|(index, line)| {
        MARKERS.iter().find(|marker| contains_marker(line, marker)).map(|marker| (index, marker))
    });
    let finding = |(index, marker): (usize, &&str)| Finding {
        rule: "markers",
        path: file.path.clone(),
        problem: format!("line {} contains {marker:?}; finish the work, or file an issue", index + 1),
    };
    marked.map(finding).collect()
}

/// Whether the line contains the marker as a whole word.
fn contains_marker(line: &str, marker: &str) -> bool {
    line.match_indices(marker).any(|(start, _)| {
        let before = line[..start].chars().next_back();
        let after = line[start + marker.len()..].chars().next();
        let is_word_char = |letter: Option<char>| letter.is_some_and(char::is_alphanumeric);
        !is_word_char(before) && (marker.ends_with(['(', ':']) || !is_word_char(after))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markers_are_found_as_words() {
        assert!(contains_marker(concat!("// TO", "DO: later"), MARKERS[0]));
        assert!(!contains_marker("MASTODON", "TODON"));
        assert!(!contains_marker(concat!("waits for ", "nowhere"), MARKERS[5]));
    }
}
