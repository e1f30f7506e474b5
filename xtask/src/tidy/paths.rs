//! Rejects paths and hosts that are specific to a developer's machine.

use anyhow::Result;

use super::tree::SourceFile;
use super::{Finding, SourceTree};

/// Each pattern is split so that this file does not match itself.
const MACHINE_SPECIFIC: [&str; 6] = [
    concat!("/wo", "rk/"),
    concat!("/ro", "ot/"),
    concat!("/ho", "me/"),
    concat!("crates", ".io"),
    concat!("proxy.golang", ".org"),
    concat!("pypi", ".org"),
];

pub(super) fn check(tree: &SourceTree) -> Result<Vec<Finding>> {
    let handwritten = tree.files.iter().filter(|file| !file.path.ends_with("Cargo.lock"));
    Ok(handwritten.flat_map(find).collect())
}

fn find(file: &SourceFile) -> Vec<Finding> {
    let lines = file.text.lines().enumerate();
    let matches = lines.filter_map(|(index, line)| {
        MACHINE_SPECIFIC.iter().find(|path| contains_path(line, path)).map(|path| (index, path))
    });
    let finding = |(index, path): (usize, &&str)| Finding {
        rule: "paths",
        path: file.path.clone(),
        problem: format!("line {} contains {path:?}, which may not be available on other machines", index + 1),
    };
    matches.map(finding).collect()
}

/// Whether the pattern occurs at the start of a path, rather than in the middle of one or after a placeholder.
fn contains_path(line: &str, path: &str) -> bool {
    let is_path_char = |letter: char| letter.is_alphanumeric() || "._-*}".contains(letter);
    line.match_indices(path).any(|(start, _)| !line[..start].chars().next_back().is_some_and(is_path_char))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_start_of_a_path_matches() {
        assert!(contains_path(&format!("cd {}x", MACHINE_SPECIFIC[0]), MACHINE_SPECIFIC[0]));
        assert!(!contains_path(&format!("src{}x", MACHINE_SPECIFIC[0]), MACHINE_SPECIFIC[0]));
        assert!(!contains_path(&format!("/proc/{{process}}{}x", MACHINE_SPECIFIC[1]), MACHINE_SPECIFIC[1]));
    }
}
