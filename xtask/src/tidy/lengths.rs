//! Limits the length of source files.

use anyhow::Result;

use super::{Finding, SourceTree};

/// Maximum number of lines outside tests, based on the longest readable files in the reference codebases.
const MAX_LINES: usize = 500;

pub(super) fn check(tree: &SourceTree) -> Result<Vec<Finding>> {
    // A crate has one `compat.rs`, however many aliases it lists.
    let code = tree.rust_files().filter(|file| !file.is_test() && !file.path.ends_with("/compat.rs"));
    let long = code.map(|file| (file, file.lines_outside_tests())).filter(|(_, lines)| *lines > MAX_LINES);
    let finding = |path: &str, lines: usize| Finding {
        rule: "length",
        path: path.to_owned(),
        problem: format!("{lines} lines outside tests, but the limit is {MAX_LINES}; split the file by concept"),
    };
    Ok(long.map(|(file, lines)| finding(&file.path, lines)).collect())
}
