//! Requires every module to start with a doc comment that explains its purpose.

use anyhow::Result;

use super::{Finding, SourceTree};

/// Minimum length of the first line; anything shorter is not informative.
const MIN_LENGTH: usize = 10;

pub(super) fn check(tree: &SourceTree) -> Result<Vec<Finding>> {
    // A separate unit test file is explained by the module that it tests.
    let modules = tree.rust_files().filter(|file| !file.path.ends_with("tests.rs"));
    let undocumented = modules.filter(|file| !has_module_doc(&file.text));
    let problem = "does not start with a `//!` comment that explains the module's purpose".to_owned();
    Ok(undocumented
        .map(|file| Finding { rule: "module-docs", path: file.path.clone(), problem: problem.clone() })
        .collect())
}

fn has_module_doc(text: &str) -> bool {
    let first = text.lines().find(|line| !line.trim().is_empty() && !line.starts_with("#!["));
    first.and_then(|line| line.strip_prefix("//!")).is_some_and(|doc| doc.trim().len() >= MIN_LENGTH)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn module_doc_is_required_and_may_follow_attributes() {
        assert!(has_module_doc("//! Where the anchors are kept.\n"));
        assert!(has_module_doc("#![allow(x)]\n//! Where the anchors are kept.\n"));
        assert!(!has_module_doc("//! Anchor.\n"));
        assert!(!has_module_doc("use std::io;\n//! Where the anchors are kept.\n"));
    }
}
